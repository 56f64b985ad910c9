//! All of the controller's rules. They turn an object and the observed state into a status, without
//! I/O or a clock.

#[cfg(test)]
mod tests;
mod warnings;

use super::KIND;
use super::observe::{ConsumerQueueObservation, KafkaState, ObserveError};
use crate::api::text::shell_quote;
use crate::api::{
    AutoReplayStatus, Backlog, BrokerStatus, ConsumerGroupDLQ, ConsumerGroupDLQStatus,
    DlqReason as Reason, ReplayTopicStatus, SourceStatus, StrimziCluster, Time, TopicStatus,
};
use crate::api::{QueueResource, conditions};
use crate::controllers::queue::common::observe::snapshot::OpenCount;
use crate::controllers::queue::common::plan::checks::{Check, Checks, Warning};
use crate::controllers::queue::common::plan::identity::{accepted_ledger, check_cluster_id};
use crate::controllers::queue::common::plan::{
    StatusUpdate, backlog, replayable, schemas, source_ids,
};
use crate::controllers::queue::common::replay_topic;
use crate::controllers::queue::common::status::set_conditions;
use crate::kafka::admin::{TopicLookup, required_acl};
use crate::kafka::{ErrorKind, topic_id_text};
use redrive_core::format::Format;
use redrive_core::queue::samples::Writer;
use redrive_core::queue::topics::TIMESTAMP_TYPE;

/// The group and the topic are immutable. A new name replaces the queue, whichever tool applies it.
const RENAME: &str = "change metadata.name to get a new queue";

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
    sources: Option<Vec<SourceStatus>>,
    /// The count behind `backlog`. It is set only for a queue with automatic replay, whose stage
    /// then fills in `auto_replay`.
    pub count: Option<Box<OpenCount>>,
    pub auto_replay: StatusUpdate<Box<AutoReplayStatus>>,
    /// Set for a queue with a replay topic, whose stage then fills in `replay_topics`.
    pub replay_topic_inputs: Option<Box<replay_topic::Inputs>>,
    /// `None` keeps the current value.
    pub replay_topics: Option<Vec<ReplayTopicStatus>>,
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
        status.auto_replay = self.auto_replay.apply(status.auto_replay);
        status.replay_topics = self.replay_topics.clone().unwrap_or(status.replay_topics);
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
        Err(ObserveError::NamesLedger { ledger }) => {
            let message = format!(
                "{ledger} is Redrive's ledger. Name only the application's own topics in the spec"
            );
            // Without a topic in the status, no query or replay can use the queue.
            Plan {
                topic: StatusUpdate::Clear,
                ..unobserved(object, Check::stalled(Reason::InvalidTopicName, message))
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
        sources: None,
        count: None,
        replay_topic_inputs: None,
        replay_topics: None,
        auto_replay: StatusUpdate::Keep,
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
    let topic = tolerate(object, check_topic(object, kafka));
    // Without a topic in the status, queries and replays report the cause instead of finding
    // nothing.
    let (topic_status, backlog) = match topic.reason {
        Reason::FormatMismatch | Reason::SameAsSource => (StatusUpdate::Clear, StatusUpdate::Clear),
        _ => (
            topic_status(&kafka.topic),
            backlog_status(object, kafka, observed.now),
        ),
    };
    let mut warnings = warnings::collect(object, observed, kafka, backlog::after(object, &backlog));
    if topic.is_tolerated() {
        warnings.insert(
            0,
            Warning {
                reason: topic.reason,
                message: topic.message.clone(),
            },
        );
    }
    let checks = Checks {
        kind: KIND,
        supported: Check::passed(Reason::Supported, "Kafka is reachable"),
        topic,
        group: check_group(kafka),
        replayable: replayable::check(object, &state),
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
        ..BrokerStatus::default()
    };
    Plan {
        checks,
        broker: StatusUpdate::Set(broker),
        share_group: Some(kafka.cluster.is_share_group(object)),
        topic: topic_status,
        backlog,
        sources: Some(source_ids::status(
            object,
            &state,
            observed.last_observed_at,
            observed.now,
        )),
        count: backlog::count_for_auto_replay(object, &state),
        replay_topic_inputs: replayable::replay_topic_inputs(
            object,
            &state,
            !object.spec.suspend,
            local_strimzi(object),
        ),
        replay_topics: None,
        auto_replay: StatusUpdate::Keep,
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

fn has_seen_topic(object: &ConsumerGroupDLQ) -> bool {
    object
        .status
        .as_ref()
        .is_some_and(|status| status.topic_seen || status.topic.is_some())
}

fn check_topic(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> Check {
    let name = &kafka.topic_name;
    match &kafka.topic {
        TopicLookup::Found(_) if kafka.is_source_topic() => Check::stalled(
            Reason::SameAsSource,
            format!(
                "group {} reads {name}, and its records have no dead-letter headers, so it is a \
                 source topic. Put the dead-letter topic in spec.topic.name, and {RENAME}",
                object.spec.group_id
            ),
        ),
        TopicLookup::Found(_) => check_format(object, kafka),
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
                 fails. If spec.topic.name is mistyped, correct it, and {RENAME}"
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

fn check_format(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> Check {
    let name = &kafka.topic_name;
    let format = object.spec.format;
    let samples = match &kafka.samples {
        Ok(samples) => samples,
        Err(error) if error.kind() == ErrorKind::Denied => {
            return Check::stalled(Reason::NotAuthorized, error.to_string());
        }
        Err(error) => {
            return Check::progressing(
                Reason::KafkaRefused,
                format!("{error}. Redrive will retry"),
            );
        }
    };
    let Some((cause, writer)) = samples.mismatch() else {
        return Check::passed(Reason::Exists, format!("topic {name} exists"));
    };
    let remedy = match writer {
        Some(Writer::Application(found)) if object.spec.custom.is_some() => {
            format!("They have format {found}. Remove spec.custom, and set spec.format: {found}")
        }
        Some(Writer::Application(found)) => {
            format!("They have format {found}. Set spec.format: {found}")
        }
        Some(Writer::Broker) => {
            "Brokers wrote them for a share group. Use a ShareGroupDLQ instead".into()
        }
        None => {
            let fields = if object.spec.custom.is_some() {
                "spec.custom and spec.topic.name"
            } else {
                "spec.topic.name"
            };
            format!(
                "They have no other known format either. Check {fields}. To infer a mapping for \
                 format: Custom, run: {}",
                detect_format_command(object, kafka)
            )
        }
    };
    Check::stalled(
        Reason::FormatMismatch,
        format!(
            "the oldest and newest records in {name} do not have format {format} ({cause}). \
             {remedy}"
        ),
    )
}

/// For an existing queue, `create` changes nothing and prints the format of its dead letters.
fn detect_format_command(object: &ConsumerGroupDLQ, kafka: &KafkaState) -> String {
    format!(
        "kubectl redrive create {} --dead-letter-topic {} -n {}",
        shell_quote(object.group_id()),
        kafka.topic_name,
        object.queue_namespace()
    )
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
    update
}
