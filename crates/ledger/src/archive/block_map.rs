//! Finds the blocks of an archive that mention an offset of one partition, without reading any.

use super::BlockId;
use redrive_kafka::offset_set::OffsetSet;
use std::collections::BTreeSet;

/// Offsets rise from block to block, so the bounds of this many blocks together rule most of them
/// out at once.
const GROUP_SIZE: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockMap {
    /// Most lookups are for other offsets, and this set rules them out.
    offsets: OffsetSet,
    /// Below this offset, which only expired blocks raise, the set is incomplete.
    exact_from: i64,
    blocks: Vec<(BlockId, Bounds)>,
    groups: Vec<Bounds>,
}

/// The lowest and the highest offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bounds(i64, i64);

impl Bounds {
    fn join(self, other: Self) -> Self {
        Self(self.0.min(other.0), self.1.max(other.1))
    }
}

impl BlockMap {
    /// Blocks must be added in ascending order.
    pub fn add(&mut self, block: BlockId, offsets: &OffsetSet) {
        let Some((first, last)) = offsets.first().zip(offsets.last()) else {
            return;
        };
        self.add_unarchived(offsets);
        self.add_bounds(block, Bounds(first, last));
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

    /// Keeps only the bounds of these blocks.
    pub fn expire(&mut self, expired: &BTreeSet<BlockId>) {
        let ends = self
            .blocks
            .iter()
            .filter(|(block, _)| expired.contains(block))
            .map(|(_, bounds)| bounds.1 + 1);
        if let Some(end) = ends.max().filter(|end| *end > self.exact_from) {
            self.exact_from = end;
            self.offsets = self.offsets.within(end, i64::MAX);
        }
    }

    /// Lookups no longer find these blocks.
    pub fn remove(&mut self, removed: &BTreeSet<BlockId>) {
        self.expire(removed);
        self.groups.clear();
        for (block, bounds) in std::mem::take(&mut self.blocks) {
            if !removed.contains(&block) {
                self.add_bounds(block, bounds);
            }
        }
    }

    /// The offsets after those of the expired blocks.
    pub fn offsets(&self) -> &OffsetSet {
        &self.offsets
    }

    pub fn may_contain(&self, offset: i64) -> bool {
        offset < self.exact_from || self.offsets.contains(offset)
    }

    /// Returns the blocks that may mention the offset.
    pub fn blocks_at(&self, offset: i64) -> impl Iterator<Item = BlockId> {
        self.find(self.may_contain(offset), move |Bounds(first, last)| {
            (first..=last).contains(&offset)
        })
    }

    /// Returns the blocks that may mention any of the offsets.
    pub fn blocks_at_any(&self, offsets: &OffsetSet) -> impl Iterator<Item = BlockId> {
        let may_overlap = offsets.first().is_some_and(|first| first < self.exact_from)
            || !self.offsets.is_disjoint(offsets);
        self.find(may_overlap, |Bounds(first, last)| {
            offsets.contains(last) || offsets.len_within(first, last) > 0
        })
    }

    /// Returns the blocks that mention this offset or a higher one.
    pub fn blocks_from(&self, offset: i64) -> impl Iterator<Item = BlockId> {
        self.find(true, move |Bounds(_, last)| last >= offset)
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
