//! Errors from reading, writing and checking the ledger.

use super::codec::DecodeEntry;
use redrive_kafka::admin::{AdminError, Refusal};
use redrive_kafka::reader::ReadError;
use redrive_kafka::{Coordinates, TopicPartition};
use std::time::Duration;

/// Why the ledger can't be used. Nothing may be sent without it.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    #[error("could not look up the ledger topic {topic}: {source}")]
    FindTopic { topic: String, source: AdminError },
    #[error(
        "the operator may not describe the ledger topic {topic}. Grant it Describe, DescribeConfigs, Read and Write on that topic"
    )]
    AuthorizeTopic { topic: String },
    #[error("{topic} is not a valid name for the ledger topic")]
    NameTopic { topic: String },
    #[error("could not create the ledger topic {topic}: {source}")]
    CreateTopic { topic: String, source: AdminError },
    #[error("some partitions of the ledger topic {topic} still have no leader after {} s", waited.as_secs())]
    AwaitLeaders { topic: String, waited: Duration },
    #[error("could not read the configuration of the ledger topic {topic}: {reason}")]
    ReadConfig { topic: String, reason: String },
    #[error("the ledger topic {topic} can't be relied on: {problem}")]
    TrustTopic { topic: String, problem: String },
    #[error(
        "the ledger topic {topic} was deleted or recreated since it was last used, so the record of what was sent is lost"
    )]
    KeepTopic { topic: String },
    #[error("could not list the offsets of {at}: {refusal}")]
    AskOffsets { at: TopicPartition, refusal: Refusal },
    #[error("could not list the offsets of the ledger topic {topic}: {source}")]
    AskBroker { topic: String, source: AdminError },
    #[error("could not write to the ledger topic {topic}: {source}")]
    WriteEntry { topic: String, source: AdminError },
    #[error("could not read the ledger: {0}")]
    ReadTopic(#[from] ReadError),
    #[error("the ledger's record at {at} can't be read: {source}")]
    DecodeEntry { at: Coordinates, source: DecodeEntry },
}

impl LedgerError {
    /// Returns whether the brokers were unreachable, as opposed to rejecting the request.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::FindTopic { source, .. } | Self::CreateTopic { source, .. } | Self::AskBroker { source, .. } => {
                source.is_unreachable()
            }
            // A leader error may still be transient even though the retries ran out.
            Self::WriteEntry { source, .. } => {
                source.is_unreachable() || source.refusal().is_some_and(Refusal::is_passing_at_leader)
            }
            Self::ReadTopic(error) => error.is_unreachable(),
            Self::AwaitLeaders { .. } | Self::AskOffsets { .. } => true,
            _ => false,
        }
    }
}
