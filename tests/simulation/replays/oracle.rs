//! The oracle: reads what actually happened from the model's logs, including deleted records and
//! topics.

use super::cluster::EARLIER_REPLAY;
use crate::kafka::log::Origin;
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::wire::text;
use crate::kafka::{Kafka, LEDGER, unedited};
use crate::system::Millis;
use bytes::Bytes;
use kafka_protocol::records::Record;
use redrive::kafka::Coordinates;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A set of dead letters, as partitions and offsets in the dead-letter topic.
pub type DeadLetters = BTreeSet<(i32, i64)>;

/// A record that an operator has written.
pub struct WrittenRecord<'k> {
    pub record: &'k Record,
    /// The value before any edit, which identifies the message.
    pub value: &'k Option<Bytes>,
    pub position: RecordPosition,
    pub origin: Origin,
    pub is_committed: bool,
}

/// A ledger entry that an operator wrote during the run.
pub struct LedgerEntry<T> {
    pub dlq: Uuid,
    key: String,
    pub value: T,
    /// When its transaction wrote it, or 0 if it had no transaction.
    pub at: Millis,
}

impl WrittenRecord<'_> {
    pub fn replay(&self) -> &str {
        self.header("redrive.replay")
            .rsplit('/')
            .next()
            .expect("a uid")
    }

    pub fn dead_letter(&self) -> (i32, i64) {
        let dead_letter =
            Coordinates::parse(self.header("redrive.dead_letter")).expect("coordinates");
        (dead_letter.partition, dead_letter.offset)
    }

    pub fn dead_letter_topic(&self) -> String {
        Coordinates::parse(self.header("redrive.dead_letter"))
            .expect("coordinates")
            .topic
    }

    pub fn is_marked_as_edited(&self) -> bool {
        self.record.headers.contains_key(&text("redrive.edited"))
    }

    fn header(&self, key: &str) -> &str {
        str::from_utf8(self.record.headers[&text(key)].as_deref().expect("a value")).expect("text")
    }
}

impl Kafka {
    /// Returns all replayed records, committed or not.
    ///
    /// A record batch that reached both a topic and its recreated successor counts once. The first
    /// topic was deleted while the transaction was open, so no `read_committed` consumer received
    /// the records from it (docs/design/protocol.md, "What is not covered").
    pub fn messages(&self) -> Vec<WrittenRecord<'_>> {
        let mut messages = Vec::<WrittenRecord<'_>>::new();
        for message in self.transactional_records(|topic| topic != LEDGER) {
            messages.retain(|earlier| !self.is_duplicate_in_deleted_topic(earlier, &message));
            messages.push(message);
        }
        messages
    }

    fn is_duplicate_in_deleted_topic(
        &self,
        earlier: &WrittenRecord<'_>,
        newer: &WrittenRecord<'_>,
    ) -> bool {
        let identity = |message: &WrittenRecord<'_>| {
            (
                message.origin.transaction,
                message.position.1,
                message.record.sequence,
                message.dead_letter(),
            )
        };
        let is_deleted = || {
            self.deleted
                .iter()
                .any(|topic| topic.id == earlier.position.0)
        };
        earlier.position.0 != newer.position.0
            && is_deleted()
            && identity(earlier) == identity(newer)
    }

    pub fn messages_of(&self, replay: &str) -> Vec<WrittenRecord<'_>> {
        self.messages()
            .into_iter()
            .filter(|message| message.replay() == replay)
            .collect()
    }

    pub fn ledger(&self) -> Vec<WrittenRecord<'_>> {
        self.transactional_records(|topic| topic == LEDGER)
            .into_iter()
            .filter(|entry| entry.is_committed)
            .collect()
    }

    /// Returns the committed ledger entries of one kind, oldest first within each dead-letter
    /// topic.
    pub fn entries<T: DeserializeOwned>(&self, kind: &str) -> Vec<LedgerEntry<T>> {
        let ledgers = self
            .deleted
            .iter()
            .chain(self.topics.values())
            .filter(|topic| topic.name == LEDGER);
        let mut entries = Vec::new();
        for batch in ledgers
            .flat_map(|topic| &topic.partitions)
            .flat_map(|log| &log.batches)
        {
            if batch
                .origin
                .is_some_and(|origin| !self.transactions.committed.contains(&origin.transaction))
            {
                continue;
            }
            for record in batch.records.iter().filter(|record| !record.control) {
                let key = str::from_utf8(record.key.as_deref().expect("a key")).expect("text");
                let parts: Vec<_> = key.split('/').collect();
                if parts[1] != kind
                    || parts.get(2) == Some(&EARLIER_REPLAY)
                    || record.value.is_none()
                {
                    continue;
                }
                let mut json: Value =
                    serde_json::from_slice(record.value.as_deref().expect("a value"))
                        .expect("JSON");
                entries.push(LedgerEntry {
                    dlq: parts[0].parse().expect("a topic ID"),
                    key: key.into(),
                    value: serde_json::from_value(json["entry"].take())
                        .expect("an entry of its kind"),
                    at: batch.origin.map_or(0, |origin| origin.at),
                });
            }
        }
        entries
    }

    /// Returns the latest value of each key of one kind, even if a pack has replaced it.
    pub fn latest_entries<T: DeserializeOwned>(&self, kind: &str) -> Vec<T> {
        let latest: BTreeMap<_, _> = self
            .entries(kind)
            .into_iter()
            .map(|entry| (entry.key, entry.value))
            .collect();
        latest.into_values().collect()
    }

    /// Finds the original record that failed. Returns `None` if no dead letter at that offset
    /// referred to this value.
    pub fn original(&self, message: &WrittenRecord<'_>) -> Option<RecordPosition> {
        self.dead_letter_of(message)
            .map(|dead_letter| dead_letter.source)
    }

    pub fn dead_letter_of(&self, message: &WrittenRecord<'_>) -> Option<&DeadLetter> {
        let mut earlier = self
            .group
            .dead_letters
            .iter()
            .filter(|dead_letter| dead_letter.written_at <= message.origin.at);
        earlier.rfind(|dead_letter| {
            dead_letter.location == message.dead_letter() && dead_letter.value == *message.value
        })
    }

    /// Only a message that has failed can have been edited.
    fn value_before_edits<'k>(&'k self, record: &'k Record) -> &'k Option<Bytes> {
        let unedited = unedited(&record.value);
        let mut failed = self
            .group
            .dead_letters
            .iter()
            .map(|dead_letter| &dead_letter.value);
        failed
            .find(|value| **value == unedited)
            .unwrap_or(&record.value)
    }

    fn transactional_records(
        &self,
        includes_topic: impl Fn(&str) -> bool,
    ) -> Vec<WrittenRecord<'_>> {
        let mut written = Vec::new();
        for topic in self
            .deleted
            .iter()
            .chain(self.topics.values())
            .filter(|topic| includes_topic(&topic.name))
        {
            for (partition, log) in topic.partitions.iter().enumerate() {
                for batch in &log.batches {
                    let Some(origin) = batch.origin else { continue };
                    let is_committed = self.transactions.committed.contains(&origin.transaction);
                    for record in &batch.records {
                        let position = (topic.id, partition, record.offset);
                        let value = if topic.name == LEDGER {
                            &record.value
                        } else {
                            self.value_before_edits(record)
                        };
                        written.push(WrittenRecord {
                            record,
                            value,
                            position,
                            origin,
                            is_committed,
                        });
                    }
                }
            }
        }
        written
    }
}
