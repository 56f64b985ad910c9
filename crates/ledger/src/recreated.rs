//! What replays have taken from source topics that were made anew since. Such a topic counts its offsets from 0 again, so a
//! place alone names no message: the ledger can only tell which replays come into question.

use super::entry::Start;
use crate::dead_letter::DeadLetter;
use crate::index::{Sighting, Sightings, see};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{TopicId, TopicPartition};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct Remade {
    /// Taken while their topic was still there.
    before: Sightings,
    /// Taken when it was another one already.
    after: Sightings,
    /// By uid.
    replays: HashMap<Arc<str>, Letters>,
}

/// Of one replay.
#[derive(Clone, Debug)]
struct Letters {
    selected: PartitionSets,
    taken: PartitionSets,
    are_dismissed: bool,
}

/// A replay that has sent, may have sent, or has dismissed some message from the place that a dead letter names.
#[derive(Clone, Copy, Debug)]
pub struct Taken<'a> {
    pub by: &'a Sighting,
    pub dismissed: bool,
    /// All the dead letters that it took of such topics. Their copies tell which messages these were.
    pub letters: &'a PartitionSets,
}

/// What a move and a dismissal have in common.
pub(super) struct Part<'a> {
    pub letters: (i32, &'a OffsetSet),
    pub source: (&'a TopicPartition, &'a OffsetSet),
    pub source_id: TopicId,
}

impl Remade {
    pub fn add(&mut self, start: &Start, of: Part<'_>, at: i64, by: &Sighting) {
        let seen = if of.source_id.is_nil() { &mut self.after } else { &mut self.before };
        see(seen, of.source, at, by);
        let (taken, are_dismissed) = (PartitionSets::new(), start.dismisses);
        let first = || Letters { selected: start.selected.clone(), taken, are_dismissed };
        let replay = self.replays.entry(by.uid.clone()).or_insert_with(first);
        let (partition, letters) = of.letters;
        replay.taken.entry(partition).or_default().union_with(letters);
    }

    /// Without those that certainly took another message. A topic that was gone by then gives no later dead letter. And a replay
    /// that had selected this letter too has told their copies apart.
    pub fn taken_from(&self, letter: &DeadLetter) -> impl Iterator<Item = Taken<'_>> {
        let after = from_place(&self.after, letter).filter(|by| by.at >= letter.timestamp);
        from_place(&self.before, letter).chain(after).filter_map(|by| {
            let of = self.replays.get(&by.uid)?;
            let is_apart = letter.has_copy && by_partition::contains(&of.selected, letter.partition, letter.offset);
            (!is_apart).then_some(Taken { by, dismissed: of.are_dismissed, letters: &of.taken })
        })
    }
}

pub(super) fn from_place<'s>(all: &'s Sightings, letter: &DeadLetter) -> impl Iterator<Item = &'s Sighting> {
    let sets = all.get(&letter.source.topic_partition()).into_iter().flatten();
    sets.filter(|(offsets, _)| offsets.contains(letter.source.offset)).map(|(_, by)| by)
}
