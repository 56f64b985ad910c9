//! The errors of a run, their classification, and how the run reacts to each.

use super::ownership::claim::OwnershipError;
use super::send::batch::BuildBatchError;
use super::send::dead_letters::ReadDeadLettersError;
use super::send::route::UnknownTargetError;
use super::send::unsendable::{self, Unsendable};
use super::settle::sampler::WatchError;
use crate::api::outcome::Reason;
use crate::error::ScanError;
use crate::kafka::ErrorKind;
use crate::kafka::admin::BrokerError;
use crate::kafka::sender::Rejection;
use crate::ledger::LedgerError;

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error(transparent)]
    Ownership(#[from] OwnershipError),
    #[error(transparent)]
    Watch(#[from] WatchError),
    #[error(transparent)]
    DeadLetters(#[from] ReadDeadLettersError),
    #[error(transparent)]
    Batch(#[from] BuildBatchError),
    #[error(transparent)]
    Routing(#[from] UnknownTargetError),
    #[error("cannot check whether the group has received the messages again: {0}")]
    Evidence(Box<ScanError>),
    #[error("{}", unsendable::explain(messages))]
    Unsendable { messages: Vec<Unsendable> },
    /// A broker rejected one record of a batch. The run continues at once, to identify the record
    /// and skip it or fail.
    #[error("a broker rejected a record")]
    RecordRejected,
    #[error("the records sent to {topic} are missing: the topic was deleted or recreated")]
    RecordsLost { topic: String },
    #[error("the ledger {topic} was deleted or recreated during the replay")]
    LedgerLost { topic: String },
}

impl From<ScanError> for RunError {
    fn from(error: ScanError) -> Self {
        match error {
            ScanError::ReadLedger(error) => OwnershipError::from(error).into(),
            error => Self::Evidence(error.into()),
        }
    }
}

/// How the run reacts to an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorAction {
    /// Retry after a delay. Nothing is lost, and nothing is sent until the retry succeeds.
    RetryLater,
    RetryNow,
    LostLease,
    End(Reason),
}

impl RunError {
    /// The cause and remedy to report if a missing ACL on the transactional ID prevents fencing.
    pub fn not_fenceable_message(&self) -> Option<String> {
        let Self::Ownership(OwnershipError::Send(error)) = self else {
            return None;
        };
        let transactional_id = error.denied_transactional_id()?;
        Some(format!(
            "NotFenceable: not authorized to use the transactional id {transactional_id}, so \
             nothing is sent; grant Write and Describe on its prefix to the queue's Kafka user, \
             or set the operator's --transactional-id-prefix"
        ))
    }

    /// The topic whose deletion or recreation caused the error, if any.
    pub fn lost_topic(&self) -> Option<&str> {
        match self {
            Self::Watch(WatchError::TopicLost { topic })
            | Self::DeadLetters(ReadDeadLettersError::TopicGone { topic })
            | Self::Batch(BuildBatchError::ReadDeadLetters(ReadDeadLettersError::TopicGone {
                topic,
            }))
            | Self::RecordsLost { topic } => Some(topic),
            _ => None,
        }
    }

    /// Whether the cause lies in the queue's permissions, schemas or owner, rather than in reaching
    /// Kafka.
    pub fn is_about_queue(&self) -> bool {
        self.kind() == ErrorKind::Denied
            || matches!(
                self,
                Self::Batch(BuildBatchError::LoadSchemas(_))
                    | Self::Ownership(
                        OwnershipError::OtherInstallation { .. } | OwnershipError::PrefixChanged(_)
                    )
            )
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Ownership(error) => error.kind(),
            Self::Watch(error) => error.kind(),
            Self::DeadLetters(error) => error.kind(),
            Self::Batch(error) => error.kind(),
            Self::Evidence(error) => match &**error {
                ScanError::ReadTopic(error) => error.kind(),
                ScanError::Admin(error) => error.kind(),
                _ => ErrorKind::Transient,
            },
            Self::RecordRejected => ErrorKind::Transient,
            Self::Routing(_)
            | Self::Unsendable { .. }
            | Self::RecordsLost { .. }
            | Self::LedgerLost { .. } => ErrorKind::Terminal,
        }
    }

    /// A failed read is retried even if Kafka considers the error terminal, because waiting is
    /// always safe and a user can fix the cause. Only the errors listed here end the replay.
    pub fn action(&self) -> ErrorAction {
        use ErrorAction::{End, RetryLater, RetryNow};
        match self {
            _ if self.lost_topic().is_some() => End(Reason::TargetChanged),
            Self::Ownership(error) => ownership_action(error),
            Self::Watch(WatchError::DeadLettersMissed { .. }) => End(Reason::Unsettled),
            Self::RecordsLost { .. } => End(Reason::TargetChanged),
            Self::LedgerLost { .. } => End(Reason::LedgerLost),
            Self::Routing(_) | Self::Unsendable { .. } => End(Reason::Failed),
            Self::RecordRejected => RetryNow,
            Self::Watch(_) | Self::DeadLetters(_) | Self::Batch(_) | Self::Evidence(_) => {
                RetryLater
            }
        }
    }
}

fn ownership_action(error: &OwnershipError) -> ErrorAction {
    match error {
        OwnershipError::LeaseLost | OwnershipError::StaleTerm { .. } => ErrorAction::LostLease,
        OwnershipError::OtherInstallation { .. } | OwnershipError::PrefixChanged(_) => {
            ErrorAction::End(Reason::Failed)
        }
        OwnershipError::Send(error) => match error.rejection() {
            // The broker would reject the same records again.
            Some(Rejection::Topic) => ErrorAction::End(Reason::TargetChanged),
            Some(Rejection::Record | Rejection::Other) => ErrorAction::End(Reason::Failed),
            // A missing ACL can be granted again.
            Some(Rejection::Permission) | None => ErrorAction::RetryLater,
        },
        OwnershipError::Ledger(LedgerError::Recreated { .. }) => {
            ErrorAction::End(Reason::LedgerLost)
        }
        OwnershipError::NotOwner => ErrorAction::RetryNow,
        OwnershipError::WriteNotVisible | OwnershipError::Ledger(_) => ErrorAction::RetryLater,
    }
}

impl OwnershipError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Send(error) => error.kind(),
            Self::Ledger(error) => ledger_error_kind(error),
            Self::WriteNotVisible | Self::NotOwner => ErrorKind::Transient,
            Self::LeaseLost
            | Self::OtherInstallation { .. }
            | Self::PrefixChanged(_)
            | Self::StaleTerm { .. } => ErrorKind::Terminal,
        }
    }
}

impl WatchError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Admin(error) => error.kind(),
            Self::DeadLettersUnreadable(error) | Self::SentRecordsUnreadable(error) => error.kind(),
            Self::OffsetsUnavailable { broker_error, .. } => offset_error_kind(broker_error),
            Self::DescribeDenied { .. } => ErrorKind::Denied,
            Self::TopicLost { .. } | Self::DeadLettersMissed { .. } => ErrorKind::Terminal,
        }
    }
}

impl ReadDeadLettersError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Admin(error) => error.kind(),
            Self::ReadTopic(error) => error.kind(),
            Self::Trace(_) => ErrorKind::Transient,
            Self::ReadStart { broker_error, .. } => offset_error_kind(broker_error),
            Self::DescribeDenied { .. } => ErrorKind::Denied,
            Self::TopicGone { .. } => ErrorKind::Terminal,
        }
    }
}

impl BuildBatchError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::FetchOriginals(error) => error.kind(),
            Self::LoadSchemas(_) | Self::NewerRecords(_) => ErrorKind::Transient,
            Self::ReadDeadLetters(error) => error.kind(),
        }
    }
}

fn ledger_error_kind(error: &LedgerError) -> ErrorKind {
    match error {
        LedgerError::ReadFailed(error) => error.kind(),
        LedgerError::OffsetsRejected { broker_error, .. } => offset_error_kind(broker_error),
        LedgerError::NotAuthorized { .. } => ErrorKind::Denied,
        LedgerError::Recreated { .. } => ErrorKind::Terminal,
        _ => ErrorKind::Transient,
    }
}

/// Classifies a broker's error for one partition of a ListOffsets request.
fn offset_error_kind(error: &BrokerError) -> ErrorKind {
    if error.is_not_authorized() {
        ErrorKind::Denied
    } else {
        ErrorKind::Transient
    }
}
