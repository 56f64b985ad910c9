//! Finds the blocks of an archive that mention an offset of one partition, without reading any.

use super::BlockId;
use crate::mentions::Mentions;
use redrive_kafka::offset_set::OffsetSet;
use std::collections::BTreeSet;

/// Offsets rise from block to block, so the bounds of this many blocks together rule most of them
/// out at once.
const GROUP_SIZE: usize = 32;

/// An index from the offsets of one partition to blocks. A lookup may return blocks that do not
/// mention the offset, but never misses one that does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockMap {
    /// The offsets that were added, from `exact_from` on. Most lookups are for other offsets, and
    /// end here.
    offsets: OffsetSet,
    /// The offset below which only the bounds are kept. It rises as blocks pass retention.
    exact_from: i64,
    blocks: Vec<(BlockId, Bounds)>,
    /// The joint bounds of every [`GROUP_SIZE`] consecutive blocks.
    groups: Vec<Bounds>,
}

/// The lowest and the highest of some offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bounds {
    first: i64,
    last: i64,
}

impl Bounds {
    fn join(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }
}

impl BlockMap {
    /// Adds offsets that a block mentions.
    pub fn add(&mut self, block: BlockId, offsets: &OffsetSet) {
        let Some((first, last)) = offsets.first().zip(offsets.last()) else {
            return;
        };
        self.add_unarchived(offsets);
        self.add_bounds(block, Bounds { first, last });
    }

    fn add_bounds(&mut self, block: BlockId, added: Bounds) {
        match self.blocks.last_mut() {
            Some((latest, bounds)) if *latest == block => *bounds = bounds.join(added),
            _ => self.blocks.push((block, added)),
        }
        match self.groups.get_mut((self.blocks.len() - 1) / GROUP_SIZE) {
            Some(bounds) => *bounds = bounds.join(added),
            None => self.groups.push(added),
        }
    }

    /// Adds offsets that are in no block yet.
    pub fn add_unarchived(&mut self, offsets: &OffsetSet) {
        self.offsets.union_with(offsets);
    }

    /// Forgets the exact offsets of these blocks, and keeps their bounds.
    pub fn forget_offsets(&mut self, blocks: &BTreeSet<BlockId>) {
        let ends = self
            .blocks
            .iter()
            .filter(|(block, _)| blocks.contains(block))
            .map(|(_, bounds)| bounds.last + 1);
        if let Some(end) = ends.max().filter(|end| *end > self.exact_from) {
            self.exact_from = end;
            self.offsets = self.offsets.within(end, i64::MAX);
        }
    }

    /// Forgets these blocks, so that lookups no longer find them.
    pub fn remove(&mut self, removed: &BTreeSet<BlockId>) {
        self.groups.clear();
        for (block, bounds) in std::mem::take(&mut self.blocks) {
            if !removed.contains(&block) {
                self.add_bounds(block, bounds);
            }
        }
    }

    /// Returns the offsets after those of the blocks that are past retention.
    pub fn offsets(&self) -> &OffsetSet {
        &self.offsets
    }

    /// Returns the lowest offset that each block mentions.
    pub fn first_offsets(&self) -> impl Iterator<Item = (BlockId, i64)> {
        self.blocks
            .iter()
            .map(|(block, bounds)| (*block, bounds.first))
    }

    pub fn may_contain(&self, offset: i64) -> bool {
        offset < self.exact_from || self.offsets.contains(offset)
    }

    pub fn add_mentions<'a>(&'a self, mentions: &mut Mentions<'a>) {
        mentions.add_below(self.exact_from);
        mentions.add([&self.offsets]);
    }

    /// Returns the blocks that may mention the offset.
    pub fn blocks_at(&self, offset: i64) -> impl Iterator<Item = BlockId> {
        self.find(self.may_contain(offset), move |Bounds { first, last }| {
            (first..=last).contains(&offset)
        })
    }

    /// Returns the blocks that may mention any of the offsets.
    pub fn blocks_at_any(&self, offsets: &OffsetSet) -> impl Iterator<Item = BlockId> {
        let may_overlap = offsets.first().is_some_and(|first| first < self.exact_from)
            || !self.offsets.is_disjoint(offsets);
        self.find(may_overlap, |Bounds { first, last }| {
            offsets.contains(last) || offsets.len_within(first, last) > 0
        })
    }

    /// Returns the blocks that mention this offset or a higher one.
    pub fn blocks_from(&self, offset: i64) -> impl Iterator<Item = BlockId> {
        self.find(true, move |bounds| bounds.last >= offset)
    }

    fn find(
        &self,
        is_possible: bool,
        matches: impl Fn(Bounds) -> bool + Copy,
    ) -> impl Iterator<Item = BlockId> {
        let groups = if is_possible {
            self.groups.as_slice()
        } else {
            &[]
        };
        let groups = groups
            .iter()
            .zip(self.blocks.chunks(GROUP_SIZE))
            .filter(move |(bounds, _)| matches(**bounds));
        groups
            .flat_map(|(_, blocks)| blocks)
            .filter(move |(_, bounds)| matches(*bounds))
            .map(|(block, _)| *block)
    }
}
