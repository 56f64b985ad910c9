//! Messages that can't be sent, why, and how a user leaves them out. Pure.

use super::route::{FindTargetError, Unfit};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{Coordinates, TopicPartition};
use crate::scan::format::{MOST_CONTEXT, NotADeadLetter};
use crate::scan::select::exclusion;

/// A list of offsets in a message is cut at this many bytes.
const NAMED: usize = 300;

/// A dead letter whose message can't be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsendable {
    pub partition: i32,
    pub offset: i64,
    pub why: Why,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Why {
    #[error("the dead letter itself was deleted, by retention or by somebody")]
    LoseLetter,
    #[error("the dead letter is not what it was at the preview: {0}")]
    ReadLetter(NotADeadLetter),
    #[error("the dead letter has more than {MOST_CONTEXT} bytes of __dlq.errors.* headers, and may be forged")]
    KeepContext,
    #[error("there is no record at {original}, and the dead letter holds no copy of one")]
    MissRecord { original: Coordinates },
    #[error(
        "the record at {original} is another one (the topic was made anew, or the dead letter is forged), and the dead letter holds no copy"
    )]
    MeetOther { original: Coordinates },
    #[error(transparent)]
    FindTarget(#[from] FindTargetError),
    #[error("{0}")]
    Fit(#[from] Unfit),
    #[error("{target} refuses it: {reason}")]
    BeRefused { target: TopicPartition, reason: String },
    #[error("{target} refuses it or another of the {of} that were sent with it, without saying which: {reason}")]
    BeRefusedAmong { target: TopicPartition, of: usize, reason: String },
}

/// Says of the first which one it is and why, how many more there are, and what leaves all of them out.
pub fn explain(found: &[Unsendable]) -> String {
    let Some(first) = found.first() else { return String::new() };
    let more = match found.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    let Unsendable { partition, offset, why } = first;
    format!(
        "the message of dead letter {offset} of partition {partition} can't be sent{more}: {why}. Leave it out with {}, or send the others with onUnsendable: Skip",
        exclusion(&letters_of(found))
    )
}

pub fn letters_of(found: &[Unsendable]) -> PartitionSets {
    by_partition::of(found.iter().map(|one| (one.partition, one.offset)))
}

/// "7-9,12 of partition 0; 3 of partition 1", as far as it is not too long.
pub fn name_offsets(sets: &PartitionSets) -> String {
    let named = named(sets);
    let told = named.iter().map(|(partition, ranges)| format!("{ranges} of partition {partition}"));
    told.collect::<Vec<_>>().join("; ")
}

/// Cut with dots where there are too many.
fn named(sets: &PartitionSets) -> Vec<(i32, String)> {
    let (mut left, mut named) = (NAMED, Vec::new());
    for (partition, set) in sets.iter().filter(|(_, set)| !set.is_empty()) {
        let (ranges, whole) = set.ranges_within(left);
        left -= ranges.len().min(left);
        named.push((*partition, if whole { ranges } else { format!("{ranges}...") }));
        if !whole {
            break;
        }
    }
    named
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_names_the_dead_letter_and_what_leaves_it_out() {
        let original = Coordinates::new("orders", 1, 50);
        let one =
            |partition, offset| Unsendable { partition, offset, why: Why::MissRecord { original: original.clone() } };
        let told = explain(&[one(0, 7)]);
        assert!(told.starts_with(
            "the message of dead letter 7 of partition 0 can't be sent: there is no record at orders-1@50"
        ));
        assert!(told.contains("selection.excludeOffsets: [{partition: 0, ranges: \"7\"}]"), "{told}");
        let told = explain(&[one(0, 7), one(2, 1), one(0, 8)]);
        assert!(told.contains("(and 2 more)"), "{told}");
        assert!(told.contains("[{partition: 0, ranges: \"7-8\"}, {partition: 2, ranges: \"1\"}]"), "{told}");
    }

    #[test]
    fn long_lists_are_cut() {
        let scattered = PartitionSets::from([(0, (0..10_000).step_by(2).collect()), (1, [1].into_iter().collect())]);
        let told = name_offsets(&scattered);
        assert!(told.len() < 400 && told.contains("..."), "{told}");
        assert_eq!(name_offsets(&PartitionSets::from([(3, (4..7).collect())])), "4-6 of partition 3");
    }
}
