//! Describes a dead-letter format: which headers hold what, and what the application's commits and
//! copies can be trusted with.

use super::Envelope;
use crate::schema;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where a dead letter names its source and its error.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.partition) == has(self.offset)")
    .message("set partition and offset together, or neither"))]
#[x_kube(validation = Rule::new("!(has(self.offset) || (has(self.envelope) && has(self.envelope.offset))) || has(self.topic) || (has(self.envelope) && has(self.envelope.topic))")
    .message("a position needs a topic: set topic, partition and offset together"))]
#[x_kube(validation = Rule::new("!has(self.envelope) || has(self.envelope.value) || has(self.envelope.offset) || has(self.offset)")
    .message("an envelope needs a value or a position, or there is nothing to replay"))]
pub struct HeaderMapping {
    /// The source topic. Without it, a partition and an offset, a replay needs findOriginals to
    /// send more than the copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<TopicHeader>,

    /// The source partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<NumberHeader>,

    /// The source offset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<NumberHeader>,

    /// Set if the dead letter's value is a JSON object that wraps the message. Its fields take
    /// precedence over headers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub envelope: Option<Box<Envelope>>,

    /// Whether a record without an offset is still a dead letter, as when the application began to
    /// record positions later.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub position_optional: bool,

    /// Separates the dead letters of applications that share the topic. One without this header
    /// belongs to every queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<OwnerHeader>,

    /// The headers that describe the error. Of each list, the first header that is present is used.
    #[serde(default)]
    pub error: ErrorMapping,

    /// Which value is the newest if a header is repeated.
    #[serde(default)]
    pub pick: Pick,

    /// Further headers that a replay removes, besides those named in this mapping. An entry that
    /// ends in *, -, _ or . is a prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::HeaderPattern>", length(min = 1, max = 32), extend("x-kubernetes-list-type" = "set"))]
    pub strip: Vec<String>,

    /// What the dead letter keeps of the original, byte for byte. Exact: the key, value and
    /// headers. ExactPayload: the key and value. ExactValue: the value. PayloadOnly: probably the
    /// value. Reserialized: nothing for certain. Unless it is Exact or ExactPayload, a replay sends
    /// the copy only with allowInexactCopies.
    #[serde(default)]
    pub copy: CopyFidelity,

    /// What the dead letter's timestamp means: the time of the Failure, or that of the Original
    /// record.
    #[serde(default)]
    pub timestamp: DeadLetterTime,

    /// When the application commits a failed record. AfterDeadLetter: only once the dead letter is
    /// written. Chained: only once it is in the next retry topic or dead-lettered. Unordered:
    /// possibly earlier, so a replay reports only that it saw no failure.
    #[serde(default)]
    pub commit: CommitOrder,
}

impl HeaderMapping {
    /// Whether dead letters name the partition and offset of the record that failed.
    pub fn has_position(&self) -> bool {
        self.offset.is_some()
            || self
                .envelope
                .as_ref()
                .is_some_and(|envelope| envelope.offset.is_some())
    }

    /// Whether dead letters name their group or application.
    pub fn has_owner(&self) -> bool {
        self.owner.is_some()
            || self
                .envelope
                .as_ref()
                .is_some_and(|envelope| envelope.owner.is_some())
    }
}

/// The header with the source topic's name, or a fixed name.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq, Hash)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.header) != has(self.value)").message("set exactly one of header and value"))]
pub struct TopicHeader {
    /// Name of the header.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::HeaderName>")]
    pub header: Option<String>,

    /// Text to remove from the start of the header's value, such as kafka://topic/.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub trim_prefix: Option<String>,

    /// The topic of the dead letters that have neither this header nor a position.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub default: Option<String>,

    /// The topic that all dead letters come from.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TopicName>")]
    pub value: Option<String>,
}

/// A header with a number.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
pub struct NumberHeader {
    /// Name of the header.
    #[schemars(with = "schema::HeaderName")]
    pub header: String,

    /// Text means decimal digits. BigEndian and LittleEndian mean a binary integer of 4 or 8 bytes.
    #[serde(default)]
    pub encoding: NumberEncoding,
}

/// The header that names the application.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Hash)]
pub struct OwnerHeader {
    /// Name of the header.
    #[schemars(with = "schema::HeaderName")]
    pub header: String,

    /// Its value in this queue's dead letters. Defaults to groupId.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249))]
    pub value: Option<String>,
}

/// The headers that describe the error.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ErrorMapping {
    /// Headers with the exception's class name. It appears in statuses, so it must not hold payload
    /// data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::HeaderName>", length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub class: Vec<String>,

    /// Headers with the exception's message.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::HeaderName>", length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub message: Vec<String>,

    /// Headers with the stack trace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<schema::HeaderName>", length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub trace: Vec<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum NumberEncoding {
    #[default]
    Text,
    BigEndian,
    LittleEndian,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Pick {
    #[default]
    Last,
    First,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum CopyFidelity {
    Exact,
    #[default]
    Reserialized,
    PayloadOnly,
    ExactPayload,
    ExactValue,
}

impl CopyFidelity {
    /// Whether a replay may send the copy in place of the original.
    pub fn is_trusted(self) -> bool {
        matches!(self, Self::Exact | Self::ExactPayload)
    }
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum DeadLetterTime {
    #[default]
    Failure,
    Original,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum CommitOrder {
    AfterDeadLetter,
    Chained,
    #[default]
    Unordered,
}
