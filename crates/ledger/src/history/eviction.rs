//! Frees the replays whose dead letters Kafka has deleted, and loads them again for the few lookups
//! that still need them.
//!
//! Such a replay can still matter, because a message that it sent may have returned as a newer dead
//! letter, or may fail again at any time. So eviction only saves memory, and never changes an
//! answer. Packs are evicted whatever their age.

use super::{History, final_replay};
use crate::archive::BlockId;
use crate::{LedgerError, StartedReplay};
use redrive_kafka::Span;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl History {
    /// Loads what every caller can rely on: the unpacked replays whose dead letters may still
    /// exist, and the packs that the state of an interrupted message depends on.
    pub(crate) async fn load_essentials(&self) -> Result<(), LedgerError> {
        let mut blocks = BTreeSet::new();
        for (id, block) in self.finished.archive.iter() {
            if !block.is_loaded() && !block.is_past_retention && block.pack().is_none() {
                blocks.insert(id);
            }
        }
        for replay in self.recent.values() {
            blocks.extend(self.finished.blocks_at_any(&replay.uncertain_offsets()));
        }
        self.finished.load(&self.source, blocks).await
    }

    pub fn has_evicted(&self) -> bool {
        self.finished.has_evicted
    }

    /// Whether an entry of this replay can be added without loading its earlier ones.
    pub(crate) fn can_add(&self, uid: &str) -> bool {
        if !self.has_evicted() || self.recent.contains_key(uid) {
            return true;
        }
        let mut blocks = self.finished.archive.blocks_with(uid);
        blocks.all(|block| self.finished.is_loaded(block))
    }

    pub(crate) fn loaded_pack_bytes(&self) -> usize {
        let archive = &self.finished.archive;
        let packs = archive.packs().values();
        packs.map(|block| archive.block(*block).body_bytes()).sum()
    }

    pub(crate) fn evict_packs(&mut self) {
        let archive = &mut Arc::make_mut(&mut self.finished).archive;
        for block in archive.packs().clone().into_values() {
            if archive.block(block).is_loaded() {
                archive.block_mut(block).evict();
            }
        }
    }

    pub(crate) fn has_evictable(&self) -> bool {
        self.evictable().next().is_some() || self.interrupted().next().is_some()
    }

    /// Returns the replays that only an interrupted batch keeps from being archived.
    fn interrupted(&self) -> impl Iterator<Item = StartedReplay> {
        self.recent.values().filter_map(final_replay)
    }

    /// Archives the interrupted replays whose dead letters Kafka has deleted.
    fn archive_interrupted(&mut self, log_starts: &BTreeMap<i32, i64>) {
        let is_due = |replay: &StartedReplay| {
            let spans = replay.start().selected.spans();
            let is_deleted = |span: &Span| log_starts.get(&span.partition) >= Some(&span.until);
            spans.iter().all(is_deleted) && !self.may_have_resent(replay)
        };
        let due: Vec<_> = self.interrupted().filter(is_due).collect();
        for replay in due {
            self.recent.remove(&replay.start().uid);
            self.add_to_archive(&replay);
        }
    }

    /// Whether an earlier replay may have closed a message that this one was interrupted at. That
    /// message stays closed, which a block cannot tell by itself.
    fn may_have_resent(&self, replay: &StartedReplay) -> bool {
        let interrupted = replay.uncertain_offsets();
        let blocks = self.finished.blocks_at_any(&interrupted);
        if !blocks.iter().all(|block| self.finished.is_loaded(*block)) {
            return true;
        }
        self.recent_and(blocks.into_iter()).any(|earlier| {
            let start = earlier.start();
            let closed = [&earlier.sent(), &start.redundant, &start.siblings.all()];
            earlier.start_position < replay.start_position
                && closed
                    .iter()
                    .any(|it| it.intersection(&interrupted).count() > 0)
        })
    }

    /// Returns the blocks whose body or exact offsets an eviction could free. The open block is
    /// never among them, because it still grows.
    fn evictable(&self) -> impl Iterator<Item = BlockId> {
        let archive = &self.finished.archive;
        let blocks = archive.iter().filter(|(id, block)| match block.pack() {
            Some(_) => !block.is_past_retention,
            None => block.is_loaded() && !archive.is_open(*id),
        });
        blocks.map(|(id, _)| id)
    }

    /// Evicts the blocks whose dead letters Kafka has deleted, and marks them as past retention.
    ///
    /// `log_starts` are those of the dead-letter topic, or `None` if it is gone or hidden. In that
    /// case every block is evicted, but none is marked.
    pub(crate) fn evict(&mut self, log_starts: Option<&BTreeMap<i32, i64>>) {
        if let Some(log_starts) = log_starts {
            self.archive_interrupted(log_starts);
        }
        let passed = log_starts
            .map(|log_starts| self.newly_past_retention(log_starts))
            .unwrap_or_default();
        let is_unneeded = |id: &BlockId| {
            let block = self.finished.archive.block(*id);
            block.is_loaded() && (log_starts.is_none() || block.is_past_retention)
        };
        let evicted: Vec<_> = self
            .evictable()
            .filter(is_unneeded)
            .chain(passed.iter().copied())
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
            finished.archive.block_mut(id).evict();
        }
        self.forget_dead_letters(&passed);
    }

    /// Marks blocks as past retention, and removes their exact offsets from the indexes.
    pub(super) fn forget_dead_letters(&mut self, blocks: &BTreeSet<BlockId>) {
        let finished = Arc::make_mut(&mut self.finished);
        for id in blocks {
            let block = finished.archive.block_mut(*id);
            block.is_past_retention = true;
            block.dead_letter_ends.clear();
        }

        // A deleted dead letter is never looked up again, but its message can still fail.
        for (partition, map) in &mut finished.dead_letters {
            map.forget_offsets(blocks);
            map.remove(blocks);
            for packed in [
                &mut finished.sent_in_packs,
                &mut finished.unconfirmed_in_packs,
            ] {
                let offsets = packed.partition_mut(*partition);
                *offsets = offsets.intersection(map.offsets());
            }
        }
        for map in finished.messages.values_mut() {
            map.forget_offsets(blocks);
        }
        for map in self.targets.values_mut() {
            Arc::make_mut(map).forget_offsets(blocks);
        }
    }

    /// A block is past retention once Kafka has deleted its dead letters and those of the next
    /// block. By then, the dead letters that returned from its replays are usually gone too.
    fn newly_past_retention(&self, log_starts: &BTreeMap<i32, i64>) -> BTreeSet<BlockId> {
        let archive = &self.finished.archive;
        let has_passed = |id: &BlockId| {
            let block = archive.block(*id);
            !block.is_past_retention
                && block.is_below(log_starts)
                && archive
                    .block_after(*id)
                    .is_some_and(|next| next.is_below(log_starts))
        };
        let mut passed: BTreeSet<_> = self.evictable().filter(has_passed).collect();

        // The state of a replay that is not archived depends on others that handled its dead
        // letters.
        for start in self
            .recent
            .values()
            .filter_map(|replay| replay.start.as_ref())
        {
            passed = &passed - &self.finished.blocks_at_any(&start.selected);
        }
        passed
    }
}
