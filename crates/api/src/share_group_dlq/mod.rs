//! ShareGroupDLQ: a share group's dead-letter topic and the group configs that send dead letters to
//! it (KIP-1191).

mod auto_replay;
mod auto_replay_status;
mod configs;
mod delay;
mod failure_rate;
mod kafka;
mod payload;
mod reason;
mod recording;
mod status;

pub use auto_replay::*;
pub use auto_replay_status::*;
pub use delay::Delay;
pub use failure_rate::*;
pub use kafka::*;
pub use payload::*;
pub use reason::DlqReason;
pub use recording::*;
pub use status::*;

use super::{Condition, schema};
use crate::{Approval, ReplayTopic};
use jiff::SignedDuration;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The desired dead-letter topic and group configs.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "ShareGroupDLQ",
    namespaced,
    doc = "Manages a share group's dead-letter topic and the group configs that send dead letters to it.",
    status = "ShareGroupDLQStatus",
    derive = "PartialEq",
    shortname = "sgdlq",
    category = "redrive",
    printcolumn = r#"{"name": "Ready", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name": "Group", "type": "string", "jsonPath": ".spec.groupId"}"#,
    printcolumn = r#"{"name": "Topic", "type": "string", "jsonPath": ".status.topic.name"}"#,
    printcolumn = r#"{"name": "Open", "type": "integer", "jsonPath": ".status.backlog.notReplayed"}"#,
    printcolumn = r#"{"name": "Since", "type": "date", "jsonPath": ".status.backlog.oldestOpenTime"}"#,
    printcolumn = r#"{"name": "Reason", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Ready\")].reason"}"#,
    printcolumn = r#"{"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name": "Backlog", "type": "integer", "priority": 1, "jsonPath": ".status.backlog.messages"}"#,
    printcolumn = r#"{"name": "Expires", "type": "string", "priority": 1, "jsonPath": ".status.backlog.expiryTime"}"#,
    printcolumn = r#"{"name": "Warning", "type": "string", "priority": 1, "jsonPath": ".status.conditions[?(@.type==\"Degraded\")].reason"}"#,
    printcolumn = r#"{"name": "Failing%", "type": "string", "jsonPath": ".status.backlog.failureRate.percent"}"#,
    printcolumn = r#"{"name": "Auto", "type": "string", "jsonPath": ".status.auto"}"#,
    validation = Rule::new("has(oldSelf.spec.topic.name) || !has(self.spec.topic.name) || !has(oldSelf.status) || !has(oldSelf.status.topic) || self.spec.topic.name == oldSelf.status.topic.name")
        .message("topic.name can only be set to the name already in use (status.topic.name)")
        .field_path(".spec.topic.name")
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_kubernetes)]
#[x_kube(validation = Rule::new("self.topic.provisioner != 'KafkaTopic' || has(self.kafka.strimziCluster)")
    .message("topic.provisioner KafkaTopic requires kafka.strimziCluster, whose Topic Operator creates the topic; set kafka.strimziCluster, or use Admin")
    .field_path(".topic.provisioner"))]
pub struct ShareGroupDLQSpec {
    /// How to connect to Kafka.
    pub kafka: Kafka,

    /// ID of the share group. It must exactly match the group.id of the consumers. Immutable.
    #[schemars(with = "schema::GroupId")]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("groupId cannot change; create a new ShareGroupDLQ")
        .reason(Reason::FieldValueForbidden))]
    #[x_kube(validation = Rule::new(schema::GROUP_ID_RULE).message(schema::GROUP_ID_MESSAGE))]
    pub group_id: String,

    /// The dead-letter topic.
    #[serde(default)]
    #[x_kube(validation = Rule::new("!has(oldSelf.name) || (has(self.name) && self.name == oldSelf.name)")
        .message("topic.name cannot change; create a new ShareGroupDLQ")
        .field_path(".name")
        .reason(Reason::FieldValueForbidden))]
    pub topic: TopicSpec,

    /// Embed the original key and value in each dead letter, so that a message can be read and
    /// replayed after its source topic has deleted it. A message larger than max.message.bytes of
    /// the dead-letter topic is not embedded. Redrive sizes the topics it creates for the largest
    /// source message; for other topics, the Degraded condition warns if the limit is too low. If
    /// omitted, copies are turned on for a topic that Redrive creates, and the group's config is
    /// otherwise left alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_records: Option<bool>,

    /// Additional share group configs, at most 64. Example: {share.delivery.count.limit: 3}.
    /// Removing an entry resets that config to its default. The GroupConfigured condition reports
    /// configs that Kafka rejects.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "configs::read"
    )]
    #[schemars(schema_with = "configs::group_schema")]
    pub group_config: BTreeMap<String, String>,

    /// Where to find the schemas of Avro and Protobuf messages, in order to display and filter
    /// them, and which values to mask. JSON and text need no schemas. A replay without filters
    /// sends the original bytes and needs none either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<PayloadSpec>,

    /// A topic that only this group reads, besides its source topics. Replays then go there by
    /// default, so that no other group receives them. The consumers must subscribe to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay_topic: Option<ReplayTopic>,

    /// Replay failed messages automatically, with exponential backoff. If omitted, only users start
    /// replays. While it is set, any change to the spec requires the verbs replay and publish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_replay: Option<Box<AutoReplay>>,

    /// Make replays wait until a second person with the verb approve has approved them. Weakening
    /// it requires that verb, and so does setting or changing autoReplay, whose replays do not
    /// wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<Approval>,

    /// What happens in Kafka when this object is deleted. Retain keeps the topic and the group
    /// configs. Delete resets the group configs and deletes the topic with all its dead letters,
    /// provided that Redrive created or adopted it and nothing else uses it. With topic.provisioner
    /// KafkaTopic, Delete deletes the KafkaTopic if Redrive created it. A topic with open messages
    /// first waits 30 s for a successor, as after a rename. Delete also waits while Kafka is
    /// unreachable (Ready reason DeletionBlocked); set the annotation redrive.dev/orphan: "true" to
    /// skip the cleanup. Use Retain in production, because a rollback or a revert deletes the
    /// object too, and so does Flux with force: true whenever an update is invalid.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,

    /// Keep reporting status, but change nothing in Kafka. This also stops automatic replay.
    #[serde(default)]
    pub suspend: bool,
}

impl ShareGroupDLQ {
    /// How long a new topic keeps dead letters. With Kafka's default of 7 days, a copy would expire
    /// together with its original.
    pub const DEFAULT_RETENTION: SignedDuration = SignedDuration::from_hours(30 * 24);

    /// Returns the conditions, which are empty before the first reconcile.
    pub fn conditions(&self) -> &[Condition] {
        self.status
            .as_ref()
            .map(|status| status.conditions.as_slice())
            .unwrap_or_default()
    }

    /// See [`ShareGroupDLQStatus::retained_by`].
    pub fn retained_by(&self) -> Option<&str> {
        self.status.as_ref()?.retained_by.as_deref()
    }

    /// Clones the object with a different status.
    pub fn with_status(&self, status: ShareGroupDLQStatus) -> Self {
        Self {
            metadata: self.metadata.clone(),
            spec: self.spec.clone(),
            status: Some(status),
        }
    }
}

/// The dead-letter topic.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopicSpec {
    /// Name of the topic. It must start with the brokers' prefix for dead-letter topics. Defaults
    /// to that prefix followed by groupId, such as dlq.orders. Immutable, except that an omitted
    /// name can later be set to the name in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub name: Option<String>,

    /// When to create a missing topic. FollowBroker creates it only if the broker config
    /// errors.deadletterqueue.auto.create.topics.enable is true. Always ignores that config. Never
    /// waits for you to create it.
    #[serde(default)]
    pub create: CreatePolicy,

    /// Allow Redrive to modify an existing topic so that it can serve as the dead-letter topic.
    /// Once Redrive has modified it, deletionPolicy Delete also deletes it.
    #[serde(default)]
    pub adopt: bool,

    /// How the topic is created and updated. Admin uses Kafka's Admin API. KafkaTopic writes a
    /// KafkaTopic resource in this namespace for Strimzi's Topic Operator, and requires
    /// kafka.strimziCluster.
    #[serde(default)]
    pub provisioner: Provisioner,

    /// Number of partitions. It can be increased but not decreased. Defaults to the brokers'
    /// setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100000))]
    pub partitions: Option<i32>,

    /// Replication factor. On an existing topic it is checked but never changed. Defaults to the
    /// brokers' setting or, if that is lower, to one replica for each broker, up to three.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub replication_factor: Option<i32>,

    /// Additional topic configs, at most 64. Example: {retention.ms: 1209600000}. Removing an entry
    /// resets that config to its default. cleanup.policy must not include compact, because a
    /// compacted topic rejects dead letters. A topic that Redrive creates starts without unclean
    /// leader elections and, unless copyRecords is false, with a retention of at least 30 days.
    #[serde(
        default,
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "configs::read"
    )]
    #[schemars(schema_with = "configs::topic_schema")]
    pub config: BTreeMap<String, String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CreatePolicy {
    #[default]
    FollowBroker,
    Always,
    Never,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Provisioner {
    #[default]
    Admin,
    KafkaTopic,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeletionPolicy {
    #[default]
    Retain,
    Delete,
}
