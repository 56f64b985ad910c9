//! The records of a dead-letter topic that the open count leaves out, although they may stand for
//! failed messages. Pure.

use crate::kafka::Isolation;
use crate::kafka::LogRange;
use crate::time::Millis;
use std::collections::BTreeMap;

/// Any producer can make up owners. Those beyond this many are not counted.
const MAX_OWNERS: usize = 256;
/// Applications keep a transaction open for a moment with every dead letter, which is no cause for
/// a warning.
const LONG_TRANSACTION: Millis = 10_000;

/// The dead letters of other groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherOwners(BTreeMap<String, u64>);

impl OtherOwners {
    pub fn add(&mut self, owner: &str, count: u64) {
        if let Some(total) = self.0.get_mut(owner) {
            *total += count;
        } else if self.0.len() < MAX_OWNERS {
            self.0.insert(owner.into(), count);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        other
            .iter()
            .for_each(|(owner, count)| self.add(owner, count));
    }

    pub fn remove(&mut self, owner: &str) {
        self.0.remove(owner);
        self.0.remove(&format!("{owner:?}"));
    }

    /// A name from an application's header is in quotes. It may be payload data if the mapping is
    /// wrong.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(owner, count)| (owner.as_str(), *count))
    }

    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        self.0
            .keys()
            .map(|owner| owner.len() + size_of::<(String, u64)>())
            .sum()
    }
}

/// Counts the records from the first open transaction on, if the format hides those.
pub fn held_back(log: &BTreeMap<i32, LogRange>, isolation: Isolation) -> u64 {
    if isolation == Isolation::ReadUncommitted {
        return 0;
    }
    log.values()
        .map(|range| {
            (range.end - range.stable.max(range.start))
                .max(0)
                .unsigned_abs()
        })
        .sum()
}

/// When each open transaction was first seen, by partition and first offset.
#[derive(Default)]
pub struct OpenTransactions(BTreeMap<(i32, i64), Millis>);

impl OpenTransactions {
    /// Returns whether one has been open for long.
    pub fn observe(&mut self, log: &BTreeMap<i32, LogRange>, now: Millis) -> bool {
        let open = log
            .iter()
            .filter(|(_, range)| range.stable < range.end)
            .map(|(id, range)| (*id, range.stable));
        self.0 = open
            .map(|start| (start, self.0.get(&start).copied().unwrap_or(now)))
            .collect();
        self.0.values().any(|since| now - since >= LONG_TRANSACTION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_short_transactions_is_not_a_long_one() {
        let mut transactions = OpenTransactions::default();
        for (now, stable, is_long) in [
            (0, 1, false),
            (60_000, 3, false),
            (70_000, 3, true),
            (80_000, 9, false),
        ] {
            let log = BTreeMap::from([(
                0,
                LogRange {
                    start: 0,
                    end: 9,
                    stable,
                },
            )]);
            assert_eq!(transactions.observe(&log, now), is_long, "at {now}");
        }
    }
}
