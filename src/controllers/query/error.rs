//! Why a question gets no answer.

use crate::api::dlq_query::{QueryReason, SealError};
use crate::kafka::Coordinates;
use crate::scan::scope::ObserveError;
use crate::scan::select::ParseSelectionError;

#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error("this operator can't read the spec: {0}. See whether the versions fit: kubectl redrive version")]
    ReadSpec(String),
    #[error(transparent)]
    ParseSelection(#[from] ParseSelectionError),
    #[error("contains and selection.payloadContains mean the same: set one of them")]
    SearchTwice,
    #[error("the cursor does not fit this question. Use the cursor of the page before, or leave it out")]
    ParseCursor,
    #[error("spec.answerTo can't be used: {0}. Make a new X25519 key")]
    Seal(#[from] SealError),
    #[error("there is no ShareGroupDLQ {name} in namespace {namespace}. List them: kubectl redrive -n {namespace}")]
    FindDlq { namespace: String, name: String },
    #[error("ShareGroupDLQ {name} can't be read yet: {why}")]
    UseDlq { name: String, why: String },
    #[error("there is no dead letter of group {group} at {at}: {why}")]
    FindMessage { group: String, at: Coordinates, why: String },
    #[error("the original of this message was deleted while its parts were read. Ask again without the cursor")]
    KeepMessage,
    #[error("the ledger has no replay {0} of this queue. It has those that were started: kubectl redrive log")]
    FindReplay(String),
    #[error("Kafka can't be read: {0}")]
    Read(#[from] ObserveError),
    #[error("Kafka did not answer within {0} s. See the conditions of the ShareGroupDLQ, and ask again")]
    AwaitKafka(u64),
    #[error("the answer can't be written as JSON: {0}")]
    WriteJson(#[from] serde_json::Error),
    #[error("even the smallest page of this answer is over 250 KiB. Select less, or use a Kafka consumer")]
    FitPage,
    #[error("it did not get its turn within {0} s, as too much is asked at once. Ask again")]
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
