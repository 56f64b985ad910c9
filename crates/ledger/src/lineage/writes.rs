//! Indexes the moves of some replays by their target.

use super::Link;
use crate::moves::Move;
use crate::position::{PartitionMap, Position};
use crate::replay_ref::ReplayRef;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Write {
    pub uid: String,
    pub is_committed: bool,
    /// Rises in ledger order.
    pub sequence: u64,
    pub sent: Move,
}

/// Everything that one replay wrote.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplayWrites {
    pub replay: ReplayRef,
    pub writes: Vec<Write>,
}

/// Clones share what does not change.
#[derive(Clone, Debug, Default)]
pub struct WriteTable {
    /// Keyed by UID.
    replays: HashMap<String, Arc<ReplayRef>>,
    by_target: PartitionMap<Vec<Arc<Write>>>,
}

impl FromIterator<ReplayWrites> for WriteTable {
    fn from_iter<I: IntoIterator<Item = ReplayWrites>>(replays: I) -> Self {
        let mut table = Self::default();
        replays.into_iter().for_each(|replay| table.insert(replay));
        table
    }
}

impl WriteTable {
    pub fn replay(&self, uid: &str) -> Option<&Arc<ReplayRef>> {
        self.replays.get(uid)
    }

    pub fn add_replay(&mut self, replay: ReplayRef) {
        self.replays.insert(replay.uid.clone(), Arc::new(replay));
    }

    /// Merges the write into an earlier one of the same replay where possible.
    pub fn add_write(&mut self, write: Write) {
        let writes = self.by_target.get_or_default(write.sent.target_partition());
        let similar =
            writes.iter_mut().filter(|other| other.uid == write.uid && other.is_committed == write.is_committed);
        if !Move::merge_into(similar.map(|other| &mut Arc::make_mut(other).sent), &write.sent) {
            writes.push(Arc::new(write));
        }
    }

    pub fn insert(&mut self, ReplayWrites { replay, writes }: ReplayWrites) {
        self.add_replay(replay);
        for write in writes {
            self.by_target.get_or_default(write.sent.target_partition()).push(Arc::new(write));
        }
    }

    /// Returns `None` and changes nothing if the replay's start is unknown.
    pub fn remove(&mut self, uid: &str) -> Option<ReplayWrites> {
        let replay = Arc::unwrap_or_clone(self.replays.remove(uid)?);
        let mut removed = Vec::new();
        self.by_target.retain(|writes| {
            removed.extend(writes.extract_if(.., |write| write.uid == uid).map(Arc::unwrap_or_clone));
            !writes.is_empty()
        });
        Some(ReplayWrites { replay, writes: removed })
    }

    pub fn link(&self, record: Position<'_>) -> Option<Link> {
        let writes = self.by_target.get(record.partition())?.iter();
        let writes = writes.filter(|write| write.sent.target_offsets.contains(record.offset));
        let write = writes.max_by_key(|write| write.sequence)?;
        Some(Link { replay: self.replays.get(&write.uid)?.clone(), write: write.clone(), offset: record.offset })
    }

    pub fn committed(&self) -> impl Iterator<Item = (&Arc<ReplayRef>, &Write)> {
        let writes = self.by_target.iter().flat_map(|(_, writes)| writes).filter(|write| write.is_committed);
        writes.filter_map(|write| Some((self.replays.get(&write.uid)?, write.as_ref())))
    }
}
