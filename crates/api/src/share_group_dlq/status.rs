//! The status of a ShareGroupDLQ.

use super::{super::Condition, super::Time, AutoReplayStatus, FailureRate, schema};
use crate::ReplayTopicStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The last observed state of the topic, the group and the cluster.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_status, extend("default" = {"observedGeneration": -1}))]
pub struct ShareGroupDLQStatus {
    /// The metadata.generation that this status describes, or -1 before the first reconcile.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,

    /// The condition types are Supported, TopicReady, GroupConfigured, Ready, Replayable,
    /// Verified, Suspended, Degraded, Reconciling and Stalled. With spec.payload, there is also
    /// SchemasReady.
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

    /// Whether the group of a ConsumerGroupDLQ is a share group, whose consumers write their own
    /// dead letters. A ShareGroupDLQ omits it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub share_group: bool,

    /// The dead-letter topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicStatus>,

    /// Whether a ConsumerGroupDLQ that has no topic in its status could once read it. That tells a
    /// deleted topic from one that the application has yet to create.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub topic_seen: bool,

    /// The dead letters in the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog: Option<Backlog>,

    /// Since when failures have been recorded in the topic, and the gaps in that record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recording: Option<Box<super::Recording>>,

    /// Whether Redrive replays by itself, for kubectl get: On, Off, Suspended, or Paused with the
    /// user and the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub auto: Option<String>,

    /// The pause that stops the queue's replays. If there are several, this is the newest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Box<crate::Pause>>,

    /// What automatic replay is doing or waiting for. Omitted without spec.autoReplay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_replay: Option<Box<AutoReplayStatus>>,

    /// The topics that spec.replayTopic stands for. The Replayable condition is False until each
    /// exists and the group reads it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 100),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub replay_topics: Vec<ReplayTopicStatus>,

    /// The topics that the group reads or has read. A dead letter identifies its source topic only
    /// by name, and a recreated topic restarts at offset 0, so a replay uses these topic IDs to
    /// detect recreation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 100),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["topic"])
    )]
    pub sources: Vec<SourceStatus>,

    /// Names of the group configs set from spec.groupConfig. Redrive resets each one when it is
    /// removed from the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 256),
        inner(length(min = 1, max = 128)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub group_configs: Vec<String>,

    /// An older ShareGroupDLQ with deletionPolicy Retain that manages or managed the same group and
    /// topic. Its policy still applies after it is deleted, so deleting this object removes nothing
    /// from Kafka.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 317))]
    pub retained_by: Option<String>,
}

/// The Kafka cluster and its dead-letter settings.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BrokerStatus {
    /// ID of the Kafka cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub cluster_id: Option<String>,

    /// Finalized level of the share.version feature. Dead-letter topics require level 2.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 32767))]
    pub share_version: Option<i32>,

    /// Required prefix of dead-letter topic names: the broker config
    /// errors.deadletterqueue.topic.name.prefix, or the operator's prefix if that is empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub topic_name_prefix: Option<String>,

    /// The broker config errors.deadletterqueue.auto.create.topics.enable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_create_topics: Option<bool>,

    /// Topic ID of the ledger, as kafka-topics.sh prints it. It is recorded when the ledger is
    /// first seen, and changes only when you accept another ledger with the annotation
    /// redrive.dev/accept-ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub ledger_topic_id: Option<String>,

    /// A digest of spec.kafka, if the queue was already logging in without TLS before that required
    /// sasl.allowPlaintext. It may go on doing so until spec.kafka changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub plaintext_login: Option<String>,

    /// Share groups in the cluster that have neither a dead-letter topic nor a queue, and
    /// therefore drop failed messages. Lists the first 20 by name, among the groups that the
    /// operator is authorized to describe.
    #[serde(
        default,
        rename = "groupsWithoutDLQ",
        skip_serializing_if = "Vec::is_empty"
    )]
    #[schemars(length(min = 1, max = 20), inner(length(min = 1, max = 249)), extend("x-kubernetes-list-type" = "atomic"))]
    pub groups_without_dlq: Vec<String>,

    /// The number of such groups, including those that the list omits.
    #[serde(
        rename = "groupsWithoutDLQCount",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(range(min = 0))]
    pub groups_without_dlq_count: Option<i32>,
}

/// The observed state of the dead-letter topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatus {
    /// Name of the topic in use.
    #[schemars(length(min = 1, max = 249))]
    pub name: String,

    /// Topic ID, as kafka-topics.sh prints it. It changes when the topic is recreated.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub id: Option<String>,

    /// Number of partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub partitions: Option<i32>,

    /// Replication factor.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub replication_factor: Option<i32>,

    /// Created: Redrive created the topic. Adopted: Redrive modified an existing topic. Existing:
    /// Redrive uses it unmodified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<TopicOrigin>,

    /// Names of the topic configs set from spec.topic.config. Redrive resets each one when it is
    /// removed from the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 128),
        inner(length(min = 1, max = 128)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub configs: Vec<String>,
}

/// Who created the topic. The origin applies to one topic ID.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicOrigin {
    /// Redrive created the topic.
    Created,
    /// The topic already existed, and Redrive modified it as topic.adopt allows.
    Adopted,
    /// The topic already existed, and Redrive has not modified it.
    Existing,
}

/// A topic that the group reads.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SourceStatus {
    /// Name of the topic.
    #[schemars(length(min = 1, max = 249))]
    pub topic: String,

    /// Topic ID, as kafka-topics.sh prints it.
    #[schemars(length(min = 1, max = 64))]
    pub id: String,

    /// When the topic was first seen with this ID.
    #[schemars(with = "schema::DateTime")]
    pub since: Time,

    /// If the topic was recreated, when it was last seen with a previous ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub other_until: Option<Time>,

    /// The IDs that the topic had before, oldest first. At most the last 10 are kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 10), extend("x-kubernetes-list-type" = "atomic"))]
    pub earlier: Vec<EarlierTopic>,
}

/// A deleted topic that had the same name as a source topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct EarlierTopic {
    /// Topic ID, as kafka-topics.sh prints it.
    #[schemars(length(min = 1, max = 64))]
    pub id: String,

    /// When it was first seen.
    #[schemars(with = "schema::DateTime")]
    pub since: Time,

    /// When it was last seen.
    #[schemars(with = "schema::DateTime")]
    pub until: Time,
}

/// The dead letters in the topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Backlog {
    /// Total dead letters in the topic, including replayed ones, duplicates and those of other
    /// groups. Only retention removes dead letters; a replay does not.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// Open messages: those neither replayed to their source topic nor dismissed, including
    /// unconfirmed and lost ones. A message with several dead letters counts once. Omitted while
    /// the ledger cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub not_replayed: Option<i64>,

    /// Open messages that may or may not have been processed. Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unconfirmed: Option<i64>,

    /// Open messages whose original record is gone and whose dead letter has no payload. Omitted if
    /// there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub lost: Option<i64>,
    /// Messages that were sent and have neither settled nor returned yet. They are not open.
    /// Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unsettled: Option<i64>,
    /// Records that cannot be counted until an open transaction on the topic ends. Omitted if there
    /// are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub held_back: Option<i64>,
    /// Dead letters of other groups that no queue on this topic owns. Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub unowned: Option<i64>,
    /// Messages that Kafka deleted while they were open. Omitted from seven days after
    /// lastExpiredTime.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub expired: Option<i64>,
    /// When Redrive last found that Kafka had deleted open messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub last_expired_time: Option<Time>,
    /// Where the open dead letters are, in up to 256 partitions. Redrive uses this to notice their
    /// deletion, even after a restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 256), extend("x-kubernetes-list-type" = "atomic"))]
    pub open_ranges: Vec<OpenRange>,
    /// The open dead letters of those ranges that also hold others, as far as they fit in 4 KiB.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 256), extend("x-kubernetes-list-type" = "atomic"))]
    pub open_offsets: Vec<crate::PartitionRanges>,
    /// Deleted dead letters that a running replay may still send. They count as expired only if it
    /// does not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 1000), extend("x-kubernetes-list-type" = "atomic"))]
    pub deleted_during_replay: Vec<crate::PartitionRanges>,

    /// True while the operator is still counting, as after a restart. The numbers of open messages
    /// may then be out of date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,

    /// When the oldest open message first failed. Omitted if none is open or the time is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub oldest_open_time: Option<Time>,

    /// The earliest time at which retention.ms makes an open message impossible to replay. Omitted
    /// if no open message can be replayed or retention is unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub expiry_time: Option<Time>,

    /// The topic whose retention sets expiryTime: the dead-letter topic, or a source topic if no
    /// payload is embedded.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub expiry_topic: Option<String>,

    /// A topic whose retention.bytes may delete an open message before expiryTime.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 249))]
    pub size_limited_topic: Option<String>,

    /// Set if the ledger grows without limit, because the records of old automatic runs never expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger_growth: Option<Box<LedgerGrowth>>,

    /// True if dead letters keep the timestamp of the original record, as in Kafka Connect and
    /// Kafka Streams. The times here then say when messages were produced, not when they failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub original_timestamps: bool,

    /// How much of the group's live traffic fails. Omitted if nothing has failed for ten minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure_rate: Option<Box<FailureRate>>,

    /// Dead letters that arrived in the last hour, open or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub last_hour: Option<i64>,

    /// Timestamp of the oldest dead letter, open or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub oldest_time: Option<Time>,

    /// Timestamp of the newest dead letter.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub newest_time: Option<Time>,

    /// Number of open dead letters over the last day, oldest first, with one entry for each hour in
    /// which it changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 25), extend("x-kubernetes-list-type" = "atomic"))]
    pub trend: Vec<TrendPoint>,
}

/// The open dead letters of one partition.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenRange {
    /// Partition of the dead-letter topic.
    #[schemars(range(min = 0))]
    pub partition: i32,
    /// Offset of the first one.
    #[schemars(range(min = 0))]
    pub from: i64,
    /// Offset after the last one.
    #[schemars(range(min = 0))]
    pub until: i64,
    /// How many there are.
    #[schemars(range(min = 0))]
    pub count: i64,
}

/// Why, and how fast, a queue's part of the ledger grows without limit.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct LedgerGrowth {
    /// A source or the dead-letter topic, whose records do not expire.
    #[schemars(length(max = 249))]
    pub topic: String,

    /// True if that topic is only compacted, and false if its retention is unlimited.
    pub compacted: bool,

    /// An estimate for each replica, before compression.
    #[schemars(range(min = 0))]
    pub bytes_per_day: i64,
}

/// The number of open dead letters during one hour.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct TrendPoint {
    /// Start of the hour.
    #[schemars(with = "schema::DateTime")]
    pub hour: Time,

    /// Last count observed in that hour.
    #[schemars(range(min = 0))]
    pub open: i64,

    /// Highest count observed in that hour.
    #[schemars(range(min = 0))]
    pub peak: i64,
}
