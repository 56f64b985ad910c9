//! The oracle: reads what actually happened from the model's logs, including deleted records and
//! topics.

use super::cluster::EARLIER_REPLAY;
use crate::kafka::log::{Origin, StoredBatch};
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::wire::text;
use crate::kafka::{Kafka, LEDGER, ModelTopic, unedited};
use crate::system::Millis;
use bytes::Bytes;
use kafka_protocol::records::Record;
use redrive::kafka::Coordinates;
use redrive::kafka::offset_set::PartitionSets;
use redrive::ledger::{Outcome, Uncertain};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// A set of dead letters, as partitions and offsets in the dead-letter topic.
pub type DeadLetters = BTreeSet<(i32, i64)>;

/// A record that a replay has written. Consumers receive it at both isolation levels.
pub struct WrittenRecord<'k> {
    pub record: &'k Record,
    /// The value before any edit, which identifies the message.
    pub value: &'k Option<Bytes>,
    pub position: RecordPosition,
    pub origin: Origin,
    /// When the ledger recorded the message as uncertain, if it has.
    pub uncertain_since: Option<Millis>,
}

/// A ledger entry that an operator wrote during the run.
pub struct LedgerEntry<T> {
    pub dlq: Uuid,
    key: String,
    pub value: T,
    /// When its transaction wrote it, or 0 if it had no transaction.
    pub at: Millis,
    /// The lease term of its writer, or 0 if it had no transaction.
    pub term: u64,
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

    pub fn is_uncertain(&self) -> bool {
        self.uncertain_since.is_some()
    }

    /// Whether the record arrived only after a recovery had given up on it.
    pub fn is_late(&self) -> bool {
        self.uncertain_since.is_some_and(|at| at <= self.origin.at)
    }

    pub fn is_marked_as_edited(&self) -> bool {
        self.record.headers.contains_key(&text("redrive.edited"))
    }

    fn header(&self, key: &str) -> &str {
        str::from_utf8(self.record.headers[&text(key)].as_deref().expect("a value")).expect("text")
    }
}

impl Kafka {
    /// Returns all replayed records.
    pub fn messages(&self) -> Vec<WrittenRecord<'_>> {
        let uncertain = self.entries::<Uncertain>("uncertain");
        let mut messages = Vec::new();
        for topic in self.all_topics().filter(|topic| topic.name != LEDGER) {
            for (partition, log) in topic.partitions.iter().enumerate() {
                for batch in &log.batches {
                    let Some(origin) = batch.origin else { continue };
                    messages.extend(batch.records.iter().map(|record| WrittenRecord {
                        record,
                        value: self.value_before_edits(record),
                        position: (topic.id, partition, record.offset),
                        origin,
                        uncertain_since: None,
                    }));
                }
            }
        }

        for entry in &uncertain {
            for message in messages
                .iter_mut()
                .filter(|it| it.replay() == entry.value.uid)
            {
                let (partition, offset) = message.dead_letter();
                if entry.value.unlocated.contains(partition, offset) {
                    message.uncertain_since = Some(entry.at);
                }
            }
        }
        messages
    }

    /// Returns the dead letters that a recovery has left uncertain, with the ID of their topic.
    pub fn uncertain_dead_letters(&self) -> BTreeSet<(Uuid, (i32, i64))> {
        let mut all = BTreeSet::new();
        for entry in self.entries::<Uncertain>("uncertain") {
            all.extend(
                locations(&entry.value.unlocated)
                    .into_iter()
                    .map(|it| (entry.dlq, it)),
            );
        }
        all
    }

    /// Returns the replay and the dead letter of each record that the ledger lists as sent.
    pub fn recorded_sends(&self) -> BTreeMap<RecordPosition, (String, (i32, i64))> {
        let mut sends = BTreeMap::new();
        let mut outcomes = self.entries::<Outcome>("outcome");
        outcomes.retain(|entry| entry.term > 0);
        let latest: BTreeMap<_, _> = outcomes.iter().map(|it| (&it.key, &it.value)).collect();
        for outcome in latest.into_values() {
            for moved in &outcome.moves {
                for (dlq_offset, offset) in moved.pairs() {
                    let position = (moved.target_id, moved.target.partition as usize, offset);
                    let send = (outcome.uid.clone(), (moved.dlq_partition, dlq_offset));
                    let previous = sends.insert(position, send);
                    assert_eq!(
                        previous, None,
                        "accurate ledger: it lists {position:?} twice"
                    );
                }
            }
        }
        sends
    }

    pub fn messages_of(&self, replay: &str) -> Vec<WrittenRecord<'_>> {
        self.messages()
            .into_iter()
            .filter(|message| message.replay() == replay)
            .collect()
    }

    /// Returns the record batches of the ledger, except those of open or aborted transactions.
    pub fn ledger(&self) -> impl Iterator<Item = &StoredBatch> {
        let ledgers = self.all_topics().filter(|topic| topic.name == LEDGER);
        let logs = ledgers.flat_map(|topic| &topic.partitions);
        logs.flat_map(|log| log.truncated.iter().chain(&log.batches))
            .filter(|batch| {
                let transaction = batch.origin.and_then(|origin| origin.transaction);
                transaction.is_none_or(|number| self.transactions.committed.contains(&number))
            })
    }

    /// Returns the committed ledger entries of one kind, oldest first within each dead-letter
    /// topic.
    pub fn entries<T: DeserializeOwned>(&self, kind: &str) -> Vec<LedgerEntry<T>> {
        let mut entries = Vec::new();
        for batch in self.ledger() {
            for record in batch.records.iter().filter(|record| !record.control) {
                let key = str::from_utf8(record.key.as_deref().expect("a key")).expect("text");
                // Most entries are of another kind, and the workloads call this in every step.
                if !key[uuid::fmt::Hyphenated::LENGTH + 1..].starts_with(kind) {
                    continue;
                }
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
                    term: batch.origin.map_or(0, |origin| origin.term),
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
        if unedited == record.value {
            return &record.value;
        }
        let mut failed = self
            .group
            .dead_letters
            .iter()
            .map(|dead_letter| &dead_letter.value);
        failed
            .find(|value| **value == unedited)
            .unwrap_or(&record.value)
    }

    pub fn all_topics(&self) -> impl Iterator<Item = &ModelTopic> {
        self.deleted.iter().chain(self.topics.values())
    }
}

pub fn locations(sets: &PartitionSets) -> DeadLetters {
    sets.iter()
        .flat_map(|(partition, offsets)| offsets.iter().map(|offset| (*partition, offset)))
        .collect()
}
