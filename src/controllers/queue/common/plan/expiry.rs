//! Warns about open messages that can no longer be replayed, or that soon can't be.
//!
//! The messages have no count or countdown, because each change would publish another Event.

use super::{Reason, Warning};
use crate::api::{Backlog, LedgerGrowth, QueueKind, QueueResource};
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::kafka::admin::Configs;
use crate::kafka::config;
use redrive_core::backlog::UNLIMITED_RETENTION;

/// The expiry warning starts when one tenth of the retention is left.
const EXPIRY_WARNING_DIVISOR: i64 = 10;

pub fn expires_soon(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    backlog: &Backlog,
    now: i64,
) -> Option<Warning> {
    let message = match backlog.not_replayed {
        Some(_) => open_messages_expire(object, kafka, backlog, now)?,
        None if backlog.provisional => return None,
        None => uncounted_dead_letters_expire(object, kafka, backlog, now)?,
    };
    Some(Warning {
        reason: Reason::BacklogExpiresSoon,
        message,
    })
}

fn open_messages_expire(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    backlog: &Backlog,
    now: i64,
) -> Option<String> {
    let name = config::RETENTION;
    let deadline = backlog.expiry_time.as_ref()?.0.as_millisecond();
    let topic = backlog.expiry_topic.as_deref().unwrap_or(kafka.topic_name);
    if topic == kafka.topic_name {
        let retention_ms = dlq_retention(kafka)?;
        return is_near(deadline, retention_ms, now).then(|| {
            format!(
                "Kafka will soon delete dead letters in {topic} that no replay has sent or \
                 dismissed: they are in the last tenth of {name} ({retention_ms}). Replay or \
                 dismiss them, or raise {name} {}",
                config_location(object)
            )
        });
    }
    // The configs of a topic that the group no longer reads are not observed.
    let since_first_failure =
        || Some(deadline - backlog.oldest_open_time.as_ref()?.0.as_millisecond());
    let retention_ms = kafka
        .source_configs
        .get(topic)
        .and_then(retention)
        .or_else(since_first_failure)?;
    is_near(deadline, retention_ms, now).then(|| {
        let effect = if object.application().is_some() {
            ". Only the application's copies are left then, which may differ, so a replay needs \
             your consent"
        } else {
            ", and their dead letters have no payload"
        };
        format!(
            "Kafka will soon delete the original records of open messages from {topic}{effect}. \
             Replay or dismiss them, or raise {name} of {topic}{}",
            copy_records_hint(object)
        )
    })
}

/// Without the ledger, any dead letter may be open.
fn uncounted_dead_letters_expire(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    backlog: &Backlog,
    now: i64,
) -> Option<String> {
    let retention_ms = dlq_retention(kafka)?;
    let deadline = backlog.oldest_time.as_ref()?.0.as_millisecond() + retention_ms;
    is_near(deadline, retention_ms, now).then(|| {
        format!(
            "Kafka will soon delete dead letters in {topic} (it is unknown whether they were \
             replayed): they are in the last tenth of {name} ({retention_ms}). Raise {name} {} to \
             keep them",
            config_location(object),
            topic = kafka.topic_name,
            name = config::RETENTION
        )
    })
}

fn is_near(deadline: i64, retention_ms: i64, now: i64) -> bool {
    deadline - now <= retention_ms / EXPIRY_WARNING_DIVISOR
}

pub fn messages_lost(object: &dyn QueueResource, backlog: &Backlog) -> Option<Warning> {
    if backlog.lost.unwrap_or(0) == 0 {
        return None;
    }
    let message = format!(
        "some open messages cannot be replayed, because their original records are gone and their \
         dead letters have no payload. Recover them from another system if you can, then dismiss \
         them{}",
        copy_records_hint(object)
    );
    Some(Warning {
        reason: Reason::MessagesLost,
        message,
    })
}

fn copy_records_hint(object: &dyn QueueResource) -> &'static str {
    if object.copies_records() {
        return "";
    }
    "; set spec.copyRecords: true to embed the payload in future dead letters"
}

fn config_location(object: &dyn QueueResource) -> &'static str {
    match object.queue_kind() {
        QueueKind::ShareGroupDLQ => "in spec.topic.config",
        QueueKind::ConsumerGroupDLQ => "of that topic",
    }
}

/// A pack expires only once Kafka has deleted every record that it names.
pub fn ledger_growth(kafka: &QueueState<'_>) -> Option<LedgerGrowth> {
    let bytes_per_day = kafka.backlog?.pack_bytes_per_day?;
    let sources = kafka.source_configs.iter();
    let sources = sources.map(|(name, configs)| (name.as_str(), configs));
    let mut topics = sources.chain(kafka.topic_configs.map(|it| (kafka.topic_name, it)));
    topics.find_map(|(topic, configs)| {
        let compacted = !configs.value(config::CLEANUP)?.contains("delete");
        let is_unlimited = configs.number(config::RETENTION).is_some()
            && retention(configs).is_none()
            && configs
                .number(config::RETENTION_BYTES)
                .is_none_or(|bytes| bytes < 0);
        (compacted || is_unlimited).then(|| LedgerGrowth {
            topic: topic.into(),
            compacted,
            bytes_per_day: bytes_per_day.cast_signed(),
        })
    })
}

/// Returns the retention of the dead-letter topic.
pub fn dlq_retention(kafka: &QueueState<'_>) -> Option<i64> {
    retention(kafka.topic_configs?)
}

/// Returns the retention in milliseconds, or `None` if records do not expire.
pub fn retention(configs: &Configs) -> Option<i64> {
    let deletes = configs
        .value(config::CLEANUP)
        .is_none_or(|policy| policy.contains("delete"));
    configs
        .number(config::RETENTION)
        .filter(|retention_ms| deletes && (0..UNLIMITED_RETENTION).contains(retention_ms))
}
