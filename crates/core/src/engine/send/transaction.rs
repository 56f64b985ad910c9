//! Commits one batch and its ledger entry in a single transaction. This is the only place where
//! messages are replayed.

use super::batch::{self, ReplayBatch};
use super::intent::BuiltIntent;
use super::unsendable::{Unsendable, UnsendableReason};
use super::{PIPELINE_RATE, rate, routing};
use crate::api::text::counted;
use crate::engine::accounting::target_offsets;
use crate::engine::canary::CanaryAction;
use crate::engine::ownership::claim::OwnershipError;
use crate::engine::settle::sampler::{self, WatchError};
use crate::engine::steps::{ActiveSteps, RecordedState};
use crate::engine::{Job, Requests, Run, RunError};
use crate::kafka::admin::TopicLookup;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::sender::{Acknowledgment, Rejection, SendError};
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::{Intent, LedgerEntry, Move, Outcome};
use crate::memory::Share;
use crate::message::selected::SelectedDeadLetter;
use crate::scan::replaced::Replaced;
use crate::time::{Millis, now};
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

impl Run {
    /// Commits `batch` and its ledger entry in one transaction. `remaining` counts the step's
    /// messages after this batch, and `intent` is the next intent for them, if one was built.
    pub(super) async fn send_batch(
        &mut self,
        batch: ReplayBatch,
        replaced: Arc<Replaced>,
        remaining: u64,
        intent: Option<BuiltIntent>,
        requests: Requests,
    ) -> Result<(), RunError> {
        let handled = batch.len();
        self.account.in_doubt = batch.offsets();
        self.publish_action(&CanaryAction::Send {
            at_most: batch.dead_letters.len() as u64,
        });
        let (Some(steps), Some(owner)) = (self.phase.steps_mut(), self.owner.take()) else {
            return Ok(());
        };
        let started = steps.clock.now();
        let skipped = batch.skipped();
        steps.rate_limiter.begin(handled as u64);
        let ReplayBatch {
            dead_letters,
            records,
            ..
        } = batch;
        let step = steps.canary.step().map_or(0, |step| step.number);
        let outcome = Outcome {
            uid: self.job.start.uid.clone(),
            step,
            batch: steps.next_batch,
            skipped: skipped.clone(),
            ..Outcome::default()
        };
        let intended = intent.as_ref().map(|built| built.messages);
        let intent = intent.map(|built| built.intent);
        let committed_moves = Arc::new(OnceLock::new());
        let entries = ledger_entries(
            outcome,
            intent,
            replaced,
            &self.job,
            dead_letters.clone(),
            committed_moves.clone(),
        );
        let _operation = self.progress.begin_operation(format!(
            "sending {}",
            counted(dead_letters.len() as u64, "message")
        ));
        let routing = routing(&self.job, &self.limits);
        let next_size = rate::avoid_full_fetch_size(
            steps
                .rate_limiter
                .batch_size(requests.per_second)
                .min(remaining),
        ) as usize;
        let prepare = async {
            let must_yield = steps
                .builder
                .share
                .as_ref()
                .is_some_and(Share::is_turn_over);
            if requests.per_second >= PIPELINE_RATE
                && steps.send_singly == 0
                && next_size > 0
                && !must_yield
            {
                steps.builder.prepare(routing, handled, next_size).await?;
            }
            Ok(())
        };
        let (sent, prepared): (_, Result<(), RunError>) =
            tokio::join!(owner.send(records, entries), prepare);
        let (owner, acknowledged) = match sent {
            Ok(sent) => sent,
            Err(error) => return Err(self.handle_send_error(error, &dead_letters)),
        };
        self.owner = Some(owner);
        self.account.in_doubt = PartitionSets::new();
        let moves = committed_moves
            .get_or_init(|| batch::moves(&self.job.route, &dead_letters, &acknowledged));
        let unsent = batch::unsent(&dead_letters, &acknowledged);
        steps.builder.consume(handled, &unsent);
        self.note_sent(moves, &skipped, handled as u64 - unsent.count(), started);
        match self.phase.steps_mut() {
            Some(steps) if !unsent.is_empty() => steps.note_truncated(acknowledged.len() as u64),
            Some(steps) => steps.intended = intended.unwrap_or(steps.intended),
            None => {}
        }
        self.verify_commit(moves).await?;
        prepared
    }

    fn note_sent(
        &mut self,
        moves: &[Move],
        skipped: &PartitionSets,
        handled: u64,
        started: Millis,
    ) {
        for sent_move in moves {
            self.account.add_sent(sent_move);
            self.index.add(sent_move);
        }
        self.account.add_skipped(skipped);
        let Some(steps) = self.phase.steps_mut() else {
            return;
        };
        let sent = moves
            .iter()
            .map(|sent_move| sent_move.dlq_offsets.len())
            .sum();
        steps.intended -= handled.min(steps.intended);
        steps.send_singly -= handled.min(steps.send_singly);
        steps.next_batch += 1;
        steps.rate_limiter.record(sent, started);
        if let Some(timer) = &mut steps.pacer.timer {
            timer.add_batch(sent, steps.clock.now());
        }
        for (partition, offsets) in target_offsets(moves) {
            self.job.tracker.traffic.add_replayed(&partition, offsets);
            steps.advance_end_offset(&partition, offsets.last());
            steps.watched.add(partition, offsets);
        }
        steps
            .canary
            .record_batch(sent, handled - sent.min(handled), steps.clock.now());
    }

    /// Handles a failed send. A broker's rejection of a record is permanent, but may not identify
    /// the record. In that case the messages are retried one per batch if unsendable messages may
    /// be skipped; otherwise sending stops.
    fn handle_send_error(
        &mut self,
        error: OwnershipError,
        dead_letters: &[Arc<SelectedDeadLetter>],
    ) -> RunError {
        let OwnershipError::Send(
            send_error @ SendError::Rejected {
                index,
                target,
                broker_error,
            },
        ) = &error
        else {
            return error.into();
        };
        if send_error.rejection() != Some(Rejection::Record)
            || target.topic == self.job.queue.ledger.topic
        {
            return error.into();
        }
        let Some(dead_letter) = dead_letters.get(*index) else {
            return error.into();
        };
        let target = target.clone();
        let reason = broker_error.to_string();
        let Some(steps) = self.phase.steps_mut() else {
            return RunError::RecordRejected;
        };
        match (dead_letters.len(), self.job.skip_unsendable) {
            (1, true) => {
                let SelectedDeadLetter {
                    partition, offset, ..
                } = **dead_letter;
                tracing::warn!(partition, offset, %target, "skipping a message that the broker has rejected");
                self.account.rejected.insert(partition, offset);
                steps
                    .builder
                    .mark_rejected(dead_letter, UnsendableReason::Rejected { target, reason });
            }
            (1, false) => {
                steps.suspects =
                    suspects(dead_letters, UnsendableReason::Rejected { target, reason })
            }
            (size, true) => steps.send_singly = size as u64,
            (size, false) => {
                steps.suspects = suspects(
                    dead_letters,
                    UnsendableReason::RejectedInBatch {
                        target,
                        batch_size: size,
                        reason,
                    },
                )
            }
        }
        RunError::RecordRejected
    }

    /// A commit succeeds even if a topic was recreated during the transaction. This verifies that
    /// the topic IDs are unchanged and that each target's end offset is past the acknowledged
    /// offsets.
    async fn verify_commit(&mut self, moves: &[Move]) -> Result<(), RunError> {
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

/// Returns the function that builds a batch's ledger entries once its records are acknowledged. It
/// also stores their `moves`.
fn ledger_entries(
    outcome: Outcome,
    intent: Option<Intent>,
    replaced: Arc<Replaced>,
    job: &Job,
    dead_letters: Vec<Arc<SelectedDeadLetter>>,
    moves: Arc<OnceLock<Vec<Move>>>,
) -> impl FnOnce(&[Acknowledgment]) -> Vec<(TopicId, LedgerEntry)> + use<> {
    let route = job.route.clone();
    let topic = job.queue.dead_letter_topic_id;
    move |acknowledged| {
        let moves = moves
            .get_or_init(|| batch::moves(&route, &dead_letters, acknowledged))
            .clone();
        let mut entries = vec![LedgerEntry::Outcome(Outcome {
            moves,
            at: now(),
            ..outcome
        })];
        // The unsent part of a truncated batch still needs the previous intent, so that intent must
        // not be replaced.
        if acknowledged.len() == dead_letters.len() {
            entries.extend(intent.map(LedgerEntry::Intent));
        }
        let closed =
            replaced.entries_for(acknowledged.iter().map(|ack| dead_letters[ack.index].id()));
        entries
            .into_iter()
            .map(|entry| (topic, entry))
            .chain(closed)
            .collect()
    }
}

impl ActiveSteps {
    /// Notes that a batch was truncated to `sent` messages, in which case the intent built for the
    /// next batch was not recorded.
    fn note_truncated(&mut self, sent: u64) {
        self.rate_limiter.limit_to(sent);
        self.recorded = RecordedState::default();
    }

    /// Advances a target's known end offset past the last acknowledged record.
    fn advance_end_offset(&mut self, partition: &TopicPartition, last: Option<i64>) {
        if let (Some(end), Some(last)) = (self.target_ends.get_mut(partition), last) {
            *end = (*end).max(last + 1);
        }
    }
}

fn suspects(dead_letters: &[Arc<SelectedDeadLetter>], reason: UnsendableReason) -> Vec<Unsendable> {
    let suspect = |dead_letter: &Arc<SelectedDeadLetter>| Unsendable {
        partition: dead_letter.partition,
        offset: dead_letter.offset,
        reason: reason.clone(),
    };
    dead_letters.iter().map(suspect).collect()
}
