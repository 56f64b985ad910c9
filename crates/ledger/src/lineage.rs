//! Traces replayed records back to their messages, whichever queue's replay wrote them.
//!
//! Anyone can write a `redrive.origin` header, so only the ledger decides that a record is a replayed one.

use super::entry::Entry;
use super::moves::Move;
use super::position::{PartitionMap, Position, PositionSet};
use super::replay_ref::ReplayRef;
use redrive_kafka::offset_set::OffsetSet;
use redrive_kafka::{Coordinates, TopicId};
use std::collections::HashMap;
use std::sync::Arc;

/// Every record that a replay wrote. Clones share what does not change.
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    /// Keyed by UID.
    replays: HashMap<Arc<str>, Arc<ReplayRef>>,
    by_target: PartitionMap<Arc<Target>>,
    /// The number of moves added, which shows whether anything has changed.
    revision: u64,
}

#[derive(Clone, Debug, Default)]
struct Target {
    /// Most records were not replayed, and one lookup here rules them out.
    all: OffsetSet,
    writes: Vec<Arc<Write>>,
}

#[derive(Clone, Debug)]
struct Write {
    uid: Arc<str>,
    is_committed: bool,
    sent: Move,
}

/// A replayed record, and the ledger's entry for it.
#[derive(Clone, Copy, Debug)]
pub struct Link<'a> {
    pub replay: &'a Arc<ReplayRef>,
    pub sent: &'a Move,
    pub is_committed: bool,
    offset: i64,
}

impl<'a> Link<'a> {
    /// `None` if an older version sent the record. Its dead letter then names the previous record.
    pub fn origin(&self) -> Option<Position<'a>> {
        let origins = self.sent.origins.as_ref()?;
        Some(origins.partition().at(origins.offsets.nth(self.sent.target_offsets.rank_of(self.offset)?)?))
    }

    /// The partition and offset of the dead letter that the record was sent for.
    pub fn dead_letter(&self) -> Option<(i32, i64)> {
        Some((self.sent.dlq_partition, self.sent.dead_letter_sent_to(self.offset)?))
    }
}

impl Lineage {
    pub fn add(&mut self, dlq: TopicId, entry: &Entry) {
        match entry {
            Entry::Start(start) if !start.dismisses => {
                self.replays.insert(start.uid.as_str().into(), Arc::new(ReplayRef::new(dlq, start)));
            }
            Entry::Outcome(outcome) => self.add_moves(&outcome.uid, &outcome.moves, true),
            Entry::Uncertain(uncertain) => self.add_moves(&uncertain.uid, &uncertain.moves, false),
            _ => {}
        }
    }

    fn add_moves(&mut self, uid: &str, moves: &[Move], is_committed: bool) {
        let uid: Arc<str> = uid.into();
        for sent in moves {
            self.revision += 1;
            let target = Arc::make_mut(self.by_target.get_or_default(sent.target_partition()));
            target.all.union_with(&sent.target_offsets);
            let similar =
                target.writes.iter_mut().filter(|write| write.uid == uid && write.is_committed == is_committed);
            if !Move::merge_into(similar.map(|write| &mut Arc::make_mut(write).sent), sent) {
                target.writes.push(Arc::new(Write { uid: uid.clone(), is_committed, sent: sent.clone() }));
            }
        }
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns `None` unless a replay wrote the record. Records of aborted transactions count, because they can fail too.
    pub fn link(&self, record: Position<'_>) -> Option<Link<'_>> {
        self.link_in(self.by_target.get(record.partition())?, record.offset)
    }

    /// Returns the replayed records at these coordinates, in every topic that has had the name.
    pub fn links_of_any_id(&self, at: &Coordinates) -> impl Iterator<Item = Link<'_>> + use<'_> {
        let offset = at.offset;
        self.by_target.of_any_id(&at.topic, at.partition).filter_map(move |(_, target)| self.link_in(target, offset))
    }

    fn link_in<'a>(&'a self, target: &'a Target, offset: i64) -> Option<Link<'a>> {
        if !target.all.contains(offset) {
            return None;
        }
        let write = target.writes.iter().rfind(|write| write.sent.target_offsets.contains(offset))?;
        Some(Link {
            replay: self.replays.get(&write.uid)?,
            sent: &write.sent,
            is_committed: write.is_committed,
            offset,
        })
    }

    /// Returns the offsets that replays wrote to this partition, in every topic that has had the name.
    pub fn offsets_of_any_id(&self, topic: &str, partition: i32) -> impl Iterator<Item = &OffsetSet> + use<'_> {
        self.by_target.of_any_id(topic, partition).map(|(_, target)| &target.all)
    }

    /// Returns whether a replay wrote any of these records.
    pub fn wrote_any(&self, records: &PositionSet) -> bool {
        records
            .iter()
            .any(|(at, offsets)| self.by_target.get(at).is_some_and(|target| !target.all.is_disjoint(offsets)))
    }

    /// Returns the committed moves of every group except `group`.
    pub fn sent_by_others<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (&'a ReplayRef, &'a Move)> {
        let writes = self.by_target.iter().flat_map(|(_, target)| &target.writes).filter(|write| write.is_committed);
        let moves = writes.filter_map(|write| Some((&**self.replays.get(&write.uid)?, &write.sent)));
        moves.filter(move |(replay, _)| replay.group != group)
    }
}
