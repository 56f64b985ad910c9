//! What really happened, read from the model's logs, deleted records and topics included.

use crate::simulation::kafka::log::Origin;
use crate::simulation::kafka::share_group::Place;
use crate::simulation::kafka::wire::text;
use crate::simulation::kafka::{Kafka, LEDGER};
use kafka_protocol::records::Record;
use redrive::kafka::Coordinates;
use redrive::ledger::Outcome;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Partitions and offsets in the dead-letter topic.
pub type Letters = BTreeSet<(i32, i64)>;

/// A record that an operator has written.
pub struct Written<'k> {
    pub record: &'k Record,
    pub place: Place,
    pub origin: Origin,
    pub is_committed: bool,
}

impl Written<'_> {
    pub fn replay(&self) -> &str {
        self.header("redrive.replay").rsplit('/').next().expect("a uid")
    }

    pub fn letter(&self) -> (i32, i64) {
        let letter = Coordinates::parse(self.header("redrive.dead_letter")).expect("coordinates");
        (letter.partition, letter.offset)
    }

    fn header(&self, key: &str) -> &str {
        str::from_utf8(self.record.headers[&text(key)].as_deref().expect("a value")).expect("text")
    }
}

impl Kafka {
    /// A batch that has landed in two topics of one name counts once. The first was deleted while the transaction was open, so no
    /// reader of committed records got that copy (docs/design/protocol.md, "What is not covered").
    pub fn messages(&self) -> Vec<Written<'_>> {
        let mut messages = Vec::<Written<'_>>::new();
        for message in self.written(|topic| topic != LEDGER) {
            messages.retain(|earlier| !self.is_copy_in_old_topic(earlier, &message));
            messages.push(message);
        }
        messages
    }

    fn is_copy_in_old_topic(&self, earlier: &Written<'_>, later: &Written<'_>) -> bool {
        let identity = |of: &Written<'_>| (of.origin.transaction, of.place.1, of.record.sequence, of.letter());
        let is_deleted = || self.deleted.iter().any(|topic| topic.id == earlier.place.0);
        earlier.place.0 != later.place.0 && is_deleted() && identity(earlier) == identity(later)
    }

    pub fn messages_of(&self, replay: &str) -> Vec<Written<'_>> {
        self.messages().into_iter().filter(|message| message.replay() == replay).collect()
    }

    pub fn ledger(&self) -> Vec<Written<'_>> {
        self.written(|topic| topic == LEDGER).into_iter().filter(|entry| entry.is_committed).collect()
    }

    /// Those that compaction would leave.
    pub fn outcomes(&self) -> Vec<Outcome> {
        let last: BTreeMap<_, _> = self.ledger().iter().map(|entry| (&entry.record.key, &entry.record.value)).collect();
        let entries = last.into_values().flatten().map(|value| serde_json::from_slice::<Value>(value).expect("JSON"));
        let outcomes = entries.filter(|entry| entry["kind"] == "outcome");
        outcomes.map(|mut entry| serde_json::from_value(entry["entry"].take()).expect("an outcome")).collect()
    }

    /// The record that had failed. None: no dead letter at that place stood for this payload.
    pub fn original(&self, message: &Written<'_>) -> Option<Place> {
        let mut earlier = self.group.letters.iter().filter(|letter| letter.written <= message.origin.at);
        let found = earlier.rfind(|letter| letter.at == message.letter() && letter.value == message.record.value);
        found.map(|letter| letter.source)
    }

    fn written(&self, is_meant: impl Fn(&str) -> bool) -> Vec<Written<'_>> {
        let mut written = Vec::new();
        let topics = self.deleted.iter().chain(self.topics.values()).filter(|topic| is_meant(&topic.name));
        for (id, (partition, log)) in
            topics.flat_map(|topic| topic.partitions.iter().enumerate().map(|log| (topic.id, log)))
        {
            for (origin, records) in log.batches.iter().filter_map(|batch| Some((batch.origin?, &batch.records))) {
                let is_committed = self.transactions.committed.contains(&origin.transaction);
                let place = |record: &Record| (id, partition, record.offset);
                written.extend(records.iter().map(|record| Written {
                    record,
                    place: place(record),
                    origin,
                    is_committed,
                }));
            }
        }
        written
    }
}
