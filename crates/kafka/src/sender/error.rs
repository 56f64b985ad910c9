//! Why records could not be sent, and what is to be made of it.

use crate::admin::Refusal;
use crate::connection::ConnectionError;
use crate::{ErrorKind, TopicPartition};
use std::fmt;

/// Why a transaction did not come to its end. Only the next owner can tell whether anything of it was committed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    #[error("could not take over the transactional id {transactional_id}: {trouble}")]
    Own { transactional_id: String, trouble: Trouble },
    /// Also where the coordinator has given a transaction up that took longer than it may.
    #[error(
        "another process has taken over the transactional id {transactional_id}, or the transaction took too long: {refusal}"
    )]
    Fenced { transactional_id: String, refusal: Refusal },
    #[error("the transaction can't be begun: {trouble}")]
    Extend { trouble: Trouble },
    /// A record or its target was refused: sending the same again would be refused again. Brokers refuse whole batches, and do
    /// not always say which record is to blame; then `index` is that of the batch's first. Who has to know looks beforehand
    /// for what brokers refuse: records above the topic's `max.message.bytes`, and null keys in compacted topics.
    #[error("record {index} of the transaction was refused by {target}: {refusal}")]
    Refuse { index: usize, target: TopicPartition, refusal: Refusal },
    #[error("records for {target} were not acknowledged: {trouble}")]
    Acknowledge { target: TopicPartition, trouble: Trouble },
    #[error("records for {target} were acknowledged without an offset")]
    Locate { target: TopicPartition },
    #[error("whether the transaction was committed is unknown: {trouble}")]
    Commit { trouble: Trouble },
    #[error("the task that sends ended too early")]
    EndTask,
}

/// What stands in the way of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trouble {
    Connection(ConnectionError),
    Refusal(Refusal),
}

impl fmt::Display for Trouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Connection(error) => error.fmt(f),
            Self::Refusal(refusal) => refusal.fmt(f),
        }
    }
}

/// What a broker has against a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The record itself: it is too large, or not as the topic wants records. Others may be taken.
    Record,
    /// There is no such topic or partition any more.
    Topic,
    /// We may not write there.
    Permission,
    Other,
}

impl SendError {
    /// Only a rejected record or target is `Terminal`. After a `Transient` error, fencing included, a new sender may succeed.
    pub fn kind(&self) -> ErrorKind {
        if self.lacks_id().is_some() {
            return ErrorKind::Denied;
        }
        match self.refusal() {
            Some(Refused::Permission) => ErrorKind::Denied,
            Some(Refused::Record | Refused::Topic | Refused::Other) => ErrorKind::Terminal,
            None => ErrorKind::Transient,
        }
    }

    /// What a target has against what was to be sent there, where it will not take it however often it is tried.
    pub fn refusal(&self) -> Option<Refused> {
        match self {
            Self::Refuse { refusal, .. } => what_refused(refusal),
            _ => None,
        }
    }

    /// Whether we have no right to the transactional id.
    pub fn lacks_id(&self) -> Option<&str> {
        const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: i16 = 53;
        match self {
            Self::Own { transactional_id, trouble: Trouble::Refusal(refusal) }
                if refusal.code == TRANSACTIONAL_ID_AUTHORIZATION_FAILED =>
            {
                Some(transactional_id)
            }
            _ => None,
        }
    }

    /// Once a producer is fenced, that is the cause of all else that fails.
    pub(super) fn blamed(self, transactional_id: &str) -> Self {
        let refusal = match &self {
            Self::Refuse { refusal, .. } => refusal,
            Self::Own { trouble: Trouble::Refusal(refusal), .. }
            | Self::Extend { trouble: Trouble::Refusal(refusal) }
            | Self::Acknowledge { trouble: Trouble::Refusal(refusal), .. }
            | Self::Commit { trouble: Trouble::Refusal(refusal) } => refusal,
            _ => return self,
        };
        if !is_fencing(refusal) {
            return self;
        }
        Self::Fenced { transactional_id: transactional_id.to_owned(), refusal: refusal.clone() }
    }
}

fn is_fencing(refusal: &Refusal) -> bool {
    const INVALID_PRODUCER_EPOCH: i16 = 47;
    const PRODUCER_FENCED: i16 = 90;
    [INVALID_PRODUCER_EPOCH, PRODUCER_FENCED].contains(&refusal.code)
}

/// None: it may be taken at another time, or from another producer.
pub(super) fn what_refused(refusal: &Refusal) -> Option<Refused> {
    const CORRUPT_MESSAGE: i16 = 2;
    const MESSAGE_TOO_LARGE: i16 = 10;
    const INVALID_TOPIC_EXCEPTION: i16 = 17;
    const RECORD_LIST_TOO_LARGE: i16 = 18;
    const INVALID_TIMESTAMP: i16 = 32;
    const POLICY_VIOLATION: i16 = 44;
    const INVALID_RECORD: i16 = 87;
    match refusal.code {
        CORRUPT_MESSAGE | MESSAGE_TOO_LARGE | RECORD_LIST_TOO_LARGE | INVALID_TIMESTAMP | INVALID_RECORD => {
            Some(Refused::Record)
        }
        INVALID_TOPIC_EXCEPTION => Some(Refused::Topic),
        POLICY_VIOLATION => Some(Refused::Other),
        _ if refusal.is_unknown() => Some(Refused::Topic),
        _ if refusal.is_not_authorized() => Some(Refused::Permission),
        _ => None,
    }
}
