//! Tracks what replays sent or dismissed from source topics that were later recreated. A recreated topic restarts at offset 0, so a
//! position no longer identifies a message, and the ledger can only list the replays that may have handled it.

use super::dead_letter::DeadLetter;
use super::entry::Start;
use super::replay_ref::{ReplayRef, ReplaysByPartition, add_offsets, replays_at_source};
use redrive_kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use redrive_kafka::{TopicId, TopicPartition};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct RecreatedSources {
    /// Handled while the original topic still existed.
    before_recreation: ReplaysByPartition,
    /// Handled after the topic had been recreated.
    after_recreation: ReplaysByPartition,
    /// Keyed by replay UID.
    replays: HashMap<Arc<str>, HandledByReplay>,
}

#[derive(Clone, Debug)]
struct HandledByReplay {
    selected: PartitionSets,
    dlq_offsets: PartitionSets,
    is_dismissal: bool,
}

/// A replay that sent, may have sent or dismissed a message at the source position that a dead letter names.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub replay: &'a ReplayRef,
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
    pub fn add(&mut self, start: &Start, range: HandledRange<'_>, at: i64, replay_ref: &ReplayRef) {
        let by_source = if range.source_id.is_nil() { &mut self.after_recreation } else { &mut self.before_recreation };
        add_offsets(by_source, range.source, at, replay_ref);
        let new_entry = || HandledByReplay {
            selected: start.selected.clone(),
            dlq_offsets: PartitionSets::new(),
            is_dismissal: start.dismisses,
        };
        let replay = self.replays.entry(replay_ref.uid.clone()).or_insert_with(new_entry);
        let (partition, dlq_offsets) = range.dlq_offsets;
        replay.dlq_offsets.entry(partition).or_default().union_with(dlq_offsets);
    }

    /// Leaves out replays that certainly handled another message. A topic that was already deleted can't produce a later dead
    /// letter, and a replay that also selected this dead letter has already compared the payloads.
    pub fn candidates(&self, dead_letter: &DeadLetter) -> impl Iterator<Item = Candidate<'_>> {
        let after_recreation = replays_at_source(&self.after_recreation, dead_letter)
            .filter(|replay_ref| replay_ref.at >= dead_letter.timestamp);
        replays_at_source(&self.before_recreation, dead_letter).chain(after_recreation).filter_map(|replay_ref| {
            let handled = self.replays.get(&replay_ref.uid)?;
            let was_distinguished = dead_letter.has_payload
                && by_partition::contains(&handled.selected, dead_letter.partition, dead_letter.offset);
            (!was_distinguished).then_some(Candidate {
                replay: replay_ref,
                dismissed: handled.is_dismissal,
                dlq_offsets: &handled.dlq_offsets,
            })
        })
    }
}
