//! The `why` query: what failed messages have in common, compared with neighbors that did not fail.

use super::{Content, DLQQuerySpec, FailureCause, Question};
use crate::{FilterReport, PartitionRanges, Selection, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct WhyQuestion {
    /// Filters as in a DLQReplay, except for limit. If omitted, selects all messages not yet
    /// replayed or dismissed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [{"rule": "!has(self.limit)", "message": "why chooses its own sample; remove selection.limit"}]))]
    pub selection: Option<Selection>,

    /// Accept a recent answer to the same question, which is at most 30 seconds old. Use this to
    /// refresh a page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
}

/// All counts except `messages` refer to the messages that were compared, which may be a sample.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct WhyAnswer {
    /// The number of messages that match the selection.
    pub messages: u64,
    /// How many of those are open. Set if the selection includes others, and all were counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<u64>,
    /// The open messages that are unconfirmed, and so not among `messages`. Set without a
    /// selection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<u64>,
    /// When the analysis began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analyzed_at: Option<Time>,
    /// Whether `messages` was extrapolated from a part of the queue.
    pub estimated: bool,
    /// Whether only a sample of `messages` was compared.
    pub sampled: bool,
    /// The number of failed messages that were compared.
    pub failed: u64,
    /// The number of neighbors that they were compared with. If there are none, only malformed
    /// values can be found.
    pub others: u64,
    /// Failed messages that could not be compared, because their payload is gone or may not be
    /// read.
    pub unreadable: u64,
    /// Why the values that no finding explains cannot be decoded, if that is so for most of them.
    /// Only their keys, headers, schema IDs and sizes were compared then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecodable: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_locks: Option<crate::ExpiredLocks>,
    /// Every message belongs to exactly one. Largest first, but the unexplained come last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<FailureCause>,
    /// The failed messages by the application's root exception, largest first. Empty if their dead
    /// letters name none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exceptions: Vec<ExceptionGroup>,
    /// Largest first. A message may match several.
    pub findings: Vec<Finding>,
    /// Largest first.
    pub outages: Vec<Outage>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duplicates: Option<Duplicates>,
    /// What is unusual about the failed messages, if they are too few for findings. It may be
    /// chance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<Finding>,
    /// Failed messages that match no finding, belong to no outage and are no duplicates.
    pub unexplained: u64,
    /// The dead letters of those messages, for `selection.offsets`.
    pub unexplained_offsets: Vec<PartitionRanges>,
    /// Set if the selection has `where` or `contains`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filters: Option<FilterReport>,
    /// As in [`MessagesAnswer`](super::MessagesAnswer).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states_unknown: bool,
}

/// Failed messages that repeat the ID of an earlier message that did not fail. No filter can select
/// them.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Duplicates {
    /// The field that is otherwise unique.
    pub path: String,
    pub failed: u64,
    /// The dead letters of the duplicates, for `selection.offsets`.
    pub offsets: Vec<PartitionRanges>,
}

/// Failed messages with the same root exception and, if it has several common wordings, the same
/// one.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct ExceptionGroup {
    /// The class name, for `selection.errorContains`.
    pub class: String,
    /// The exception's message for one of them. It may hold payload data.
    pub example: Option<Content>,
    pub failed: u64,
    /// Text that only their errors have, if the class does not set them apart. It is for
    /// `selection.errorContains`. It may hold payload data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wording: Option<String>,
}

/// A condition that is much more common among the failed messages than among their neighbors.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq)]
pub struct Finding {
    /// An expression for `selection.where`. It contains payload data.
    #[serde(rename = "where")]
    pub expression: String,
    /// How many of the failed messages match.
    pub failed: u64,
    /// How many of the neighbors match.
    pub others: u64,
    /// What the expression does not say, such as why the values are malformed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Omits the expression so that payloads cannot leak into logs.
impl fmt::Debug for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a finding with {} failed and {} others",
            self.failed, self.others
        )
    }
}

/// A period in which consecutive messages failed, whatever they contained.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Outage {
    /// When its first message was dead-lettered.
    pub from: Time,
    /// When its last message was dead-lettered. Unlike `deadLettered.until` in a selection, this is
    /// inclusive.
    pub until: Time,
    /// No later message in its partitions is known to have been processed, so the outage may not be
    /// over.
    #[serde(default)]
    pub ongoing: bool,
    pub failed: u64,
    /// Values that only these messages have. They are weak evidence, because any batch of messages
    /// has some.
    pub hints: Vec<Finding>,
    /// Set if only these source partitions failed, while others succeeded. The failures need not be
    /// consecutive then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<SourcePartition>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct SourcePartition {
    pub topic: String,
    pub partition: i32,
}

impl Question for WhyQuestion {
    type Answer = WhyAnswer;

    fn put(self, spec: &mut DLQQuerySpec) {
        spec.why = Some(self);
    }

    /// The answer always fits one page.
    fn rest(self, _: &WhyAnswer, _: String) -> Option<Self> {
        None
    }

    fn join(merged: &mut WhyAnswer, page: WhyAnswer) {
        *merged = page;
    }

    fn is_outdated(&self, page: &WhyAnswer) -> bool {
        page.analyzed_at.is_none()
    }
}
