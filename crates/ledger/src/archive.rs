//! Stores finished replays in compressed blocks, in memory.
//!
//! No replay can ever be forgotten, because its messages can fail again at any time. Few are ever looked up again, though, and
//! those of one queue are so alike that they compress to a small fraction of their decoded size.

mod block_cache;
mod block_map;

pub use block_cache::BlockCache;
pub use block_map::BlockMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;

/// A block is full at this much JSON. Larger blocks would compress little better, and take longer to decode for one lookup.
const BLOCK_BYTES: usize = 64 << 10;
/// A larger item is mostly offset sets, which are compact already.
const MAX_ITEM_BYTES: usize = 256 << 10;
const COMPRESSION_LEVEL: i32 = 1;

/// The position of a block in its archive.
pub type BlockId = u32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archive<T> {
    blocks: Vec<Block>,
    /// The hash of each key, with each block that has held an item with that key.
    keys: BTreeSet<(u32, BlockId)>,
    item: PhantomData<T>,
}

/// A sequence of JSON values.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Block {
    compressed: Arc<[u8]>,
    size: usize,
    checksum: u64,
}

/// Identifies the contents of the full blocks, also in an archive that was built again from the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint(Vec<u64>);

impl<T> Default for Archive<T> {
    fn default() -> Self {
        Self { blocks: Vec::new(), keys: BTreeSet::new(), item: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned> Archive<T> {
    /// Returns the block that now holds the item, or `None` if the item is too large.
    pub fn add(&mut self, item: &T, keys: &[&str]) -> Option<BlockId> {
        let json = to_json(item);
        if json.len() > MAX_ITEM_BYTES {
            return None;
        }
        let last = self.blocks.pop_if(|block| block.size < BLOCK_BYTES);
        let earlier = last.map(|block| block.decompress()).unwrap_or_default();
        let block = self.blocks.len() as BlockId;
        self.blocks.push(Block::new(&[earlier, json].concat()));
        self.keys.extend(keys.iter().map(|key| (key_hash(key), block)));
        Some(block)
    }

    /// Removes the item that was added with `key` and satisfies `is_wanted`.
    pub fn remove(&mut self, key: &str, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let (block, mut items, index) = self.blocks_with(key).find_map(|block| {
            let items = self.read(block);
            let index = items.iter().position(&is_wanted)?;
            Some((block, items, index))
        })?;
        let item = items.remove(index);
        self.blocks[block as usize] = Block::new(&items.iter().flat_map(to_json).collect::<Vec<_>>());
        Some(item)
    }

    pub fn read(&self, block: BlockId) -> Vec<T> {
        let json = self.blocks[block as usize].decompress();
        let items = serde_json::Deserializer::from_slice(&json).into_iter();
        items.map(|item| item.expect("a block holds what was serialized into it")).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub fn blocks(&self) -> impl Iterator<Item = BlockId> + use<T> {
        0..self.blocks.len() as BlockId
    }

    /// Returns the blocks that may hold an item with this key.
    pub fn blocks_with(&self, key: &str) -> impl Iterator<Item = BlockId> + use<'_, T> {
        let hash = key_hash(key);
        self.keys.range((hash, 0)..=(hash, BlockId::MAX)).map(|(_, block)| *block)
    }

    pub fn checkpoint(&self) -> Checkpoint {
        let full = &self.blocks[..self.blocks.len().saturating_sub(1)];
        Checkpoint(full.iter().map(|block| block.checksum).collect())
    }

    /// Returns the blocks that the checkpoint does not cover, or that have changed since.
    pub fn blocks_since(&self, checkpoint: &Checkpoint) -> Vec<BlockId> {
        let has_changed = |id: usize| checkpoint.0.get(id) != Some(&self.blocks[id].checksum);
        self.blocks().filter(|block| has_changed(*block as usize)).collect()
    }
}

impl Block {
    fn new(json: &[u8]) -> Self {
        let compressed = zstd::bulk::compress(json, COMPRESSION_LEVEL).expect("compressing into memory cannot fail");
        Self { compressed: compressed.into(), size: json.len(), checksum: hash(json) }
    }

    fn decompress(&self) -> Vec<u8> {
        zstd::bulk::decompress(&self.compressed, self.size).expect("a block holds what was compressed into it")
    }
}

fn to_json<T: Serialize>(item: &T) -> Vec<u8> {
    serde_json::to_vec(item).expect("every entry can be serialized as JSON")
}

/// A collision only causes one more block to be read.
fn key_hash(key: &str) -> u32 {
    hash(key) as u32
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
