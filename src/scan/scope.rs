//! What a look at Kafka is about, and why it may fail.

use super::select::ParseSelectionError;
use crate::api::SourceStatus;
use crate::kafka::admin::{Admin, AdminError, Refusal, TopicLookup};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::ReadError;
use crate::kafka::settings::Settings;
use crate::kafka::{Span, TopicPartition};
use crate::ledger::LedgerError;

#[derive(Debug, thiserror::Error)]
pub enum ObserveError {
    #[error(transparent)]
    AskKafka(#[from] AdminError),
    #[error(transparent)]
    ReadTopic(#[from] ReadError),
    #[error(transparent)]
    ReadLedger(#[from] LedgerError),
    #[error(transparent)]
    ParseSelection(#[from] ParseSelectionError),
    #[error("the dead-letter topic {topic} is not there ({lookup:?}); see the conditions of the ShareGroupDLQ")]
    FindDeadLetterTopic { topic: String, lookup: Option<TopicLookup> },
    #[error("the offsets of {partition} can't be read: {refusal}")]
    ReadOffsets { partition: TopicPartition, refusal: Refusal },
    #[error("the brokers left the offsets of {partition} out of their answer")]
    MissOffsets { partition: TopicPartition },
    #[error(
        "the dead letters name more than {topics} source topics or {partitions} partitions, and may be forged. Choose fewer in a new preview: selection.sourceTopics (--source-topic), sourcePartitions or limit"
    )]
    LimitSources { topics: usize, partitions: usize },
    #[error("the configs of group {group} can't be read: {refusal}. It takes DescribeConfigs on the group")]
    ReadConfigs { group: String, refusal: Refusal },
}

/// Where to look, as the ShareGroupDLQ and the DLQReplay say.
pub struct Scope<'a> {
    pub admin: &'a Admin,
    pub settings: &'a Settings,
    pub dead_letter_topic: &'a str,
    pub group: &'a str,
    pub ledger_topic: &'a str,
    /// `<namespace>/<name>` of the DLQReplay.
    pub replay: &'a str,
    /// Another target than the sources.
    pub target: Option<&'a str>,
    /// Whether the context headers of dead letters are sent along.
    pub keeps_error_headers: bool,
    /// The group whose progress settles, if it was named.
    pub settling_group: Option<&'a str>,
    /// What the ShareGroupDLQ knows of the topics that messages are from.
    pub sources: &'a [SourceStatus],
    /// Those that the user knows were not made anew.
    pub trusted: &'a [String],
    /// Whether it may matter how keys are hashed.
    pub may_go_by_key: bool,
    /// The part of the dead-letter topic to look at; absent: all there is now.
    pub bounds: Option<Vec<Span>>,
    /// Dead letters that count as in doubt, whatever is known of them.
    pub left_out: PartitionSets,
}

impl ObserveError {
    /// Whether Kafka did not answer, rather than answered something that stands in the way.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::AskKafka(error) => error.is_unreachable(),
            Self::ReadTopic(error) => error.is_unreachable(),
            Self::ReadLedger(error) => error.is_unreachable(),
            _ => false,
        }
    }
}
