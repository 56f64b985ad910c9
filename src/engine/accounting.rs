//! The account of one replay: what was sent, what is uncertain, what came back. Everything in it is from the ledger or
//! from a dead-letter topic, so that a new owner comes to the same account.

use super::canary::Already;
use super::settle::returns::{Returned, SentIndex};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Move, ReplayHistory};
use std::collections::{BTreeMap, BTreeSet};

/// This many returned messages are told one by one.
const TOLD: usize = 50;

#[derive(Clone, Debug, Default)]
pub struct Account {
    /// The frozen set, as offsets of the dead-letter topic.
    pub selected: PartitionSets,
    pub sent: PartitionSets,
    pub uncertain: PartitionSets,
    /// Begun, and the broker has not told yet what became of it.
    pub in_doubt: PartitionSets,
    /// Not sent and not going to be: they can't be.
    pub skipped: PartitionSets,
    /// Marked as handled.
    pub dismissed: PartitionSets,
    /// How many were settled and so on, where the ledger has the end already.
    pub at_end: BTreeMap<String, u64>,
    returned: BTreeSet<(i32, i64)>,
    pub told: Vec<Returned>,
}

impl Account {
    pub fn new(selected: PartitionSets, skipped: PartitionSets) -> Self {
        Self { selected, skipped, ..Self::default() }
    }

    /// Takes over what the ledger says and gives the moves that were not known before.
    pub fn learn<'h>(&mut self, history: &'h ReplayHistory, index: &mut SentIndex) -> Vec<&'h Move> {
        self.in_doubt.clear();
        let is_in = |sets: &PartitionSets, one: &Move| {
            one.letters.iter().all(|letter| by_partition::contains(sets, one.letter_partition, letter))
        };
        let moves = history.outcomes.iter().flat_map(|outcome| &outcome.moves);
        let new: Vec<_> = moves.filter(|one| !is_in(&self.sent, one)).collect();
        for one in &new {
            self.add_sent(one);
            index.add(one);
        }
        // A message whose outcome is uncertain is never settled, but it can come back.
        let before = std::mem::replace(&mut self.uncertain, history.uncertain_letters());
        let uncertain = history.uncertain.iter().flat_map(|uncertain| &uncertain.moves);
        uncertain.filter(|one| !is_in(&before, one)).for_each(|one| index.add(one));
        by_partition::add(&mut self.skipped, &history.skipped());
        self.dismissed = history.dismissed();
        new
    }

    pub fn add_sent(&mut self, one: &Move) {
        self.sent.entry(one.letter_partition).or_default().union_with(&one.letters);
    }

    pub fn add_skipped(&mut self, skipped: &PartitionSets) {
        by_partition::add(&mut self.skipped, skipped);
    }

    /// Counts each message once, however many dead letters it has become.
    pub fn add_returned(&mut self, returned: Vec<Returned>) {
        for one in returned {
            if self.returned.insert(one.letter) && self.told.len() < TOLD {
                self.told.push(one);
            }
        }
    }

    pub fn returned(&self) -> u64 {
        self.returned.len() as u64
    }

    /// Of what was sent, all but what came back.
    pub fn not_returned(&self) -> PartitionSets {
        let mut letters = self.sent.clone();
        by_partition::subtract(&mut letters, &by_partition::of(self.returned.iter().copied()));
        letters
    }

    /// What is still to be dealt with.
    pub fn remaining(&self) -> PartitionSets {
        let mut left = self.selected.clone();
        let done = [&self.sent, &self.uncertain, &self.in_doubt, &self.skipped, &self.dismissed];
        done.into_iter().for_each(|done| by_partition::subtract(&mut left, done));
        left
    }

    /// Where an earlier owner left off. `skipped` are those that were known at the start not to be sendable.
    pub fn already(&self, history: &ReplayHistory, skipped: u64) -> Already {
        let in_step = history.intent.as_ref().map_or(0, |intent| {
            let of_step = history.outcomes.iter().filter(|outcome| outcome.step == intent.step);
            of_step.flat_map(|outcome| &outcome.moves).map(|one| one.letters.len()).sum()
        });
        Already {
            sent: count(&self.sent),
            left_out: count(&self.uncertain) + count(&self.skipped).saturating_sub(skipped),
            returned: self.returned(),
            last_step: history.intent.as_ref().map(|intent| (intent.step, intent.size)),
            sent_in_last_step: in_step,
        }
    }
}

/// The partitions of the targets that moves went to, each with the offsets there.
pub fn targets<'m>(moves: impl IntoIterator<Item = &'m Move>) -> impl Iterator<Item = (TopicPartition, &'m OffsetSet)> {
    moves.into_iter().map(|one| (one.target.clone(), &one.target_offsets))
}
