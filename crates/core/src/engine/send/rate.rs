//! The rate limit: how many messages a batch may carry, and when the next batch may start. No I/O.

use crate::time::Millis;

/// A batch carries at most this many milliseconds' worth of messages at the requested rate.
const BATCH_MILLIS: u64 = 500;
/// The maximum number of messages in a batch, which bounds how many a crash can leave uncertain.
const MAX_BATCH_SIZE: u64 = 10_000;
/// A `messagesPerSecond` of this value or more means no limit.
const UNLIMITED: u64 = 1_000_000;
/// A batch that starts up to this late counts as on time, so that its reads and checks do not lower
/// the rate. A longer delay is not made up for, because that would be a burst.
const MAX_LATENESS: Millis = 50;

#[derive(Clone, Copy, Debug, Default)]
pub struct RateLimiter {
    last_started: Millis,
    last_sent: u64,
    /// A temporary cap on the batch size, set after a batch failed or was truncated.
    size_limit: Option<u64>,
}

impl RateLimiter {
    /// The number of messages that the next batch may carry.
    pub fn batch_size(&self, per_second: u64) -> u64 {
        Self::size_at_rate(per_second).min(self.size_limit.unwrap_or(MAX_BATCH_SIZE))
    }

    fn size_at_rate(per_second: u64) -> u64 {
        if per_second >= UNLIMITED {
            MAX_BATCH_SIZE
        } else {
            (per_second * BATCH_MILLIS / 1000).clamp(1, MAX_BATCH_SIZE)
        }
    }

    /// Caps the batch size after a batch was cut short or failed. Each later batch doubles the cap.
    pub fn limit_to(&mut self, size: u64) {
        self.size_limit = Some(size.max(1));
    }

    /// When the next batch may start. A changed rate applies to the current wait too.
    pub fn next_batch_at(&self, per_second: f64) -> Millis {
        if per_second >= UNLIMITED as f64 || self.last_sent == 0 {
            return self.last_started;
        }
        // After the rate is lowered, a large batch sent at the old rate must not cause a long wait.
        let sent = self.last_sent.min(Self::size_at_rate(per_second as u64));
        self.last_started + (1000.0 * sent as f64 / per_second).ceil() as Millis
    }

    pub fn record(&mut self, sent: u64, started: Millis, per_second: f64) {
        let due = self.next_batch_at(per_second);
        let is_on_time = self.last_sent > 0 && (0..=MAX_LATENESS).contains(&(started - due));
        self.last_started = if is_on_time { due } else { started };
        self.last_sent = sent;
        self.size_limit = self
            .size_limit
            .map(|size_limit| 2 * size_limit)
            .filter(|size_limit| *size_limit < MAX_BATCH_SIZE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_holds_half_a_second_of_messages() {
        let table = [
            (1, 1),
            (2, 1),
            (100, 50),
            (20_000, 10_000),
            (999_999, 10_000),
            (1_000_000, 10_000),
        ];
        for (rate, size) in table {
            assert_eq!(RateLimiter::size_at_rate(rate), size, "at {rate}/s");
        }
    }

    #[test]
    fn batches_shrink_after_failure_and_grow_after_success() {
        let mut limiter = RateLimiter::default();
        let mut sizes = vec![];
        for succeeds in [false, false, true, true, true] {
            let size = limiter.batch_size(100);
            sizes.push(size);
            if succeeds {
                limiter.record(size, 0, 100.0)
            } else {
                limiter.limit_to(size / 2)
            }
        }
        assert_eq!(sizes, [50, 25, 12, 24, 48]);
    }

    #[test]
    fn only_a_short_delay_is_made_up_for() {
        let mut limiter = RateLimiter::default();
        for (started, next) in [(20, 520), (550, 1020), (1070, 1520), (1571, 2071)] {
            limiter.record(50, started, 100.0);
            assert_eq!(limiter.next_batch_at(100.0), next, "started at {started}");
        }
    }

    #[test]
    fn rate_change_applies_immediately() {
        let mut limiter = RateLimiter::default();
        limiter.record(50, 1_000, 100.0);
        assert_eq!(limiter.next_batch_at(100.0), 1_500);
        assert_eq!(
            limiter.next_batch_at(10.0),
            1_500,
            "a batch sent at the old rate does not cause a five-second wait"
        );
        assert_eq!(limiter.next_batch_at(1_000_000.0), 1_000);
    }
}
