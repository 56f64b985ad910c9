//! A *truncation* removes the newest dead letters of a partition, as an unclean election does. New
//! ones then take their offsets.
//!
//! Say that a replay sent `0@12`, and the partition is later cut back to offset 10. The next `0@12`
//! is another dead letter, about which that replay says nothing. The message that was sent stays
//! closed, because the ledger also has its origin.

use crate::dead_letter::DeadLetterId;
use redrive_kafka::offset_set::PartitionSets;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Truncation {
    pub partition: i32,
    /// The first offset that was removed.
    pub from: i64,
    /// When Redrive found it. Later replays have seen only the new dead letters.
    pub found_at: i64,
    /// The partition's leader epoch at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_epoch: Option<i32>,
}

impl Truncation {
    /// Removes the dead letters that are gone.
    pub(crate) fn cut(&self, dead_letters: &mut PartitionSets) {
        if let Some(offsets) = dead_letters.get(&self.partition) {
            *dead_letters.partition_mut(self.partition) = offsets.within(0, self.from);
        }
    }

    /// Moves an end offset from before the truncation back to where the new dead letters begin.
    pub(crate) fn lower(&self, ends: &mut BTreeMap<i32, i64>) {
        if let Some(end) = ends.get_mut(&self.partition) {
            *end = self.from.min(*end);
        }
    }
}

/// All truncations of one dead-letter topic. Each lookup takes the time at which a replay started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Truncations(pub(crate) Vec<Truncation>);

impl Truncations {
    pub fn iter(&self) -> impl Iterator<Item = &Truncation> {
        self.0.iter()
    }

    pub(crate) fn since(&self, started_at: i64) -> impl Iterator<Item = &Truncation> {
        self.iter()
            .filter(move |truncation| truncation.found_at > started_at)
    }

    /// Returns the offset from which the partition no longer has what the replay saw.
    pub(crate) fn first_removed(&self, started_at: i64, partition: i32) -> Option<i64> {
        self.since(started_at)
            .filter(|truncation| truncation.partition == partition)
            .map(|truncation| truncation.from)
            .min()
    }

    pub(crate) fn has_removed(&self, started_at: i64, id: DeadLetterId) -> bool {
        self.first_removed(started_at, id.partition)
            .is_some_and(|first| id.offset >= first)
    }

    /// Returns those of the offsets that still hold the dead letters that the replay saw.
    pub fn surviving(&self, started_at: i64, mut dead_letters: PartitionSets) -> PartitionSets {
        for truncation in self.since(started_at) {
            truncation.cut(&mut dead_letters);
        }
        dead_letters
    }
}
