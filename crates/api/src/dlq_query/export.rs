//! The `export` query, which returns whole messages.

use super::{DLQQuerySpec, MessageAnswer, Question};
use crate::{FilterReport, Selection};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of messages in one page of an export.
pub const MAX_EXPORT_LIMIT: i32 = 2000;

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ExportQuestion {
    /// Filters as in a DLQReplay, except for limit. If omitted, selects all messages not yet
    /// replayed or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "use export.limit instead of selection.limit"}]))]
    pub selection: Option<Selection>,

    /// Fields to return instead of the value and the headers. Example: [.orderId, .total.currency].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = super::MAX_COLUMNS), inner(length(min = 1, max = 1024)), extend("x-kubernetes-list-type" = "atomic"))]
    pub columns: Vec<String>,

    /// Also return the exact bytes of keys and values that could be decoded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub raw: bool,

    /// Maximum number of messages in this page. Defaults to 2000.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MAX_EXPORT_LIMIT))]
    pub limit: Option<i32>,

    /// The status.cursor of the previous page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub cursor: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ExportAnswer {
    /// Oldest first.
    pub messages: Vec<ExportedMessage>,
    /// As in [`MessagesAnswer`](super::MessagesAnswer).
    pub unsearchable: u64,
    /// As in [`MessagesAnswer`](super::MessagesAnswer).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filters: Option<FilterReport>,
    /// The unconfirmed messages of the whole queue, which a default selection leaves out. Only the
    /// first page counts them.
    pub unconfirmed: u64,
    /// As in [`MessagesAnswer`](super::MessagesAnswer).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states_unknown: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub enum ExportedMessage {
    /// The message without its `attempts`. Contents that were not requested have a size but no
    /// bytes.
    Whole(Box<MessageAnswer>),
    /// The message may not fit a page. A `message` query returns it in parts.
    TooLarge { partition: i32, offset: i64 },
}

impl Question for ExportQuestion {
    type Answer = ExportAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.export = Some(Self {
            limit: self.limit.map(|limit| limit.min(MAX_EXPORT_LIMIT)),
            ..self
        });
    }

    fn rest(self, _: &ExportAnswer, cursor: String) -> Option<Self> {
        Some(Self {
            cursor: Some(cursor),
            ..self
        })
    }

    /// An export is streamed, so each page replaces the previous one.
    fn join(merged: &mut ExportAnswer, page: ExportAnswer) {
        *merged = page;
    }
}
