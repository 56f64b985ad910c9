//! Records what became of a batch, in the ledger and then in the run.

use super::delivery::SentBatch;
use super::intent::closing_entries;
use crate::engine::accounting::{dead_letters, target_offsets};
use crate::engine::settle::sampler::{self, WatchError};
use crate::engine::{Run, RunError};
use crate::kafka::admin::TopicLookup;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Intent, LedgerEntry, Move, Outcome};
use crate::time::now;
use std::collections::BTreeSet;

impl Run {
    /// Closes the batch's intent, and commits the `next` one with it. Fails with the batch's own
    /// error, if it has one. If some messages are unclear, the run gives up its ownership, and
    /// recovers them when it acquires it again.
    pub(super) async fn record_outcome(
        &mut self,
        batch: SentBatch,
        next: Option<Intent>,
    ) -> Result<(), RunError> {
        let outcome = Outcome {
            uid: batch.intent.uid.clone(),
            step: batch.intent.step,
            batch: self.phase.steps().map_or(0, |steps| steps.next_batch),
            moves: batch.moves.clone(),
            skipped: batch.skipped.clone(),
            at: now(),
        };
        let topic = self.job.queue.dead_letter_topic_id;
        let mut entries = closing_entries(
            topic,
            &self.job.group,
            &batch.intent,
            outcome,
            &batch.unclear,
        );
        entries.extend(next.map(|intent| (topic, LedgerEntry::Intent(intent))));
        self.record_for_topics(entries).await?;
        self.note_sent(&batch.moves, &batch.skipped);
        if batch.unclear.count() > 0 {
            self.owner = None;
        }
        self.account.in_doubt = batch.unclear;

        match batch.error {
            // The targets' limits may have changed.
            Some(RunError::RecordRejected) => {
                self.fetch_limits().await?;
                Err(RunError::RecordRejected)
            }
            Some(error) => Err(error),
            None => {
                let _operation = self.progress.begin_operation("checking the sent messages");
                self.verify_batch(&batch.moves).await
            }
        }
    }

    fn note_sent(&mut self, moves: &[Move], skipped: &PartitionSets) {
        for sent_move in moves {
            self.account.add_sent(sent_move);
            self.index.add(sent_move);
        }
        self.account.add_skipped(skipped);

        let sent = dead_letters(moves).count();
        if sent + skipped.count() == 0 {
            return;
        }
        let Some(steps) = self.phase.steps_mut() else {
            return;
        };
        steps.next_batch += 1;
        if let Some(timer) = &mut steps.pacer.timer {
            timer.add_batch(sent, steps.clock.now());
        }
        for (partition, offsets) in target_offsets(moves) {
            self.job.tracker.traffic.add_replayed(&partition, offsets);
            steps.target_ends.advance_past(&partition, offsets.last());
            steps.watched.add(partition, offsets);
        }
        steps
            .canary
            .record_batch(sent, skipped.count(), steps.clock.now());
    }

    /// A write succeeds even if its topic is recreated around it. This verifies that the topic IDs
    /// are unchanged and that each target's end offset is past the acknowledged offsets.
    async fn verify_batch(&mut self, moves: &[Move]) -> Result<(), RunError> {
        let admin = &self.job.queue.admin;
        let ledger = &self.job.queue.ledger;
        let partitions = target_offsets(moves)
            .map(|(partition, _)| partition)
            .collect();
        let ledger_names = BTreeSet::from([ledger.topic.clone()]);
        let topics = self.job.topic_ids();
        let lookup = async { admin.topics(&ledger_names).await.map_err(WatchError::from) };
        let ((), ledger_lookup) = tokio::try_join!(sampler::check_topics(admin, &topics), lookup)?;
        // The lookups above refresh the partition leaders and must come first: an isolated former
        // leader reports a stale end.
        let ends = sampler::end_offsets(admin, &partitions).await?;
        for sent_move in moves {
            let end = ends.get(&sent_move.target).copied().unwrap_or(0);
            if sent_move
                .target_offsets
                .last()
                .is_some_and(|last| last >= end)
            {
                return Err(RunError::RecordsLost {
                    topic: sent_move.target.topic.clone(),
                });
            }
        }
        match ledger_lookup.get(&ledger.topic) {
            Some(TopicLookup::Found(topic)) if topic.id == ledger.id => Ok(()),
            Some(TopicLookup::NotAuthorized) => Err(WatchError::DescribeDenied {
                topic: ledger.topic.clone(),
            }
            .into()),
            _ => Err(RunError::LedgerLost {
                topic: ledger.topic.clone(),
            }),
        }
    }
}
