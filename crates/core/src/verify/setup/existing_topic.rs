//! Compares an existing dead-letter topic with the spec.

use super::config_values::{changes, format_changes};
use super::{Setup, desired_configs};
use crate::api::{DlqReason as Reason, ShareGroupDLQ};
use crate::kafka::admin::{ConfigChange, Configs, Topic};
use crate::kafka::config;
use crate::queue::loss::{Loss, LossCause};
use crate::verify::Statement;

pub struct ExistingTopic<'a> {
    pub topic: &'a Topic,
    pub configs: &'a Configs,
    pub replicas: i32,
    /// Whether Redrive created the topic, or the spec adopts it.
    pub is_managed: bool,
    /// Another queue that shares the topic, and has priority.
    pub controlled_by: Option<&'a str>,
    /// The configs that an earlier spec set, and that are still set.
    pub stale_configs: Vec<&'a str>,
}

#[derive(Default)]
pub struct TopicChanges {
    pub configs: Vec<ConfigChange>,
    pub partitions: Option<i32>,
    /// What is still wrong once these changes are made.
    pub obstacle: Option<Statement>,
}

/// Returns the changes that Redrive may make.
pub fn compare(setup: &Setup<'_>, existing: &ExistingTopic<'_>) -> TopicChanges {
    let (object, topic) = (setup.object, existing.topic);
    let mut diff = changes(existing.configs, desired_configs(object));
    let mut growth = object
        .spec
        .topic
        .partitions
        .filter(|count| *count > partitions(topic));
    let mut obstacle = unsupported_change(object, topic, existing.replicas);
    if existing.is_managed && existing.controlled_by.is_none() {
        diff.extend(
            existing
                .stale_configs
                .iter()
                .copied()
                .map(ConfigChange::delete),
        );
    } else {
        obstacle = not_adopted(existing.controlled_by, &topic.name, &diff, growth).or(obstacle);
        // Any object that shares the topic may enable it for dead letters, because the one with
        // priority may be unable to act.
        diff.retain(|change| enables_dlq(change) && existing.is_managed);
        growth = None;
    }

    let losses = setup.losses_after(&diff);
    if let Some((_, unusable)) = losses.iter().find_map(fixable_in_spec) {
        return TopicChanges {
            obstacle: Some(unusable),
            ..TopicChanges::default()
        };
    }
    TopicChanges {
        configs: diff,
        partitions: growth,
        obstacle: obstacle.or_else(|| remaining_loss(&losses)),
    }
}

/// A topic that matches the spec can still lose dead letters, for example while brokers are down.
/// Losses inferred from ACLs are uncertain, so they are only warnings.
pub fn remaining_loss(losses: &[Loss]) -> Option<Statement> {
    losses.iter().find_map(|loss| match loss.cause {
        LossCause::BelowMinInSync | LossCause::NoLeader => {
            Some(Statement::new(Reason::UnderReplicated, loss.to_string()))
        }
        _ => fixable_in_spec(loss).map(|(_, obstacle)| obstacle),
    })
}

/// If the spec can fix the loss, returns the name of the config and the obstacle.
pub fn fixable_in_spec(loss: &Loss) -> Option<(&'static str, Statement)> {
    let (name, reason) = match loss.cause {
        LossCause::Compacted => (config::CLEANUP, Reason::CompactedTopic),
        LossCause::SizeLimitTooSmall => (config::MAX_MESSAGE, Reason::MessageSizeTooSmall),
        _ => return None,
    };
    let alternative = "Alternatively, set it in spec.topic.config, with spec.topic.adopt true if \
                       Redrive did not create the topic";
    Some((
        name,
        Statement::new(reason, format!("{loss}\n{alternative}")),
    ))
}

/// Reports differences that Redrive cannot fix by changing the topic.
pub fn unsupported_change(
    object: &ShareGroupDLQ,
    topic: &Topic,
    replicas: i32,
) -> Option<Statement> {
    let spec = &object.spec.topic;
    let name = &topic.name;
    let current = partitions(topic);
    if let Some(desired) = spec.partitions.filter(|desired| *desired < current) {
        let message = format!(
            "topic {name} has {current} partitions, and Kafka cannot reduce a topic's partition \
             count. Set spec.topic.partitions to {current} or more, not {desired}"
        );
        return Some(Statement::new(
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
    Some(Statement::new(Reason::ReplicationFactorDiffers, message))
}

pub fn not_adopted(
    controlled_by: Option<&str>,
    name: &str,
    diff: &[ConfigChange],
    growth: Option<i32>,
) -> Option<Statement> {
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
    if let Some(owner) = controlled_by {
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
        return Some(Statement::new(Reason::NotEnabledForGroups, message));
    }
    let message = format!(
        "topic {name} was not created by Redrive and needs these changes: {needed}. Set \
         spec.topic.adopt to true, or remove those settings from spec.topic"
    );
    Some(Statement::new(Reason::AdoptionNotAllowed, message))
}

pub fn controlled_by_other(owner: &str, name: &str, needed: &str) -> Statement {
    let message = format!(
        "topic {name} is shared with ShareGroupDLQ {owner}, which claimed it first and controls \
         its configuration. This spec needs these changes: {needed}. Set them in that \
         ShareGroupDLQ, remove them from spec.topic here, or create a ShareGroupDLQ with its own \
         topic"
    );
    Statement::new(Reason::AdoptionNotAllowed, message)
}

pub fn enables_dlq(change: &ConfigChange) -> bool {
    change.name == config::DLQ_ENABLED
}

pub fn partitions(topic: &Topic) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}
