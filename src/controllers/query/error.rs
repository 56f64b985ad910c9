//! Why a query fails.

use crate::api::dlq_query::{QueryReason, SealError};
use crate::kafka::Coordinates;
use crate::scan::scope::ObserveError;
use crate::scan::select::ParseSelectionError;

#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("this operator cannot parse the spec: {0}. Check that the versions match: kubectl redrive version")]
    ReadSpec(String),
    #[error(transparent)]
    ParseSelection(#[from] ParseSelectionError),
    #[error("contains and selection.payloadContains are the same filter: set only one of them")]
    SearchTwice,
    #[error("the cursor is not valid for this query. Use the cursor of the previous page, or omit it")]
    ParseCursor,
    #[error("spec.answerTo is not usable: {0}. Generate a new X25519 key")]
    Seal(#[from] SealError),
    #[error("there is no ShareGroupDLQ {name} in namespace {namespace}. List them: kubectl redrive -n {namespace}")]
    FindDlq { namespace: String, name: String },
    #[error("ShareGroupDLQ {name} cannot be read yet: {cause}")]
    UseDlq { name: String, cause: String },
    #[error("there is no dead letter of group {group} at {at}: {cause}")]
    FindMessage { group: String, at: Coordinates, cause: String },
    #[error("the original record was deleted while its parts were being read. Retry without the cursor")]
    KeepMessage,
    #[error("the ledger has no replay {0} for this queue. List the replays that were started: kubectl redrive log")]
    FindReplay(String),
    #[error("cannot read from Kafka: {0}")]
    Read(#[from] ObserveError),
    #[error("Kafka did not respond within {0} s. Check the conditions of the ShareGroupDLQ, and retry")]
    AwaitKafka(u64),
    #[error("cannot serialize the result as JSON: {0}")]
    WriteJson(#[from] serde_json::Error),
    #[error("even the smallest page of this result is over 250 KiB. Narrow the selection, or use a Kafka consumer")]
    FitPage,
    #[error("the query did not start within {0} s because too many queries are running. Retry")]
    AwaitTurn(u64),
}

impl QueryError {
    pub fn reason(&self) -> QueryReason {
        match self {
            Self::ReadSpec(_) | Self::ParseSelection(_) | Self::SearchTwice | Self::ParseCursor | Self::Seal(_) => {
                QueryReason::InvalidQuery
            }
            Self::FindDlq { .. } => QueryReason::DLQNotFound,
            Self::UseDlq { .. } => QueryReason::DLQNotReady,
            Self::FindMessage { .. } | Self::KeepMessage => QueryReason::MessageNotFound,
            Self::FindReplay(_) => QueryReason::ReplayNotFound,
            Self::Read(_) | Self::AwaitKafka(_) | Self::WriteJson(_) => QueryReason::ReadFailed,
            Self::FitPage => QueryReason::AnswerTooLarge,
            Self::AwaitTurn(_) => QueryReason::Expired,
        }
    }
}
