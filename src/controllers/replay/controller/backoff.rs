//! Per-object exponential backoff for failed reconciles.

use crate::runtime::backoff;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Duration;

#[derive(Default)]
pub struct Backoff {
    /// Consecutive failures by UID.
    failures: Mutex<HashMap<String, u32>>,
}

impl Backoff {
    /// Records a failure and returns the delay before the next attempt.
    pub fn next_delay(&self, uid: &str) -> Duration {
        let mut failures = self.failures.lock();
        let count = failures.entry(uid.to_owned()).or_default();
        *count += 1;
        backoff(*count)
    }

    pub fn reset(&self, uid: &str) {
        self.failures.lock().remove(uid);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_is_per_object_and_resets_on_success() {
        let backoff = Backoff::default();
        let delays = ["a", "a", "a", "b"].map(|uid| backoff.next_delay(uid).as_secs());
        assert_eq!(delays, [1, 2, 4, 1]);
        backoff.reset("a");
        assert_eq!(backoff.next_delay("a").as_secs(), 1);
    }
}
