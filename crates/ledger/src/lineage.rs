//! Traces replayed records back to their messages, whichever queue's replay wrote them.
//!
//! Anyone can write a `redrive.origin` header, so only the ledger decides that a record is a replayed one.

mod writes;

use self::writes::{ReplayWrites, Write, WriteTable};
use super::archive::{Archive, BlockCache, BlockId, BlockMap};
use super::entry::LedgerEntry;
use super::moves::Move;
use super::position::{PartitionMap, Position, PositionSet};
use super::replay_ref::ReplayRef;
use redrive_kafka::offset_set::{OffsetSet, PartitionSets};
use redrive_kafka::{Coordinates, TopicId};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Every record that a replay wrote. Clones share what does not change, but each decodes its own blocks.
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    state: Arc<State>,
    blocks: BlockCache<WriteTable>,
}

/// Each replay is either in `recent` or in `finished`.
#[derive(Clone, Debug, Default)]
struct State {
    recent: WriteTable,
    finished: Arc<Finished>,
    /// The records of both. Most records were not replayed, and one lookup here rules them out.
    by_target: PartitionMap<Arc<BlockMap>>,
    /// The number of moves added, which shows whether anything has changed.
    revision: u64,
    /// The number of committed moves to each topic, by their writer.
    writers: BTreeMap<String, BTreeMap<Writer, u64>>,
    /// Every topic that has served as a replay topic.
    replay_topics: BTreeSet<String>,
    /// The dead letters that each replay took back, by UID.
    taken_back: Arc<BTreeMap<String, PartitionSets>>,
}

#[derive(Clone, Debug, Default)]
struct Finished {
    /// The key is each replay's UID.
    archive: Archive<ReplayWrites>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Writer {
    dlq_id: TopicId,
    group: String,
    is_to_source: bool,
}

impl Writer {
    fn new(replay: &ReplayRef, sent: &Move) -> Self {
        let is_to_source = sent.is_to(None) || replay.uses_replay_topic;
        Self { dlq_id: replay.dlq_id, group: replay.group.clone(), is_to_source }
    }

    /// Whether this is the queue's own replay to the source or its replay topic, which its history already accounts for.
    fn is_own(&self, recipient: &Recipient<'_>) -> bool {
        self.is_to_source && self.dlq_id == recipient.dlq_id && self.group == recipient.group
    }
}

/// A queue, and the topics that its group reads.
pub struct Recipient<'a> {
    pub dlq_id: TopicId,
    pub group: &'a str,
    pub topics: BTreeSet<&'a str>,
}

/// Records that reached a group through another queue's replay, or through a replay to another topic.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub replay: Arc<ReplayRef>,
    pub sent: Move,
}

/// A replayed record, and the ledger's entry for it.
#[derive(Clone, Debug)]
pub struct Link {
    pub replay: Arc<ReplayRef>,
    write: Arc<Write>,
    offset: i64,
}

impl Link {
    pub fn sent(&self) -> &Move {
        &self.write.sent
    }

    pub fn is_committed(&self) -> bool {
        self.write.is_committed
    }

    /// `None` if an older version sent the record. Its dead letter then names the previous record.
    pub fn origin(&self) -> Option<Position<'_>> {
        let origins = self.sent().origins.as_ref()?;
        Some(origins.partition().at(origins.offsets.nth(self.sent().target_offsets.rank_of(self.offset)?)?))
    }

    /// The partition and offset of the dead letter that the record was sent for.
    pub fn dead_letter(&self) -> Option<(i32, i64)> {
        Some((self.sent().dlq_partition, self.sent().dead_letter_sent_to(self.offset)?))
    }
}

impl Lineage {
    /// The kinds of entry that [`Self::add`] uses.
    pub(super) const KINDS: [&str; 5] = ["start", "outcome", "uncertain", "unconfirmed", "end"];

    pub fn add(&mut self, dlq: TopicId, entry: &LedgerEntry) {
        self.blocks = BlockCache::default();
        let state = Arc::make_mut(&mut self.state);
        match entry {
            LedgerEntry::Start(start) if !start.dismisses => {
                state.restore(&start.uid);
                state.replay_topics.extend(start.destination.replay_topics.values().cloned());
                state.recent.add_replay(ReplayRef::new(dlq, start));
            }
            LedgerEntry::Outcome(outcome) => state.add_moves(&outcome.uid, &outcome.moves, true),
            LedgerEntry::Uncertain(uncertain) => state.add_moves(&uncertain.uid, &uncertain.moves, false),
            LedgerEntry::Unconfirmed(entry) if !entry.taken_back.is_empty() => {
                Arc::make_mut(&mut state.taken_back).insert(entry.uid.clone(), entry.taken_back.clone());
            }
            LedgerEntry::End(end) => state.archive(&end.uid),
            _ => {}
        }
    }

    pub fn revision(&self) -> u64 {
        self.state.revision
    }

    /// Returns `None` unless a replay wrote the record. Records of aborted transactions count, because they can fail too.
    pub fn link(&self, record: Position<'_>) -> Option<Link> {
        self.link_in(self.state.by_target.get(record.partition())?, record)
    }

    /// Returns whether the record failed, and the queue that replayed it has taken the message back.
    pub fn is_taken_back(&self, link: &Link) -> bool {
        let Some(taken_back) = self.state.taken_back.get(&link.replay.uid) else { return false };
        link.dead_letter().is_some_and(|(partition, offset)| taken_back.contains(partition, offset))
    }

    /// Returns the replayed records at these coordinates, in every topic that has had the name.
    pub fn links_of_any_id(&self, at: &Coordinates) -> impl Iterator<Item = Link> {
        let targets = self.state.by_target.of_any_id(&at.topic, at.partition);
        targets.filter_map(|(id, target)| self.link_in(target, Position::new(at, id)))
    }

    /// Returns the topic of a record or, if a replay wrote it to a replay topic, the topic of its origin.
    pub fn main_topic<'a>(&self, record: &'a Coordinates) -> Cow<'a, str> {
        if self.state.replay_topics.contains(&record.topic)
            && let Some(link) = self.links_of_any_id(record).max_by_key(|link| link.write.sequence)
            && let Some(origin) = link.origin().filter(|_| link.replay.uses_replay_topic)
        {
            return origin.topic.to_owned().into();
        }
        record.topic.as_str().into()
    }

    fn link_in(&self, target: &BlockMap, record: Position<'_>) -> Option<Link> {
        if !target.offsets().contains(record.offset) {
            return None;
        }
        let archived = target.blocks_at(record.offset).filter_map(|block| self.table(block).link(record));
        archived.chain(self.state.recent.link(record)).max_by_key(|link| link.write.sequence)
    }

    fn table(&self, block: BlockId) -> Arc<WriteTable> {
        self.blocks.get(block, || self.state.finished.archive.read(block).into_iter().collect())
    }

    /// Returns the offsets that replays wrote to this partition, in every topic that has had the name.
    pub fn offsets_of_any_id(&self, topic: &str, partition: i32) -> impl Iterator<Item = &OffsetSet> + use<'_> {
        self.state.by_target.of_any_id(topic, partition).map(|(_, target)| target.offsets())
    }

    /// Returns whether a replay wrote any of these records.
    pub fn wrote_any(&self, records: &PositionSet) -> bool {
        let by_target = &self.state.by_target;
        records
            .iter()
            .any(|(at, offsets)| by_target.get(at).is_some_and(|target| !target.offsets().is_disjoint(offsets)))
    }

    /// Returns a number that rises with [`Self::deliveries`], without decoding a block.
    pub fn delivery_count(&self, recipient: &Recipient<'_>) -> u64 {
        let writers = recipient.topics.iter().filter_map(|topic| self.state.writers.get(*topic)).flatten();
        writers.filter(|(writer, _)| !writer.is_own(recipient)).map(|(_, moves)| moves).sum()
    }

    /// Returns the committed deliveries in ledger order. This decodes every block.
    pub fn deliveries(&self, recipient: &Recipient<'_>) -> Vec<Delivery> {
        let mut deliveries = BTreeMap::new();
        let archived = self.state.finished.archive.blocks().map(|block| self.table(block));
        for table in archived.chain([Arc::new(self.state.recent.clone())]) {
            for (replay, Write { sent, sequence, .. }) in table.committed() {
                if recipient.topics.contains(sent.target.topic.as_str()) && !Writer::new(replay, sent).is_own(recipient)
                {
                    deliveries.insert(*sequence, Delivery { replay: replay.clone(), sent: sent.clone() });
                }
            }
        }
        deliveries.into_values().collect()
    }
}

impl State {
    fn add_moves(&mut self, uid: &str, moves: &[Move], is_committed: bool) {
        self.restore(uid);
        for sent in moves {
            self.revision += 1;
            if is_committed && let Some(replay) = self.recent.replay(uid) {
                *self
                    .writers
                    .entry(sent.target.topic.clone())
                    .or_default()
                    .entry(Writer::new(replay, sent))
                    .or_default() += 1;
            }
            Arc::make_mut(self.by_target.get_or_default(sent.target_partition())).add_unarchived(&sent.target_offsets);
            self.recent.add_write(Write { uid: uid.into(), is_committed, sequence: self.revision, sent: sent.clone() });
        }
    }

    fn archive(&mut self, uid: &str) {
        let Some(replay) = self.recent.remove(uid) else { return };
        let finished = Arc::make_mut(&mut self.finished);
        let Some(block) = finished.archive.add(&replay, &[uid]) else { return self.recent.insert(replay) };
        for Write { sent, .. } in &replay.writes {
            Arc::make_mut(self.by_target.get_or_default(sent.target_partition())).add(block, &sent.target_offsets);
        }
    }

    /// Takes a replay out of the archive, for an entry that follows its end.
    fn restore(&mut self, uid: &str) {
        if self.recent.replay(uid).is_some() || self.finished.archive.blocks_with(uid).next().is_none() {
            return;
        }
        let archive = &mut Arc::make_mut(&mut self.finished).archive;
        if let Some(replay) = archive.remove(uid, |archived| archived.replay.uid == uid) {
            self.recent.insert(replay);
        }
    }
}
