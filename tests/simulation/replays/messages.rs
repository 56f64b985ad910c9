//! The oracle's own model of messages. Each message has a unique value, so the model identifies it
//! without the ledger.

use super::cluster::EarlierSend;
use crate::kafka::share_group::{DeadLetter, RecordPosition, ShareGroup};
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::system::Millis;
use bytes::Bytes;
use redrive::ledger::{Dismissed, Unconfirmed};

/// A record that a replay wrote, during the run or before it.
pub struct SentRecord<'k> {
    group: &'static str,
    pub value: &'k Option<Bytes>,
    /// `None` for the replay before the run.
    pub replay: Option<String>,
    pub dead_letter: (i32, i64),
    pub topic: &'k str,
    pub position: RecordPosition,
    /// When it was written, or became uncertain if that came first.
    pub at: Millis,
    /// Whether the ledger lists it as sent. Otherwise it is uncertain or in doubt.
    pub is_recorded: bool,
}

impl SentRecord<'_> {
    pub fn is_listed_in(&self, entry: &Unconfirmed) -> bool {
        let (partition, offset) = self.dead_letter;
        self.replay.as_ref() == Some(&entry.uid)
            && [&entry.expired, &entry.skipped]
                .iter()
                .any(|list| list.contains(partition, offset))
    }
}

/// The messages as one group sees them.
pub struct Messages<'k> {
    pub kafka: &'k Kafka,
    pub group: &'k ShareGroup,
    /// What this group's replays wrote, oldest first.
    pub sent: Vec<SentRecord<'k>>,
    sent_for_other_group: Vec<SentRecord<'k>>,
    earlier: &'k [EarlierSend],
}

impl<'k> Messages<'k> {
    pub fn new(kafka: &'k Kafka, group: &str, earlier: &'k [EarlierSend]) -> Self {
        let before_run = earlier.iter().map(|send| SentRecord {
            group: send.group,
            value: &send.dead_letter.value,
            replay: None,
            dead_letter: send.dead_letter.location,
            topic: SOURCE,
            position: send.position,
            at: send.at,
            is_recorded: true,
        });
        let recorded = kafka.recorded_sends();
        let during_run = kafka.messages().into_iter().map(|written| SentRecord {
            group: GROUP,
            value: written.value,
            replay: Some(written.replay().to_owned()),
            dead_letter: written.dead_letter(),
            topic: &kafka.topic_by_id(written.position.0).name,
            position: written.position,
            at: written
                .origin
                .at
                .min(written.uncertain_since.unwrap_or(Millis::MAX)),
            is_recorded: recorded.contains_key(&written.position),
        });
        let mut records: Vec<_> = before_run.chain(during_run).collect();
        records.sort_by_key(|record| record.at);
        let (sent, sent_for_other_group) = records
            .into_iter()
            .partition(|record| record.group == group);
        Self {
            kafka,
            group: kafka.share_group(group),
            sent,
            sent_for_other_group,
            earlier,
        }
    }

    /// Returns where the application first wrote the message.
    pub fn origin(&self, value: &Option<Bytes>) -> RecordPosition {
        let topics = self.kafka.deleted.iter().chain(self.kafka.topics.values());
        for topic in topics.filter(|topic| topic.name == SOURCE) {
            for (partition, log) in topic.partitions.iter().enumerate() {
                if let Some(record) = log.records().find(|record| record.value == *value) {
                    return (topic.id, partition, record.offset);
                }
            }
        }
        panic!("payload integrity: the application never wrote {value:?}")
    }

    /// Whether Kafka holds what is needed to find the origin of each dead letter of the message. A
    /// record from an older version is traced through the dead letter that it was sent for, and any
    /// other only if the ledger has its offset.
    pub fn is_traceable(&self, value: &Option<Bytes>) -> bool {
        let has_failed = |sent: &&SentRecord<'_>| self.group.failed.contains(&sent.position);
        let replayed = self.sent.iter().chain(&self.sent_for_other_group);
        let mut unrecorded = replayed
            .filter(|sent| sent.value == value && !sent.is_recorded)
            .filter(has_failed);
        let mut earlier = self
            .earlier
            .iter()
            .filter(|send| send.dead_letter.value == *value);
        earlier.all(|send| self.is_retained(&send.dead_letter)) && unrecorded.next().is_none()
    }

    pub fn is_retained(&self, dead_letter: &DeadLetter) -> bool {
        let topic = &self.kafka.topics[DEAD_LETTERS];
        let (partition, offset) = dead_letter.location;
        dead_letter.topic == topic.id && offset >= topic.partitions[partition as usize].start
    }

    pub fn is_deleted(&self, (topic, partition, offset): RecordPosition) -> bool {
        let source = &self.kafka.topics[SOURCE];
        topic != source.id || offset < source.partitions[partition].start
    }

    /// Whether the record that failed was written by one of the group's replays, at this time or
    /// later.
    pub fn has_returned_since(&self, dead_letter: &DeadLetter, at: Millis) -> bool {
        self.sent
            .iter()
            .any(|record| record.position == dead_letter.source && record.at >= at)
    }

    /// Returns the dead letters that are still in the topic and stand for an open message.
    pub fn open(&self) -> Vec<&'k DeadLetter> {
        let dead_letters = self.group.dead_letters.iter();
        let retained = dead_letters
            .filter(|dead_letter| dead_letter.value.is_some() && self.is_retained(dead_letter));
        let unconfirmed = self.kafka.latest_entries("unconfirmed");
        let dismissals = self.dismissals();
        let is_open = |dead_letter: &&DeadLetter| {
            let value = &dead_letter.value;
            let sent = self
                .sent
                .iter()
                .rfind(|sent| sent.value == value && sent.topic == SOURCE && sent.is_recorded);
            let dismissed_at = dismissals
                .iter()
                .filter(|(dismissed, _)| *dismissed == value)
                .map(|(_, at)| *at)
                .max();
            match (sent, dismissed_at) {
                (Some(sent), _) if Some(sent.at) > dismissed_at => {
                    self.has_returned_since(dead_letter, sent.at)
                        || unconfirmed.iter().any(|entry| sent.is_listed_in(entry))
                }
                (_, Some(at)) => self.has_returned_since(dead_letter, at),
                _ => true,
            }
        };
        retained.filter(is_open).collect()
    }

    /// Returns the messages that were dismissed from the current dead-letter topic, and when.
    fn dismissals(&self) -> Vec<(&'k Option<Bytes>, Millis)> {
        let topic = self.kafka.topics[DEAD_LETTERS].id;
        let mut dismissals = Vec::new();
        for entry in self
            .kafka
            .entries::<Dismissed>("dismissed")
            .iter()
            .filter(|entry| entry.dlq == topic)
        {
            let is_dismissed = |dead_letter: &&DeadLetter| {
                let (partition, offset) = dead_letter.location;
                let mut lists = entry.value.dismissals.iter();
                dead_letter.topic == topic
                    && lists.any(|list| {
                        list.dlq_partition == partition && list.dlq_offsets.contains(offset)
                    })
            };
            let dead_letters = self.group.dead_letters.iter().filter(is_dismissed);
            dismissals.extend(dead_letters.map(|dead_letter| (&dead_letter.value, entry.at)));
        }
        dismissals
    }
}
