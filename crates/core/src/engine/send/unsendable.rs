//! Describes messages that cannot be sent, and how a user can exclude them. Pure.

use super::route::UnknownTargetError;
use crate::format::ParseDeadLetterError;
use crate::format::broker::MAX_CONTEXT_BYTES;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Coordinates, TopicPartition};
use crate::payload::prepare::LimitViolation;

/// Limits the bytes of an offset list in a message.
const MAX_OFFSET_LIST_BYTES: usize = 300;

/// A dead letter whose message cannot be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsendable {
    pub partition: i32,
    pub offset: i64,
    pub reason: UnsendableReason,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsendableReason {
    #[error("the dead letter itself was deleted, by retention or by a user")]
    DeadLetterDeleted,
    #[error("the dead letter has changed since the preview: {0}")]
    InvalidDeadLetter(ParseDeadLetterError),
    #[error(
        "the dead letter has more than {MAX_CONTEXT_BYTES} bytes of __dlq.errors.* headers, and \
         may be forged"
    )]
    ContextTooLarge,
    #[error("there is no record at {original}, and the dead letter has no embedded payload")]
    OriginalMissing { original: Coordinates },
    #[error(
        "the record at {original} is a different message (the topic was recreated or migrated, or \
         the dead letter is forged), and the dead letter has no embedded payload"
    )]
    OriginalReplaced { original: Coordinates },
    #[error(
        "the original is no longer at {original}, and the dead letter's copy may differ from it"
    )]
    InexactCopy { original: Coordinates },
    #[error(
        "the original at {original} was deleted after the start, and the dead letter's copy has no \
         headers"
    )]
    HeadersLost { original: Coordinates },
    #[error("it cannot be edited: {0}")]
    EditFailed(String),
    #[error("its key has a newer record")]
    Superseded,
    #[error("an earlier message with its key has returned or was skipped")]
    KeyLeftOpen,
    #[error("an earlier message with its key may or may not have been delivered")]
    KeyUncertain,
    #[error(transparent)]
    UnknownTarget(#[from] UnknownTargetError),
    #[error("{0}")]
    ViolatesLimits(#[from] LimitViolation),
    #[error("{target} rejected it: {reason}")]
    Rejected {
        target: TopicPartition,
        reason: String,
    },
}

/// Describes the first unsendable message, counts the others, and lists them all.
pub fn explain(unsendable: &[Unsendable]) -> String {
    let Some(first) = unsendable.first() else {
        return String::new();
    };
    let more = match unsendable.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    let Unsendable {
        partition,
        offset,
        reason,
    } = first;
    format!(
        "the message of dead letter {offset} of partition {partition} cannot be sent{more}: \
         {reason}. Exclude the dead letters {}, or skip the messages that cannot be sent",
        format_offsets(&offsets_of(unsendable))
    )
}

pub fn offsets_of(unsendable: &[Unsendable]) -> PartitionSets {
    PartitionSets::from_pairs(
        unsendable
            .iter()
            .map(|entry| (entry.partition, entry.offset)),
    )
}

/// Formats offsets as "7-9,12 of partition 0; 3 of partition 1". A long list ends in "...".
pub fn format_offsets(sets: &PartitionSets) -> String {
    let mut bytes_left = MAX_OFFSET_LIST_BYTES;
    let mut parts = Vec::new();
    for (partition, set) in sets.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, is_complete) = set.ranges_within(bytes_left);
        if !is_complete {
            parts.push(format!("{ranges}... of partition {partition}"));
            break;
        }
        bytes_left = bytes_left.saturating_sub(ranges.len());
        parts.push(format!("{ranges} of partition {partition}"));
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_names_dead_letter_and_exclusion() {
        let original = Coordinates::new("orders", 1, 50);
        let missing = |partition, offset| Unsendable {
            partition,
            offset,
            reason: UnsendableReason::OriginalMissing {
                original: original.clone(),
            },
        };
        let message = explain(&[missing(0, 7)]);
        assert!(message.starts_with(
            "the message of dead letter 7 of partition 0 cannot be sent: there is no record at \
             orders-1@50"
        ));
        assert!(
            message.contains("Exclude the dead letters 7 of partition 0"),
            "{message}"
        );
        let message = explain(&[missing(0, 7), missing(2, 1), missing(0, 8)]);
        assert!(message.contains("(and 2 more)"), "{message}");
        assert!(
            message.contains("7-8 of partition 0; 1 of partition 2"),
            "{message}"
        );
    }

    #[test]
    fn long_lists_are_truncated() {
        let scattered = PartitionSets::from([
            (0, (0..10_000).step_by(2).collect()),
            (1, [1].into_iter().collect()),
        ]);
        let message = format_offsets(&scattered);
        assert!(message.len() < 400 && message.contains("..."), "{message}");
        assert_eq!(
            format_offsets(&PartitionSets::from([(3, (4..7).collect())])),
            "4-6 of partition 3"
        );
    }
}
