//! Groups the open messages that a queue's automatic replay selects by their number of attempts. Pure.

use super::chunk::keep_oldest;
use crate::api::MAX_AUTO_ATTEMPTS;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::scan::identity::MessageSet;
use crate::scan::message::{Message, State};
use crate::time::Millis;
use std::collections::BTreeMap;

/// Limits the ranges of lost dead letters, which are kept for each queue and copied into each automatic replay.
const MAX_LOST_BYTES: usize = 16 << 10;
/// The API's limit for the partitions of a selection.
const MAX_LOST_PARTITIONS: usize = 1000;

/// What a queue's automatic replay needs to know of its open messages. It is empty for a queue without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attempts {
    /// The selected messages that can be sent, fewest attempts first.
    pub groups: Vec<AttemptGroup>,
    /// When the oldest of all other open messages first failed.
    pub oldest_other: Option<Millis>,
    /// The offset ranges of the selected messages that are lost or have only an inexact copy, by dead-letter partition. A long list is truncated.
    pub lost: Vec<(i32, String)>,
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

/// One chunk's part of [`Attempts`]. It keeps sets of messages, so that a message counts once across chunks.
#[derive(Debug, Default)]
pub struct AttemptTally {
    groups: BTreeMap<u32, GroupTally>,
    oldest_other: Option<Millis>,
    lost: PartitionSets,
}

#[derive(Debug, Default)]
struct GroupTally {
    messages: MessageSet,
    waiting_since: Option<Millis>,
    oldest_failure: Option<Millis>,
}

impl AttemptTally {
    /// `message` must be open.
    pub fn add(&mut self, message: &Message, is_selected: bool) {
        let dead_letter = &message.dead_letter;
        // An inexact copy needs a user's consent.
        let is_unsendable = message.state == State::Lost || message.has_only_inexact_copy();
        if is_selected && !is_unsendable && matches!(message.state, State::Pending | State::InDoubt) {
            let group = self.groups.entry(message.returns().min(MAX_AUTO_ATTEMPTS)).or_default();
            group.messages.insert(message);
            keep_oldest(&mut group.waiting_since, dead_letter.timestamp.max(0));
            keep_oldest(&mut group.oldest_failure, message.first_failed_at());
            return;
        }
        keep_oldest(&mut self.oldest_other, message.first_failed_at());
        if is_selected && is_unsendable {
            self.lost.insert(dead_letter.partition, dead_letter.offset);
        }
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        let messages = self.groups.values().map(|group| group.messages.size());
        messages.chain(self.lost.values().map(OffsetSet::size)).sum()
    }

    pub fn merge(&mut self, other: &Self) {
        let oldest = |a: Option<Millis>, b: Option<Millis>| a.into_iter().chain(b).min();
        for (attempts, theirs) in &other.groups {
            let group = self.groups.entry(*attempts).or_default();
            group.messages.add(&theirs.messages);
            group.waiting_since = oldest(group.waiting_since, theirs.waiting_since);
            group.oldest_failure = oldest(group.oldest_failure, theirs.oldest_failure);
        }
        self.oldest_other = oldest(self.oldest_other, other.oldest_other);
        self.lost.add(&other.lost);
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
        Attempts { groups, oldest_other: total.oldest_other, lost: lost_ranges(&total.lost) }
    }
}

fn lost_ranges(lost: &PartitionSets) -> Vec<(i32, String)> {
    let mut bytes_left = MAX_LOST_BYTES;
    let mut list = Vec::new();
    for (partition, offsets) in lost.iter().take(MAX_LOST_PARTITIONS) {
        let (ranges, _) = offsets.ranges_within(bytes_left);
        bytes_left = bytes_left.saturating_sub(ranges.len());
        if !ranges.is_empty() {
            list.push((*partition, ranges));
        }
    }
    list
}
