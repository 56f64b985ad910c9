//! The rate at which a queue retries. Like TCP's congestion window, it grows while all is well,
//! eases off when responses slow down, and halves when failures rise.

use crate::time::Millis;

/// The budget starts at this share of the live traffic.
const INITIAL_SHARE: f64 = 0.2;
const MIN_RATE: f64 = 1.0;
const GROWTH: f64 = 1.2;
/// This undoes two increases, so that the queue which the last one has built can drain.
const BACKOFF: f64 = 0.7;
/// Full growth would undo a backoff within two steps, and fill the queue again.
const GROWTH_AFTER_BACKOFF: f64 = 1.05;
const GROWTH_NEAR_COLLAPSE: f64 = 1.02;
/// Below this live rate there is almost no traffic to harm, so the budget doubles.
const IDLE_RATE: f64 = 0.1;
/// A step takes this long to send. That bounds what piles up if the rate is too high.
const STEP_MILLIS: Millis = 10_000;
/// A backlog that drains within this time is not worth the risk of a higher rate.
const SHORT_BACKLOG_SECONDS: f64 = 30.0;
/// A consumer is falling behind if its latency is this much higher than at its best, apart from
/// noise.
const TOLERATED_DELAY: Millis = 250;
/// The latency of a smaller step is mostly chance.
const MIN_MEASURED_MESSAGES: u64 = 5;
/// If this many steps at the lowest rate do not bring the latency back, the consumer itself has
/// become slower.
const MAX_SLOW_STEPS: u32 = 60;
/// Failures that rise within this time of an increase are taken for its effect.
const BLAME_MILLIS: Millis = 120_000;
/// A rate that has not been needed for this long says nothing about today's spare capacity.
const VALID_MILLIS: Millis = 600_000;

/// A step in which nothing went wrong.
#[derive(Clone, Copy, Debug)]
pub struct GoodStep {
    pub sent: u64,
    /// The average time from the send of a message until it was finished, if that is known.
    pub latency: Option<Millis>,
    /// The time by which the offsets that show the latency may trail the consumers.
    pub reporting_delay: Millis,
    /// The time from its first send to its last, and from then to its verdict.
    pub sending: Millis,
    pub settling: Millis,
    /// The longest that a step may take, which a short record lock limits.
    pub time_limit: Millis,
    /// The messages that the run has yet to send.
    pub remaining: u64,
}

/// A step that is still being sent.
#[derive(Clone, Copy, Debug)]
pub struct PartialStep {
    pub sent: u64,
    pub size: u64,
    /// The average latency of the sent messages so far.
    pub latency: Millis,
    pub reporting_delay: Millis,
    /// The time that the step before it took to settle.
    pub last_settling: Millis,
}

/// All rates are in messages per second.
#[derive(Debug, Default)]
pub struct RetryBudget {
    live_rate: Option<f64>,
    /// `None` while the budget follows the live rate.
    learned_rate: Option<f64>,
    /// A moving average of the latency, and the lowest that it has been. A comparison with the last
    /// step would let a queue grow little by little.
    average_latency: Option<Millis>,
    best_latency: Option<Millis>,
    slow_steps: u32,
    /// The rate at which the consumer last fell behind.
    backoff_rate: Option<f64>,
    collapse_rate: Option<f64>,
    increased_at: Option<Millis>,
    live_rate_at_increase: f64,
    needed_at: Millis,
}

impl RetryBudget {
    /// Forgets what is too old. `delay` is the usual time between two runs.
    pub fn begin_run(&mut self, delay: Millis, now: Millis) {
        if now - self.needed_at > VALID_MILLIS + delay {
            *self = Self::default();
        }
    }

    /// A rate that the consumer could spare at night says nothing about the morning, so the budget
    /// starts over once the live traffic has doubled since the last increase.
    pub fn set_live_rate(&mut self, rate: f64) {
        if self.has_grown() && rate > 2.0 * self.live_rate_at_increase + MIN_RATE {
            *self = Self {
                needed_at: self.needed_at,
                ..Self::default()
            };
        }
        self.live_rate = Some(rate);
    }

    /// `limit` is the user's rate limit, here and below.
    pub fn rate(&self, limit: f64) -> f64 {
        // The initial rate may already fill a queue, so the latency is first measured at half of
        // it.
        let share = if self.best_latency.is_some() {
            1.0
        } else {
            0.5
        };
        self.learned_rate
            .unwrap_or(share * self.initial_rate())
            .max(MIN_RATE)
            .min(limit)
    }

    fn initial_rate(&self) -> f64 {
        (self.live_rate.unwrap_or(0.0) * INITIAL_SHARE).max(MIN_RATE)
    }

    /// A group that needs long to settle a step gets larger ones, or it would hardly get any.
    pub fn max_step_size(&self, limit: f64, settling: Millis) -> u64 {
        (self.rate(limit) * STEP_MILLIS.max(settling) as f64 / 1000.0) as u64
    }

    /// Returns why the rate has changed, if it may have.
    pub fn add_good_step(
        &mut self,
        step: GoodStep,
        limit: f64,
        now: Millis,
    ) -> Option<&'static str> {
        let rate = self.rate(limit);
        let is_idle = self.live_rate.is_some_and(|rate| rate < IDLE_RATE);
        let has_backlog = is_idle || step.remaining as f64 > rate * SHORT_BACKLOG_SECONDS;
        if has_backlog {
            self.needed_at = now;
        }

        if step.sent >= MIN_MEASURED_MESSAGES
            && let Some(latency) = step.latency
            && self.is_falling_behind(latency, step.reporting_delay, rate)
        {
            self.backoff_rate = Some(rate);
            self.learned_rate = Some(rate * BACKOFF);
            return Some("the consumer is falling behind");
        }
        if self.rate(limit) > rate {
            return Some("the consumer's latency is known");
        }

        // A rate that the step did not keep up for long proves nothing, unless no step may be
        // longer.
        let full_step = STEP_MILLIS.min(step.time_limit);
        let planned = (1000.0 * step.sent as f64 / rate) as Millis;
        let was_the_limit = rate < limit
            && planned >= step.settling.min(full_step / 2)
            && step.sending <= 2 * planned;
        if !has_backlog || !was_the_limit {
            return None;
        }

        let is_near_backoff = self
            .backoff_rate
            .is_some_and(|backoff| rate < backoff * GROWTH);
        let growth = match self.collapse_rate {
            Some(collapse) if (collapse / 2.0..collapse * GROWTH).contains(&rate) => {
                GROWTH_NEAR_COLLAPSE
            }
            _ if is_idle => 2.0,
            _ if is_near_backoff => GROWTH_AFTER_BACKOFF,
            // Such steps are half as frequent, and leave a queue the time to drain.
            _ if step.settling >= STEP_MILLIS => GROWTH * GROWTH,
            _ => GROWTH,
        };
        self.learned_rate = Some((rate * growth).min(limit));
        self.increased_at = Some(now);
        self.live_rate_at_increase = self.live_rate.unwrap_or(0.0);
        Some("the consumer keeps up")
    }

    /// Whether the step will be too slow even if the rest of it has the best latency. The rest
    /// should then stay unsent, which relieves the consumer even at the lowest rate.
    pub fn is_already_behind(&self, step: PartialStep) -> bool {
        let Some(best) = self.best_latency else {
            return false;
        };
        // A group that needs long to settle a step gets its relief between steps.
        if step.sent < MIN_MEASURED_MESSAGES || step.last_settling >= STEP_MILLIS {
            return false;
        }

        let total_delay = (step.latency - best) * step.sent as Millis;
        total_delay > tolerated_delay(best, step.reporting_delay) * step.size as Millis
    }

    /// Returns how long to send nothing after a step with this latency, so that the consumer can
    /// work off its queue. A lower rate alone would leave the queue nearly full.
    ///
    /// Say that 10 live records and 1 retry arrive a second, and wait half a second too long. Then
    /// 5.5 records too many are queued, and the capacity that the retries took clears them in 5.5 s.
    pub fn drain_time(&self, latency: Millis, reporting_delay: Millis, limit: f64) -> Millis {
        let Some(best) = self.best_latency else {
            return 0;
        };
        let excess = latency - best - tolerated_delay(best, reporting_delay);
        let rate = self.rate(limit);
        let total_rate = rate + self.live_rate.unwrap_or(0.0);
        ((excess as f64 * total_rate / rate) as Millis).clamp(0, STEP_MILLIS)
    }

    /// Halves the rate, because live failures have risen.
    pub fn halve(&mut self, limit: f64, now: Millis) {
        let rate = self.rate(limit);
        if self
            .increased_at
            .take()
            .is_some_and(|at| now - at < BLAME_MILLIS)
        {
            self.collapse_rate = Some(rate);
        }
        self.learned_rate = Some(rate / 2.0);
        self.needed_at = now;
    }

    pub fn has_grown(&self) -> bool {
        self.learned_rate
            .is_some_and(|rate| rate > self.initial_rate())
    }

    fn is_falling_behind(&mut self, latency: Millis, reporting_delay: Millis, rate: f64) -> bool {
        let average = (latency + self.average_latency.unwrap_or(latency)) / 2;
        self.average_latency = Some(average);

        let best = self.best_latency.unwrap_or(average).min(average);
        let is_behind = latency > best + tolerated_delay(best, reporting_delay);

        self.slow_steps = if is_behind && rate <= MIN_RATE {
            self.slow_steps + 1
        } else {
            0
        };
        self.best_latency = Some(if self.slow_steps < MAX_SLOW_STEPS {
            best
        } else {
            average
        });
        is_behind
    }
}

fn tolerated_delay(best_latency: Millis, reporting_delay: Millis) -> Millis {
    // The latency varies with where a step falls between two commits or polls, and steps can keep
    // falling in the same place.
    let noise = best_latency / 5 + reporting_delay / 4;
    noise + TOLERATED_DELAY
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: f64 = 100.0;

    fn budget() -> RetryBudget {
        RetryBudget {
            live_rate: Some(50.0),
            best_latency: Some(0),
            ..RetryBudget::default()
        }
    }

    /// Returns the new rate, rounded to one decimal.
    fn step(budget: &mut RetryBudget, latency: Millis, remaining: u64) -> f64 {
        let sent = budget.max_step_size(LIMIT, 0);
        budget.add_good_step(
            GoodStep {
                sent,
                latency: Some(latency),
                reporting_delay: 0,
                sending: STEP_MILLIS,
                settling: latency,
                time_limit: STEP_MILLIS,
                remaining,
            },
            LIMIT,
            0,
        );
        (10.0 * budget.rate(LIMIT)).round() / 10.0
    }

    #[test]
    fn budget_grows_only_for_a_backlog_and_a_consumer_that_keeps_up() {
        let mut budget = budget();
        let steps = [(0, 100), (0, 9000), (0, 9000), (900, 9000)];
        assert_eq!(
            steps.map(|(latency, remaining)| step(&mut budget, latency, remaining)),
            [10.0, 12.0, 14.4, 10.1]
        );
    }

    #[test]
    fn budget_grows_slowly_until_it_is_well_past_a_backoff() {
        let mut budget = budget();
        assert_eq!(step(&mut budget, 900, 9000), 7.0);
        let rates: Vec<_> = (0..13).map(|_| step(&mut budget, 0, 9000)).collect();
        assert_eq!(rates[1], 7.7);
        assert_eq!(rates[10..], [12.0, 12.6, 15.1]);
    }

    #[test]
    fn short_step_earns_a_higher_rate_only_under_a_short_lock() {
        for (time_limit, expected) in [(15_000, 10.0), (2000, 12.0)] {
            let step = GoodStep {
                sent: 20,
                latency: Some(0),
                reporting_delay: 0,
                sending: 2000,
                settling: 3000,
                time_limit,
                remaining: 9000,
            };
            let mut budget = budget();
            budget.add_good_step(step, LIMIT, 0);
            assert_eq!(budget.rate(LIMIT), expected);
        }
    }

    #[test]
    fn step_ends_early_once_its_rest_cannot_make_up_for_the_delay() {
        let slow = PartialStep {
            sent: 5,
            size: 10,
            latency: 1000,
            reporting_delay: 0,
            last_settling: 0,
        };
        assert!(budget().is_already_behind(slow));

        for step in [
            PartialStep { size: 100, ..slow },
            PartialStep { sent: 4, ..slow },
            PartialStep {
                last_settling: STEP_MILLIS,
                ..slow
            },
        ] {
            assert!(!budget().is_already_behind(step), "{step:?}");
        }
    }

    #[test]
    fn consumer_that_is_behind_gets_time_to_drain() {
        // The 50 live records and 10 retries a second need six times the excess latency.
        for (latency, expected) in [(0, 0), (250, 0), (750, 3000), (60_000, STEP_MILLIS)] {
            assert_eq!(budget().drain_time(latency, 0, LIMIT), expected);
        }
    }

    #[test]
    fn only_a_collapse_after_an_increase_is_remembered() {
        for (at, expected) in [(1000, 6.1), (BLAME_MILLIS, 7.2)] {
            let mut budget = budget();
            step(&mut budget, 0, 9000);
            budget.halve(LIMIT, at);
            assert_eq!(step(&mut budget, 0, 9000), expected);
        }
    }

    #[test]
    fn rate_of_a_quiet_night_does_not_meet_the_morning() {
        let mut budget = budget();
        budget.set_live_rate(0.05);
        for _ in 0..7 {
            step(&mut budget, 0, 9000);
        }
        for (live_rate, expected) in [(1.0, LIMIT), (50.0, 5.0)] {
            budget.set_live_rate(live_rate);
            assert_eq!(budget.rate(LIMIT), expected);
        }
    }

    #[test]
    fn budget_carries_over_until_it_is_stale() {
        let mut budget = budget();
        step(&mut budget, 0, 9000);
        for (now, expected) in [(VALID_MILLIS, 12.0), (2 * VALID_MILLIS, 5.0)] {
            budget.begin_run(60_000, now);
            budget.set_live_rate(50.0);
            assert_eq!(budget.rate(LIMIT), expected);
        }
    }
}
