//! Compares the dead-letter topic's size limit and retention with those of the source topics, and warns about expiry.

use super::{Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::share_group_dlq::observe::snapshot::KafkaState;
use crate::kafka::admin::Configs;
use crate::kafka::admin::TopicLookup;
use crate::kafka::config;

/// The expiry warning starts when one tenth of the retention is left.
const EXPIRY_WARNING_DIVISOR: i64 = 10;

const MINUTE: i64 = 60_000;

/// A retention of fifty years or more is treated as unlimited.
const UNLIMITED_RETENTION: i64 = 50 * 365 * 24 * 60 * MINUTE;

/// The bytes that a dead letter needs beyond its embedded payload, with the longest possible group and topic names in its headers.
const HEADER_ALLOWANCE: i64 = 2048;

/// Returns the size limit for a new topic with embedded payloads. With the same limit as the sources, which is the default, a
/// payload that barely fits would be lost because of the headers, along with the rest of its record batch.
pub fn size_limit_for_new_topic(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<(String, String)> {
    if !object.spec.copy_records {
        return None;
    }
    let source_limits = kafka.source_configs.values().filter_map(|configs| configs.number(config::MAX_MESSAGE));
    let broker_limits = kafka.cluster.brokers.values().filter_map(|broker| broker.max_message_bytes);
    let largest = source_limits.chain(broker_limits).max()?;
    Some((config::MAX_MESSAGE.to_owned(), largest.saturating_add(HEADER_ALLOWANCE).min(i32::MAX.into()).to_string()))
}

/// Warns if the size limit is too low for embedded payloads. The broker silently omits a payload that does not fit. If it
/// fits only without the headers, the dead letter is lost along with the rest of its record batch.
pub fn size_below_source(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    if !object.spec.copy_records {
        return None;
    }
    let limit = configs(kafka)?.number(config::MAX_MESSAGE)?;
    let required_limit = |source_value: i64| source_value.saturating_add(HEADER_ALLOWANCE).min(i32::MAX.into());
    let larger = sources_exceeding(kafka, config::MAX_MESSAGE, |source_value| required_limit(source_value) > limit)?;
    let source_limits = kafka.source_configs.iter().filter(|(topic, _)| **topic != kafka.topic_name);
    let largest = source_limits.filter_map(|(_, configs)| configs.number(config::MAX_MESSAGE)).max()?;
    Some(Warning {
        reason: Reason::MessageSizeBelowSource,
        message: format!(
            "{name} of {topic} is {limit}, too small for the largest messages of {larger} plus their headers. Those messages \
             are dead-lettered without their payload, or lost. Set {name}: \"{enough}\" in spec.topic.config",
            name = config::MAX_MESSAGE,
            topic = kafka.topic_name,
            enough = required_limit(largest)
        ),
    })
}

/// Warns if dead letters expire before their original messages do.
pub fn retention_below_source(kafka: &KafkaState) -> Option<Warning> {
    let retention_ms = dlq_retention(kafka)?;
    let longer =
        sources_exceeding(kafka, config::RETENTION, |source_value| source_value < 0 || source_value > retention_ms)?;
    Some(Warning {
        reason: Reason::RetentionBelowSource,
        message: format!(
            "{name} of {topic} is {retention_ms}, below that of {longer}, so dead letters expire before their original \
             messages. Set {name} in spec.topic.config to the largest of these values, or to -1 for unlimited retention",
            name = config::RETENTION,
            topic = kafka.topic_name
        ),
    })
}

/// Returns the time, in milliseconds since the epoch, before which records are in the last tenth of their retention. It is
/// rounded to whole minutes so that concurrent reconciles can share one request. Returns `None` if records do not expire.
pub fn expiry_threshold(configs: &Configs, now: i64) -> Option<i64> {
    let retention_ms = retention(configs)?;
    Some(now.saturating_sub(retention_ms - retention_ms / EXPIRY_WARNING_DIVISOR).div_euclid(MINUTE) * MINUTE)
}

/// Warns about dead letters that expire soon. The message has no count or countdown, which would cause constant status writes.
pub fn expiring(kafka: &KafkaState) -> Option<Warning> {
    let retention_ms = dlq_retention(kafka)?;
    let stats = kafka.backlog.as_ref().filter(|stats| !stats.expiring.is_empty())?;
    let qualifier = match stats.open_expiring {
        Some(0) => return None,
        Some(_) => "that no replay has sent or dismissed",
        None => "(it is unknown whether they were replayed)",
    };
    Some(Warning {
        reason: Reason::BacklogExpiresSoon,
        message: format!(
            "Kafka will soon delete dead letters in {topic} {qualifier}: they are in the last tenth of {name} ({retention_ms}). Replay or \
             dismiss them, or raise {name} in spec.topic.config",
            topic = kafka.topic_name,
            name = config::RETENTION
        ),
    })
}

/// Returns the retention of the dead-letter topic.
pub fn dlq_retention(kafka: &KafkaState) -> Option<i64> {
    retention(configs(kafka)?)
}

fn configs(kafka: &KafkaState) -> Option<&Configs> {
    match (&kafka.topic, &kafka.topic_configs) {
        (TopicLookup::Found(_), Some(Ok(configs))) => Some(configs),
        _ => None,
    }
}

/// Returns the retention in milliseconds, or `None` if records do not expire.
fn retention(configs: &Configs) -> Option<i64> {
    let deletes = configs.value(config::CLEANUP).is_none_or(|policy| policy.contains("delete"));
    configs.number(config::RETENTION).filter(|retention_ms| deletes && (0..UNLIMITED_RETENTION).contains(retention_ms))
}

/// Lists the source topics whose value for config `name` satisfies `exceeds`, each with its value.
fn sources_exceeding(kafka: &KafkaState, name: &str, exceeds: impl Fn(i64) -> bool) -> Option<String> {
    let source_values = kafka.source_configs.iter().filter_map(|(topic, configs)| Some((topic, configs.number(name)?)));
    let entries: Vec<_> = source_values
        .filter(|(topic, value)| exceeds(*value) && **topic != kafka.topic_name)
        .map(|(topic, value)| format!("{topic} ({value})"))
        .collect();
    (!entries.is_empty()).then(|| entries.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::fixtures::configs;

    #[test]
    fn expiry_threshold_is_last_tenth_in_whole_minutes() {
        let expiry_threshold = |retention_ms: &str, policy: &str, now| {
            expiry_threshold(&configs(&[(config::RETENTION, retention_ms), (config::CLEANUP, policy)]), now)
        };
        let hour = 60 * MINUTE;
        assert_eq!(expiry_threshold("3600000", "delete", hour + MINUTE / 2), Some(6 * MINUTE));
        assert_eq!(expiry_threshold("3600000", "delete", hour + MINUTE), Some(7 * MINUTE));
        assert_eq!(
            (expiry_threshold("-1", "delete", hour), expiry_threshold("3600000", "compact", hour)),
            (None, None)
        );
    }
}
