//! Decides when a message is due for its next automatic attempt. Pure.

use super::{Failure, WaitingMessage};
use crate::api::AutoReplay;
use crate::time::Millis;

impl WaitingMessage<'_> {
    pub fn is_last_attempt(&self, policy: &AutoReplay) -> bool {
        self.failure.attempts + 1 >= policy.max_attempts
    }

    /// Returns when the message's backoff ends. Unless the group `is_healthy`, a last attempt waits
    /// for `maxDelay`. The time is a whole second, because a status holds nothing finer.
    pub fn due_at(&self, policy: &AutoReplay, is_healthy: bool, now: Millis) -> Millis {
        let failure = &self.failure;
        if failure.failed_at > now + Failure::MAX_CLOCK_SKEW {
            return now - now.rem_euclid(1000);
        }
        let backoff = if self.is_last_attempt(policy) && !is_healthy {
            policy.max_delay.as_millis()
        } else {
            self.remaining_backoff(policy)
        };
        // A message waits for at most half of the time until it expires. The other half is for the
        // run, and for the one before it.
        let until_deadline = failure
            .expires_at
            .map_or(Millis::MAX, |at| at.saturating_sub(failure.failed_at) / 2);
        let wait = backoff.min(until_deadline).max(policy.delay.as_millis());
        ((failure.failed_at + wait) / 1000 + 1) * 1000
    }

    /// The time behind other messages counts toward the backoffs, beginning with the first.
    fn remaining_backoff(&self, policy: &AutoReplay) -> Millis {
        let backoff = |attempts| policy.delay_after(attempts).as_millis();
        let attempts = self.failure.attempts;
        let used: Millis = (0..attempts).map(backoff).sum();
        backoff(attempts) - (self.time_behind_others() - used).max(0)
    }

    pub fn time_behind_others(&self) -> Millis {
        self.released_at
            .saturating_sub(self.failure.first_failed_at.max(0))
            .max(0)
    }
}
