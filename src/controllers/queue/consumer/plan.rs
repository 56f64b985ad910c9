//! All of the controller's rules. They turn an object and the observed state into a status, without
//! I/O or a clock.

pub mod duplicates;
#[cfg(test)]
mod tests;
mod verification;
mod warnings;

use super::KIND;
use super::observe::{ConsumerQueueObservation, KafkaState, ObserveError};
use crate::api::{
    Backlog, BrokerStatus, ConsumerGroupDLQ, ConsumerGroupDLQStatus, DlqReason as Reason,
    Recording, SourceStatus, StrimziCluster, Time, TopicStatus,
};
use crate::api::{QueueResource, conditions};
use crate::connect::plaintext;
use crate::controllers::queue::common::plan::checks::{Check, Checks, Warning};
use crate::controllers::queue::common::plan::identity::{accepted_ledger, check_cluster_id};
use crate::controllers::queue::common::plan::recording::{self, RecordingInputs, Writes};
use crate::controllers::queue::common::plan::{
    StatusUpdate, backlog, replayable, schemas, source_ids,
};
use crate::controllers::queue::common::stages::Stages;
use crate::controllers::queue::common::status::set_conditions;
use crate::kafka::admin::{TopicLookup, required_acl};
use crate::kafka::{ErrorKind, topic_id_text};
use redrive_core::format::Format;
use redrive_core::queue::topics::TIMESTAMP_TYPE;
use redrive_core::typos::is_likely_typo;
use redrive_core::verify::{RENAME, Verdict, has_seen_topic};

/// The status to report.
#[derive(Debug)]
pub struct Plan {
    pub checks: Checks,
    broker: StatusUpdate<BrokerStatus>,
    /// `None` keeps the current value.
    share_group: Option<bool>,
    topic: StatusUpdate<TopicStatus>,
    backlog: StatusUpdate<Backlog>,
    /// `None` keeps the current value.
    recording: Option<Box<Recording>>,
    /// `None` keeps the current value.
    sources: Option<Vec<SourceStatus>>,
    pub stages: Stages,
    /// Whether Kafka could not be observed, so that the reconcile is retried with backoff.
    pub is_retry: bool,
}

impl Plan {
    pub fn status(&self, object: &ConsumerGroupDLQ, now: &Time) -> ConsumerGroupDLQStatus {
        let mut status = object.status.clone().unwrap_or_default();
        set_conditions(&mut status, &self.checks, object.metadata.generation, now);
        status.broker = self.broker.apply(status.broker);
        status.share_group = self.share_group.unwrap_or(status.share_group);
        status.topic = self.topic.apply(status.topic);
        let topic = &self.checks.topic;
        let has_stopped_working = topic.is_tolerated() && topic.reason == Reason::FormatMismatch;
        status.topic_seen =
            status.topic.is_none() && (has_seen_topic(object) || has_stopped_working);
        status.backlog = self.backlog.apply(status.backlog);
        status.recording = self.recording.clone().or(status.recording);
        self.stages.apply(object, &mut status);
        status.sources = self.sources.clone().unwrap_or(status.sources);
        status
    }
}

pub fn plan(object: &ConsumerGroupDLQ, observed: &ConsumerQueueObservation) -> Plan {
    let retry = |check| Plan {
        is_retry: true,
        ..unobserved(object, check)
    };
    let mut plan = match &observed.kafka {
        Ok(kafka) => plan_with_state(object, observed, kafka),
        Err(ObserveError::NotConnected(error)) => retry(Check::connect_error(error)),
        Err(ObserveError::Failed(error)) => retry(Check::kafka_error(error)),
        Err(ObserveError::NamesLedger(statement)) => {
            // Without a topic in the status, no query or replay can use the queue.
            Plan {
                topic: StatusUpdate::Clear,
                ..unobserved(object, statement.clone().into())
            }
        }
    };
    plan.checks.schemas = schemas::check(object, &observed.schemas);
    plan
}

/// Returns a plan that changes only the conditions.
fn unobserved(object: &ConsumerGroupDLQ, cause: Check) -> Plan {
    Plan {
        checks: Checks::without_kafka(cause, KIND, object.spec.suspend),
        broker: StatusUpdate::Keep,
        share_group: None,
        topic: StatusUpdate::Keep,
        backlog: StatusUpdate::Keep,
        recording: None,
        sources: None,
        stages: Stages::default(),
        is_retry: false,
    }
}

fn plan_with_state(
    object: &ConsumerGroupDLQ,
    observed: &ConsumerQueueObservation,
    kafka: &KafkaState,
) -> Plan {
    let state = kafka.state();
    if let Some(changed) = check_cluster_id(object, &state) {
        return unobserved(object, changed);
    }
    let verdict = verification::verdict(object, &kafka.evidence);
    let topic = tolerate(object, check_topic(object, kafka, &verdict));
    // Without a topic in the status, queries and replays report the cause instead of finding
    // nothing.
    let (topic_status, backlog) = match topic.reason {
        Reason::FormatMismatch | Reason::SameAsSource => (StatusUpdate::Clear, StatusUpdate::Clear),
        _ => (
            topic_status(&kafka.topic),
            backlog_status(object, kafka, observed.now),
        ),
    };
    let inputs = RecordingInputs {
        writes: if topic.is_true() {
            Writes::Accepted
        } else {
            Writes::Unknown
        },
        can_fail: true,
        // An application's producer retries for two minutes by default.
        drops_during_restart: false,
        backlog: backlog::after(object, &backlog),
        last_observed_at: observed.last_observed_at,
        now: observed.now,
    };
    let recording = recording::status(object, &state, inputs);
    let mut warnings = verification::warnings(&verdict);
    warnings.extend(warnings::collect(
        object,
        observed,
        kafka,
        backlog::after(object, &backlog),
        recording.as_deref(),
    ));
    if topic.is_tolerated()
        && warnings
            .iter()
            .all(|warning| warning.message != topic.message)
    {
        warnings.insert(
            0,
            Warning {
                reason: topic.reason,
                message: topic.message.clone(),
            },
        );
    }
    let checks = Checks {
        reads_replay_topic: false,
        kind: KIND,
        supported: Check::passed(Reason::Supported, "Kafka is reachable"),
        topic,
        group: check_group(kafka),
        replayable: verification::with_blockers(
            &replayable::check(object, &state),
            &verdict,
            kafka,
            object,
        ),
        verified: Check::verified(&verdict),
        schemas: None,
        conflict: None,
        warnings,
        suspended: object.spec.suspend,
        summary: format!(
            "reading the dead letters of {} in {}",
            object.spec.group_id, kafka.topic_name
        ),
    };
    let broker = BrokerStatus {
        cluster_id: Some(kafka.cluster.id.clone()),
        ledger_topic_id: accepted_ledger(object, &state).map(topic_id_text),
        plaintext_login: plaintext::record(object, kafka.cluster.cleartext_warning.as_deref()),
        ..BrokerStatus::default()
    };
    Plan {
        checks,
        broker: StatusUpdate::Set(broker),
        share_group: Some(kafka.cluster.is_share_group(object)),
        topic: topic_status,
        backlog,
        recording,
        sources: Some(source_ids::status(
            object,
            &state,
            observed.last_observed_at,
            observed.now,
        )),
        stages: Stages::new(
            backlog::count_for_auto_replay(object, &state),
            replayable::replay_topic_inputs(
                object,
                &state,
                !object.spec.suspend,
                local_strimzi(object),
            ),
        ),
        is_retry: false,
    }
}

/// By default, a Topic Operator watches only the namespace of its cluster.
fn local_strimzi(object: &ConsumerGroupDLQ) -> Option<&StrimziCluster> {
    let cluster = object.spec.kafka.strimzi_cluster.as_ref()?;
    (cluster.namespace.is_none() || cluster.namespace == object.metadata.namespace)
        .then_some(cluster)
}

/// A queue that is not Ready fails its application's release. That must not happen because no
/// message has failed yet, or to the release that fixes what the application writes.
fn tolerate(object: &ConsumerGroupDLQ, topic: Check) -> Check {
    let was_seen = has_seen_topic(object);
    let has_worked = was_seen || conditions::is_true(object.conditions(), conditions::READY);
    match topic.reason {
        Reason::TopicMissing if !was_seen => topic.tolerated(),
        Reason::FormatMismatch if has_worked => topic.tolerated(),
        _ => topic,
    }
}

fn check_topic(object: &ConsumerGroupDLQ, kafka: &KafkaState, verdict: &Verdict) -> Check {
    let name = &kafka.topic_name;
    // A topic is often missing because another one was meant, or another kind of queue.
    let cause = verdict
        .contradiction(Reason::TopicMismatch)
        .or(verdict.contradiction(Reason::NotAConsumerGroup));
    if let (TopicLookup::Missing, Some(cause)) = (&kafka.topic, cause) {
        return Check::progressing(Reason::TopicMissing, &cause.message);
    }
    match &kafka.topic {
        TopicLookup::Found(_) => check_records(kafka, verdict),
        TopicLookup::Missing if has_seen_topic(object) => Check::progressing(
            Reason::TopicMissing,
            format!(
                "topic {name} was deleted. Create it again, or wait until the application does"
            ),
        ),
        TopicLookup::Missing => Check::progressing(
            Reason::TopicMissing,
            format!(
                "topic {name} does not exist yet. The application may create it when a message \
                 fails.{} If spec.topic.name is mistyped, correct it, and {RENAME}",
                suggestion(kafka)
            ),
        ),
        TopicLookup::NotAuthorized => Check::stalled(
            Reason::NotAuthorized,
            format!(
                "the operator is not allowed to describe topic {name}. It needs {}",
                required_acl("Read", "topic", name)
            ),
        ),
        TopicLookup::Invalid => Check::stalled(
            Reason::InvalidTopicName,
            format!("Kafka rejects the topic name {name}. Correct spec.topic.name, and {RENAME}"),
        ),
    }
}

/// Names an existing topic that differs from the declared one by a typo.
fn suggestion(kafka: &KafkaState) -> String {
    let mut others = kafka.evidence.related.other_topics.iter();
    others
        .find(|other| !other.has_queue && is_likely_typo(&kafka.topic_name, &other.name))
        .map(|other| format!(" Did you mean {}?", other.name))
        .unwrap_or_default()
}

fn check_records(kafka: &KafkaState, verdict: &Verdict) -> Check {
    let unreadable = verdict
        .contradiction(Reason::SameAsSource)
        .or(verdict.contradiction(Reason::FormatMismatch));
    match (&kafka.evidence.sample_error, unreadable) {
        (Some(error), _) if error.kind() == ErrorKind::Denied => {
            Check::stalled(Reason::NotAuthorized, error.to_string())
        }
        (Some(error), _) => {
            Check::progressing(Reason::KafkaRefused, format!("{error}. Redrive will retry"))
        }
        (None, Some(cause)) => Check::stalled(cause.reason, &cause.message),
        (None, None) => Check::passed(Reason::Exists, format!("topic {} exists", kafka.topic_name)),
    }
}

fn check_group(kafka: &KafkaState) -> Check {
    if let Some(error) = &kafka.group_error {
        return Check::stalled(Reason::NotAuthorized, error.to_string());
    }
    Check::passed(Reason::Ready, "")
}

fn topic_status(topic: &TopicLookup) -> StatusUpdate<TopicStatus> {
    match topic {
        TopicLookup::Found(topic) => {
            let replicas = topic
                .partitions
                .iter()
                .map(|partition| partition.replicas.len())
                .min();
            StatusUpdate::Set(TopicStatus {
                name: topic.name.clone(),
                id: Some(topic_id_text(topic.id)),
                partitions: topic.partitions.len().try_into().ok(),
                replication_factor: replicas.and_then(|count| count.try_into().ok()),
                ..TopicStatus::default()
            })
        }
        TopicLookup::Missing | TopicLookup::Invalid => StatusUpdate::Clear,
        TopicLookup::NotAuthorized => StatusUpdate::Keep,
    }
}

/// If dead letters have the timestamps of their originals, nothing shows how many failed in the
/// last hour.
fn backlog_status(
    object: &ConsumerGroupDLQ,
    kafka: &KafkaState,
    now: i64,
) -> StatusUpdate<Backlog> {
    let mut update = backlog::status(object, &kafka.state(), now);
    let timestamp_type = kafka
        .topic_configs
        .as_ref()
        .and_then(|configs| configs.value(TIMESTAMP_TYPE));
    if let StatusUpdate::Set(backlog) = &mut update
        && Format::of_application(&object.spec).keeps_timestamp(timestamp_type)
    {
        backlog.original_timestamps = true;
        backlog.last_hour = None;
    }
    // The rate counts the recent records that dead letters name.
    let positions = kafka.evidence.positions.as_ref();
    if let StatusUpdate::Set(backlog) = &mut update
        && positions.is_some_and(|check| check.report.likeness.is_mapping_wrong)
    {
        backlog.failure_rate = None;
    }
    update
}
