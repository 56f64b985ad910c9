//! The consumers of a service, which report to the [`MessageLog`].

use super::messages::MessageLog;
use super::writers::{CopyStyle, FailedRecord, FailureWriter, SourcePosition};
use crate::kafka::consumer_group::{CLASSIC, ConsumerGroup};
use crate::kafka::share_group::RecordPosition;
use crate::kafka::{GROUP, Kafka, SOURCE};
use crate::system::{Millis, now, trace};
use kafka_protocol::records::Record;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub const PARTITIONS: usize = 3;
const RETRY_DELAY: Millis = 3000;

/// A topic, and the group that reads it.
#[derive(Clone, Copy, PartialEq)]
pub struct Subscription {
    pub topic: &'static str,
    pub group: &'static str,
}

/// A service with a consumer group. It commits each record once it has processed or forwarded it.
pub struct GroupService {
    input: Subscription,
    retry: Option<Subscription>,
    dead_letter_topic: &'static str,
    writer: FailureWriter,
    copy: CopyStyle,
    /// The records in the retry topic that have not been tried again yet.
    waiting: VecDeque<WaitingRetry>,
}

struct WaitingRetry {
    due: Millis,
    record: Record,
    source: SourcePosition,
}

impl Subscription {
    /// Starts the group's member, and creates the topic if it is missing.
    pub fn start(self, kafka: &mut Kafka) {
        ensure_topic(kafka, self.topic);
        let groups = &mut kafka.consumer_groups;
        let group = groups
            .entry(self.group.into())
            .or_insert_with(|| ConsumerGroup::new(CLASSIC, self.topic));
        group.committed.insert(self.topic.into(), BTreeMap::new());
    }

    /// Returns the partition's new records, and commits them.
    pub fn poll(self, kafka: &mut Kafka, partition: usize) -> Vec<Record> {
        let group = &kafka.consumer_groups[self.group];
        if group.is_empty {
            return Vec::new();
        }
        let log = &kafka.topics[self.topic].partitions[partition];
        let committed = group.committed[self.topic].get(&partition);
        let records: Vec<_> = log
            .records_from(committed.copied().unwrap_or(0))
            .filter(|record| !record.control)
            .cloned()
            .collect();
        if let Some(last) = records.last() {
            self.commit(kafka, partition, last);
        }
        records
    }

    fn commit(self, kafka: &mut Kafka, partition: usize, record: &Record) {
        let group = kafka.consumer_groups.get_mut(self.group);
        group
            .expect("the group")
            .commit(self.topic, partition, record.offset + 1);
    }
}

impl GroupService {
    pub fn deploy(
        kafka: &mut Kafka,
        input: Subscription,
        dead_letter_topic: &'static str,
        writer: FailureWriter,
        copy: CopyStyle,
    ) -> Self {
        input.start(kafka);
        ensure_topic(kafka, dead_letter_topic);
        Self {
            input,
            retry: None,
            dead_letter_topic,
            writer,
            copy,
            waiting: VecDeque::new(),
        }
    }

    pub fn add_retry_topic(&mut self, kafka: &mut Kafka, retry: Subscription) {
        retry.start(kafka);
        self.retry = Some(retry);
    }

    pub fn advance(&mut self, kafka: &mut Kafka, log: &mut MessageLog) {
        for partition in 0..PARTITIONS {
            for record in self.input.poll(kafka, partition) {
                let source = SourcePosition {
                    topic: self.input.topic,
                    partition,
                    offset: record.offset,
                };
                self.handle(kafka, log, &record, source, false);
            }
        }
        while let Some(retry) = self.retry
            && self.waiting.front().is_some_and(|next| next.due <= now())
            && let Some(next) = self.waiting.pop_front()
        {
            retry.commit(kafka, next.source.partition, &next.record);
            self.handle(kafka, log, &next.record, next.source, true);
        }
    }

    fn handle(
        &mut self,
        kafka: &mut Kafka,
        log: &mut MessageLog,
        record: &Record,
        source: SourcePosition,
        is_retry: bool,
    ) {
        let group = self.input.group;
        let message = log.find(record);
        let Some(message) = message.filter(|message| message.fails_in(group, is_retry)) else {
            return log.note_processed(group, self.input.topic, record);
        };
        let failed = FailedRecord {
            record,
            group,
            source: &source,
        };
        let mut written = self.writer.write(self.copy, &failed);
        let retry = if is_retry { None } else { self.retry };
        let target = retry.map_or(self.dead_letter_topic, |retry| retry.topic);
        written.offset = kafka.logs(target)[source.partition].append_plain(written.clone());
        trace(format!(
            "{group} fails {}-{}@{}, and writes {:?} to {target}",
            source.topic, source.partition, source.offset, record.value
        ));
        if retry.is_some() {
            self.waiting.push_back(WaitingRetry {
                due: now() + RETRY_DELAY,
                record: written,
                source,
            });
        } else {
            message.note_dead_letter();
        }
    }
}

/// A service with a share group. The model of Kafka runs its consumer.
#[derive(Default)]
pub struct ShareService {
    seen_failures: BTreeSet<RecordPosition>,
}

impl ShareService {
    pub fn advance(&mut self, kafka: &mut Kafka, log: &mut MessageLog) {
        for (position, _) in std::mem::take(&mut kafka.processed) {
            log.note_processed(GROUP, SOURCE, kafka.record_at(position));
        }
        for position in &kafka.group.failed {
            if self.seen_failures.insert(*position)
                && let Some(message) = log.find(kafka.record_at(*position))
            {
                message.note_dead_letter();
                // Nothing can replay a failure that the brokers dropped.
                let dead_letters = &kafka.group.dead_letters;
                if dead_letters.iter().all(|kept| kept.source != *position) {
                    message.failed_in = None;
                }
            }
        }
        let failing = log.messages.iter();
        kafka.group.poison = failing
            .filter(|message| message.fails_in(GROUP, false))
            .filter_map(|message| message.value.clone())
            .collect();
    }
}

pub fn ensure_topic(kafka: &mut Kafka, topic: &str) {
    if !kafka.topics.contains_key(topic) {
        kafka.create_topic(topic, PARTITIONS);
    }
}
