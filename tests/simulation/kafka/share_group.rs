//! The share group that reads the source topic, its consumer, and its dead letters (KIP-932, KIP-1191).

use super::configs::{DELIVERIES, ISOLATION, LOCK_DURATION, Resource};
use super::log::{Log, record};
use super::wire::text;
use super::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::simulation::rng::Dice;
use crate::simulation::system::Millis;
use bytes::Bytes;
use redrive::kafka::config::{CONSENT, COPY, OFFSET_RESET, TOPIC_NAME};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

pub const DELIVERY_LIMIT: i64 = 2;
pub const LOCK: Millis = 1000;

/// Topic id, partition and offset.
pub type Place = (Uuid, usize, i64);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Temper {
    Accepts,
    /// Accepts late, and out of order.
    Dawdles,
    #[default]
    Rejects,
    /// Until the delivery limit.
    Releases,
    /// Lets every lock run out.
    Hangs,
    /// Any of these, record by record.
    Fickle,
}

#[derive(Default)]
pub struct ShareGroup {
    pub temper: Temper,
    pub is_empty: bool,
    pub epoch: i32,
    /// Some dead letters are written twice, as after a broker's crash.
    pub doubles_letters: bool,
    /// What really became of records, which Kafka tells nobody.
    pub accepted: BTreeSet<Place>,
    pub failed: BTreeSet<Place>,
    pub letters: Vec<Letter>,
    partitions: BTreeMap<(Uuid, usize), SharePartition>,
}

pub struct Letter {
    /// Partition and offset in the dead-letter topic.
    pub at: (i32, i64),
    pub written: Millis,
    pub source: Place,
    pub value: Option<Bytes>,
}

#[derive(Default)]
struct SharePartition {
    next: i64,
    acquired: BTreeMap<i64, Delivery>,
    /// The start offset as it is told: one state write behind.
    told_start: i64,
}

struct Delivery {
    temper: Temper,
    due: Millis,
    value: Option<Bytes>,
}

impl Temper {
    fn deliver(self, value: Option<Bytes>, now: Millis, dice: &mut Dice) -> Delivery {
        use Temper::{Accepts, Dawdles, Fickle, Hangs, Rejects, Releases};
        let takes = match self {
            Accepts | Rejects => dice.within(0..60),
            Dawdles | Releases => dice.within(60..LOCK),
            Hangs => DELIVERY_LIMIT * LOCK,
            Fickle => {
                return dice
                    .pick(&[Accepts, Accepts, Accepts, Dawdles, Rejects, Releases, Hangs])
                    .deliver(value, now, dice);
            }
        };
        Delivery { temper: self, due: now + takes, value }
    }
}

impl SharePartition {
    fn start(&self) -> i64 {
        self.acquired.keys().next().copied().unwrap_or(self.next)
    }
}

impl ShareGroup {
    /// Start offset and lag, or -1 where the group has not begun.
    pub fn offsets(&self, topic: Uuid, partition: usize, log: &Log) -> (i64, i64) {
        let told = |of: &SharePartition| (of.told_start, log.end - of.next + of.acquired.len() as i64);
        self.partitions.get(&(topic, partition)).map_or((-1, -1), told)
    }

    pub fn set_empty(&mut self, is_empty: bool) {
        (self.is_empty, self.epoch) = (is_empty, self.epoch + 1);
    }
}

impl Kafka {
    /// Sets topic and group up as a ShareGroupDLQ would.
    pub fn keep_dead_letters(&mut self, reads_committed: bool, copies: bool) {
        self.configure_topic(DEAD_LETTERS, CONSENT, true);
        self.configure_group(TOPIC_NAME, DEAD_LETTERS);
        self.configure_group(COPY, copies);
        self.configure_group(OFFSET_RESET, "earliest");
        self.configure_group(DELIVERIES, DELIVERY_LIMIT);
        self.configure_group(LOCK_DURATION, LOCK);
        self.configure_group(ISOLATION, if reads_committed { "read_committed" } else { "read_uncommitted" });
    }

    fn dead_letter_topic(&self) -> Option<String> {
        let topic = self.config(Resource::Group, GROUP, TOPIC_NAME)?;
        (self.config(Resource::Topic, topic, CONSENT)? == "true").then(|| topic.into())
    }

    pub(super) fn consume(&mut self) {
        let Some(source) = self.topics.get(SOURCE).filter(|_| !self.group.is_empty) else { return };
        let id = source.id;
        for partition in 0..source.partitions.len() {
            let mut share = self.group.partitions.remove(&(id, partition)).unwrap_or_default();
            self.acquire(partition, &mut share);
            let start = share.start();
            share.acquired.retain(|offset, delivery| {
                let is_done = delivery.due <= self.now && self.acknowledge((id, partition, *offset), delivery);
                if is_done {
                    share.told_start = start;
                }
                !is_done
            });
            self.group.partitions.insert((id, partition), share);
        }
    }

    fn acquire(&mut self, partition: usize, share: &mut SharePartition) {
        let (log, group) = (&self.topics[SOURCE].partitions[partition], &self.group);
        if share.start() < log.start {
            share.acquired = share.acquired.split_off(&log.start);
            (share.next, share.told_start) = (share.next.max(log.start), log.start);
        }
        if share.next == log.end || !self.is_up(log.leader) {
            return;
        }
        let reads_committed = self.config(Resource::Group, GROUP, ISOLATION) == Some("read_committed");
        let new = share.next..log.end_for(reads_committed);
        for record in log.records().filter(|record| new.contains(&record.offset)) {
            // A lock that runs out over a marker makes a dead letter of it too.
            let is_gap = record.control && group.temper != Temper::Hangs;
            let is_hidden = reads_committed && log.is_aborted(record);
            if !is_gap && !is_hidden {
                let value = record.value.clone().filter(|_| !record.control);
                share.acquired.insert(record.offset, group.temper.deliver(value, self.now, &mut self.dice));
            }
            share.next = record.offset + 1;
        }
    }

    /// Whether the record leaves the lag. One that has failed does so once its dead letter is written or dropped.
    fn acknowledge(&mut self, source: Place, delivery: &Delivery) -> bool {
        let name = format!("{SOURCE}-{}@{}", source.1, source.2);
        if matches!(delivery.temper, Temper::Accepts | Temper::Dawdles) {
            self.news.push(format!("the consumer accepts {name}"));
            return self.group.accepted.insert(source);
        }
        let Some(topic) = self.dead_letter_topic() else {
            self.news.push(format!("{name} fails, and its dead letter is dropped"));
            return self.group.failed.insert(source);
        };
        let logs = &self.topics[&topic].partitions;
        let partition = source.1 % logs.len();
        if !self.is_up(logs[partition].leader) {
            return false;
        }
        for _ in 0..=u8::from(self.group.doubles_letters && self.dice.one_in(3)) {
            let offset = self.write_letter(&topic, partition, source, delivery);
            self.news.push(format!("{name} fails and becomes dead letter {partition}@{offset}"));
        }
        self.group.failed.insert(source)
    }

    fn write_letter(&mut self, topic: &str, partition: usize, source: Place, delivery: &Delivery) -> i64 {
        let (deliveries, message) = match delivery.temper {
            Temper::Rejects => (1, "Offset rejected by client."),
            _ => (DELIVERY_LIMIT, "Offset delivery count exceeded the threshold."),
        };
        let headers = [
            ("topic", SOURCE.to_owned()),
            ("partition", source.1.to_string()),
            ("offset", source.2.to_string()),
            ("group", GROUP.to_owned()),
            ("delivery.count", deliveries.to_string()),
            ("message", message.to_owned()),
        ];
        let copies = self.config(Resource::Group, GROUP, COPY) == Some("true");
        let mut letter = record(delivery.value.clone().filter(|_| copies), self.now);
        letter.headers.extend(headers.map(|(key, value)| (text(&format!("__dlq.errors.{key}")), Some(value.into()))));
        let offset = self.logs(topic)[partition].append_plain(letter);
        let (at, value) = ((partition as i32, offset), delivery.value.clone());
        self.group.letters.push(Letter { at, written: self.now, source, value });
        offset
    }
}
