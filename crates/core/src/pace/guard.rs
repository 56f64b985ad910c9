//! Tells poison from a new outage while an automatic run sends.
//!
//! Returned messages show an outage within seconds, but poison returns too. Live traffic tells the
//! two apart, but takes longer to measure. So returns pause a run, and live traffic decides.

use crate::time::Millis;
use std::collections::VecDeque;

/// A burst is at least this many returns within the window, and more than half as many as were sent
/// in it.
const BURST_RETURNS: u64 = 3;
const BURST_WINDOW: Millis = 3000;
/// How much longer than usual a run waits for a measurement.
const MEASUREMENT_TIMEOUT: Millis = 60_000;

/// The latest measurement of a group's live traffic.
#[derive(Clone, Copy, Debug)]
pub struct LiveTraffic {
    pub per_second: f64,
    pub has_enough_records: bool,
    /// Whether most of it fails, or clearly more than usual.
    pub is_raised: bool,
    /// How long ago the newest work that it is certain to include was done.
    pub age: Millis,
    /// The part of that age that the group's commit interval and grace period explain.
    pub usual_age: Millis,
}

/// A run's totals at one time.
#[derive(Clone, Copy, Debug)]
pub struct RunTotals {
    pub at: Millis,
    pub sent: u64,
    pub returned: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepHealth {
    /// Few messages returned, or live traffic shows that they are poison.
    Good,
    /// Many returned, and there is too little live traffic to say why.
    Returning,
    /// Many returned, and the live traffic of that time has yet to be measured.
    Unknown,
    /// The run must end.
    Failing,
}

#[derive(Debug, Default)]
pub struct FailureGuard {
    live: Option<LiveTraffic>,
    has_risen: bool,
    window: VecDeque<RunTotals>,
    /// The latest burst of the current step.
    burst_at: Option<Millis>,
    /// Whether the last step's burst was poison, so that more of it is no surprise.
    expects_poison: bool,
}

impl FailureGuard {
    /// Returns whether live failures have just risen, for the first time in this run.
    pub fn observe(&mut self, totals: RunTotals, live: Option<LiveTraffic>) -> bool {
        while self
            .window
            .get(1)
            .is_some_and(|next| totals.at - next.at >= BURST_WINDOW)
        {
            self.window.pop_front();
        }
        if let Some((first, last)) = self.window.front().zip(self.window.back()) {
            let returned = totals.returned.saturating_sub(first.returned);
            if totals.returned > last.returned
                && returned >= BURST_RETURNS
                && 2 * returned > totals.sent - first.sent
            {
                self.burst_at = Some(totals.at);
            }
        }
        self.window.push_back(totals);

        let was_usual = self.live.is_some_and(|live| !live.is_raised);
        self.live = live;
        let is_new = was_usual && self.is_raised() && !self.has_risen;
        self.has_risen |= is_new;
        is_new
    }

    pub fn is_raised(&self) -> bool {
        self.live.is_some_and(|live| live.is_raised)
    }

    /// Whether the rest of the current step should stay unsent.
    pub fn interrupts_step(&self) -> bool {
        self.has_risen || (self.burst_at.is_some() && !self.expects_poison)
    }

    /// Judges the step that has ended. Call this again while the result is `Unknown`.
    pub fn judge_step(&mut self, has_mostly_returned: bool, now: Millis) -> StepHealth {
        if has_mostly_returned {
            self.burst_at.get_or_insert(now);
        }
        let health = match (
            self.burst_at,
            self.live.filter(|live| live.has_enough_records),
        ) {
            _ if self.has_risen => StepHealth::Failing,
            (None, _) => StepHealth::Good,
            (Some(_), None) => StepHealth::Returning,
            (Some(_), Some(live)) if live.is_raised => StepHealth::Failing,
            (Some(at), Some(live)) if now - live.age >= at => StepHealth::Good,
            (Some(at), Some(live)) if now - at > live.usual_age + MEASUREMENT_TIMEOUT => {
                StepHealth::Returning
            }
            _ => return StepHealth::Unknown,
        };
        self.expects_poison = self.burst_at.take().is_some() && health == StepHealth::Good;
        health
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_pause_a_run_and_live_traffic_decides() {
        let live = LiveTraffic {
            per_second: 10.0,
            has_enough_records: true,
            is_raised: false,
            age: 5000,
            usual_age: 0,
        };
        let totals = |at, sent| RunTotals {
            at,
            sent,
            returned: sent,
        };
        for (later, expected) in [
            (Some(live), StepHealth::Good),
            (
                Some(LiveTraffic {
                    is_raised: true,
                    ..live
                }),
                StepHealth::Failing,
            ),
            (None, StepHealth::Returning),
        ] {
            let mut guard = FailureGuard::default();
            guard.observe(totals(0, 0), Some(live));
            guard.observe(totals(2000, 4), Some(live));
            assert!(guard.interrupts_step());
            assert_eq!(guard.judge_step(false, 3000), StepHealth::Unknown);

            guard.observe(totals(8000, 4), later);
            assert_eq!(guard.judge_step(false, 8000), expected);
        }
    }
}
