//! ShareGroupDLQ: the dead-letter topic of one share group, and the group's settings that send dead letters there (KIP-1191).

mod configs;
mod kafka;
mod reason;
mod status;

pub use kafka::*;
pub use reason::DlqReason;
pub use status::*;

use super::{Condition, schema};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The dead-letter topic of one share group, and the group settings that send dead letters there.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "ShareGroupDLQ",
    namespaced,
    doc = "The dead-letter topic of one share group, and the group settings that send dead letters there.",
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
    validation = Rule::new("has(oldSelf.spec.topic.name) || !has(self.spec.topic.name) || !has(oldSelf.status) || !has(oldSelf.status.topic) || self.spec.topic.name == oldSelf.status.topic.name")
        .message("topic.name can only be set to the name already in use (status.topic.name)")
        .field_path(".spec.topic.name")
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_kubernetes)]
#[x_kube(validation = Rule::new("self.topic.provisioner != 'KafkaTopic' || has(self.kafka.strimziCluster)")
    .message("topic.provisioner KafkaTopic needs kafka.strimziCluster, to know whose topic operator makes the topic; name the cluster there, or use Admin")
    .field_path(".topic.provisioner"))]
pub struct ShareGroupDLQSpec {
    /// How to reach Kafka.
    pub kafka: Kafka,

    /// The share group whose dead letters are kept: the group.id of its consumers, letter for letter. Cannot change.
    #[schemars(with = "schema::GroupId")]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("groupId cannot change; make a new ShareGroupDLQ")
        .reason(Reason::FieldValueForbidden))]
    #[x_kube(validation = Rule::new(r"!self.matches(r'^ | $|[\p{C}\x{2018}-\x{201F}]|[^\P{Z} ]')")
        .message("groupId has a space at its start or end, an invisible character or a curly quote; type the consumers' group.id anew"))]
    pub group_id: String,

    /// The dead-letter topic.
    #[serde(default)]
    #[x_kube(validation = Rule::new("!has(oldSelf.name) || (has(self.name) && self.name == oldSelf.name)")
        .message("topic.name cannot change; make a new ShareGroupDLQ")
        .field_path(".name")
        .reason(Reason::FieldValueForbidden))]
    pub topic: TopicSpec,

    /// Keep a copy of key and value in each dead letter, so that a message can be read and replayed after its source topic has
    /// deleted it. A message above max.message.bytes of the dead-letter topic gets no copy. A topic that Redrive makes has room for
    /// the largest; for another topic the condition Degraded warns.
    #[serde(default)]
    pub copy_records: bool,

    /// Further configs of the share group, at most 64. Example: {share.delivery.count.limit: 3}. A config that you take out goes
    /// back to its default. The condition GroupConfigured tells what Kafka refuses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "configs::read")]
    #[schemars(schema_with = "configs::of_group")]
    pub group_config: BTreeMap<String, String>,

    /// What becomes of topic and group configs when this object is deleted. Retain: left as they are. Delete: the group
    /// configs are reset and the topic is deleted with all dead letters in it, if Redrive created or adopted it and nobody else
    /// uses it; with topic.provisioner KafkaTopic the KafkaTopic, if Redrive made it. While Kafka can't be reached the object then
    /// stays (Ready: DeletionBlocked), until the annotation redrive.dev/orphan: "true" leaves both as they are.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,

    /// Observe and report, change nothing in Kafka.
    #[serde(default)]
    pub suspend: bool,
}

impl ShareGroupDLQ {
    /// Empty while nothing was told yet.
    pub fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default()
    }

    /// See [`ShareGroupDLQStatus::retained_by`].
    pub fn retained_by(&self) -> Option<&str> {
        self.status.as_ref()?.retained_by.as_deref()
    }

    /// The same object with another status.
    pub fn with_status(&self, status: ShareGroupDLQStatus) -> Self {
        Self { metadata: self.metadata.clone(), spec: self.spec.clone(), status: Some(status) }
    }
}

/// The dead-letter topic.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopicSpec {
    /// Name of the topic; it has to begin with the brokers' prefix for dead-letter topics. Absent: that prefix followed by
    /// groupId, as in dlq.orders. Cannot change; where it was absent it can be set to the name in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub name: Option<String>,

    /// Whether to create the topic. FollowBroker: only while the brokers' own errors.deadletterqueue.auto.create.topics.enable
    /// is true. Always: whatever the brokers say. Never: wait for somebody else to make it.
    #[serde(default)]
    pub create: CreatePolicy,

    /// Whether an existing topic may be changed to serve as the dead-letter topic. Once it is changed, deletionPolicy Delete
    /// deletes it too.
    #[serde(default)]
    pub adopt: bool,

    /// What makes and changes the topic. Admin: Redrive, by Kafka's own API. KafkaTopic: Strimzi's Topic Operator, from a
    /// KafkaTopic in this namespace that Redrive writes; it needs kafka.strimziCluster.
    #[serde(default)]
    pub provisioner: Provisioner,

    /// Number of partitions, which may only grow. Absent: the brokers' default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100000))]
    pub partitions: Option<i32>,

    /// Number of replicas; checked, never changed. Absent: the brokers' default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub replication_factor: Option<i32>,

    /// Further configs of the topic, at most 64. Example: {retention.ms: 1209600000}. A config that you take out goes back to
    /// its default. A cleanup.policy with compact is refused: such a topic takes no dead letters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "configs::read")]
    #[schemars(schema_with = "configs::of_topic")]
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
