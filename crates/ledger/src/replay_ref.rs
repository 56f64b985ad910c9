//! Sets of offsets, each tagged with the replay that handled them.

use super::dead_letter::DeadLetter;
use redrive_kafka::TopicPartition;
use redrive_kafka::offset_set::OffsetSet;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

/// A reference to the replay that handled a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayRef {
    /// When that replay last sent from the same source partition, in milliseconds since the epoch.
    pub at: i64,
    /// `namespace/name` of the replay object.
    pub replay: Arc<str>,
    pub uid: Arc<str>,
}

/// For each topic partition, the offsets that each replay handled.
pub(super) type ReplaysByPartition = HashMap<TopicPartition, Vec<(OffsetSet, ReplayRef)>>;

/// Adds offsets to a replay's set. A replay's moves are added consecutively, so if it already has a set, that is the last one.
pub(super) fn add_offsets<P: Clone + Eq + Hash>(
    replays: &mut HashMap<P, Vec<(OffsetSet, ReplayRef)>>,
    (partition, new_offsets): (&P, &OffsetSet),
    at: i64,
    handled_by: &ReplayRef,
) {
    let sets = replays.entry(partition.clone()).or_default();
    match sets.last_mut() {
        Some((offsets, replay)) if replay.uid == handled_by.uid => {
            offsets.union_with(new_offsets);
            replay.at = replay.at.max(at);
        }
        _ => sets.push((new_offsets.clone(), ReplayRef { at, ..handled_by.clone() })),
    }
}

/// Returns the most recent replay that handled `offset`.
pub(super) fn latest<'s>(sets: impl IntoIterator<Item = &'s (OffsetSet, ReplayRef)>, offset: i64) -> Option<ReplayRef> {
    let matching = sets.into_iter().filter(|(offsets, _)| offsets.contains(offset));
    matching.map(|(_, replay)| replay).max_by_key(|replay| replay.at).cloned()
}

/// Returns the replays that handled the dead letter's source position.
pub(super) fn replays_at_source<'s>(
    by_source: &'s ReplaysByPartition,
    dead_letter: &DeadLetter,
) -> impl Iterator<Item = &'s ReplayRef> {
    let sets = by_source.get(&dead_letter.source.topic_partition()).into_iter().flatten();
    sets.filter(|(offsets, _)| offsets.contains(dead_letter.source.offset)).map(|(_, replay)| replay)
}
