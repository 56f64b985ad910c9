//! The filters that select dead letters.

use super::{super::Time, schema};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// Filters that a message must all match. A list matches if any entry does, except for where,
/// contains and headers, in which every entry must match.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Selection {
    /// Offsets in the dead-letter topic. Example: [{partition: 0, ranges: "0-99,120"}]. If
    /// sourceOffsets is set too, a message must match one of the two.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub offsets: Vec<PartitionRanges>,

    /// Offsets in the dead-letter topic to exclude.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["partition"])
    )]
    pub exclude_offsets: Vec<PartitionRanges>,

    /// Offsets in the source topics, as a consumer's log shows them. Example: [{topic: orders,
    /// partition: 1, ranges: "81"}]. A message matches by the record that a producer first wrote,
    /// or by the replayed record that failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["topic", "partition"])
    )]
    pub source_offsets: Vec<SourceRanges>,

    /// Offsets in the source topics to exclude.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["topic", "partition"])
    )]
    pub exclude_source_offsets: Vec<SourceRanges>,

    /// Select only what an earlier DLQReplay left: the messages that it did not send, and those
    /// that returned from it. Give its name or UID; it may already be deleted. Nothing else is
    /// inherited, so repeat its target if it had one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::ResourceName>")]
    pub remainder_of: Option<String>,

    /// If true, select only messages that returned from a replay. If false, leave those out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned: Option<bool>,

    /// Select only unconfirmed messages, which may or may not have been processed. They count as
    /// open, and a default selection leaves them out, because consumers may receive them a second
    /// time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unconfirmed: bool,

    /// Leave out messages whose key has a newer record in the source topic. This reads the source
    /// to its end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_superseded: bool,

    /// Leave out messages of which the source topic has a later copy, as after a script resent
    /// them. This reads the source to its end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_republished: bool,

    /// Why the messages were dead-lettered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "set"))]
    pub causes: Vec<Cause>,

    /// Conditions on the decoded message, in a subset of jq. All must be true. Example:
    /// ['.total.currency == "CHF"'].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 16),
        inner(length(min = 1, max = 4096)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub r#where: Vec<String>,

    /// Texts that must all occur in the value, the key or a header as Redrive displays them,
    /// ignoring case and the whitespace around punctuation. Example: ['"iban": null'].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::Text>",
        length(min = 1, max = 16),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub contains: Vec<String>,

    /// Text to find in the raw bytes of the value, the key or a header value. The search ignores
    /// case, and also looks inside JSON escapes and common encodings. Unlike contains, it decodes
    /// no Avro or Protobuf, and whitespace must match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "schema::Text", extend("minLength" = 1, "maxLength" = 256, "pattern" = r"\S"))]
    pub payload_contains: Option<String>,

    /// Text to find in the broker's error message (the __dlq.errors.message header), or in an
    /// application's exception class, message or stack trace, ignoring case.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), extend("pattern" = r"\S"))]
    pub error_contains: Option<String>,

    /// Like errorContains, but case-sensitive. To search the payload, use payloadContains.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256), extend("pattern" = r"\S"))]
    pub message_contains: Option<String>,

    /// Minimum delivery count.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub min_deliveries: Option<i32>,

    /// Exclude messages that were already replayed and dead-lettered again at least this many
    /// times.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub max_attempts: Option<i32>,

    /// Select only messages that were replayed and dead-lettered again at least this many times,
    /// such as parked ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32767))]
    pub min_attempts: Option<i32>,

    /// Topics the messages came from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 256),
        inner(length(min = 1, max = 249)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub source_topics: Vec<String>,

    /// Partitions the messages came from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 1000),
        inner(range(min = 0, max = 1000000)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub source_partitions: Vec<i32>,

    /// When the messages were dead-lettered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dead_lettered: Option<Period>,

    /// Record keys, as Redrive displays them or in the encoding given by keyEncoding. Example:
    /// ["cust-3", "4711", "0x00ff"].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::Text>",
        length(min = 1, max = 1000),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub keys: Vec<String>,

    /// Encoding of keys: Text (as displayed), Hex (00000000000003e8) or Base64. Defaults to Text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_encoding: Option<KeyEncoding>,

    /// Headers that the original record must all have. Example: [{name: tenant, value: acme}].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(min = 1, max = 64),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub headers: Vec<HeaderMatch>,

    /// Also select messages that were already replayed to this target or dismissed. Consumers then
    /// receive them a second time.
    #[serde(default)]
    pub include_replayed: bool,

    /// Select only closed messages in this state, instead of open ones. A replay sends them again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<ClosedState>,

    /// Select only the messages that this dismissal closed, and that are still dismissed. Give its
    /// name or UID; it may already be deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::ResourceName>")]
    pub dismissed_by: Option<String>,

    /// Maximum number of messages to select. Within a source partition, the lowest offsets come
    /// first.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000000000))]
    pub limit: Option<i32>,
}

impl Selection {
    /// Whether the selection has filters that read decoded payloads.
    pub fn has_payload_filters(&self) -> bool {
        !self.r#where.is_empty() || !self.contains.is_empty()
    }

    /// Whether the selection may send messages that were sent before and have not returned.
    pub fn may_resend(&self) -> bool {
        self.includes_closed() || self.unconfirmed
    }

    /// Whether the selection takes messages that were replayed or dismissed.
    pub fn includes_closed(&self) -> bool {
        self.include_replayed || self.closed_state().is_some()
    }

    /// The only state that the selection takes, if that is a closed one.
    pub fn closed_state(&self) -> Option<ClosedState> {
        self.state
            .or(self.dismissed_by.as_ref().map(|_| ClosedState::Dismissed))
    }
}

/// How a message was closed.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClosedState {
    Replayed,
    Dismissed,
}

/// Offsets of one partition of a source topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SourceRanges {
    /// Name of the source topic.
    #[schemars(length(min = 1, max = 249))]
    pub topic: String,

    /// Partition of the source topic.
    #[schemars(range(min = 0, max = 1000000))]
    pub partition: i32,

    /// Comma-separated offsets and inclusive ranges. Example: 0-99,120.
    #[schemars(with = "schema::Ranges")]
    #[serde(deserialize_with = "text_or_number")]
    pub ranges: String,
}

/// Offsets of one partition of the dead-letter topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PartitionRanges {
    /// Partition of the dead-letter topic.
    #[schemars(range(min = 0, max = 1000000))]
    pub partition: i32,

    /// Comma-separated offsets and inclusive ranges. Example: 0-99,120.
    #[schemars(with = "schema::Ranges")]
    #[serde(deserialize_with = "text_or_number")]
    pub ranges: String,
}

fn text_or_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Value::deserialize(deserializer).map(|value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    })
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyEncoding {
    #[default]
    Text,
    Hex,
    Base64,
}

/// Why a message was dead-lettered.
#[derive(
    JsonSchema,
    Serialize,
    Deserialize,
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::Display,
)]
pub enum Cause {
    /// The consumer rejected the message.
    Rejected,
    /// The message reached the group's delivery count limit.
    DeliveryLimit,
    /// The broker reported another cause, or an application wrote the dead letter.
    Other,
}

/// A time range.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("minProperties" = 1))]
#[x_kube(validation = Rule::new("!has(self.from) || !has(self.until) || self.from < self.until")
    .message("until must be after from")
    .field_path(".until"))]
#[x_kube(validation = Rule::new("[has(self.from) ? self.from : timestamp(0), has(self.until) ? self.until : timestamp(0)].all(time, time < timestamp('9999-01-01T00:00:00Z'))")
    .message("from and until must be before the year 9999; omit until for an open-ended range"))]
pub struct Period {
    /// Start of the range, inclusive, with a time zone. Example: 2026-12-24T19:00:00Z. If omitted,
    /// there is no lower bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TypedTime>")]
    pub from: Option<Time>,

    /// End of the range, exclusive, with a time zone. Example: 2026-12-24T21:00:00+01:00. If
    /// omitted, there is no upper bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::TypedTime>")]
    pub until: Option<Time>,
}

/// A header of the original record.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct HeaderMatch {
    /// Name of the header.
    #[schemars(length(min = 1, max = 249))]
    pub name: String,

    /// Value of the header as Redrive displays it: text, or 0x and hex digits if it is binary.
    #[schemars(with = "schema::Text")]
    pub value: String,
}
