//! Writes a queue's past directly to Kafka, which is much faster than living through it. All topics
//! have one partition.

use super::{Filler, Kafka, Operator, outgoing_dead_letter};
use bytes::Bytes;
use redrive_kafka::admin::Admin;
use redrive_kafka::offset_set::OffsetSet;
use redrive_kafka::record::BATCH_OVERHEAD;
use redrive_kafka::sender::OutgoingRecord;
use redrive_kafka::{TopicId, TopicPartition};
use redrive_ledger::{
    End, Intent, IntentTarget, Ledger, LedgerEntry, LedgerSpec, Move, Origins, Outcome, Start,
};
use serde_json::json;
use std::ops::Range;
use std::sync::Arc;

const RECORDS_PER_WRITE: usize = 10_000;
/// Stands for the producer of every past replay. No intent stays open, so nothing looks for it.
const PRODUCER_ID: i64 = 1_000_000;

/// The queue, its group and its source topic have the same name. The group must have no members.
pub struct Backfill {
    kafka: &'static Kafka,
    namespace: String,
    ledger: Ledger,
    filler: Filler,
    /// Replays are a millisecond apart from this time on, which is an hour ago.
    started_at: i64,
    /// The size of the source records that are written from now on.
    pub value_bytes: usize,
    /// Whether a replay lists each message on its own, as it does when they come from many
    /// partitions.
    pub is_scattered: bool,
    pub is_automatic: bool,
    records: usize,
    replays: usize,
}

/// The offsets of a replay's messages: where they failed, their dead letters, and where they were
/// sent.
struct Offsets<'a> {
    originals: &'a [i64],
    dead_letters: &'a [i64],
    sent: &'a [i64],
}

impl Offsets<'_> {
    fn to_move(&self, range: Range<usize>, queue: &str, source_id: TopicId) -> Move {
        let [originals, dead_letters, sent] = [self.originals, self.dead_letters, self.sent]
            .map(|offsets| OffsetSet::from_iter(offsets[range.clone()].iter().copied()));
        let partition = TopicPartition::new(queue, 0);
        Move {
            dlq_partition: 0,
            dlq_offsets: dead_letters,
            dlq_order: Vec::new(),
            source: partition.clone(),
            source_id,
            source_offsets: originals.clone(),
            origins: Some(Origins {
                topic: queue.into(),
                id: source_id,
                partition: 0,
                offsets: originals,
            }),
            target: partition,
            target_id: source_id,
            target_offsets: sent,
            attempt: 1,
        }
    }
}

impl Backfill {
    /// Creates the ledger of the namespace's operator.
    pub async fn new(kafka: &'static Kafka, namespace: &str) -> Self {
        let spec = LedgerSpec::new(Operator::ledger(namespace), 1, Some(1));
        let ledger = Ledger::ensure(&Admin::connect(&kafka.settings()), &spec)
            .await
            .expect("a ledger");
        let started_at = jiff::Timestamp::now().as_millisecond() - 3_600_000;
        Self {
            kafka,
            namespace: namespace.into(),
            ledger,
            filler: Filler::new(kafka.settings()),
            started_at,
            value_bytes: 100,
            is_scattered: false,
            is_automatic: false,
            records: 0,
            replays: 0,
        }
    }

    /// Adds open messages, and returns the offsets of their dead letters.
    pub async fn add_failures(&mut self, queue: &str, count: usize) -> Vec<i64> {
        let originals = self.produce(queue, count).await;
        self.consume(queue, &originals).await;
        self.dead_letter(queue, &originals).await
    }

    /// Adds finished replays of `messages` each, named `past-1` and so on. Returns the offsets of
    /// their dead letters.
    pub async fn add_replays(&mut self, queue: &str, replays: usize, messages: usize) -> Vec<i64> {
        let source_id = self.kafka.topic_id(queue).await;
        let dlq_id = self.kafka.topic_id(&format!("dlq.{queue}")).await;
        let originals = self.produce(queue, replays * messages).await;
        let sent = self.produce(queue, replays * messages).await;
        self.consume(queue, &sent).await;
        let dead_letters = self.dead_letter(queue, &originals).await;
        let (mut records, mut bytes) = (Vec::new(), 0);
        for first in (0..replays * messages).step_by(messages) {
            let range = first..first + messages;
            let offsets = Offsets {
                originals: &originals[range.clone()],
                dead_letters: &dead_letters[range.clone()],
                sent: &sent[range],
            };
            let entries = self.entries(queue, source_id, &offsets);
            let entries = entries.map(|entry| entry.outgoing(&self.ledger, dlq_id));
            // One record batch holds whole replays, or an operator could recover an open intent.
            // A later record of a batch is up to three bytes longer than its first.
            let size = |record: &OutgoingRecord| record.batch_bytes() - BATCH_OVERHEAD + 3;
            let added: usize = entries.iter().map(size).sum();
            if 2 * BATCH_OVERHEAD + bytes + added > Filler::BATCH_BYTES {
                self.write(records.drain(..)).await;
                bytes = 0;
            }
            records.extend(entries);
            bytes += added;
        }
        self.write(records.into_iter()).await;
        dead_letters
    }

    /// Adds an open message, and returns the entries with which another queue replays its record to
    /// the same source.
    pub async fn add_shared_failure(&mut self, queue: &str) -> Vec<OutgoingRecord> {
        let records = self.produce(queue, 2).await;
        self.consume(queue, &records).await;
        let (originals, sent) = records.split_at(1);
        let dead_letters = &self.dead_letter(queue, originals).await;
        let entries = self.entries(
            queue,
            self.kafka.topic_id(queue).await,
            &Offsets {
                originals,
                dead_letters,
                sent,
            },
        );
        entries
            .iter()
            .map(|entry| entry.outgoing(&self.ledger, TopicId::max()))
            .collect()
    }

    fn entries(
        &mut self,
        queue: &str,
        source_id: TopicId,
        offsets: &Offsets<'_>,
    ) -> [LedgerEntry; 4] {
        self.replays += 1;
        let uid = uuid::Uuid::new_v4().to_string();
        let at = self.started_at + self.replays as i64;
        let size = offsets.sent.len() as u64;
        let start = Start {
            uid: uid.clone(),
            namespace: self.namespace.clone(),
            name: format!("past-{}", self.replays),
            group: queue.into(),
            token: uuid::Uuid::new_v4().simple().to_string(),
            spec_digest: uuid::Uuid::new_v4().simple().to_string(),
            strategy: "Canary".into(),
            dead_letter_topic: format!("dlq.{queue}"),
            selected: [(0, offsets.dead_letters.iter().copied().collect())].into(),
            topics: [(queue.into(), source_id)].into(),
            settling_group: queue.into(),
            dead_letter_ends: [(0, offsets.dead_letters[offsets.dead_letters.len() - 1] + 1)]
                .into(),
            automatic: self.is_automatic,
            tracks_settlement: true,
            at,
            ..Start::default()
        };
        let intent = Intent {
            uid: uid.clone(),
            size,
            dlq_offsets: start.selected.clone(),
            targets: vec![IntentTarget {
                topic: queue.into(),
                id: source_id,
                partition: 0,
                end_offset: offsets.sent[0],
            }],
            producer_id: Some(PRODUCER_ID),
            at,
            ..Intent::default()
        };
        let length = if self.is_scattered {
            1
        } else {
            offsets.sent.len()
        };
        // Readers would merge moves whose offsets ascend.
        let firsts = (0..offsets.sent.len()).step_by(length).rev();
        let moves = firsts
            .map(|first| offsets.to_move(first..first + length, queue, source_id))
            .collect();
        let outcome = Outcome {
            uid: uid.clone(),
            moves,
            at,
            ..Outcome::default()
        };
        let counts = [("sent".into(), size), ("settled".into(), size)].into();
        let end = End {
            uid,
            reason: "AllSettled".into(),
            counts,
            saw_all_failures: true,
            at,
            ..End::default()
        };
        [
            LedgerEntry::Start(start),
            LedgerEntry::Intent(intent),
            LedgerEntry::Outcome(outcome),
            LedgerEntry::End(end),
        ]
    }

    /// Writes JSON records, each with a key of its own.
    async fn produce(&mut self, topic: &str, count: usize) -> Vec<i64> {
        let partition = Arc::new(TopicPartition::new(topic, 0));
        let value = Bytes::from(
            json!({"order": "v".repeat(self.value_bytes - r#"{"order":""}"#.len())}).to_string(),
        );
        let keys = self.records..self.records + count;
        self.records += count;
        self.write(keys.map(|key| {
            OutgoingRecord::new(
                partition.clone(),
                Some(key.to_string().into()),
                Some(value.clone()),
            )
        }))
        .await
    }

    /// Moves the group past these records.
    async fn consume(&self, queue: &str, records: &[i64]) {
        let offset = records[records.len() - 1] + 1;
        let request = json!({"group": queue, "topic": queue, "partition": 0, "offset": offset});
        self.kafka
            .clients()
            .request("alterShareOffsets", request)
            .await;
    }

    async fn dead_letter(&mut self, queue: &str, originals: &[i64]) -> Vec<i64> {
        self.write(
            originals
                .iter()
                .map(|offset| outgoing_dead_letter(queue, 0, *offset, 1)),
        )
        .await
    }

    pub async fn write(&mut self, mut records: impl Iterator<Item = OutgoingRecord>) -> Vec<i64> {
        let mut offsets = Vec::new();
        loop {
            let batch: Vec<_> = records.by_ref().take(RECORDS_PER_WRITE).collect();
            if batch.is_empty() {
                return offsets;
            }
            let written = self.filler.write(batch).await;
            offsets.extend(written.iter().map(|position| position.offset));
        }
    }
}
