//! The state of a replay that is sending: its canary steps, the messages it watches, and the next
//! batch.

mod pacer;
mod resume;
mod tick;
mod timer;

use self::pacer::Pacer;
use super::accounting::{Account, next_batch_number, target_offsets};
use super::canary::consumer_wait::ConsumerWait;
use super::canary::{Canary, Observation, Phase, Step};
use super::clock::Clock;
use super::counts::{Outstanding, StepCounts};
use super::send::batch::BatchBuilder;
use super::send::dead_letters::DeadLetterReader;
use super::send::editing::BatchEditor;
use super::send::intent::TargetEnds;
use super::send::rate::RateLimiter;
use super::settle::hold::GracePeriod;
use super::settle::lag::LagMeter;
use super::settle::loss_detection::LossDetector;
use super::settle::marker_wait::MarkerWait;
use super::settle::offsets::{Settlement, SettlementSample, UnsettledCause, WatchedMessages};
use super::settle::returns::{ReturnWatcher, SentIndex};
use super::settle::targets::sample;
use super::settle::unconfirmed::{UnconfirmedMessages, idle_epoch};
use super::{Job, RunError};
use crate::api::{Lag, SettlementReport, StepVerdict};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::ledger::{Intent, Invalidation, Move, ReplayHistory, Settled};
use crate::time::now;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How often the progress of sent messages is polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest wait for a poll, right after a part of a step was sent.
const PART_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Automatic runs go on all day, and a consumer group's offsets move only with its commits, so such
/// a run polls less often.
const AUTOMATIC_SENDING_INTERVAL: Duration = Duration::from_millis(500);
const AUTOMATIC_SETTLING_INTERVAL: Duration = Duration::from_secs(1);
/// The poll interval grows by this much per watched partition. Each partition costs the group
/// coordinator one state read, and it handles only a few thousand per second.
const POLL_INTERVAL_PER_PARTITION: Duration = Duration::from_millis(10);
/// The maximum number of finished steps listed in the status.
const MAX_LISTED_STEPS: usize = 20;

/// How much of the settlement state has been written to the ledger.
#[derive(Debug, Default)]
pub(super) struct RecordedState {
    /// The ledger lists the batches below this number as settled.
    pub settled_batches: u32,
    /// The ledger says that the group's offsets were invalidated.
    pub invalidated: bool,
}

/// A replay whose selection is frozen and whose messages are being sent.
pub(super) struct ActiveSteps {
    pub canary: Canary,
    pub pacer: Pacer,
    /// Times the canary's deadlines and the rate limit.
    pub clock: Clock,
    /// The unsettled messages of the current step.
    pub watched: WatchedMessages,
    /// The unsettled messages of earlier steps.
    pub earlier: WatchedMessages,
    /// The dead letters that earlier steps sent or may have sent.
    pub before_step: PartitionSets,
    pub settlement: Settlement,
    pub earlier_settlement: Settlement,
    /// The offsets from the previous poll.
    pub last_sample: SettlementSample,
    pub returns: ReturnWatcher,
    /// The dead letters whose messages returned where no queue shows them.
    pub taken_back: PartitionSets,
    pub lag_meter: LagMeter,
    pub builder: BatchBuilder,
    pub target_ends: TargetEnds,
    /// The ledger number of the next batch.
    pub next_batch: u32,
    /// The settled batches, which the next owner does not have to check again.
    pub settled: Option<Settled>,
    pub recorded: RecordedState,
    pub rate_limiter: RateLimiter,
    finished_steps: Vec<Step>,
    pub loss_detector: LossDetector,
    pub consumer_wait: ConsumerWait,
    pub marker_wait: MarkerWait,
    pub grace_period: GracePeriod,
    /// Kafka could not be polled for a while, and that time does not count against the step's
    /// deadline.
    pub missed_polls: bool,
    /// The previous poll was slow.
    pub was_slow: bool,
    /// The result and time of the previous poll.
    pub last_observation: Option<(Observation, Instant)>,
}

impl ActiveSteps {
    pub async fn begin(job: &Job) -> Result<Self, RunError> {
        let baseline = sample(job, &BTreeSet::new()).await?;
        let returns = match &job.settling_group {
            Some(settling_group) => {
                let mut topics: BTreeSet<_> = job
                    .retry_topics()
                    .iter()
                    .map(|retry| retry.name.clone())
                    .collect();
                if settling_group.group == job.group {
                    topics.insert(job.dead_letter_topic.clone());
                }
                if !baseline.group.dead_letter_topic.is_empty() {
                    topics.insert(baseline.group.dead_letter_topic.clone());
                }
                let mut returns =
                    ReturnWatcher::start(&job.queue.admin, &settling_group.group, &topics).await?;
                returns.start_others(job).await?;
                returns
            }
            None => ReturnWatcher::from_starts(&job.group, Vec::new()),
        };
        let remaining =
            Account::new(job.start.selected.clone(), job.start.skipped.clone()).remaining();
        let canary = Canary::new(job.policy, remaining.count(), job.settling_group.is_some());
        Ok(Self::new(job, canary, baseline, returns, remaining))
    }

    fn new(
        job: &Job,
        canary: Canary,
        last_sample: SettlementSample,
        returns: ReturnWatcher,
        remaining: PartitionSets,
    ) -> Self {
        let fetcher = job
            .route
            .provenance
            .format
            .fetcher(Fetcher::new(&job.queue.settings));
        let builder = BatchBuilder::new(
            fetcher,
            DeadLetterReader::new(job, remaining),
            BatchEditor::for_job(job),
        );
        Self {
            canary,
            pacer: Pacer::new(job),
            clock: Clock::start(),
            watched: WatchedMessages::default(),
            earlier: WatchedMessages::default(),
            before_step: PartitionSets::new(),
            settlement: Settlement::default(),
            earlier_settlement: Settlement::default(),
            last_sample,
            returns,
            taken_back: PartitionSets::new(),
            lag_meter: LagMeter::default(),
            builder,
            target_ends: TargetEnds::default(),
            next_batch: 0,
            settled: None,
            recorded: RecordedState::default(),
            rate_limiter: RateLimiter::default(),
            finished_steps: Vec::new(),
            loss_detector: LossDetector::new(),
            consumer_wait: job.consumer_wait,
            marker_wait: MarkerWait::new(job.policy.redelivery_time),
            grace_period: job.grace_period(),
            missed_polls: false,
            was_slow: false,
            last_observation: None,
        }
    }

    /// Continues after a producer failure during which no other process owned the topic. `sent`
    /// holds the moves that were sent despite the failure, and `left_out` counts the messages that
    /// became uncertain or were skipped.
    pub fn rejoin(
        &mut self,
        job: &Job,
        account: &Account,
        history: &ReplayHistory,
        sent: &[&Move],
        left_out: u64,
    ) {
        for (partition, offsets) in target_offsets(sent.iter().copied()) {
            job.tracker.traffic.add_replayed(&partition, offsets);
            self.watched.add(partition, offsets);
        }
        let count = sent
            .iter()
            .map(|sent_move| sent_move.dlq_offsets.len())
            .sum();
        self.canary.record_batch(count, left_out, self.clock.now());
        self.recorded = RecordedState::default();
        self.next_batch = next_batch_number(history).max(self.next_batch + 1);
        self.builder.restart(
            &job.queue.settings,
            DeadLetterReader::new(job, account.remaining()),
        );
        self.last_observation = None;
    }

    pub fn poll_interval(&self, job: &Job) -> Duration {
        let commits_periodically = job.commit_rule().is_some_and(|rule| !rule.is_share_group);
        let shortest = if !job.start.automatic || !commits_periodically {
            POLL_INTERVAL
        } else if matches!(self.canary.phase(), Phase::Sending) {
            AUTOMATIC_SENDING_INTERVAL
        } else {
            AUTOMATIC_SETTLING_INTERVAL
        };
        let partitions = self
            .watched
            .partitions()
            .chain(self.earlier.partitions())
            .count();
        shortest.max(POLL_INTERVAL_PER_PARTITION * u32::try_from(partitions).unwrap_or(u32::MAX))
    }

    /// The wait for the next poll. A fast consumer finishes a part long before the usual interval,
    /// so the polls after one begin quickly and slow down.
    pub fn watch_interval(&self, job: &Job) -> Duration {
        let usual = self.poll_interval(job);
        match self.pacer.timer.as_ref().and_then(|timer| timer.last_send) {
            Some(sent_at) if self.canary.is_in_parts() => {
                let waited = Duration::from_millis((self.clock.now() - sent_at).unsigned_abs());
                (waited / 4).clamp(PART_POLL_INTERVAL, usual)
            }
            _ => usual,
        }
    }

    /// Releases the step's next part, which gets a baseline and waits of its own.
    fn begin_part(&mut self) {
        if let Some(step) = self.canary.step() {
            let size = self.pacer.begin_part(step);
            self.canary.record_part_started(size);
            self.canary.set_extra_time(self.pacer.extra_time());
        }
        self.target_ends = TargetEnds::default();
        self.lag_meter = LagMeter::default();
        self.consumer_wait.end_step();
    }

    /// The result of the previous poll, unless the next one is due.
    pub fn recent_observation(&self, job: &Job) -> Option<&Observation> {
        let (observation, polled_at) = self.last_observation.as_ref()?;
        (polled_at.elapsed() < self.poll_interval(job)).then_some(observation)
    }

    pub fn force_poll(&mut self) {
        self.last_observation = None;
    }

    pub fn note_missed_poll(&mut self) {
        self.missed_polls = true;
        self.pacer.timer = None;
    }

    /// Closes the current step, if any, because the replay ends before the canary has a verdict for
    /// it.
    pub fn abort_step(&mut self, end: StepVerdict) {
        self.canary.abort_step(self.settlement.settled, end);
        self.archive_ended_step();
    }

    pub fn settled(&self) -> u64 {
        let judged = self.settlement.settled + self.earlier_settlement.settled;
        judged.saturating_sub(self.returns.late.count())
    }

    /// Set if the group has yet to reach the step, but is on its way.
    pub fn lag(&self, job: &Job) -> Option<Lag> {
        let interval = job
            .commit_rule()
            .map_or(0, |rule| i64::from(rule.interval_seconds) * 1000);
        let recently = (job.policy.step_timeout / 2).max(interval + interval / 4);

        let has_other_cause =
            self.last_sample.group.empty || self.settlement.cause.invalidates_offsets();
        if has_other_cause {
            None
        } else {
            self.lag_meter.lag(recently)
        }
    }

    pub fn counts(&self, job: &Job) -> StepCounts {
        let settled = self.settled();
        let expired = self.settlement.expired + self.earlier_settlement.expired;
        let skipped = self.settlement.skipped + self.earlier_settlement.skipped;
        let report = self.returns.report(job).map(|report| SettlementReport {
            lag: self.lag(job),
            read_committed: self.last_sample.group.isolation == "read_committed",
            ..report
        });
        StepCounts {
            settled,
            expired,
            skipped,
            report,
            pace: Some(self.pacer.report(job, &self.canary)),
            step: self.canary.step().cloned(),
            steps: self.finished_steps.clone(),
        }
    }

    /// Returns `None` if the ledger lists sent messages that these steps never watched.
    pub fn outstanding(&self, account: &Account, index: &SentIndex) -> Option<Outstanding> {
        let mut watched = self.earlier.clone();
        watched.merge(self.watched.clone());
        let causes = [&self.settlement.cause, &self.earlier_settlement.cause];
        let doubt = watched
            .invalidation()
            .or(causes.into_iter().find(|cause| cause.invalidates_offsets()));
        if self.canary.sent() != account.sent.count() {
            return None;
        }
        let mut unsettled = index.dead_letters_at(watched.unsettled());
        unsettled.subtract(&account.unconfirmed.all());
        let mut expired = index.dead_letters_at(watched.expired());
        expired.subtract(account.returned_offsets());
        Some(Outstanding {
            unsettled,
            expired,
            doubt: doubt.map(UnsettledCause::to_string),
            group_was_empty: watched.settlement().group_was_empty,
            idle_epoch: idle_epoch(&watched, &self.last_sample),
        })
    }

    /// The messages that can no longer be confirmed. While the replay runs, a later poll may dispel
    /// a doubt that is not a permanent invalidation. Once it ends, every doubt is permanent.
    pub fn unconfirmed(&self, index: &SentIndex, is_ending: bool) -> UnconfirmedMessages {
        let mut found = UnconfirmedMessages {
            ambiguous: self.returns.ambiguous().clone(),
            taken_back: self.taken_back.clone(),
            ..UnconfirmedMessages::default()
        };
        for (watched, settlement) in [
            (&self.watched, &self.settlement),
            (&self.earlier, &self.earlier_settlement),
        ] {
            let is_in_doubt = watched.invalidation().is_some()
                || (is_ending && settlement.cause.invalidates_offsets());
            found.add(&UnconfirmedMessages::find(
                watched,
                is_in_doubt,
                &self.last_sample,
                index,
            ));
        }
        found
    }

    /// The dead letters of the unsettled messages that were sent to `topic`.
    pub fn unsettled_on(&self, topic: &str, index: &SentIndex) -> PartitionSets {
        let mut dead_letters = PartitionSets::new();
        for watched in [&self.watched, &self.earlier] {
            let mut offsets = watched.unsettled().clone();
            offsets.retain(|partition, _| partition.topic == topic);
            dead_letters.add(&index.dead_letters_at(&offsets));
        }
        dead_letters
    }

    /// Why the group's offsets no longer prove anything, and the latest step that this affects.
    fn invalidation(&self) -> Option<Invalidation> {
        let step = self.canary.step()?;
        if let Some(cause) = self.watched.invalidation() {
            return Some(Invalidation {
                step: step.number,
                cause: cause.to_string(),
            });
        }
        let cause = self.earlier.invalidation()?;
        let last_finished = if step.end.is_some() {
            step.number
        } else {
            step.number.saturating_sub(1)
        };
        Some(Invalidation {
            step: last_finished,
            cause: cause.to_string(),
        })
    }

    /// Returns an intent without messages that has the settlement state, and marks that as recorded.
    pub fn checkpoint(&mut self, job: &Job) -> Intent {
        let settled = self.settled.clone();
        let invalidation = self.invalidation();
        let batches = settled.as_ref().map_or(0, |settled| settled.batches);
        self.recorded = RecordedState {
            settled_batches: batches,
            invalidated: invalidation.is_some(),
        };
        let step = self.canary.step();
        Intent {
            uid: job.start.uid.clone(),
            step: step.map_or(0, |step| step.number),
            size: step.map_or(0, |step| step.size),
            settled,
            invalidation,
            at: now(),
            ..Intent::default()
        }
    }

    /// If the step has just ended, adds it to the finished steps and its messages to those of
    /// earlier steps.
    pub fn archive_ended_step(&mut self) {
        let Some(step) = self.canary.step().filter(|step| step.end.is_some()) else {
            return;
        };
        if self
            .finished_steps
            .last()
            .is_some_and(|last| last.number >= step.number)
        {
            return;
        }
        tracing::info!(
            step = step.number,
            verdict = step.end.as_ref().map(tracing::field::debug),
            sent = step.sent,
            settled = step.settled,
            returned = step.returned,
            left_out = step.left_out,
            "a step has finished"
        );
        self.pacer.end_step(step, self.clock.now());
        self.finished_steps.push(step.clone());
        self.consumer_wait.end_step();
        self.last_observation = None;
        let surplus = self.finished_steps.len().saturating_sub(MAX_LISTED_STEPS);
        self.finished_steps.drain(..surplus);
        self.earlier.merge(std::mem::take(&mut self.watched));
        let ended = std::mem::take(&mut self.settlement);
        let earlier = &mut self.earlier_settlement;
        earlier.settled += ended.settled;
        earlier.expired += ended.expired;
        earlier.skipped += ended.skipped;
        earlier.pending += ended.pending;
        earlier.group_was_empty |= ended.group_was_empty;
        if ended.pending > 0 && !earlier.cause.invalidates_offsets() {
            earlier.cause = ended.cause;
        }
    }
}
