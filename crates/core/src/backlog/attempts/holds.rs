//! The messages that automatic replay leaves to a user because of a preview problem. Pure.
//!
//! A run's preview finds them, the queue's status remembers them, and later runs exclude them.
//! Every run checks its messages, so one that the status has no room for is still not sent.

use super::ranges_within;
use crate::api::Hold;
use crate::kafka::offset_set::PartitionSets;
use crate::signed;
use std::collections::BTreeMap;

/// Limits the ranges of all holds in a status.
const MAX_BYTES: usize = 32 << 10;

#[derive(Debug, Default)]
pub struct Holds {
    by_problem: BTreeMap<String, PartitionSets>,
    all: PartitionSets,
}

impl Holds {
    /// A message counts only under the first problem that holds it.
    pub fn add(&mut self, problem: &str, mut dead_letters: PartitionSets) {
        dead_letters.subtract(&self.all);
        if !dead_letters.is_empty() {
            self.all.add(&dead_letters);
            self.by_problem
                .entry(problem.into())
                .or_default()
                .add(&dead_letters);
        }
    }

    pub fn dead_letters(&self) -> &PartitionSets {
        &self.all
    }

    /// Whether these holds are certain to fit in a status.
    pub fn have_room(holds: &[Hold]) -> bool {
        let ranges = holds.iter().flat_map(|hold| &hold.offsets);
        ranges.map(|entry| entry.ranges.len() + 1).sum::<usize>() < MAX_BYTES
    }

    pub fn to_status(&self) -> Vec<Hold> {
        let mut holds = Vec::new();
        let mut bytes_left = MAX_BYTES;
        for (problem, dead_letters) in &self.by_problem {
            let offsets = ranges_within(dead_letters, bytes_left);
            bytes_left -= offsets
                .iter()
                .map(|entry| entry.ranges.len())
                .sum::<usize>();
            holds.push(Hold {
                problem: problem.clone(),
                messages: signed(dead_letters.count()),
                offsets,
            });
        }
        holds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_past_the_limit_are_all_counted() {
        let mut holds = Holds::default();
        holds.add(
            "Reopened",
            PartitionSets::from_pairs((0..20_000).map(|index| (0, 2 * index))),
        );
        let status = holds.to_status();
        assert_eq!(
            (status[0].messages, holds.dead_letters().count()),
            (20_000, 20_000)
        );
        assert!(status[0].offsets[0].ranges.len() <= MAX_BYTES);
    }
}
