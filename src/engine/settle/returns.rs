//! Messages that come back: every dead-letter topic of the settling group is read on from where it ended before the
//! first send, for the coordinates of what was sent.

use super::offsets::Offsets;
use super::sampler::WatchError;
use crate::kafka::admin::{Admin, OffsetSpec, Topic, TopicLookup};
use crate::kafka::offset_set::{OffsetSet, PartitionSets, by_partition};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, Span, TopicId, TopicPartition};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Move, TailStart};
use crate::scan::format;
use std::collections::{BTreeMap, BTreeSet};

/// Which dead letter a target offset was sent for, for everything one replay has sent.
#[derive(Debug, Default)]
pub struct SentIndex {
    moves: BTreeMap<TopicPartition, SentTo>,
}

#[derive(Debug, Default)]
struct SentTo {
    /// Most dead letters are of somebody else's messages: those are told by one look.
    all: OffsetSet,
    moves: Vec<Move>,
}

impl SentIndex {
    /// What goes on where an earlier one ends is joined with it, so that memory does not grow with the number of slices.
    pub fn add(&mut self, one: &Move) {
        let to = self.moves.entry(one.target.clone()).or_default();
        to.all.union_with(&one.target_offsets);
        if !to.moves.iter_mut().any(|known| known.extend(one)) {
            to.moves.push(one.clone());
        }
    }

    /// The dead letters that were sent to these offsets.
    pub fn letters_at(&self, offsets: &Offsets) -> PartitionSets {
        let asked = self.all_moves().filter_map(|one| Some((one, offsets.get(&one.target)?)));
        let touched = asked.filter(|(one, offsets)| !offsets.is_disjoint(&one.target_offsets));
        by_partition::of(touched.flat_map(|(one, offsets)| {
            pairs(one).filter(|(_, offset)| offsets.contains(*offset)).map(|(letter, _)| (one.letter_partition, letter))
        }))
    }

    /// The offsets that these dead letters were sent to.
    pub fn offsets_of(&self, letters: &PartitionSets) -> Offsets {
        let mut offsets = Offsets::new();
        for one in self.all_moves() {
            let asked = pairs(one).filter(|(letter, _)| by_partition::contains(letters, one.letter_partition, *letter));
            offsets.entry(one.target.clone()).or_default().union_with(&asked.map(|(_, offset)| offset).collect());
        }
        offsets.retain(|_, offsets| !offsets.is_empty());
        offsets
    }

    fn all_moves(&self) -> impl Iterator<Item = &Move> {
        self.moves.values().flat_map(|to| &to.moves)
    }

    /// The dead letter that was sent to exactly these coordinates: its partition and offset. Never a range: markers of
    /// transactions lie between, and the phantoms they give must not match.
    pub fn letter_sent_to(&self, target: &Coordinates) -> Option<(i32, i64)> {
        let to = self.moves.get(&target.topic_partition()).filter(|to| to.all.contains(target.offset))?;
        to.moves.iter().find_map(|one| {
            let rank = one.target_offsets.rank_of(target.offset)?;
            Some((one.letter_partition, one.letters.nth(rank)?))
        })
    }
}

/// Each dead letter with the offset that it was sent to.
fn pairs(one: &Move) -> impl Iterator<Item = (i64, i64)> {
    one.letters.iter().zip(one.target_offsets.iter())
}

/// A message of ours that is a dead letter again.
#[derive(Clone, Debug)]
pub struct Returned {
    /// The dead letter it was sent for.
    pub letter: (i32, i64),
    /// The dead letter it is now.
    pub now: DeadLetter,
    /// Whether both are of one group and in one topic.
    pub is_in_same_queue: bool,
}

/// All dead-letter topics of one group that have been in force since the first send.
#[derive(Debug)]
pub struct Tails {
    group: String,
    tails: Vec<Tail>,
}

impl Tails {
    /// From the present ends of the topics on. A topic that does not exist takes no dead letters.
    pub async fn start(admin: &Admin, group: &str, topics: &BTreeSet<String>) -> Result<Self, WatchError> {
        let mut tails = Self::from(group, Vec::new());
        for topic in topics {
            tails.tails.extend(Tail::at_end(admin, topic).await?);
        }
        Ok(tails)
    }

    /// From the places an earlier owner of the same replay began at.
    pub fn from(group: &str, starts: Vec<TailStart>) -> Self {
        let tail = |start: TailStart| Tail { positions: start.ends.clone(), start };
        Self { group: group.into(), tails: starts.into_iter().map(tail).collect() }
    }

    /// Reads this topic as well, from its beginning, if it is not read already: it may have come into force at any time
    /// since the last look. Whether it was added.
    pub async fn follow(&mut self, admin: &Admin, topic: &str) -> Result<bool, WatchError> {
        if topic.is_empty() || self.tails.iter().any(|tail| tail.start.topic == topic) {
            return Ok(false);
        }
        let Some(mut tail) = Tail::at_end(admin, topic).await? else { return Ok(false) };
        tail.start.ends = tail.log_starts(admin).await?;
        tail.positions = tail.start.ends.clone();
        self.tails.push(tail);
        Ok(true)
    }

    /// Leaves out what an earlier owner has read.
    pub fn go_on_at(&mut self, read: &[TailStart]) {
        for tail in &mut self.tails {
            let same = |read: &&TailStart| (&read.topic, read.id) == (&tail.start.topic, tail.start.id);
            if let Some(read) = read.iter().find(same) {
                tail.positions = read.ends.clone();
            }
        }
    }

    /// Where nothing is open that could have come back: what retention has taken meanwhile is not missed.
    pub async fn go_on_at_what_is_left(&mut self, admin: &Admin) -> Result<(), WatchError> {
        for tail in &mut self.tails {
            let topic = &tail.start.topic;
            let partitions = tail.positions.keys().map(|partition| TopicPartition::new(topic, *partition)).collect();
            let starts = admin.offsets(&partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted).await?;
            // One that can't be read is told of when it is read.
            for (at, start) in starts.into_iter().filter_map(|(at, start)| Some((at, start.ok()?))) {
                tail.positions.entry(at.partition).and_modify(|position| *position = start.max(*position));
            }
        }
        Ok(())
    }

    /// How far each topic is read, for the ledger.
    pub fn read_until(&self) -> Vec<TailStart> {
        self.tails.iter().map(|tail| TailStart { ends: tail.positions.clone(), ..tail.start.clone() }).collect()
    }

    /// Where each topic is read from, for the ledger.
    pub fn starts(&self) -> Vec<TailStart> {
        self.tails.iter().map(|tail| tail.start.clone()).collect()
    }

    /// Reads to the ends the topics have now and gives what came back of what was sent. `queue`: the group and the dead-letter topic
    /// that it was sent from.
    pub async fn read(
        &mut self,
        admin: &Admin,
        settings: &Settings,
        sent: &SentIndex,
        queue: (&str, TopicId),
    ) -> Result<Vec<Returned>, WatchError> {
        let mut returned = Vec::new();
        // If one topic fails, what was found in the others has to be found again.
        let mut tails = self.tails.clone();
        for tail in &mut tails {
            let is_in_same_queue = (self.group.as_str(), tail.start.id) == queue;
            tail.read(admin, settings, |now| {
                let letter = sent.letter_sent_to(&now.source).filter(|_| now.group == self.group);
                returned.extend(letter.map(|letter| Returned { letter, now, is_in_same_queue }));
            })
            .await?;
            // Kafka answers by name: a topic that was made anew meanwhile looks as if nothing had come back.
            tail.same_topic(admin).await?;
        }
        self.tails = tails;
        Ok(returned)
    }
}

#[derive(Clone, Debug)]
struct Tail {
    start: TailStart,
    positions: BTreeMap<i32, i64>,
}

impl Tail {
    async fn at_end(admin: &Admin, topic: &str) -> Result<Option<Self>, WatchError> {
        let start = TailStart { topic: topic.into(), ..TailStart::default() };
        let mut tail = Self { start, positions: BTreeMap::new() };
        let Some(found) = look_up(admin, topic).await? else { return Ok(None) };
        tail.start.id = found.id;
        let partitions = found.partitions.iter().map(|p| TopicPartition::new(topic, p.id)).collect();
        tail.start.ends = offsets(admin, &partitions, OffsetSpec::Latest).await?;
        tail.positions = tail.start.ends.clone();
        Ok(Some(tail))
    }

    async fn log_starts(&self, admin: &Admin) -> Result<BTreeMap<i32, i64>, WatchError> {
        let partitions = self.positions.keys().map(|partition| TopicPartition::new(&self.start.topic, *partition));
        offsets(admin, &partitions.collect(), OffsetSpec::Earliest).await
    }

    /// A partition that was added since is read from its beginning.
    async fn read(
        &mut self,
        admin: &Admin,
        settings: &Settings,
        mut take: impl FnMut(DeadLetter),
    ) -> Result<(), WatchError> {
        let topic = &self.start.topic;
        let found = self.same_topic(admin).await?;
        let partitions = found.partitions.iter().map(|p| TopicPartition::new(topic, p.id)).collect();
        let spans = self.unread(admin, &partitions).await?;
        if spans.is_empty() {
            return Ok(());
        }
        let (isolation, order) = (Isolation::ReadUncommitted, Order::ByPartition);
        let mut reader = Reader::open(settings, topic, spans.clone(), isolation, order);
        while let Some(batch) = reader.next_batch().await {
            // A record that is no dead letter is nobody's return.
            batch?.into_iter().filter_map(|record| format::read(&record).ok()).for_each(&mut take);
        }
        self.positions.extend(spans.iter().map(|span| (span.partition, span.until)));
        Ok(())
    }

    async fn same_topic(&self, admin: &Admin) -> Result<Topic, WatchError> {
        let found = look_up(admin, &self.start.topic).await?.filter(|found| found.id == self.start.id);
        found.ok_or_else(|| WatchError::LoseTopic { topic: self.start.topic.clone() })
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
                return Err(WatchError::MissDeadLetters { partition, from, log_start });
            }
            if until > from {
                spans.push(Span { partition, from, until });
            }
        }
        Ok(spans)
    }
}

async fn look_up(admin: &Admin, topic: &str) -> Result<Option<Topic>, WatchError> {
    match admin.topics(&BTreeSet::from([topic.to_owned()])).await?.remove(topic) {
        Some(TopicLookup::Found(found)) => Ok(Some(found)),
        Some(TopicLookup::NotAuthorized) => Err(WatchError::SeeTopic { topic: topic.into() }),
        _ => Ok(None),
    }
}

async fn offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
    spec: OffsetSpec,
) -> Result<BTreeMap<i32, i64>, WatchError> {
    let answer = admin.offsets(partitions, spec, Isolation::ReadUncommitted).await?;
    let read = |(partition, offset): (TopicPartition, Result<i64, _>)| match offset {
        Ok(offset) => Ok((partition.partition, offset)),
        Err(refusal) => Err(WatchError::ReadOffsets { partition, refusal }),
    };
    answer.into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicId;

    #[test]
    fn only_exact_coordinates_lead_back_to_a_letter() {
        let set = |text: &str| OffsetSet::parse(text).expect("ranges");
        let one = |letters: &str, targets: &str| Move {
            letter_partition: 2,
            letters: set(letters),
            source: TopicPartition::new("orders", 0),
            source_id: TopicId::default(),
            source_offsets: set(letters),
            target: TopicPartition::new("orders", 0),
            target_id: TopicId::default(),
            target_offsets: set(targets),
            attempt: 1,
        };
        let mut index = SentIndex::default();
        index.add(&one("7,9", "100,101"));
        index.add(&one("8", "103"));
        index.add(&one("11-12", "105,107"));
        let find = |offset| index.letter_sent_to(&Coordinates::new("orders", 0, offset));
        assert_eq!([100, 101, 102, 103].map(find), [Some((2, 7)), Some((2, 9)), None, Some((2, 8))]);
        assert_eq!([105, 106, 107].map(find), [Some((2, 11)), None, Some((2, 12))]);
        let letters = PartitionSets::from([(2, set("8-9,12"))]);
        let offsets = Offsets::from([(TopicPartition::new("orders", 0), set("101,103,107"))]);
        assert_eq!((index.offsets_of(&letters), index.letters_at(&offsets)), (offsets, letters));
        assert_eq!(index.moves[&TopicPartition::new("orders", 0)].moves.len(), 2, "what follows is joined");
        assert_eq!(index.letter_sent_to(&Coordinates::new("orders", 1, 100)), None);
    }
}
