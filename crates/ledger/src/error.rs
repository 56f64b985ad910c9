//! Errors from reading, writing and checking the ledger.

use super::codec::DecodeError;
use redrive_kafka::admin::{AdminError, BrokerError};
use redrive_kafka::reader::ReadError;
use redrive_kafka::{Coordinates, ErrorKind, TopicPartition};
use std::sync::Arc;
use std::time::Duration;

/// Why the ledger can't be used. Nothing may be sent without it.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    #[error("could not look up the ledger topic {topic}: {source}")]
    LookupFailed { topic: String, source: AdminError },
    #[error(
        "the operator may not describe the ledger topic {topic}. Grant it Describe, \
         DescribeConfigs, Read and Write on that topic"
    )]
    NotAuthorized { topic: String },
    #[error("{topic} is not a valid name for the ledger topic")]
    InvalidName { topic: String },
    #[error("could not create the ledger topic {topic}: {source}")]
    CreateFailed { topic: String, source: AdminError },
    #[error("some partitions of the ledger topic {topic} still have no leader after {} s", waited.as_secs())]
    NoLeader { topic: String, waited: Duration },
    #[error("could not read the configuration of the ledger topic {topic}: {reason}")]
    DescribeConfigsFailed { topic: String, reason: String },
    #[error("the ledger topic {topic} can't be relied on: {problem}")]
    UnsafeSettings { topic: String, problem: String },
    #[error(
        "the ledger topic {topic} was deleted or recreated since it was last used, so the record \
         of what was sent is lost"
    )]
    Recreated { topic: String },
    #[error("could not list the offsets of {at}: {broker_error}")]
    OffsetsRejected {
        at: TopicPartition,
        broker_error: BrokerError,
    },
    #[error("could not list the offsets of the ledger topic {topic}: {source}")]
    ListOffsetsFailed { topic: String, source: AdminError },
    #[error("could not write to the ledger topic {topic}: {source}")]
    WriteFailed { topic: String, source: AdminError },
    #[error("compaction has removed a ledger entry since it was read, so the ledger is read again")]
    EntryMissing,
    #[error("could not read the ledger: {0}")]
    ReadFailed(#[from] ReadError),
    #[error(
        "the ledger's record at {at} can't be read: {source}. The queue's Replayable condition \
         has the remedy"
    )]
    DecodeFailed {
        at: Coordinates,
        source: Arc<DecodeError>,
    },
}

impl LedgerError {
    /// Returns whether ACLs keep the user from reading the ledger.
    pub fn is_denied(&self) -> bool {
        match self {
            Self::NotAuthorized { .. } => true,
            Self::ReadFailed(error) => error.kind() == ErrorKind::Denied,
            _ => false,
        }
    }

    /// Returns whether the brokers were unreachable, as opposed to rejecting the request.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::LookupFailed { source, .. }
            | Self::CreateFailed { source, .. }
            | Self::ListOffsetsFailed { source, .. } => source.is_unreachable(),
            // A leader error may still be transient even though the retries ran out.
            Self::WriteFailed { source, .. } => {
                source.is_unreachable()
                    || source
                        .broker_error()
                        .is_some_and(BrokerError::is_retriable_at_leader)
            }
            Self::ReadFailed(error) => error.is_unreachable(),
            Self::NoLeader { .. } | Self::OffsetsRejected { .. } => true,
            _ => false,
        }
    }
}
