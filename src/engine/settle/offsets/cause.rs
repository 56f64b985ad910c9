//! Why a message is not known to be settled, and how that is told.

use crate::kafka::TopicPartition;
use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Cause {
    /// The consumers have not got that far, or none is there.
    #[default]
    Waiting,
    /// The group's start offset stays at this offset, before all that is judged: a record of somebody else, or of an
    /// earlier step.
    BlockedAt { partition: TopicPartition, offset: i64 },
    /// Records below the group's start offset were deleted, which leaves the lag too large for good.
    LagUnreliable { partition: TopicPartition },
    /// The group's start offset is beyond the end of the log, or was when ours were sent below it: they are never read.
    BeyondEnd { partition: TopicPartition, offset: i64 },
    /// A transaction of some producer is open and holds back read_committed consumers.
    OpenTransaction { partition: TopicPartition },
    /// Something changed under the step that makes its offsets say nothing.
    Changed { what: &'static str },
    /// The brokers dropped dead letters for a time, so that a message that failed looks as if it were done.
    Dropped { why: String },
    /// What an earlier owner has seen, in its words.
    Recorded(String),
}

impl Cause {
    /// Whether waiting does not help: the group's offsets may pass the messages without their being done.
    pub fn is_doubt(&self) -> bool {
        matches!(self, Self::BeyondEnd { .. } | Self::Changed { .. } | Self::Dropped { .. } | Self::Recorded(_))
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting => write!(f, "the group has not finished them"),
            Self::BlockedAt { partition, offset } => write!(
                f,
                "BlockedAt {offset}: the group's start offset on {partition} stays at {offset}, before these messages: the record there is held, given out again and again, or not fetched yet by a consumer in a long poll"
            ),
            Self::LagUnreliable { partition } => write!(
                f,
                "LagUnreliable: records of {partition} below the group's start offset were deleted, so its lag no longer tells what is done"
            ),
            Self::BeyondEnd { partition, offset } => write!(
                f,
                "BeyondEnd {offset}: the group's start offset on {partition} is {offset}, beyond the end of the log as these messages were sent, so that it skips them; while no consumer runs, set it back with kafka-share-groups --reset-offsets --to-offset OFFSET --execute. OFFSET is that of the first record that was skipped, and no earlier"
            ),
            Self::OpenTransaction { partition } => {
                write!(f, "OpenTransaction: an open transaction on {partition} holds the group back")
            }
            Self::Changed { what } => {
                write!(f, "the {what} changed during the step, so the group's offsets do not tell what is done")
            }
            Self::Recorded(cause) => f.write_str(cause),
            Self::Dropped { why } => write!(
                f,
                "DeadLettersDropped: for a time the brokers did not take dead letters ({why}), so a message that failed then may be lost rather than done"
            ),
        }
    }
}
