//! How long something is left alone after failures in a row: twice as long each time, up to a minute.

use std::time::Duration;

const FIRST: Duration = Duration::from_secs(1);
const LAST: Duration = Duration::from_secs(60);

/// `failures` is 1 after the first one.
pub fn backoff(failures: u32) -> Duration {
    FIRST.saturating_mul(2u32.saturating_pow(failures.saturating_sub(1))).min(LAST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_waited_out_longer_and_longer() {
        let waits: Vec<_> = (1..=8).map(|failures| backoff(failures).as_secs()).collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(backoff(u32::MAX), LAST);
        // Ten minutes without Kafka are at most 20 looks, also where a tenth is taken off.
        let looks = (1..).scan(0, |waited, failures| {
            *waited += backoff(failures).as_millis() * 9 / 10;
            Some(*waited)
        });
        assert!(looks.take_while(|waited| *waited < 600_000).count() < 20);
    }
}
