//! The invariants of sending, which every run checks at its end. Each assertion message starts with
//! the name that docs/design/simulation.md gives the invariant.

use crate::kafka::{Kafka, LEDGER, SOURCE};
use crate::replays::oracle::{DeadLetters, LedgerEntry, WrittenRecord, locations};
use crate::system::{EPOCH, Millis, trace};
use crate::world::{Workload, World};
use bytes::Bytes;
use redrive::ledger::{Intent, Outcome, Start, Uncertain};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// Redrive does not retry a batch that has an older timestamp.
const MAX_RETRY_AGE: Millis = 3_600_000;

/// A batch, according to its committed intent.
pub struct Batch {
    pub at: Millis,
    term: u64,
    intent: Intent,
    /// The messages that the intent still listed at the end. Its sender narrows it to those that
    /// are unclear.
    narrowed_to: DeadLetters,
}

/// The batches of each replay, oldest first. An intent without messages is an empty one.
pub struct Batches(BTreeMap<String, Vec<Batch>>);

impl Batches {
    pub fn read(kafka: &Kafka) -> Self {
        let mut all = BTreeMap::<_, Vec<Batch>>::new();
        for LedgerEntry {
            value: intent,
            at,
            term,
            ..
        } in kafka.entries::<Intent>("intent")
        {
            let listed = locations(&intent.dlq_offsets);
            let batches = all.entry(intent.uid.clone()).or_default();
            match batches.last_mut() {
                Some(last)
                    if last.intent.producer_id == intent.producer_id
                        && !listed.is_empty()
                        && listed.is_subset(&last.narrowed_to) =>
                {
                    last.narrowed_to = listed
                }
                _ => batches.push(Batch {
                    at,
                    term,
                    intent,
                    narrowed_to: listed,
                }),
            }
        }
        Self(all)
    }

    /// Returns the batch that the record was in.
    pub fn of(&self, message: &WrittenRecord<'_>) -> &Batch {
        let (partition, offset) = message.dead_letter();
        let earlier = self.before(message.replay(), message.origin.at);
        let batch = earlier.iter().rfind(|Batch { intent, .. }| {
            intent.producer_id == Some(message.record.producer_id)
                && intent.dlq_offsets.contains(partition, offset)
        });
        batch.unwrap_or_else(|| panic!("intent first: no intent lists {:?}", message.value))
    }

    fn before(&self, replay: &str, at: Millis) -> &[Batch] {
        let batches = self.0.get(replay).map_or(&[][..], Vec::as_slice);
        &batches[..batches.partition_point(|batch| batch.at < at)]
    }

    /// Whether the last intent of the record's replay still lists it.
    fn is_in_last_intent(&self, message: &WrittenRecord<'_>) -> bool {
        let batch = self.of(message);
        self.0[message.replay()]
            .last()
            .is_some_and(|last| last.at == batch.at)
            && batch.narrowed_to.contains(&message.dead_letter())
    }
}

impl<W: Workload> World<W> {
    pub fn check_sends(&self) {
        let kafka = &self.kafka;
        let (messages, batches) = (kafka.messages(), Batches::read(kafka));
        check_no_transactions(kafka);
        check_ledger(kafka, &messages, &batches);

        let mut interrupted = BTreeSet::new();
        for entry in kafka.entries::<Uncertain>("uncertain") {
            let Uncertain {
                uid,
                moves,
                unlocated,
                ..
            } = &entry.value;
            let batch = batches.before(uid, entry.at).last().expect("an intent");
            assert!(
                moves.is_empty()
                    && locations(unlocated).is_subset(&batch.narrowed_to)
                    && interrupted.insert((uid.clone(), batch.at)),
                "one uncertain batch: {:?} follows {:?}",
                entry.value,
                batch.intent
            );
            assert!(
                self.may_leave_uncertain(batch, &entry),
                "no needless doubt: {uid} gave up on {unlocated:?} at {} ms",
                entry.at
            );
            check_keys_wait(kafka, &messages, &batches, &entry);
            trace("END a message was left uncertain");
        }

        if messages.iter().any(WrittenRecord::is_late) {
            trace("END a record arrived after its recovery");
        }
        let is_recovered = |entry: &LedgerEntry<Outcome>| {
            let batch = batches.before(&entry.value.uid, entry.at).last();
            batch.is_some_and(|batch| batch.term != entry.term)
        };
        if kafka.entries("outcome").iter().any(is_recovered) {
            trace("END a recovery found a record");
        }
    }

    /// Either the sender was lost, or a fault kept it from getting an answer and something else
    /// kept it from asking again.
    fn may_leave_uncertain(&self, batch: &Batch, entry: &LedgerEntry<Uncertain>) -> bool {
        let is_handed_over = self.operators.handovers.contains(&batch.term);
        if entry.term != batch.term && !is_handed_over {
            return true;
        }
        let period = batch.at..entry.at;
        self.outages.has_delay_in(&period)
            && (is_handed_over
                || self.outages.forbids_retries_in(&period)
                || self.outages.has_clock_jumped
                || keeps_old_timestamps(&self.kafka, batch))
    }
}

fn keeps_old_timestamps(kafka: &Kafka, batch: &Batch) -> bool {
    let starts = kafka.latest_entries::<Start>("start");
    let sources = kafka.all_topics().filter(|topic| topic.name == SOURCE);
    let mut originals = sources
        .flat_map(|topic| &topic.partitions)
        .flat_map(|log| log.records());
    starts
        .iter()
        .any(|start| start.uid == batch.intent.uid && start.destination.original_time)
        && originals.any(|record| record.timestamp + MAX_RETRY_AGE <= EPOCH + batch.at)
}

/// A topic gets a marker, an open transaction or an aborted record only once it has been added to a
/// transaction.
fn check_no_transactions(kafka: &Kafka) {
    let topics = &kafka.transactions.topics;
    assert!(
        topics.iter().all(|topic| topic == LEDGER),
        "no transactions in a target: {topics:?} were in one"
    );
}

/// What the ledger calls sent exists, and what exists is sent, uncertain or still in doubt.
fn check_ledger(kafka: &Kafka, messages: &[WrittenRecord<'_>], batches: &Batches) {
    let mut recorded = kafka.recorded_sends();
    for message in messages {
        let is_in_last_intent = batches.is_in_last_intent(message);
        let is_accounted_for = match recorded.remove(&message.position) {
            Some((replay, dead_letter)) => {
                (replay.as_str(), dead_letter) == (message.replay(), message.dead_letter())
                    && !message.is_uncertain()
            }
            None => message.is_uncertain() || is_in_last_intent,
        };
        assert!(
            is_accounted_for,
            "accurate ledger: it is wrong about {:?}, which was written at {} ms",
            message.value, message.origin.at
        );
    }
    assert!(
        recorded.is_empty(),
        "accurate ledger: it lists {recorded:?}, which were never written"
    );
}

fn check_keys_wait(
    kafka: &Kafka,
    messages: &[WrittenRecord<'_>],
    batches: &Batches,
    entry: &LedgerEntry<Uncertain>,
) {
    let keys: BTreeSet<_> = locations(&entry.value.unlocated)
        .into_iter()
        .filter_map(|location| key_of(kafka, entry.dlq, location))
        .collect();
    for message in messages.iter().filter(|it| it.replay() == entry.value.uid) {
        let has_key = message
            .record
            .key
            .as_ref()
            .is_some_and(|key| keys.contains(key));
        assert!(
            !has_key || batches.of(message).at < entry.at,
            "uncertain keys wait: {:?} has the key of an uncertain message",
            message.value
        );
    }
}

/// An application's dead letter has the key of its message, but a share group's may not.
fn key_of(kafka: &Kafka, dlq: Uuid, location: (i32, i64)) -> Option<&Bytes> {
    let mut shared = kafka.group.dead_letters.iter();
    let position = shared
        .find(|it| (it.topic, it.location) == (dlq, location))
        .map_or((dlq, location.0 as usize, location.1), |it| it.source);
    kafka.record_at(position).key.as_ref()
}
