//! The state of a replay that is sending: its canary steps, the messages it watches, and the next batch.

mod resume;
mod turn;

pub(super) use self::resume::{find_dropped, tails_of};

use super::accounting::{Account, next_slice, targets};
use super::canary::consumer_wait::ConsumerWait;
use super::canary::{Canary, Observation, Phase, Step};
use super::clock::Clock;
use super::counts::{Figures, Outstanding};
use super::send::batch::SliceBuilder;
use super::send::dead_letters::Letters;
use super::send::rate::Pacer;
use super::send::unsendable::Unsendable;
use super::settle::loss_detection::DropCheck;
use super::settle::offsets::{Cause, Sample, Standing, Watched};
use super::settle::returns::{SentIndex, Tails};
use super::settle::sampler::{self, WatchError};
use super::{DlqState, Job, Requests, RunError};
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
/// A poll that takes longer than this observed nothing in the meantime, so it does not count against the step's deadline.
const SLOW_POLL: Duration = Duration::from_secs(5);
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

    /// Polls Kafka, unless the step is still sending and the previous observation is recent enough to reuse.
    pub async fn see(&mut self, context: StepContext<'_>) -> Result<Observation, RunError> {
        if matches!(self.canary.phase(), Phase::Sending)
            && let Some((cached, polled_at)) = &self.seen
            && polled_at.elapsed() < self.pause()
        {
            return Ok(Observation { dlq_ready: self.is_dlq_ready(context.requests), blind: false, ..cached.clone() });
        }
        self.look(context).await
    }

    /// While no message is unsettled, dead letters that retention deleted since the last poll cannot be missed returns.
    pub async fn skip_what_is_gone(&mut self, job: &Job) -> Result<(), RunError> {
        if self.watched.is_empty() && self.earlier.is_empty() {
            self.tails.go_on_at_what_is_left(&job.place.admin).await?;
        }
        Ok(())
    }

    /// Reads the group's offsets first and the dead-letter topics second. A failed record leaves the lag only after its dead
    /// letter is written, so in this order a failure is never mistaken for a settled message.
    pub async fn look(&mut self, context: StepContext<'_>) -> Result<Observation, RunError> {
        let StepContext { job, account, index, requests } = context;
        let started = Instant::now();
        let partitions: BTreeSet<_> = self.watched.partitions().chain(self.earlier.partitions()).cloned().collect();
        if let Some(cause) = self.dropping.look(job, requests.dlq, &self.before).await? {
            self.watched.disturb(cause.clone());
            self.earlier.disturb(cause);
        }
        sampler::check_topics(&job.place.admin, &job.topics()).await?;
        if job.settler.is_some() && !partitions.is_empty() {
            let sample = sample(job, &partitions).await?;
            check_sample(job, &sample)?;
            self.tails.follow(&job.place.admin, &sample.group.dead_letter_topic).await?;
            let returned = self.tails.read(&job.place.admin, &job.place.settings, index, job.queue()).await?;
            // The group's offsets pass returned messages too, but those must not count as settled.
            for source in returned.iter().map(|message| &message.now.source) {
                self.watched.forget(source);
                self.earlier.forget(source);
            }
            account.add_returned(returned);
            self.standing = self.watched.judge(&self.before, &sample);
            self.earlier_standing = self.earlier.judge(&self.before, &sample);
            self.before = sample;
            self.note_settled(account);
        }
        self.consumer_wait.note(self.lacks_consumer(), self.clock.now());
        let is_slow = started.elapsed() > SLOW_POLL;
        // Only the first slow poll extends the deadline; otherwise a slow cluster would never time out.
        let extends_deadline = !std::mem::replace(&mut self.was_slow, is_slow) && is_slow;
        let observation = Observation {
            returned: account.returned(),
            standing: self.standing.clone(),
            earlier: self.earlier_standing.clone(),
            dlq_ready: self.is_dlq_ready(requests),
            blind: std::mem::take(&mut self.blind) || extends_deadline || self.consumer_wait.is_waiting(),
        };
        self.seen = Some((observation.clone(), Instant::now()));
        Ok(observation)
    }

    /// Whether the step is fully sent and only needs a consumer in order to settle.
    fn lacks_consumer(&self) -> bool {
        let is_sent = matches!(self.canary.phase(), Phase::Settling { .. });
        is_sent && self.before.group.empty && !self.standing.cause.is_doubt()
    }

    fn is_dlq_ready(&self, requests: Requests) -> bool {
        requests.dlq == DlqState::Ready && self.dropping.loss().is_none()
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

    /// Advances the settled checkpoint if every sent message has settled and none has returned or expired.
    fn note_settled(&mut self, account: &Account) {
        let is_settled = self.watched.is_empty() && self.earlier.is_empty();
        if is_settled && self.slices > 0 && account.returned() == 0 && !self.has_expired() {
            self.settled = Some(Settled { slices: self.slices, tails: self.tails.read_until() });
        }
    }

    fn has_expired(&self) -> bool {
        self.standing.expired + self.earlier_standing.expired > 0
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

/// The parts of the run that a poll needs.
pub(super) struct StepContext<'a> {
    pub job: &'a Job,
    pub account: &'a mut Account,
    pub index: &'a SentIndex,
    pub requests: Requests,
}

pub(super) async fn sample(job: &Job, partitions: &BTreeSet<TopicPartition>) -> Result<Sample, WatchError> {
    sampler::sample(&job.place.admin, job.settler.as_ref(), partitions).await
}

/// Fails if a target was recreated. A transaction commits without an error in that case, but its records are lost.
pub(super) fn check_sample(job: &Job, sample: &Sample) -> Result<(), WatchError> {
    for (partition, sampled) in &sample.partitions {
        if job.route.ids.get(&partition.topic) != Some(&sampled.topic_id) {
            return Err(WatchError::LoseTopic { topic: partition.topic.clone() });
        }
    }
    Ok(())
}
