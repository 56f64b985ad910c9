//! The state of a replay that is sending: its canary steps, the messages it watches, and the next batch.

mod resume;
mod tick;

use super::accounting::{Account, next_slice, targets};
use super::canary::consumer_wait::ConsumerWait;
use super::canary::{Canary, Observation, Step};
use super::clock::Clock;
use super::counts::{Figures, Outstanding};
use super::send::batch::SliceBuilder;
use super::send::dead_letters::Letters;
use super::send::rate::Pacer;
use super::send::unsendable::Unsendable;
use super::settle::loss_detection::DropCheck;
use super::settle::offsets::{Cause, Sample, Standing, Watched};
use super::settle::returns::{SentIndex, Tails};
use super::settle::targets::sample;
use super::{Job, RunError};
use crate::api::StepVerdict;
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::count;
use crate::ledger::{Disturbed, Move, ReplayHistory, Settled};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How often the progress of sent messages is polled.
pub(super) const LOOK: Duration = Duration::from_millis(250);
/// The poll interval grows by this much per watched partition. Each partition costs the group coordinator one state read,
/// and it handles only a few thousand per second.
const POLL_INTERVAL_PER_PARTITION: Duration = Duration::from_millis(10);
/// The maximum number of finished steps listed in the status.
const STEPS: usize = 20;

/// How much of the settlement state has been written to the ledger.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    /// The ledger lists the batches below this number as settled.
    pub settled: u32,
    /// The ledger says that the group's offsets were invalidated.
    pub disturbed: bool,
}

/// A replay whose selection is frozen and whose messages are being sent.
pub(super) struct ActiveSteps {
    pub canary: Canary,
    /// Times the canary's deadlines and the rate limit.
    pub clock: Clock,
    /// The unsettled messages of the current step.
    pub watched: Watched,
    /// The unsettled messages of earlier steps.
    pub earlier: Watched,
    pub standing: Standing,
    pub earlier_standing: Standing,
    /// The offsets from the previous poll.
    pub before: Sample,
    pub tails: Tails,
    pub builder: SliceBuilder,
    /// For each target partition, a lower bound on the offset of any message that is still to be sent.
    pub ends: BTreeMap<TopicPartition, i64>,
    /// How many messages are covered by the recorded intent and not yet sent or skipped.
    pub intended: u64,
    /// The ledger number of the next batch.
    pub slices: u32,
    /// The settled batches, which the next owner does not have to check again.
    pub settled: Option<Settled>,
    pub told: Recorded,
    /// How many messages to send one per batch, to find the one that a broker rejected.
    pub careful: u64,
    /// A broker rejected one of these messages, so sending must stop. The targets' current limits may identify which one.
    pub suspects: Vec<Unsendable>,
    pub pacer: Pacer,
    steps: Vec<Step>,
    pub dropping: DropCheck,
    pub consumer_wait: ConsumerWait,
    /// Kafka could not be polled for a while, and that time does not count against the step's deadline.
    pub blind: bool,
    /// The previous poll was slow.
    pub was_slow: bool,
    /// The result and time of the previous poll.
    pub seen: Option<(Observation, Instant)>,
}

impl ActiveSteps {
    pub async fn begin(job: &Job) -> Result<Self, RunError> {
        let baseline = sample(job, &BTreeSet::new()).await?;
        let tails = match &job.settler {
            Some(settler) => {
                let mut topics = BTreeSet::new();
                if settler.group == job.group {
                    topics.insert(job.dead_letter_topic.clone());
                }
                if !baseline.group.dead_letter_topic.is_empty() {
                    topics.insert(baseline.group.dead_letter_topic.clone());
                }
                Tails::start(&job.place.admin, &settler.group, &topics).await?
            }
            None => Tails::from(&job.group, Vec::new()),
        };
        let remaining = Account::new(job.start.selected.clone(), job.start.skipped.clone()).remaining();
        let canary = Canary::new(job.policy, count(&remaining), job.settler.is_some());
        Self::with(job, canary, baseline, tails, remaining)
    }

    fn with(
        job: &Job,
        canary: Canary,
        before: Sample,
        tails: Tails,
        remaining: PartitionSets,
    ) -> Result<Self, RunError> {
        let builder = SliceBuilder::new(&job.place.settings, Letters::of(job, remaining));
        Ok(Self {
            canary,
            clock: Clock::start(),
            watched: Watched::default(),
            earlier: Watched::default(),
            standing: Standing::default(),
            earlier_standing: Standing::default(),
            before,
            tails,
            builder,
            ends: BTreeMap::new(),
            intended: 0,
            slices: 0,
            settled: None,
            told: Recorded::default(),
            careful: 0,
            suspects: Vec::new(),
            pacer: Pacer::default(),
            steps: Vec::new(),
            dropping: DropCheck::begin(),
            consumer_wait: job.consumer_wait,
            blind: false,
            was_slow: false,
            seen: None,
        })
    }

    /// Continues after a producer failure during which no other process owned the topic. `sent` holds the moves that committed
    /// despite the failure, and `left_out` counts the messages that became uncertain or were skipped.
    pub fn rejoin(&mut self, job: &Job, account: &Account, history: &ReplayHistory, sent: &[&Move], left_out: u64) {
        for (partition, offsets) in targets(sent.iter().copied()) {
            self.watched.add(partition, offsets);
        }
        let count = sent.iter().map(|moved| moved.letters.len()).sum();
        self.canary.record_slice(count, left_out, self.clock.now());
        self.intended = 0;
        self.told = Recorded::default();
        self.pacer.send_fewer();
        self.slices = next_slice(history).max(self.slices + 1);
        self.builder.restart(&job.place.settings, Letters::of(job, account.remaining()));
        self.seen = None;
    }

    pub fn pause(&self) -> Duration {
        let partitions = self.watched.partitions().chain(self.earlier.partitions()).count();
        LOOK.max(POLL_INTERVAL_PER_PARTITION * u32::try_from(partitions).unwrap_or(u32::MAX))
    }

    pub fn look_anew(&mut self) {
        self.seen = None;
    }

    pub fn look_away(&mut self) {
        self.blind = true;
    }

    /// Closes the current step, if any, because the replay ends before the canary has a verdict for it.
    pub fn end_open_step(&mut self, end: StepVerdict) {
        self.canary.cut_off(self.standing.settled, end);
        self.file_ended_step();
    }

    pub fn settled(&self) -> u64 {
        self.standing.settled + self.earlier_standing.settled
    }

    pub fn figures(&self) -> Figures {
        let settled = self.settled();
        let expired = self.standing.expired + self.earlier_standing.expired;
        Figures { settled, expired, step: self.canary.step().cloned(), steps: self.steps.clone() }
    }

    /// Returns `None` if the ledger lists sent messages that these steps never watched.
    pub fn outstanding(&self, account: &Account, index: &SentIndex) -> Option<Outstanding> {
        let mut all = self.earlier.clone();
        all.absorb(self.watched.clone());
        let causes = [&self.standing.cause, &self.earlier_standing.cause];
        let doubt = all.disturbance().or(causes.into_iter().find(|cause| cause.is_doubt()));
        if self.canary.sent() != count(&account.sent) {
            return None;
        }
        Some(Outstanding {
            unsettled: index.letters_at(all.open()),
            expired: index.letters_at(all.expired()),
            doubt: doubt.map(Cause::to_string),
            group_was_empty: all.standing().group_was_empty,
        })
    }

    /// Why the group's offsets no longer prove anything, and the latest step that this affects.
    fn disturbance(&self) -> Option<Disturbed> {
        let step = self.canary.step()?;
        if let Some(cause) = self.watched.disturbance() {
            return Some(Disturbed { step: step.number, cause: cause.to_string() });
        }
        let cause = self.earlier.disturbance()?;
        let last_finished = if step.end.is_some() { step.number } else { step.number.saturating_sub(1) };
        Some(Disturbed { step: last_finished, cause: cause.to_string() })
    }

    /// Returns the settlement state for the next intent and marks it as recorded.
    pub fn for_next_owner(&mut self) -> (Option<Settled>, Option<Disturbed>) {
        let settled = self.settled.clone();
        let disturbed = self.disturbance();
        let batches = settled.as_ref().map_or(0, |settled| settled.slices);
        self.told = Recorded { settled: batches, disturbed: disturbed.is_some() };
        (settled, disturbed)
    }

    /// If the step has just ended, adds it to the finished steps and its messages to those of earlier steps.
    pub fn file_ended_step(&mut self) {
        let Some(step) = self.canary.step().filter(|step| step.end.is_some()) else { return };
        if self.steps.last().is_some_and(|last| last.number >= step.number) {
            return;
        }
        self.steps.push(step.clone());
        self.consumer_wait.end_step();
        self.seen = None;
        let surplus = self.steps.len().saturating_sub(STEPS);
        self.steps.drain(..surplus);
        self.earlier.absorb(std::mem::take(&mut self.watched));
        let ended = std::mem::take(&mut self.standing);
        let earlier = &mut self.earlier_standing;
        earlier.settled += ended.settled;
        earlier.expired += ended.expired;
        earlier.pending += ended.pending;
        earlier.group_was_empty |= ended.group_was_empty;
        if ended.pending > 0 && !earlier.cause.is_doubt() {
            earlier.cause = ended.cause;
        }
    }
}
