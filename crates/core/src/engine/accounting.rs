//! Tracks which messages of one replay are sent, uncertain or returned. Everything here comes from
//! the ledger or a dead-letter topic, so a new owner reaches the same result.

use super::canary::{PriorProgress, StartedStep};
use super::settle::checkpoint::{checkpointed_messages, recorded_settlement};
use super::settle::returns::{OpenIn, Returned, SentIndex};
use super::settle::unconfirmed::UnconfirmedMessages;
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Move, ReplayHistory};
use std::collections::BTreeMap;

/// The maximum number of returned messages that are listed individually.
const MAX_LISTED_RETURNS: usize = 50;

/// The state of every selected message, as offsets in the dead-letter topic.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// The selection, frozen when the replay started.
    pub selected: PartitionSets,
    pub sent: PartitionSets,
    pub uncertain: PartitionSets,
    /// In flight: the ledger does not have their outcome yet.
    pub in_doubt: PartitionSets,
    /// Unsendable messages, which this replay will never send.
    pub skipped: PartitionSets,
    /// The messages that a broker has rejected while this process was sending.
    pub rejected: PartitionSets,
    /// Marked as handled.
    pub dismissed: PartitionSets,
    pub reopened: PartitionSets,
    /// The final counts, if the ledger already has the end of the replay.
    pub final_counts: BTreeMap<String, u64>,
    /// The messages that had settled or returned at the ledger's last checkpoint.
    pub checkpointed: PartitionSets,
    /// What the ledger lists as unconfirmed. Nothing is added before the ledger has it.
    pub unconfirmed: UnconfirmedMessages,
    returned: PartitionSets,
    /// The new dead letters of returned messages that this process has read in the queue's own
    /// topic.
    pub new_dead_letters: PartitionSets,
    /// The first returned messages that this process has read, for the status.
    pub listed_returns: Vec<Returned>,
}

impl Account {
    pub fn new(selected: PartitionSets, skipped: PartitionSets) -> Self {
        Self {
            selected,
            skipped,
            ..Self::default()
        }
    }

    /// Updates the account from the ledger and returns the sent moves that it did not have
    /// yet.
    pub fn update_from_ledger<'h>(
        &mut self,
        history: &'h ReplayHistory,
        index: &mut SentIndex,
    ) -> Vec<&'h Move> {
        self.in_doubt = PartitionSets::new();
        let contains = |sets: &PartitionSets, sent_move: &Move| {
            sent_move
                .dlq_offsets
                .iter()
                .all(|offset| sets.contains(sent_move.dlq_partition, offset))
        };
        let moves = history.outcomes.iter().flat_map(|outcome| &outcome.moves);
        let new_moves: Vec<_> = moves
            .filter(|sent_move| !contains(&self.sent, sent_move))
            .collect();
        for sent_move in &new_moves {
            self.add_sent(sent_move);
            index.add(sent_move);
        }
        // An uncertain message never settles, but it can return.
        let previously_uncertain =
            std::mem::replace(&mut self.uncertain, history.uncertain_offsets());
        let uncertain = history
            .uncertain
            .iter()
            .flat_map(|uncertain| &uncertain.moves);
        uncertain
            .filter(|sent_move| !contains(&previously_uncertain, sent_move))
            .for_each(|sent_move| index.add(sent_move));
        self.skipped.add(&history.skipped());
        self.dismissed = history.dismissed();
        self.reopened = history.reopened();
        self.checkpointed = checkpointed_messages(history);
        self.unconfirmed =
            UnconfirmedMessages::from_entry(history.unconfirmed.clone().unwrap_or_default());
        self.returned.add(&self.unconfirmed.taken_back);
        if let Some(settled) = recorded_settlement(history) {
            self.returned.add(&settled.returned);
        }
        if let Some(end) = &history.end {
            self.returned.add(&end.returned);
        }
        new_moves
    }

    pub fn add_sent(&mut self, sent_move: &Move) {
        self.sent
            .partition_mut(sent_move.dlq_partition)
            .union_with(&sent_move.dlq_offsets);
    }

    pub fn add_skipped(&mut self, skipped: &PartitionSets) {
        self.skipped.add(skipped);
    }

    /// Counts each message once, even if it returns more than once. Returns the new ones that no
    /// queue shows.
    pub fn add_returned(&mut self, mut returned: Vec<Returned>) -> PartitionSets {
        // Of several dead letters of one failure, one that a queue shows decides.
        returned.sort_by_key(|message| message.open_in == OpenIn::ReplayedDeadLetter);
        let mut without_queue = PartitionSets::new();
        for message in returned {
            if message.open_in == OpenIn::SameQueue {
                self.new_dead_letters
                    .insert(message.at.partition, message.at.offset);
            }
            let (partition, offset) = message.replayed;
            if !self.returned.insert(partition, offset) {
                continue;
            }
            if message.open_in == OpenIn::ReplayedDeadLetter {
                without_queue.insert(partition, offset);
            }
            if self.listed_returns.len() < MAX_LISTED_RETURNS {
                self.listed_returns.push(message);
            }
        }
        without_queue
    }

    pub fn returned(&self) -> u64 {
        self.returned.count()
    }

    pub fn returned_offsets(&self) -> &PartitionSets {
        &self.returned
    }

    /// The sent messages that have not returned.
    pub fn not_returned(&self) -> PartitionSets {
        let mut offsets = self.sent.clone();
        offsets.subtract(&self.returned);
        offsets
    }

    /// The sent messages about which the ledger does not say what became of them.
    pub fn unresolved(&self) -> PartitionSets {
        let mut offsets = self.not_returned();
        offsets.subtract(&self.checkpointed);
        offsets.subtract(&self.unconfirmed.all());
        offsets
    }

    /// What the ledger must list as unconfirmed given the `found` messages, or `None` if it lists
    /// exactly that. A message leaves the list only by returning, so an owner that knows less than
    /// its predecessor cannot shrink it.
    pub fn revised_unconfirmed(&self, found: &UnconfirmedMessages) -> Option<UnconfirmedMessages> {
        let mut revised = self.unconfirmed.clone();
        revised.add(found);
        revised.remove(&self.returned);
        (revised != self.unconfirmed).then_some(revised)
    }

    /// How many messages may never have been processed, including the uncertain ones.
    pub fn unconfirmed_count(&self) -> u64 {
        let mut offsets = self.unconfirmed.all();
        offsets.add(&self.uncertain);
        offsets.subtract(&self.returned);
        offsets.count()
    }

    /// The messages that still have to be sent, dismissed or reopened.
    pub fn remaining(&self) -> PartitionSets {
        let mut remaining = self.selected.clone();
        let handled = [
            &self.sent,
            &self.uncertain,
            &self.in_doubt,
            &self.skipped,
            &self.dismissed,
            &self.reopened,
        ];
        for handled in handled {
            remaining.subtract(handled);
        }
        remaining
    }

    /// The progress of earlier owners. `skipped_at_start` counts the messages already known to be
    /// unsendable at the start.
    pub fn prior_progress(&self, history: &ReplayHistory, skipped_at_start: u64) -> PriorProgress {
        let sent_in_last_step = history.intent.as_ref().map_or(0, |intent| {
            let outcomes = history
                .outcomes
                .iter()
                .filter(|outcome| outcome.step == intent.step);
            outcomes
                .flat_map(|outcome| &outcome.moves)
                .map(|sent_move| sent_move.dlq_offsets.len())
                .sum()
        });
        PriorProgress {
            sent: self.sent.count(),
            left_out: self.uncertain.count()
                + self.skipped.count().saturating_sub(skipped_at_start),
            last_step: history.intent.as_ref().map(|intent| StartedStep {
                number: intent.step,
                size: intent.size,
            }),
            sent_in_last_step,
        }
    }
}

/// The target partition and target offsets of each move.
pub fn target_offsets<'m>(
    moves: impl IntoIterator<Item = &'m Move>,
) -> impl Iterator<Item = (TopicPartition, &'m OffsetSet)> {
    moves
        .into_iter()
        .map(|sent_move| (sent_move.target.clone(), &sent_move.target_offsets))
}

/// The dead letters of the moves.
pub fn dead_letters<'m>(moves: impl IntoIterator<Item = &'m Move>) -> PartitionSets {
    let mut offsets = PartitionSets::new();
    for sent_move in moves {
        offsets
            .partition_mut(sent_move.dlq_partition)
            .union_with(&sent_move.dlq_offsets);
    }
    offsets
}

/// The first unused batch number. An outcome that reused a number would replace the earlier one in
/// the ledger, and that batch's messages would be sent again. One below the checkpoint would count
/// as settled.
pub fn next_batch_number(history: &ReplayHistory) -> u32 {
    let checkpoint = recorded_settlement(history).map_or(0, |settled| settled.batches);
    let used = history.outcomes.iter().map(|outcome| outcome.batch + 1);
    used.fold(checkpoint, u32::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Intent, Outcome, Settled, Unconfirmed};

    fn sets(from: i64, until: i64) -> PartitionSets {
        PartitionSets::from([(0, (from..until).collect())])
    }

    /// The account of a new owner whose ledger lists 0-3 as expired and `returned` as returned.
    fn restored(returned: PartitionSets) -> Account {
        let mut history = ReplayHistory::default();
        history.unconfirmed = Some(Unconfirmed {
            expired: sets(0, 4),
            ..Unconfirmed::default()
        });
        history.intent = Some(Intent {
            settled: Some(Settled {
                returned,
                ..Settled::default()
            }),
            ..Intent::default()
        });
        let mut account = Account::new(sets(0, 10), PartitionSets::new());
        account.update_from_ledger(&history, &mut SentIndex::default());
        account
    }

    #[test]
    fn new_owner_only_adds_to_the_unconfirmed_messages() {
        let account = restored(PartitionSets::new());
        assert_eq!(
            account.revised_unconfirmed(&UnconfirmedMessages::default()),
            None
        );
        let revised = account.revised_unconfirmed(&UnconfirmedMessages::skipped(sets(4, 6)));
        assert_eq!(
            revised,
            Some(UnconfirmedMessages {
                expired: sets(0, 4),
                skipped: sets(4, 6),
                ..Default::default()
            })
        );
    }

    #[test]
    fn batch_number_is_never_below_the_checkpoint() {
        let mut history = ReplayHistory::default();
        history.outcomes = vec![Outcome {
            batch: 2,
            ..Outcome::default()
        }];
        assert_eq!(next_batch_number(&history), 3);

        let settled = Some(Settled {
            batches: 5,
            ..Settled::default()
        });
        history.intent = Some(Intent {
            settled,
            ..Intent::default()
        });
        assert_eq!(next_batch_number(&history), 5);
    }

    #[test]
    fn returned_message_is_not_unconfirmed() {
        let mut account = restored(sets(3, 5));
        let revised = account.revised_unconfirmed(&UnconfirmedMessages::skipped(sets(4, 6)));
        assert_eq!(
            revised,
            Some(UnconfirmedMessages {
                expired: sets(0, 3),
                skipped: sets(5, 6),
                ..Default::default()
            })
        );
        account.uncertain = sets(4, 7);
        assert_eq!((account.returned(), account.unconfirmed_count()), (2, 5));
    }
}
