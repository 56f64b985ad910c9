//! Checks the keys of each batch, so that no message overtakes an earlier one with its key.
//!
//! Say that a crash has left an order uncertain. The run goes on without it, and so must leave out
//! that order's cancellation too. A run also leaves out a message if its key has got a newer
//! record since the preview, and an automatic one if an earlier message with its key has returned
//! or was skipped. The message stays open, and the next preview reports it.
//!
//! Everything here is read again from Kafka, so a new owner makes the same checks.

use super::batch::{BuildBatchError, ReplayBatch};
use super::dead_letters::DeadLetterReader;
use super::unsendable::UnsendableReason;
use crate::engine::Job;
use crate::engine::accounting::Account;
use crate::engine::progress::StatusReporter;
use crate::kafka::Coordinates;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::sender::OutgoingRecord;
use crate::ledger::Position;
use crate::message::resolve::KeyDigest;
use crate::message::selected::SelectedDeadLetter;
use crate::queue::topics::look_up;
use crate::scan::newer_records::{
    Keyed, KeyedMessages, NewerRecords, Superseded, SupersededBy, first_offset,
};
use std::collections::{BTreeMap, HashSet};

const KEYS_PER_FETCH: usize = 10_000;

#[derive(Default)]
pub struct KeyGuard {
    /// `None` until the first batch of a run that checks for newer records.
    stateful: Option<StatefulTargets>,
    superseded: Superseded,
    /// The messages that a later automatic run may send.
    retried: MessageKeys,
    uncertain: MessageKeys,
}

/// The keys of some of the run's messages.
#[derive(Default)]
struct MessageKeys {
    dead_letters: PartitionSets,
    by_target_topic: BTreeMap<String, HashSet<KeyDigest>>,
}

impl MessageKeys {
    async fn add(
        &mut self,
        job: &Job,
        dead_letters: &PartitionSets,
        progress: &StatusReporter,
    ) -> Result<(), BuildBatchError> {
        let mut new = dead_letters.clone();
        new.subtract(&self.dead_letters);
        read_keys(job, new.clone(), progress, |message, keyed| {
            if let Some(target) = job.route.target_topic(message) {
                let keys = self.by_target_topic.entry(target.into()).or_default();
                keys.insert(keyed.key);
            }
        })
        .await?;
        self.dead_letters.add(&new);
        Ok(())
    }

    fn has_key_of(&self, record: &OutgoingRecord) -> bool {
        let keys = self.by_target_topic.get(&record.to.topic);
        keys.zip(record.key.as_deref())
            .is_some_and(|(keys, key)| keys.contains(&KeyDigest::new(key)))
    }
}

/// The targets in which a newer record matters, and the messages for them.
#[derive(Default)]
struct StatefulTargets {
    messages: KeyedMessages,
    by_topic: BTreeMap<String, NewerRecords>,
}

impl KeyGuard {
    /// Reads what has happened since the last call.
    pub async fn refresh(
        &mut self,
        job: &Job,
        account: &Account,
        progress: &StatusReporter,
    ) -> Result<(), BuildBatchError> {
        self.uncertain
            .add(job, &account.uncertain, progress)
            .await?;
        if job.start.automatic {
            // A later run may send a skipped message after all, as when a size limit is raised.
            for left_open in [account.returned_offsets(), &account.skipped] {
                self.retried.add(job, left_open, progress).await?;
            }
        }
        if !job.checks_newer_records {
            return Ok(());
        }

        let stateful = match &mut self.stateful {
            Some(stateful) => stateful,
            None => self
                .stateful
                .insert(StatefulTargets::read(job, account.remaining(), progress).await?),
        };
        if stateful.by_topic.is_empty() {
            return Ok(());
        }
        let names = stateful.by_topic.keys().cloned().collect();
        for (name, topic) in look_up(&job.queue.admin, &names).await.map_err(Box::new)? {
            let Some(newer) = stateful.by_topic.get_mut(&name) else {
                continue;
            };
            newer
                .catch_up(&job.queue.settings, &topic, &job.lineage, || {
                    progress.note_response()
                })
                .await
                .map_err(Box::new)?;
            newer.report(&stateful.messages, &mut self.superseded);
        }
        Ok(())
    }

    /// Whether [`Self::refresh`] has to read the targets before each batch.
    pub fn follows_targets(&self) -> bool {
        let stateful = self.stateful.as_ref();
        stateful.is_some_and(|stateful| !stateful.by_topic.is_empty())
    }

    /// Whether every message of the batch has to wait for one that has returned or was skipped.
    pub fn postpones_all(&self, batch: &ReplayBatch) -> bool {
        !batch.records.is_empty()
            && batch
                .records
                .iter()
                .all(|record| self.retried.has_key_of(record))
    }

    pub fn apply(&self, batch: &mut ReplayBatch) {
        if self.stateful.is_none() && self.uncertain.by_target_topic.is_empty() {
            return;
        }
        batch.leave_out(|dead_letter, record| {
            if self
                .superseded
                .dead_letters
                .contains(dead_letter.partition, dead_letter.offset)
            {
                return Some(UnsendableReason::Superseded);
            }
            if self.uncertain.has_key_of(record) {
                return Some(UnsendableReason::KeyUncertain);
            }
            self.retried
                .has_key_of(record)
                .then_some(UnsendableReason::KeyLeftOpen)
        });
    }
}

impl StatefulTargets {
    /// Finds the targets that hold state, and makes the long first read of each target, so that the
    /// one just before a send is short.
    async fn read(
        job: &Job,
        remaining: PartitionSets,
        progress: &StatusReporter,
    ) -> Result<Self, BuildBatchError> {
        let mut targets = BTreeMap::new();
        for (name, topic) in look_up(&job.queue.admin, &job.live_topics())
            .await
            .map_err(Box::new)?
        {
            if let Some(rule) = SupersededBy::of(&topic, &job.route.provenance.format) {
                targets.insert(name, (topic, rule));
            }
        }
        let mut stateful = Self::default();
        if !targets.is_empty() {
            read_keys(job, remaining, progress, |message, keyed| {
                stateful.messages.insert(message.main_source(), keyed)
            })
            .await?;
        }
        for (name, (topic, rule)) in targets {
            let mut newer = NewerRecords::new(&stateful.messages, &name, rule);
            newer.counts_selected = job.start.automatic || !job.skips_superseded;
            newer.own_replay = Some(job.route.provenance.replay.clone());
            newer
                .seek(&job.queue.admin, &stateful.messages, &topic)
                .await
                .map_err(Box::new)?;
            newer
                .catch_up(&job.queue.settings, &topic, &job.lineage, || {
                    progress.note_response()
                })
                .await
                .map_err(Box::new)?;
            stateful.by_topic.insert(name, newer);
        }
        Ok(stateful)
    }
}

/// Visits each of these messages that has a key. If its original is gone, the dead letter's copy
/// stands in.
async fn read_keys(
    job: &Job,
    dead_letters: PartitionSets,
    progress: &StatusReporter,
    mut visit: impl FnMut(&SelectedDeadLetter, Keyed),
) -> Result<(), BuildBatchError> {
    if dead_letters.count() == 0 {
        return Ok(());
    }
    let fetcher = job
        .route
        .provenance
        .format
        .fetcher(Fetcher::new(&job.queue.settings));
    let mut reader = DeadLetterReader::new(job, dead_letters);
    loop {
        let pending = reader.peek(0, KEYS_PER_FETCH).await?;
        if pending.is_empty() {
            return Ok(());
        }
        reader.take(pending.len());
        let mut messages = Vec::new();
        let mut wanted = Vec::new();
        for parsed in pending.into_iter().flat_map(|pending| pending.parsed) {
            let message = parsed.dead_letter;
            let copy = Coordinates::new(&job.dead_letter_topic, message.partition, message.offset);
            if job.route.knows_source(message.source.record()) && !job.route.is_replaced(&message) {
                wanted.push(message.source.record().clone());
            }
            wanted.extend(parsed.claim.embedded.map(|_| copy.clone()));
            messages.push((message, copy));
        }
        let records = fetcher
            .fetch_as(&wanted, |record, _| {
                (KeyDigest::from_record(&record), record.timestamp)
            })
            .await?;
        progress.note_response();
        for (message, copy) in messages {
            let source = message.source.record();
            let Some(&(Some(key), timestamp)) = records.get(source).or(records.get(&copy)) else {
                continue;
            };
            let offset = first_offset(
                Position::new(message.main_source(), message.source_id),
                Some(message.origin()),
            );
            let dead_letter = (message.partition, message.offset);
            visit(
                &message,
                Keyed {
                    key,
                    offset,
                    timestamp,
                    dead_letter,
                    is_rewritten: false,
                },
            );
        }
    }
}
