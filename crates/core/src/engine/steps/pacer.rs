//! Applies the rules of [`crate::pace`] to a running replay, and reports the result. No I/O.
//!
//! The canary proposes each step, and the pacer may shrink, delay, divide or refuse it.

use super::timer::{Batches, StepTimer};
use crate::api::{PaceLimit, ReplayPace, StepVerdict, Time};
use crate::engine::Job;
use crate::engine::canary::{Canary, Step};
use crate::engine::settle::offsets::SettlingKind;
use crate::pace::budget::{GoodStep, PartialStep};
use crate::pace::fit::{Allowance, StepFit, StepTiming};
use crate::pace::guard::{FailureGuard, RunTotals, StepHealth};
use crate::past::tracker::RedeliveryTracker;
use crate::signed;
use crate::time::{Millis, now};
use jiff::Timestamp;
use std::sync::Arc;

/// A shorter step timeout asks to hear of a stuck consumer sooner, and not for smaller steps.
const MIN_TIMEOUT: Millis = 60_000;
/// A consumer that finishes a step within this time is not reported as the limit.
const NOTICEABLE_WAIT: Millis = 2000;
/// An automatic run adjusts its budget and gives way only between steps.
const MAX_FIRST_STEP_SECONDS: f64 = 30.0;

pub enum Admission {
    Begin {
        size: u64,
    },
    /// Says what the run waits for.
    Wait(&'static str),
    End,
}

#[derive(Clone, Copy)]
struct MeasuredStep {
    number: u32,
    batches: Batches,
    /// The timing of its last part.
    timing: StepTiming,
    latency: Option<Millis>,
    reporting_delay: Millis,
    last_send: Millis,
    /// The time from its last send to its verdict.
    settling: Millis,
}

#[derive(Clone, Copy)]
struct SlowStep {
    number: u32,
    timing: StepTiming,
}

/// The current part of a step. A step that is not divided has one part.
#[derive(Clone, Copy, Default)]
struct Part {
    size: u64,
    /// How many messages of the step had settled before it.
    settled_before: u64,
}

pub struct Pacer {
    /// `None` between steps, and for a step that this process did not watch throughout.
    pub timer: Option<StepTimer>,
    /// The current rate, and the user's limit for it, in messages per second.
    pub rate: f64,
    rate_limit: f64,
    fit: StepFit,
    part: Part,
    tracker: Arc<RedeliveryTracker>,
    guard: FailureGuard,
    last: Option<MeasuredStep>,
    slowest: Option<SlowStep>,
    /// Whether an unacknowledged transaction marker has held up a step.
    has_met_marker: bool,
    /// The size that the canary has earned, to which the steps return after a slow one.
    earned_size: u64,
    /// What has made the current step smaller than that, besides the rate.
    step_limit: Option<PaceLimit>,
}

impl Pacer {
    pub fn new(job: &Job) -> Self {
        let allowance = if job.settling_kind() == Some(SettlingKind::Share) {
            Allowance::Lock(job.policy.lock)
        } else {
            Allowance::Timeout(job.policy.step_timeout.max(MIN_TIMEOUT))
        };
        if job.start.automatic
            && let Some(policy) = &job.declared_queue.auto_replay
        {
            job.tracker
                .budget
                .lock()
                .begin_run(policy.delay.as_millis(), now());
        }
        Self {
            timer: None,
            rate: 1.0,
            rate_limit: 1.0,
            fit: StepFit::new(allowance),
            part: Part::default(),
            tracker: job.tracker.clone(),
            guard: FailureGuard::default(),
            last: None,
            slowest: None,
            has_met_marker: false,
            earned_size: 0,
            step_limit: None,
        }
    }

    /// Updates the rate. Returns why the rest of the current step should stay unsent, if it should.
    pub fn observe(
        &mut self,
        job: &Job,
        canary: &Canary,
        totals: RunTotals,
        rate_limit: u64,
    ) -> Option<&'static str> {
        self.rate_limit = rate_limit.max(1) as f64;
        if !job.start.automatic {
            self.rate = self.rate_limit;
            return None;
        }

        let live = job.tracker.traffic.latest(&job.declared_queue);
        let mut budget = job.tracker.budget.lock();
        if let Some(live) = live {
            budget.set_live_rate(live.per_second);
        }
        let has_risen = self.guard.observe(totals, live);
        if has_risen {
            budget.halve(self.rate_limit, now());
            self.change_rate(budget.rate(self.rate_limit), "live failures have risen");
        }
        self.rate = budget.rate(self.rate_limit);

        if self.guard.interrupts_step() {
            Some("failures are rising")
        } else if let Some(step) = self.partial_step(canary)
            && budget.is_already_behind(step)
        {
            Some("the consumer is falling behind")
        } else {
            None
        }
    }

    fn partial_step(&self, canary: &Canary) -> Option<PartialStep> {
        // Until a lock has passed, the wait for a marker looks like latency.
        if self.has_met_marker {
            return None;
        }
        let (step, timer) = canary.step().zip(self.timer.as_ref())?;
        Some(PartialStep {
            sent: step.sent,
            size: step.size,
            latency: timer.average_latency()?,
            reporting_delay: timer.reporting_delay,
            last_settling: self.last?.settling,
        })
    }

    /// Starts timing a step of `size` messages, and returns the size of its first part. That is one
    /// message until some owner has timed the consumer.
    pub fn begin_step(&mut self, job: &Job, size: u64) -> u64 {
        let can_be_timed = !job.policy.all_at_once && job.settling_group.is_some();
        let size = if !can_be_timed || self.max_size(job).is_some() {
            size
        } else if job.start.automatic {
            self.tracker.recent_fit.lock().size(now()).unwrap_or(1)
        } else {
            1
        };
        self.timer = Some(StepTimer::default());
        self.part = Part {
            size,
            settled_before: 0,
        };
        size
    }

    /// Learns from the part that has ended, and returns the size of the next.
    pub fn begin_part(&mut self, step: &Step) -> u64 {
        let size = match self.end_part(step) {
            Some(timing) => self.fit.max_size().unwrap_or(1).min(2 * timing.sent),
            None => self.part.size,
        };
        self.timer.get_or_insert_default().begin_part();
        self.part = Part {
            size,
            settled_before: step.settled,
        };
        size
    }

    /// The time that the next step or part gets beyond the step timeout.
    pub fn extra_time(&self) -> Millis {
        self.fit.extra_time()
    }

    /// Returns `None` if the part could not be timed.
    fn end_part(&mut self, step: &Step) -> Option<StepTiming> {
        let timer = self.timer.as_ref()?;
        self.has_met_marker |= timer.has_waited_for_marker();
        let timing = timer.timing()?;
        // A partly settled step has waited for a stuck message, which says nothing about the
        // others.
        if step.end != Some(StepVerdict::PartlySettled) {
            let settled = step.settled.saturating_sub(self.part.settled_before);
            let has_settled = 2 * settled > timing.sent;
            self.fit.add(timing, has_settled);
            let mut recent = self.tracker.recent_fit.lock();
            recent.update(&self.fit, has_settled, now());
        }
        if self
            .slowest
            .is_none_or(|slowest| slowest.timing.held < timing.held)
        {
            self.slowest = Some(SlowStep {
                number: step.number,
                timing,
            });
        }
        Some(timing)
    }

    pub fn end_step(&mut self, step: &Step, now: Millis) {
        let timing = self.end_part(step);
        let timer = self.timer.take().unwrap_or_default();
        let Some((timing, last_send)) = timing.zip(timer.last_send) else {
            return;
        };
        self.last = Some(MeasuredStep {
            number: step.number,
            batches: timer.step,
            timing,
            latency: timer.average_latency(),
            reporting_delay: timer.reporting_delay,
            last_send,
            settling: now - last_send,
        });
    }

    /// Decides on the step that the canary proposes.
    pub fn admit(&mut self, job: &Job, canary: &Canary, proposed: u64, now: Millis) -> Admission {
        let Some(previous) = canary.step() else {
            let max_size = if job.start.automatic {
                (self.rate * MAX_FIRST_STEP_SECONDS) as u64
            } else {
                u64::MAX
            };
            return Admission::Begin {
                size: proposed.min(max_size),
            };
        };
        let measured = self.last.filter(|last| last.number == previous.number);
        if job.start.automatic
            && measured.is_some_and(|step| self.is_consumer_draining(job, step, now))
        {
            return Admission::Wait("pausing while the consumer catches up");
        }

        let has_mostly_returned = 2 * previous.returned > previous.sent;
        let health = if job.start.automatic {
            self.guard.judge_step(has_mostly_returned, now)
        } else if has_mostly_returned {
            StepHealth::Returning
        } else {
            StepHealth::Good
        };

        self.step_limit = (health != StepHealth::Good).then_some(PaceLimit::Failures);
        self.earned_size = match health {
            StepHealth::Unknown => {
                return Admission::Wait("checking whether more of the live traffic fails");
            }
            StepHealth::Failing => return Admission::End,
            StepHealth::Returning => proposed.min(previous.size.div_ceil(2)),
            StepHealth::Good if previous.group_was_empty => proposed,
            StepHealth::Good if self.max_size(job).is_none() && previous.sent > 0 => {
                proposed.min(previous.size)
            }
            StepHealth::Good => proposed.max(self.earned_size),
        }
        .min(canary.remaining());

        if job.start.automatic
            && health == StepHealth::Good
            && !has_mostly_returned
            && let Some(step) = measured
        {
            self.adjust_budget(job, step, canary.remaining());
        }
        let size = self.fit_earned_size(job);
        if size < proposed && size != previous.size {
            tracing::info!(
                from = previous.size,
                to = size,
                limited_by = self.limit().cause(),
                "changing the step size"
            );
        }
        Admission::Begin { size }
    }

    fn is_consumer_draining(&self, job: &Job, step: MeasuredStep, now: Millis) -> bool {
        let Some(latency) = step.latency else {
            return false;
        };
        let budget = job.tracker.budget.lock();
        now < step.last_send + budget.drain_time(latency, step.reporting_delay, self.rate_limit)
    }

    /// Limits the earned size to what the consumers and the budget allow.
    fn fit_earned_size(&mut self, job: &Job) -> u64 {
        let size = self
            .earned_size
            .min(self.max_size(job).unwrap_or(u64::MAX))
            .max(1);
        if size < self.earned_size
            && self.fit.max_size() == Some(size)
            && self.is_consumer_slower(0)
        {
            self.step_limit = Some(match job.settling_kind() {
                Some(SettlingKind::Share) => PaceLimit::RecordLock,
                _ => PaceLimit::ConsumerSpeed,
            });
        }
        size
    }

    fn adjust_budget(&mut self, job: &Job, step: MeasuredStep, remaining: u64) {
        let mut budget = job.tracker.budget.lock();
        let reason = if !self.guard.is_raised() {
            let step = GoodStep {
                sent: step.batches.sent,
                latency: step.latency,
                reporting_delay: step.reporting_delay,
                sending: step.batches.sending,
                settling: step.settling,
                time_limit: self.fit.time_limit(),
                remaining,
            };
            budget.add_good_step(step, self.rate_limit, now())
        } else if budget.has_grown() {
            budget.halve(self.rate_limit, now());
            Some("live failures are still raised")
        } else {
            None
        };
        if let Some(reason) = reason {
            self.change_rate(budget.rate(self.rate_limit), reason);
        }
    }

    fn change_rate(&mut self, rate: f64, reason: &str) {
        if rate != self.rate {
            tracing::info!(
                reason,
                "changing the retry budget from {:.2} to {rate:.2} per second",
                self.rate
            );
            self.rate = rate;
        }
    }

    /// Returns `None` until some owner has timed a message.
    fn max_size(&self, job: &Job) -> Option<u64> {
        let inherited = || Some(job.prior_pace.as_ref()?.max_step_size?.unsigned_abs());
        let mut size = self
            .fit
            .max_size()
            .or_else(inherited)?
            .min(job.policy.max_step);
        if job.start.automatic {
            // The time that a slow consumer works must not earn it a larger step.
            let lag = self
                .last
                .map_or(0, |last| last.settling - self.fit.work(&last.timing));
            size = size.min(
                job.tracker
                    .budget
                    .lock()
                    .max_step_size(self.rate_limit, lag),
            );
        }
        Some(size.max(1))
    }

    /// Whether the last step took the consumers longer than its sending, by more than `margin`.
    fn is_consumer_slower(&self, margin: Millis) -> bool {
        self.last
            .is_some_and(|last| self.fit.work(&last.timing) > last.timing.sending + margin)
    }

    fn limit(&self) -> PaceLimit {
        match self.step_limit {
            Some(limit) => limit,
            None if self.rate < self.rate_limit => PaceLimit::RetryBudget,
            None if self.is_consumer_slower(NOTICEABLE_WAIT) => PaceLimit::ConsumerSpeed,
            None => PaceLimit::RateLimit,
        }
    }

    pub fn report(&self, job: &Job, canary: &Canary) -> ReplayPace {
        let slow_step = self
            .slowest
            .filter(|step| !job.policy.all_at_once && self.fit.has_outlasted_lock(&step.timing));
        let finish = self
            .finish_time(job, canary)
            .and_then(|at| Timestamp::from_second(at / 1000 + 1).ok());
        ReplayPace {
            limit: self.limit(),
            messages_per_second: self.rate.round() as i64,
            max_step_size: self.max_size(job).map(signed),
            finish_time: finish.map(Time),
            step_over_lock: slow_step
                .map(|step| step.number.cast_signed())
                .or_else(|| job.prior_pace.as_ref()?.step_over_lock),
            other_queue: None,
        }
    }

    /// Extrapolates the last step. Counting from the last send keeps the estimate, and with it the
    /// status, from changing while the replay waits.
    fn finish_time(&self, job: &Job, canary: &Canary) -> Option<Millis> {
        let (last, step) = self.last.zip(canary.step())?;
        let timer = self.timer.as_ref()?;
        // Nothing predicts which steps a marker will hold up.
        if self.has_met_marker || timer.has_waited_for_marker() {
            return None;
        }

        let work = self.fit.work(&last.timing);
        let max_size = self.max_size(job)?;
        let unsent = canary.remaining();

        let mut steps = 1;
        let mut left = unsent.saturating_sub(step.unsent_count());
        let mut size = step.size.max(1);
        while left > 0 && 2 * size < max_size {
            size *= 2;
            left = left.saturating_sub(size);
            steps += 1;
        }
        steps += left.div_ceil(max_size);

        let mut millis_per_send = 1000.0 / self.rate;
        if job.start.automatic {
            // A run has small batches, so a slow broker can keep it below its budget.
            millis_per_send =
                millis_per_send.max(last.timing.sending as f64 / last.timing.sent as f64);
        }
        let sending = millis_per_send * unsent as f64;
        let working = work as f64 * (unsent + step.sent) as f64 / last.timing.sent as f64;
        let waiting = steps as f64 * (last.settling - work) as f64;
        Some(timer.last_send.unwrap_or(step.started_at) + (sending + working + waiting) as Millis)
    }
}
