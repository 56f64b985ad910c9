//! The share group that consumes the source topic, with its consumer and dead letters (KIP-932, KIP-1191).

use super::configs::{DELIVERY_COUNT_LIMIT, ISOLATION, LOCK_DURATION, Resource};
use super::log::{Log, record};
use super::wire::text;
use super::{DEAD_LETTERS, GROUP, Kafka, OTHER_GROUP, SOURCE};
use crate::simulation::rng::Rng;
use crate::simulation::system::Millis;
use bytes::Bytes;
use redrive::kafka::config::{COPY_RECORD, DLQ_ENABLED, OFFSET_RESET, TOPIC_NAME};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use uuid::Uuid;

pub const DELIVERY_LIMIT: i64 = 2;
pub const LOCK_MILLIS: Millis = 1000;

/// A topic ID, partition and offset.
pub type RecordPosition = (Uuid, usize, i64);

/// How the consumer handles the records that it receives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ConsumerBehavior {
    Accepts,
    /// Accepts records late and out of order.
    AcceptsLate,
    #[default]
    Rejects,
    /// Releases each record until it reaches the delivery limit.
    Releases,
    /// Lets every acquisition lock expire.
    Hangs,
    /// Picks one of the other behaviors for each record.
    Random,
}

#[derive(Default)]
pub struct ShareGroup {
    pub behavior: ConsumerBehavior,
    pub is_empty: bool,
    pub epoch: i32,
    /// Whether some dead letters are written twice, as can happen after a broker crash.
    pub duplicates_dead_letters: bool,
    /// Whether some records fail in [`OTHER_GROUP`] too.
    pub shares_topics: bool,
    /// The records that the consumer accepted. This is for the oracle; Kafka does not expose it.
    pub accepted: BTreeSet<RecordPosition>,
    pub failed: BTreeSet<RecordPosition>,
    /// The records that an offset reset skipped, each with whether one operator was watching it all the while.
    pub skipped: BTreeMap<RecordPosition, bool>,
    pub dead_letters: Vec<DeadLetter>,
    pub other_dead_letters: Vec<DeadLetter>,
    partitions: BTreeMap<(Uuid, usize), SharePartition>,
}

#[derive(Clone)]
pub struct DeadLetter {
    /// The ID of the dead-letter topic.
    pub topic: Uuid,
    /// The partition and offset in the dead-letter topic.
    pub location: (i32, i64),
    pub written_at: Millis,
    pub source: RecordPosition,
    pub value: Option<Bytes>,
}

impl fmt::Display for DeadLetter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "dead letter {}@{}", self.location.0, self.location.1)
    }
}

#[derive(Default)]
struct SharePartition {
    next: i64,
    acquired: BTreeMap<i64, Delivery>,
    /// The start offset that the broker reports, which is one state write behind.
    reported_start: i64,
}

struct Delivery {
    behavior: ConsumerBehavior,
    due: Millis,
    value: Option<Bytes>,
}

impl ConsumerBehavior {
    fn deliver(self, value: Option<Bytes>, now: Millis, rng: &mut Rng) -> Delivery {
        use ConsumerBehavior::{Accepts, AcceptsLate, Hangs, Random, Rejects, Releases};
        let duration = match self {
            Accepts | Rejects => rng.within(0..60),
            AcceptsLate | Releases => rng.within(60..LOCK_MILLIS),
            Hangs => DELIVERY_LIMIT * LOCK_MILLIS,
            Random => {
                return rng
                    .pick(&[Accepts, Accepts, Accepts, AcceptsLate, Rejects, Releases, Hangs])
                    .deliver(value, now, rng);
            }
        };
        Delivery { behavior: self, due: now + duration, value }
    }
}

impl SharePartition {
    fn start(&self) -> i64 {
        self.acquired.keys().next().copied().unwrap_or(self.next)
    }
}

impl ShareGroup {
    /// Returns the start offset and lag, or -1 for both if the group has not started consuming the partition.
    pub fn offsets(&self, topic: Uuid, partition: usize, log: &Log) -> (i64, i64) {
        let start_and_lag =
            |share: &SharePartition| (share.reported_start, log.end - share.next + share.acquired.len() as i64);
        self.partitions.get(&(topic, partition)).map_or((-1, -1), start_and_lag)
    }

    pub fn set_empty(&mut self, is_empty: bool) {
        self.is_empty = is_empty;
        self.epoch += 1;
    }
}

impl Kafka {
    /// Configures the dead-letter topic and the group as a ShareGroupDLQ would.
    pub fn enable_dead_letters(&mut self, read_committed: bool, copy_records: bool) {
        self.configure_topic(DEAD_LETTERS, DLQ_ENABLED, true);
        self.configure_group(TOPIC_NAME, DEAD_LETTERS);
        self.configure_group(COPY_RECORD, copy_records);
        self.configure_group(OFFSET_RESET, "earliest");
        self.configure_group(DELIVERY_COUNT_LIMIT, DELIVERY_LIMIT);
        self.configure_group(LOCK_DURATION, LOCK_MILLIS);
        self.configure_group(ISOLATION, if read_committed { "read_committed" } else { "read_uncommitted" });
    }

    /// Resets the group's offsets to the end of each partition, and returns the records that it skips.
    pub fn reset_offsets(&mut self) -> Vec<RecordPosition> {
        assert!(self.group.is_empty, "Kafka resets only the offsets of an empty group");
        let source = &self.topics[SOURCE];
        let mut skipped = Vec::new();
        for (partition, log) in source.partitions.iter().enumerate() {
            let reset = SharePartition { next: log.end, acquired: BTreeMap::new(), reported_start: log.end };
            let old = self.group.partitions.insert((source.id, partition), reset).unwrap_or_default();
            let offsets = old.acquired.into_keys().chain(old.next..log.end);
            skipped.extend(offsets.map(|offset| (source.id, partition, offset)));
        }
        skipped
    }

    fn dead_letter_topic(&self) -> Option<String> {
        let topic = self.config(Resource::Group, GROUP, TOPIC_NAME)?;
        (self.config(Resource::Topic, topic, DLQ_ENABLED)? == "true").then(|| topic.into())
    }

    pub(super) fn consume(&mut self) {
        if self.group.is_empty {
            return;
        }
        let Some(source) = self.topics.get(SOURCE) else { return };
        let id = source.id;
        for partition in 0..source.partitions.len() {
            let mut share = self.group.partitions.remove(&(id, partition)).unwrap_or_default();
            self.acquire(partition, &mut share);
            let start = share.start();
            share.acquired.retain(|offset, delivery| {
                let is_done = delivery.due <= self.now && self.acknowledge((id, partition, *offset), delivery);
                if is_done {
                    share.reported_start = start;
                    self.maybe_fail_in_other_group((id, partition, *offset), delivery);
                }
                !is_done
            });
            self.group.partitions.insert((id, partition), share);
        }
    }

    fn acquire(&mut self, partition: usize, share: &mut SharePartition) {
        let log = &self.topics[SOURCE].partitions[partition];
        let group = &self.group;
        if share.start() < log.start {
            share.acquired = share.acquired.split_off(&log.start);
            share.next = share.next.max(log.start);
            share.reported_start = log.start;
        }
        if share.next == log.end || !self.is_up(log.leader) {
            return;
        }
        let read_committed = self.config(Resource::Group, GROUP, ISOLATION) == Some("read_committed");
        let new = share.next..log.end_for(read_committed);
        for record in log.records().filter(|record| new.contains(&record.offset)) {
            // When a lock expires across a transaction marker, the marker becomes a dead letter too.
            let is_gap = record.control && group.behavior != ConsumerBehavior::Hangs;
            let is_hidden = read_committed && log.is_aborted(record);
            if !is_gap && !is_hidden {
                let value = if record.control { None } else { record.value.clone() };
                share.acquired.insert(record.offset, group.behavior.deliver(value, self.now, &mut self.rng));
            }
            share.next = record.offset + 1;
        }
    }

    /// Returns whether the record is removed from the lag. A failed record is removed once its dead letter has been
    /// written or dropped.
    fn acknowledge(&mut self, source: RecordPosition, delivery: &Delivery) -> bool {
        let name = format!("{SOURCE}-{}@{}", source.1, source.2);
        if matches!(delivery.behavior, ConsumerBehavior::Accepts | ConsumerBehavior::AcceptsLate) {
            self.events.push(format!("the consumer accepts {name}"));
            return self.group.accepted.insert(source);
        }
        let Some(topic) = self.dead_letter_topic() else {
            self.events.push(format!("{name} fails, and its dead letter is dropped"));
            return self.group.failed.insert(source);
        };
        let logs = &self.topics[&topic].partitions;
        let partition = source.1 % logs.len();
        if !self.is_up(logs[partition].leader) {
            return false;
        }
        let is_duplicated = self.group.duplicates_dead_letters && self.rng.one_in(3);
        for _ in 0..=u8::from(is_duplicated) {
            let dead_letter = self.write_dead_letter(GROUP, &topic, source, delivery);
            self.events.push(format!("{name} fails and becomes {dead_letter}"));
            self.group.dead_letters.push(dead_letter);
        }
        self.group.failed.insert(source)
    }

    fn maybe_fail_in_other_group(&mut self, source: RecordPosition, delivery: &Delivery) {
        if !self.group.shares_topics || self.rng.one_in(2) {
            return;
        }
        let Some(topic) = self.dead_letter_topic() else { return };
        let dead_letter = self.write_dead_letter(OTHER_GROUP, &topic, source, delivery);
        self.events
            .push(format!("{SOURCE}-{}@{} fails in {OTHER_GROUP} and becomes {dead_letter}", source.1, source.2));
        self.group.other_dead_letters.push(dead_letter);
    }

    fn write_dead_letter(
        &mut self,
        group: &str,
        topic: &str,
        source: RecordPosition,
        delivery: &Delivery,
    ) -> DeadLetter {
        let (deliveries, message) = match delivery.behavior {
            ConsumerBehavior::Rejects => (1, "Offset rejected by client."),
            _ => (DELIVERY_LIMIT, "Offset delivery count exceeded the threshold."),
        };
        let headers = [
            ("topic", SOURCE.to_owned()),
            ("partition", source.1.to_string()),
            ("offset", source.2.to_string()),
            ("group", group.to_owned()),
            ("delivery.count", deliveries.to_string()),
            ("message", message.to_owned()),
        ];
        let copy_records = self.config(Resource::Group, GROUP, COPY_RECORD) == Some("true");
        let payload = if copy_records { delivery.value.clone() } else { None };
        let mut dead_letter = record(payload, self.now);
        dead_letter
            .headers
            .extend(headers.map(|(key, value)| (text(&format!("__dlq.errors.{key}")), Some(value.into()))));
        let logs = self.logs(topic);
        let partition = source.1 % logs.len();
        let location = (partition as i32, logs[partition].append_plain(dead_letter));
        DeadLetter {
            topic: self.topics[topic].id,
            location,
            written_at: self.now,
            source,
            value: delivery.value.clone(),
        }
    }
}
