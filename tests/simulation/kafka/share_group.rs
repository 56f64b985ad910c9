//! The share groups that consume the source topic, with their consumers and dead letters (KIP-932,
//! KIP-1191).

pub mod workers;

use super::configs::{DELIVERY_COUNT_LIMIT, ISOLATION, LOCK_DURATION, Resource};
use super::log::{Log, record};
use super::wire::text;
use super::{DEAD_LETTERS, GROUP, Kafka, OTHER_GROUP, REPLAY_TOPIC, SOURCE};
use crate::applications::framework::Framework;
use crate::rng::Rng;
use crate::system::Millis;
use bytes::Bytes;
use redrive::kafka::config::{COPY_RECORD, DLQ_ENABLED, OFFSET_RESET, TOPIC_NAME};
use std::cell::Cell;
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
    /// Whether the consumer is subscribed to [`REPLAY_TOPIC`] too.
    pub reads_replay_topic: bool,
    /// The values that the consumer releases, whatever its behavior.
    pub poison: BTreeSet<Bytes>,
    pub is_empty: bool,
    /// The consumer stays in its group but fetches nothing until this time.
    pub stuck_until: Millis,
    /// The least time between two records of a partition.
    pub pace: Millis,
    /// Without workers, the group processes any number of records at once.
    pub workers: Option<workers::Workers>,
    pub epoch: i32,
    /// Whether some dead letters are written twice, as can happen after a broker crash.
    pub duplicates_dead_letters: bool,
    /// Whether the consumer writes [`DEAD_LETTERS`] itself, as [`Framework::PositionOnly`] does.
    pub writes_its_own: bool,
    /// The records that the consumer accepted. This is for the oracle; Kafka does not expose it.
    pub accepted: BTreeSet<RecordPosition>,
    pub failed: BTreeSet<RecordPosition>,
    /// The records that an offset reset skipped, each with the time since when one leader had been
    /// in charge, if any.
    pub skipped: BTreeMap<RecordPosition, Option<Millis>>,
    /// Shows whether an operator is sampling the group.
    pub times_described: Cell<u32>,
    pub dead_letters: Vec<DeadLetter>,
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
    /// The value that identifies the message, and that of the record that failed, which may be an
    /// edit.
    pub value: Option<Bytes>,
    pub payload: Option<Bytes>,
}

impl fmt::Display for DeadLetter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "dead letter {}@{}",
            self.location.0, self.location.1
        )
    }
}

#[derive(Default)]
struct SharePartition {
    next: i64,
    next_fetch_at: Millis,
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
                    .pick(&[
                        Accepts,
                        Accepts,
                        Accepts,
                        AcceptsLate,
                        Rejects,
                        Releases,
                        Hangs,
                    ])
                    .deliver(value, now, rng);
            }
        };
        Delivery {
            behavior: self,
            due: now + duration,
            value,
        }
    }
}

impl SharePartition {
    fn start(&self) -> i64 {
        self.acquired.keys().next().copied().unwrap_or(self.next)
    }
}

impl ShareGroup {
    /// Returns the start offset and lag, or -1 for both if the group has not started consuming the
    /// partition.
    pub fn offsets(&self, topic: Uuid, partition: usize, log: &Log) -> (i64, i64) {
        let start_and_lag = |share: &SharePartition| {
            (
                share.reported_start,
                log.end - share.next + share.acquired.len() as i64,
            )
        };
        self.partitions
            .get(&(topic, partition))
            .map_or((-1, -1), start_and_lag)
    }

    pub fn topics(&self) -> &'static [&'static str] {
        if self.reads_replay_topic {
            &[SOURCE, REPLAY_TOPIC]
        } else {
            &[SOURCE]
        }
    }

    pub fn set_empty(&mut self, is_empty: bool) {
        self.is_empty = is_empty;
        self.epoch += 1;
    }
}

impl Kafka {
    pub fn has_share_groups(&self) -> bool {
        self.share_group_ids.is_some() || self.consumer_groups.is_empty()
    }

    pub fn group_ids(&self) -> &'static [&'static str] {
        if let Some(ids) = self.share_group_ids {
            return ids;
        }
        if !self.has_share_groups() {
            return &[];
        }
        if self.other_group.is_some() {
            &[GROUP, OTHER_GROUP]
        } else {
            &[GROUP]
        }
    }

    pub fn share_group(&self, id: &str) -> &ShareGroup {
        match (id, &self.other_group) {
            (GROUP, _) => &self.group,
            (OTHER_GROUP, Some(group)) => group,
            _ => panic!("the model has no group {id}"),
        }
    }

    fn share_group_mut(&mut self, id: &str) -> &mut ShareGroup {
        match (id, &mut self.other_group) {
            (GROUP, _) => &mut self.group,
            (OTHER_GROUP, Some(group)) => group,
            _ => panic!("the model has no group {id}"),
        }
    }

    /// Configures the dead-letter topic and the group as a ShareGroupDLQ would.
    pub fn enable_dead_letters(&mut self, group: &str, read_committed: bool, copy_records: bool) {
        self.configure_topic(DEAD_LETTERS, DLQ_ENABLED, true);
        self.configure_group(group, TOPIC_NAME, DEAD_LETTERS);
        self.configure_group(group, COPY_RECORD, copy_records);
        self.configure_delivery(group, read_committed);
    }

    pub fn configure_delivery(&mut self, group: &str, read_committed: bool) {
        self.configure_group(group, OFFSET_RESET, "earliest");
        self.configure_group(group, DELIVERY_COUNT_LIMIT, DELIVERY_LIMIT);
        self.configure_group(group, LOCK_DURATION, LOCK_MILLIS);
        self.configure_group(
            group,
            ISOLATION,
            if read_committed {
                "read_committed"
            } else {
                "read_uncommitted"
            },
        );
    }

    /// Adds [`OTHER_GROUP`], whose consumer never leaves.
    pub fn add_other_group(
        &mut self,
        behavior: ConsumerBehavior,
        read_committed: bool,
        copy_records: bool,
    ) {
        let duplicates_dead_letters = self.group.duplicates_dead_letters;
        self.other_group = Some(ShareGroup {
            behavior,
            duplicates_dead_letters,
            ..ShareGroup::default()
        });
        self.enable_dead_letters(OTHER_GROUP, read_committed, copy_records);
    }

    /// Resets the group's offsets to the end of each partition, and returns the records that it
    /// skips.
    pub fn reset_offsets(&mut self) -> Vec<RecordPosition> {
        assert!(
            self.group.is_empty,
            "Kafka resets only the offsets of an empty group"
        );
        let source = &self.topics[SOURCE];
        let mut skipped = Vec::new();
        for (partition, log) in source.partitions.iter().enumerate() {
            let reset = SharePartition {
                next: log.end,
                acquired: BTreeMap::new(),
                reported_start: log.end,
                next_fetch_at: 0,
            };
            let old = self
                .group
                .partitions
                .insert((source.id, partition), reset)
                .unwrap_or_default();
            let offsets = old.acquired.into_keys().chain(old.next..log.end);
            skipped.extend(offsets.map(|offset| (source.id, partition, offset)));
        }
        skipped
    }

    /// Moves the group's start offset, which also forgets what it has acknowledged.
    pub fn alter_share_offset(&mut self, topic: &str, partition: usize, offset: i64) {
        assert!(
            self.group.is_empty,
            "Kafka alters only the offsets of an empty group"
        );
        let share = SharePartition {
            next: offset,
            reported_start: offset,
            ..SharePartition::default()
        };
        self.group
            .partitions
            .insert((self.topics[topic].id, partition), share);
    }

    fn dead_letter_topic(&self, group: &str) -> Option<String> {
        if self.share_group(group).writes_its_own {
            return Some(DEAD_LETTERS.into());
        }
        let topic = self.config(Resource::Group, group, TOPIC_NAME)?;
        (self.config(Resource::Topic, topic, DLQ_ENABLED)? == "true").then(|| topic.into())
    }

    pub(super) fn consume(&mut self, group: &str) {
        if self.share_group(group).is_empty {
            return;
        }
        if let Some(mut workers) = self.share_group_mut(group).workers.take() {
            workers.advance(self);
            self.share_group_mut(group).workers = Some(workers);
        }
        self.share_group(group)
            .topics()
            .iter()
            .for_each(|topic| self.consume_topic(group, topic));
    }

    fn consume_topic(&mut self, group: &str, topic: &str) {
        let Some(source) = self.topics.get(topic) else {
            return;
        };
        let id = source.id;
        for partition in 0..source.partitions.len() {
            let mut share = self
                .share_group_mut(group)
                .partitions
                .remove(&(id, partition))
                .unwrap_or_default();
            let first_new = share.next;
            self.acquire(group, topic, partition, &mut share);
            if let Some(workers) = &mut self.share_group_mut(group).workers {
                for (offset, delivery) in share.acquired.range_mut(first_new..) {
                    delivery.due = Millis::MAX;
                    workers.add((id, partition, *offset));
                }
            }
            let start = share.start();
            share.acquired.retain(|offset, delivery| {
                let is_done = delivery.due <= self.now
                    && self.acknowledge(group, (id, partition, *offset), delivery);
                if is_done {
                    share.reported_start = start;
                }
                !is_done
            });
            self.share_group_mut(group)
                .partitions
                .insert((id, partition), share);
        }
    }

    fn acquire(&mut self, group: &str, topic: &str, partition: usize, share: &mut SharePartition) {
        let log = &self.topics[topic].partitions[partition];
        let ShareGroup {
            behavior,
            stuck_until,
            pace,
            ..
        } = *self.share_group(group);
        if share.start() < log.start {
            share.acquired = share.acquired.split_off(&log.start);
            share.next = share.next.max(log.start);
            share.reported_start = log.start;
        }
        if share.next == log.end || !self.is_up(log.leader) {
            return;
        }
        let read_committed =
            self.config(Resource::Group, group, ISOLATION) == Some("read_committed");
        let new = share.next..log.end_for(read_committed);
        for record in log
            .records_from(new.start)
            .filter(|record| new.contains(&record.offset))
        {
            if self.now < stuck_until.max(share.next_fetch_at) || self.is_behind_lag(record) {
                break;
            }
            // When a lock expires across a transaction marker, the marker becomes a dead letter
            // too.
            let is_gap = record.control && behavior != ConsumerBehavior::Hangs;
            let is_hidden = (read_committed && log.is_aborted(record)) || log.is_compacted(record);
            if !is_gap && !is_hidden {
                let value = if record.control {
                    None
                } else {
                    record.value.clone()
                };
                let is_poison = value
                    .as_ref()
                    .is_some_and(|value| self.share_group(group).poison.contains(value));
                let behavior = if is_poison {
                    ConsumerBehavior::Releases
                } else {
                    behavior
                };
                share.acquired.insert(
                    record.offset,
                    behavior.deliver(value, self.now, &mut self.rng),
                );
                share.next_fetch_at = self.now + pace;
            }
            share.next = record.offset + 1;
        }
    }

    /// Returns whether the record is removed from the lag. A failed record is removed once its dead
    /// letter has been written or dropped.
    fn acknowledge(&mut self, group: &str, source: RecordPosition, delivery: &Delivery) -> bool {
        let name = format!(
            "{}-{}@{}",
            self.topic_by_id(source.0).name,
            source.1,
            source.2
        );
        if matches!(
            delivery.behavior,
            ConsumerBehavior::Accepts | ConsumerBehavior::AcceptsLate
        ) {
            self.events.push(format!("{group} accepts {name}"));
            self.share_group_mut(group).accepted.insert(source);
            if group == GROUP {
                self.processed.push((source, self.now));
            }
            return true;
        }
        let Some(topic) = self.dead_letter_topic(group) else {
            self.events.push(format!(
                "{name} fails in {group}, and its dead letter is dropped"
            ));
            self.share_group_mut(group).failed.insert(source);
            return true;
        };
        let logs = &self.topics[&topic].partitions;
        let partition = source.1 % logs.len();
        if !self.is_up(logs[partition].leader) {
            return false;
        }
        let is_duplicated = self.share_group(group).duplicates_dead_letters && self.rng.one_in(3);
        for _ in 0..=u8::from(is_duplicated) {
            let dead_letter = self.write_dead_letter(group, &topic, source, delivery);
            self.events
                .push(format!("{name} fails in {group} and becomes {dead_letter}"));
            self.share_group_mut(group).dead_letters.push(dead_letter);
        }
        self.share_group_mut(group).failed.insert(source);
        true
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
            _ => (
                DELIVERY_LIMIT,
                "Offset delivery count exceeded the threshold.",
            ),
        };
        let headers = [
            ("topic", self.topic_by_id(source.0).name.clone()),
            ("partition", source.1.to_string()),
            ("offset", source.2.to_string()),
            ("group", group.to_owned()),
            ("delivery.count", deliveries.to_string()),
            ("message", message.to_owned()),
        ];
        let copy_records = self.config(Resource::Group, group, COPY_RECORD) == Some("true");
        let payload = if copy_records {
            delivery.value.clone()
        } else {
            None
        };
        let mut dead_letter = record(payload, self.now);
        let failed = self.record_at(source);
        if copy_records && !failed.control {
            dead_letter.key = failed.key.clone();
        }
        dead_letter.headers.extend(
            headers.map(|(key, value)| (text(&format!("__dlq.errors.{key}")), Some(value.into()))),
        );
        if self.share_group(group).writes_its_own {
            let source_topic = &self.topic_by_id(source.0).name;
            dead_letter =
                Framework::PositionOnly.failure_record(group, failed, source_topic, source);
        }

        let logs = self.logs(topic);
        let partition = source.1 % logs.len();
        let location = (partition as i32, logs[partition].append_plain(dead_letter));
        DeadLetter {
            topic: self.topics[topic].id,
            location,
            written_at: self.now,
            source,
            value: super::unedited(&delivery.value),
            payload: delivery.value.clone(),
        }
    }
}
