//! Exponential backoff for reconciles that fail repeatedly.

use backon::{BackoffBuilder, ExponentialBuilder};
use std::time::Duration;

const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Returns the delay after `failures` consecutive failures, counted from 1.
pub fn backoff(failures: u32) -> Duration {
    let delays =
        ExponentialBuilder::new().with_min_delay(MIN_DELAY).with_max_delay(MAX_DELAY).without_max_times().build();
    delays.take_while(|delay| *delay < MAX_DELAY).nth(failures.saturating_sub(1) as usize).unwrap_or(MAX_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_a_minute() {
        let waits: Vec<_> = (1..=8).map(|failures| backoff(failures).as_secs()).collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(backoff(u32::MAX), MAX_DELAY);
        // A ten-minute Kafka outage causes fewer than 20 retries, even if jitter shortens each delay by a tenth.
        let retries = (1..).scan(0, |waited, failures| {
            *waited += backoff(failures).as_millis() * 9 / 10;
            Some(*waited)
        });
        assert!(retries.take_while(|waited| *waited < 600_000).count() < 20);
    }
}
