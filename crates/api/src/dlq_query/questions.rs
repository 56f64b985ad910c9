//! The five things that can be asked.

use crate::{Selection, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Rows of `messages` and `activity` where no limit is given.
pub const DEFAULT_LIMIT: i32 = 50;
/// Rows of one page of `messages` and `activity` at most.
pub const LARGEST_LIMIT: i32 = 1000;

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessagesQuestion {
    /// Which messages, as in a DLQReplay but without its limit. Absent: all that are not replayed or dismissed yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "use messages.limit instead of selection.limit"}]))]
    pub selection: Option<Selection>,

    /// Text in the value, the key or a header, in any letter case. Short for selection.payloadContains.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub contains: Option<String>,

    /// Only messages that came back from the DLQReplay of this name or uid.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::ResourceName>")]
    pub returned_from: Option<String>,

    /// Which come first, by the time they were dead-lettered.
    #[serde(default)]
    pub order: Order,

    /// This many at most. Absent: 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = LARGEST_LIMIT))]
    pub limit: Option<i32>,

    /// Bytes of each value at most. Absent: 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 65536))]
    pub max_value_bytes: Option<i32>,

    /// Where to go on: status.cursor of the page before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    #[default]
    Newest,
    Oldest,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessageQuestion {
    /// Partition of the dead-letter topic.
    #[schemars(range(min = 0, max = 1000000))]
    pub partition: i32,

    /// Offset in the dead-letter topic.
    #[schemars(range(min = 0))]
    pub offset: i64,

    /// Where to go on in a large message: status.cursor of the part before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GroupsQuestion {
    /// Which messages, as in a DLQReplay but without its limit. Absent: all that are not replayed or dismissed yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "groups counts all that match: leave selection.limit out"}]))]
    pub selection: Option<Selection>,

    /// Length of the stretches of time that are counted. Absent: 3600.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 60, max = 86400))]
    pub bucket_seconds: Option<i32>,

    /// Where to go on: status.cursor of the page before. The counts of all pages add up.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ActivityQuestion {
    /// This many replays at most, the newest first. Absent: 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = LARGEST_LIMIT))]
    pub limit: Option<i32>,

    /// Where to go on: status.cursor of the page before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SentQuestion {
    /// Name or uid of the DLQReplay, which may be deleted by now. A name means the last replay of that name.
    #[schemars(with = "schema::ResourceName")]
    pub replay: String,

    /// Where to go on: status.cursor of the page before.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}
