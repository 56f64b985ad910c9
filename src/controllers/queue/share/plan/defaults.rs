//! What a dead-letter topic gets when Redrive creates it. The spec always wins, and nothing here is
//! enforced afterward.

use super::topic::origin;
use super::{Reason, limits};
use crate::api::{CreatePolicy, ShareGroupDLQ, TopicOrigin, conditions};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::{NewTopic, more_replicas};
use crate::kafka::config;
use redrive_core::verify::setup::declared_topic;
use std::collections::BTreeMap;

/// Returns the declared topic with the defaults.
pub fn new_topic(object: &ShareGroupDLQ, kafka: &KafkaState) -> NewTopic {
    let declared = declared_topic(object, &kafka.topic_name);
    let mut configs = BTreeMap::from([(config::UNCLEAN_ELECTION.into(), "false".into())]);
    // Without a copy, a dead letter is of no use once its original has expired.
    if object.spec.copy_records != Some(false) {
        configs.extend(limits::size_limit_for_copies(kafka));
        configs.extend(retention(kafka));
    }
    configs.extend(declared.configs);

    let brokers = &kafka.cluster.brokers;
    let defaults = brokers.values().map(|it| it.default_replication_factor);
    let replicas = more_replicas(defaults.min().unwrap_or(1), brokers.len());
    NewTopic {
        replication_factor: declared.replication_factor.or(replicas),
        configs,
        ..declared
    }
}

/// Returns `None` if the brokers' own default keeps dead letters for longer.
fn retention(kafka: &KafkaState) -> Option<(String, String)> {
    let ours = ShareGroupDLQ::DEFAULT_RETENTION.as_millis();
    let mut brokers = kafka.cluster.brokers.values();
    let is_shorter = brokers.any(|broker| {
        broker
            .retention
            .is_none_or(|theirs| (0..ours).contains(&theirs.into()))
    });
    is_shorter.then(|| (config::RETENTION.into(), ours.to_string()))
}

/// Returns what the group's config for copies must be, or `None` to leave it alone.
///
/// A group is configured on a later pass than the one that creates its topic. The default therefore
/// applies until the group is set up, which a renamed or restored queue finds already done.
pub fn copy_records(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Option<bool> {
    if object.spec.copy_records.is_some() {
        return object.spec.copy_records;
    }
    let group = kafka.group_configs.as_ref().ok()?;
    let is_new = match kafka.topic.found() {
        None => object.spec.topic.create != CreatePolicy::Never,
        Some(topic) => {
            let was_creating = conditions::find(object.conditions(), conditions::TOPIC_READY)
                .is_some_and(|condition| condition.reason == Reason::Creating.to_string());
            let is_in_use = group.value(config::TOPIC_NAME) == Some(&topic.name);
            origin(object, observed, kafka, topic) == TopicOrigin::Created
                && (was_creating || !is_in_use)
        }
    };
    (is_new && !group.is_set(config::COPY_RECORD)).then_some(true)
}

/// Whether dead letters have copies once the group matches the spec.
pub fn has_copies(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> bool {
    let group = kafka.group_configs.as_ref();
    copy_records(object, observed, kafka)
        .unwrap_or_else(|| group.is_ok_and(|configs| configs.is_true(config::COPY_RECORD)))
}
