//! Keeps the messages of a key in order across automatic replays. Only a message that will be retried holds its key, so a parked
//! one lets the next go. Pure.

use super::{AttemptGroup, Attempts};
use crate::api::PartitionRanges;
use crate::backlog::chunk::keep_oldest;
use crate::kafka::offset_set::{PartitionSets, parse_ranges};
use crate::message::Message;
use crate::message::resolve::KeyDigest;
use crate::time::Millis;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// One dead letter that automatic replay selects. The fields are in the order of sorting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Failure {
    /// A hash of the source partition and the key. A message without a key has its own.
    key: u64,
    /// The position of the message in its source partition.
    sequence: i64,
    attempts: Reverse<u32>,
    failed_at: Millis,
    first_failed_at: Millis,
    partition: i32,
    offset: i64,
}

/// The messages that will get another attempt.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    pub messages: u64,
    /// When the one that has waited longest last failed.
    pub since: Option<Millis>,
    /// The groups that a run can start with, each waiting since its oldest message that is the first of its key.
    pub groups: Vec<AttemptGroup>,
    /// When the oldest held message first failed.
    pub oldest_held: Option<Millis>,
}

impl Failure {
    pub(super) fn new(message: &Message, key: Option<KeyDigest>, attempts: u32) -> Self {
        let origin = message.origin();
        let mut hasher = DefaultHasher::new();
        (origin.topic, origin.partition, key.ok_or(origin.offset)).hash(&mut hasher);
        Self {
            key: hasher.finish(),
            sequence: origin.sequence(),
            attempts: Reverse(attempts),
            failed_at: message.last_failed_at().max(0),
            first_failed_at: message.first_failed_at(),
            partition: message.dead_letter.partition,
            offset: message.dead_letter.offset,
        }
    }

    fn is_in(&self, dead_letters: &PartitionSets) -> bool {
        dead_letters.contains(self.partition, self.offset)
    }
}

impl Attempts {
    /// Returns the listed dead letters that are open and have attempts left.
    pub fn waiting_among(&self, list: &[PartitionRanges], max_attempts: u32) -> PartitionSets {
        let mut waiting = PartitionSets::new();
        self.dead_letters.range(..max_attempts).for_each(|(_, dead_letters)| waiting.add(dead_letters));
        let mut listed = PartitionSets::new();
        for entry in list {
            let Some((first, last)) = waiting.get(&entry.partition).and_then(|set| set.first().zip(set.last())) else {
                continue;
            };
            // Malformed ranges name nothing, and the next run finds their messages again.
            for range in parse_ranges(&entry.ranges).into_iter().flatten() {
                listed.partition_mut(entry.partition).insert_range(first.max(*range.start())..=last.min(*range.end()));
            }
        }
        let mut others = waiting.clone();
        others.subtract(&listed);
        waiting.subtract(&others);
        waiting
    }

    pub fn waiting(&self, held: &PartitionSets, max_attempts: u32) -> Waiting {
        let mut waiting = Waiting::default();
        let mut ordered = BTreeMap::<u32, (u64, Option<Millis>)>::new();
        let mut previous_key = None;
        for failures in self.retried(held, max_attempts) {
            let Failure { key, attempts, failed_at, .. } = failures[0];
            let (count, since) = ordered.entry(attempts.0).or_default();
            *count += 1;
            keep_oldest(&mut waiting.since, failed_at);
            if previous_key.replace(key) != Some(key) {
                keep_oldest(since, failed_at);
            }
        }
        for failure in self.failures.iter().filter(|failure| failure.is_in(held)) {
            keep_oldest(&mut waiting.oldest_held, failure.first_failed_at);
        }
        for group in self.groups.iter().filter(|group| group.attempts < max_attempts) {
            let mut held_elsewhere = held.clone();
            held_elsewhere.subtract(self.dead_letters.get(&group.attempts).unwrap_or(&PartitionSets::new()));
            let messages = group.messages.saturating_sub(held.count() - held_elsewhere.count());
            let (count, mut since) = ordered.get(&group.attempts).copied().unwrap_or_default();
            // The messages beyond the limit of `failures` are in no order.
            if messages > count {
                since = Some(group.waiting_since);
                keep_oldest(&mut waiting.since, group.waiting_since);
            }
            waiting.messages += messages;
            waiting.groups.extend(since.map(|waiting_since| AttemptGroup { messages, waiting_since, ..*group }));
        }
        waiting
    }

    /// Returns the dead letters in `sending` whose key has an earlier message that a later run will send.
    pub fn overtaking(&self, sending: &PartitionSets, held: &PartitionSets, max_attempts: u32) -> PartitionSets {
        let mut overtaking = PartitionSets::new();
        let mut waiting_key = None;
        for failures in self.retried(held, max_attempts) {
            let key = Some(failures[0].key);
            if waiting_key == key {
                for failure in failures.iter().filter(|failure| failure.is_in(sending)) {
                    overtaking.insert(failure.partition, failure.offset);
                }
            } else if !failures.iter().any(|failure| failure.is_in(sending)) {
                waiting_key = key;
            }
        }
        overtaking
    }

    /// Yields the dead letters of each message that will get another attempt, by key and then oldest first.
    fn retried<'a>(&'a self, held: &'a PartitionSets, max_attempts: u32) -> impl Iterator<Item = &'a [Failure]> {
        let messages = self.failures.chunk_by(|a, b| (a.key, a.sequence) == (b.key, b.sequence));
        messages.filter(move |failures| {
            failures.iter().all(|failure| failure.attempts.0 < max_attempts && !failure.is_in(held))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row is a key, a position and attempts. Its index is its dead letter's offset and time.
    fn attempts(rows: &[(u64, i64, u32)]) -> Attempts {
        let mut all = Attempts::default();
        let mut failures = Vec::new();
        for (offset, &(key, sequence, attempts)) in (0..).zip(rows) {
            all.dead_letters.entry(attempts).or_default().insert(0, offset);
            let attempts = Reverse(attempts);
            failures.push(Failure {
                key,
                sequence,
                attempts,
                failed_at: offset,
                first_failed_at: 0,
                partition: 0,
                offset,
            });
        }
        for (&attempts, set) in &all.dead_letters {
            all.groups.push(AttemptGroup { attempts, messages: set.count(), waiting_since: 0, oldest_failure: None });
        }
        failures.sort();
        Attempts { failures: failures.into(), ..all }
    }

    fn set(offsets: &[i64]) -> PartitionSets {
        PartitionSets::from_pairs(offsets.iter().map(|offset| (0, *offset)))
    }

    #[test]
    fn only_a_message_that_will_be_retried_holds_its_key() {
        let attempts = attempts(&[(1, 11, 0), (1, 12, 0), (2, 13, 0), (1, 10, 1)]);
        for (held, max_attempts, overtaking, starts) in [
            (set(&[]), 5, set(&[0, 1]), vec![(0, 2), (1, 3)]),
            (set(&[2]), 5, set(&[0, 1]), vec![(1, 3)]),
            (set(&[3]), 5, set(&[]), vec![(0, 0)]),
            (set(&[]), 1, set(&[]), vec![(0, 0)]),
        ] {
            assert_eq!(attempts.overtaking(&set(&[0, 1, 2]), &held, max_attempts), overtaking);
            let groups = attempts.waiting(&held, max_attempts).groups;
            assert_eq!(groups.iter().map(|group| (group.attempts, group.waiting_since)).collect::<Vec<_>>(), starts);
        }
    }

    #[test]
    fn duplicate_of_a_sent_or_held_message_holds_nothing() {
        let attempts = attempts(&[(1, 10, 0), (1, 10, 0), (1, 11, 0)]);
        assert_eq!(attempts.overtaking(&set(&[1, 2]), &set(&[]), 5), set(&[]));
        assert_eq!(attempts.overtaking(&set(&[2]), &set(&[1]), 5), set(&[]));
        assert_eq!(attempts.overtaking(&set(&[2]), &set(&[]), 5), set(&[2]));
    }
}
