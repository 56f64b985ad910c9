//! Groups sent messages into the ledger's `Move`s: one for each combination of dead-letter, source,
//! origin and target partition.

use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::{Move, Origins};
use crate::message::selected::SelectedDeadLetter;
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, HashMap};

pub struct MovesBuilder<'a> {
    ids: TopicIds<'a>,
    /// Interned topic names. Keys hold an index into this list, because comparing names for every
    /// message is slow.
    topics: Vec<&'a str>,
    open: HashMap<MoveKey, OpenMove, FixedState>,
    closed: Vec<Move>,
}

/// What the messages of one move have in common. The order of the fields decides that of the moves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct MoveKey {
    dlq_partition: i32,
    source: InternedPartition,
    source_id: TopicId,
    origin: InternedPartition,
    origin_id: TopicId,
    target: InternedPartition,
    attempt: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct InternedPartition {
    /// An index into [`MovesBuilder::topics`].
    topic: usize,
    partition: i32,
}

struct OpenMove {
    sent: Move,
    /// In the order of sending.
    dlq_offsets: Vec<i64>,
    source_offsets: Vec<i64>,
    origin_offsets: Vec<i64>,
    target_offsets: Vec<i64>,
    origins: Origins,
}

/// Resolves topic names to the topic IDs that the replay was started with.
#[derive(Clone, Copy)]
pub struct TopicIds<'a> {
    /// The IDs of the source and target topics. A deleted topic has no entry and resolves to the
    /// nil ID.
    pub topics: &'a BTreeMap<String, TopicId>,
    /// The dead letters whose source topic has been recreated since they were written.
    pub source_recreated: &'a PartitionSets,
}

impl TopicIds<'_> {
    fn topic_id(&self, topic: &str) -> TopicId {
        self.topics.get(topic).copied().unwrap_or_default()
    }

    /// The ID of a dead letter's source topic, or the nil ID if that topic has been recreated
    /// since.
    pub fn source_id(&self, topic: &str, dlq_partition: i32, dlq_offset: i64) -> TopicId {
        let is_recreated = self.source_recreated.contains(dlq_partition, dlq_offset);
        if is_recreated {
            TopicId::nil()
        } else {
            self.topic_id(topic)
        }
    }
}

impl<'a> MovesBuilder<'a> {
    pub fn new(ids: TopicIds<'a>) -> Self {
        Self {
            ids,
            topics: Vec::new(),
            open: HashMap::default(),
            closed: Vec::new(),
        }
    }

    /// Records of one target partition must be added in the order of their offsets.
    pub fn add(
        &mut self,
        dead_letter: &'a SelectedDeadLetter,
        target: &'a TopicPartition,
        offset: i64,
    ) {
        self.add_message(dead_letter, target)
            .target_offsets
            .push(offset);
    }

    /// Adds a message that has no target offset yet.
    pub fn plan(&mut self, dead_letter: &'a SelectedDeadLetter, target: &'a TopicPartition) {
        self.add_message(dead_letter, target);
    }

    fn add_message(
        &mut self,
        dead_letter: &'a SelectedDeadLetter,
        target: &'a TopicPartition,
    ) -> &mut OpenMove {
        let SelectedDeadLetter {
            source_id, attempt, ..
        } = dead_letter;
        let source = dead_letter.source.record();
        let origin = dead_letter.origin();
        let key = MoveKey {
            dlq_partition: dead_letter.partition,
            source: self.intern(&source.topic, source.partition),
            source_id: *source_id,
            origin: self.intern(origin.topic, origin.partition),
            origin_id: origin.id,
            target: self.intern(&target.topic, target.partition),
            attempt: *attempt,
        };

        let new_move = || OpenMove {
            dlq_offsets: Vec::new(),
            source_offsets: Vec::new(),
            origin_offsets: Vec::new(),
            target_offsets: Vec::new(),
            origins: Origins::new(origin.partition()),
            sent: Move {
                dlq_partition: dead_letter.partition,
                dlq_offsets: OffsetSet::new(),
                dlq_order: Vec::new(),
                source: source.topic_partition(),
                source_id: *source_id,
                source_offsets: OffsetSet::new(),
                origins: None,
                target: target.clone(),
                target_id: self.ids.topic_id(&target.topic),
                target_offsets: OffsetSet::new(),
                attempt: *attempt,
            },
        };

        let open = self.open.entry(key).or_insert_with(new_move);
        // Origins pair up by rank, so one that does not ascend needs a new move. Messages of two
        // deleted topics can cause that.
        if open.origin_offsets.last() >= Some(&origin.offset) {
            self.closed
                .push(std::mem::replace(open, new_move()).close());
        }
        open.dlq_offsets.push(dead_letter.offset);
        open.source_offsets.push(source.offset);
        open.origin_offsets.push(origin.offset);
        open
    }

    fn intern(&mut self, topic: &'a str, partition: i32) -> InternedPartition {
        let known = self.topics.iter().position(|interned| *interned == topic);
        let topic = known.unwrap_or_else(|| {
            self.topics.push(topic);
            self.topics.len() - 1
        });
        InternedPartition { topic, partition }
    }

    pub fn finish(mut self) -> Vec<Move> {
        let sorted = BTreeMap::from_iter(self.open);
        self.closed
            .extend(sorted.into_values().map(OpenMove::close));
        self.closed
    }
}

impl OpenMove {
    fn close(mut self) -> Move {
        self.sent.set_dlq_offsets(&self.dlq_offsets);
        self.origins.offsets = OffsetSet::from_vec(self.origin_offsets);
        Move {
            origins: Some(self.origins),
            source_offsets: OffsetSet::from_vec(self.source_offsets),
            target_offsets: OffsetSet::from_vec(self.target_offsets),
            ..self.sent
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::ledger::dead_letter::Source;

    #[test]
    fn moves_pair_dead_letters_and_origins_with_their_records() {
        let sent = [(5, 1), (3, 2), (4, 2), (9, 7)];
        let dead_letters = sent.map(|(offset, origin)| {
            SelectedDeadLetter::new(
                0,
                offset,
                Source::Known(Coordinates::new("orders", 0, origin)),
                TopicId::nil(),
            )
        });
        let target = TopicPartition::new("orders", 0);
        let (topics, source_recreated) = Default::default();
        let mut builder = MovesBuilder::new(TopicIds {
            topics: &topics,
            source_recreated: &source_recreated,
        });
        dead_letters
            .iter()
            .zip(100..)
            .for_each(|(dead_letter, offset)| builder.add(dead_letter, &target, offset));
        let mut recorded = Vec::new();
        for sent in builder.finish() {
            recorded.extend(
                sent.pairs().zip(
                    sent.origins
                        .iter()
                        .flat_map(|origins| origins.offsets.iter()),
                ),
            );
        }
        assert_eq!(
            recorded,
            [((5, 100), 1), ((3, 101), 2), ((4, 102), 2), ((9, 103), 7)]
        );
    }
}
