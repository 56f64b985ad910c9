//! ConsumerGroupDLQ: a dead-letter topic that an application writes, and the consumer group that it
//! belongs to.

pub(crate) mod crd;
mod envelope;
mod format;
mod mapping;

pub use envelope::*;
pub use format::*;
pub use mapping::*;

use crate::{
    Approval, AutoReplay, Canary, Kafka, PayloadSpec, ReplayTopic, ShareGroupDLQStatus, schema,
};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Both kinds of queue report the same status. The CRD omits the fields that only share groups
/// have.
pub type ConsumerGroupDLQStatus = ShareGroupDLQStatus;

/// The application's dead-letter topic, and how to read it.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "redrive.dev",
    version = "v1alpha1",
    kind = "ConsumerGroupDLQ",
    namespaced,
    doc = "Observes a dead-letter topic that an application writes, such as a Spring Kafka \
           service or a Kafka Connect sink.",
    status = "ConsumerGroupDLQStatus",
    derive = "PartialEq",
    shortname = "cgdlq",
    category = "redrive",
    printcolumn = r#"{"name": "Ready", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name": "Group", "type": "string", "jsonPath": ".spec.groupId"}"#,
    printcolumn = r#"{"name": "Topic", "type": "string", "jsonPath": ".spec.topic.name"}"#,
    printcolumn = r#"{"name": "Format", "type": "string", "jsonPath": ".spec.format"}"#,
    printcolumn = r#"{"name": "Open", "type": "integer", "jsonPath": ".status.backlog.notReplayed"}"#,
    printcolumn = r#"{"name": "Reason", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Ready\")].reason"}"#,
    printcolumn = r#"{"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name": "Expires", "type": "string", "priority": 1, "jsonPath": ".status.backlog.expiryTime"}"#,
    printcolumn = r#"{"name": "Warning", "type": "string", "priority": 1, "jsonPath": ".status.conditions[?(@.type==\"Degraded\")].reason"}"#,
    printcolumn = r#"{"name": "Failing%", "type": "string", "jsonPath": ".status.backlog.failureRate.percent"}"#,
    printcolumn = r#"{"name": "Auto", "type": "string", "jsonPath": ".status.auto"}"#
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_kubernetes)]
#[x_kube(validation = Rule::new("(self.format == 'Custom') == has(self.custom)")
    .message("set custom if format is Custom, and only then")
    .field_path(".custom"))]
#[x_kube(validation = Rule::new("!has(self.connector) || self.format == 'Connect'")
    .message("connector requires format: Connect")
    .field_path(".connector"))]
#[x_kube(validation = Rule::new("!has(self.retryTopics) || self.format == 'SpringRetryTopics' || has(self.custom)")
    .message("retryTopics requires format: SpringRetryTopics or Custom")
    .field_path(".retryTopics"))]
#[x_kube(validation = Rule::new("!has(self.sourceTopics) || !(self.topic.name in self.sourceTopics)")
    .message("sourceTopics lists the topics that the application reads, and must not include the dead-letter topic")
    .field_path(".sourceTopics"))]
pub struct ConsumerGroupDLQSpec {
    /// How to connect to Kafka.
    pub kafka: Kafka,

    /// ID of the consumer group, or of a share group that writes its own dead letters. It is
    /// connect-NAME for a connector, and the application.id for Kafka Streams. Immutable.
    #[schemars(with = "schema::GroupId")]
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("groupId cannot change; create a new ConsumerGroupDLQ by also changing metadata.name")
        .reason(Reason::FieldValueForbidden))]
    #[x_kube(validation = Rule::new(schema::GROUP_ID_RULE).message(schema::GROUP_ID_MESSAGE))]
    pub group_id: String,

    /// The dead-letter topic. The application owns it, and Redrive only reads it.
    #[x_kube(validation = Rule::new("self == oldSelf")
        .message("topic.name cannot change; create a new ConsumerGroupDLQ by also changing metadata.name")
        .reason(Reason::FieldValueForbidden))]
    pub topic: ExistingTopic,

    /// What writes the dead letters. If the records do not match, the Ready condition names the
    /// format that does.
    pub format: DeadLetterFormat,

    /// The mapping for format Custom, which kubectl redrive create can infer. Setting it requires
    /// the verb publish on all targettopics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom: Option<Box<HeaderMapping>>,

    /// For dead letters that name no position, search the source topics for the record with the
    /// same value, and show and replay that. Automatic replay does not. kubectl redrive create sets
    /// it where it is needed. A custom mapping's position is then optional.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub find_originals: bool,

    /// The topics that the application reads. Dead letters that point elsewhere are not replayed,
    /// and unless they name this group, they belong to another application. Defaults to the topics
    /// on which the group has offsets. Setting it requires the verb publish on all targettopics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::TopicName>", length(min = 1, max = 100), extend("x-kubernetes-list-type" = "set"))]
    pub source_topics: Vec<String>,

    /// For format Connect, the connector whose dead letters belong to this queue. Defaults to
    /// groupId without its prefix connect-. If groupId has no such prefix, the default is every
    /// connector that writes to the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249))]
    pub connector: Option<String>,

    /// The retry topics that a message passes through before it is dead-lettered. Defaults to
    /// Spring's naming: for each group GROUP-retry or GROUP-retry-SUFFIX, the source topic's name
    /// with the same ending, and any such topic that GROUP reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub retry_topics: Vec<RetryTopic>,

    /// How often the application commits its offsets. A replay's step timeout must be at least this
    /// long. Defaults to 60 for Connect, 30 for Streams, 5 for SmallRye and Custom, and 0 for the
    /// Spring formats.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 21600))]
    pub commit_interval_seconds: Option<i32>,

    /// How long to wait for a dead letter after the group has committed past a replayed message.
    /// Defaults to the commit interval plus 10 for Streams, to 10 for other applications that can
    /// commit before they write the dead letter, and otherwise to 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 21600))]
    pub grace_period_seconds: Option<i32>,

    /// Where to find the schemas of Avro and Protobuf messages, in order to display and filter
    /// them, and which values to mask. JSON and text need no schemas. A replay without filters
    /// sends the original bytes and needs none either.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<PayloadSpec>,

    /// A topic that only this group reads, besides its source topics. Replays then go there by
    /// default, so that no other group receives them. The consumers must subscribe to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay_topic: Option<ReplayTopic>,

    /// Replay failed messages automatically, with exponential backoff. It selects every message by
    /// default. While it is set, any change to the spec requires the verbs replay and publish.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_replay: Option<Box<AutoReplay>>,

    /// Make replays wait until a second person with the verb approve has approved them. Weakening
    /// it requires that verb, and so does setting or changing autoReplay, whose replays do not
    /// wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approval: Option<Approval>,

    /// Stop automatic replay.
    #[serde(default)]
    pub suspend: bool,
}

/// A topic that Redrive does not manage.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ExistingTopic {
    /// Name of the topic. Naming it requires the verb read on the deadlettertopics of that name.
    /// Immutable.
    #[schemars(with = "schema::TopicName")]
    pub name: String,
}

/// A retry topic, and the group that reads it.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
pub struct RetryTopic {
    /// Name of the topic.
    #[schemars(with = "schema::TopicName")]
    pub name: String,

    /// ID of the application's consumer group on that topic.
    #[schemars(with = "schema::GroupId")]
    pub group_id: String,

    /// How long a message waits there. Set it if that group can commit a message before it has
    /// tried it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 21600))]
    pub delay_seconds: Option<i32>,
}

impl RetryTopic {
    pub fn new(name: impl Into<String>, group_id: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            group_id: group_id.into(),
            delay_seconds: None,
        }
    }
}

const DEFAULT_GRACE_SECONDS: i32 = 10;

impl ConsumerGroupDLQSpec {
    /// Returns a spec with the defaults for everything else.
    pub fn new(kafka: Kafka, group_id: &str, topic: &str, format: DeadLetterFormat) -> Self {
        Self {
            kafka,
            group_id: group_id.into(),
            topic: ExistingTopic { name: topic.into() },
            format,
            custom: None,
            find_originals: false,
            source_topics: Vec::new(),
            connector: None,
            retry_topics: Vec::new(),
            commit_interval_seconds: None,
            grace_period_seconds: None,
            payload: None,
            replay_topic: None,
            auto_replay: None,
            approval: None,
            suspend: false,
        }
    }

    /// Returns the format's preset or `custom`, with the owner that this queue's dead letters have.
    pub fn mapping(&self) -> HeaderMapping {
        let mut mapping = self
            .format
            .preset()
            .or_else(|| self.custom.as_deref().cloned())
            .unwrap_or_default();
        if self.format == DeadLetterFormat::Connect {
            let connector = self
                .connector
                .as_deref()
                .or(self.group_id.strip_prefix("connect-"));
            mapping.owner = mapping
                .owner
                .zip(connector)
                .map(|(owner, name)| OwnerHeader {
                    value: Some(name.into()),
                    ..owner
                });
        }
        mapping
    }

    pub fn commit_interval(&self) -> i32 {
        self.commit_interval_seconds
            .unwrap_or(self.format.commit_interval_seconds())
    }

    /// Returns the seconds to wait for a dead letter after a commit.
    pub fn grace_period(&self) -> i32 {
        let default = match self.mapping().commit {
            CommitOrder::AfterDeadLetter | CommitOrder::Chained => 0,
            // A task behind a repartition topic or a cache may fail one commit after the input was
            // committed.
            CommitOrder::Unordered if self.format == DeadLetterFormat::Streams => {
                self.commit_interval() + DEFAULT_GRACE_SECONDS
            }
            CommitOrder::Unordered => DEFAULT_GRACE_SECONDS,
        };
        self.grace_period_seconds.unwrap_or(default)
    }

    /// Returns the canary settings that suit the application. The timeout allows for a step that
    /// just misses a commit.
    pub fn canary(&self) -> Canary {
        let default = Canary::default();
        Canary {
            step_timeout_seconds: default
                .step_timeout_seconds
                .max(2 * self.commit_interval() + 30),
            ..default
        }
    }
}
