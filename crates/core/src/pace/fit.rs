//! Finds the largest step that one consumer can finish in time.

use crate::time::Millis;
use std::collections::VecDeque;

const KEPT_STEPS: usize = 8;
/// The slowest of this many steps sets the size, because the jobs of one may be quick by chance.
const SIZING_STEPS: usize = 3;
/// An earlier step counts only if the last is at most this many times as large, because the error
/// of its timing grows by the same factor.
const MAX_SIZE_RATIO: u64 = 4;
/// A step that was too quick to measure vouches for one that is this many times as large.
const MAX_GROWTH: f64 = 30.0;
/// A step is timed by polling, so it may have taken about two polls longer than it seemed.
const UNSEEN_WORK: Millis = 500;
/// After this time, a timing says too little about today's jobs.
const RECENT_MILLIS: Millis = 600_000;

/// The time that a consumer has for a step. A step is planned to take half of it.
#[derive(Clone, Copy, Debug)]
pub enum Allowance {
    /// One share consumer can acquire a whole step, and loses all of it when the lock expires.
    Lock(Millis),
    /// A consumer group's live traffic waits behind a step, which also must not time out.
    Timeout(Millis),
}

/// How long a step took.
#[derive(Clone, Copy, Debug, Default)]
pub struct StepTiming {
    pub sent: u64,
    pub sending: Millis,
    /// The time from the last send until the consumers had finished, without what they visibly
    /// spent on earlier records.
    pub held: Millis,
    /// How many consumers may have shared the work.
    pub consumers: f64,
}

#[derive(Debug)]
pub struct StepFit {
    allowance: Allowance,
    /// Newest first.
    steps: VecDeque<StepTiming>,
    /// The time that does not depend on a step's size.
    lag: Millis,
    is_lag_measured: bool,
    /// Whether a lone message has succeeded after the lock's time, as when its lock is renewed.
    may_renew: bool,
}

impl StepFit {
    pub fn new(allowance: Allowance) -> Self {
        Self {
            allowance,
            steps: VecDeque::new(),
            lag: 0,
            is_lag_measured: false,
            may_renew: false,
        }
    }

    /// Learns from a step that has sent something.
    pub fn add(&mut self, step: StepTiming, has_settled: bool) {
        let (Allowance::Lock(allowed) | Allowance::Timeout(allowed)) = self.allowance;
        self.steps.push_front(step);
        self.steps.truncate(KEPT_STEPS);

        // Too high a lag would make the steps too large, so every pair of steps has to agree.
        let pairs = self.steps.iter().flat_map(|small| {
            self.steps
                .iter()
                .filter_map(|large| constant_time(small, large))
        });
        let is_long_job = step.sent == 1 && step.held > allowed;
        self.may_renew |= is_long_job && has_settled;
        let estimate = if is_long_job {
            Some(step.held)
        } else {
            pairs.min()
        };
        // Expiring locks take the same time at any size too, so only a success can show a lag.
        if has_settled && let Some(estimate) = estimate {
            self.lag = estimate;
            self.is_lag_measured = true;
        }
        self.lag = self
            .steps
            .iter()
            .map(|step| step.held)
            .fold(self.lag, Millis::min);
    }

    /// The time that a step is planned to take at most.
    pub fn time_limit(&self) -> Millis {
        let (Allowance::Lock(allowed) | Allowance::Timeout(allowed)) = self.allowance;
        allowed / 2
    }

    /// The time that the consumers worked on the step after its last send.
    pub fn work(&self, step: &StepTiming) -> Millis {
        (step.held - self.lag).max(0)
    }

    pub fn has_outlasted_lock(&self, step: &StepTiming) -> bool {
        !self.may_renew && matches!(self.allowance, Allowance::Lock(lock) if self.work(step) > lock)
    }

    /// Returns `None` before the first step.
    pub fn max_size(&self) -> Option<u64> {
        let last = self.steps.front()?;
        // The rate may have risen since the earlier steps, so their time to send says nothing.
        let recent = self.steps.iter().take(SIZING_STEPS);
        let recent = recent
            .filter(|step| MAX_SIZE_RATIO * step.sent >= last.sent)
            .map(|step| {
                self.size_shown_by(&StepTiming {
                    sending: 0,
                    ..*step
                })
            });
        let size = recent
            .fold(self.size_shown_by(last), f64::min)
            .min(last.sent as f64 * self.max_growth(last));

        // Steps that stay at one size cannot show whether their time is lag, so one is made smaller,
        // and a lone message is followed by two. Under a lock that is too risky, because jobs of
        // varying length could pass for lag.
        let may_measure = matches!(self.allowance, Allowance::Timeout(_)) && !self.is_lag_measured;
        let is_limited = size < 2.0 * last.sent as f64 && last.held > last.sending;
        let comparable = (last.sent as f64 / last.consumers / 2.0).floor();
        let measures_lag = may_measure && is_limited && self.steps.len() > 1 && comparable >= 1.0;
        let size = if measures_lag {
            size.min(comparable)
        } else if may_measure && last.sent == 1 {
            size.max(2.0)
        } else {
            size
        };
        Some((size.round() as u64).max(1))
    }

    /// The time that the next step gets beyond its timeout, so that a slow consumer group does not
    /// time out on a step that is twice as large as the last.
    pub fn extra_time(&self) -> Millis {
        match (self.allowance, self.steps.front()) {
            (Allowance::Timeout(_), Some(last)) if last.held > self.time_limit() => last.held,
            _ => 0,
        }
    }

    /// Under a lock, a step grows only as far as it would fit if the polls had missed some work,
    /// because many members multiply that error. A step too quick to measure may always double.
    fn max_growth(&self, last: &StepTiming) -> f64 {
        if matches!(self.allowance, Allowance::Timeout(_)) {
            return MAX_GROWTH;
        }
        let size = self.size_shown_by(&StepTiming {
            held: last.held + UNSEEN_WORK,
            ..*last
        });
        let least = if self.work(last) == 0 { 2.0 } else { 1.0 };
        (size / last.sent as f64).clamp(least, MAX_GROWTH)
    }

    fn size_shown_by(&self, step: &StepTiming) -> f64 {
        let work = self.work(step) as f64;
        let needed = match self.allowance {
            Allowance::Lock(_) => f64::max(step.sending as f64 + work, work * step.consumers),
            Allowance::Timeout(_) => work,
        };
        step.sent as f64 * self.time_limit() as f64 / needed
    }
}

/// The size that fit a queue's consumer in its last replay, from which an automatic run may start.
#[derive(Debug, Default)]
pub struct RecentFit {
    size: Option<u64>,
    settled_at: Millis,
}

impl RecentFit {
    /// A message may fail much sooner than it would succeed, so failures can only lower the size.
    pub fn update(&mut self, fit: &StepFit, has_settled: bool, now: Millis) {
        if has_settled {
            self.size = fit.max_size();
            self.settled_at = now;
        } else {
            self.size = self.size.min(fit.max_size());
        }
    }

    pub fn size(&self, now: Millis) -> Option<u64> {
        if now - self.settled_at < RECENT_MILLIS {
            self.size
        } else {
            None
        }
    }
}

/// Extrapolates two steps to one without messages. One consumer may have done all of the small
/// step while the large one was shared, so that must have given each consumer clearly more.
fn constant_time(small: &StepTiming, large: &StepTiming) -> Option<Millis> {
    let (few, many) = (small.sent as f64, large.sent as f64 / large.consumers);
    if many < 2.0 * few {
        return None;
    }
    let per_message = (large.held - small.held) as f64 / (many - few);
    Some((small.held - (per_message * few) as Millis).max(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of 30 steps that at most double.
    fn sizes(job: Millis, lag: Millis, consumers: u64) -> Vec<u64> {
        let mut fit = StepFit::new(Allowance::Lock(30_000));
        let next = |&sent: &u64| {
            let held = lag + sent.div_ceil(consumers) as Millis * job;
            let consumers = consumers.min(sent) as f64;
            fit.add(
                StepTiming {
                    sent,
                    held,
                    consumers,
                    ..StepTiming::default()
                },
                true,
            );
            Some(fit.max_size()?.min(2 * sent).min(1000))
        };
        std::iter::successors(Some(10), next).take(30).collect()
    }

    #[test]
    fn one_consumer_can_finish_every_step() {
        for job in [50, 350, 1000, 2000] {
            for lag in [0, 3000, 20_000] {
                for consumers in [1, 3, 8, 50] {
                    let sizes = sizes(job, lag, consumers);
                    let fits = sizes.iter().all(|size| *size as Millis * job < 30_000);
                    assert!(
                        fits,
                        "{job} ms, lag {lag}, {consumers} consumers: {sizes:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn work_that_the_polls_may_have_missed_limits_growth() {
        for (sent, held, consumers, expected) in
            [(2, 0, 2.0, 10), (20, 0, 8.0, 40), (20, 266, 8.0, 20)]
        {
            let mut fit = StepFit::new(Allowance::Lock(10_000));
            let step = StepTiming {
                sent,
                sending: 0,
                held,
                consumers,
            };
            fit.add(step, true);
            assert_eq!(fit.max_size(), Some(expected), "{step:?}");
        }
    }

    /// Returns the fit after one consumer has finished steps of these sizes in these times.
    fn fit_after(steps: &[(u64, Millis)]) -> StepFit {
        let mut fit = StepFit::new(Allowance::Lock(30_000));
        for &(sent, held) in steps {
            let step = StepTiming {
                sent,
                sending: 0,
                held,
                consumers: 1.0,
            };
            fit.add(step, true);
        }
        fit
    }

    #[test]
    fn slow_poll_of_a_small_part_does_not_limit_large_steps() {
        let fit = fit_after(&[(4, 0), (3, 1500), (20, 0)]);
        assert_eq!(fit.max_size(), Some(600));
    }

    #[test]
    fn only_a_recent_success_vouches_for_a_size() {
        let (quick, slow) = (fit_after(&[(1, 0)]), fit_after(&[(1, 4000)]));
        let mut recent = RecentFit::default();
        recent.update(&quick, false, 0);
        assert_eq!(recent.size(0), None);
        recent.update(&quick, true, 0);
        assert_eq!(recent.size(0), Some(30));
        recent.update(&slow, false, 1000);
        assert_eq!(recent.size(1000), Some(3));
        assert_eq!(recent.size(RECENT_MILLIS), None);
    }

    #[test]
    fn two_messages_tell_the_lag_of_a_consumer_group_from_slow_jobs() {
        for (time_of_two, expected) in [(45_000, 60), (90_000, 1)] {
            let mut fit = StepFit::new(Allowance::Timeout(60_000));
            let step = |sent, held| StepTiming {
                sent,
                sending: 0,
                held,
                consumers: 1.0,
            };
            fit.add(step(1, 45_000), true);
            assert_eq!((fit.max_size(), fit.extra_time()), (Some(2), 45_000));
            fit.add(step(2, time_of_two), true);
            assert_eq!(fit.max_size(), Some(expected));
        }
    }

    #[test]
    fn lag_limits_nothing() {
        for lag in [0, 3000, 10_000, 20_000, 90_000] {
            assert_eq!(sizes(1, lag, 1).last(), Some(&1000), "lag {lag}");
        }
    }
}
