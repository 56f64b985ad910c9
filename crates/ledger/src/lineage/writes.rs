//! Indexes the moves of some replays by their target.

use super::Link;
use crate::{Move, PartitionMap, Position, ReplayHistory, ReplayRef, Truncations};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::OffsetSet;
use std::borrow::Borrow;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct Write {
    pub replay: Arc<ReplayRef>,
    pub is_committed: bool,
    pub sent: Move,
    /// The dead letters in the move's partition that the replay took back.
    pub taken_back: Option<Arc<OffsetSet>>,
}

#[derive(Debug, Default)]
pub struct WriteTable(PartitionMap<Vec<Arc<Write>>>);

impl WriteTable {
    pub fn new(
        dlq: TopicId,
        truncations: &Truncations,
        replays: impl Iterator<Item = impl Borrow<ReplayHistory>>,
    ) -> Self {
        let mut table = Self::default();
        for replay in replays {
            table.add(dlq, truncations, replay.borrow());
        }
        table
    }

    fn add(&mut self, dlq: TopicId, truncations: &Truncations, replay: &ReplayHistory) {
        let Some(start) = &replay.start else { return };
        let reference = Arc::new(ReplayRef::new(dlq, start, truncations));
        let taken_back = replay
            .unconfirmed
            .iter()
            .flat_map(|entry| &entry.taken_back);
        let taken_back: Vec<_> = taken_back
            .map(|(partition, set)| (*partition, Arc::new(set.clone())))
            .collect();
        let aborted = replay.uncertain_moves().map(|sent| (sent, false));
        for (sent, is_committed) in aborted.chain(replay.sent_moves().map(|sent| (sent, true))) {
            // Merging the batches of a running replay keeps lookups short.
            let writes = self.0.get_or_default(sent.target_partition());
            let similar = writes.iter_mut().filter(|other| {
                Arc::ptr_eq(&other.replay, &reference) && other.is_committed == is_committed
            });
            if !Move::merge_into(similar.map(|other| &mut Arc::make_mut(other).sent), sent) {
                let taken_back = taken_back
                    .iter()
                    .find(|(partition, _)| *partition == sent.dlq_partition);
                let taken_back = taken_back.map(|(_, offsets)| offsets.clone());
                writes.push(Arc::new(Write {
                    replay: reference.clone(),
                    is_committed,
                    sent: sent.clone(),
                    taken_back,
                }));
            }
        }
    }

    pub fn link(&self, record: Position<'_>) -> Option<Link> {
        let writes = self.0.get(record.partition())?.iter();
        let writes = writes.filter(|write| write.sent.target_offsets.contains(record.offset));
        let write = writes.max_by_key(|write| write.replay.started_at)?;
        Some(Link {
            replay: write.replay.clone(),
            write: write.clone(),
            offset: record.offset,
        })
    }

    pub fn committed(&self) -> impl Iterator<Item = &Write> {
        self.0
            .iter()
            .flat_map(|(_, writes)| writes)
            .map(AsRef::as_ref)
            .filter(|write| write.is_committed)
    }
}
