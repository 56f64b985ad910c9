//! The steps of a running replay: what is kept of them, and the look at how their messages stand.

mod resume;
mod turn;

pub(super) use self::resume::{find_dropped, next_slice, tails_of};

use super::accounting::{Account, targets};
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

/// How often what was sent is looked at.
pub(super) const LOOK: Duration = Duration::from_millis(250);
/// As long for each partition that is looked at, if that is more: each costs the group's coordinator one read of its state, of
/// which it does some thousand in a second.
const LOOK_AT_PARTITION: Duration = Duration::from_millis(10);
/// A look that took longer than this says nothing of the time before: it does not count against the step's deadline.
const SLOW: Duration = Duration::from_secs(5);
/// Steps told in the status.
const STEPS: usize = 20;

/// What the ledger has of how the messages stand.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    /// Of the slices below this number, that they are settled.
    settled: u32,
    disturbed: bool,
}

/// A replay whose selection is frozen.
pub(super) struct ActiveSteps {
    pub canary: Canary,
    /// The canary's, and the pace's.
    pub clock: Clock,
    /// Messages of the open step.
    pub watched: Watched,
    /// Messages of earlier steps that are not settled yet.
    earlier: Watched,
    standing: Standing,
    earlier_standing: Standing,
    /// The last look.
    pub before: Sample,
    pub tails: Tails,
    pub builder: SliceBuilder,
    /// Below these offsets of the targets there is nothing that is still to be sent.
    pub ends: BTreeMap<TopicPartition, i64>,
    /// Messages whose intent is recorded and which are not dealt with yet.
    pub intended: u64,
    pub slices: u32,
    /// What the next owner need not look at again.
    pub settled: Option<Settled>,
    /// What of that the ledger has.
    pub told: Recorded,
    /// So many messages are to be sent one by one: a broker has refused one of them.
    pub careful: u64,
    /// One of these was refused, and nothing more is to be sent: what the targets take now may tell which.
    pub suspects: Vec<Unsendable>,
    pub pacer: Pacer,
    steps: Vec<Step>,
    dropping: DropCheck,
    consumer_wait: ConsumerWait,
    /// Kafka could not be looked at for some time, which does not count against the step's deadline.
    blind: bool,
    /// The last look took long.
    was_slow: bool,
    /// The last look, and when it was.
    seen: Option<(Observation, Instant)>,
}

impl ActiveSteps {
    pub async fn begin(job: &Job) -> Result<Self, RunError> {
        let base = sample(job, &BTreeSet::new()).await?;
        let tails = match &job.settler {
            Some(settler) => {
                let own = (settler.group == job.group).then(|| job.dead_letter_topic.clone());
                let named = Some(base.group.dead_letter_topic.clone()).filter(|topic| !topic.is_empty());
                let topics = own.into_iter().chain(named).collect();
                Tails::start(&job.place.admin, &settler.group, &topics).await?
            }
            None => Tails::from(&job.group, Vec::new()),
        };
        let wanted = Account::new(job.start.selected.clone(), job.start.skipped.clone()).remaining();
        let canary = Canary::new(job.policy, count(&wanted), job.settler.is_some());
        Self::with(job, canary, base, tails, wanted)
    }

    fn with(job: &Job, canary: Canary, before: Sample, tails: Tails, wanted: PartitionSets) -> Result<Self, RunError> {
        let builder = SliceBuilder::new(&job.place.settings, Letters::of(job, wanted));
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

    /// Takes up the thread after the producer failed, where nobody else was the owner meanwhile: `sent` is what turned out
    /// to be committed all the same, and `left_out` how many messages became uncertain or were skipped.
    pub fn rejoin(&mut self, job: &Job, account: &Account, history: &ReplayHistory, sent: &[&Move], left_out: u64) {
        targets(sent.iter().copied()).for_each(|(partition, offsets)| self.watched.add(partition, offsets));
        let count = sent.iter().map(|one| one.letters.len()).sum();
        self.canary.record_slice(count, left_out, self.clock.now());
        (self.intended, self.told) = (0, Recorded::default());
        self.pacer.send_fewer();
        self.slices = next_slice(history).max(self.slices + 1);
        self.builder.restart(&job.place.settings, Letters::of(job, account.remaining()));
        self.seen = None;
    }

    /// How long to wait for the next look.
    pub fn pause(&self) -> Duration {
        let partitions = self.watched.partitions().chain(self.earlier.partitions()).count();
        LOOK.max(LOOK_AT_PARTITION * u32::try_from(partitions).unwrap_or(u32::MAX))
    }

    pub fn look_anew(&mut self) {
        self.seen = None;
    }

    pub fn look_away(&mut self) {
        self.blind = true;
    }

    /// The replay ends here without an answer for its open step, if there is one.
    pub fn end_open_step(&mut self, end: StepVerdict) {
        self.canary.cut_off(self.standing.settled, end);
        self.file_ended_step();
    }

    pub fn settled(&self) -> u64 {
        self.standing.settled + self.earlier_standing.settled
    }

    pub fn figures(&self) -> Figures {
        let (now, earlier) = (&self.standing, &self.earlier_standing);
        let (settled, expired) = (self.settled(), now.expired + earlier.expired);
        Figures { settled, expired, step: self.canary.step().cloned(), steps: self.steps.clone() }
    }

    /// None where the ledger has told of messages that these steps have not seen.
    pub fn outstanding(&self, account: &Account, index: &SentIndex) -> Option<Outstanding> {
        let mut all = self.earlier.clone();
        all.absorb(self.watched.clone());
        let causes = [&self.standing.cause, &self.earlier_standing.cause];
        let doubt = all.disturbance().or(causes.into_iter().find(|cause| cause.is_doubt()));
        (self.canary.sent() == count(&account.sent)).then(|| Outstanding {
            unsettled: index.letters_at(all.open()),
            expired: index.letters_at(all.expired()),
            doubt: doubt.map(Cause::to_string),
            group_was_empty: all.standing().group_was_empty,
        })
    }

    /// The last look while it is fresh enough for sending on, else a new one.
    async fn see(&mut self, look: StepContext<'_>) -> Result<Observation, RunError> {
        let sending = matches!(self.canary.phase(), Phase::Sending);
        let fresh = self.seen.as_ref().filter(|(_, at)| sending && at.elapsed() < self.pause());
        let observation = match fresh {
            Some((observation, _)) => {
                Observation { dlq_ready: self.is_dlq_ready(look.requests), blind: false, ..observation.clone() }
            }
            None => self.look(look).await?,
        };
        Ok(observation)
    }

    /// Where nothing is open: what retention has taken of the dead letters since the last look is not missed.
    pub async fn skip_what_is_gone(&mut self, job: &Job) -> Result<(), RunError> {
        if self.watched.is_empty() && self.earlier.is_empty() {
            self.tails.go_on_at_what_is_left(&job.place.admin).await?;
        }
        Ok(())
    }

    /// Everything that is so now. First the offsets, then the dead-letter topics: a record leaves the lag only once its
    /// dead letter is written.
    pub async fn look(&mut self, look: StepContext<'_>) -> Result<Observation, RunError> {
        let StepContext { job, account, index, requests } = look;
        let began = Instant::now();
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
            // The group is done with these as well, but they are not what is meant by settled.
            for source in returned.iter().map(|one| &one.now.source) {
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
        let is_slow = began.elapsed() > SLOW;
        // Two in a row: they take no less here, and the deadline has to come some time.
        let was_away = !std::mem::replace(&mut self.was_slow, is_slow) && is_slow;
        let observation = Observation {
            returned: account.returned(),
            standing: self.standing.clone(),
            earlier: self.earlier_standing.clone(),
            dlq_ready: self.is_dlq_ready(requests),
            blind: std::mem::take(&mut self.blind) || was_away || self.consumer_wait.is_waiting(),
        };
        self.seen = Some((observation.clone(), Instant::now()));
        Ok(observation)
    }

    /// Whether all of the step is sent, and only a consumer is missing for it to settle.
    fn lacks_consumer(&self) -> bool {
        let is_sent = matches!(self.canary.phase(), Phase::Settling { .. });
        is_sent && self.before.group.empty && !self.standing.cause.is_doubt()
    }

    fn is_dlq_ready(&self, requests: Requests) -> bool {
        requests.dlq == DlqState::Ready && self.dropping.loss().is_none()
    }

    fn disturbance(&self) -> Option<Disturbed> {
        let step = self.canary.step()?;
        let before = if step.end.is_some() { step.number } else { step.number.saturating_sub(1) };
        let of = |watched: &Watched, step| Some(Disturbed { step, cause: watched.disturbance()?.to_string() });
        of(&self.watched, step.number).or_else(|| of(&self.earlier, before))
    }

    /// What is settled, and that, to be recorded now.
    pub fn for_next_owner(&mut self) -> (Option<Settled>, Option<Disturbed>) {
        let (settled, disturbed) = (self.settled.clone(), self.disturbance());
        let slices = settled.as_ref().map_or(0, |settled| settled.slices);
        self.told = Recorded { settled: slices, disturbed: disturbed.is_some() };
        (settled, disturbed)
    }

    /// Nothing that was sent is open, and nothing has come back.
    fn note_settled(&mut self, account: &Account) {
        let is_settled = self.watched.is_empty() && self.earlier.is_empty();
        if is_settled && self.slices > 0 && account.returned() == 0 && !self.has_expired() {
            self.settled = Some(Settled { slices: self.slices, tails: self.tails.read_until() });
        }
    }

    fn has_expired(&self) -> bool {
        self.standing.expired + self.earlier_standing.expired > 0
    }

    /// Moves a step that has just ended to the list, and its messages to those of earlier steps.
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
        let (ended, earlier) = (std::mem::take(&mut self.standing), &mut self.earlier_standing);
        earlier.settled += ended.settled;
        earlier.expired += ended.expired;
        earlier.pending += ended.pending;
        earlier.group_was_empty |= ended.group_was_empty;
        if ended.pending > 0 && !earlier.cause.is_doubt() {
            earlier.cause = ended.cause;
        }
    }
}

/// What a look needs of the run.
pub(super) struct StepContext<'a> {
    pub job: &'a Job,
    pub account: &'a mut Account,
    pub index: &'a SentIndex,
    pub requests: Requests,
}

pub(super) async fn sample(job: &Job, partitions: &BTreeSet<TopicPartition>) -> Result<Sample, WatchError> {
    sampler::sample(&job.place.admin, job.settler.as_ref(), partitions).await
}

/// A topic made anew inside a transaction commits without an error and loses the data.
pub(super) fn check_sample(job: &Job, sample: &Sample) -> Result<(), WatchError> {
    let other =
        sample.partitions.iter().find(|(partition, seen)| job.route.ids.get(&partition.topic) != Some(&seen.topic_id));
    match other {
        Some((partition, _)) => Err(WatchError::LoseTopic { topic: partition.topic.clone() }),
        None => Ok(()),
    }
}
