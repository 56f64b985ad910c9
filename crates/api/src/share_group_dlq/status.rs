//! What Redrive last saw of a dead-letter topic, its group and its cluster.

use super::{super::Condition, super::Time, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of topic, group and cluster when Redrive last looked.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_status, extend("default" = {"observedGeneration": -1}))]
pub struct ShareGroupDLQStatus {
    /// metadata.generation of the spec this status speaks about; -1 before the first look.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,

    /// Supported, TopicReady, GroupConfigured, Ready, Suspended, Degraded, Reconciling, Stalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::StatusCondition>",
        length(min = 1, max = 16),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"])
    )]
    pub conditions: Vec<Condition>,

    /// The Kafka cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<BrokerStatus>,

    /// The dead-letter topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicStatus>,

    /// The dead letters in the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog: Option<Backlog>,

    /// The topics the group reads, or was seen to read before. A dead letter names its source by name only, and a topic made anew counts its offsets from 0
    /// again: by this a replay knows which topic was meant.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 100),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["topic"])
    )]
    pub sources: Vec<SourceStatus>,

    /// Names of the configs that the group has from spec.groupConfig. Those that leave the spec go back to their defaults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 256),
        inner(length(min = 1, max = 128)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub group_configs: Vec<String>,

    /// An older ShareGroupDLQ with deletionPolicy Retain that has or had the same group and topic. Its Retain outlives it:
    /// deleting this object removes nothing in Kafka.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 317))]
    pub retained_by: Option<String>,
}

/// The Kafka cluster and its settings for dead letters.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BrokerStatus {
    /// Id of the Kafka cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub cluster_id: Option<String>,

    /// Finalized level of the feature share.version; dead-letter topics need 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 32767))]
    pub share_version: Option<i32>,

    /// What names of dead-letter topics begin with (errors.deadletterqueue.topic.name.prefix, or the operator's own where that is empty).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub topic_name_prefix: Option<String>,

    /// The brokers' errors.deadletterqueue.auto.create.topics.enable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_create_topics: Option<bool>,

    /// Topic id of the ledger when it was first seen, as kafka-topics.sh prints it, until another one is accepted with the
    /// annotation redrive.dev/accept-ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub ledger_topic_id: Option<String>,

    /// Other share groups of the cluster that have no dead-letter topic: the messages that fail there are dropped. The first 20
    /// by name, of those that the operator may describe.
    #[serde(default, rename = "groupsWithoutDLQ", skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), inner(length(min = 1, max = 249)), extend("x-kubernetes-list-type" = "atomic"))]
    pub groups_without_dlq: Vec<String>,
}

/// The dead-letter topic as it is.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatus {
    /// Name in use.
    #[schemars(length(min = 1, max = 249))]
    pub name: String,

    /// Kafka's id of the topic, as kafka-topics.sh prints it: a topic made anew under the same name has another one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub id: Option<String>,

    /// Number of partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub partitions: Option<i32>,

    /// Number of replicas.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub replication_factor: Option<i32>,

    /// Created: Redrive made the topic. Adopted: others made it, and Redrive changed it. Existing: Redrive left it as it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<TopicOrigin>,

    /// Configs of the topic that were set for spec.topic.config: what leaves it goes back to its default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 128),
        inner(length(min = 1, max = 128)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub configs: Vec<String>,
}

/// Who made the topic. It holds for one topic id.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicOrigin {
    /// Redrive did.
    Created,
    /// Somebody else; Redrive changed it, as topic.adopt allows.
    Adopted,
    /// Somebody else, and Redrive left it as it is.
    Existing,
}

/// A topic the group reads.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SourceStatus {
    /// Its name.
    #[schemars(length(min = 1, max = 249))]
    pub topic: String,

    /// Kafka's id of the topic, as kafka-topics.sh prints it.
    #[schemars(length(min = 1, max = 64))]
    pub id: String,

    /// When it was first seen with that id.
    #[schemars(with = "schema::DateTime")]
    pub since: Time,

    /// When a topic of another id was last seen under the name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub other_until: Option<Time>,
}

/// The dead letters in the topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Backlog {
    /// Dead letters in the topic, whether replayed or not, duplicates and those of other groups included. Replaying takes none
    /// away: retention does.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The open ones: neither sent back to their source nor dismissed. Uncertain ones count, and so does a duplicate
    /// that no replay has passed over yet. Absent while the ledger can't be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub not_replayed: Option<i64>,

    /// When the oldest open one was dead-lettered. Absent: none is open, or it is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub oldest_open_time: Option<Time>,

    /// From when Kafka may delete the oldest open one, by retention.ms of the topic. With retention.bytes it may go sooner.
    /// Absent: none is open, or the topic keeps them for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub expiry_time: Option<Time>,

    /// Dead letters that came in the last hour, open or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub last_hour: Option<i64>,

    /// When the oldest was dead-lettered, open or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub oldest_time: Option<Time>,

    /// When the newest was dead-lettered.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub newest_time: Option<Time>,

    /// The open ones over the last day: an entry for each hour in which their number was seen to change, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 25), extend("x-kubernetes-list-type" = "atomic"))]
    pub trend: Vec<TrendPoint>,
}

/// How many dead letters were open.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct TrendPoint {
    /// When the hour began.
    #[schemars(with = "schema::DateTime")]
    pub hour: Time,

    /// As last seen in that hour.
    #[schemars(range(min = 0))]
    pub open: i64,

    /// The most that were seen in that hour.
    #[schemars(range(min = 0))]
    pub peak: i64,
}
