//! Judges a scenario by what the consumer processed.

use super::service::{Fails, Service};
use crate::system::Millis;
use crate::world::World;
use std::collections::BTreeMap;

/// The first failure, and one for each of the default attempts.
const MAX_FAILURES: usize = 6;

#[derive(Debug, Default)]
pub struct ScenarioOutcome {
    pub recovered: usize,
    /// The recoverable messages that were not processed, and those of them whose key had poison
    /// before.
    pub left: usize,
    pub behind_poison: usize,
    pub poison: usize,
    pub parked: usize,
    pub duplicates: usize,
    /// The median wait for recovery, without the time behind an earlier message of the key.
    pub median_wait: Millis,
}

impl ScenarioOutcome {
    pub fn is_finished(&self) -> bool {
        self.left == 0 && self.parked == self.poison
    }
}

#[derive(Default)]
struct KeyProgress {
    has_poison: bool,
    free_at: Millis,
}

impl World<Service> {
    /// Judges the first `count` messages.
    pub fn outcome(&self, count: usize) -> ScenarioOutcome {
        let mut outcome = ScenarioOutcome::default();
        let mut keys = BTreeMap::<usize, KeyProgress>::new();
        let mut waits = Vec::new();
        for message in self.workload.messages[..count]
            .iter()
            .filter(|message| message.fails != Fails::Never || !message.failed_at.is_empty())
        {
            assert!(
                message.failed_at.len() <= MAX_FAILURES,
                "a message was sent more than maxAttempts times"
            );
            outcome.parked += usize::from(message.failed_at.len() == MAX_FAILURES);
            outcome.duplicates += usize::from(message.processed_as.len() > 1);

            let key = keys.entry(message.key).or_default();
            if message.fails == Fails::Always {
                outcome.poison += 1;
                key.has_poison = true;
            } else if let Some(at) = message.processed_at {
                waits.extend(
                    message
                        .failed_at
                        .first()
                        .map(|failed_at| at - key.free_at.min(at).max(*failed_at)),
                );
            } else {
                outcome.left += 1;
                outcome.behind_poison += usize::from(key.has_poison);
            }
            key.free_at = key.free_at.max(
                message
                    .processed_at
                    .or(message.failed_at.last().copied())
                    .unwrap_or(0),
            );
        }
        waits.sort_unstable();
        ScenarioOutcome {
            recovered: waits.len(),
            median_wait: waits.get(waits.len() / 2).copied().unwrap_or(0),
            ..outcome
        }
    }

    /// Every message so far must be processed once within this time.
    pub fn expect_drained(&mut self, timeout: Millis) {
        let count = self.workload.messages.len();
        assert!(self.outcome(count).left > 0, "nothing has failed");
        self.run_until("the queue is drained", timeout, |world| {
            world.outcome(count).left == 0
        });
        assert_eq!(
            (self.outcome(count).duplicates, self.status().parked),
            (0, 0)
        );
    }
}
