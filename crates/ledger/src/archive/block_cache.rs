//! Keeps the decoded blocks that one scan is working with.
//!
//! A scan reads dead letters roughly in the order in which they were replayed, so it needs few
//! blocks at a time. A block that it keeps returning to is pinned, which limits the time spent
//! decoding in any order.

use super::BlockId;
use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;

const CAPACITY: usize = 3;
/// A block is pinned once it has been decoded this often.
const MAX_DECODES: u8 = 8;

/// A small LRU cache of what was built from each block. A clone starts empty.
pub struct BlockCache<T, K = BlockId>(Mutex<Blocks<T, K>>);

struct Blocks<T, K> {
    /// The most recently used block comes first.
    recent: VecDeque<(K, Arc<T>)>,
    pinned: HashMap<K, Arc<T>>,
    decodes: HashMap<K, u8>,
}

impl<T, K: Copy + Eq + Hash> BlockCache<T, K> {
    pub fn get(&self, block: K, decode: impl FnOnce() -> T) -> Arc<T> {
        let blocks = &mut *self.0.lock();
        if let Some(value) = blocks.find(block) {
            return value;
        }

        let value = Arc::new(decode());
        let decodes = blocks.decodes.entry(block).or_default();
        *decodes += 1;
        if *decodes == MAX_DECODES {
            blocks.pinned.insert(block, value.clone());
        } else {
            blocks.recent.truncate(CAPACITY - 1);
            blocks.recent.push_front((block, value.clone()));
        }
        value
    }
}

impl<T, K: Copy + Eq + Hash> Blocks<T, K> {
    fn find(&mut self, block: K) -> Option<Arc<T>> {
        let Some(index) = self.recent.iter().position(|(recent, _)| *recent == block) else {
            return self.pinned.get(&block).cloned();
        };
        let (_, value) = self.recent.remove(index)?;
        self.recent.push_front((block, value.clone()));
        Some(value)
    }
}

impl<T, K> Default for BlockCache<T, K> {
    fn default() -> Self {
        Self(Mutex::new(Blocks {
            recent: VecDeque::new(),
            pinned: HashMap::new(),
            decodes: HashMap::new(),
        }))
    }
}

impl<T, K> Clone for BlockCache<T, K> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<T, K> fmt::Debug for BlockCache<T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of decodes, and how many blocks are still in memory.
    fn look_up(blocks: impl Iterator<Item = BlockId>) -> (usize, usize) {
        let cache = BlockCache::<_>::default();
        let marker = Arc::new(());
        let mut decodes = 0;
        for block in blocks {
            let value = cache.get(block, || {
                decodes += 1;
                (block, marker.clone())
            });
            assert_eq!(value.0, block);
        }
        (decodes, Arc::strong_count(&marker) - 1)
    }

    #[test]
    fn scan_in_order_keeps_few_blocks() {
        assert_eq!(
            look_up((0..100).flat_map(|block| [block, block + 1, block])),
            (101, CAPACITY)
        );
    }

    #[test]
    fn cycling_scan_decodes_each_block_a_limited_number_of_times() {
        let (decodes, _) = look_up((0..20).cycle().take(10_000));
        assert!(
            decodes <= 20 * usize::from(MAX_DECODES),
            "{decodes} decodes"
        );
    }
}
