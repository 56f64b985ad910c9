//! Warns about open messages that can no longer be replayed, or that soon can't be.
//!
//! The messages have no count or countdown, because each change would publish another Event.

use super::limits::{dlq_retention, retention};
use super::{Reason, Warning};
use crate::api::{Backlog, ShareGroupDLQ};
use crate::controllers::share_group_dlq::observe::snapshot::KafkaState;
use crate::kafka::config;

/// The expiry warning starts when one tenth of the retention is left.
const EXPIRY_WARNING_DIVISOR: i64 = 10;

pub fn expires_soon(object: &ShareGroupDLQ, kafka: &KafkaState, backlog: &Backlog, now: i64) -> Option<Warning> {
    let message = match backlog.not_replayed {
        Some(_) => open_messages_expire(object, kafka, backlog, now)?,
        None if backlog.provisional => return None,
        None => uncounted_dead_letters_expire(kafka, backlog, now)?,
    };
    Some(Warning { reason: Reason::BacklogExpiresSoon, message })
}

fn open_messages_expire(object: &ShareGroupDLQ, kafka: &KafkaState, backlog: &Backlog, now: i64) -> Option<String> {
    let name = config::RETENTION;
    let deadline = backlog.expiry_time.as_ref()?.0.as_millisecond();
    let topic = backlog.expiry_topic.as_ref().unwrap_or(&kafka.topic_name);
    if *topic == kafka.topic_name {
        let retention_ms = dlq_retention(kafka)?;
        return is_near(deadline, retention_ms, now).then(|| {
            format!(
                "Kafka will soon delete dead letters in {topic} that no replay has sent or dismissed: they are in the last tenth of \
                 {name} ({retention_ms}). Replay or dismiss them, or raise {name} in spec.topic.config"
            )
        });
    }
    // The configs of a topic that the group no longer reads are not observed.
    let since_first_failure = || Some(deadline - backlog.oldest_open_time.as_ref()?.0.as_millisecond());
    let retention_ms = kafka.source_configs.get(topic).and_then(retention).or_else(since_first_failure)?;
    is_near(deadline, retention_ms, now).then(|| {
        format!(
            "Kafka will soon delete the original records of open messages from {topic}, and their dead letters have no payload. \
             Replay or dismiss them, or raise {name} of {topic}{}",
            copy_records_hint(object)
        )
    })
}

/// Without the ledger, any dead letter may be open.
fn uncounted_dead_letters_expire(kafka: &KafkaState, backlog: &Backlog, now: i64) -> Option<String> {
    let retention_ms = dlq_retention(kafka)?;
    let deadline = backlog.oldest_time.as_ref()?.0.as_millisecond() + retention_ms;
    is_near(deadline, retention_ms, now).then(|| {
        format!(
            "Kafka will soon delete dead letters in {topic} (it is unknown whether they were replayed): they are in the last tenth \
             of {name} ({retention_ms}). Raise {name} in spec.topic.config to keep them",
            topic = kafka.topic_name,
            name = config::RETENTION
        )
    })
}

fn is_near(deadline: i64, retention_ms: i64, now: i64) -> bool {
    deadline - now <= retention_ms / EXPIRY_WARNING_DIVISOR
}

pub fn messages_lost(object: &ShareGroupDLQ, backlog: &Backlog) -> Option<Warning> {
    if backlog.lost.unwrap_or(0) == 0 {
        return None;
    }
    let message = format!(
        "{}, because their original records are gone and their dead letters have no payload. \
         Recover them from another system if you can, then dismiss them{}",
        Reason::MESSAGES_LOST_PREFIX,
        copy_records_hint(object)
    );
    Some(Warning { reason: Reason::MessagesLost, message })
}

fn copy_records_hint(object: &ShareGroupDLQ) -> &'static str {
    if object.spec.copy_records {
        return "";
    }
    "; set spec.copyRecords: true to embed the payload in future dead letters"
}

/// Warns if dead letters outlive the original records that a replay needs.
pub fn source_expires_first(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    if object.spec.copy_records {
        return None;
    }
    kafka.readable_topic_configs()?.number(config::RETENTION)?;
    let dlq_retention_ms = dlq_retention(kafka).unwrap_or(i64::MAX);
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
            "{name} of {sources} is below that of {topic}, and dead letters have no payload, so a message cannot be replayed once \
             its original record has expired. Set spec.copyRecords: true, or raise {name} of the source",
            name = config::RETENTION,
            sources = shorter.join(", "),
            topic = kafka.topic_name
        ),
    })
}
