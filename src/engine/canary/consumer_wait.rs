//! How long a step waits for a group that has no member. Pure.
//!
//! The step is sent first: consumers that are scaled to zero come only once there is lag.

use crate::api::Canary;
use crate::runtime::Millis;

/// By default it waits for this many step time-outs.
const TIMEOUTS: Millis = 5;

#[derive(Clone, Copy, Debug)]
pub struct ConsumerWait {
    patience: Millis,
    /// Set when the open step first misses a consumer, so that one that comes and goes can't hold it for ever.
    until: Option<Millis>,
    is_waiting: bool,
}

impl ConsumerWait {
    pub fn of(canary: &Canary) -> Self {
        let by_default = TIMEOUTS * Millis::from(canary.step_timeout_seconds);
        let patience = canary.consumer_wait_seconds.map_or(by_default, Millis::from) * 1000;
        Self { patience, until: None, is_waiting: false }
    }

    pub fn note(&mut self, lacks_consumer: bool, now: Millis) {
        self.is_waiting = lacks_consumer && now < *self.until.get_or_insert(now + self.patience);
    }

    pub fn end_step(&mut self) {
        (self.until, self.is_waiting) = (None, false);
    }

    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub fn seconds(&self) -> i64 {
        self.patience / 1000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_waits_once_however_often_consumers_come_and_go() {
        let mut wait = ConsumerWait::of(&Canary::default());
        for (lacks, now, waits) in [(true, 0, true), (false, 9, false), (true, 299_999, true), (true, 300_000, false)] {
            wait.note(lacks, now);
            assert_eq!(wait.is_waiting(), waits, "at {now}");
        }
        wait.end_step();
        wait.note(true, 300_001);
        assert!(wait.is_waiting());
    }
}
