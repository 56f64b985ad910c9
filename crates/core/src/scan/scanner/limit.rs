//! Applies `selection.limit`. The oldest dead letters decide how many messages each source
//! partition contributes, and within a partition those are the ones with the lowest origins.
//! Replaying the rest later then keeps the order. Pure.

use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::DeadLetterId;
use crate::ledger::{Origin, Partition, PartitionMap, Position};
use crate::message::Message;
use crate::message::identity::MessageSet;
use crate::scan::newer_records::MAX_MESSAGES;
use std::collections::BTreeSet;

/// Sees every matching message, oldest dead letter first.
pub struct LimitPlanner {
    limit: u64,
    count: u64,
    seen: MessageSet,
    partitions: PartitionMap<Matches>,
    dead_letter_partitions: BTreeSet<i32>,
}

/// The dead letters that a planner would see, and the origins of their messages.
#[derive(Default)]
pub struct Survey {
    matches: Vec<SurveyedMatch>,
    partitions: Vec<Origin>,
    indexes: PartitionMap<Option<usize>>,
    has_overflowed: bool,
}

struct SurveyedMatch {
    dead_letter: DeadLetterId,
    /// An index into [`Survey::partitions`].
    origin_partition: usize,
    origin_offset: i64,
}

impl Survey {
    pub fn add(&mut self, message: &Message) {
        self.has_overflowed |= self.matches.len() >= MAX_MESSAGES;
        if self.has_overflowed {
            return;
        }
        let origin = message.sort_position();
        let index = *self
            .indexes
            .get_or_default(origin.partition())
            .get_or_insert_with(|| {
                self.partitions.push(origin.into());
                self.partitions.len() - 1
            });
        self.matches.push(SurveyedMatch {
            dead_letter: message.dead_letter.id(),
            origin_partition: index,
            origin_offset: origin.offset,
        });
    }

    pub fn is_complete(&self) -> bool {
        !self.has_overflowed
    }

    /// No message may have two dead letters.
    pub fn plan(self, limit: u64, excluded: &PartitionSets) -> LimitPlanner {
        let mut planner = LimitPlanner::new(limit);
        for found in self.matches {
            let DeadLetterId { partition, offset } = found.dead_letter;
            if !excluded.contains(partition, offset) {
                let origin = self.partitions[found.origin_partition]
                    .position()
                    .partition();
                planner.add_origin(partition, origin.at(found.origin_offset));
            }
        }
        planner
    }
}

#[derive(Default)]
struct Matches {
    /// How many are among the oldest.
    share: u64,
    /// See [`Position::sequence`].
    sequences: OffsetSet,
    /// The highest origin offset of an unknown topic, which sorts before those of the current
    /// topic.
    last_unknown: i64,
}

pub struct Limit {
    left: u64,
    partitions: PartitionMap<Share>,
}

#[derive(Default)]
struct Share {
    left: u64,
    last_sequence: i64,
    last_offset: i64,
}

/// All topics of one name share an order.
fn partition_of(origin: Position<'_>) -> Partition<'_> {
    Partition {
        id: TopicId::nil(),
        ..origin.partition()
    }
}

impl LimitPlanner {
    pub fn new(limit: u64) -> Self {
        Self {
            limit,
            count: 0,
            seen: MessageSet::default(),
            partitions: PartitionMap::default(),
            dead_letter_partitions: BTreeSet::new(),
        }
    }

    pub fn add(&mut self, message: &Message) {
        if self.seen.insert(message) {
            self.add_origin(message.dead_letter.partition, message.sort_position());
        }
    }

    fn add_origin(&mut self, dead_letter_partition: i32, origin: Position<'_>) {
        self.dead_letter_partitions.insert(dead_letter_partition);
        let matches = self.partitions.get_or_default(partition_of(origin));
        matches.sequences.insert(origin.sequence());
        if origin.id.is_nil() {
            matches.last_unknown = matches.last_unknown.max(origin.offset);
        }
        matches.share += u64::from(self.count < self.limit);
        self.count += 1;
    }

    /// Whether the plan would change if the dead-letter partitions were interleaved differently.
    pub fn depends_on_order(&self) -> bool {
        self.count > self.limit && self.dead_letter_partitions.len() > 1 && self.partitions() > 1
    }

    pub fn partitions(&self) -> usize {
        self.partitions.iter().count()
    }

    /// Returns `None` if the limit leaves nothing out.
    pub fn finish(self) -> Option<Limit> {
        if self.count <= self.limit {
            return None;
        }
        let mut partitions = PartitionMap::<Share>::default();
        for (partition, matches) in self
            .partitions
            .iter()
            .filter(|(_, matches)| matches.share > 0)
        {
            // Messages of two deleted topics can share a sequence number, so there may be fewer
            // numbers than messages.
            let last_sequence = matches
                .sequences
                .nth(matches.share - 1)
                .or(matches.sequences.last())
                .unwrap_or(0);
            let last_offset = Position::offset_of_sequence(last_sequence).max(matches.last_unknown);
            *partitions.get_or_default(partition) = Share {
                left: matches.share,
                last_sequence,
                last_offset,
            };
        }
        Some(Limit {
            left: self.limit,
            partitions,
        })
    }
}

impl Limit {
    pub fn is_reached(&self) -> bool {
        self.left == 0
    }

    /// Whether the limit certainly leaves out the message that was first written here, which saves
    /// fetching it.
    pub fn is_beyond(&self, origin: &Coordinates) -> bool {
        let share = self
            .partitions
            .get(Position::new(origin, TopicId::nil()).partition());
        share.is_none_or(|share| origin.offset > share.last_offset)
    }

    /// Counts the message and returns true if it is within the limit.
    pub fn take(&mut self, message: &Message) -> bool {
        let origin = message.sort_position();
        let partition = partition_of(origin);
        let is_within = self
            .partitions
            .get(partition)
            .is_some_and(|share| share.left > 0 && origin.sequence() <= share.last_sequence);
        if is_within {
            self.partitions.get_or_default(partition).left -= 1;
            self.left -= 1;
        }
        is_within
    }
}
