//! Set operations on the offsets of several partitions.

use super::OffsetSet;
use crate::Span;
use std::collections::BTreeMap;

/// Offsets by partition.
pub type PartitionSets = BTreeMap<i32, OffsetSet>;

/// Builds the sets from `(partition, offset)` pairs.
pub fn from_pairs(offsets: impl IntoIterator<Item = (i32, i64)>) -> PartitionSets {
    let mut sets = PartitionSets::new();
    for (partition, offset) in offsets {
        sets.entry(partition).or_default().insert(offset);
    }
    sets
}

pub fn contains(sets: &PartitionSets, partition: i32, offset: i64) -> bool {
    sets.get(&partition).is_some_and(|set| set.contains(offset))
}

pub fn add(to: &mut PartitionSets, more: &PartitionSets) {
    for (partition, set) in more {
        to.entry(*partition).or_default().union_with(set);
    }
}

/// Also removes partitions that become empty.
pub fn subtract(from: &mut PartitionSets, removed: &PartitionSets) {
    for (partition, set) in removed {
        if let Some(remaining) = from.get_mut(partition) {
            remaining.subtract(set);
        }
    }
    from.retain(|_, remaining| !remaining.is_empty());
}

/// Returns the range from the first to the last offset of each partition.
pub fn spans(sets: &PartitionSets) -> Vec<Span> {
    let span = |(partition, set): (&i32, &OffsetSet)| {
        Some(Span { partition: *partition, from: set.first()?, until: set.last()? + 1 })
    };
    sets.iter().filter_map(span).collect()
}

pub fn count<P>(sets: &BTreeMap<P, OffsetSet>) -> u64 {
    sets.values().map(OffsetSet::len).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subtract_drops_empty_partitions() {
        let mut sets = from_pairs([(0, 5), (0, 6), (1, 5), (2, 1)]);
        subtract(&mut sets, &from_pairs([(0, 5), (1, 5), (3, 1)]));
        assert_eq!(sets, from_pairs([(0, 6), (2, 1)]));
        add(&mut sets, &from_pairs([(0, 6), (0, 7)]));
        assert_eq!((count(&sets), contains(&sets, 0, 7), contains(&sets, 1, 5)), (3, true, false));
    }
}
