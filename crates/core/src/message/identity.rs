//! A compact set of messages, in which several dead letters of one message count once. Pure.
//!
//! If it is unknown which topic of a name a dead letter comes from, two messages can have had its
//! coordinates. The fingerprints of their embedded payloads distinguish them.

use super::resolve::{Fingerprint, VALUE_PART};
use crate::ledger::{PartitionMap, Position, PositionSet};
use crate::message::Message;
use std::collections::HashSet;

#[derive(Clone, Debug, Default)]
pub struct MessageSet {
    positions: PositionSet,
    /// Holds one word per message, which combines its offset and its fingerprint.
    fingerprints: PartitionMap<HashSet<u64>>,
}

impl MessageSet {
    /// Returns whether the message is new.
    pub fn insert(&mut self, message: &Message) -> bool {
        let position = message.identity();
        match word(position, message.embedded.as_ref()) {
            Some(word) => self
                .fingerprints
                .get_or_default(position.partition())
                .insert(word),
            None => self.positions.insert(position),
        }
    }

    pub fn contains(&self, message: &Message) -> bool {
        let position = message.identity();
        match word(position, message.embedded.as_ref()) {
            Some(word) => self
                .fingerprints
                .get(position.partition())
                .is_some_and(|words| words.contains(&word)),
            None => self.positions.contains(position),
        }
    }

    /// The messages that their position identifies.
    pub fn positions(&self) -> &PositionSet {
        &self.positions
    }

    /// Whether any of the messages may be at one of these positions, in any topic of the same name.
    pub fn may_include(&self, positions: &PositionSet) -> bool {
        let mut partitions = self.fingerprints.iter();
        self.positions.may_overlap(positions)
            || partitions
                .any(|(at, _)| positions.of_any_id(at.topic, at.partition).next().is_some())
    }

    pub fn add(&mut self, other: &Self) {
        for (partition, offsets) in other.positions.iter() {
            self.positions.add(partition, offsets);
        }
        for (partition, words) in other.fingerprints.iter() {
            self.fingerprints.get_or_default(partition).extend(words);
        }
    }

    /// Returns the messages that are not at these positions.
    pub fn without(&self, positions: &PositionSet) -> Self {
        let mut rest = self.clone();
        for (partition, offsets) in positions
            .iter()
            .filter(|(partition, _)| self.positions.get(*partition).is_some())
        {
            rest.positions.get_or_default(partition).subtract(offsets);
        }
        rest
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        let words: usize = self
            .fingerprints
            .iter()
            .map(|(_, words)| words.capacity())
            .sum();
        self.positions.size() + words * (size_of::<u64>() + 1)
    }

    pub fn count(&self) -> u64 {
        self.count_without(&Self::default())
    }

    /// Counts the messages that are not in `other`.
    pub fn count_without(&self, other: &Self) -> u64 {
        let mut count = 0;
        for (partition, offsets) in self.positions.iter() {
            count += other
                .positions
                .get(partition)
                .map_or(offsets.len(), |others| offsets.len_without(others));
        }
        for (partition, words) in self.fingerprints.iter() {
            let others = other.fingerprints.get(partition);
            count += others.map_or(words.len(), |others| words.difference(others).count()) as u64;
        }
        count
    }
}

/// Returns `None` if the position alone identifies the message. The fingerprint is a strong
/// hash, so 64 bits of it make a collision unlikely even among hundreds of millions of messages.
fn word(position: Position<'_>, embedded: Option<&Fingerprint>) -> Option<u64> {
    if !position.id.is_nil() {
        return None;
    }
    let fingerprint = embedded?;
    Some(
        u64::from_le_bytes(std::array::from_fn(|index| {
            fingerprint[index] ^ fingerprint[VALUE_PART + index]
        })) ^ position.offset.cast_unsigned(),
    )
}
