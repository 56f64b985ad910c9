//! Builds intents. An intent is the ledger entry that names messages before they are sent, so that
//! after a crash the next owner knows which messages to look for on the targets, and from which
//! offsets.

use super::PIPELINE_RATE;
use crate::engine::settle::targets::{check_sample, sample};
use crate::engine::{Requests, Run, RunError};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Intent, IntentTarget};
use crate::time::now;
use foldhash::fast::FixedState;
use std::collections::{BTreeSet, HashSet};

/// A large step is recorded as several intents of at most this many messages, so that it never has
/// to fit in memory.
const MAX_INTENT_SIZE: u64 = 10_000;

#[derive(Default)]
pub(super) struct BuiltIntent {
    pub intent: Intent,
    /// The number of messages that the intent names.
    pub messages: u64,
}

impl Run {
    /// Builds the intent for up to `at_most` dead letters after the first `skip`. The intent holds
    /// a lower bound on each target's end offset and must be recorded before any of its messages is
    /// sent.
    pub(super) async fn build_intent(
        &mut self,
        skip: usize,
        at_most: u64,
    ) -> Result<BuiltIntent, RunError> {
        let _operation = self
            .progress
            .begin_operation("reading the dead letters and the target's offsets");
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(BuiltIntent::default());
        };
        let count = at_most.min(MAX_INTENT_SIZE) as usize;
        while steps.builder.read_step(skip + count).await? {
            self.progress.note_response();
        }
        let pending = steps.builder.peek(skip, count).await?;
        let readable = pending
            .iter()
            .filter_map(|pending| pending.parsed.as_ref().ok());
        // A message without a target is reported as unsendable later, when its batch is built.
        let mut partitions = BTreeSet::<TopicPartition>::new();
        let mut seen = HashSet::with_hasher(FixedState::default());
        for parsed in readable {
            // The candidates are one partition or a whole topic, so the first and the count identify them.
            if let Ok(candidates) = self.job.route.candidates(&parsed.dead_letter)
                && seen.insert((candidates.first(), candidates.len()))
            {
                partitions.extend(candidates.iter().map(|partition| (**partition).clone()));
            }
        }

        // When pipelining, an end offset from the previous batch is still a lower bound. Otherwise
        // it is fetched again.
        let is_cached = |partition: &&TopicPartition| {
            skip > 0
                && steps.watched.has_baseline(partition)
                && steps.target_ends.contains_key(*partition)
        };
        let uncached: BTreeSet<_> = partitions
            .iter()
            .filter(|partition| !is_cached(partition))
            .cloned()
            .collect();
        if !uncached.is_empty() {
            let sample = sample(&self.job, &uncached).await?;
            check_sample(&self.job, &sample)?;
            for (partition, sampled) in &sample.partitions {
                steps
                    .target_ends
                    .insert(partition.clone(), sampled.high_watermark);
            }
            if steps.last_sample.group != sample.group {
                // The changed group may lose dead letters, so it must be polled again before
                // anything is sent.
                steps.last_sample.group = sample.group.clone();
                steps.force_poll();
            }
            steps.watched.set_baseline(sample);
        }
        let target = |partition: TopicPartition| IntentTarget {
            id: self
                .job
                .route
                .ids
                .get(&partition.topic)
                .copied()
                .unwrap_or_default(),
            end_offset: steps.target_ends.get(&partition).copied().unwrap_or(0),
            topic: partition.topic,
            partition: partition.partition,
        };
        let (step, size) = steps
            .canary
            .step()
            .map_or((0, 0), |step| (step.number, step.size));
        let uid = self.job.start.uid.clone();
        let dlq_offsets = PartitionSets::from_pairs(
            pending
                .iter()
                .map(|pending| (pending.partition, pending.offset)),
        );
        let targets = partitions.into_iter().map(target).collect();
        let (settled, invalidation) = steps.checkpoint();
        let intent = Intent {
            uid,
            step,
            size,
            dlq_offsets,
            targets,
            settled,
            invalidation,
            at: now(),
        };

        Ok(BuiltIntent {
            intent,
            messages: pending.len() as u64,
        })
    }

    /// If the recorded intent does not cover another batch like the current one, builds the next intent
    /// to commit with it. At high rates there is no time for a separate transaction.
    pub(super) async fn build_pipelined_intent(
        &mut self,
        handled: usize,
        remaining: u64,
        requests: Requests,
    ) -> Result<Option<BuiltIntent>, RunError> {
        let runs_out = self.phase.steps().is_some_and(|steps| {
            steps.intended < remaining.min(handled as u64).max(1) + handled as u64
        });
        if remaining == 0 || !runs_out || requests.per_second < PIPELINE_RATE {
            return Ok(None);
        }
        self.build_intent(handled, remaining).await.map(Some)
    }
}
