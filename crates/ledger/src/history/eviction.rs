//! Frees the replays whose dead letters Kafka has deleted, and loads them again for the few lookups
//! that still need them.
//!
//! Such a replay can still matter, because a message that it sent may have returned as a newer dead
//! letter, or may fail again at any time. So eviction only saves memory, and never changes an
//! answer.

use super::History;
use crate::LedgerError;
use crate::archive::BlockId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl History {
    /// Loads the replays with this UID or name.
    pub async fn load_named(&self, name: &str) -> Result<(), LedgerError> {
        self.finished
            .load(
                &self.source,
                self.finished.archive.blocks_with(name).collect(),
            )
            .await
    }

    /// Loads the replays whose dead letters may still exist. They were evicted if the topic could
    /// not be seen.
    pub(crate) async fn load_unexpired(&self) -> Result<(), LedgerError> {
        let archive = &self.finished.archive;
        let unexpired = archive
            .blocks()
            .filter(|block| !archive.block(*block).is_expired);
        self.finished.load(&self.source, unexpired.collect()).await
    }

    pub fn has_evicted(&self) -> bool {
        self.finished.has_evicted
    }

    /// Whether an entry of this replay can be added without loading its earlier ones.
    pub(crate) fn can_add(&self, uid: &str) -> bool {
        if !self.has_evicted() {
            return true;
        }
        let mut blocks = self.finished.archive.blocks_with(uid);
        blocks.all(|block| self.finished.is_loaded(block))
    }

    /// Returns the blocks that an eviction could free. The last block is never among them, because
    /// it still grows.
    pub(crate) fn evictable(&self) -> impl Iterator<Item = BlockId> {
        self.finished
            .archive
            .blocks()
            .rev()
            .skip(1)
            .filter(|block| self.finished.is_loaded(*block))
    }

    /// Evicts the blocks whose dead letters Kafka has deleted, and marks them as expired.
    ///
    /// `log_starts` are those of the dead-letter topic, or `None` if it is gone or hidden. In that
    /// case every block is evicted, but none expires.
    pub(crate) fn evict(&mut self, log_starts: Option<&BTreeMap<i32, i64>>) {
        let expired = log_starts
            .map(|log_starts| self.newly_expired(log_starts))
            .unwrap_or_default();
        let archive = &self.finished.archive;
        let is_unneeded =
            |block: &BlockId| log_starts.is_none() || archive.block(*block).is_expired;
        let evicted: Vec<_> = self
            .evictable()
            .filter(is_unneeded)
            .chain(expired.iter().copied())
            .collect();
        if evicted.is_empty() {
            return;
        }

        if let Some(log_starts) = log_starts {
            for rewinds in self.rewinds.values_mut() {
                Arc::make_mut(rewinds).forget_below(log_starts);
            }
        }

        let finished = Arc::make_mut(&mut self.finished);
        finished.has_evicted = true;
        for id in evicted {
            let block = finished.archive.block_mut(id);
            block.evict();
            if expired.contains(&id) {
                block.is_expired = true;
                block.dead_letter_ends.clear();
            }
        }

        // A deleted dead letter is never looked up again, but its message can still fail.
        for map in finished.dead_letters.values_mut() {
            map.remove(&expired);
        }
        for map in finished.messages.values_mut() {
            map.expire(&expired);
        }
        for map in self.targets.values_mut() {
            Arc::make_mut(map).expire(&expired);
        }
    }

    /// Returns the blocks that expire now.
    ///
    /// A block expires once Kafka has deleted its dead letters and those of the next block. By
    /// then, the dead letters that returned from its replays are usually gone too.
    fn newly_expired(&self, log_starts: &BTreeMap<i32, i64>) -> BTreeSet<BlockId> {
        let archive = &self.finished.archive;
        let is_deleted = |block: BlockId| {
            let mut ends = archive.block(block).dead_letter_ends.iter();
            ends.all(|(partition, end)| log_starts.get(partition) >= Some(end))
        };
        let mut expired: BTreeSet<_> = self
            .evictable()
            .filter(|block| {
                !archive.block(*block).is_expired && is_deleted(*block) && is_deleted(block + 1)
            })
            .collect();

        // The state of a replay that is not archived depends on others that handled its dead
        // letters.
        for start in self
            .recent
            .values()
            .filter_map(|replay| replay.start.as_ref())
        {
            expired = &expired - &self.finished.blocks_at_any(&start.selected);
        }
        expired
    }
}
