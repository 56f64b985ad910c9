//! Limits how long a step waits for a group that has no members. No I/O.
//!
//! The step is sent before the wait, because consumers that are scaled to zero start only once
//! there is lag.

use crate::api::Canary;
use crate::time::Millis;

/// The default wait, as a multiple of the step timeout.
const DEFAULT_STEP_TIMEOUTS: Millis = 5;

#[derive(Clone, Copy, Debug)]
pub struct ConsumerWait {
    timeout: Millis,
    /// Set when the step first lacks a consumer, so that a flapping consumer cannot delay the step
    /// forever.
    deadline: Option<Millis>,
    is_waiting: bool,
}

impl ConsumerWait {
    pub fn from_spec(canary: &Canary) -> Self {
        let default_seconds = DEFAULT_STEP_TIMEOUTS * Millis::from(canary.step_timeout_seconds);
        let timeout = canary
            .consumer_wait_seconds
            .map_or(default_seconds, Millis::from)
            * 1000;
        Self {
            timeout,
            deadline: None,
            is_waiting: false,
        }
    }

    pub fn update(&mut self, lacks_consumer: bool, now: Millis) {
        self.is_waiting = lacks_consumer && now < *self.deadline.get_or_insert(now + self.timeout);
    }

    pub fn end_step(&mut self) {
        self.deadline = None;
        self.is_waiting = false;
    }

    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub fn seconds(&self) -> i64 {
        self.timeout / 1000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_consumer_does_not_extend_the_wait() {
        let mut wait = ConsumerWait::from_spec(&Canary::default());
        for (lacks_consumer, now, is_waiting) in [
            (true, 0, true),
            (false, 9, false),
            (true, 299_999, true),
            (true, 300_000, false),
        ] {
            wait.update(lacks_consumer, now);
            assert_eq!(wait.is_waiting(), is_waiting, "at {now}");
        }
        wait.end_step();
        wait.update(true, 300_001);
        assert!(wait.is_waiting());
    }
}
