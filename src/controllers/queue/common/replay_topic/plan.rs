//! The rules for a queue's replay topics. Pure.

use super::Inputs;
use super::observe::ReplayTopicState;
use crate::api::{
    DeploymentTool, DlqReason as Reason, QueueAddress, QueueResource, ReplayTopicStatus, clip,
};
use crate::controllers::queue::common::plan::checks::Warning;
use crate::controllers::queue::common::plan::source_ids::MAX_SOURCES;
use crate::kafka::admin::{NewTopic, TopicLookup, more_replicas};
use crate::kafka::config;
use redrive_core::queue::loss::BrokerSettings;
use redrive_core::queue::routing::{ReservedTopics, offset_reset_remedy};
use std::collections::{BTreeMap, BTreeSet};

/// The CRD's limits on `otherReaders`.
const MAX_READERS: usize = 10;
const MAX_GROUP_CHARS: usize = 249;
/// Keeps the message within the length of a condition's.
const MAX_OBSTACLES: usize = 4;
/// Kafka's default of seven days.
const MIN_RETENTION: i64 = 7 * 24 * 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Creation {
    Done,
    /// Why the topic does not exist yet.
    Pending(String),
}

/// Returns the sources of each replay topic. One with a fixed name is listed even before any source
/// is known.
pub fn sources_by_topic(
    object: &dyn QueueResource,
    inputs: &Inputs,
) -> BTreeMap<String, BTreeSet<String>> {
    let Some(replay_topic) = object.replay_topic() else {
        return BTreeMap::new();
    };
    let mut topics = BTreeMap::from_iter(
        replay_topic
            .fixed_name()
            .map(|name| (name.to_owned(), BTreeSet::new())),
    );
    for source in inputs
        .sources
        .iter()
        .filter(|source| !replay_topic.matches(source))
        .take(MAX_SOURCES)
    {
        topics
            .entry(replay_topic.for_source(source))
            .or_default()
            .insert(source.clone());
    }
    topics
}

/// Returns the topic to create, if there is one. It can hold any partition and any message of its
/// sources.
pub fn new_topic(
    object: &dyn QueueResource,
    topic: &ReplayTopicState,
    reserved: ReservedTopics<'_>,
) -> Option<NewTopic> {
    let is_wanted = object.replay_topic()?.create && topic.lookup == TopicLookup::Missing;
    if !is_wanted || reserved.rejection(&topic.name, topic.traits).is_some() {
        return None;
    }
    let partitions = topic.sources.iter().map(|source| source.partitions).max()?;
    let replicas = topic.sources.iter().map(|source| source.replicas).max()?;
    // Compaction could remove a replayed message before the group has read it.
    let mut configs = BTreeMap::from([(config::CLEANUP.to_owned(), "delete".to_owned())]);
    let limit = topic
        .sources
        .iter()
        .filter_map(|source| source.max_message_bytes)
        .max();
    configs.extend(limit.map(|limit| (config::MAX_MESSAGE.to_owned(), limit.to_string())));
    // A returned message is read from here, so it must last as long as one that failed in the
    // source.
    let retentions = topic.sources.iter().filter_map(|source| source.retention);
    let retention = retentions
        .chain([MIN_RETENTION])
        .max_by_key(|millis| (*millis < 0, *millis));
    configs.extend(retention.map(|millis| (config::RETENTION.to_owned(), millis.to_string())));
    Some(NewTopic {
        name: topic.name.clone(),
        partitions: partitions.try_into().ok(),
        replication_factor: replicas.try_into().ok(),
        configs,
    })
}

/// Makes the topic as durable as a new dead-letter topic, even if its sources are not.
pub fn with_defaults(new: &NewTopic, brokers: &BTreeMap<i32, BrokerSettings>) -> NewTopic {
    let defaults = brokers.values().map(|it| it.default_replication_factor);
    let default = defaults.min().unwrap_or(1);
    let replicas = more_replicas(default, brokers.len()).or(default.try_into().ok());
    let mut topic = new.clone();
    topic.replication_factor = new.replication_factor.max(replicas);
    topic
        .configs
        .insert(config::UNCLEAN_ELECTION.into(), "false".into());
    topic
}

pub fn status(object: &dyn QueueResource, topic: &ReplayTopicState) -> ReplayTopicStatus {
    let others = topic
        .readers
        .iter()
        .filter(|reader| reader.group != object.group_id());
    let others: BTreeSet<_> = others
        .map(|reader| clip(&reader.group, MAX_GROUP_CHARS))
        .collect();
    ReplayTopicStatus {
        name: topic.name.clone(),
        exists: (topic.lookup != TopicLookup::NotAuthorized).then(|| exists(topic)),
        read_by_group: is_read(object, topic),
        other_readers: others.into_iter().take(MAX_READERS).collect(),
    }
}

pub fn obstacles(
    object: &dyn QueueResource,
    topics: &[ReplayTopicState],
    reserved: ReservedTopics<'_>,
) -> Vec<Warning> {
    let of_topics = topics
        .iter()
        .filter_map(|topic| obstacle(object, topic, reserved))
        .take(MAX_OBSTACLES);
    of_topics
        .chain(skipping(object, topics, reserved))
        .collect()
}

fn skipping(
    object: &dyn QueueResource,
    topics: &[ReplayTopicState],
    reserved: ReservedTopics<'_>,
) -> Option<Warning> {
    let mut skipped = topics.iter().filter(|topic| topic.may_be_skipped);
    let topic = skipped.find(|topic| reserved.rejection(&topic.name, topic.traits).is_none())?;
    let remedy = offset_reset_remedy(QueueAddress {
        namespace: object.queue_namespace(),
        queue: &object.dlq_ref(),
        tool: DeploymentTool::of(object.object_meta()),
    });
    let message = format!(
        "group {} starts new partitions at their end, so it would skip what is replayed to {}. {}",
        object.group_id(),
        topic.name,
        remedy.sentence()
    );
    Some(Warning {
        reason: Reason::ReplayTopicUnread,
        message,
    })
}

fn obstacle(
    object: &dyn QueueResource,
    topic: &ReplayTopicState,
    reserved: ReservedTopics<'_>,
) -> Option<Warning> {
    let (name, group) = (&topic.name, object.group_id());
    let (reason, message) = if let Some(rejection) = reserved.rejection(name, topic.traits) {
        (Reason::InvalidTopicName, rejection)
    } else if !topic.denied.is_empty() {
        let operations = topic.denied.join(", ");
        (
            Reason::NotAuthorized,
            format!("replays lack ACLs. Grant the queue's Kafka user {operations} on topic {name}"),
        )
    } else if !exists(topic) {
        (
            Reason::ReplayTopicMissing,
            format!(
                "the replay topic {name} does not exist{}",
                why_missing(object, topic)
            ),
        )
    } else if !is_read(object, topic) {
        let remedy = "Check spec.replayTopic.name. If that topic is only for this group's replays, \
                      subscribe its consumers to it too";
        (
            Reason::ReplayTopicUnread,
            format!("group {group} does not read the replay topic {name}. {remedy}"),
        )
    } else {
        return None;
    };
    Some(Warning { reason, message })
}

fn why_missing(object: &dyn QueueResource, topic: &ReplayTopicState) -> String {
    match &topic.creation {
        Some(Creation::Pending(cause)) => format!(": {cause}"),
        _ if !object
            .replay_topic()
            .is_some_and(|replay_topic| replay_topic.create) =>
        {
            ". Check spec.replayTopic.name. Then create the topic, or set spec.replayTopic.create"
                .into()
        }
        _ if topic.sources.is_empty() => {
            ". Redrive creates it once the group has read a source topic".into()
        }
        _ => ". Redrive creates nothing while the queue is suspended or in conflict".into(),
    }
}

fn exists(topic: &ReplayTopicState) -> bool {
    topic.lookup.found().is_some() || topic.creation == Some(Creation::Done)
}

fn is_read(object: &dyn QueueResource, topic: &ReplayTopicState) -> bool {
    let own = topic
        .readers
        .iter()
        .find(|reader| reader.group == object.group_id());
    own.is_some_and(|reader| !reader.has_unsubscribed)
}
