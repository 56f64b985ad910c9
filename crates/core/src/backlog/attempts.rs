//! Collects the open messages that a queue's automatic replay selects. Pure.

mod backoff;
mod failure;
mod holds;
mod order;

pub use self::failure::{Failure, RecordTraits};
pub use self::holds::Holds;
pub use self::order::{Split, WaitingMessage};
use super::chunk::keep_oldest;
use crate::api::PartitionRanges;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::message::Message;
use crate::scan::newer_records::MAX_MESSAGES;
use crate::time::Millis;
use std::sync::Arc;

/// The API's limit for the partitions of a selection.
const MAX_PARTITIONS: usize = 1000;

/// What a queue's automatic replay needs to know of its open messages. It is empty for a queue
/// without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The first [`MAX_MESSAGES`] selected dead letters, sorted.
    failures: Arc<Vec<Failure>>,
    overflow: Arc<Vec<Overflow>>,
    /// As many of the other dead letters, because a user can reserve any, and with it its key.
    others: Arc<Vec<Failure>>,
    /// When the oldest of all other open messages first failed.
    oldest_other: Option<Millis>,
}

/// Dead letters of one partition that share a description to save memory. They have no keys, and
/// wait for the newest of them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Overflow {
    shared: Failure,
    offsets: OffsetSet,
}

impl Attempts {
    pub fn new(mut failures: Vec<Failure>) -> Self {
        failures.sort_unstable();
        Self {
            failures: failures.into(),
            ..Self::default()
        }
    }
}

/// One chunk's part of [`Attempts`].
#[derive(Debug, Default)]
pub struct AttemptTally {
    failures: Vec<Failure>,
    overflow: Vec<Overflow>,
    others: Vec<Failure>,
    oldest_other: Option<Millis>,
}

impl AttemptTally {
    #[cfg(test)]
    pub fn of_first_failure(offset: i64) -> Self {
        Self {
            failures: vec![Failure {
                offset,
                ..Failure::default()
            }],
            ..Self::default()
        }
    }

    /// `message` must be open.
    pub fn add(&mut self, message: &Message, candidate: RecordTraits) {
        if candidate.may_be_retried(message) {
            self.failures.push(Failure::new(message, candidate));
        } else {
            keep_oldest(&mut self.oldest_other, message.first_failed_at());
            self.others.push(Failure::new(message, candidate));
        }
    }

    pub fn has_fewer_than(&self, attempts: u32) -> bool {
        self.failures
            .iter()
            .any(|failure| failure.attempts < attempts)
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        let overflow = self
            .overflow
            .iter()
            .map(|overflow| size_of::<Overflow>() + overflow.offsets.size());
        overflow.sum::<usize>()
            + size_of_val(self.failures.as_slice())
            + size_of_val(self.others.as_slice())
    }

    /// Forgets the details of all but the first [`MAX_MESSAGES`] dead letters, so that a huge queue
    /// can still be counted.
    pub fn limit<'a>(tallies: impl Iterator<Item = &'a mut Self>) {
        let (mut room, mut room_for_others) = (MAX_MESSAGES, MAX_MESSAGES);
        for tally in tallies {
            for failure in tally.failures.split_off(room.min(tally.failures.len())) {
                tally.add_overflow(failure);
            }
            tally.failures.shrink_to_fit();
            room -= tally.failures.len();

            tally.others.truncate(room_for_others);
            tally.others.shrink_to_fit();
            room_for_others -= tally.others.len();
        }
    }

    fn add_overflow(&mut self, failure: Failure) {
        let kind = |failure: &Failure| (failure.attempts, failure.is_unconfirmed);
        match self
            .overflow
            .iter_mut()
            .find(|overflow| kind(&overflow.shared) == kind(&failure))
        {
            Some(Overflow { shared, offsets }) => {
                shared.failed_at = shared.failed_at.max(failure.failed_at);
                offsets.insert(failure.offset);
            }
            None => self.overflow.push(Overflow {
                shared: failure,
                offsets: OffsetSet::from_iter([failure.offset]),
            }),
        }
    }

    pub fn merge(&mut self, other: &Self) {
        self.failures.extend(&other.failures);
        self.others.extend(&other.others);
        self.overflow.extend_from_slice(&other.overflow);
        self.oldest_other = self
            .oldest_other
            .into_iter()
            .chain(other.oldest_other)
            .min();
    }

    pub fn add_up<'a>(tallies: impl Iterator<Item = &'a Self>) -> Attempts {
        let mut total = Self::default();
        tallies.for_each(|tally| total.merge(tally));
        Attempts {
            overflow: total.overflow.into(),
            others: total.others.into(),
            oldest_other: total.oldest_other,
            ..Attempts::new(total.failures)
        }
    }
}

/// Lists as many of the dead letters as fit.
pub fn ranges_within(dead_letters: &PartitionSets, mut bytes_left: usize) -> Vec<PartitionRanges> {
    let mut list = Vec::new();
    for (partition, offsets) in dead_letters.iter().take(MAX_PARTITIONS) {
        let (ranges, _) = offsets.ranges_within(bytes_left);
        bytes_left = bytes_left.saturating_sub(ranges.len());
        if !ranges.is_empty() {
            list.push(PartitionRanges {
                partition: *partition,
                ranges,
            });
        }
    }
    list
}

/// Reads a list that the operator wrote to a status. A partition with invalid ranges is left out.
pub fn parse_offsets(list: &[PartitionRanges]) -> PartitionSets {
    list.iter()
        .filter_map(|entry| Some((entry.partition, OffsetSet::parse(&entry.ranges).ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_past_the_limit_of_keys_are_still_retried() {
        let last = MAX_MESSAGES as i64;
        let failures = (0..=last).map(|offset| Failure {
            sequence: offset,
            offset,
            ..Failure::default()
        });
        let mut tally = AttemptTally {
            failures: failures.collect(),
            ..AttemptTally::default()
        };
        AttemptTally::limit([&mut tally].into_iter());
        let attempts = AttemptTally::add_up([&tally].into_iter());
        assert_eq!(attempts.failures.len(), MAX_MESSAGES);

        let policy = serde_json::from_str("{}").expect("a policy");
        let all_but_last = PartitionSets::from_pairs((0..last).map(|offset| (0, offset)));
        let waiting: Vec<_> = attempts
            .waiting(&policy, &all_but_last)
            .map(|message| message.failure.offset)
            .collect();
        assert_eq!(
            (waiting, attempts.split(&policy, &all_but_last).waiting),
            (vec![last], 1)
        );
    }
}
