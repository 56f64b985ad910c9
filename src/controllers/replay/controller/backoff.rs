//! How often the looks at each object failed in a row, and how long it is left alone for that.

use crate::runtime::backoff;
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashMap;
use std::time::Duration;

#[derive(Default)]
pub struct Backoff {
    /// Failures in a row, by uid.
    failures: Mutex<HashMap<String, u32>>,
}

impl Backoff {
    pub fn failed(&self, uid: &str) -> Duration {
        let mut failures = self.lock();
        let count = failures.entry(uid.to_owned()).or_default();
        *count += 1;
        backoff(*count)
    }

    pub fn succeeded(&self, uid: &str) {
        self.lock().remove(uid);
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, u32>> {
        self.failures.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_object_waits_for_its_own_failures_in_a_row() {
        let backoff = Backoff::default();
        let pauses = ["a", "a", "a", "b"].map(|uid| backoff.failed(uid).as_secs());
        assert_eq!(pauses, [1, 2, 4, 1]);
        backoff.succeeded("a");
        assert_eq!(backoff.failed("a").as_secs(), 1);
    }
}
