//! Tracks which messages of one replay are sent, uncertain or returned. Everything here comes from the ledger or a
//! dead-letter topic, so a new owner reaches the same result.

use super::canary::PriorProgress;
use super::settle::returns::{Returned, SentIndex};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Move, ReplayHistory};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of returned messages that are listed individually.
const MAX_LISTED_RETURNS: usize = 50;

/// The state of every selected message, as offsets in the dead-letter topic.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// The selection, frozen when the replay started.
    pub selected: PartitionSets,
    pub sent: PartitionSets,
    pub uncertain: PartitionSets,
    /// In flight: the broker has not reported the outcome yet.
    pub in_doubt: PartitionSets,
    /// Unsendable messages, which this replay will never send.
    pub skipped: PartitionSets,
    /// Marked as handled.
    pub dismissed: PartitionSets,
    /// The final counts, if the ledger already has the end of the replay.
    pub final_counts: BTreeMap<String, u64>,
    returned: BTreeSet<(i32, i64)>,
    /// The first returned messages, for the status.
    pub listed_returns: Vec<Returned>,
}

impl Account {
    pub fn new(selected: PartitionSets, skipped: PartitionSets) -> Self {
        Self { selected, skipped, ..Self::default() }
    }

    /// Updates the account from the ledger and returns the committed moves that it did not have yet.
    pub fn update_from_ledger<'h>(&mut self, history: &'h ReplayHistory, index: &mut SentIndex) -> Vec<&'h Move> {
        self.in_doubt.clear();
        let contains = |sets: &PartitionSets, sent_move: &Move| {
            sent_move.dlq_offsets.iter().all(|offset| by_partition::contains(sets, sent_move.dlq_partition, offset))
        };
        let moves = history.outcomes.iter().flat_map(|outcome| &outcome.moves);
        let new_moves: Vec<_> = moves.filter(|sent_move| !contains(&self.sent, sent_move)).collect();
        for sent_move in &new_moves {
            self.add_sent(sent_move);
            index.add(sent_move);
        }
        // An uncertain message never settles, but it can return.
        let previously_uncertain = std::mem::replace(&mut self.uncertain, history.uncertain_offsets());
        let uncertain = history.uncertain.iter().flat_map(|uncertain| &uncertain.moves);
        uncertain
            .filter(|sent_move| !contains(&previously_uncertain, sent_move))
            .for_each(|sent_move| index.add(sent_move));
        by_partition::add(&mut self.skipped, &history.skipped());
        self.dismissed = history.dismissed();
        new_moves
    }

    pub fn add_sent(&mut self, sent_move: &Move) {
        self.sent.entry(sent_move.dlq_partition).or_default().union_with(&sent_move.dlq_offsets);
    }

    pub fn add_skipped(&mut self, skipped: &PartitionSets) {
        by_partition::add(&mut self.skipped, skipped);
    }

    /// Counts each message once, even if it returns more than once.
    pub fn add_returned(&mut self, returned: Vec<Returned>) {
        for message in returned {
            if self.returned.insert(message.replayed) && self.listed_returns.len() < MAX_LISTED_RETURNS {
                self.listed_returns.push(message);
            }
        }
    }

    pub fn returned(&self) -> u64 {
        self.returned.len() as u64
    }

    /// The sent messages that have not returned.
    pub fn not_returned(&self) -> PartitionSets {
        let mut offsets = self.sent.clone();
        by_partition::subtract(&mut offsets, &by_partition::from_pairs(self.returned.iter().copied()));
        offsets
    }

    /// The messages that still have to be sent or dismissed.
    pub fn remaining(&self) -> PartitionSets {
        let mut remaining = self.selected.clone();
        let handled = [&self.sent, &self.uncertain, &self.in_doubt, &self.skipped, &self.dismissed];
        handled.into_iter().for_each(|handled| by_partition::subtract(&mut remaining, handled));
        remaining
    }

    /// The progress of earlier owners. `skipped_at_start` counts the messages already known to be unsendable at the start.
    pub fn prior_progress(&self, history: &ReplayHistory, skipped_at_start: u64) -> PriorProgress {
        let sent_in_last_step = history.intent.as_ref().map_or(0, |intent| {
            let outcomes = history.outcomes.iter().filter(|outcome| outcome.step == intent.step);
            outcomes.flat_map(|outcome| &outcome.moves).map(|sent_move| sent_move.dlq_offsets.len()).sum()
        });
        PriorProgress {
            sent: count(&self.sent),
            left_out: count(&self.uncertain) + count(&self.skipped).saturating_sub(skipped_at_start),
            returned: self.returned(),
            last_step: history.intent.as_ref().map(|intent| (intent.step, intent.size)),
            sent_in_last_step,
        }
    }
}

/// The target partition and target offsets of each move.
pub fn target_offsets<'m>(
    moves: impl IntoIterator<Item = &'m Move>,
) -> impl Iterator<Item = (TopicPartition, &'m OffsetSet)> {
    moves.into_iter().map(|sent_move| (sent_move.target.clone(), &sent_move.target_offsets))
}

/// The first unused batch number. An outcome that reused a number would replace the earlier one in the ledger, and that
/// batch's messages would be sent again.
pub fn next_batch_number(history: &ReplayHistory) -> u32 {
    history.outcomes.iter().map(|outcome| outcome.batch + 1).max().unwrap_or(0)
}
