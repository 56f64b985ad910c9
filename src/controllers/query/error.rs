//! Why a query fails.

use crate::api::dlq_query::{QueryReason, SealError};
use crate::kafka::Coordinates;
use crate::scan::scope::ScanError;
use crate::scan::select::ParseSelectionError;

#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("this operator cannot parse the spec: {0}. Check that the versions match: kubectl redrive version")]
    InvalidSpec(String),
    #[error(transparent)]
    InvalidSelection(#[from] ParseSelectionError),
    #[error("contains and selection.payloadContains are the same filter: set only one of them")]
    DuplicateSearch,
    #[error("superseded messages can only be skipped in a replay or a dismissal. Preview one to see which they are")]
    SkipSupersededUnsupported,
    #[error("the cursor is not valid for this query. Use the value from the previous page, such as 0@117, or omit it")]
    InvalidCursor,
    #[error("spec.answerTo is not usable: {0}. Generate a new X25519 key")]
    InvalidRecipient(#[from] SealError),
    #[error("there is no ShareGroupDLQ {name} in namespace {namespace}. List them: kubectl redrive -n {namespace}")]
    QueueNotFound { namespace: String, name: String },
    #[error("ShareGroupDLQ {name} cannot be read yet: {cause}")]
    QueueNotReady { name: String, cause: String },
    #[error("there is no dead letter of group {group} at {at}: {cause}")]
    MessageNotFound { group: String, at: Coordinates, cause: String },
    #[error("the original record was deleted while its parts were being read. Retry without the cursor")]
    MessageChanged,
    #[error("the ledger has no replay {0} for this queue. List the replays that were started: kubectl redrive log")]
    ReplayNotFound(String),
    #[error("cannot read from Kafka: {0}")]
    ReadFailed(#[from] ScanError),
    #[error("Kafka did not respond within {0} s. Check the conditions of the ShareGroupDLQ, and retry")]
    ReadTimeout(u64),
    #[error("cannot serialize the result as JSON: {0}")]
    SerializeFailed(#[from] serde_json::Error),
    #[error("even the smallest page of this result is over 250 KiB. Narrow the selection, or use a Kafka consumer")]
    PageTooLarge,
    #[error("the query did not start within {0} s because too many queries are running. Retry")]
    WaitTimeout(u64),
}

impl QueryError {
    pub fn reason(&self) -> QueryReason {
        match self {
            Self::InvalidSpec(_)
            | Self::InvalidSelection(_)
            | Self::DuplicateSearch
            | Self::SkipSupersededUnsupported
            | Self::InvalidCursor
            | Self::InvalidRecipient(_) => QueryReason::InvalidQuery,
            Self::QueueNotFound { .. } => QueryReason::DLQNotFound,
            Self::QueueNotReady { .. } => QueryReason::DLQNotReady,
            Self::MessageNotFound { .. } | Self::MessageChanged => QueryReason::MessageNotFound,
            Self::ReplayNotFound(_) => QueryReason::ReplayNotFound,
            Self::ReadFailed(_) | Self::ReadTimeout(_) | Self::SerializeFailed(_) => QueryReason::ReadFailed,
            Self::PageTooLarge => QueryReason::AnswerTooLarge,
            Self::WaitTimeout(_) => QueryReason::Expired,
        }
    }
}
