//! Finds messages whose key has a newer record, because replaying an old state after a newer one
//! may undo it. Previews, `skipSuperseded` and a running replay all search with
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

/// Limits the tracked messages to a few MiB.
pub const MAX_MESSAGES: usize = 200_000;
const MAX_EXAMPLES: usize = 10;
/// The partition of a message that only its timestamp orders: one from another topic, or a replayed
/// one whose dead letter named no position.
const ELSEWHERE: i32 = -1;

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
    /// Reads those of these topics that hold state to their ends. A newer record counts even if it
    /// is selected too, because the replay may stop between the two.
    Stateful(&'a BTreeSet<String>),
    /// Reads every source to its end, for `skipSuperseded`. A selected record does not count.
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
    /// The other messages whose key has a newer value, in a topic where only a tombstone
    /// supersedes. Whether that matters depends on the application.
    pub updated: PartitionSets,
    /// Whether some messages were not checked, because there are too many or their topic cannot be
    /// read.
    pub is_incomplete: bool,
}

impl SupersededBy {
    /// Returns `None` for a topic that holds no state.
    pub fn of(topic: &TopicInfo, format: &Format) -> Option<Self> {
        if topic.is_compacted() {
            return Some(Self::AnyRecord);
        }
        applies_tombstones(format).then_some(Self::Tombstone)
    }
}

/// Whether the application takes a tombstone for a deletion in any topic.
pub fn applies_tombstones(format: &Format) -> bool {
    matches!(
        format.name(),
        Some(DeadLetterFormat::Connect | DeadLetterFormat::Streams)
    )
}

impl NewerRecordSearch<'_> {
    fn rule(self, name: &str, topic: &TopicInfo, format: &Format) -> Option<SupersededBy> {
        match self {
            Self::Full => Some(SupersededBy::AnyRecord),
            Self::Stateful(names) if names.contains(name) => SupersededBy::of(topic, format),
            Self::Stateful(_) => None,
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

    /// Returns these messages, with those from other topics listed under `target` too. A search of
    /// that topic then finds what they would overwrite there.
    pub fn with_target(&self, target: &str) -> Self {
        let others = self
            .by_partition
            .iter()
            .filter(|(at, _)| at.topic != target);
        let others = others
            .flat_map(|(_, messages)| messages)
            .map(|message| Keyed {
                is_rewritten: false,
                ..*message
            });
        let mut extended = self.clone();
        let at = TopicPartition::new(target, ELSEWHERE);
        extended.by_partition.insert(at, others.collect());
        extended
    }

    /// Finds the messages whose key has a newer record in their topic.
    pub async fn superseded(
        &self,
        scope: &Scope<'_>,
        topics: &BTreeMap<String, TopicInfo>,
        lineage: &Lineage,
        search: NewerRecordSearch<'_>,
    ) -> Result<Superseded, ScanError> {
        let mut superseded = Superseded::default();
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
            newer.counts_selected = matches!(search, NewerRecordSearch::Stateful(_));
            newer.seek(scope.admin, self, topic).await?;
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
    /// For each partition in which the key was seen, the newest record that supersedes and the
    /// newest that does not.
    newest: HashMap<KeyDigest, Vec<Newest>>,
    /// The next offset to read. A partition that is missing here is read from its start.
    positions: BTreeMap<i32, i64>,
    /// The positions of the messages themselves.
    selected: PartitionSets,
    /// Whether one of the messages can supersede another.
    pub counts_selected: bool,
    /// The `redrive.replay` header of a running replay, whose records are not in its own lineage.
    pub own_replay: Option<String>,
}

#[derive(Clone, Copy)]
struct Newest {
    partition: i32,
    offset: i64,
    timestamp: Millis,
    supersedes: bool,
}

impl Newest {
    fn is_after(&self, partition: i32, message: &Keyed) -> bool {
        if [partition, self.partition].contains(&ELSEWHERE) {
            // An earlier copy of the message itself has its timestamp.
            self.timestamp > message.timestamp
        } else if partition == self.partition {
            self.offset > message.offset
        } else {
            self.timestamp >= message.timestamp
        }
    }
}

impl NewerRecords {
    pub fn new(messages: &KeyedMessages, topic: &str, rule: SupersededBy) -> Self {
        let selected = messages
            .of_topic(topic)
            .map(|(partition, message)| (partition, message.offset));
        Self {
            topic: topic.into(),
            rule,
            newest: messages
                .of_topic(topic)
                .map(|(_, message)| (message.key, Vec::new()))
                .collect(),
            positions: BTreeMap::new(),
            selected: PartitionSets::from_pairs(selected),
            counts_selected: true,
            own_replay: None,
        }
    }

    /// Moves to the first record of each partition that can be newer than one of the messages.
    pub async fn seek(
        &mut self,
        admin: &Admin,
        messages: &KeyedMessages,
        topic: &TopicInfo,
    ) -> Result<(), ScanError> {
        self.seek_behind(messages, topic);
        if self.positions.len() <= 1 && !self.selected.contains_key(&ELSEWHERE) {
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
        let supersedes = self.rule == SupersededBy::AnyRecord || record.value.is_none();
        let Some(seen) = KeyDigest::from_record(record).and_then(|key| self.newest.get_mut(&key))
        else {
            return;
        };
        let origin = link.as_ref().and_then(|link| origin_in_topic(link, at));
        let Position {
            partition, offset, ..
        } = origin.unwrap_or(at);
        let is_own = self
            .own_replay
            .as_ref()
            .is_some_and(|replay| record.header(REPLAY) == Some(replay.as_bytes()));
        let is_selected = partition != ELSEWHERE && self.selected.contains(partition, offset);
        if is_own || (is_selected && !(supersedes && self.counts_selected)) {
            return;
        }

        let timestamp = if origin.is_some() || self.selected.contains_key(&ELSEWHERE) {
            first_timestamp(record).unwrap_or(record.timestamp)
        } else {
            record.timestamp
        };
        let same = seen
            .iter_mut()
            .find(|newest| (newest.partition, newest.supersedes) == (partition, supersedes));
        match same {
            Some(newest) => {
                newest.offset = offset.max(newest.offset);
                newest.timestamp = timestamp.max(newest.timestamp);
            }
            None => seen.push(Newest {
                partition,
                offset,
                timestamp,
                supersedes,
            }),
        }
    }

    /// Adds the messages that the records read so far supersede.
    pub fn report(&self, messages: &KeyedMessages, superseded: &mut Superseded) {
        for (partition, message) in messages.of_topic(&self.topic) {
            let (dead_letter_partition, offset) = message.dead_letter;
            let seen = self.newest.get(&message.key).into_iter().flatten();
            let mut newer = seen.filter(|newest| newest.is_after(partition, message));
            let is_own_record_newer = message.is_rewritten
                && self.counts_selected
                && self.rule == SupersededBy::AnyRecord;
            if is_own_record_newer || newer.clone().any(|newest| newest.supersedes) {
                superseded
                    .dead_letters
                    .insert(dead_letter_partition, offset);
                if superseded.examples.len() < MAX_EXAMPLES && partition != ELSEWHERE {
                    let example = Coordinates::new(&self.topic, partition, message.offset);
                    superseded.examples.push(example);
                }
            } else if newer.next().is_some() {
                superseded.updated.insert(dead_letter_partition, offset);
            }
        }
    }
}

/// Returns where a replayed record's message was first written, unless that was another topic.
fn origin_in_topic<'a>(link: &'a Link, record: Position<'_>) -> Option<Position<'a>> {
    let origin = link.origin()?;
    if origin.topic == link.replay.dlq_topic {
        return Some(Position {
            partition: ELSEWHERE,
            ..origin
        });
    }
    (origin.id == record.id).then_some(origin)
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
        let records = [&selected[..], &others].concat();
        for (rule, counts_selected, expected) in [
            (SupersededBy::AnyRecord, false, ["1,7", ""]),
            (SupersededBy::AnyRecord, true, ["1-2,7", ""]),
            (SupersededBy::Tombstone, true, ["7", "1"]),
        ] {
            let mut newer = NewerRecords::new(&messages, "orders", rule);
            newer.counts_selected = counts_selected;
            assert_eq!(search(newer, &messages, &records), expected, "{rule:?}");
        }
    }

    #[test]
    fn time_orders_the_records_of_another_target() {
        let messages = [record("a", 0, 5), record("b", 0, 6), record("c", 0, 7)];
        let messages = keyed(&messages).with_target("users");
        let newer = NewerRecords::new(&messages, "users", SupersededBy::AnyRecord);
        let records = [record("a", 0, 4), record("b", 0, 6), record("c", 0, 8)];
        assert_eq!(search(newer, &messages, &records), ["7", ""]);
    }

    /// Returns the ranges of the superseded and of the updated dead letters.
    fn search(
        mut newer: NewerRecords,
        messages: &KeyedMessages,
        records: &[Record],
    ) -> [String; 2] {
        for record in records {
            let at = Position {
                topic: "any",
                id: TopicId::nil(),
                partition: record.partition,
                offset: record.offset,
            };
            newer.add(record, at, None);
        }
        let mut superseded = Superseded::default();
        newer.report(messages, &mut superseded);
        [superseded.dead_letters, superseded.updated]
            .map(|mut sets| sets.partition_mut(0).to_ranges())
    }

    #[test]
    fn unrequested_check_reads_only_compacted_targets() {
        let orders = BTreeSet::from(["orders".to_owned()]);
        let none = BTreeSet::new();
        for (policy, search, is_read) in [
            ("compact", NewerRecordSearch::Stateful(&orders), true),
            ("compact", NewerRecordSearch::Stateful(&none), false),
            ("delete", NewerRecordSearch::Stateful(&orders), false),
            ("delete", NewerRecordSearch::Full, true),
        ] {
            let topic = fixtures::topic_info("orders", 0..100, &[("cleanup.policy", policy)]);
            assert_eq!(
                search.rule("orders", &topic, &Format::default()).is_some(),
                is_read,
                "{policy}"
            );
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
