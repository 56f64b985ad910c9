//! The ledger's record of which dead letter was sent to which offset, and which message it stands
//! for.
//!
//! A *move* says, for example: the dead letter `0@12`, for `orders-0@70`, was sent to
//! `orders-0@95`. One move covers all messages of a batch that share those partitions.

use super::position::{Partition, Position};
use redrive_kafka::offset_set::OffsetSet;
use redrive_kafka::{TopicId, TopicPartition};
use serde::{Deserialize, Serialize};

/// Sent messages that share a dead-letter partition, a source partition, an origin partition and a
/// target partition.
///
/// A message's *rank* is its index in the order of sending. Target offsets and origin offsets both
/// ascend with it. Dead-letter offsets do too, unless `dlq_order` says otherwise. The source
/// offsets are only a set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    #[serde(rename = "letter_partition")]
    pub dlq_partition: i32,
    #[serde(rename = "letters")]
    pub dlq_offsets: OffsetSet,
    /// For each rank, the index of its dead letter in `dlq_offsets`. Empty if the messages failed
    /// in origin order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dlq_order: Vec<u32>,
    pub source: TopicPartition,
    pub source_id: TopicId,
    pub source_offsets: OffsetSet,
    /// `None` in entries from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origins: Option<Origins>,
    pub target: TopicPartition,
    pub target_id: TopicId,
    pub target_offsets: OffsetSet,
    /// 1 for the first replay of a message, 2 if that replayed record was dead-lettered and sent
    /// again, and so on.
    pub attempt: u32,
}

/// The origins of messages that were first written to one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origins {
    pub topic: String,
    pub id: TopicId,
    pub partition: i32,
    pub offsets: OffsetSet,
}

impl Origins {
    pub fn new(at: Partition<'_>) -> Self {
        Self {
            topic: at.topic.to_owned(),
            id: at.id,
            partition: at.partition,
            offsets: OffsetSet::new(),
        }
    }

    pub fn partition(&self) -> Partition<'_> {
        Partition {
            topic: &self.topic,
            id: self.id,
            partition: self.partition,
        }
    }
}

impl Move {
    pub fn source_partition(&self) -> Partition<'_> {
        Partition {
            topic: &self.source.topic,
            id: self.source_id,
            partition: self.source.partition,
        }
    }

    pub fn target_partition(&self) -> Partition<'_> {
        Partition {
            topic: &self.target.topic,
            id: self.target_id,
            partition: self.target.partition,
        }
    }

    /// Returns the origins, or the records that failed if an older version sent the messages.
    pub fn origins_or_sources(&self) -> (Partition<'_>, &OffsetSet) {
        match &self.origins {
            Some(origins) => (origins.partition(), &origins.offsets),
            None => (self.source_partition(), &self.source_offsets),
        }
    }

    /// Returns whether the messages went to `topic`. `None` means their source topic.
    pub fn is_to(&self, topic: Option<&str>) -> bool {
        self.target.topic == topic.unwrap_or(&self.source.topic)
    }

    /// Sets the dead letters, given in the order of sending.
    pub fn set_dlq_offsets(&mut self, offsets: &[i64]) {
        self.dlq_offsets = OffsetSet::from_vec(offsets.to_vec());
        self.dlq_order.clear();
        if !offsets.is_sorted() {
            let mut sorted = offsets.to_vec();
            sorted.sort_unstable();
            let index = |offset: &i64| sorted.partition_point(|other| other < offset) as u32;
            self.dlq_order.extend(offsets.iter().map(index));
        }
    }

    /// Returns the offset of the dead letter that was sent to `target_offset`.
    pub fn dead_letter_sent_to(&self, target_offset: i64) -> Option<i64> {
        let rank = self.target_offsets.rank_of(target_offset)?;
        if self.dlq_order.is_empty() {
            return self.dlq_offsets.nth(rank);
        }
        self.dlq_offsets
            .nth((*self.dlq_order.get(rank as usize)?).into())
    }

    /// Returns the target offset that the dead letter was sent to.
    pub fn target_of(&self, dlq_offset: i64) -> Option<i64> {
        let index = self.dlq_offsets.rank_of(dlq_offset)?;
        if self.dlq_order.is_empty() {
            return self.target_offsets.nth(index);
        }
        let rank = self
            .dlq_order
            .iter()
            .position(|other| u64::from(*other) == index)?;
        self.target_offsets.nth(rank as u64)
    }

    /// Returns the offset of the dead letter that was sent for the message with this origin.
    pub fn dead_letter_of(&self, origin: Position<'_>) -> Option<i64> {
        let origins = self
            .origins
            .as_ref()
            .filter(|origins| origins.partition() == origin.partition())?;
        self.dead_letter_sent_to(
            self.target_offsets
                .nth(origins.offsets.rank_of(origin.offset)?)?,
        )
    }

    /// Pairs each dead-letter offset with its target offset, in the order of sending.
    pub fn pairs(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.dead_letters_in_order().zip(self.target_offsets.iter())
    }

    /// Returns the dead-letter offsets in the order of sending.
    pub fn dead_letters_in_order(&self) -> impl Iterator<Item = i64> + '_ {
        let mut ascending = self.dlq_offsets.iter();
        let mut order = self.dlq_order.iter();
        std::iter::from_fn(move || {
            if self.dlq_order.is_empty() {
                ascending.next()
            } else {
                self.dlq_offsets.nth((*order.next()?).into())
            }
        })
    }

    /// Appends `later` to the last of `moves` along the same route, so that memory does not grow
    /// with the number of batches. Returns false and changes nothing if there is none, or if the
    /// ranks would no longer pair up.
    pub fn merge_into<'m>(
        moves: impl DoubleEndedIterator<Item = &'m mut Self>,
        later: &Self,
    ) -> bool {
        moves
            .rev()
            .find(|earlier| earlier.has_route_of(later))
            .is_some_and(|earlier| earlier.append(later))
    }

    fn has_route_of(&self, other: &Self) -> bool {
        self.dlq_partition == other.dlq_partition
            && self.attempt == other.attempt
            && self.source_partition() == other.source_partition()
            && self.target_partition() == other.target_partition()
            && self.origins.as_ref().map(Origins::partition)
                == other.origins.as_ref().map(Origins::partition)
    }

    fn append(&mut self, later: &Self) -> bool {
        let ascends = |first: &OffsetSet, second: &OffsetSet| first.last() < second.first();
        let origins = self.origins.as_mut().zip(later.origins.as_ref());
        let can_append = self.dlq_order.is_empty()
            && later.dlq_order.is_empty()
            && ascends(&self.dlq_offsets, &later.dlq_offsets)
            && ascends(&self.target_offsets, &later.target_offsets)
            && origins
                .as_ref()
                .is_none_or(|(first, second)| ascends(&first.offsets, &second.offsets));
        if can_append {
            extend(&mut self.dlq_offsets, &later.dlq_offsets);
            extend(&mut self.source_offsets, &later.source_offsets);
            extend(&mut self.target_offsets, &later.target_offsets);
            if let Some((first, second)) = origins {
                extend(&mut first.offsets, &second.offsets);
            }
        }
        can_append
    }
}

/// Merged moves stay in memory with the history, so their sets are kept small.
fn extend(offsets: &mut OffsetSet, more: &OffsetSet) {
    offsets.union_with(more);
    offsets.shrink_to_fit();
}
