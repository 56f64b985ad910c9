//! Stores finished replays in compressed blocks.
//!
//! Few replays are ever looked up again, and those of one queue are so alike that they compress to
//! a small fraction of their decoded size. An evicted block keeps only a summary and the positions
//! of its entries, from which it can be loaded again.

mod block;
mod block_cache;
mod block_map;

pub use block::Block;
pub use block_cache::BlockCache;
pub use block_map::BlockMap;

use crate::replay_history::{ReplayHistory, StartedReplay};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

/// The position of a block in its archive.
pub type BlockId = u32;

/// The finished replays of one dead-letter topic, in the order in which they were added.
///
/// Clones share the blocks, so a block that one of them loads is loaded for all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Archive {
    blocks: Vec<Arc<Block>>,
    /// The hash of each UID and name, with each block that has held such a replay.
    keys: BTreeSet<(u32, BlockId)>,
}

/// Identifies the contents of the full blocks, also in an archive that was built again from the
/// ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint(Vec<u64>);

impl Archive {
    /// Adds a replay to the last block, or to a new one if that is full. Returns the block.
    pub fn add(&mut self, replay: &StartedReplay) -> BlockId {
        if self.blocks.last().is_none_or(|block| block.is_full()) {
            self.blocks.push(Arc::default());
        }
        let block = (self.blocks.len() - 1) as BlockId;
        self.block_mut(block).add(replay);

        let start = replay.start();
        self.keys.insert((key_hash(&start.uid), block));
        self.keys.insert((key_hash(&start.name), block));
        block
    }

    /// Removes a replay from its block, which must be loaded.
    pub fn remove(&mut self, uid: &str) -> Option<ReplayHistory> {
        let blocks: Vec<_> = self.blocks_with(uid).collect();
        blocks
            .into_iter()
            .find_map(|block| self.block_mut(block).remove(uid))
    }

    /// Compresses the last block, which stays plain text while replays are added to it.
    pub fn compress(&mut self) {
        if let Some(block) = self.blocks.last_mut() {
            Arc::make_mut(block).compress();
        }
    }

    pub fn block(&self, block: BlockId) -> &Block {
        &self.blocks[block as usize]
    }

    pub fn block_mut(&mut self, block: BlockId) -> &mut Block {
        Arc::make_mut(&mut self.blocks[block as usize])
    }

    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub fn blocks(&self) -> Range<BlockId> {
        0..self.blocks.len() as BlockId
    }

    /// Returns the blocks that may hold a replay with this UID or name.
    pub fn blocks_with(&self, key: &str) -> impl Iterator<Item = BlockId> + use<'_> {
        let hash = key_hash(key);
        self.keys
            .range((hash, 0)..=(hash, BlockId::MAX))
            .map(|(_, block)| *block)
    }

    pub fn checkpoint(&self) -> Checkpoint {
        let full = self.blocks.iter().take_while(|block| block.is_full());
        Checkpoint(full.map(|block| block.checksum()).collect())
    }

    /// Returns the blocks that the checkpoint does not cover, or that have changed since.
    pub fn blocks_since(&self, checkpoint: &Checkpoint) -> Vec<BlockId> {
        self.blocks()
            .filter(|id| checkpoint.0.get(*id as usize) != Some(&self.block(*id).checksum()))
            .collect()
    }
}

/// Hashes a UID or a name. A collision only causes one more block to be read.
fn key_hash(key: &str) -> u32 {
    hash(key) as u32
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
