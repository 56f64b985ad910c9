//! Why a queue's dead letters cannot be read or selected.

use crate::api::KeyEncoding;
use crate::kafka::TopicPartition;
use crate::kafka::admin::{AdminError, BrokerError, TopicLookup};
use crate::kafka::offset_set::ParseOffsetsError;
use crate::kafka::reader::ReadError;
use crate::ledger::LedgerError;
use crate::payload::edit::InvalidEdit;
use crate::payload::schemas::PayloadError;
use redrive_payload::{EvalError, FilterError, SearchError};

#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    ReadTopic(#[from] ReadError),
    #[error(transparent)]
    ReadLedger(#[from] LedgerError),
    #[error(transparent)]
    InvalidSelection(#[from] ParseSelectionError),
    #[error(transparent)]
    InvalidEdit(#[from] InvalidEdit),
    #[error(
        "the queue masks {0}, so a filter can only compare it with null or test its type. Filter \
         by other fields or, with the verb unmask, add --unmask and --reason to the command"
    )]
    MaskedFilter(String),
    #[error("a where expression is too slow: {0}. Simplify it")]
    SlowFilter(EvalError),
    #[error("the edit is too slow for {partition}@{offset}: {error}. Simplify its rules")]
    SlowEdit {
        partition: i32,
        offset: i64,
        error: EvalError,
    },
    #[error("cannot load the schemas that the filters need: {0}")]
    LoadSchemas(#[from] PayloadError),
    #[error("cannot load the schemas that the edit needs: {0}")]
    LoadEditSchemas(#[source] PayloadError),
    #[error(
        "dead-letter topic {topic} {}", describe_lookup(.lookup.as_ref())
    )]
    DeadLetterTopicNotFound {
        topic: String,
        lookup: Option<TopicLookup>,
    },
    #[error("cannot read the offsets of {partition}: {error}")]
    ReadOffsets {
        partition: TopicPartition,
        error: BrokerError,
    },
    #[error("the brokers returned no offsets for {partition}")]
    MissingOffsets { partition: TopicPartition },
    #[error(
        "the dead letters name more than {topics} source topics or {partitions} partitions, and \
         may be forged. Narrow the selection in a new preview, by source topic, source partition \
         or a limit"
    )]
    TooManySources { topics: usize, partitions: usize },
    #[error(
        "counting the open messages would take more than {mebibytes} MiB of memory. Replay or \
         dismiss some, or shorten the dead-letter topic's retention"
    )]
    TooManyToCount { mebibytes: usize },
    #[error(
        "the selection asks for the remainder of {0}, but the ledger has no replay of this queue \
         with that name or UID. Check the name in the log of replays; one that never started has \
         no remainder, and neither has an automatic run that is past retention"
    )]
    ReplayNotFound(String),
    #[error(
        "the ledger has no dismissal {0} for this queue. Check the name in the log of replays and \
         dismissals"
    )]
    DismissalNotFound(String),
    #[error(
        "cannot read the configs of group {group}: {error}. Grant DescribeConfigs on the group"
    )]
    ReadConfigs { group: String, error: BrokerError },
}

fn describe_lookup(lookup: Option<&TopicLookup>) -> &'static str {
    match lookup {
        Some(TopicLookup::Missing) => "does not exist, so there are no dead letters to read",
        Some(TopicLookup::NotAuthorized) => "cannot be described: grant the operator Read on it",
        _ => "was not found; check the conditions of the queue",
    }
}

impl ScanError {
    /// Whether Kafka did not respond, as opposed to responding with an error.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::Admin(error) => error.is_unreachable(),
            Self::ReadTopic(error) => error.is_unreachable(),
            Self::ReadLedger(error) => error.is_unreachable(),
            _ => false,
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ParseSelectionError {
    #[error("spec.selection.{field}: invalid ranges for partition {partition}: {source}")]
    InvalidRanges {
        field: &'static str,
        partition: i32,
        source: ParseOffsetsError,
    },
    #[error(
        "spec.selection.keys[{index}] is not valid {encoding:?}; correct it, or choose another \
         spec.selection.keyEncoding"
    )]
    InvalidKey { index: usize, encoding: KeyEncoding },
    #[error("spec.selection.{field} cannot be searched for: {source}; try a shorter text")]
    InvalidSearch {
        field: &'static str,
        source: regex::Error,
    },
    #[error("spec.selection.where[{index}]: {source}")]
    InvalidWhere { index: usize, source: FilterError },
    #[error("spec.selection.contains[{index}]: {source}")]
    InvalidContains { index: usize, source: SearchError },
}
