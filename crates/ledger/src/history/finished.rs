//! The archived replays of one dead-letter topic, and what must be known about them without reading a block.

use crate::archive::{Archive, BlockId, BlockMap};
use crate::entry::Start;
use crate::position::PartitionMap;
use crate::replay_history::ReplayHistory;
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::PartitionSets;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FinishedReplays {
    /// The keys are each replay's UID and name.
    pub archive: Archive<ReplayHistory>,
    pub dead_letters: BTreeMap<i32, BlockMap>,
    /// The source and origin positions of the messages that were sent or dismissed.
    pub messages: PartitionMap<BlockMap>,
    /// The earliest and the latest start that recorded each topic with each ID.
    pub topics: BTreeMap<(String, TopicId), (i64, i64)>,
}

impl FinishedReplays {
    /// Returns false if the replay is too large to archive.
    pub fn add(&mut self, start: &Start, replay: &ReplayHistory) -> bool {
        let Some(block) = self.archive.add(replay, &[&start.uid, &start.name]) else { return false };
        let dead_letters = [&start.selected, &start.redundant, &replay.sent(), &replay.dismissed(), &replay.reopened()];
        for (partition, offsets) in dead_letters.into_iter().flatten() {
            self.dead_letters.entry(*partition).or_default().add(block, offsets);
        }
        for (partition, offsets) in replay.messages() {
            self.messages.get_or_default(partition).add(block, offsets);
        }
        for (topic, id) in &start.topics {
            let (first, last) = self.topics.entry((topic.clone(), *id)).or_insert((start.at, start.at));
            *first = start.at.min(*first);
            *last = start.at.max(*last);
        }
        true
    }

    /// Returns the blocks that may mention any of these dead letters.
    pub fn blocks_at_any(&self, dead_letters: &PartitionSets) -> BTreeSet<BlockId> {
        let known = dead_letters.iter().filter_map(|(partition, set)| Some((self.dead_letters.get(partition)?, set)));
        known.flat_map(|(map, offsets)| map.blocks_at_any(offsets)).collect()
    }
}
