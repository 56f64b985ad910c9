//! Traces replayed records back to their messages, whichever queue's replay wrote them.
//!
//! Anyone can write a `redrive.origin` header, so only the ledger decides that a record is a
//! replayed one.
//!
//! Say that replays sent `orders-0@70` to `orders-0@95`, and that to `orders-0@120`. If
//! `orders-0@120` fails, the *lineage* gives its origin, `orders-0@70`, and the number of attempts.

mod deliveries;
mod writes;

pub use self::deliveries::{Delivery, DeliveryCache, Recipient};
use self::writes::{Write, WriteTable};
use super::archive::{BlockCache, BlockId, BlockMap};
use super::contents::Contents;
use super::entry::{Intent, LedgerEntry, Start};
use super::moves::Move;
use super::position::{Position, PositionSet};
use super::replay_ref::ReplayRef;
use crate::mentions::RangeMentions;
use crate::reread::EntrySource;
use crate::{Floors, History, LedgerError};
use redrive_kafka::offset_set::OffsetSet;
use redrive_kafka::{Coordinates, TopicId};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Every record that a replay wrote. Clones share the histories, but each decodes its own blocks.
///
/// The replay may be evicted, so the lookups of a [`Link`] are on the result of [`Self::load`].
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    contents: Arc<Contents>,
    source: EntrySource,
    /// By dead-letter topic and block. `None` stands for the replays that are not archived.
    tables: BlockCache<WriteTable, (TopicId, Option<BlockId>)>,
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

    /// Whether the record failed, and the queue that replayed it has taken the message back.
    pub fn is_taken_back(&self) -> bool {
        let Some(taken_back) = &self.write.taken_back else {
            return false;
        };
        self.dead_letter()
            .is_some_and(|(_, offset)| taken_back.contains(offset))
    }

    /// `None` if an older version sent the record. Its dead letter then names the previous record.
    pub fn origin(&self) -> Option<Position<'_>> {
        let origins = self.sent().origins.as_ref()?;
        Some(
            origins.partition().at(origins
                .offsets
                .nth(self.sent().target_offsets.rank_of(self.offset)?)?),
        )
    }

    /// The partition and offset of the dead letter that the record was sent for.
    pub fn dead_letter(&self) -> Option<(i32, i64)> {
        Some((
            self.sent().dlq_partition,
            self.sent().dead_letter_sent_to(self.offset)?,
        ))
    }
}

/// The links of the records that were [loaded](Lineage::load).
#[derive(Clone, Copy)]
pub struct Links<'a>(&'a Lineage);

impl Links<'_> {
    pub fn of(self, record: Position<'_>) -> Option<Link> {
        self.0.link(record)
    }

    pub fn of_any_id(self, at: &Coordinates) -> impl Iterator<Item = Link> {
        self.0.links_of_any_id(at)
    }

    pub fn is_replay_topic(self, topic: &str) -> bool {
        self.0.contents.replay_topics.contains(topic)
    }

    /// Returns the topic of a record or, if a replay wrote it to a replay topic, the topic of its
    /// origin.
    pub fn main_topic<'a>(self, record: &'a Coordinates) -> Cow<'a, str> {
        if self.is_replay_topic(&record.topic)
            && let Some(link) = self
                .of_any_id(record)
                .max_by_key(|link| link.replay.started_at)
            && link.replay.uses_replay_topic
            && let Some(origin) = link.origin()
        {
            return origin.topic.to_owned().into();
        }
        record.topic.as_str().into()
    }
}

impl Lineage {
    /// Returns the batches whose records may exist, although this has no link for them yet.
    pub fn open_intents(&self) -> impl Iterator<Item = (&Start, &Intent)> {
        let histories = self.contents.histories.values();
        histories
            .flat_map(|history| history.open_intents())
            .filter_map(|(replay, intent)| Some((replay.start.as_ref()?, intent)))
    }

    pub(super) fn new(contents: Arc<Contents>, source: EntrySource) -> Self {
        Self {
            contents,
            source,
            tables: BlockCache::default(),
        }
    }

    /// Adds an entry that was not read from Kafka.
    pub fn add(&mut self, dlq: TopicId, entry: &LedgerEntry) {
        self.tables = BlockCache::default();
        let offset = self
            .contents
            .histories
            .get(&dlq)
            .map_or(0, |history| history.entries);
        Arc::make_mut(&mut self.contents).add(dlq, entry.clone(), 0, offset as i64);
    }

    /// Returns a number that rises with every write.
    pub fn revision(&self) -> u64 {
        self.contents.moves
    }

    /// Returns the floors of all queues, because any of them can have sent a message to a group.
    pub fn floors(&self) -> &Arc<Floors> {
        &self.contents.floors
    }

    /// Loads the replays that may have written these records, in any topic that has had the name.
    pub async fn load(&self, records: &[Position<'_>]) -> Result<Links<'_>, LedgerError> {
        if !self.has_evicted() {
            return Ok(Links(self));
        }

        let mut blocks = BTreeMap::<TopicId, BTreeSet<BlockId>>::new();
        for record in records {
            for (dlq, history) in self.writers_of(record.topic) {
                let maps = history.targets.of_any_id(record.topic, record.partition);
                blocks
                    .entry(dlq)
                    .or_default()
                    .extend(maps.flat_map(|(_, map)| map.blocks_at(record.offset)));
            }
        }
        for (dlq, blocks) in blocks {
            self.contents.histories[&dlq]
                .finished
                .load(&self.source, blocks)
                .await?;
        }
        Ok(Links(self))
    }

    /// Whether [`Self::load`] can have any effect.
    pub fn has_evicted(&self) -> bool {
        self.contents.has_evicted
    }

    /// Returns `None` unless a replay wrote the record. Records of aborted transactions count,
    /// because they can fail too.
    pub(crate) fn link(&self, record: Position<'_>) -> Option<Link> {
        let mut latest: Option<Link> = None;
        for (dlq, history) in self.writers_of(record.topic) {
            let target = history.targets.get(record.partition());
            let Some(target) = target.filter(|target| target.may_contain(record.offset)) else {
                continue;
            };
            // The table of the recent replays has no block.
            let recent = (!history.recent.is_empty()).then_some(None);
            let links = target.blocks_at(record.offset).map(Some).chain(recent);
            let links = links.filter_map(|block| self.table(dlq, block).link(record));
            latest = latest
                .into_iter()
                .chain(links)
                .max_by_key(|link| link.replay.started_at);
        }
        latest
    }

    /// Returns the replayed records at these coordinates, in every topic that has had the name.
    pub(crate) fn links_of_any_id(&self, at: &Coordinates) -> impl Iterator<Item = Link> {
        let targets = self
            .targets(&at.topic, at.partition)
            .filter(|(_, target)| target.may_contain(at.offset));
        let ids: BTreeSet<_> = targets.map(|(id, _)| id).collect();
        ids.into_iter()
            .filter_map(|id| self.link(Position::new(at, id)))
    }

    /// Whether a replay wrote a record at these coordinates, or may have if it is an old one. This
    /// needs nothing loaded.
    pub fn may_have_written(&self, at: &Coordinates) -> bool {
        self.targets(&at.topic, at.partition)
            .any(|(_, target)| target.may_contain(at.offset))
    }

    /// Adds the records that a replay may have written, or that the ledger may have forgotten.
    pub fn add_mentions<'a>(&'a self, range: &mut RangeMentions<'a>) {
        for (_, target) in self.targets(range.source.topic, range.source.partition) {
            target.add_mentions(&mut range.records);
        }
        if self.floors().covers(range.source.at(range.records.first())) {
            range.records.add_all();
        }
    }

    /// Returns the offsets that replays wrote to this partition, in every topic that has had the
    /// name. It omits those that are older than the dead letters that Kafka still holds.
    pub fn offsets_of_any_id<'a>(
        &'a self,
        topic: &'a str,
        partition: i32,
    ) -> impl Iterator<Item = &'a OffsetSet> {
        self.targets(topic, partition)
            .map(|(_, target)| target.offsets())
    }

    /// Returns whether a recent replay wrote any of these records.
    pub fn wrote_any(&self, records: &PositionSet) -> bool {
        records.iter().any(|(at, offsets)| {
            let mut targets = self.targets(at.topic, at.partition);
            targets.any(|(id, target)| id == at.id && !target.offsets().is_disjoint(offsets))
        })
    }

    /// Returns the histories whose replays have written to a topic.
    fn writers_of(&self, topic: &str) -> impl Iterator<Item = (TopicId, &History)> + use<'_> {
        let dlqs = self
            .contents
            .writers
            .get(topic)
            .into_iter()
            .flat_map(BTreeMap::keys);
        dlqs.map(|dlq| (*dlq, self.contents.histories[dlq].as_ref()))
    }

    fn targets<'a>(
        &'a self,
        topic: &'a str,
        partition: i32,
    ) -> impl Iterator<Item = (TopicId, &'a BlockMap)> {
        let maps = self
            .writers_of(topic)
            .flat_map(move |(_, history)| history.targets.of_any_id(topic, partition));
        maps.map(|(id, map)| (id, map.as_ref()))
    }

    fn table(&self, dlq: TopicId, block: Option<BlockId>) -> Arc<WriteTable> {
        let history = &self.contents.histories[&dlq];
        self.tables.get((dlq, block), || match block {
            Some(block) => WriteTable::new(
                dlq,
                &history.truncations,
                history.finished.archive.block(block).read().into_iter(),
            ),
            None => WriteTable::new(dlq, &history.truncations, history.recent.values().cloned()),
        })
    }
}
