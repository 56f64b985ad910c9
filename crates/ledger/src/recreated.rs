//! Tracks what replays sent or dismissed from source topics that were later recreated. A recreated topic restarts at offset 0, so a
//! position no longer identifies a message, and the ledger can only list the replays that may have handled it.

use super::dead_letter::DeadLetter;
use super::entry::Start;
use super::replay_ref::{ReplayRef, ReplaysByPartition, record, replays_at_source};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{TopicId, TopicPartition};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct RecreatedSources {
    /// Handled while the original topic still existed.
    before: ReplaysByPartition,
    /// Handled after the topic had been recreated.
    after: ReplaysByPartition,
    /// Keyed by replay UID.
    replays: HashMap<Arc<str>, HandledByReplay>,
}

#[derive(Clone, Debug)]
struct HandledByReplay {
    selected: PartitionSets,
    handled: PartitionSets,
    is_dismissal: bool,
}

/// A replay that sent, may have sent or dismissed a message at the source position that a dead letter names.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub by: &'a ReplayRef,
    pub dismissed: bool,
    /// All dead letters of recreated topics that the replay handled. Their embedded payloads identify the messages.
    pub dlq_offsets: &'a PartitionSets,
}

/// The fields that a move and a dismissal have in common.
pub(super) struct HandledRange<'a> {
    pub dlq_offsets: (i32, &'a OffsetSet),
    pub source: (&'a TopicPartition, &'a OffsetSet),
    pub source_id: TopicId,
}

impl RecreatedSources {
    pub fn add(&mut self, start: &Start, range: HandledRange<'_>, at: i64, by: &ReplayRef) {
        let by_source = if range.source_id.is_nil() { &mut self.after } else { &mut self.before };
        record(by_source, range.source, at, by);
        let new_entry = || HandledByReplay {
            selected: start.selected.clone(),
            handled: PartitionSets::new(),
            is_dismissal: start.dismisses,
        };
        let replay = self.replays.entry(by.uid.clone()).or_insert_with(new_entry);
        let (partition, letters) = range.dlq_offsets;
        replay.handled.entry(partition).or_default().union_with(letters);
    }

    /// Leaves out replays that certainly handled another message. A topic that was already deleted can't produce a later dead
    /// letter, and a replay that also selected this dead letter has already compared the payloads.
    pub fn candidates(&self, dead_letter: &DeadLetter) -> impl Iterator<Item = Candidate<'_>> {
        let after = replays_at_source(&self.after, dead_letter).filter(|by| by.at >= dead_letter.timestamp);
        replays_at_source(&self.before, dead_letter).chain(after).filter_map(|by| {
            let replay = self.replays.get(&by.uid)?;
            let was_distinguished = dead_letter.has_payload
                && by_partition::contains(&replay.selected, dead_letter.partition, dead_letter.offset);
            (!was_distinguished).then_some(Candidate {
                by,
                dismissed: replay.is_dismissal,
                dlq_offsets: &replay.handled,
            })
        })
    }
}
