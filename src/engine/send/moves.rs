//! Puts single sends together into the ledger's `Move`s: one for each way from a partition of the dead-letter topic to
//! one of a target.

use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::ledger::Move;
use std::collections::BTreeMap;

/// One message sent (or found) on a target.
pub struct Sent<'a> {
    pub letter_partition: i32,
    pub letter_offset: i64,
    pub source: &'a Coordinates,
    pub to: &'a TopicPartition,
    /// On the target.
    pub offset: i64,
    pub attempt: u32,
}

/// Within a way records are sent in ascending order of their dead letters, so that letters and target offsets pair up
/// by rank.
pub struct Moves<'a> {
    ids: Ids<'a>,
    /// A way's topics, by number: names are long to compare for each message.
    topics: Vec<&'a str>,
    moves: BTreeMap<Way, Move>,
}

/// The partitions of the dead-letter topic, of the source and of the target, and the attempt.
type Way = (i32, (usize, i32, TopicId), (usize, i32), u32);

/// Which topics were meant by their names.
#[derive(Clone, Copy)]
pub struct Ids<'a> {
    /// Of the source and target topics. One that is gone has none, and the nil id stands for it.
    pub topics: &'a BTreeMap<String, TopicId>,
    /// Dead letters of messages whose source topic was made anew since.
    pub replaced: &'a PartitionSets,
}

impl Ids<'_> {
    fn of(&self, topic: &str) -> TopicId {
        self.topics.get(topic).copied().unwrap_or_default()
    }

    /// The source topic of a dead letter. One that was made anew since is nobody's today: the nil id stands for it too.
    pub fn of_source(&self, topic: &str, letter_partition: i32, letter_offset: i64) -> TopicId {
        let is_replaced = by_partition::contains(self.replaced, letter_partition, letter_offset);
        if is_replaced { TopicId::nil() } else { self.of(topic) }
    }
}

impl<'a> Moves<'a> {
    pub fn new(ids: Ids<'a>) -> Self {
        Self { ids, topics: Vec::new(), moves: BTreeMap::new() }
    }

    pub fn add(&mut self, sent: Sent<'a>) {
        let Sent { letter_partition, letter_offset, source, to, offset, attempt } = sent;
        let source_id = self.ids.of_source(&source.topic, letter_partition, letter_offset);
        let from = (self.number(&source.topic), source.partition, source_id);
        let way = (letter_partition, from, (self.number(&to.topic), to.partition), attempt);
        let one = self.moves.entry(way).or_insert_with(|| Move {
            letter_partition,
            letters: OffsetSet::default(),
            source: source.topic_partition(),
            source_id,
            source_offsets: OffsetSet::default(),
            target: to.clone(),
            target_id: self.ids.of(&to.topic),
            target_offsets: OffsetSet::default(),
            attempt,
        });
        one.letters.insert(letter_offset);
        one.source_offsets.insert(source.offset);
        one.target_offsets.insert(offset);
    }

    fn number(&mut self, topic: &'a str) -> usize {
        self.topics.iter().position(|known| *known == topic).unwrap_or_else(|| {
            self.topics.push(topic);
            self.topics.len() - 1
        })
    }

    pub fn finish(self) -> Vec<Move> {
        self.moves.into_values().collect()
    }
}
