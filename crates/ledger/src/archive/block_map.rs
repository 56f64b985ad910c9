//! Finds the blocks of an archive that mention an offset of one partition, without reading any.

use super::BlockId;
use redrive_kafka::offset_set::OffsetSet;
use std::ops::RangeInclusive;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockMap {
    /// Most lookups are for other offsets, and this set rules them out.
    offsets: OffsetSet,
    /// The lowest and the highest offset that each block mentions.
    bounds: Vec<(BlockId, RangeInclusive<i64>)>,
}

impl BlockMap {
    /// Blocks must be added in ascending order.
    pub fn add(&mut self, block: BlockId, offsets: &OffsetSet) {
        let Some((first, last)) = offsets.first().zip(offsets.last()) else { return };
        self.add_unarchived(offsets);
        match self.bounds.last_mut() {
            Some((latest, bounds)) if *latest == block => {
                *bounds = first.min(*bounds.start())..=last.max(*bounds.end())
            }
            _ => self.bounds.push((block, first..=last)),
        }
    }

    /// Adds offsets that are in no block yet.
    pub fn add_unarchived(&mut self, offsets: &OffsetSet) {
        self.offsets.union_with(offsets);
    }

    pub fn offsets(&self) -> &OffsetSet {
        &self.offsets
    }

    /// Returns the blocks that may mention the offset.
    pub fn blocks_at(&self, offset: i64) -> impl Iterator<Item = BlockId> {
        let bounds = if self.offsets.contains(offset) { self.bounds.as_slice() } else { &[] };
        bounds.iter().filter(move |(_, bounds)| bounds.contains(&offset)).map(|(block, _)| *block)
    }

    /// Returns the blocks that may mention any of the offsets.
    pub fn blocks_at_any(&self, offsets: &OffsetSet) -> impl Iterator<Item = BlockId> {
        let bounds = if self.offsets.is_disjoint(offsets) { &[] } else { self.bounds.as_slice() };
        let overlaps = |bounds: &RangeInclusive<i64>| {
            offsets.contains(*bounds.end()) || offsets.len_within(*bounds.start(), *bounds.end()) > 0
        };
        bounds.iter().filter(move |(_, bounds)| overlaps(bounds)).map(|(block, _)| *block)
    }
}
