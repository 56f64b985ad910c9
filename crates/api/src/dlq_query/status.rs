//! Where a question stands, and its answer.

use super::DLQQuery;
use crate::{Condition, conditions, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Bytes of `status.answer` at most.
pub const LARGEST_ANSWER: usize = 250 * 1024;

/// The answer, or why there is none.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_status, extend("default" = {"observedGeneration": -1}))]
pub struct DLQQueryStatus {
    /// metadata.generation of the spec this status speaks about; -1 until the operator has seen the object.
    #[serde(default)]
    #[schemars(range(min = -1))]
    pub observed_generation: i64,

    /// Succeeded: True when answered, False when it cannot be, Unknown while it waits. Finished: True at either end.
    /// Reconciling and Stalled say the same for tools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::StatusCondition>",
        length(min = 1, max = 8),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"])
    )]
    pub conditions: Vec<Condition>,

    /// With spec.answerTo: JSON, compressed with gzip, sealed with HPKE, in base64. Without: plain JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = LARGEST_ANSWER))]
    pub answer: Option<String>,

    /// There is more: ask the same question again with this cursor. Absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 65536))]
    pub cursor: Option<String>,

    /// Records that were looked at for this page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub scanned: Option<i64>,

    /// Records that are not looked at yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub remaining: Option<i64>,
}

/// Reasons of the condition `Succeeded`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryReason {
    Answered,
    /// Other questions have their turn first.
    Waiting,
    /// The answers of the last minute have used up what etcd is given.
    Throttled,
    InvalidQuery,
    DLQNotFound,
    DLQNotReady,
    MessageNotFound,
    ReplayNotFound,
    ReadFailed,
    AnswerTooLarge,
    Expired,
}

impl fmt::Display for QueryReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl DLQQuery {
    /// The condition `Succeeded`. Its message says why a question waits, or has failed.
    pub fn state(&self) -> Option<&Condition> {
        self.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == conditions::SUCCEEDED)
    }

    /// Whether it is answered, or never will be.
    pub fn is_over(&self) -> bool {
        self.state().is_some_and(|state| state.status != "Unknown")
    }
}
