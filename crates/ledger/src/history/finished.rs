//! The archived replays of one dead-letter topic, and what must be known about them without reading
//! a block.

use crate::LedgerError;
use crate::archive::{Archive, BlockId, BlockMap};
use crate::position::PartitionMap;
use crate::replay_history::StartedReplay;
use crate::reread::{EntryLocator, EntrySource};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::PartitionSets;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedReplays {
    pub archive: Archive,
    /// The blocks that mention each dead letter, by partition. Expired blocks are left out.
    pub dead_letters: BTreeMap<i32, BlockMap>,
    /// The source and origin positions of the messages that were sent or dismissed.
    pub messages: PartitionMap<BlockMap>,
    /// When replays recorded each topic name with each ID.
    pub topics: BTreeMap<(String, TopicId), StartTimes>,
    /// Whether any block was ever evicted. Until then, nothing needs to be loaded.
    pub has_evicted: bool,
    pub locator: EntryLocator,
}

/// The times at which the earliest and the latest of some replays started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartTimes {
    pub first: i64,
    pub last: i64,
}

impl FinishedReplays {
    pub fn add(&mut self, replay: &StartedReplay) -> BlockId {
        let start = replay.start();
        let block = self.archive.add(replay);

        let dead_letters = [
            &start.selected,
            &start.redundant,
            &replay.sent(),
            &replay.dismissed(),
            &replay.reopened(),
        ];
        for (partition, offsets) in dead_letters.into_iter().flatten() {
            self.dead_letters
                .entry(*partition)
                .or_default()
                .add(block, offsets);
        }
        for (partition, offsets) in replay.messages() {
            self.messages.get_or_default(partition).add(block, offsets);
        }
        for (topic, id) in &start.topics {
            let starts = self
                .topics
                .entry((topic.clone(), *id))
                .or_insert(StartTimes {
                    first: start.at,
                    last: start.at,
                });
            starts.first = starts.first.min(start.at);
            starts.last = starts.last.max(start.at);
        }
        block
    }

    /// Returns the blocks that may mention any of these dead letters.
    pub fn blocks_at_any(&self, dead_letters: &PartitionSets) -> BTreeSet<BlockId> {
        let known = dead_letters
            .iter()
            .filter_map(|(partition, set)| Some((self.dead_letters.get(partition)?, set)));
        known
            .flat_map(|(map, offsets)| map.blocks_at_any(offsets))
            .collect()
    }

    /// Returns the blocks that may mention a message at these coordinates, in any topic that has
    /// had the name.
    pub fn blocks_at_message(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
    ) -> impl Iterator<Item = BlockId> + use<'_> {
        self.messages
            .of_any_id(topic, partition)
            .flat_map(move |(_, map)| map.blocks_at(offset))
    }

    pub fn is_loaded(&self, block: BlockId) -> bool {
        self.archive.block(block).is_loaded()
    }

    /// Reads those of the blocks that are evicted from the ledger. They stay until the next
    /// eviction.
    pub async fn load(
        &self,
        source: &EntrySource,
        blocks: BTreeSet<BlockId>,
    ) -> Result<(), LedgerError> {
        for block in blocks {
            let block = self.archive.block(block);
            if !block.is_loaded() {
                block.restore(&Box::pin(self.locator.read(source, &block.entries)).await?);
            }
        }
        Ok(())
    }
}
