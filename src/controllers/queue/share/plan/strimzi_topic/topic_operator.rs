//! Interprets the Topic Operator's status on a correct KafkaTopic, and detects when it is not
//! responding.

use crate::api::conditions::{self, ConditionStatus};
use crate::api::{DlqReason as Reason, ShareGroupDLQ};
use crate::connect::strimzi::kafka_topic::{KafkaTopic, OperatorStatus};
use crate::controllers::queue::share::plan::Check;

/// How long the Topic Operator may take to report on a change. It watches KafkaTopics and usually
/// responds within a second, but a restart or failover takes about 30 seconds.
const RESPONSE_TIMEOUT_MS: i64 = 60_000;
/// How long the Topic Operator may take to revert drift in Kafka. It does not watch Kafka, but
/// polls every 120 seconds (STRIMZI_FULL_RECONCILIATION_INTERVAL_MS), and the poll itself takes
/// time.
const DRIFT_TIMEOUT_MS: i64 = 180_000;
/// The Topic Operator's failure reasons that a retry may resolve.
const TRANSIENT_REASONS: [&str; 3] = ["KafkaError", "InternalError", "InterruptedException"];

const REMEDY: &str = "Check that Strimzi's Topic Operator (entityOperator.topicOperator of the \
                      Kafka resource) runs and watches this namespace, and that the KafkaTopic is \
                      not paused (strimzi.io/pause-reconciliation, strimzi.io/managed). Read \
                      docs/how-to/strimzi.md before you set watchedNamespace: Strimzi may delete \
                      its Entity Operator";

/// Returns `None` if the topic matches its KafkaTopic. `is_out_of_sync` and `exists` describe the
/// topic in Kafka.
pub fn check(
    object: &ShareGroupDLQ,
    now: i64,
    kafka_topic: &KafkaTopic,
    is_out_of_sync: bool,
    exists: bool,
) -> Option<Check> {
    // The Topic Operator reports Ready even if it skipped configs that it may not set.
    if is_out_of_sync
        && kafka_topic.status == OperatorStatus::Ready
        && now - kafka_topic.written_at > RESPONSE_TIMEOUT_MS
        && let Some(warnings) = kafka_topic.describe_warnings()
    {
        let message = format!(
            "topic {} differs from its KafkaTopic, and {warnings}. Remove that config from \
             spec.topic, or allow it in the Topic Operator's STRIMZI_ALTERABLE_TOPIC_CONFIG",
            kafka_topic.topic
        );
        return Some(Check::stalled(Reason::TopicOperatorRefused, message));
    }
    match &kafka_topic.status {
        OperatorStatus::NotReady { reason, message } => {
            Some(not_ready(kafka_topic, reason, message))
        }
        OperatorStatus::Pending if now - kafka_topic.written_at > RESPONSE_TIMEOUT_MS => {
            let message = format!(
                "the Topic Operator has not reported on the latest change to KafkaTopic {} for \
                 more than {} s. {REMEDY}",
                kafka_topic.qualified_name(),
                RESPONSE_TIMEOUT_MS / 1000
            );
            Some(Check::progressing(Reason::TopicOperatorSilent, message))
        }
        OperatorStatus::Pending => Some(pending(kafka_topic, exists)),
        OperatorStatus::Ready if !is_out_of_sync => None,
        OperatorStatus::Ready
            if now - not_ready_since(object, now).max(kafka_topic.written_at)
                > DRIFT_TIMEOUT_MS =>
        {
            let message = format!(
                "topic {} has differed from its KafkaTopic {} for more than {} s, although the \
                 Topic Operator reports it as ready. {REMEDY}",
                kafka_topic.topic,
                kafka_topic.qualified_name(),
                DRIFT_TIMEOUT_MS / 1000
            );
            Some(Check::progressing(Reason::TopicOperatorSilent, message))
        }
        OperatorStatus::Ready => Some(pending(kafka_topic, exists)),
    }
}

/// Checks a KafkaTopic that is being deleted.
pub fn check_deleting(now: i64, kafka_topic: &KafkaTopic) -> Check {
    let since = kafka_topic.deleted_at.unwrap_or(now);
    let deleting = format!(
        "KafkaTopic {} is being deleted",
        kafka_topic.qualified_name()
    );
    if now - since > RESPONSE_TIMEOUT_MS {
        let seconds = RESPONSE_TIMEOUT_MS / 1000;
        let message = format!(
            "{deleting}, but the Topic Operator has not removed its finalizer for more than \
             {seconds} s. {REMEDY}"
        );
        return Check::progressing(Reason::TopicOperatorSilent, message);
    }
    Check::progressing(
        Reason::Creating,
        format!("{deleting}; waiting for that to finish"),
    )
}

fn pending(kafka_topic: &KafkaTopic, exists: bool) -> Check {
    let (reason, verb) = if exists {
        (Reason::Changing, "update")
    } else {
        (Reason::Creating, "create")
    };
    let message = format!(
        "KafkaTopic {} is applied; waiting for the Topic Operator to {verb} topic {}",
        kafka_topic.qualified_name(),
        kafka_topic.topic
    );
    Check::progressing(reason, message)
}

fn not_ready(kafka_topic: &KafkaTopic, reason: &str, message: &str) -> Check {
    let detail = if message.is_empty() {
        "no details given"
    } else {
        message
    };
    let message = format!(
        "the Topic Operator reports that KafkaTopic {} is not ready: {reason}: {detail}. Correct \
         spec.topic, or fix the reported cause",
        kafka_topic.qualified_name()
    );
    if TRANSIENT_REASONS.contains(&reason) {
        Check::progressing(Reason::TopicOperatorRefused, message)
    } else {
        Check::stalled(Reason::TopicOperatorRefused, message)
    }
}

/// Returns when TopicReady became false, in milliseconds since the epoch, or `now` if it is not
/// false.
fn not_ready_since(object: &ShareGroupDLQ, now: i64) -> i64 {
    let condition = object
        .status
        .as_ref()
        .and_then(|status| conditions::find(&status.conditions, conditions::TOPIC_READY));
    let not_ready =
        condition.filter(|condition| condition.status == ConditionStatus::False.as_str());
    not_ready.map_or(now, |condition| {
        condition.last_transition_time.0.as_millisecond()
    })
}
