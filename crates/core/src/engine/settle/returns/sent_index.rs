//! Looks up where a replay's messages went. No I/O.

use crate::engine::settle::offsets::Offsets;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::Move;
use std::collections::BTreeMap;

/// Maps between target offsets and dead letters for everything that one replay has sent.
#[derive(Debug, Default)]
pub struct SentIndex {
    moves: BTreeMap<TopicPartition, PartitionMoves>,
}

#[derive(Debug, Default)]
struct PartitionMoves {
    /// The union of all target offsets. Most dead letters are unrelated to the replay, and one
    /// lookup here rules them out.
    all: OffsetSet,
    moves: Vec<Move>,
}

impl SentIndex {
    /// Merges a move that continues an earlier one, so that memory does not grow with the number of
    /// batches.
    pub fn add(&mut self, sent_move: &Move) {
        let target_moves = self.moves.entry(sent_move.target.clone()).or_default();
        target_moves.all.union_with(&sent_move.target_offsets);
        if !Move::merge_into(target_moves.moves.iter_mut(), sent_move) {
            target_moves.moves.push(sent_move.clone());
        }
    }

    /// The dead letters that were sent to these offsets.
    pub fn dead_letters_at(&self, offsets: &Offsets) -> PartitionSets {
        let requested = self
            .all_moves()
            .filter_map(|sent_move| Some((sent_move, offsets.get(&sent_move.target)?)));
        let overlapping = requested
            .filter(|(sent_move, offsets)| !offsets.is_disjoint(&sent_move.target_offsets));
        PartitionSets::from_pairs(overlapping.flat_map(|(sent_move, offsets)| {
            sent_move
                .pairs()
                .filter(|(_, offset)| offsets.contains(*offset))
                .map(|(dlq_offset, _)| (sent_move.dlq_partition, dlq_offset))
        }))
    }

    /// The offsets that these dead letters were sent to.
    pub fn offsets_of(&self, dlq_offsets: &PartitionSets) -> Offsets {
        let mut offsets = Offsets::new();
        for sent_move in self.all_moves() {
            let requested = sent_move.pairs().filter(|(dlq_offset, _)| {
                dlq_offsets.contains(sent_move.dlq_partition, *dlq_offset)
            });
            offsets
                .entry(sent_move.target.clone())
                .or_default()
                .union_with(&requested.map(|(_, offset)| offset).collect());
        }
        offsets.retain(|_, offsets| !offsets.is_empty());
        offsets
    }

    pub fn all_offsets(&self) -> Offsets {
        self.moves
            .iter()
            .map(|(partition, moves)| (partition.clone(), moves.all.clone()))
            .collect()
    }

    /// The coordinates that this dead letter was sent to.
    pub fn target_of(&self, partition: i32, offset: i64) -> Option<Coordinates> {
        self.all_moves()
            .filter(|sent_move| sent_move.dlq_partition == partition)
            .find_map(|sent_move| {
                Some(Coordinates::new(
                    &sent_move.target.topic,
                    sent_move.target.partition,
                    sent_move.target_of(offset)?,
                ))
            })
    }

    fn all_moves(&self) -> impl Iterator<Item = &Move> {
        self.moves
            .values()
            .flat_map(|target_moves| &target_moves.moves)
    }

    /// The partition and offset of the dead letter that was sent to exactly these coordinates.
    /// Ranges cannot be used, because transaction markers lie between the records, and the phantom
    /// dead letters that they cause must not match.
    pub fn dead_letter_sent_to(&self, target: &Coordinates) -> Option<(i32, i64)> {
        let target_moves = self
            .moves
            .get(&target.topic_partition())
            .filter(|target_moves| target_moves.all.contains(target.offset))?;
        target_moves.moves.iter().find_map(|sent_move| {
            Some((
                sent_move.dlq_partition,
                sent_move.dead_letter_sent_to(target.offset)?,
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicId;

    #[test]
    fn only_exact_coordinates_match_a_dead_letter() {
        let set = |text: &str| OffsetSet::parse(text).expect("ranges");
        let sent_move = |dlq_offsets: &str, targets: &str| Move {
            dlq_order: Vec::new(),
            origins: None,
            dlq_partition: 2,
            dlq_offsets: set(dlq_offsets),
            source: TopicPartition::new("orders", 0),
            source_id: TopicId::default(),
            source_offsets: set(dlq_offsets),
            target: TopicPartition::new("orders", 0),
            target_id: TopicId::default(),
            target_offsets: set(targets),
            attempt: 1,
        };
        let mut index = SentIndex::default();
        index.add(&sent_move("7,9", "100,101"));
        index.add(&sent_move("8", "103"));
        index.add(&sent_move("11-12", "105,107"));
        let find = |offset| index.dead_letter_sent_to(&Coordinates::new("orders", 0, offset));
        assert_eq!(
            [100, 101, 102, 103].map(find),
            [Some((2, 7)), Some((2, 9)), None, Some((2, 8))]
        );
        assert_eq!(
            [105, 106, 107].map(find),
            [Some((2, 11)), None, Some((2, 12))]
        );
        let dlq_offsets = PartitionSets::from([(2, set("8-9,12"))]);
        let offsets = Offsets::from([(TopicPartition::new("orders", 0), set("101,103,107"))]);
        assert_eq!(
            (
                index.offsets_of(&dlq_offsets),
                index.dead_letters_at(&offsets)
            ),
            (offsets, dlq_offsets)
        );
        assert_eq!(
            index.moves[&TopicPartition::new("orders", 0)].moves.len(),
            2,
            "consecutive moves are merged"
        );
        assert_eq!(
            index.dead_letter_sent_to(&Coordinates::new("orders", 1, 100)),
            None
        );
    }
}
