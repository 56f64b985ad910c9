//! The `discover` query, which describes the groups of a queue's Kafka cluster.

use super::{DLQQuerySpec, Question};
use crate::{DeadLetterFormat, HeaderMapping, QueueKind, RetryTopic, Time, schema};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.deadLetterTopic) || has(self.groupId)")
    .message("deadLetterTopic requires groupId"))]
pub struct DiscoverQuestion {
    /// The only group to describe, whether or not it exists. Defaults to all groups that the Kafka
    /// user can describe.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::GroupId>")]
    pub group_id: Option<String>,

    /// The topic in which to detect a consumer group's format. Defaults to the topics that are
    /// named after the group or its sources. Naming it requires the verb read on the
    /// deadlettertopics of that name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub dead_letter_topic: Option<String>,

    /// The status.cursor of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub cursor: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DiscoverAnswer {
    pub cluster_id: String,
    /// Whether the brokers are new enough to write dead letters.
    pub supports_share_group_dlq: bool,
    /// Always true. It confirms that the operator applies `spec.findOriginals`.
    #[serde(default)]
    pub finds_originals: bool,
    /// What the name of a share group's dead-letter topic must start with.
    pub topic_name_prefix: String,
    /// Sorted by ID.
    pub groups: Vec<DiscoveredGroup>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveredGroup {
    pub id: String,
    /// The kind of queue that suits the group, or `None` if the group does not exist.
    pub kind: Option<QueueKind>,
    /// For a group that does not exist, a group with a similar name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub similar: Option<String>,
    /// The dead-letter topic in a share group's configs, which it can have before it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configured_topic: Option<String>,
    pub copy_records: bool,
    /// Why the group's configs or offsets cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The topics that the group is known to read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_topics: Vec<String>,
    /// The topics that a consumer group may write its dead letters to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<DiscoveredTopic>,
    /// The group's dead-letter topics whose records may have been handled already.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub histories: Vec<TopicHistory>,
}

/// The dead letters that a topic held before it had a queue.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TopicHistory {
    pub topic: String,
    pub count: u64,
    pub oldest_time: Time,
    /// The first few other groups that have read the topic.
    pub readers: Vec<String>,
}

impl TopicHistory {
    /// Returns a clause with a leading comma, or nothing.
    pub fn read_by(&self) -> String {
        if self.readers.is_empty() {
            return String::new();
        }
        let [groups, have] = ["group<|s>", "<has|have>"]
            .map(|text| crate::text::pluralize(self.readers.len(), text));
        format!(
            ", and {groups} {} {have} read {}",
            self.readers.join(", "),
            self.topic
        )
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct DiscoveredTopic {
    pub name: String,
    pub content: TopicContent,
    /// For `Unknown` content, the mapping that the records suggest, or why there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inference: Option<Inference>,
    /// The retry topics that the queue must declare.
    #[serde(default, rename = "retryTopics", skip_serializing_if = "Vec::is_empty")]
    pub retry_topics: Vec<RetryTopic>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub enum Inference {
    Mapping(Box<InferredMapping>),
    /// Holds a clause that says what is missing.
    Refused(String),
    /// The records are the dead letters of another group.
    OtherOwner,
}

/// A mapping, and how far the source records bear it out.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct InferredMapping {
    pub mapping: HeaderMapping,
    /// The number of the group's dead letters that were sampled.
    pub sampled: usize,
    /// How many of their originals were found.
    pub found: usize,
    /// The position of a sampled dead letter whose original was not found, as `PARTITION@OFFSET`.
    pub unmatched: Option<String>,
    /// The group's topics, if only those tell its dead letters from another application's.
    pub source_topics: Vec<String>,
    /// Other groups that read the same source, and may have written the dead letters instead.
    pub other_readers: Vec<String>,
}

/// What a topic's oldest and newest records are.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum TopicContent {
    Missing,
    Empty,
    /// Holds the cause.
    Unreadable(String),
    DeadLetters(DeadLetterFormat),
    /// Dead letters that all name another group or connector.
    OtherOwner(DeadLetterFormat),
    /// Dead letters that brokers wrote for a share group.
    BrokerDeadLetters,
    /// Records of a topic that the group reads, without the headers of a known format.
    Input,
    /// Records without the headers of a known format.
    Unknown,
}

impl Question for DiscoverQuestion {
    type Answer = DiscoverAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.discover = Some(self);
    }

    fn rest(self, _: &DiscoverAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            cursor: Some(cursor),
            ..self
        })
    }

    fn join(merged: &mut DiscoverAnswer, page: DiscoverAnswer) {
        merged.groups.extend(page.groups);
    }

    fn is_outdated(&self, page: &DiscoverAnswer) -> bool {
        !page.finds_originals
    }
}
