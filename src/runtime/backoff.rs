//! Exponential backoff for reconciles that fail repeatedly.

use super::NamespacedName;
use backon::{BackoffBuilder, ExponentialBuilder};
use kube::ResourceExt;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

const MIN_DELAY: Duration = Duration::from_secs(1);
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Returns the delay after `failures` consecutive failures, counted from 1.
pub fn backoff(failures: u32) -> Duration {
    let delays = ExponentialBuilder::new()
        .with_min_delay(MIN_DELAY)
        .with_max_delay(MAX_DELAY)
        .without_max_times()
        .build();
    delays
        .take_while(|delay| *delay < MAX_DELAY)
        .nth(failures.saturating_sub(1) as usize)
        .unwrap_or(MAX_DELAY)
}

/// The consecutive failures of each object that has any.
#[derive(Default)]
pub struct Backoff(Mutex<HashMap<NamespacedName, Failures>>);

#[derive(Default, Hash)]
struct Failures {
    uid: Option<String>,
    count: u32,
}

impl Backoff {
    /// Counts a failure and returns the delay before the next attempt. A recreated object starts
    /// over.
    pub fn next_delay(&self, object: &impl ResourceExt) -> Duration {
        let mut objects = self.0.lock();
        let failures = objects.entry(NamespacedName::of(object)).or_default();
        if failures.uid != object.uid() {
            *failures = Failures {
                uid: object.uid(),
                count: 0,
            };
        }
        failures.count = failures.count.saturating_add(1);
        // Shorten the delay by up to 10%, differently for each object, so that retries do not all
        // happen at once.
        let mut hasher = DefaultHasher::new();
        failures.hash(&mut hasher);
        let delay = backoff(failures.count);
        delay - delay * u32::try_from(hasher.finish() % 100).unwrap_or(0) / 1000
    }

    pub fn reset(&self, object: &impl ResourceExt) {
        self.forget(&object.namespace().unwrap_or_default(), &object.name_any());
    }

    pub fn forget(&self, namespace: &str, name: &str) {
        self.0.lock().remove(&NamespacedName::new(namespace, name));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{DLQReplay, DLQReplaySpec};

    #[test]
    fn backoff_is_per_object_and_starts_over() {
        let backoff = Backoff::default();
        let [mut a, b] =
            ["a", "b"].map(|name| DLQReplay::new(name, DLQReplaySpec::preview_of("orders")));
        assert_eq!(
            [&a, &a, &a, &b].map(|object| backoff.next_delay(object).as_secs_f32().ceil()),
            [1.0, 2.0, 4.0, 1.0]
        );
        backoff.reset(&b);
        assert!(backoff.next_delay(&b) <= MIN_DELAY);
        a.metadata.uid = Some("recreated".into());
        assert!(backoff.next_delay(&a) <= MIN_DELAY);
    }

    #[test]
    fn delay_doubles_up_to_a_minute() {
        let waits: Vec<_> = (1..=8)
            .map(|failures| backoff(failures).as_secs())
            .collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(backoff(u32::MAX), MAX_DELAY);
        // A ten-minute Kafka outage causes fewer than 20 retries, even if jitter shortens each
        // delay by a tenth.
        let retries = (1..).scan(0, |waited, failures| {
            *waited += backoff(failures).as_millis() * 9 / 10;
            Some(*waited)
        });
        assert!(retries.take_while(|waited| *waited < 600_000).count() < 20);
    }
}
