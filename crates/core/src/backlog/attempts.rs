//! Groups the open messages that a queue's automatic replay selects by their number of attempts. Pure.

mod holds;
mod order;

pub use self::holds::Holds;
use self::order::Failure;
pub use self::order::Waiting;
use super::chunk::keep_oldest;
use crate::api::{MAX_AUTO_ATTEMPTS, PartitionRanges};
use crate::format::Format;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::message::identity::MessageSet;
use crate::message::resolve::KeyDigest;
use crate::message::{Message, Retry};
use crate::scan::classifier::{Fetch, Originals};
use crate::scan::newer_records::MAX_MESSAGES;
use crate::scan::select::Matcher;
use crate::time::Millis;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Limits the ranges of lost dead letters, which are kept for each queue and copied into each automatic replay.
const MAX_LOST_BYTES: usize = 16 << 10;
/// The API's limit for the partitions of a selection.
const MAX_PARTITIONS: usize = 1000;

/// What a queue's automatic replay needs to know of its open messages. It is empty for a queue without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The selected messages that can be sent, fewest attempts first.
    pub groups: Vec<AttemptGroup>,
    /// When the oldest of all other open messages first failed.
    pub oldest_other: Option<Millis>,
    /// The offset ranges of the selected messages that are lost or have only an inexact copy, by dead-letter partition. A long list is truncated.
    pub lost: Vec<PartitionRanges>,
    /// The dead letters of each group, by its attempts.
    pub dead_letters: BTreeMap<u32, PartitionSets>,
    /// The first [`MAX_MESSAGES`] of those, sorted.
    pub failures: Arc<Vec<Failure>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptGroup {
    /// How often each of the messages has returned from a replay.
    pub attempts: u32,
    pub messages: u64,
    /// The time of the oldest dead letter. A message's delay counts from its latest failure.
    pub waiting_since: Millis,
    pub oldest_failure: Option<Millis>,
}

/// What only the records of a message show.
#[derive(Clone, Copy)]
pub struct Candidate {
    /// Whether it matches the selection of automatic replay.
    is_selected: bool,
    key: Option<KeyDigest>,
}

impl Candidate {
    /// A dead letter without a payload has no key, so its original is needed.
    pub fn fetch(selection: Option<&Matcher>, dead_letters: &[DeadLetter]) -> Fetch {
        let Some(selection) = selection else { return Fetch::Needed };
        let mut keyless = dead_letters.iter().filter(|dead_letter| !dead_letter.has_payload);
        if keyless.any(|dead_letter| selection.miss(dead_letter, false).is_none()) { Fetch::All } else { Fetch::Needed }
    }

    /// `record` is the message's dead letter.
    pub fn new(
        selection: &Matcher,
        format: &Format,
        message: &Message,
        record: &Record,
        originals: &Originals,
    ) -> Self {
        let dead_letter = &message.dead_letter;
        let is_selected = selection.miss(dead_letter, false).is_none()
            && selection.error_miss(dead_letter, format.error_texts(record)).is_none()
            && dead_letter.source.is_known();
        let key = if dead_letter.has_payload {
            KeyDigest::from_record(record)
        } else {
            originals.get(dead_letter.source.record()).and_then(|original| original.info.key)
        };
        Self { is_selected, key }
    }
}

/// One chunk's part of [`Attempts`]. It keeps sets of messages, so that a message counts once across chunks.
#[derive(Debug, Default)]
pub struct AttemptTally {
    groups: BTreeMap<u32, GroupTally>,
    oldest_other: Option<Millis>,
    lost: PartitionSets,
    failures: Vec<Failure>,
}

#[derive(Debug, Default)]
struct GroupTally {
    messages: MessageSet,
    dead_letters: PartitionSets,
    waiting_since: Option<Millis>,
    oldest_failure: Option<Millis>,
}

impl AttemptTally {
    /// `message` must be open.
    pub fn add(&mut self, message: &Message, Candidate { is_selected, key }: Candidate) {
        let dead_letter = &message.dead_letter;
        let retry = is_selected.then(|| Retry::of(message));
        if retry == Some(Retry::Send) {
            let attempts = message.returns().min(MAX_AUTO_ATTEMPTS);
            self.failures.push(Failure::new(message, key, attempts));
            let group = self.groups.entry(attempts).or_default();
            group.dead_letters.insert(dead_letter.partition, dead_letter.offset);
            group.messages.insert(message);
            keep_oldest(&mut group.waiting_since, message.last_failed_at().max(0));
            keep_oldest(&mut group.oldest_failure, message.first_failed_at());
            return;
        }
        keep_oldest(&mut self.oldest_other, message.first_failed_at());
        if retry == Some(Retry::Unsendable) {
            self.lost.insert(dead_letter.partition, dead_letter.offset);
        }
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        let messages = self.groups.values().map(|group| group.messages.size());
        let offsets = self.groups.values().flat_map(|group| group.dead_letters.values()).chain(self.lost.values());
        messages.chain(offsets.map(OffsetSet::size)).sum::<usize>() + size_of_val(self.failures.as_slice())
    }

    /// Forgets the keys of all but the first [`MAX_MESSAGES`] dead letters, so that a huge queue can still be counted.
    pub fn limit<'a>(tallies: impl Iterator<Item = &'a mut Self>) {
        let mut room = MAX_MESSAGES;
        for tally in tallies {
            tally.failures.truncate(room);
            tally.failures.shrink_to_fit();
            room -= tally.failures.len();
        }
    }

    pub fn merge(&mut self, other: &Self) {
        let oldest = |a: Option<Millis>, b: Option<Millis>| a.into_iter().chain(b).min();
        for (attempts, theirs) in &other.groups {
            let group = self.groups.entry(*attempts).or_default();
            group.messages.add(&theirs.messages);
            group.dead_letters.add(&theirs.dead_letters);
            group.waiting_since = oldest(group.waiting_since, theirs.waiting_since);
            group.oldest_failure = oldest(group.oldest_failure, theirs.oldest_failure);
        }
        self.oldest_other = oldest(self.oldest_other, other.oldest_other);
        self.lost.add(&other.lost);
        self.failures.extend(&other.failures);
    }

    pub fn add_up<'a>(tallies: impl Iterator<Item = &'a Self>) -> Attempts {
        let mut total = Self::default();
        tallies.for_each(|tally| total.merge(tally));
        let mut counted = MessageSet::default();
        let mut groups = Vec::new();
        // A message with dead letters in several groups counts in the one with the most attempts.
        for (&attempts, group) in total.groups.iter().rev() {
            let messages = group.messages.count_without(&counted);
            counted.add(&group.messages);
            if messages > 0 {
                let waiting_since = group.waiting_since.unwrap_or(0);
                groups.push(AttemptGroup { attempts, messages, waiting_since, oldest_failure: group.oldest_failure });
            }
        }
        groups.reverse();
        total.failures.sort_unstable();
        Attempts {
            groups,
            oldest_other: total.oldest_other,
            lost: ranges_within(&total.lost, MAX_LOST_BYTES),
            dead_letters: total.groups.into_iter().map(|(attempts, group)| (attempts, group.dead_letters)).collect(),
            failures: total.failures.into(),
        }
    }
}

fn ranges_within(dead_letters: &PartitionSets, mut bytes_left: usize) -> Vec<PartitionRanges> {
    let mut list = Vec::new();
    for (partition, offsets) in dead_letters.iter().take(MAX_PARTITIONS) {
        let (ranges, _) = offsets.ranges_within(bytes_left);
        bytes_left = bytes_left.saturating_sub(ranges.len());
        if !ranges.is_empty() {
            list.push(PartitionRanges { partition: *partition, ranges });
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_past_the_limit_of_keys_are_still_retried() {
        let mut tally = AttemptTally::default();
        for offset in 0..=MAX_MESSAGES as i64 {
            tally.add(&crate::fixtures::message(offset), Candidate { is_selected: true, key: None });
        }
        AttemptTally::limit([&mut tally].into_iter());

        let attempts = AttemptTally::add_up([&tally].into_iter());
        let all_but_last = PartitionSets::from_pairs((0..MAX_MESSAGES as i64).map(|offset| (0, offset)));
        let waiting = attempts.waiting(&all_but_last, 5);
        assert_eq!((attempts.failures.len(), waiting.messages, waiting.groups.len()), (MAX_MESSAGES, 1, 1));
    }
}
