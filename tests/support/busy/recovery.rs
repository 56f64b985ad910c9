//! Works out what became of each order from the members' logs, without asking Redrive.

use super::traffic::{Iban, TrafficOrder};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::path::Path;

/// Returns the time on the clock that the logs use.
pub fn now_millis() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// A line in a member's log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Delivery {
    pub millis: i64,
    pub id: usize,
    pub partition: i32,
    pub offset: i64,
    pub replayed: bool,
    pub succeeded: bool,
}

impl Delivery {
    pub(super) fn read_log(log: &Path) -> Vec<Self> {
        let text = std::fs::read_to_string(log).expect("the member's log");
        // The member may be in the middle of a line.
        let lines = text
            .split_inclusive('\n')
            .filter(|line| line.ends_with('\n'));
        lines
            .map(|line| serde_json::from_str(line).expect("a delivery"))
            .collect()
    }
}

/// An order whose original record was delivered, and never succeeded.
#[derive(Debug)]
pub struct FailedOrder {
    pub id: usize,
    /// Oldest first.
    pub deliveries: Vec<Delivery>,
    /// When it was processed, or for poison, when it failed its last attempt.
    pub finished: Option<i64>,
    /// When it had failed, and no longer waited for an earlier order of its key.
    first_in_key: i64,
}

impl FailedOrder {
    pub fn wait_millis(&self) -> Option<i64> {
        Some(self.finished? - self.first_in_key)
    }

    /// Includes the time behind earlier orders of its key.
    pub fn total_wait_millis(&self) -> Option<i64> {
        Some(self.finished? - self.deliveries[0].millis)
    }
}

#[derive(Default)]
pub struct Recovery {
    /// The failures that are neither poison nor behind it.
    pub recoverable: Vec<FailedOrder>,
    /// The orders that failed while earlier poison of their key had attempts left.
    pub behind_poison: Vec<FailedOrder>,
    pub poison: Vec<FailedOrder>,
    /// The number of orders that no member has received.
    pub undelivered: usize,
    /// The orders that succeeded from more than one record, which only a replay can cause.
    pub duplicates: Vec<usize>,
    /// How often the same record succeeded again, as after a rebalance.
    pub redeliveries: usize,
}

impl Recovery {
    pub(super) fn new(
        orders: &[TrafficOrder],
        mut deliveries: Vec<Delivery>,
        max_attempts: usize,
    ) -> Self {
        deliveries.sort_by_key(|delivery| delivery.millis);
        let mut by_order: HashMap<usize, Vec<Delivery>> = HashMap::new();
        for delivery in deliveries {
            by_order.entry(delivery.id).or_default().push(delivery);
        }

        let mut recovery = Self::default();
        let mut keys: HashMap<u64, KeyHistory> = HashMap::new();
        for order in orders {
            let Some(deliveries) = by_order.remove(&order.id) else {
                recovery.undelivered += 1;
                continue;
            };
            recovery.count_repeats(order, &deliveries);
            if !deliveries
                .iter()
                .any(|delivery| delivery.succeeded && !delivery.replayed)
            {
                recovery.add_failure(
                    order,
                    deliveries,
                    keys.entry(order.customer).or_default(),
                    max_attempts,
                );
            }
        }
        recovery
    }

    fn count_repeats(&mut self, order: &TrafficOrder, deliveries: &[Delivery]) {
        let successes = deliveries.iter().filter(|delivery| delivery.succeeded);
        let records: HashSet<_> = successes
            .clone()
            .map(|delivery| (delivery.partition, delivery.offset))
            .collect();
        self.redeliveries += successes.count() - records.len();
        if records.len() > 1 {
            self.duplicates.push(order.id);
        }
    }

    fn add_failure(
        &mut self,
        order: &TrafficOrder,
        deliveries: Vec<Delivery>,
        key: &mut KeyHistory,
        max_attempts: usize,
    ) {
        let failed = deliveries[0].millis;
        let finished = if order.iban == Iban::Poison {
            attempt_time(&deliveries, max_attempts)
        } else {
            deliveries
                .iter()
                .find(|delivery| delivery.succeeded)
                .map(|delivery| delivery.millis)
        };
        let waited_for = key
            .finished
            .iter()
            .copied()
            .filter(|earlier| finished.is_some_and(|own| *earlier <= own));
        let failure = FailedOrder {
            id: order.id,
            deliveries,
            finished,
            first_in_key: waited_for.fold(failed, i64::max),
        };
        key.finished.extend(finished);

        if order.iban == Iban::Poison {
            key.poisoned_until = key.poisoned_until.max(finished.unwrap_or(i64::MAX));
            self.poison.push(failure);
        } else if failed < key.poisoned_until {
            self.behind_poison.push(failure);
        } else {
            self.recoverable.push(failure);
        }
    }

    /// Returns the recoverable failures that have not been processed.
    pub fn unprocessed(&self) -> impl Iterator<Item = &FailedOrder> {
        self.recoverable
            .iter()
            .filter(|failure| failure.finished.is_none())
    }

    /// Returns the number of orders that should still be processed.
    pub fn remaining(&self) -> usize {
        self.undelivered + self.unprocessed().count()
    }
}

/// The earlier failures of one key.
#[derive(Default)]
struct KeyHistory {
    finished: Vec<i64>,
    poisoned_until: i64,
}

/// Returns when a member first received this attempt, counting from 1.
fn attempt_time(deliveries: &[Delivery], attempt: usize) -> Option<i64> {
    let mut seen = HashSet::new();
    deliveries
        .iter()
        .filter(|delivery| delivery.replayed && seen.insert((delivery.partition, delivery.offset)))
        .nth(attempt - 1)
        .map(|delivery| delivery.millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(millis: i64, id: usize, offset: i64) -> Delivery {
        Delivery {
            millis,
            id,
            partition: 0,
            offset,
            replayed: offset != id as i64,
            succeeded: false,
        }
    }

    fn succeeded(millis: i64, id: usize, offset: i64) -> Delivery {
        Delivery {
            succeeded: true,
            ..failed(millis, id, offset)
        }
    }

    /// All orders have one key and one attempt.
    fn recovery(ibans: &[Iban], deliveries: impl Into<Vec<Delivery>>) -> Recovery {
        let orders: Vec<_> = ibans
            .iter()
            .enumerate()
            .map(|(id, &iban)| TrafficOrder {
                id,
                customer: 0,
                iban,
            })
            .collect();
        Recovery::new(&orders, deliveries.into(), 1)
    }

    #[test]
    fn only_a_second_record_is_a_duplicate() {
        let result = recovery(
            &[Iban::Valid; 3],
            [
                succeeded(1, 0, 0),
                succeeded(2, 0, 0),
                succeeded(3, 1, 1),
                succeeded(4, 1, 9),
            ],
        );
        assert_eq!(result.duplicates, [1]);
        assert_eq!((result.redeliveries, result.remaining()), (1, 1));
    }

    #[test]
    fn wait_excludes_the_time_behind_the_key() {
        let deliveries = [
            failed(1, 0, 0),
            failed(2, 1, 1),
            succeeded(61, 0, 8),
            succeeded(66, 1, 9),
        ];
        let result = recovery(&[Iban::Flaky; 2], deliveries);
        assert_eq!(
            result
                .recoverable
                .iter()
                .filter_map(FailedOrder::wait_millis)
                .collect::<Vec<_>>(),
            [60, 5]
        );
    }

    #[test]
    fn poison_excuses_its_key_until_its_last_attempt() {
        let deliveries = [
            failed(1, 0, 0),
            failed(2, 1, 1),
            failed(3, 0, 9),
            failed(4, 2, 2),
        ];
        let result = recovery(&[Iban::Poison, Iban::Flaky, Iban::Flaky], deliveries);
        assert_eq!(
            result
                .unprocessed()
                .map(|failure| failure.id)
                .collect::<Vec<_>>(),
            [2]
        );
    }
}
