//! Checks whether the dead-letter topic accepts dead letters and matches the spec, and plans the
//! changes.

use super::config_values::{self, format_changes};
use super::{Check, Hold, KafkaAction, Reason, StatusUpdate, defaults, reverts};
use crate::api::{Provisioner, ShareGroupDLQ, TopicOrigin, TopicStatus, conditions};
use crate::connect::strimzi::client::KafkaTopicLookup;
use crate::controllers::queue::common::observe::snapshot::Ownership;
use crate::controllers::queue::share::observe::related_objects::Relation;
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::{ConfigNames, Topic, TopicLookup};
use crate::kafka::{config, parse_topic_id, topic_id_text};
use redrive_core::verify::setup::desired_configs;
use redrive_core::verify::setup::existing_topic::{
    self, ExistingTopic, partitions, remaining_loss,
};
use std::collections::BTreeSet;

/// The only configs that a broker sets when it auto-creates a dead-letter topic.
const SET_BY_BROKERS: [&str; 2] = [config::DLQ_ENABLED, "message.timestamp.type"];

pub fn unreadable(name: &str) -> Check {
    let message = format!(
        "the operator is not allowed to describe topic {name}. Grant it Describe and \
         DescribeConfigs on the topic"
    );
    Check::stalled(Reason::NotAuthorized, message)
}

pub fn plan_missing(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> (Check, Vec<KafkaAction>) {
    let name = &kafka.topic_name;
    if let Some(obstacle) = kafka.setup(object).uncreatable() {
        return (obstacle.into(), vec![]);
    }
    let check = Check::progressing(Reason::Creating, format!("topic {name} is being created"));
    let create = KafkaAction::CreateTopic(defaults::new_topic(object, kafka));
    (
        check,
        if observed.recent.topic_changed {
            vec![]
        } else {
            vec![create]
        },
    )
}

/// Returns the names of the topic configs to read: those in the spec and those that can cause dead
/// letters to be lost.
pub fn topic_keys(object: &ShareGroupDLQ, topic: &Topic) -> ConfigNames {
    if object.spec.topic.provisioner == Provisioner::KafkaTopic
        || replaces_owned_topic(object, topic)
    {
        // All overrides are needed to copy them to a KafkaTopic, or to recognize an auto-created
        // topic.
        return ConfigNames::All;
    }
    let loss_configs = [
        config::CLEANUP,
        config::MAX_MESSAGE,
        config::RETENTION,
        config::MIN_IN_SYNC,
    ];
    let names = desired_configs(object)
        .map(|(name, _)| name)
        .chain(loss_configs)
        .chain([config::RETENTION_BYTES, config::UNCLEAN_ELECTION]);
    ConfigNames::only(names.chain(removed_configs(object)))
}

fn tracked_configs(object: &ShareGroupDLQ) -> &[String] {
    let topic = object
        .status
        .as_ref()
        .and_then(|status| status.topic.as_ref());
    topic.map_or(&[], |topic| &topic.configs)
}

fn removed_configs(object: &ShareGroupDLQ) -> impl Iterator<Item = &str> {
    config_values::removed_names(tracked_configs(object), &object.spec.topic.config)
}

/// Returns the configs that were removed from the spec but are still set on the topic, or on its
/// KafkaTopic if it has one.
pub fn stale_configs<'a>(
    object: &'a ShareGroupDLQ,
    kafka: &'a KafkaState,
) -> impl Iterator<Item = &'a str> {
    let configs = kafka
        .topic_configs
        .as_ref()
        .and_then(|configs| configs.as_ref().ok());
    removed_configs(object).filter(move |name| match &kafka.kafka_topic {
        None => configs.is_some_and(|configs| configs.is_set(name)),
        Some(Ok(KafkaTopicLookup::Found { topic, .. })) => topic.applied_config.contains_key(*name),
        Some(_) => false,
    })
}

/// Returns the config names to track in the status, so that they can be reset when they are removed
/// from the spec.
fn configs_to_track(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
    changed: bool,
) -> Vec<String> {
    if !may_change(object, observed, kafka, topic) {
        // Keep the list in case the object may change the topic again. A recreated topic starts
        // with an empty list.
        return recorded(object, topic).map_or(vec![], |recorded| recorded.configs.clone());
    }
    let mut names: BTreeSet<_> = desired_configs(object)
        .map(|(name, _)| name)
        .filter(|name| *name != config::DLQ_ENABLED)
        .collect();
    if !changed {
        names.extend(stale_configs(object, kafka));
    }
    names.into_iter().map(str::to_owned).collect()
}

pub fn plan_existing(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> (Check, Vec<KafkaAction>) {
    let Some(Ok(configs)) = &kafka.topic_configs else {
        return (unreadable(&topic.name), vec![]);
    };
    let existing = ExistingTopic {
        topic,
        configs,
        replicas: replication_factor_of(object, topic),
        is_managed: is_owned_or_adopted(object, observed, kafka, topic),
        controlled_by: controlling_object(observed),
        stale_configs: stale_configs(object, kafka).collect(),
    };
    let changes = existing_topic::compare(&kafka.setup(object), &existing);
    let mut actions = vec![];
    actions.extend(changes.partitions.map(|count| KafkaAction::GrowPartitions {
        topic: topic.name.clone(),
        count,
    }));
    if !changes.configs.is_empty() {
        let drift = was_in_sync(object, observed, conditions::TOPIC_READY);
        actions.push(KafkaAction::AlterTopic {
            topic: topic.name.clone(),
            changes: changes.configs,
            drift,
        });
    }
    // An obstacle is reported only after all possible changes are made.
    if actions.is_empty() {
        return (
            changes
                .obstacle
                .map_or_else(|| in_sync(object, observed, kafka, topic), Check::from),
            vec![],
        );
    }
    let check = Check::progressing(
        Reason::Changing,
        format!("topic {} is being changed", topic.name),
    );
    (
        check,
        if observed.recent.topic_changed {
            vec![]
        } else {
            actions
        },
    )
}

/// A pre-existing topic may be changed only if the spec adopts it, and never while another object
/// has priority.
pub fn may_change(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> bool {
    is_owned_or_adopted(object, observed, kafka, topic) && controlling_object(observed).is_none()
}

fn is_owned_or_adopted(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> bool {
    object.spec.topic.adopt || origin(object, observed, kafka, topic) == TopicOrigin::Created
}

/// Returns the other object that controls the shared topic's configuration.
pub fn controlling_object(observed: &ShareQueueObservation) -> Option<&str> {
    observed
        .relations
        .iter()
        .find_map(|relation| match relation {
            Relation::SameTopic {
                name,
                has_priority: true,
                ..
            } => Some(name.as_str()),
            _ => None,
        })
}

/// Checks a topic that matches the spec. It can still lose dead letters, for example while brokers
/// are down.
pub fn in_sync(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> Check {
    if let Some(loss) = remaining_loss(&kafka.setup(object).losses_after(&[])) {
        return loss.into();
    }
    match origin(object, observed, kafka, topic) {
        TopicOrigin::Created => Check::passed(
            Reason::Created,
            format!("Redrive created topic {}", topic.name),
        ),
        _ => Check::passed(
            Reason::Exists,
            format!("topic {} accepts dead letters", topic.name),
        ),
    }
}

/// Describes the deviation from the spec that a topic action would fix.
pub fn deviation(action: &KafkaAction) -> Option<String> {
    match action {
        KafkaAction::CreateTopic(topic) => Some(format!("topic {} does not exist", topic.name)),
        KafkaAction::GrowPartitions { topic, count } => {
            Some(format!("topic {topic} has fewer than {count} partitions"))
        }
        KafkaAction::AlterTopic { topic, changes, .. } => {
            Some(format!("topic {topic} lacks {}", format_changes(changes)))
        }
        KafkaAction::ApplyKafkaTopic(desired) => Some(format!(
            "KafkaTopic {} does not match the spec",
            desired.name
        )),
        _ => None,
    }
}

/// Reports a change that is on hold as stalled, so that clients do not wait for it.
pub fn on_hold(check: Check, hold: Option<&Hold>, deviations: &[String]) -> Check {
    match hold {
        Some(Hold::Suspended) => {
            let deviations = if deviations.is_empty() {
                "a topic change is in progress".into()
            } else {
                deviations.join(", ")
            };
            let message = format!(
                "{deviations}. Redrive changes nothing while spec.suspend is true. Remove that field to apply this"
            );
            Check::stalled(Reason::Suspended, message)
        }
        Some(Hold::Conflict(older)) => Check::stalled(
            Reason::ResourceConflict,
            format!("the topic is managed by {older}, which is older"),
        ),
        None => check,
    }
}

/// Returns the topic's recorded status, unless it describes an earlier topic with the same name.
fn recorded<'a>(object: &'a ShareGroupDLQ, topic: &Topic) -> Option<&'a TopicStatus> {
    let recorded = object.status.as_ref()?.topic.as_ref()?;
    (recorded.id.as_deref().and_then(parse_topic_id) == Some(topic.id)).then_some(recorded)
}

/// Returns whether the topic replaces one with the same name that Redrive created.
fn replaces_owned_topic(object: &ShareGroupDLQ, topic: &Topic) -> bool {
    let before = object
        .status
        .as_ref()
        .and_then(|status| status.topic.as_ref());
    let was_created = |before: &TopicStatus| {
        before.name == topic.name && before.origin == Some(TopicOrigin::Created)
    };
    before.is_some_and(was_created) && recorded(object, topic).is_none()
}

/// Returns whether a broker may have auto-created the topic for the group's dead letters.
fn is_auto_created(kafka: &KafkaState) -> bool {
    let Some(Ok(configs)) = &kafka.topic_configs else {
        return false;
    };
    let has_other_overrides = configs
        .0
        .keys()
        .any(|name| configs.is_set(name) && !SET_BY_BROKERS.contains(&name.as_str()));
    kafka
        .cluster
        .brokers
        .values()
        .any(|broker| broker.auto_create)
        && configs.is_true(config::DLQ_ENABLED)
        && !has_other_overrides
}

/// Determines the topic's origin by ID, so a topic that another client recreated is no longer
/// Redrive's. Through the ledger, an object inherits a topic that an earlier object created or
/// adopted.
pub fn origin(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> TopicOrigin {
    match recorded(object, topic).and_then(|recorded| recorded.origin) {
        Some(origin @ (TopicOrigin::Created | TopicOrigin::Adopted)) => origin,
        _ if kafka.has_own_kafka_topic() => TopicOrigin::Created,
        _ if observed.recent.unconfirmed_creation.as_ref() == Some(&topic.name) => {
            TopicOrigin::Created
        }
        _ if replaces_owned_topic(object, topic) && is_auto_created(kafka) => TopicOrigin::Created,
        _ if has_other_claimant(observed) => TopicOrigin::Existing,
        _ => match kafka.ownership {
            Ownership::Created => TopicOrigin::Created,
            Ownership::Adopted => TopicOrigin::Adopted,
            Ownership::NotRecorded | Ownership::Unknown => TopicOrigin::Existing,
        },
    }
}

/// Returns whether the topic is a pre-existing one that is unusable as a dead-letter topic. Its
/// records are not a backlog.
pub fn has_no_backlog(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    check: &Check,
) -> bool {
    let unusable = matches!(check.reason, Reason::PrefixMismatch | Reason::SameAsSource);
    unusable
        && kafka
            .topic
            .found()
            .is_some_and(|topic| origin(object, observed, kafka, topic) == TopicOrigin::Existing)
}

/// Ownership is not inherited while another object uses the topic, because the two could revert
/// each other's changes forever.
fn has_other_claimant(observed: &ShareQueueObservation) -> bool {
    observed.relations.iter().any(|relation| {
        matches!(
            relation,
            Relation::SameTopic { .. } | Relation::SameGroup { is_older: true, .. }
        )
    })
}

/// Plans the ledger entry that lets later objects recognize the topic, if it is missing and the
/// ledger was not replaced.
pub fn record_ownership(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Option<KafkaAction> {
    if kafka.ownership != Ownership::NotRecorded {
        return None;
    }
    let topic = kafka.topic.found()?;
    let adopted = match origin(object, observed, kafka, topic) {
        TopicOrigin::Existing => return None,
        origin => origin == TopicOrigin::Adopted,
    };
    let is_same_ledger = super::accepted_ledger(object, &kafka.state()) == kafka.cluster.ledger;
    is_same_ledger.then(|| KafkaAction::RecordOwnership {
        topic: topic.name.clone(),
        id: topic.id,
        adopted,
    })
}

/// Returns `status.topic` as it will be once the actions succeed.
pub fn status(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    changed: bool,
) -> StatusUpdate<TopicStatus> {
    match &kafka.topic {
        TopicLookup::Found(topic) => StatusUpdate::Set(TopicStatus {
            name: topic.name.clone(),
            id: Some(topic_id_text(topic.id)),
            partitions: Some(partitions(topic)),
            replication_factor: Some(replication_factor_of(object, topic)),
            origin: Some(match origin(object, observed, kafka, topic) {
                TopicOrigin::Existing if changed => TopicOrigin::Adopted,
                origin => origin,
            }),
            configs: configs_to_track(object, observed, kafka, topic, changed),
        }),
        TopicLookup::Missing | TopicLookup::Invalid => StatusUpdate::Clear,
        TopicLookup::NotAuthorized => StatusUpdate::Keep,
    }
}

/// Returns whether the condition was true for the current spec, including before a Kafka outage. If
/// so, any difference now is drift.
pub fn was_in_sync(object: &ShareGroupDLQ, observed: &ShareQueueObservation, type_: &str) -> bool {
    let Some(recorded) = conditions::find(object.conditions(), type_) else {
        return false;
    };
    let in_sync_before = observed.recent.in_sync;
    match recorded.status.as_str() {
        "True" => recorded.observed_generation == object.metadata.generation,
        "Unknown" if type_ == conditions::TOPIC_READY => in_sync_before.topic,
        "Unknown" => in_sync_before.group,
        _ => reverts::reported(object, type_).is_some(),
    }
}

/// Returns the lowest replica count of any partition. During a reassignment, partitions list both
/// old and new replicas, so the previously recorded count is used instead.
pub fn replication_factor_of(object: &ShareGroupDLQ, topic: &Topic) -> i32 {
    let lowest = topic.replicas().unwrap_or(0);
    let lowest = i32::try_from(lowest).unwrap_or(i32::MAX);
    let lags = topic
        .partitions
        .iter()
        .any(|partition| partition.isr.len() < partition.replicas.len());
    let before = recorded(object, topic).and_then(|recorded| recorded.replication_factor);
    before
        .filter(|before| lags && *before < lowest)
        .unwrap_or(lowest)
}
