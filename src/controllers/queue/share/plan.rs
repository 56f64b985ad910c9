//! All of the controller's rules. They turn an object and the observed state into actions and a
//! status, without I/O or a clock.
//!
//! For safety, a group is pointed at a topic only after the topic was *observed* to accept dead
//! letters. So after a topic is changed it is observed again, and the group is configured on a
//! later pass.

mod cycle;
mod defaults;
pub mod deletion;
mod failures;
#[cfg(test)]
pub mod fixtures;
mod group;
pub mod handover;
mod limits;
mod losses;
mod provisioner;
mod replicas;
mod reverts;
mod strimzi_topic;
#[cfg(test)]
mod tests;
mod topic;
pub mod topic_name;
mod verification;
mod warnings;

pub use crate::api::DlqReason as Reason;
pub use crate::controllers::queue::common::plan::StatusUpdate;
pub use crate::controllers::queue::common::plan::checks::{
    Check, Checks, Health, Warning, is_pending,
};
pub use group::{changes_to_validate, group_keys};
pub use redrive_core::verify::setup::config_values::format_changes;
pub use redrive_core::verify::setup::declared_topic;
pub use reverts::Restores;
pub use topic::topic_keys;

use super::observe::related_objects::Relation;
use super::observe::snapshot::{KafkaObservation, KafkaState, ShareQueueObservation};
use crate::api::{
    Backlog, BrokerStatus, Provisioner, QueueKind, Recording, ShareGroupDLQ, SourceStatus,
    TopicStatus,
};
use crate::connect::plaintext;
use crate::connect::strimzi::kafka_topic::DesiredKafkaTopic;
use crate::controllers::queue::common::plan::identity::{accepted_ledger, check_cluster_id};
use crate::controllers::queue::common::plan::{backlog, replayable, schemas, source_ids};
use crate::controllers::queue::common::replay_topic;
use crate::controllers::queue::common::stages::Stages;
use crate::kafka::admin::{ConfigChange, NewTopic};
use crate::kafka::{TopicId, topic_id_text};
use redrive_core::verify::setup::{config_values, kafka_too_old};

/// One idempotent change to Kafka or to a KafkaTopic.
#[derive(Clone, Debug, PartialEq)]
pub enum KafkaAction {
    CreateTopic(NewTopic),
    GrowPartitions {
        topic: String,
        count: i32,
    },
    AlterTopic {
        topic: String,
        changes: Vec<ConfigChange>,
        drift: bool,
    },
    AlterGroup {
        group: String,
        changes: Vec<ConfigChange>,
        drift: bool,
    },
    /// Deletes by ID, so that a recreated topic with the same name is left alone.
    DeleteTopic {
        topic: String,
        id: TopicId,
    },
    /// Records in the ledger that Redrive owns the topic, so that later objects recognize it.
    RecordOwnership {
        topic: String,
        id: TopicId,
        adopted: bool,
    },
    /// Creates or updates the KafkaTopic.
    ApplyKafkaTopic(Box<DesiredKafkaTopic>),
    /// Deletes by UID, so that a recreated KafkaTopic with the same name is left alone.
    DeleteKafkaTopic {
        version: &'static str,
        name: String,
        uid: String,
    },
}

impl KafkaAction {
    pub fn concerns_topic(&self) -> bool {
        !matches!(self, Self::AlterGroup { .. } | Self::RecordOwnership { .. })
    }

    pub fn concerns_group(&self) -> bool {
        matches!(self, Self::AlterGroup { .. })
    }
}

/// When to reconcile again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requeue {
    /// A change is in flight.
    Soon,
    /// The Topic Operator or a broker has to act. Back off, up to the resync interval.
    AwaitExternal,
    /// Kafka could not be observed. Retry with backoff.
    BackOff,
    /// Nothing more can be done now.
    Resync,
}

/// The actions to execute and the status to report.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub actions: Vec<KafkaAction>,
    pub checks: Checks,
    /// `None` keeps the current value.
    pub broker: Option<BrokerStatus>,
    pub topic: StatusUpdate<TopicStatus>,
    pub backlog: StatusUpdate<Backlog>,
    pub stages: Stages,
    /// `None` keeps the current value.
    pub sources: Option<Vec<SourceStatus>>,
    /// The group configs that Redrive set and may have to reset. `None` keeps the current value.
    pub group_configs: Option<Vec<String>>,
    pub retained_by: StatusUpdate<String>,
    /// `None` keeps the current value.
    pub recording: Option<Box<Recording>>,
    /// Whether ownership of a new topic may be recorded. It is false if the ledger is hidden, lost
    /// or replaced.
    pub has_ledger: bool,
    pub requeue: Requeue,
}

impl Plan {
    /// Returns the name of the topic that the plan creates.
    pub fn created_topic(&self) -> Option<&str> {
        self.actions.iter().find_map(|action| match action {
            KafkaAction::CreateTopic(new) => Some(new.name.as_str()),
            _ => None,
        })
    }
}

/// The reason that nothing may be changed for the object right now.
#[derive(Clone, Debug, PartialEq)]
pub enum Hold {
    Suspended,
    /// The named object is older and declares the same group.
    Conflict(String),
}

/// Makes the plan for one object.
pub fn plan(object: &ShareGroupDLQ, observed: &ShareQueueObservation) -> Plan {
    let mut plan = match &observed.kafka {
        KafkaObservation::NotConnected(error) => {
            no_changes(object, Check::connect_error(error), Requeue::BackOff)
        }
        KafkaObservation::Failed(error) => {
            no_changes(object, Check::kafka_error(error), Requeue::BackOff)
        }
        KafkaObservation::NoShareGroups => {
            no_changes(object, kafka_too_old().into(), Requeue::Resync)
        }
        KafkaObservation::Reached(kafka) => plan_with_state(object, observed, kafka),
    };
    plan.checks.schemas = schemas::check(object, &observed.schemas);
    plan
}

/// Returns whether the plan is only right if no KafkaTopic manages the topic: it creates one, or
/// changes the topic directly.
pub fn assumes_no_kafka_topic(object: &ShareGroupDLQ, observed: &ShareQueueObservation) -> bool {
    plan(object, observed)
        .actions
        .iter()
        .any(|action| match action {
            KafkaAction::AlterTopic { .. } | KafkaAction::GrowPartitions { .. } => true,
            KafkaAction::ApplyKafkaTopic(desired) => desired.uid.is_none(),
            _ => false,
        })
}

/// Returns a plan without actions, for a cluster that could not be observed or must not be changed.
fn no_changes(object: &ShareGroupDLQ, check: Check, requeue: Requeue) -> Plan {
    let suspended = object.spec.suspend;
    let checks = Checks::without_kafka(check, QueueKind::ShareGroupDLQ, suspended);
    Plan {
        actions: vec![],
        checks,
        broker: None,
        topic: StatusUpdate::Keep,
        backlog: StatusUpdate::Keep,
        stages: Stages::default(),
        sources: None,
        group_configs: None,
        retained_by: StatusUpdate::Keep,
        recording: None,
        has_ledger: false,
        requeue,
    }
}

fn plan_with_state(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Plan {
    if let Some(changed) = check_cluster_id(object, &kafka.state()) {
        return no_changes(object, changed, Requeue::Resync);
    }
    let broker = Some(broker_status(object, observed, kafka));
    let retained_by = deletion::retained_by(observed);
    let supported = supported(object, kafka);
    if !supported.is_true() {
        let plan = no_changes(object, supported, Requeue::Resync);
        return Plan {
            broker,
            recording: losses::recording(object, observed, kafka, false, None),
            retained_by,
            ..plan
        };
    }
    let hold = hold(object, observed);
    let TopicAndGroupPlan {
        topic,
        group,
        mut actions,
    } = check_topic_and_group(object, observed, kafka, hold.as_ref());
    let awaits_external = awaits_external(object, &topic, &actions);
    let deviations: Vec<_> = actions.iter().filter_map(topic::deviation).collect();
    if hold.is_some() {
        actions.clear();
    }
    let pending = is_pending(topic.reason) && !awaits_external;
    let topic_check = if actions.is_empty() && pending {
        topic::on_hold(topic, hold.as_ref(), &deviations)
    } else {
        topic
    };
    let requeue = requeue(hold.as_ref(), awaits_external, pending);
    let topic_check = deletion::with_deletion_warning(topic_check, object, kafka);
    let backlog = if topic::has_no_backlog(object, observed, kafka, &topic_check) {
        StatusUpdate::Clear
    } else {
        backlog::status(object, &kafka.state(), observed.now)
    };
    let recording = losses::recording(
        object,
        observed,
        kafka,
        group.is_true(),
        backlog::after(object, &backlog),
    );
    let verdict = verification::verdict(object, observed, kafka);
    let checks = Checks {
        reads_replay_topic: false,
        kind: QueueKind::ShareGroupDLQ,
        supported,
        topic: losses::with_unconfigured_group(topic_check, &object.spec.group_id, kafka),
        group: losses::with_unconfigured_group(group, &object.spec.group_id, kafka),
        verified: Check::verified(&verdict),
        replayable: replayable::check(object, &kafka.state()),
        schemas: None,
        conflict: handover::conflict(object, observed),
        warnings: warnings::collect(
            object,
            observed,
            kafka,
            &verdict,
            backlog::after(object, &backlog),
            recording.as_deref(),
        ),
        suspended: object.spec.suspend,
        summary: summary(object, kafka),
    };
    let changes_topic = actions.iter().any(KafkaAction::concerns_topic);
    let group_configs = group::configs_to_track(object, kafka, &checks.group, &actions);
    if hold.is_none() {
        actions.extend(topic::record_ownership(object, observed, kafka));
    }
    let topic = topic::status(object, observed, kafka, changes_topic);
    let sources = Some(source_ids::status(
        object,
        &kafka.state(),
        observed.recent.last_observed_at,
        observed.now,
    ));
    let has_ledger = kafka.cluster.hidden_ledger.is_none()
        && accepted_ledger(object, &kafka.state()) == kafka.cluster.ledger;
    let checks = reverts::report(checks, object, observed, kafka);
    let count = backlog::count_for_auto_replay(object, &kafka.state());
    let strimzi = if object.spec.topic.provisioner == Provisioner::KafkaTopic {
        object.spec.kafka.strimzi_cluster.as_ref()
    } else {
        None
    };
    let replay_topic_inputs =
        replayable::replay_topic_inputs(object, &kafka.state(), hold.is_none(), strimzi).map(
            |inputs| {
                Box::new(replay_topic::Inputs {
                    starts_at_latest: starts_at_latest(kafka),
                    ..*inputs
                })
            },
        );

    Plan {
        actions,
        checks,
        broker,
        topic,
        backlog,
        stages: Stages::new(count, replay_topic_inputs),
        sources,
        group_configs,
        retained_by,
        recording,
        has_ledger,
        requeue,
    }
}

fn starts_at_latest(kafka: &KafkaState) -> bool {
    let configs = kafka.group_configs.as_ref();
    configs.is_ok_and(|configs| {
        configs
            .value(crate::kafka::config::OFFSET_RESET)
            .is_none_or(|reset| reset.trim() == "latest")
    })
}

struct TopicAndGroupPlan {
    topic: Check,
    group: Check,
    actions: Vec<KafkaAction>,
}

fn check_topic_and_group(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    hold: Option<&Hold>,
) -> TopicAndGroupPlan {
    let (topic, topic_actions) = provisioner::plan(object, observed, kafka);
    let (group, mut actions) = group::plan(object, observed, kafka, &topic, hold);
    // The topic and the group both have actions only when the group has drifted. The group goes
    // first so that a rejected topic change cannot block it.
    actions.extend(topic_actions);
    TopicAndGroupPlan {
        topic,
        group,
        actions,
    }
}

fn requeue(hold: Option<&Hold>, awaits_external: bool, pending: bool) -> Requeue {
    match hold {
        None if awaits_external => Requeue::AwaitExternal,
        None if pending => Requeue::Soon,
        _ => Requeue::Resync,
    }
}

/// Builds the message of a true Ready condition: where dead letters go, and which checks were
/// skipped. Kafka silently omits topics without the Describe ACL from a group's offsets, so hidden
/// topics cannot be distinguished from no topics.
fn summary(object: &ShareGroupDLQ, kafka: &KafkaState) -> String {
    let group = &object.spec.group_id;
    let summary = format!("dead letters of {group} go to {}", kafka.topic_name);
    let unreadable: Vec<_> = kafka
        .sources
        .iter()
        .filter(|topic| !kafka.source_configs.contains_key(*topic))
        .collect();
    if !unreadable.is_empty() {
        let unreadable = unreadable
            .into_iter()
            .map(String::as_str)
            .collect::<Vec<_>>()
            .join(", ");
        return format!(
            "{summary}. Its size limit and retention were not compared with {unreadable}, whose \
             configs cannot be read. Grant the operator DescribeConfigs on those topics"
        );
    }
    if !kafka.cluster.groups.contains_key(group) {
        return format!(
            "{summary} once the group exists: Kafka lists no group with that name. If its \
             consumers are running, their group.id differs from spec.groupId (see \
             status.broker.groupsWithoutDLQ), or the operator lacks Describe on the group"
        );
    }
    if kafka.sources.is_empty() {
        return format!(
            "{summary}. No source topics were found for {group}, so size limits and retention \
             were not compared. Either it reads none, or the operator lacks Describe on them"
        );
    }
    summary
}

/// Returns whether the topic is only waiting for Strimzi's Topic Operator or for brokers to come
/// back.
fn awaits_external(object: &ShareGroupDLQ, topic: &Check, actions: &[KafkaAction]) -> bool {
    let is_external = object.spec.topic.provisioner == Provisioner::KafkaTopic
        || topic.reason == Reason::UnderReplicated;
    is_external
        && topic.health == Health::Progressing
        && !actions.iter().any(KafkaAction::concerns_topic)
}

fn supported(object: &ShareGroupDLQ, kafka: &KafkaState) -> Check {
    let level = kafka.cluster.share_version;
    match kafka
        .setup(object)
        .unsupported(kafka.cluster.max_share_version)
    {
        Some(obstacle) => obstacle.into(),
        None => Check::passed(
            Reason::Supported,
            format!("share.version is {level} and all brokers are reachable"),
        ),
    }
}

fn hold(object: &ShareGroupDLQ, observed: &ShareQueueObservation) -> Option<Hold> {
    let older = observed
        .relations
        .iter()
        .find_map(|relation| match relation {
            Relation::SameGroup {
                name,
                is_older: true,
                ..
            } => Some(Hold::Conflict(name.clone())),
            _ => None,
        });
    if older.is_none() && object.spec.suspend {
        return Some(Hold::Suspended);
    }
    older
}

fn broker_status(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> BrokerStatus {
    let cluster = &kafka.cluster;
    let is_visible = cluster
        .brokers
        .values()
        .all(|broker| broker.hidden.is_none());
    BrokerStatus {
        cluster_id: Some(cluster.id.clone()),
        share_version: Some(cluster.share_version.into()),
        topic_name_prefix: Some(
            topic_name::prefix(object, &cluster.brokers, &observed.required_prefix).to_owned(),
        ),
        auto_create_topics: is_visible
            .then(|| cluster.brokers.values().all(|broker| broker.auto_create)),
        ledger_topic_id: accepted_ledger(object, &kafka.state()).map(topic_id_text),
        plaintext_login: plaintext::record(object, cluster.cleartext_warning.as_deref()),
        groups_without_dlq: verification::first_uncovered(observed),
        groups_without_dlq_count: Some(
            observed
                .uncovered_groups
                .len()
                .try_into()
                .unwrap_or(i32::MAX),
        ),
    }
}
