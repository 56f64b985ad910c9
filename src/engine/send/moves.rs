//! Groups sent messages into the ledger's `Move`s: one for each combination of dead-letter, source and target partition.

use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::ledger::Move;
use std::collections::BTreeMap;

/// One message that was sent to a target, or found there during recovery.
pub struct SentRecord<'a> {
    pub dlq_partition: i32,
    pub dlq_offset: i64,
    pub source: &'a Coordinates,
    pub target: &'a TopicPartition,
    /// The offset on the target.
    pub offset: i64,
    pub attempt: u32,
}

/// Builds `Move`s. Within a move, records are sent in ascending order of their dead-letter offsets, so the nth dead-letter
/// offset pairs with the nth target offset.
pub struct MovesBuilder<'a> {
    ids: TopicIds<'a>,
    /// Interned topic names. Keys hold an index into this list, because comparing names for every message is slow.
    topics: Vec<&'a str>,
    moves: BTreeMap<MoveKey, Move>,
}

/// The dead-letter partition, the source partition, the target partition and the attempt.
type MoveKey = (i32, (usize, i32, TopicId), (usize, i32), u32);

/// Resolves topic names to the topic IDs that the replay was started with.
#[derive(Clone, Copy)]
pub struct TopicIds<'a> {
    /// The IDs of the source and target topics. A deleted topic has no entry and resolves to the nil ID.
    pub topics: &'a BTreeMap<String, TopicId>,
    /// The dead letters whose source topic has been recreated since they were written.
    pub source_recreated: &'a PartitionSets,
}

impl TopicIds<'_> {
    fn topic_id(&self, topic: &str) -> TopicId {
        self.topics.get(topic).copied().unwrap_or_default()
    }

    /// The ID of a dead letter's source topic, or the nil ID if that topic has been recreated since.
    pub fn source_id(&self, topic: &str, dlq_partition: i32, dlq_offset: i64) -> TopicId {
        let is_recreated = by_partition::contains(self.source_recreated, dlq_partition, dlq_offset);
        if is_recreated { TopicId::nil() } else { self.topic_id(topic) }
    }
}

impl<'a> MovesBuilder<'a> {
    pub fn new(ids: TopicIds<'a>) -> Self {
        Self { ids, topics: Vec::new(), moves: BTreeMap::new() }
    }

    pub fn add(&mut self, sent: SentRecord<'a>) {
        let SentRecord { dlq_partition, dlq_offset, source, target, offset, attempt } = sent;
        let source_id = self.ids.source_id(&source.topic, dlq_partition, dlq_offset);
        let source_key = (self.intern(&source.topic), source.partition, source_id);
        let key = (dlq_partition, source_key, (self.intern(&target.topic), target.partition), attempt);
        let sent_move = self.moves.entry(key).or_insert_with(|| Move {
            dlq_partition,
            dlq_offsets: OffsetSet::default(),
            source: source.topic_partition(),
            source_id,
            source_offsets: OffsetSet::default(),
            target: target.clone(),
            target_id: self.ids.topic_id(&target.topic),
            target_offsets: OffsetSet::default(),
            attempt,
        });
        sent_move.dlq_offsets.insert(dlq_offset);
        sent_move.source_offsets.insert(source.offset);
        sent_move.target_offsets.insert(offset);
    }

    fn intern(&mut self, topic: &'a str) -> usize {
        self.topics.iter().position(|interned| *interned == topic).unwrap_or_else(|| {
            self.topics.push(topic);
            self.topics.len() - 1
        })
    }

    pub fn finish(self) -> Vec<Move> {
        self.moves.into_values().collect()
    }
}
