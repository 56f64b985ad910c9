//! Which dead letters a group's rewinds cover. A set of rewinds covers exactly those that one of
//! its members covers.
//!
//! A *rewind* moves a group's offsets back. Say that the group is reset to `orders-0@50`, while the
//! dead-letter topic ends at 20. That *covers* the dead letter `0@12` for `orders-0@70`, but
//! neither one for `orders-0@40`, nor `0@25`, which came later.

use crate::Position;
use crate::dead_letter::DeadLetterId;
use redrive_kafka::TopicId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An offset for each partition of the dead-letter topic.
type Ends = BTreeMap<i32, i64>;

/// The entry of format 3, which listed a group's rewinds under one key. It is only read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewinds {
    pub group: String,
    pub rewinds: Vec<Rewind>,
    pub at: i64,
}

/// The group's offsets moved back, or a consumer restarted below a record that had failed. It
/// covers the dead letters below `dead_letter_ends` whose records are at or above `offsets`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewind {
    /// The end offsets of the dead-letter topic before the rewind. A record that fails again
    /// appears after them.
    pub dead_letter_ends: Ends,
    /// The first offset that the group may receive again, by topic ID and partition.
    pub offsets: BTreeMap<TopicId, BTreeMap<i32, i64>>,
}

impl Rewind {
    pub fn insert(&mut self, id: TopicId, partition: i32, offset: i64) {
        let lowest = self
            .offsets
            .entry(id)
            .or_default()
            .entry(partition)
            .or_insert(offset);
        *lowest = offset.min(*lowest);
    }

    /// Returns the first offset that the group may receive again. A nil ID stands for any topic.
    pub fn first_offset(&self, id: TopicId, partition: i32) -> Option<i64> {
        let topics = self
            .offsets
            .iter()
            .filter(|(other, _)| id.is_nil() || id == **other);
        topics
            .filter_map(|(_, offsets)| offsets.get(&partition).copied())
            .min()
    }
}

/// The union of any number of rewinds, by source partition and topic ID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RewindSet(BTreeMap<i32, BTreeMap<TopicId, Steps>>);

/// From each source offset up to the next, the ends below which dead letters are covered. They rise
/// with the offset.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Steps(BTreeMap<i64, Arc<Ends>>);

impl RewindSet {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, rewind: &Rewind) {
        let ends = Arc::new(rewind.dead_letter_ends.clone());
        for (id, offsets) in &rewind.offsets {
            for (partition, first) in offsets {
                self.0
                    .entry(*partition)
                    .or_default()
                    .entry(*id)
                    .or_default()
                    .add(*first, &ends);
            }
        }
    }

    /// Whether the group went back over the record after this dead letter was written. A nil ID
    /// stands for any topic.
    pub fn covers(&self, record: Position<'_>, dead_letter: DeadLetterId) -> bool {
        self.reaching(record)
            .any(|(_, ends)| is_below(dead_letter, ends))
    }

    /// Returns the topics in which the group went back over the record, but only before this dead
    /// letter was written.
    pub fn preceding(
        &self,
        record: Position<'_>,
        dead_letter: DeadLetterId,
    ) -> impl Iterator<Item = TopicId> {
        self.reaching(record)
            .filter(move |(_, ends)| !is_below(dead_letter, ends))
            .map(|(id, _)| id)
    }

    /// Returns the rewinds that `other` needs in order to cover everything that this set does.
    pub fn missing_from(&self, other: &Self) -> Vec<Rewind> {
        let mut by_ends = BTreeMap::<&Ends, Rewind>::new();
        for (partition, topics) in &self.0 {
            for (id, steps) in topics {
                let known = other.0.get(partition).and_then(|topics| topics.get(id));
                for (first, ends) in &steps.0 {
                    if !known
                        .and_then(|known| known.at(*first))
                        .is_some_and(|known| includes(known, ends))
                    {
                        by_ends
                            .entry(ends)
                            .or_default()
                            .insert(*id, *partition, *first);
                    }
                }
            }
        }
        by_ends
            .into_iter()
            .map(|(ends, rewind)| Rewind {
                dead_letter_ends: ends.clone(),
                ..rewind
            })
            .collect()
    }

    /// Frees the rewinds that cover only deleted dead letters.
    pub fn forget_below(&mut self, log_starts: &Ends) {
        for steps in self.0.values_mut().flat_map(BTreeMap::values_mut) {
            steps.0.retain(|_, ends| !includes(log_starts, ends));
        }
    }

    fn reaching(&self, record: Position<'_>) -> impl Iterator<Item = (TopicId, &Ends)> {
        let topics = self.0.get(&record.partition).into_iter().flatten();
        let topics = topics.filter(move |(id, _)| record.id.is_nil() || record.id == **id);
        topics.filter_map(move |(id, steps)| Some((*id, steps.at(record.offset)?.as_ref())))
    }
}

impl Steps {
    fn at(&self, offset: i64) -> Option<&Arc<Ends>> {
        self.0.range(..=offset).next_back().map(|(_, ends)| ends)
    }

    fn add(&mut self, first: i64, ends: &Arc<Ends>) {
        let later = self.0.split_off(&first);
        self.push(first, ends);
        for (offset, ends) in later.iter() {
            self.push(*offset, ends);
        }
    }

    /// No step may lie above `offset`.
    fn push(&mut self, offset: i64, ends: &Arc<Ends>) {
        let mut highest = ends.clone();
        if let Some(previous) = self.at(offset) {
            if includes(previous, ends) {
                return;
            }
            for (partition, end) in previous
                .iter()
                .filter(|(partition, end)| ends.get(partition) < Some(end))
            {
                Arc::make_mut(&mut highest).insert(*partition, *end);
            }
        }
        self.0.insert(offset, highest);
    }
}

fn is_below(dead_letter: DeadLetterId, ends: &Ends) -> bool {
    ends.get(&dead_letter.partition)
        .is_some_and(|end| dead_letter.offset < *end)
}

fn includes(ends: &Ends, others: &Ends) -> bool {
    others
        .iter()
        .all(|(partition, end)| ends.get(partition) >= Some(end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Evidence, codec};
    use proptest::prelude::*;

    const ID: TopicId = TopicId::from_u128(1);

    fn rewind(first: i64, ends: [i64; 2]) -> Rewind {
        Rewind {
            dead_letter_ends: (0..).zip(ends).collect(),
            offsets: [(ID, [(0, first)].into())].into(),
        }
    }

    fn set_of<'a>(rewinds: impl IntoIterator<Item = &'a Rewind>) -> RewindSet {
        let mut set = RewindSet::default();
        rewinds.into_iter().for_each(|rewind| set.add(rewind));
        set
    }

    #[test]
    fn crash_loop_leaves_one_rewind() {
        let rewinds: Vec<_> = (1..100).map(|end| rewind(7, [end, 0])).collect();
        assert_eq!(
            set_of(&rewinds).missing_from(&RewindSet::default()),
            [rewind(7, [99, 0])]
        );
    }

    #[test]
    fn only_rewinds_over_deleted_dead_letters_are_freed() {
        let mut set = set_of(&[rewind(1, [5, 5]), rewind(2, [5, 6])]);
        set.forget_below(&[(0, 9), (1, 5)].into());
        assert_eq!(set, set_of(&[rewind(2, [5, 6])]));
    }

    #[test]
    fn entry_round_trips_and_has_its_own_key() {
        let [entry, other] =
            [0, 0].map(|at| Evidence::of_rewind("shop/billing", rewind(7, [1, 2]), at));
        let value = codec::encode(&entry);
        assert_eq!(
            codec::decode(entry.key(ID).as_bytes(), Some(&value)).unwrap(),
            entry
        );
        assert_ne!(entry.key(ID), other.key(ID));
    }

    proptest! {
        #[test]
        fn set_is_the_exact_union_in_any_order(drawn in prop::collection::vec((0..30i64, 0..4i64, 0..4i64), 0..60)) {
            let rewinds: Vec<_> = drawn.iter().map(|(first, a, b)| rewind(*first, [first + a, first + b])).collect();
            let set = set_of(&rewinds);
            prop_assert_eq!(&set, &set_of(rewinds.iter().rev()));

            let half = &rewinds[..rewinds.len() / 2];
            prop_assert_eq!(&set, &set_of(half.iter().chain(&set.missing_from(&set_of(half)))));

            for (source, offset) in (0..30).flat_map(|source| (source - 3..source + 4).map(move |at| (source, at))) {
                let record = Position { topic: "orders", id: ID, partition: 0, offset: source };
                let expected = drawn.iter().any(|(first, _, b)| *first <= source && offset < first + b);
                prop_assert_eq!(set.covers(record, DeadLetterId { partition: 1, offset }), expected);
            }
        }
    }
}
