//! Compares the dead-letter topic's size limit and retention with those of the source topics.

use super::{Reason, Warning};
use crate::controllers::queue::common::plan::expiry::{dlq_retention, retention};
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::kafka::config;

/// The bytes that a dead letter needs beyond its embedded payload, with the longest possible group
/// and topic names in its headers.
const HEADER_ALLOWANCE: i64 = 2048;

/// Returns the size limit for a new topic with embedded payloads. With the same limit as the
/// sources, which is the default, a payload that barely fits would be lost because of the headers,
/// along with the rest of its record batch.
pub fn size_limit_for_copies(kafka: &KafkaState) -> Option<(String, String)> {
    let source_limits = kafka
        .source_configs
        .values()
        .filter_map(|configs| configs.number(config::MAX_MESSAGE));
    let broker_limits = kafka
        .cluster
        .brokers
        .values()
        .filter_map(|broker| broker.max_message_bytes);
    let largest = source_limits.chain(broker_limits).max()?;
    Some((
        config::MAX_MESSAGE.to_owned(),
        largest
            .saturating_add(HEADER_ALLOWANCE)
            .min(i32::MAX.into())
            .to_string(),
    ))
}

/// Warns if the size limit is too low for embedded payloads. The broker silently omits a payload
/// that does not fit. If it fits only without the headers, the dead letter is lost along with the
/// rest of its record batch.
pub fn size_below_source(has_copies: bool, kafka: &KafkaState) -> Option<Warning> {
    if !has_copies {
        return None;
    }
    let limit = kafka
        .readable_topic_configs()?
        .number(config::MAX_MESSAGE)?;
    let required_limit = |source_value: i64| {
        source_value
            .saturating_add(HEADER_ALLOWANCE)
            .min(i32::MAX.into())
    };
    let larger = sources_exceeding(kafka, config::MAX_MESSAGE, |source_value| {
        required_limit(source_value) > limit
    })?;
    let source_limits = kafka
        .source_configs
        .iter()
        .filter(|(topic, _)| **topic != kafka.topic_name);
    let largest = source_limits
        .filter_map(|(_, configs)| configs.number(config::MAX_MESSAGE))
        .max()?;
    Some(Warning {
        reason: Reason::MessageSizeBelowSource,
        message: format!(
            "{name} of {topic} is {limit}, too small for the largest messages of {larger} plus \
             their headers. Those messages are dead-lettered without their payload, or lost. Set \
             {name}: \"{enough}\" in spec.topic.config",
            name = config::MAX_MESSAGE,
            topic = kafka.topic_name,
            enough = required_limit(largest)
        ),
    })
}

/// Warns if dead letters expire before their original messages do.
pub fn retention_below_source(kafka: &KafkaState) -> Option<Warning> {
    let retention_ms = dlq_retention(&kafka.state())?;
    let longer = sources_exceeding(kafka, config::RETENTION, |source_value| {
        source_value < 0 || source_value > retention_ms
    })?;
    Some(Warning {
        reason: Reason::RetentionBelowSource,
        message: format!(
            "{name} of {topic} is {retention_ms}, below that of {longer}, so dead letters expire \
             before their original messages. Set {name} in spec.topic.config to the largest of \
             these values, or to -1 for unlimited retention",
            name = config::RETENTION,
            topic = kafka.topic_name
        ),
    })
}

/// Warns if dead letters outlive the original records that a replay needs.
pub fn source_expires_first(has_copies: bool, kafka: &KafkaState) -> Option<Warning> {
    if has_copies {
        return None;
    }
    kafka.readable_topic_configs()?.number(config::RETENTION)?;
    let dlq_retention_ms = dlq_retention(&kafka.state()).unwrap_or(i64::MAX);
    let shorter: Vec<_> = kafka
        .source_configs
        .iter()
        .filter_map(|(topic, configs)| Some((topic, retention(configs)?)))
        .filter(|(_, retention_ms)| *retention_ms < dlq_retention_ms)
        .map(|(topic, retention_ms)| format!("{topic} ({retention_ms})"))
        .collect();
    (!shorter.is_empty()).then(|| Warning {
        reason: Reason::SourceExpiresFirst,
        message: format!(
            "{name} of {sources} is below that of {topic}, and dead letters have no payload, so a \
             message cannot be replayed once its original record has expired. Set \
             spec.copyRecords: true, or raise {name} of the source",
            name = config::RETENTION,
            sources = shorter.join(", "),
            topic = kafka.topic_name
        ),
    })
}

/// Lists the source topics whose value for config `name` satisfies `exceeds`, each with its value.
fn sources_exceeding(
    kafka: &KafkaState,
    name: &str,
    exceeds: impl Fn(i64) -> bool,
) -> Option<String> {
    let source_values = kafka
        .source_configs
        .iter()
        .filter_map(|(topic, configs)| Some((topic, configs.number(name)?)));
    let entries: Vec<_> = source_values
        .filter(|(topic, value)| exceeds(*value) && **topic != kafka.topic_name)
        .map(|(topic, value)| format!("{topic} ({value})"))
        .collect();
    (!entries.is_empty()).then(|| entries.join(", "))
}
