//! The archived replays of one dead-letter topic, and what must be known about them without reading
//! a block.

use crate::LedgerError;
use crate::archive::{Archive, BlockId, BlockMap};
use crate::pack::{Pack, TopicPeriod};
use crate::position::PartitionMap;
use crate::replay_history::StartedReplay;
use crate::reread::{EntryLocator, EntrySource};
use redrive_kafka::offset_set::PartitionSets;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedReplays {
    pub archive: Archive,
    /// The blocks that mention each dead letter, by partition. Those past retention are left out.
    pub dead_letters: BTreeMap<i32, BlockMap>,
    /// The source and origin positions of the messages that were sent or dismissed.
    pub messages: PartitionMap<BlockMap>,
    /// When replays recorded each topic name with each ID.
    pub topics: Vec<TopicPeriod>,
    /// The dead letters that packed runs have sent.
    pub sent_in_packs: PartitionSets,
    /// The dead letters that the verdict of a packed run has opened again.
    pub unconfirmed_in_packs: PartitionSets,
    /// Whether any block was ever evicted. Until then, nothing needs to be loaded.
    pub has_evicted: bool,
    pub locator: EntryLocator,
}

impl FinishedReplays {
    pub fn add(&mut self, replay: &StartedReplay) -> BlockId {
        let start = replay.start();
        let block = self.archive.add(replay);

        let dead_letters = [
            &start.selected,
            &start.redundant,
            &start.siblings.all(),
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
        for period in TopicPeriod::of(replay) {
            period.add_to(&mut self.topics);
        }
        block
    }

    pub fn add_pack(&mut self, pack: &Pack, position: usize, last_position: usize) -> BlockId {
        let index = &pack.index;
        let block = self.archive.add_pack(pack, position, last_position);
        self.has_evicted = true;

        for (partition, offsets) in &index.dead_letters {
            self.dead_letters
                .entry(*partition)
                .or_default()
                .add(block, offsets);
        }
        for records in &index.messages {
            self.messages
                .get_or_default(records.partition())
                .add(block, &records.offsets);
        }
        for period in &index.topics {
            period.clone().add_to(&mut self.topics);
        }
        self.sent_in_packs.add(&index.sent);
        self.unconfirmed_in_packs.add(&index.unconfirmed);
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
        let blocks = blocks.into_iter().map(|block| self.archive.block(block));
        let evicted: Vec<_> = blocks.filter(|block| !block.is_loaded()).collect();
        if evicted.is_empty() {
            return Ok(());
        }
        Box::pin(self.locator.load(source, &evicted)).await
    }
}
