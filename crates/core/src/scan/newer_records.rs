//! Finds messages whose key has a newer record, because replaying an old state after a newer one
//! may undo it. Previews, `skipSuperseded` and a running automatic replay all search with
//! [`NewerRecords`].
//!
//! Unless the user asks, only topics that hold state are checked. Elsewhere a key usually names a
//! customer or a device and always has newer records.

use crate::api::DeadLetterFormat;
use crate::error::ScanError;
use crate::format::Format;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Isolation, Span, TopicPartition};
use crate::ledger::{Lineage, Link, Position};
use crate::message::resolve::KeyDigest;
use crate::payload::prepare::{ORIGINAL_TIMESTAMP, REPLAY};
use crate::queue::scope::Scope;
use crate::queue::topics::TopicInfo;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Limits the records that an unrequested check reads, so that a preview finishes in seconds.
const MAX_RECORDS: i64 = 200_000;
/// Limits the tracked messages to a few MiB.
pub const MAX_MESSAGES: usize = 200_000;
const MAX_EXAMPLES: usize = 10;

/// The selected messages that have a key, by source partition.
#[derive(Clone, Debug, Default)]
pub struct KeyedMessages {
    by_partition: BTreeMap<TopicPartition, Vec<Keyed>>,
    count: usize,
    has_overflowed: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Keyed {
    pub key: KeyDigest,
    /// See [`first_offset`].
    pub offset: i64,
    /// The timestamp of the record that failed, which orders it against other partitions.
    pub timestamp: Millis,
    pub dead_letter: (i32, i64),
    /// Whether the record at its position was written after it failed. In a migrated topic that can
    /// be a resent copy, and the key's newer records can then lie before it.
    pub is_rewritten: bool,
}

#[derive(Clone, Copy)]
pub enum NewerRecordSearch<'a> {
    /// Checks those of these topics that hold state, within a budget.
    Quick(&'a BTreeSet<String>),
    /// Reads those of these topics that hold state to their ends. A newer record counts even if it
    /// is selected too, because the replay may stop between the two.
    Automatic(&'a BTreeSet<String>),
    /// Reads every source to its end.
    Full,
}

/// Which newer records of its key make a message stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SupersededBy {
    AnyRecord,
    Tombstone,
}

#[derive(Debug, Default)]
pub struct Superseded {
    pub dead_letters: PartitionSets,
    /// The first few of the messages.
    pub examples: Vec<Coordinates>,
    /// Whether some messages were not checked, because there are too many or their topic cannot be
    /// read.
    pub is_incomplete: bool,
}

impl SupersededBy {
    /// Returns `None` for a topic that holds no state. Connect and Streams apply a tombstone as a
    /// deletion in any topic.
    pub fn of(topic: &TopicInfo, format: &Format) -> Option<Self> {
        if topic.is_compacted() {
            return Some(Self::AnyRecord);
        }
        matches!(
            format.name(),
            Some(DeadLetterFormat::Connect | DeadLetterFormat::Streams)
        )
        .then_some(Self::Tombstone)
    }
}

impl NewerRecordSearch<'_> {
    fn rule(self, name: &str, topic: &TopicInfo, format: &Format) -> Option<SupersededBy> {
        match self {
            Self::Full => Some(SupersededBy::AnyRecord),
            Self::Quick(names) | Self::Automatic(names) if !names.contains(name) => None,
            // A sink may update rows from any topic. A user can tell, so a preview counts every
            // newer record.
            Self::Quick(_) => SupersededBy::of(topic, format).and(Some(SupersededBy::AnyRecord)),
            Self::Automatic(_) => SupersededBy::of(topic, format),
        }
    }
}

impl KeyedMessages {
    pub fn insert(&mut self, source: &Coordinates, message: Keyed) {
        if self.count >= MAX_MESSAGES {
            self.has_overflowed = true;
            return;
        }
        self.count += 1;
        self.by_partition
            .entry(source.topic_partition())
            .or_default()
            .push(message);
    }

    pub fn may_have_any(&self, partition: &TopicPartition) -> bool {
        self.has_overflowed || self.by_partition.contains_key(partition)
    }

    /// Finds the messages whose key has a newer record in their source topic.
    pub async fn superseded(
        &self,
        scope: &Scope<'_>,
        topics: &BTreeMap<String, TopicInfo>,
        lineage: &Lineage,
        search: NewerRecordSearch<'_>,
    ) -> Result<Superseded, ScanError> {
        let mut superseded = Superseded::default();
        let mut budget = MAX_RECORDS;
        for (name, topic) in topics {
            let Some(rule) = search.rule(name, topic, scope.format) else {
                continue;
            };
            superseded.is_incomplete |= self.has_overflowed;
            let mut newer = NewerRecords::new(self, name, rule);
            if newer.newest.is_empty() {
                continue;
            }
            if topic.is_read_denied() {
                superseded.is_incomplete = true;
                continue;
            }
            if !matches!(search, NewerRecordSearch::Automatic(_)) {
                newer.ignore_selected(self);
            }
            newer.seek(scope.admin, self, topic).await?;
            if matches!(search, NewerRecordSearch::Quick(_)) {
                superseded.is_incomplete |= !newer.limit_to(&mut budget, self, topic);
            }
            newer
                .catch_up(scope.settings, topic, lineage, || {})
                .await?;
            newer.report(self, &mut superseded);
        }
        Ok(superseded)
    }

    /// Returns the messages of one topic, each with its partition.
    fn of_topic<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = (i32, &'a Keyed)> {
        let partitions = self
            .by_partition
            .iter()
            .filter(move |(at, _)| at.topic == topic);
        partitions.flat_map(|(at, messages)| messages.iter().map(|message| (at.partition, message)))
    }
}

/// Returns where the message was first written to the record's partition. A replayed record is as
/// old as its message.
pub fn first_offset(record: Position<'_>, origin: Option<Position<'_>>) -> i64 {
    origin
        .filter(|origin| origin.partition() == record.partition())
        .unwrap_or(record)
        .offset
}

/// Follows the newest records of some keys in every partition of one topic, because a key moves
/// when partitions are added.
pub struct NewerRecords {
    topic: String,
    rule: SupersededBy,
    /// One entry for each partition in which the key was seen.
    newest: HashMap<KeyDigest, Vec<Newest>>,
    /// The next offset to read. A partition that is missing here is read from its start.
    positions: BTreeMap<i32, i64>,
    ignored: PartitionSets,
    /// The `redrive.replay` header of a running replay, whose records are not in its own lineage.
    pub own_replay: Option<String>,
}

#[derive(Clone, Copy)]
struct Newest {
    partition: i32,
    offset: i64,
    timestamp: Millis,
}

impl NewerRecords {
    pub fn new(messages: &KeyedMessages, topic: &str, rule: SupersededBy) -> Self {
        Self {
            topic: topic.into(),
            rule,
            newest: messages
                .of_topic(topic)
                .map(|(_, message)| (message.key, Vec::new()))
                .collect(),
            positions: BTreeMap::new(),
            ignored: PartitionSets::new(),
            own_replay: None,
        }
    }

    fn ignore_selected(&mut self, messages: &KeyedMessages) {
        let selected = messages
            .of_topic(&self.topic)
            .map(|(partition, message)| (partition, message.offset));
        self.ignored = PartitionSets::from_pairs(selected);
    }

    /// Moves to the first record of each partition that can be newer than one of the messages.
    pub async fn seek(
        &mut self,
        admin: &Admin,
        messages: &KeyedMessages,
        topic: &TopicInfo,
    ) -> Result<(), ScanError> {
        self.seek_behind(messages, topic);
        if self.positions.len() <= 1 {
            return Ok(());
        }

        let oldest = messages
            .of_topic(&self.topic)
            .map(|(_, message)| message.timestamp.max(0))
            .min();
        let Some(since) = oldest else {
            return Ok(());
        };

        let partitions = self
            .positions
            .keys()
            .map(|partition| TopicPartition::new(&self.topic, *partition))
            .collect();
        let mut starts = admin
            .offsets(
                &partitions,
                OffsetSpec::AtTime(since),
                Isolation::ReadUncommitted,
            )
            .await?;
        for (partition, from) in &mut self.positions {
            let partition = TopicPartition::new(&self.topic, *partition);
            match starts.remove(&partition) {
                Some(Ok(start)) if start >= 0 => *from = start.min(*from),
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(ScanError::ReadOffsets { partition, error }),
                None => return Err(ScanError::MissingOffsets { partition }),
            }
        }
        Ok(())
    }

    fn seek_behind(&mut self, messages: &KeyedMessages, topic: &TopicInfo) {
        self.positions = topic
            .log_ranges
            .iter()
            .map(|(partition, log)| (*partition, log.end))
            .collect();
        for (partition, message) in messages.of_topic(&self.topic) {
            self.positions
                .entry(partition)
                .and_modify(|from| *from = message.offset.saturating_add(1).min(*from));
        }
    }

    /// Skips what exceeds the budget of records, and returns whether everything fits. Otherwise it
    /// reads only behind the messages themselves, and the shortest ranges first, so that one old
    /// message cannot hide the newer records of the others.
    fn limit_to(&mut self, budget: &mut i64, messages: &KeyedMessages, topic: &TopicInfo) -> bool {
        let total: i64 = self
            .unread(topic)
            .iter()
            .map(|span| span.until - span.from)
            .sum();
        if total <= *budget {
            *budget -= total;
            return true;
        }
        self.seek_behind(messages, topic);
        let mut spans = self.unread(topic);
        spans.sort_by_key(|span| span.until - span.from);
        for span in spans {
            if span.until - span.from <= *budget {
                *budget -= span.until - span.from;
            } else {
                self.positions.insert(span.partition, span.until);
            }
        }
        false
    }

    fn unread(&self, topic: &TopicInfo) -> Vec<Span> {
        let mut spans = Vec::new();
        for (&partition, log) in &topic.log_ranges {
            let from = self
                .positions
                .get(&partition)
                .map_or(log.start, |from| log.start.max(*from));
            if from < log.end {
                spans.push(Span {
                    partition,
                    from,
                    until: log.end,
                });
            }
        }
        spans
    }

    /// Reads to the ends that `topic` shows. Records of open transactions count, because they may
    /// yet commit.
    pub async fn catch_up(
        &mut self,
        settings: &Settings,
        topic: &TopicInfo,
        lineage: &Lineage,
        on_response: impl Fn(),
    ) -> Result<(), ScanError> {
        let Some(found) = topic.found() else {
            return Ok(());
        };
        if self.newest.is_empty() {
            return Ok(());
        }

        let unread = self.unread(topic);
        let (mut stable, mut open) = (Vec::new(), Vec::new());
        for span in &unread {
            let split = topic.log_ranges[&span.partition]
                .stable
                .clamp(span.from, span.until);
            if span.from < split {
                stable.push(Span {
                    until: split,
                    ..*span
                });
            }
            if split < span.until {
                open.push(Span {
                    from: split,
                    ..*span
                });
            }
        }

        for (spans, isolation) in [
            (stable, Isolation::ReadCommitted),
            (open, Isolation::ReadUncommitted),
        ] {
            let mut reader =
                Reader::open(settings, &found.name, spans, isolation, Order::ByPartition);
            while let Some(batch) = reader.next_batch().await {
                for record in batch? {
                    let at = Position {
                        topic: &found.name,
                        id: found.id,
                        partition: record.partition,
                        offset: record.offset,
                    };
                    if self.follows_key_of(&record) {
                        self.add(&record, at, lineage.load(&[at]).await?.of(at));
                    }
                }
                on_response();
            }
        }
        self.positions
            .extend(unread.iter().map(|span| (span.partition, span.until)));
        Ok(())
    }

    fn follows_key_of(&self, record: &Record) -> bool {
        KeyDigest::from_record(record).is_some_and(|key| self.newest.contains_key(&key))
    }

    fn add(&mut self, record: &Record, at: Position<'_>, link: Option<Link>) {
        if self.rule == SupersededBy::Tombstone && record.value.is_some() {
            return;
        }
        let Some(seen) = KeyDigest::from_record(record).and_then(|key| self.newest.get_mut(&key))
        else {
            return;
        };
        let origin = link
            .as_ref()
            .and_then(Link::origin)
            .filter(|origin| origin.id == at.id);
        let Position {
            partition, offset, ..
        } = origin.unwrap_or(at);
        let is_own = self
            .own_replay
            .as_ref()
            .is_some_and(|replay| record.header(REPLAY) == Some(replay.as_bytes()));
        if is_own || self.ignored.contains(partition, offset) {
            return;
        }

        let timestamp = if origin.is_some() {
            first_timestamp(record).unwrap_or(record.timestamp)
        } else {
            record.timestamp
        };
        match seen.iter_mut().find(|newest| newest.partition == partition) {
            Some(newest) => {
                newest.offset = offset.max(newest.offset);
                newest.timestamp = timestamp.max(newest.timestamp);
            }
            None => seen.push(Newest {
                partition,
                offset,
                timestamp,
            }),
        }
    }

    /// Adds the messages that the records read so far supersede.
    pub fn report(&self, messages: &KeyedMessages, superseded: &mut Superseded) {
        for (partition, message) in messages.of_topic(&self.topic) {
            if self.supersedes(partition, message) {
                superseded
                    .dead_letters
                    .insert(message.dead_letter.0, message.dead_letter.1);
                if superseded.examples.len() < MAX_EXAMPLES {
                    superseded.examples.push(Coordinates::new(
                        &self.topic,
                        partition,
                        message.offset,
                    ));
                }
            }
        }
    }

    fn supersedes(&self, partition: i32, message: &Keyed) -> bool {
        let is_own_record_newer =
            message.is_rewritten && !self.ignored.contains(partition, message.offset);
        if is_own_record_newer && self.rule == SupersededBy::AnyRecord {
            return true;
        }

        self.newest
            .get(&message.key)
            .into_iter()
            .flatten()
            .any(|newest| {
                if newest.partition == partition {
                    newest.offset > message.offset
                } else {
                    newest.timestamp >= message.timestamp
                }
            })
    }
}

fn first_timestamp(replayed: &Record) -> Option<Millis> {
    str::from_utf8(replayed.header(ORIGINAL_TIMESTAMP)?)
        .ok()?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::kafka::TopicId;

    /// The offset is the timestamp too.
    fn record(key: &'static str, partition: i32, offset: i64) -> Record {
        let (key, value) = (Some(key.into()), Some("value".into()));
        Record {
            partition,
            offset,
            timestamp: offset,
            key,
            value,
            headers: Default::default(),
            codec: None,
            producer_id: -1,
        }
    }

    fn keyed(records: &[Record]) -> KeyedMessages {
        let mut messages = KeyedMessages::default();
        for record @ &Record {
            partition,
            offset,
            timestamp,
            ..
        } in records
        {
            let key = KeyDigest::from_record(record).expect("a key");
            messages.insert(
                &Coordinates::new("orders", partition, offset),
                Keyed {
                    key,
                    offset,
                    timestamp,
                    dead_letter: (0, offset),
                    is_rewritten: false,
                },
            );
        }
        messages
    }

    #[test]
    fn newer_records_supersede_in_any_partition() {
        let selected = [
            record("a", 0, 1),
            record("b", 0, 2),
            record("b", 0, 5),
            record("c", 0, 6),
            record("d", 0, 7),
        ];
        let others = [
            record("a", 0, 3),
            record("b", 0, 0),
            record("c", 1, 4),
            Record {
                value: None,
                ..record("d", 1, 8)
            },
        ];
        let messages = keyed(&selected);
        for (rule, ignores_selected, expected) in [
            (SupersededBy::AnyRecord, true, "1,7"),
            (SupersededBy::AnyRecord, false, "1-2,7"),
            (SupersededBy::Tombstone, false, "7"),
        ] {
            let mut newer = NewerRecords::new(&messages, "orders", rule);
            if ignores_selected {
                newer.ignore_selected(&messages);
            }
            for record in selected.iter().chain(&others) {
                let at = Position {
                    topic: "orders",
                    id: TopicId::nil(),
                    partition: record.partition,
                    offset: record.offset,
                };
                newer.add(record, at, None);
            }
            let mut superseded = Superseded::default();
            newer.report(&messages, &mut superseded);
            assert_eq!(
                superseded.dead_letters[&0].to_ranges(),
                expected,
                "{rule:?}"
            );
        }
    }

    #[test]
    fn unrequested_check_reads_only_short_compacted_targets() {
        let orders = BTreeSet::from(["orders".to_owned()]);
        let none = BTreeSet::new();
        for (policy, search, is_read) in [
            ("compact", NewerRecordSearch::Quick(&orders), true),
            ("compact", NewerRecordSearch::Quick(&none), false),
            ("delete", NewerRecordSearch::Automatic(&orders), false),
            ("delete", NewerRecordSearch::Full, true),
        ] {
            let topic = fixtures::topic_info("orders", 0..100, &[("cleanup.policy", policy)]);
            assert_eq!(
                search.rule("orders", &topic, &Format::default()).is_some(),
                is_read,
                "{policy}"
            );
        }
        let messages = keyed(&[record("a", 0, 7)]);
        for (end, fits) in [(100, true), (1_000_000, false)] {
            let topic = fixtures::topic_info("orders", 0..end, &[]);
            let mut newer = NewerRecords::new(&messages, "orders", SupersededBy::AnyRecord);
            let mut budget = MAX_RECORDS;
            assert_eq!(newer.limit_to(&mut budget, &messages, &topic), fits);
            assert_eq!(newer.unread(&topic).is_empty(), !fits);
        }
    }

    #[test]
    fn any_partition_may_have_keys_past_the_limit() {
        let mut messages = KeyedMessages {
            count: MAX_MESSAGES,
            ..KeyedMessages::default()
        };
        let keyed = Keyed {
            key: KeyDigest::new(b"a"),
            offset: 0,
            timestamp: 0,
            dead_letter: (0, 0),
            is_rewritten: false,
        };
        messages.insert(&Coordinates::new("orders", 0, 0), keyed);
        assert!(
            messages.has_overflowed && messages.may_have_any(&TopicPartition::new("orders", 7))
        );
    }
}
