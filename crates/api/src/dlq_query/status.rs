//! The status of a DLQQuery, which carries its answer.

use super::DLQQuery;
use crate::{Condition, conditions, schema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum size of `status.answer` in bytes.
pub const MAX_ANSWER_BYTES: usize = 250 * 1024;
/// The rate limit for the answers about one queue. A minute's worth can be used in one burst.
pub const ANSWER_BYTES_PER_MINUTE: usize = 16 << 20;

/// The answer, or why there is none.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = schema::for_status, extend("default" = {"observedGeneration": -1}))]
pub struct DLQQueryStatus {
    /// The metadata.generation that this status describes, or -1 before the first reconcile.
    #[serde(default)]
    #[schemars(range(min = -1))]
    pub observed_generation: i64,

    /// Succeeded is True once the query is answered, False if it failed, and Unknown while it
    /// waits. Finished is True after success or failure. Reconciling and Stalled report the same
    /// state for tools that follow kstatus.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        with = "Vec<schema::StatusCondition>",
        length(min = 1, max = 8),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"])
    )]
    pub conditions: Vec<Condition>,

    /// The answer as JSON. If spec.answerTo is set, it is compressed with gzip, encrypted with HPKE
    /// and encoded in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_ANSWER_BYTES))]
    pub answer: Option<String>,

    /// Repeat the query with this cursor to get the next page. Omitted on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 65536))]
    pub cursor: Option<String>,

    /// Number of records scanned for this page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub scanned: Option<i64>,

    /// Number of records not scanned yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub remaining: Option<i64>,
}

/// The reason of a DLQQuery's `Succeeded` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub enum QueryReason {
    Answered,
    /// The query is queued behind others.
    Waiting,
    /// The answers of the last minute have used up the etcd write budget.
    Throttled,
    InvalidQuery,
    /// The query asks for masked values, but the API server does not check who may see them.
    PoliciesMissing,
    DLQNotFound,
    DLQNotReady,
    MessageNotFound,
    ReplayNotFound,
    ReadFailed,
    AnswerTooLarge,
    Expired,
    /// The query has been running for a while.
    Reading,
    /// The query has reached its time limit while Kafka was responding slowly.
    KafkaSlow,
}

impl DLQQuery {
    /// Returns the `Succeeded` condition, whose message says why the query is waiting or has
    /// failed.
    pub fn state(&self) -> Option<&Condition> {
        self.status
            .as_ref()?
            .conditions
            .iter()
            .find(|condition| condition.type_ == conditions::SUCCEEDED)
    }

    /// Whether the query has been answered or has failed.
    pub fn is_finished(&self) -> bool {
        self.state().is_some_and(|state| state.status != "Unknown")
    }
}
