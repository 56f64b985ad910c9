//! What can be wrong with the ledger.

use super::codec::DecodeEntry;
use redrive_kafka::admin::{AdminError, Refusal};
use redrive_kafka::reader::ReadError;
use redrive_kafka::{Coordinates, TopicPartition};
use std::time::Duration;

/// Why the ledger can't be used. Without it nothing may be sent.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    #[error("could not look up the ledger topic {topic}: {source}")]
    FindTopic { topic: String, source: AdminError },
    #[error(
        "the operator may not describe the ledger topic {topic}. Grant it Describe, DescribeConfigs, Read and Write on that"
    )]
    AuthorizeTopic { topic: String },
    #[error("{topic} is no name a ledger topic can have")]
    NameTopic { topic: String },
    #[error("could not create the ledger topic {topic}: {source}")]
    CreateTopic { topic: String, source: AdminError },
    #[error("the ledger topic {topic} has no leader for all its partitions after {} s", waited.as_secs())]
    AwaitLeaders { topic: String, waited: Duration },
    #[error("could not read the configuration of the ledger topic {topic}: {reason}")]
    ReadConfig { topic: String, reason: String },
    #[error("the ledger topic {topic} can't be relied on: {problem}")]
    TrustTopic { topic: String, problem: String },
    #[error(
        "the ledger topic {topic} was deleted or made anew since it was last used: what was sent is not known any more"
    )]
    KeepTopic { topic: String },
    #[error("could not ask for the offsets of {at}: {refusal}")]
    AskOffsets { at: TopicPartition, refusal: Refusal },
    #[error("could not ask for the offsets of the ledger topic {topic}: {source}")]
    AskBroker { topic: String, source: AdminError },
    #[error("could not write to the ledger topic {topic}: {source}")]
    WriteEntry { topic: String, source: AdminError },
    #[error("could not read the ledger: {0}")]
    ReadTopic(#[from] ReadError),
    #[error("the ledger's record at {at} can't be read: {source}")]
    DecodeEntry { at: Coordinates, source: DecodeEntry },
}

impl LedgerError {
    /// Whether the brokers did not answer, rather than answered something that stands in the way.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::FindTopic { source, .. } | Self::CreateTopic { source, .. } | Self::AskBroker { source, .. } => {
                source.is_unreachable()
            }
            // What a leader could not take for so long may pass all the same.
            Self::WriteEntry { source, .. } => {
                source.is_unreachable() || source.refusal().is_some_and(Refusal::is_passing_at_leader)
            }
            Self::ReadTopic(error) => error.is_unreachable(),
            Self::AwaitLeaders { .. } | Self::AskOffsets { .. } => true,
            _ => false,
        }
    }
}
