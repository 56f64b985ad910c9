//! Why a query fails.

use crate::api::QueueKind;
use crate::api::dlq_query::{QueryReason, SealError};
use crate::error::ParseSelectionError;
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::admin::AdminError;
use crate::payload::edit::InvalidEdit;
use crate::payload::schemas::PayloadError;
use crate::scan::newer_records::MAX_MESSAGES;
use redrive_payload::{EvalError, FilterError};
use std::error::Error;

#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error(
        "this operator cannot parse the spec: {0}. Check that the versions match: kubectl redrive \
         version"
    )]
    InvalidSpec(String),
    #[error(transparent)]
    InvalidSelection(#[from] ParseSelectionError),
    #[error(transparent)]
    InvalidEdit(#[from] InvalidEdit),
    #[error(transparent)]
    UnusableExpression(ScanError),
    #[error("nothing is unmasked, because {0}")]
    PoliciesMissing(String),
    #[error("contains and selection.payloadContains are the same filter: set only one of them")]
    DuplicateSearch,
    #[error("columns[{index}] is not valid: {source}")]
    InvalidColumn { index: usize, source: FilterError },
    #[error("a column is too slow: {0}. Simplify it")]
    SlowColumn(EvalError),
    #[error("the columns of one message exceed {0} MiB. Choose fewer or smaller fields")]
    ColumnsTooLarge(usize),
    #[error(
        "skipping superseded or republished messages cannot check every message: it needs Read on \
         the source topics, and at most {MAX_MESSAGES} matching messages. Grant that, or narrow \
         the selection"
    )]
    SupersededUnknown,
    #[error(
        "skipping superseded or republished messages did not finish reading the source topics \
         within {0} s. Select newer messages, or use a preview, which can take longer"
    )]
    SupersededTimeout(u64),
    #[error(
        "the cursor is not valid for this query. Use the value from the previous page, such as \
         0@117, or omit it"
    )]
    InvalidCursor,
    #[error("spec.answerTo is not usable: {0}. Generate a new X25519 key")]
    InvalidRecipient(#[from] SealError),
    #[error(
        "there is no {kind} {name} in namespace {namespace}. List them: kubectl redrive -n \
         {namespace}"
    )]
    QueueNotFound {
        kind: QueueKind,
        namespace: String,
        name: String,
    },
    #[error("queue {name} cannot be read: {cause}")]
    QueueNotReady { name: String, cause: String },
    #[error("there is no dead letter of group {group} at {at}: {cause}")]
    MessageNotFound {
        group: String,
        at: Coordinates,
        cause: String,
    },
    #[error(
        "the original record was deleted while its parts were being read, or the schema registry \
         went down or came back. Retry without the cursor"
    )]
    MessageChanged,
    #[error(
        "the ledger has no replay {0} for this queue, or it was an automatic run that is past \
         retention. List the replays that were started: kubectl redrive log"
    )]
    ReplayNotFound(String),
    #[error("cannot read from Kafka: {0}")]
    ReadFailed(#[source] ScanError),
    #[error("cannot load the schemas that this query needs: {0}")]
    SchemasUnavailable(PayloadError),
    #[error("the query did not finish within {0} s. Check the conditions of the queue, and retry")]
    ReadTimeout(u64),
    #[error(
        "Kafka is slow, and the query did not finish within {0} s. Check the load on the brokers, \
         and retry"
    )]
    KafkaSlow(u64),
    #[error("cannot serialize the result as JSON: {0}")]
    SerializeFailed(#[from] serde_json::Error),
    #[error(
        "even the smallest page of this result is over 250 KiB. Narrow the selection, or use a \
         Kafka consumer"
    )]
    PageTooLarge,
    #[error("the query did not start within {0} s because too many queries are running. Retry")]
    WaitTimeout(u64),
}

impl From<ScanError> for QueryError {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::ReplayNotFound(name) => Self::ReplayNotFound(name),
            ScanError::DismissalNotFound(name) => Self::ReplayNotFound(name),
            ScanError::MaskedFilter(_) | ScanError::SlowFilter(_) | ScanError::SlowEdit { .. } => {
                Self::UnusableExpression(error)
            }
            ScanError::LoadSchemas(error) => Self::SchemasUnavailable(error),
            error => Self::ReadFailed(error),
        }
    }
}

impl From<AdminError> for QueryError {
    fn from(error: AdminError) -> Self {
        Self::ReadFailed(error.into())
    }
}

impl QueryError {
    /// Whether a broker was connected, but did not respond in time.
    pub fn is_slow_broker(&self) -> bool {
        let Self::ReadFailed(error) = self else {
            return false;
        };
        let mut causes = std::iter::successors(Some(error as &(dyn Error + 'static)), |&error| {
            error.source()
        });
        matches!(error, ScanError::Admin(AdminError::Slow(_)))
            || causes.any(|cause| {
                matches!(
                    cause.downcast_ref::<AdminError>(),
                    Some(AdminError::Slow(_))
                )
            })
    }

    pub fn reason(&self) -> QueryReason {
        match self {
            Self::InvalidSpec(_)
            | Self::InvalidSelection(_)
            | Self::InvalidEdit(_)
            | Self::UnusableExpression(_)
            | Self::SlowColumn(_)
            | Self::DuplicateSearch
            | Self::InvalidColumn { .. }
            | Self::SupersededUnknown
            | Self::InvalidCursor
            | Self::InvalidRecipient(_) => QueryReason::InvalidQuery,
            Self::PoliciesMissing(_) => QueryReason::PoliciesMissing,
            Self::QueueNotFound { .. } => QueryReason::DLQNotFound,
            Self::QueueNotReady { .. } => QueryReason::DLQNotReady,
            Self::MessageNotFound { .. } | Self::MessageChanged => QueryReason::MessageNotFound,
            Self::ReplayNotFound(_) => QueryReason::ReplayNotFound,
            Self::ReadFailed(_)
            | Self::SchemasUnavailable(_)
            | Self::ReadTimeout(_)
            | Self::SupersededTimeout(_)
            | Self::SerializeFailed(_) => QueryReason::ReadFailed,
            Self::PageTooLarge | Self::ColumnsTooLarge(_) => QueryReason::AnswerTooLarge,
            Self::KafkaSlow(_) => QueryReason::KafkaSlow,
            Self::WaitTimeout(_) => QueryReason::Expired,
        }
    }
}
