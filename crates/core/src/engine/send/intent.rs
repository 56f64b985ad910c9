//! Builds and closes intents. An intent is the ledger entry that names a batch before it is sent,
//! so that after a crash the next owner knows which messages to look for on the targets, from which
//! producer, and from which offsets.

use super::batch::ReplayBatch;
use crate::engine::accounting::dead_letters;
use crate::engine::settle::targets::{check_sample, sample};
use crate::engine::steps::ActiveSteps;
use crate::engine::{Job, Run, RunError};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::{Evidence, Intent, IntentTarget, LedgerEntry, Outcome};
use crate::scan::replaced::Replaced;
use crate::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The targets are sampled again after this long. An older end offset is still a lower bound, but
/// it lengthens a recovery's search.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// A batch with the intent that must be committed before it is sent.
pub(super) struct IntendedBatch {
    pub messages: ReplayBatch,
    pub intent: Intent,
    /// The rate limit counts from here, so that the intent's commit does not slow the replay.
    pub started: Millis,
}

/// For each target partition, a lower bound on the offset of any message that is still to be sent.
#[derive(Default)]
pub struct TargetEnds {
    offsets: BTreeMap<TopicPartition, i64>,
    /// When the oldest of them was sampled.
    since: Option<Instant>,
}

impl TargetEnds {
    pub(super) fn advance_past(&mut self, partition: &TopicPartition, offset: Option<i64>) {
        if let (Some(end), Some(offset)) = (self.offsets.get_mut(partition), offset) {
            *end = (*end).max(offset + 1);
        }
    }
}

impl ActiveSteps {
    /// The batch's target partitions that lack a recent end offset or the group's baseline.
    pub(super) fn unsampled_targets(
        &mut self,
        job: &Job,
        batch: &ReplayBatch,
    ) -> BTreeSet<TopicPartition> {
        let max_age = SAMPLE_INTERVAL.max(self.poll_interval(job));
        if self
            .target_ends
            .since
            .is_some_and(|since| since.elapsed() > max_age)
        {
            self.target_ends = TargetEnds::default();
        }
        let is_sampled = |partition: &TopicPartition| {
            self.watched.has_baseline(partition) && self.target_ends.offsets.contains_key(partition)
        };
        let unsampled = batch.targets().into_iter().filter(|it| !is_sampled(it));
        unsampled.cloned().collect()
    }

    /// Returns whether the group has changed. It may then lose dead letters, so it must be polled
    /// again before anything is sent.
    pub(super) async fn sample_targets(
        &mut self,
        job: &Job,
        batch: &ReplayBatch,
    ) -> Result<bool, RunError> {
        let partitions = self.unsampled_targets(job, batch);
        if partitions.is_empty() {
            return Ok(false);
        }
        let sample = sample(job, &partitions).await?;
        check_sample(job, &sample)?;

        self.target_ends.since.get_or_insert_with(Instant::now);
        for (partition, sampled) in &sample.partitions {
            let ends = &mut self.target_ends.offsets;
            ends.insert(partition.clone(), sampled.high_watermark);
        }
        let has_group_changed = self.last_sample.group != sample.group;
        if has_group_changed {
            self.last_sample.group = sample.group.clone();
            self.force_poll();
        }
        self.watched.set_baseline(sample);
        Ok(has_group_changed)
    }
}

impl Run {
    /// The batch's targets must have been sampled. Returns `None` without steps or a producer.
    pub(super) fn intend(
        &mut self,
        messages: ReplayBatch,
        replaced: &Replaced,
    ) -> Option<IntendedBatch> {
        let steps = self.phase.steps_mut()?;
        let producer_id = self.producer.as_ref()?.id();
        let ids = &self.job.route.ids;
        let target = |partition: &TopicPartition| IntentTarget {
            topic: partition.topic.clone(),
            id: ids.get(&partition.topic).copied().unwrap_or_default(),
            partition: partition.partition,
            end_offset: steps
                .target_ends
                .offsets
                .get(partition)
                .copied()
                .unwrap_or(0),
        };

        let intent = Intent {
            dlq_offsets: messages.offsets(),
            targets: messages.targets().into_iter().map(target).collect(),
            producer_id: Some(producer_id),
            planned: messages.planned_moves(&self.job.route),
            replaces: replaced.by(messages.dead_letters.iter().map(|it| it.id())),
            ..steps.checkpoint(&self.job)
        };
        Some(IntendedBatch {
            messages,
            intent,
            started: steps.clock.now(),
        })
    }
}

/// Returns the entries that close an intent of the dead-letter topic `topic`, with the topic that
/// each is about. It stays open only for the `unclear` messages. Any other that is neither in the
/// outcome nor recorded as uncertain counts as never sent afterward.
pub fn closing_entries(
    topic: TopicId,
    group: &str,
    intent: &Intent,
    outcome: Outcome,
    unclear: &PartitionSets,
) -> Vec<(TopicId, LedgerEntry)> {
    let sent = dead_letters(&outcome.moves);
    let mut entries = Vec::new();
    // A batch may fail for hours, and each outcome would take a key of its own.
    if sent.count() + outcome.skipped.count() > 0 {
        entries.push((topic, LedgerEntry::Outcome(outcome)));
    }

    let replaced = intent.replaces.iter().filter(|it| it.letter.is_in(&sent));
    entries.extend(Evidence::closing(group, replaced.copied(), now()));
    if unclear.count() > 0 {
        let narrowed = Intent {
            dlq_offsets: unclear.clone(),
            ..intent.clone()
        };
        entries.push((topic, LedgerEntry::Intent(narrowed)));
    } else if sent.count() < intent.dlq_offsets.count() {
        entries.push((topic, LedgerEntry::Intent(intent.withdrawn())));
    }
    entries
}
