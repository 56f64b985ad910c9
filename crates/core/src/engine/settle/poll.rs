//! Polls Kafka while a replay is sending, and updates which messages have settled, returned or
//! expired.

use super::offsets::{SettlingKind, UnsettledCause};
use super::returns::{ReturnPoll, SentIndex};
use super::sampler;
use super::targets::{check_sample, sample};
use crate::engine::accounting::Account;
use crate::engine::canary::{Observation, Phase};
use crate::engine::steps::ActiveSteps;
use crate::engine::{DlqState, Job, Requests, RunError};
use crate::ledger::Settled;
use crate::time::Millis;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// A poll that takes longer than this observed nothing in the meantime, so it does not count
/// against the step's deadline.
const SLOW_POLL: Duration = Duration::from_secs(5);

/// The parts of the run that a poll needs.
pub(in crate::engine) struct PollContext<'a> {
    pub job: &'a Job,
    pub account: &'a mut Account,
    pub index: &'a SentIndex,
    pub requests: Requests,
}

impl ActiveSteps {
    /// Polls Kafka, unless the step is still sending and the previous observation is recent enough
    /// to reuse.
    pub async fn observe(&mut self, context: PollContext<'_>) -> Result<Observation, RunError> {
        if matches!(self.canary.phase(), Phase::Sending)
            && let Some(cached) = self.recent_observation(context.job)
        {
            return Ok(Observation {
                dlq_ready: self.is_dlq_ready(context.requests),
                extends_deadline: false,
                ..cached.clone()
            });
        }
        self.poll(context).await
    }

    /// Reads the group's offsets first and the dead-letter topics second. A failed record leaves
    /// the lag only after its dead letter is written, so in this order a failure is never mistaken
    /// for a settled message.
    pub async fn poll(&mut self, context: PollContext<'_>) -> Result<Observation, RunError> {
        let PollContext {
            job,
            account,
            index,
            requests,
        } = context;
        let started = Instant::now();
        let partitions: BTreeSet<_> = self
            .watched
            .partitions()
            .chain(self.earlier.partitions())
            .cloned()
            .collect();
        if let Some(cause) = self
            .loss_detector
            .check(job, requests.dlq, &self.last_sample)
            .await?
        {
            self.watched.invalidate(cause.clone());
            self.earlier.invalidate(cause);
        }
        sampler::check_topics(&job.queue.admin, &job.topic_ids()).await?;
        if job.settling_group.is_some() && !partitions.is_empty() {
            let sample = sample(job, &partitions).await?;
            check_sample(job, &sample)?;

            self.grace_period
                .update(&sample, &[&self.watched, &self.earlier], self.clock.now());
            let poll = ReturnPoll {
                job,
                index,
                account,
                watched: vec![&mut self.watched, &mut self.earlier],
                grace_period: &self.grace_period,
                before: &self.last_sample,
                current: &sample,
            };
            self.taken_back.add(&self.returns.poll(poll).await?);
            let hold = self.grace_period.hold(self.returns.retrying());
            self.settlement = self.watched.judge_with(&self.last_sample, &sample, &hold);
            self.earlier_settlement = self.earlier.judge_with(&self.last_sample, &sample, &hold);
            let has_lost_members = sample.group.kind == SettlingKind::Application
                && self.watched.has_lost_members(&self.last_sample, &sample);
            if has_lost_members && !self.settlement.cause.invalidates_offsets() {
                self.settlement.cause = UnsettledCause::MembersLeft;
            }
            self.lag_meter
                .update(self.watched.unsettled(), &sample, self.clock.now());
            self.last_sample = sample;
            self.note_settled(job, account);
        }
        self.consumer_wait
            .update(self.lacks_consumer(), self.clock.now());
        let possible_markers = self.watched.possible_markers(&self.last_sample);
        self.marker_wait
            .update(&job.queue.settings, possible_markers, self.clock.now())
            .await;
        self.time_step(job);
        let is_slow = started.elapsed() > SLOW_POLL;
        // Only the first slow poll extends the deadline; otherwise a slow cluster would never time
        // out.
        let is_first_slow_poll = !std::mem::replace(&mut self.was_slow, is_slow) && is_slow;
        let observation = Observation {
            returned: account.returned(),
            returned_in_step: self.returned_in_step(account),
            current: self.settlement.clone(),
            earlier: self.earlier_settlement.clone(),
            dlq_ready: self.is_dlq_ready(requests),
            extends_deadline: std::mem::take(&mut self.missed_polls)
                || is_first_slow_poll
                || self.consumer_wait.is_waiting()
                || self.marker_wait.is_waiting()
                || self.waits_for_progress(job)
                || self.waits_for_retry()
                || (self.grace_period.is_running() && !self.settlement.cause.invalidates_offsets()),
        };
        self.last_observation = Some((observation.clone(), Instant::now()));
        Ok(observation)
    }

    fn time_step(&mut self, job: &Job) {
        let poll_interval = self.poll_interval(job).as_millis() as Millis;
        let commit_seconds = job.commit_rule().map_or(0, |rule| rule.interval_seconds);
        if let Some(timer) = &mut self.pacer.timer {
            timer.reporting_delay = poll_interval + 1000 * Millis::from(commit_seconds);
            timer.update(&self.watched, &self.last_sample, self.clock.now());
            if self.marker_wait.is_waiting() {
                timer.note_marker(job.policy.lock);
            }
        }
    }

    /// While no message is unsettled, dead letters that retention deleted since the last poll
    /// cannot be missed returns.
    pub async fn skip_deleted_dead_letters(&mut self, job: &Job) -> Result<(), RunError> {
        if self.watched.is_empty() && self.earlier.is_empty() {
            self.returns.skip_deleted(&job.queue.admin).await?;
        }
        Ok(())
    }

    /// Whether the sent messages only need a consumer in order to settle.
    fn lacks_consumer(&self) -> bool {
        let is_sent = matches!(self.canary.phase(), Phase::Settling { .. });
        is_sent && self.last_sample.group.empty && !self.settlement.cause.invalidates_offsets()
    }

    /// Nobody can give an automatic run a longer timeout, so it waits for as long as the group
    /// comes closer to its messages.
    fn waits_for_progress(&self, job: &Job) -> bool {
        job.start.automatic
            && self
                .lag_meter
                .has_progressed_since(self.clock.now() - job.policy.step_timeout)
    }

    /// The time that an application delays a retry does not count against the step's deadline.
    fn waits_for_retry(&self) -> bool {
        self.returns.is_retry_delayed() && !self.settlement.cause.invalidates_offsets()
    }

    fn is_dlq_ready(&self, requests: Requests) -> bool {
        requests.dlq == DlqState::Ready && self.loss_detector.loss().is_none()
    }

    fn returned_in_step(&self, account: &Account) -> u64 {
        let mut returned = account.returned_offsets().clone();
        returned.subtract(&self.before_step);
        returned.count()
    }

    /// Advances the settled checkpoint if every sent message has settled or returned. Without a
    /// tolerance a return ends the replay, so no checkpoint lists one, and the ledger stays
    /// readable for operators that know no tolerance.
    fn note_settled(&mut self, job: &Job, account: &Account) {
        let is_resolved =
            self.watched.is_empty() && self.earlier.is_empty() && !self.has_unconfirmed();
        let may_continue = account.returned() == 0 || !job.policy.max_returned.is_zero();
        if is_resolved && may_continue && self.next_batch > 0 {
            self.settled = Some(Settled {
                batches: self.next_batch,
                watch_starts: self.returns.positions(),
                returned: account.returned_offsets().clone(),
            });
        }
    }

    fn has_unconfirmed(&self) -> bool {
        [&self.settlement, &self.earlier_settlement]
            .iter()
            .any(|settlement| settlement.expired + settlement.skipped > 0)
    }
}
