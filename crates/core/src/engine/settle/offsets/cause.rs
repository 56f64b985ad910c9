//! The reasons why a message is not known to have settled, and their messages.

use crate::kafka::TopicPartition;
use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum UnsettledCause {
    /// The consumers have not reached the messages yet, or there are no consumers.
    #[default]
    Waiting,
    /// The group's start offset is stuck before the watched messages, at a record from another
    /// producer or an earlier step.
    BlockedAt {
        partition: TopicPartition,
        offset: i64,
    },
    /// An application has not committed past the messages.
    CommittedAt {
        partition: TopicPartition,
        offset: i64,
    },
    /// An application's consumers left the group before they committed the messages.
    MembersLeft,
    /// An application has committed the messages, but their dead letters may still be on the way.
    GracePeriod,
    /// Messages failed, and are waiting in an application's retry topics.
    Retrying,
    /// Records were deleted past the group's start offset, which inflates the lag permanently.
    LagUnreliable { partition: TopicPartition },
    /// The group's start offset is past the end of the log, or was when the messages were sent, so
    /// they are never read.
    BeyondEnd {
        partition: TopicPartition,
        offset: i64,
    },
    /// An open transaction blocks read_committed consumers.
    OpenTransaction { partition: TopicPartition },
    /// A change during the step invalidated the group's offsets.
    Changed { subject: &'static str },
    /// The brokers dropped dead letters for a while, so a failed message looks like a processed
    /// one.
    Dropped { description: String },
    /// The message that an earlier owner recorded.
    Recorded(String),
}

impl UnsettledCause {
    /// Whether waiting cannot help, because the group's offsets may pass the messages without
    /// processing them.
    pub fn invalidates_offsets(&self) -> bool {
        matches!(
            self,
            Self::BeyondEnd { .. }
                | Self::Changed { .. }
                | Self::Dropped { .. }
                | Self::Recorded(_)
        )
    }
}

impl fmt::Display for UnsettledCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting => write!(f, "the group has not finished them"),
            Self::BlockedAt { partition, offset } => write!(
                f,
                "BlockedAt {offset}: the group's start offset on {partition} is stuck at \
                 {offset}, before these messages. That record is held by a consumer, is being \
                 redelivered repeatedly, or has not yet been fetched by a consumer in a long poll"
            ),
            Self::CommittedAt { partition, offset } => write!(
                f,
                "CommittedAt {offset}: the group's offset on {partition} stays at {offset}. If \
                 its consumer is stuck on a replayed message, the live traffic of that partition \
                 is waiting too"
            ),
            Self::MembersLeft => f.write_str(
                "MembersLeft: the group's consumers left before they committed these messages, \
                 one of which may have stopped them",
            ),
            Self::GracePeriod => {
                f.write_str("the group has moved on, but a dead letter may still arrive")
            }
            Self::Retrying => f.write_str(
                "Retrying: they have failed again, and are waiting in the application's retry \
                 topics",
            ),
            Self::LagUnreliable { partition } => write!(
                f,
                "LagUnreliable: records of {partition} below the group's start offset were \
                 deleted, so its lag no longer shows what was processed"
            ),
            Self::BeyondEnd { partition, offset } => write!(
                f,
                "BeyondEnd {offset}: the group's start offset on {partition} is {offset}, which \
                 was past the end of the log when these messages were sent, so the group skips \
                 them. Stop the consumers and reset it with kafka-share-groups or \
                 kafka-consumer-groups --reset-offsets --to-offset OFFSET --execute. OFFSET must \
                 be the first skipped record, and no earlier"
            ),
            Self::OpenTransaction { partition } => {
                write!(
                    f,
                    "OpenTransaction: an open transaction on {partition} is blocking the group"
                )
            }
            Self::Changed { subject } => {
                write!(
                    f,
                    "the {subject} changed during the step, so the group's offsets do not show \
                     what was processed"
                )
            }
            Self::Recorded(cause) => f.write_str(cause),
            Self::Dropped { description } => write!(
                f,
                "DeadLettersDropped: the brokers dropped dead letters for a while \
                 ({description}), so a message that failed then may have been lost rather than \
                 processed"
            ),
        }
    }
}
