//! The offsets of several partitions of one topic.

use super::OffsetSet;
use crate::Span;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, btree_map};
use std::ops::Deref;

/// Offsets by partition. It can be read as a map, and the ledger and preview tokens serialize it as
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PartitionSets(BTreeMap<i32, OffsetSet>);

impl PartitionSets {
    pub fn new() -> Self {
        Self::default()
    }

    /// Builds the sets from `(partition, offset)` pairs.
    pub fn from_pairs(offsets: impl IntoIterator<Item = (i32, i64)>) -> Self {
        let mut sets = Self::new();
        for (partition, offset) in offsets {
            sets.insert(partition, offset);
        }
        sets
    }

    /// Whether no partition is listed. A listed partition can have no offsets.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of offsets in all partitions.
    pub fn count(&self) -> u64 {
        self.0.values().map(OffsetSet::len).sum()
    }

    pub fn contains(&self, partition: i32, offset: i64) -> bool {
        self.0
            .get(&partition)
            .is_some_and(|set| set.contains(offset))
    }

    /// Returns the range from the first to the last offset of each partition.
    pub fn spans(&self) -> Vec<Span> {
        let mut spans = Vec::new();
        for (&partition, set) in &self.0 {
            if let (Some(first), Some(last)) = (set.first(), set.last()) {
                spans.push(Span {
                    partition,
                    from: first,
                    until: last + 1,
                });
            }
        }
        spans
    }

    /// Returns one span for each run of consecutive offsets, or [`Self::spans`] if there are more
    /// than `limit`.
    pub fn runs_or_spans(&self, limit: usize) -> Vec<Span> {
        let runs = self.0.iter().flat_map(|(&partition, set)| {
            set.ranges().map(move |range| Span {
                partition,
                from: *range.start(),
                until: range.end() + 1,
            })
        });
        let runs: Vec<_> = runs.take(limit + 1).collect();
        if runs.len() <= limit {
            runs
        } else {
            self.spans()
        }
    }

    /// Lists the partition if it is missing.
    pub fn partition_mut(&mut self, partition: i32) -> &mut OffsetSet {
        self.0.entry(partition).or_default()
    }

    /// Returns whether the offset is new.
    pub fn insert(&mut self, partition: i32, offset: i64) -> bool {
        self.partition_mut(partition).insert(offset)
    }

    /// Returns whether the offset was present. Also removes its partition if that becomes empty.
    pub fn remove(&mut self, partition: i32, offset: i64) -> bool {
        let Some(set) = self.0.get_mut(&partition) else {
            return false;
        };
        let was_present = set.remove(offset);
        if set.is_empty() {
            self.0.remove(&partition);
        }
        was_present
    }

    pub fn add(&mut self, more: &Self) {
        for (partition, set) in more {
            self.partition_mut(*partition).union_with(set);
        }
    }

    /// Also removes partitions that become empty.
    pub fn subtract(&mut self, removed: &Self) {
        for (partition, set) in removed {
            if let Some(remaining) = self.0.get_mut(partition) {
                remaining.subtract(set);
            }
        }
        self.remove_empty_partitions();
    }

    /// Omits the partitions that share no offset.
    pub fn intersection(&self, other: &Self) -> Self {
        let shared = self.iter().filter_map(|(partition, set)| {
            Some((*partition, set.intersection(other.get(partition)?)))
        });
        shared.filter(|(_, set)| !set.is_empty()).collect()
    }

    pub fn remove_empty_partitions(&mut self) {
        self.0.retain(|_, set| !set.is_empty());
    }
}

impl Deref for PartitionSets {
    type Target = BTreeMap<i32, OffsetSet>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<const N: usize> From<[(i32, OffsetSet); N]> for PartitionSets {
    fn from(sets: [(i32, OffsetSet); N]) -> Self {
        Self(sets.into())
    }
}

impl FromIterator<(i32, OffsetSet)> for PartitionSets {
    fn from_iter<I: IntoIterator<Item = (i32, OffsetSet)>>(sets: I) -> Self {
        Self(sets.into_iter().collect())
    }
}

impl<'a> IntoIterator for &'a PartitionSets {
    type Item = (&'a i32, &'a OffsetSet);
    type IntoIter = btree_map::Iter<'a, i32, OffsetSet>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl<'a> IntoIterator for &'a mut PartitionSets {
    type Item = (&'a i32, &'a mut OffsetSet);
    type IntoIter = btree_map::IterMut<'a, i32, OffsetSet>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter_mut()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subtract_drops_empty_partitions() {
        let mut sets = PartitionSets::from_pairs([(0, 5), (0, 6), (1, 5), (2, 1)]);
        sets.subtract(&PartitionSets::from_pairs([(0, 5), (1, 5), (3, 1)]));
        assert_eq!(sets, PartitionSets::from_pairs([(0, 6), (2, 1)]));
        sets.add(&PartitionSets::from_pairs([(0, 6), (0, 7)]));
        assert_eq!(
            (sets.count(), sets.contains(0, 7), sets.contains(1, 5)),
            (3, true, false)
        );
        assert_eq!(
            [sets.remove(2, 1), sets.remove(2, 1), sets.contains_key(&2)],
            [true, false, false]
        );
    }

    #[test]
    fn serialized_form_is_a_map_by_partition() {
        let sets = PartitionSets::from_pairs([(0, 5), (0, 6), (12, 1)]);
        let json = serde_json::to_string(&sets).expect("JSON");
        // The ledger stores this text. Each value is a 64-bit Roaring bitmap in its portable
        // format.
        assert_eq!(
            json,
            r#"{"0":"AQAAAAAAAAAAAAAAOjAAAAEAAAAAAAEAEAAAAAUABgA=","12":"AQAAAAAAAAAAAAAAOjAAAAEAAAAAAAAAEAAAAAEA"}"#
        );
        assert_eq!(
            serde_json::from_str::<PartitionSets>(&json).expect("the sets"),
            sets
        );
    }
}
