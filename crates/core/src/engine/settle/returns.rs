//! Detects replayed messages that return as dead letters. Each dead-letter topic of the settling group is read from its end
//! offset before the first send, and searched for the coordinates of the sent messages. An application's retry topics are read
//! along with them.

use super::offsets::{Offsets, SettlingKind};
use super::retries::{self, Retries};
use super::sampler::WatchError;
use crate::engine::Job;
use crate::kafka::admin::{Admin, OffsetSpec, Topic, TopicLookup};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, Span, TopicPartition};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Move, WatchStart};
use crate::queue::format::Format;
use crate::scan::prepare::{DEAD_LETTER, Provenance, REPLAY};
use std::collections::{BTreeMap, BTreeSet};

/// Maps between target offsets and dead letters for everything that one replay has sent.
#[derive(Debug, Default)]
pub struct SentIndex {
    moves: BTreeMap<TopicPartition, PartitionMoves>,
}

#[derive(Debug, Default)]
struct PartitionMoves {
    /// The union of all target offsets. Most dead letters are unrelated to the replay, and one lookup here rules them out.
    all: OffsetSet,
    moves: Vec<Move>,
}

impl SentIndex {
    /// Merges a move that continues an earlier one, so that memory does not grow with the number of batches.
    pub fn add(&mut self, sent_move: &Move) {
        let target_moves = self.moves.entry(sent_move.target.clone()).or_default();
        target_moves.all.union_with(&sent_move.target_offsets);
        if !Move::merge_into(target_moves.moves.iter_mut(), sent_move) {
            target_moves.moves.push(sent_move.clone());
        }
    }

    /// The dead letters that were sent to these offsets.
    pub fn dead_letters_at(&self, offsets: &Offsets) -> PartitionSets {
        let requested = self.all_moves().filter_map(|sent_move| Some((sent_move, offsets.get(&sent_move.target)?)));
        let overlapping = requested.filter(|(sent_move, offsets)| !offsets.is_disjoint(&sent_move.target_offsets));
        PartitionSets::from_pairs(overlapping.flat_map(|(sent_move, offsets)| {
            sent_move
                .pairs()
                .filter(|(_, offset)| offsets.contains(*offset))
                .map(|(dlq_offset, _)| (sent_move.dlq_partition, dlq_offset))
        }))
    }

    /// The offsets that these dead letters were sent to.
    pub fn offsets_of(&self, dlq_offsets: &PartitionSets) -> Offsets {
        let mut offsets = Offsets::new();
        for sent_move in self.all_moves() {
            let requested =
                sent_move.pairs().filter(|(dlq_offset, _)| dlq_offsets.contains(sent_move.dlq_partition, *dlq_offset));
            offsets
                .entry(sent_move.target.clone())
                .or_default()
                .union_with(&requested.map(|(_, offset)| offset).collect());
        }
        offsets.retain(|_, offsets| !offsets.is_empty());
        offsets
    }

    /// Each of these dead letters with the coordinates that it was sent to.
    fn targets_of<'s>(&'s self, wanted: &'s PartitionSets) -> impl Iterator<Item = ((i32, i64), Coordinates)> {
        let moves = self.all_moves().filter(|sent_move| wanted.contains_key(&sent_move.dlq_partition));
        moves.flat_map(move |sent_move| {
            let Move { dlq_partition, target, .. } = sent_move;
            let pairs = sent_move.pairs().filter(|(offset, _)| wanted.contains(*dlq_partition, *offset));
            pairs.map(|(offset, sent_to)| {
                ((*dlq_partition, offset), Coordinates::new(&target.topic, target.partition, sent_to))
            })
        })
    }

    fn all_moves(&self) -> impl Iterator<Item = &Move> {
        self.moves.values().flat_map(|target_moves| &target_moves.moves)
    }

    /// The partition and offset of the dead letter that was sent to exactly these coordinates. Ranges cannot be used, because
    /// transaction markers lie between the records, and the phantom dead letters that they cause must not match.
    pub fn dead_letter_sent_to(&self, target: &Coordinates) -> Option<(i32, i64)> {
        let target_moves = self
            .moves
            .get(&target.topic_partition())
            .filter(|target_moves| target_moves.all.contains(target.offset))?;
        target_moves
            .moves
            .iter()
            .find_map(|sent_move| Some((sent_move.dlq_partition, sent_move.dead_letter_sent_to(target.offset)?)))
    }
}

/// A replayed message that became a dead letter again.
#[derive(Clone, Debug)]
pub struct Returned {
    /// The partition and offset of the dead letter that was replayed.
    pub replayed: (i32, i64),
    /// Where it was sent to.
    pub target: Coordinates,
    /// The new dead letter.
    pub dead_letter: DeadLetter,
    /// Whether both dead letters belong to the same group and topic.
    pub is_in_same_queue: bool,
}

/// Reads every dead-letter topic that one group has used since the first send.
#[derive(Debug)]
pub struct ReturnWatcher {
    group: String,
    cursors: Vec<TopicCursor>,
    retries: Retries,
}

impl ReturnWatcher {
    /// Starts at the current end offsets. A topic that does not exist receives no dead letters and is skipped.
    pub async fn start(admin: &Admin, group: &str, topics: &BTreeSet<String>) -> Result<Self, WatchError> {
        let mut watcher = Self::from_starts(group, Vec::new());
        for topic in topics {
            watcher.cursors.extend(TopicCursor::at_end(admin, topic).await?);
        }
        Ok(watcher)
    }

    /// Starts at the offsets where an earlier owner of the replay started.
    pub fn from_starts(group: &str, starts: Vec<WatchStart>) -> Self {
        Self {
            group: group.into(),
            cursors: starts.into_iter().map(TopicCursor::new).collect(),
            retries: Retries::default(),
        }
    }

    /// Starts watching `topic` unless it is already watched, and returns whether it was added. The topic is read from its
    /// beginning, because the group may have switched to it at any time since the last poll.
    pub async fn follow(&mut self, admin: &Admin, topic: &str) -> Result<bool, WatchError> {
        if topic.is_empty() || self.cursors.iter().any(|cursor| cursor.start.topic == topic) {
            return Ok(false);
        }
        let Some(mut cursor) = TopicCursor::at_end(admin, topic).await? else { return Ok(false) };
        cursor.start.ends = cursor.log_starts(admin).await?;
        cursor.positions = cursor.start.ends.clone();
        self.cursors.push(cursor);
        Ok(true)
    }

    /// Skips what an earlier owner has already read.
    pub fn seek(&mut self, positions: &[WatchStart]) {
        for cursor in &mut self.cursors {
            let is_same_topic =
                |position: &&WatchStart| (&position.topic, position.id) == (&cursor.start.topic, cursor.start.id);
            if let Some(position) = positions.iter().find(is_same_topic) {
                cursor.positions = position.ends.clone();
            }
        }
    }

    /// Skips dead letters that retention has deleted. This is safe only while no sent message could have returned.
    pub async fn skip_deleted(&mut self, admin: &Admin) -> Result<(), WatchError> {
        for cursor in &mut self.cursors {
            let topic = &cursor.start.topic;
            let partitions = cursor.positions.keys().map(|partition| TopicPartition::new(topic, *partition)).collect();
            let starts = admin.offsets(&partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted).await?;
            // A partition whose offset cannot be fetched is reported by the next `read`.
            for (partition, start) in starts.into_iter().filter_map(|(partition, start)| Some((partition, start.ok()?)))
            {
                cursor.positions.entry(partition.partition).and_modify(|position| *position = start.max(*position));
            }
        }
        Ok(())
    }

    /// The current read positions, for the ledger.
    pub fn positions(&self) -> Vec<WatchStart> {
        self.cursors
            .iter()
            .map(|cursor| WatchStart { ends: cursor.positions.clone(), ..cursor.start.clone() })
            .collect()
    }

    /// The initial read positions, for the ledger.
    pub fn starts(&self) -> Vec<WatchStart> {
        self.cursors.iter().map(|cursor| cursor.start.clone()).collect()
    }

    /// The sent messages that were waiting in a retry topic at the last read.
    pub fn retrying(&self) -> Offsets {
        self.retries.waiting()
    }

    /// Reads up to the current end offsets and returns the sent messages that became dead letters again.
    pub async fn read(&mut self, job: &Job, sent: &SentIndex) -> Result<Vec<Returned>, WatchError> {
        let admin = &job.queue.admin;
        let retry_commits = retries::read_commits(admin, job.retry_topics()).await?;
        let mut returned = Vec::new();
        // Positions advance on a copy. If one topic fails, the returns found in the others must be found again.
        let mut cursors = self.cursors.clone();
        for cursor in &mut cursors {
            let found = self.find_returns(job, sent, cursor).await?;
            // An application has one dead-letter topic, so any other is a retry topic, even if it is no longer known as one.
            let topic = &cursor.start.topic;
            if job.settling_kind() != Some(SettlingKind::Application) || *topic == job.dead_letter_topic {
                returned.extend(found);
                continue;
            }
            for Returned { dead_letter, target, .. } in found {
                self.retries.add(Coordinates::new(topic, dead_letter.partition, dead_letter.offset), target);
            }
        }
        self.retries.remove_committed(&retry_commits);
        self.cursors = cursors;
        Ok(returned)
    }

    /// A dead letter is a return if it names the coordinates of a sent record, or if it has kept that record's headers.
    async fn find_returns(
        &self,
        job: &Job,
        sent: &SentIndex,
        cursor: &mut TopicCursor,
    ) -> Result<Vec<Returned>, WatchError> {
        let provenance = &job.route.provenance;
        let is_application = job.settling_kind() == Some(SettlingKind::Application);
        let format = if is_application { provenance.format.clone() } else { Format::default() };
        let is_in_same_queue = (self.group.as_str(), cursor.start.id) == job.group_and_topic_id();
        let mut returned = Vec::new();
        let mut by_headers = BTreeMap::new();
        let visit = |record: Record| {
            // A record that is not a dead letter cannot be a return.
            let Some(dead_letter) = format.parse(&record).ok().filter(|parsed| parsed.group == self.group) else {
                return;
            };
            if let Some(replayed) = sent.dead_letter_sent_to(dead_letter.source.record()) {
                returned.push(Returned {
                    replayed,
                    target: dead_letter.source.record().clone(),
                    dead_letter,
                    is_in_same_queue,
                });
            } else if is_application && let Some(replayed) = replayed_by_headers(&record, provenance) {
                by_headers.insert(replayed, dead_letter);
            }
        };
        cursor.read(&job.queue.admin, &job.queue.settings, visit).await?;
        for (replayed, target) in sent.targets_of(&PartitionSets::from_pairs(by_headers.keys().copied())) {
            let dead_letter = by_headers.remove(&replayed);
            returned.extend(dead_letter.map(|dead_letter| Returned {
                replayed,
                target,
                dead_letter,
                is_in_same_queue,
            }));
        }
        Ok(returned)
    }
}

/// The partition and offset of the dead letter that this replay sent, according to the record's `redrive.*` headers.
fn replayed_by_headers(record: &Record, provenance: &Provenance) -> Option<(i32, i64)> {
    if record.header(REPLAY)? != provenance.replay.as_bytes() {
        return None;
    }
    let at = Coordinates::parse(str::from_utf8(record.header(DEAD_LETTER)?).ok()?)?;
    (at.partition >= 0 && at.offset >= 0).then_some((at.partition, at.offset))
}

/// The read positions in one topic.
#[derive(Clone, Debug)]
pub struct TopicCursor {
    start: WatchStart,
    positions: BTreeMap<i32, i64>,
}

impl TopicCursor {
    pub fn new(start: WatchStart) -> Self {
        Self { positions: start.ends.clone(), start }
    }

    async fn at_end(admin: &Admin, topic: &str) -> Result<Option<Self>, WatchError> {
        let start = WatchStart { topic: topic.into(), ..WatchStart::default() };
        let mut cursor = Self { start, positions: BTreeMap::new() };
        let Some(described) = describe_topic(admin, topic).await? else { return Ok(None) };
        cursor.start.id = described.id;
        let partitions =
            described.partitions.iter().map(|partition| TopicPartition::new(topic, partition.id)).collect();
        cursor.start.ends = offsets(admin, &partitions, OffsetSpec::Latest).await?;
        cursor.positions = cursor.start.ends.clone();
        Ok(Some(cursor))
    }

    async fn log_starts(&self, admin: &Admin) -> Result<BTreeMap<i32, i64>, WatchError> {
        let partitions = self.positions.keys().map(|partition| TopicPartition::new(&self.start.topic, *partition));
        offsets(admin, &partitions.collect(), OffsetSpec::Earliest).await
    }

    /// A partition that was added since the last read is read from its beginning.
    pub async fn read(
        &mut self,
        admin: &Admin,
        settings: &Settings,
        mut visit: impl FnMut(Record),
    ) -> Result<(), WatchError> {
        let topic = &self.start.topic;
        let described = self.check_topic_id(admin).await?;
        let partitions =
            described.partitions.iter().map(|partition| TopicPartition::new(topic, partition.id)).collect();
        let spans = self.unread(admin, &partitions).await?;
        if !spans.is_empty() {
            // A dead letter in an open transaction counts too, because the commit that goes with it may already be visible.
            let mut reader =
                Reader::open(settings, topic, spans.clone(), Isolation::ReadUncommitted, Order::ByPartition);
            while let Some(batch) = reader.next_batch().await {
                batch?.into_iter().for_each(&mut visit);
            }
        }
        // Requests address topics by name, so a topic recreated during the read would look as if nothing had returned.
        self.check_topic_id(admin).await?;
        self.positions.extend(spans.iter().map(|span| (span.partition, span.until)));
        Ok(())
    }

    async fn check_topic_id(&self, admin: &Admin) -> Result<Topic, WatchError> {
        let described =
            describe_topic(admin, &self.start.topic).await?.filter(|described| described.id == self.start.id);
        described.ok_or_else(|| WatchError::TopicLost { topic: self.start.topic.clone() })
    }

    async fn unread(&self, admin: &Admin, partitions: &BTreeSet<TopicPartition>) -> Result<Vec<Span>, WatchError> {
        let ends = offsets(admin, partitions, OffsetSpec::Latest).await?;
        let is_read = |(partition, end): (&i32, &i64)| self.positions.get(partition) == Some(end);
        if ends.iter().all(is_read) {
            return Ok(Vec::new());
        }
        let starts = offsets(admin, partitions, OffsetSpec::Earliest).await?;
        let mut spans = Vec::new();
        for (partition, log_start) in starts {
            let until = ends.get(&partition).copied().unwrap_or(log_start);
            let from = self.positions.get(&partition).copied().unwrap_or(log_start);
            if log_start > from {
                let partition = TopicPartition::new(&self.start.topic, partition);
                return Err(WatchError::DeadLettersMissed { partition, from, log_start });
            }
            if until > from {
                spans.push(Span { partition, from, until });
            }
        }
        Ok(spans)
    }
}

async fn describe_topic(admin: &Admin, topic: &str) -> Result<Option<Topic>, WatchError> {
    match admin.topics(&BTreeSet::from([topic.to_owned()])).await?.remove(topic) {
        Some(TopicLookup::Found(described)) => Ok(Some(described)),
        Some(TopicLookup::NotAuthorized) => Err(WatchError::DescribeDenied { topic: topic.into() }),
        _ => Ok(None),
    }
}

async fn offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<BTreeMap<i32, i64>, WatchError> {
    let response = admin.offsets(partitions, spec, Isolation::ReadUncommitted).await?;
    let read = |(partition, offset): (TopicPartition, Result<i64, _>)| match offset {
        Ok(offset) => Ok((partition.partition, offset)),
        Err(broker_error) => Err(WatchError::OffsetsUnavailable { partition, broker_error }),
    };
    response.into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicId;

    #[test]
    fn only_exact_coordinates_match_a_dead_letter() {
        let set = |text: &str| OffsetSet::parse(text).expect("ranges");
        let sent_move = |dlq_offsets: &str, targets: &str| Move {
            dlq_order: Vec::new(),
            origins: None,
            dlq_partition: 2,
            dlq_offsets: set(dlq_offsets),
            source: TopicPartition::new("orders", 0),
            source_id: TopicId::default(),
            source_offsets: set(dlq_offsets),
            target: TopicPartition::new("orders", 0),
            target_id: TopicId::default(),
            target_offsets: set(targets),
            attempt: 1,
        };
        let mut index = SentIndex::default();
        index.add(&sent_move("7,9", "100,101"));
        index.add(&sent_move("8", "103"));
        index.add(&sent_move("11-12", "105,107"));
        let find = |offset| index.dead_letter_sent_to(&Coordinates::new("orders", 0, offset));
        assert_eq!([100, 101, 102, 103].map(find), [Some((2, 7)), Some((2, 9)), None, Some((2, 8))]);
        assert_eq!([105, 106, 107].map(find), [Some((2, 11)), None, Some((2, 12))]);
        let dlq_offsets = PartitionSets::from([(2, set("8-9,12"))]);
        let offsets = Offsets::from([(TopicPartition::new("orders", 0), set("101,103,107"))]);
        assert_eq!((index.offsets_of(&dlq_offsets), index.dead_letters_at(&offsets)), (offsets, dlq_offsets));
        assert_eq!(index.moves[&TopicPartition::new("orders", 0)].moves.len(), 2, "consecutive moves are merged");
        assert_eq!(index.dead_letter_sent_to(&Coordinates::new("orders", 1, 100)), None);
    }
}
