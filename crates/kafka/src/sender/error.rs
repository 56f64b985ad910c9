//! Errors from sending records, and their classification.

use crate::admin::BrokerError;
use crate::connection::ConnectionError;
use crate::{ErrorKind, TopicPartition};
use std::fmt;

#[derive(Clone, Debug, thiserror::Error)]
pub enum SendError {
    #[error("could not get a producer ID: {cause}")]
    NoProducerId { cause: RequestError },
    #[error("could not take over the transactional id {transactional_id}: {cause}")]
    InitFailed {
        transactional_id: String,
        cause: RequestError,
    },
    /// Also returned when the coordinator has aborted a transaction that timed out.
    #[error(
        "another process has taken over the transactional id {transactional_id}, or the \
         transaction took too long: {broker_error}"
    )]
    Fenced {
        transactional_id: String,
        broker_error: BrokerError,
    },
    #[error("could not begin the transaction: {cause}")]
    BeginFailed { cause: RequestError },
    /// A record batch or its target was rejected, and a retry would be rejected too. One record is
    /// enough for that.
    #[error("{target} rejected a record batch: {broker_error}")]
    Rejected {
        /// The indexes of the records that are known to be at fault. A broker names those with an
        /// invalid timestamp or key, but none if the batch is too large.
        records: Vec<usize>,
        target: TopicPartition,
        broker_error: BrokerError,
    },
    #[error("records for {target} were not acknowledged: {cause}")]
    NotAcknowledged {
        target: TopicPartition,
        cause: RequestError,
    },
    #[error("the outcome of the transaction commit is unknown: {cause}")]
    CommitUnknown { cause: RequestError },
}

/// The cause of a failed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    Connection(ConnectionError),
    Broker(BrokerError),
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connection(error) => error.fmt(f),
            Self::Broker(broker_error) => broker_error.fmt(f),
        }
    }
}

/// Why a broker permanently rejected a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The record is too large or invalid for the topic. Other records may be accepted.
    Record,
    /// The topic or partition no longer exists.
    Topic,
    /// The principal may not write to the topic.
    Permission,
    Other,
}

impl SendError {
    /// Only a rejected record or target is `Terminal`. After a `Transient` error, fencing included,
    /// a new producer may succeed.
    pub fn kind(&self) -> ErrorKind {
        let is_denied = matches!(
            self,
            Self::NoProducerId { cause: RequestError::Broker(broker_error) } if broker_error.is_not_authorized()
        );
        if is_denied || self.denied_transactional_id().is_some() {
            return ErrorKind::Denied;
        }
        match self.rejection() {
            Some(Rejection::Permission) => ErrorKind::Denied,
            Some(Rejection::Record | Rejection::Topic | Rejection::Other) => ErrorKind::Terminal,
            None => ErrorKind::Transient,
        }
    }

    /// Returns the reason if the target rejected a record permanently.
    pub fn rejection(&self) -> Option<Rejection> {
        match self {
            Self::Rejected { broker_error, .. } => classify_rejection(broker_error),
            _ => None,
        }
    }

    /// Returns the transactional ID if the principal is not authorized to use it.
    pub fn denied_transactional_id(&self) -> Option<&str> {
        const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
        match self {
            Self::InitFailed {
                transactional_id,
                cause: RequestError::Broker(broker_error),
            } if broker_error.code == TRANSACTIONAL_ID_AUTHORIZATION_FAILED => {
                Some(transactional_id)
            }
            _ => None,
        }
    }

    /// Converts any error that was caused by fencing to [`Self::Fenced`].
    pub(super) fn detect_fencing(self, transactional_id: &str) -> Self {
        let broker_error = match &self {
            Self::Rejected { broker_error, .. } => broker_error,
            Self::InitFailed {
                cause: RequestError::Broker(broker_error),
                ..
            }
            | Self::BeginFailed {
                cause: RequestError::Broker(broker_error),
            }
            | Self::NotAcknowledged {
                cause: RequestError::Broker(broker_error),
                ..
            }
            | Self::CommitUnknown {
                cause: RequestError::Broker(broker_error),
            } => broker_error,
            _ => return self,
        };
        if !is_fencing(broker_error) {
            return self;
        }
        Self::Fenced {
            transactional_id: transactional_id.to_owned(),
            broker_error: broker_error.clone(),
        }
    }
}

fn is_fencing(broker_error: &BrokerError) -> bool {
    const INVALID_PRODUCER_EPOCH: i16 = 47;
    const PRODUCER_FENCED: i16 = 90;
    [INVALID_PRODUCER_EPOCH, PRODUCER_FENCED].contains(&broker_error.code)
}

/// Returns `None` if a later attempt or another producer may succeed.
pub(super) fn classify_rejection(broker_error: &BrokerError) -> Option<Rejection> {
    const CORRUPT_MESSAGE: i16 = 2;
    const MESSAGE_TOO_LARGE: i16 = 10;
    const INVALID_TOPIC_EXCEPTION: i16 = 17;
    const RECORD_LIST_TOO_LARGE: i16 = 18;
    const INVALID_TIMESTAMP: i16 = 32;
    const POLICY_VIOLATION: i16 = 44;
    const INVALID_RECORD: i16 = 87;
    match broker_error.code {
        CORRUPT_MESSAGE
        | MESSAGE_TOO_LARGE
        | RECORD_LIST_TOO_LARGE
        | INVALID_TIMESTAMP
        | INVALID_RECORD => Some(Rejection::Record),
        INVALID_TOPIC_EXCEPTION => Some(Rejection::Topic),
        POLICY_VIOLATION => Some(Rejection::Other),
        _ if broker_error.is_unknown() => Some(Rejection::Topic),
        _ if broker_error.is_not_authorized() => Some(Rejection::Permission),
        _ => None,
    }
}
