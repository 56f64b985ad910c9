//! The queries that list and count.

use crate::{Edit, Selection, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Number of rows that `messages` and `activity` return by default.
pub const DEFAULT_LIMIT: i32 = 50;
/// Maximum number of rows in one page of `messages` or `activity`.
pub const MAX_LIMIT: i32 = 1000;
/// Maximum number of `columns` in a query.
pub const MAX_COLUMNS: usize = 64;

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MessagesQuestion {
    /// Filters as in a DLQReplay, except for limit. If omitted, selects all messages not yet
    /// replayed or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "use messages.limit instead of selection.limit"}]))]
    pub selection: Option<Selection>,

    /// Text to find in the value, the key or a header, ignoring case. Shorthand for
    /// selection.payloadContains.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub contains: Option<String>,

    /// List only messages that returned from the DLQReplay with this name or UID.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::ResourceName>")]
    pub returned_from: Option<String>,

    /// Sort order, by the time the messages were dead-lettered.
    #[serde(default)]
    pub order: Order,

    /// Maximum number of messages. Defaults to 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_LIMIT))]
    pub limit: Option<i32>,

    /// Maximum number of bytes to return of each value. Defaults to 200.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 65536))]
    pub max_value_bytes: Option<i32>,

    /// Fields to return for each message. Example: [.orderId, .total.currency]. Defaults to the
    /// fields in selection.where.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = MAX_COLUMNS), inner(length(min = 1, max = 1024)), extend("x-kubernetes-list-type" = "atomic"))]
    pub columns: Vec<String>,

    /// Also return what this edit would change in each message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edit: Option<Edit>,

    /// Return every change of the edit in full, instead of the start of the first 20.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub whole_diff: bool,

    /// The status.cursor of the previous page.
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

    /// Fields to return in addition to the whole message. Example: [.orderId, .total.currency].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = MAX_COLUMNS), inner(length(min = 1, max = 1024)), extend("x-kubernetes-list-type" = "atomic"))]
    pub columns: Vec<String>,

    /// Also return the value as text to edit, and the public key for spec.edit.sealedValue of a
    /// DLQReplay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub draft: bool,

    /// The status.cursor of the previous page, for a message that spans several pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct GroupsQuestion {
    /// Filters as in a DLQReplay, except for limit. If omitted, selects all messages not yet
    /// replayed or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "groups counts all matching messages; remove selection.limit"}]))]
    pub selection: Option<Selection>,

    /// Width of each time bucket in seconds. Defaults to 3600.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 60, max = 86400))]
    pub bucket_seconds: Option<i32>,

    /// Also list the other groups that read the source topics, and so would block a replay to them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub other_readers: bool,

    /// The status.cursor of the previous page. Add up the counts of all pages to get the totals.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ActivityQuestion {
    /// Maximum number of replays, newest first. Defaults to 50.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_LIMIT))]
    pub limit: Option<i32>,

    /// The status.cursor of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SentQuestion {
    /// Name or UID of the DLQReplay, which may already be deleted. A name refers to the latest
    /// replay with that name.
    #[schemars(with = "schema::ResourceName")]
    pub replay: String,

    /// The status.cursor of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub cursor: Option<String>,
}
