//! Exponential backoff between attempts. It has no jitter, which keeps the simulation tests
//! deterministic.

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::time::Duration;
use tokio::time::sleep;

use super::deadline::{Deadline, MIN_ATTEMPT_TIME};

const DEFAULT_INITIAL_DELAY: Duration = Duration::from_millis(50);
const MAX_DELAY: Duration = Duration::from_secs(1);

/// Delays that double up to [`MAX_DELAY`].
#[derive(Debug)]
pub struct Backoff(ExponentialBackoff);

impl Default for Backoff {
    fn default() -> Self {
        Self::starting_at(DEFAULT_INITIAL_DELAY)
    }
}

impl Backoff {
    pub fn starting_at(delay: Duration) -> Self {
        Self(
            ExponentialBuilder::new()
                .with_min_delay(delay)
                .with_max_delay(MAX_DELAY)
                .without_max_times()
                .build(),
        )
    }

    /// Sleeps for the next delay. Returns false without sleeping if that would leave too little
    /// time for another attempt.
    pub async fn wait(&mut self, deadline: Deadline) -> bool {
        let delay = self.next_delay();
        if delay + MIN_ATTEMPT_TIME > deadline.remaining() {
            return false;
        }
        sleep(delay).await;
        true
    }

    /// Rounds to milliseconds, because backon multiplies in `f32` and tokio would round the stray
    /// nanoseconds up to a whole tick.
    fn next_delay(&mut self) -> Duration {
        let delay = self.0.next().unwrap_or(MAX_DELAY);
        Duration::from_millis((delay.as_secs_f64() * 1000.0).round() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_exactly_up_to_the_limit() {
        for initial in [Duration::from_millis(2), DEFAULT_INITIAL_DELAY] {
            let mut backoff = Backoff::starting_at(initial);
            for attempt in 0..20 {
                assert_eq!(
                    backoff.next_delay(),
                    MAX_DELAY.min(initial * (1 << attempt))
                );
            }
        }
    }
}
