//! Checks whether the dead-letter topic accepts dead letters and matches the spec, and plans the
//! changes.

use super::config_values::{self, changes, format_changes};
use super::{
    Check, Hold, KafkaAction, Reason, StatusUpdate, defaults, losses, reverts, topic_name,
};
use crate::api::{CreatePolicy, Provisioner, ShareGroupDLQ, TopicOrigin, TopicStatus, conditions};
use crate::connect::strimzi::client::KafkaTopicLookup;
use crate::controllers::queue::common::observe::snapshot::Ownership;
use crate::controllers::queue::share::observe::related_objects::Relation;
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::{ConfigChange, ConfigNames, Topic, TopicLookup, shell_quote};
use crate::kafka::{config, parse_topic_id, topic_id_text};
use redrive_core::queue::loss::{LossCause, auto_create_disabled, create_command};
use std::collections::BTreeSet;

/// The only configs that a broker sets when it auto-creates a dead-letter topic.
const SET_BY_BROKERS: [&str; 2] = [config::DLQ_ENABLED, "message.timestamp.type"];

/// Brokers drop dead letters for a topic that lacks their prefix. If they have none, the operator's
/// prefix applies.
pub fn check_prefix(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Option<Check> {
    let name = &kafka.topic_name;
    let prefix = topic_name::prefix(object, &kafka.cluster.brokers, &observed.required_prefix);
    let remedy = "replace this ShareGroupDLQ with one that has another spec.topic.name";
    let message = match losses::with_cause(LossCause::PrefixMismatch, object, kafka) {
        Some(loss) => format!(
            "{loss}: {remedy}. If the brokers' prefix was changed by mistake, restore it instead"
        ),
        None if name.starts_with(prefix) => return None,
        None => format!(
            "topic name {name} does not begin with {prefix:?}, the operator's --required-prefix, \
             so Redrive will not manage it. Use a name such as {prefix}{name}: {remedy}"
        ),
    };
    Some(Check::stalled(Reason::PrefixMismatch, message))
}

/// A group that reads its own dead-letter topic would produce dead letters forever.
pub fn check_not_a_source(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Check> {
    let name = &kafka.topic_name;
    let group = shell_quote(&object.spec.group_id);
    // While ACLs hide the group's source topics, the previous result is kept.
    let condition = conditions::find(object.conditions(), conditions::TOPIC_READY);
    let was_source =
        condition.is_some_and(|condition| condition.reason == Reason::SameAsSource.to_string());
    (kafka.sources.contains(name) || (was_source && kafka.hidden_sources.is_some())).then(|| {
        let message = format!(
            "group {group} reads its own dead-letter topic {name}, so failing messages would loop \
             forever. Delete this ShareGroupDLQ and create one with another spec.topic.name, or \
             stop the group from reading {name} and delete its offsets: kafka-share-groups.sh \
             --bootstrap-server ... --delete-offsets --group {group} --topic {name}"
        );
        Check::stalled(Reason::SameAsSource, message)
    })
}

pub fn unreadable(name: &str) -> Check {
    let message = format!(
        "the operator is not allowed to describe topic {name}. Grant it Describe and \
         DescribeConfigs on the topic"
    );
    Check::stalled(Reason::NotAuthorized, message)
}

pub fn invalid_name(name: &str) -> Check {
    let message = format!(
        "{name:?} is not a valid topic name: use at most 249 letters, digits, '.', '_' and '-'. \
         The name is derived from spec.groupId, so check that this exactly matches the consumers' \
         group.id. Set spec.topic.name only if it does"
    );
    Check::stalled(Reason::InvalidTopicName, message)
}

pub fn plan_missing(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> (Check, Vec<KafkaAction>) {
    let name = &kafka.topic_name;
    if object.spec.topic.create == CreatePolicy::Never {
        return (topic_missing(name), vec![]);
    }
    if let Some(blocker) = check_creation_allowed(object, kafka) {
        return (blocker, vec![]);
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

/// Fails if `spec.topic.create` is `FollowBroker` and a broker does not auto-create dead-letter
/// topics.
pub fn check_creation_allowed(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Check> {
    let problem = auto_create_disabled(&kafka.cluster.brokers)?;
    if object.spec.topic.create != CreatePolicy::FollowBroker {
        return None;
    }
    let message = format!(
        "topic {} does not exist and {problem}. Set spec.topic.create to Always, or create it: {}",
        kafka.topic_name,
        create_command(&kafka.topic_name)
    );
    Some(Check::stalled(Reason::CreationNotAllowed, message))
}

pub fn topic_missing(name: &str) -> Check {
    let message = format!(
        "topic {name} does not exist. Create it: {}",
        create_command(name)
    );
    Check::progressing(Reason::TopicMissing, message)
}

/// Returns the configs that the topic must have: those in the spec, plus the one that enables it
/// for dead letters.
pub fn desired_configs(object: &ShareGroupDLQ) -> impl Iterator<Item = (&str, &str)> {
    config_values::valid_entries(&object.spec.topic.config).chain([(config::DLQ_ENABLED, "true")])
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
    let mut diff = changes(configs, desired_configs(object));
    let mut growth = object
        .spec
        .topic
        .partitions
        .filter(|count| *count > partitions(topic));
    // The blocker is reported only after all possible changes are made, and ranks below anything
    // that loses dead letters.
    let mut blocker = unsupported_change(object, topic);
    if may_change(object, observed, kafka, topic) {
        diff.extend(stale_configs(object, kafka).map(ConfigChange::delete));
    } else {
        blocker = not_adopted(observed, &topic.name, &diff, growth).or(blocker);
        // Any object that shares the topic may enable it for dead letters, because the one with
        // priority may be unable to act.
        diff.retain(|change| {
            enables_dlq(change) && is_owned_or_adopted(object, observed, kafka, topic)
        });
        growth = None;
    }
    if let Some((_, unusable)) = losses::after_changes(&diff, object, kafka)
        .iter()
        .find_map(losses::fixable_in_spec)
    {
        return (unusable, vec![]);
    }
    let mut actions = vec![];
    actions.extend(growth.map(|count| KafkaAction::GrowPartitions {
        topic: topic.name.clone(),
        count,
    }));
    if !diff.is_empty() {
        let drift = was_in_sync(object, observed, conditions::TOPIC_READY);
        actions.push(KafkaAction::AlterTopic {
            topic: topic.name.clone(),
            changes: diff,
            drift,
        });
    }
    if actions.is_empty() {
        return (
            blocker.unwrap_or_else(|| in_sync(object, observed, kafka, topic)),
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

/// Reports differences that Redrive cannot fix by changing the topic.
pub fn unsupported_change(object: &ShareGroupDLQ, topic: &Topic) -> Option<Check> {
    let spec = &object.spec.topic;
    let name = &topic.name;
    let current = partitions(topic);
    let replicas = replication_factor_of(object, topic);
    if let Some(desired) = spec.partitions.filter(|desired| *desired < current) {
        let message = format!(
            "topic {name} has {current} partitions, and Kafka cannot reduce a topic's partition \
             count. Set spec.topic.partitions to {current} or more, not {desired}"
        );
        return Some(Check::stalled(
            Reason::PartitionDecreaseNotSupported,
            message,
        ));
    }
    let desired = spec
        .replication_factor
        .filter(|desired| *desired != replicas)?;
    let message = format!(
        "topic {name} has replication factor {replicas}, not {desired}, and Redrive does not \
         reassign replicas. Set spec.topic.replicationFactor to {replicas}, or reassign: \
         kafka-reassign-partitions.sh --bootstrap-server ..."
    );
    Some(Check::stalled(Reason::ReplicationFactorDiffers, message))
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

pub fn enables_dlq(change: &ConfigChange) -> bool {
    change.name == config::DLQ_ENABLED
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

pub fn controlled_by_other(owner: &str, name: &str, needed: &str) -> Check {
    let message = format!(
        "topic {name} is shared with ShareGroupDLQ {owner}, which claimed it first and controls \
         its configuration. This spec needs these changes: {needed}. Set them in that \
         ShareGroupDLQ, remove them from spec.topic here, or create a ShareGroupDLQ with its own \
         topic"
    );
    Check::stalled(Reason::AdoptionNotAllowed, message)
}

pub fn not_adopted(
    observed: &ShareQueueObservation,
    name: &str,
    diff: &[ConfigChange],
    growth: Option<i32>,
) -> Option<Check> {
    let mut needed = vec![];
    if let Some(count) = growth {
        needed.push(format!("{count} partitions"));
    }
    if !diff.is_empty() {
        needed.push(format_changes(diff));
    }
    if needed.is_empty() {
        return None;
    }

    let needed = needed.join(", ");
    if let Some(owner) = controlling_object(observed) {
        return Some(controlled_by_other(owner, name, &needed));
    }
    if diff.iter().any(enables_dlq) {
        let message = format!(
            "topic {name} does not accept dead letters: {dlq_enable} is not true. If a Strimzi \
             KafkaTopic manages the topic, set it in that KafkaTopic's spec.config. Otherwise, \
             set spec.topic.adopt to true, or run kafka-configs.sh --bootstrap-server ... --alter \
             --topic {name} --add-config {dlq_enable}=true",
            dlq_enable = config::DLQ_ENABLED
        );
        return Some(Check::stalled(Reason::NotEnabledForGroups, message));
    }
    let message = format!(
        "topic {name} was not created by Redrive and needs these changes: {needed}. Set \
         spec.topic.adopt to true, or remove those settings from spec.topic"
    );
    Some(Check::stalled(Reason::AdoptionNotAllowed, message))
}

/// Checks a topic that matches the spec. It can still lose dead letters, for example while brokers
/// are down.
pub fn in_sync(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Topic,
) -> Check {
    if let Some(loss) = losses::remaining(object, kafka) {
        return loss;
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

pub fn partitions(topic: &Topic) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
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
