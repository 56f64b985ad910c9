//! Drives the packing and the compaction of a ledger with one partition.

use super::{Kafka, Operator, Scenario, until_within};
use futures::FutureExt;
use redrive_core::queue::topics::{full_spans, log_ranges};
use redrive_core::time::now;
use redrive_kafka::admin::Admin;
use redrive_kafka::reader::{Order, Reader};
use redrive_kafka::record::Record;
use redrive_kafka::{Isolation, TopicId};
use redrive_ledger::{Ledger, LedgerEntry, LedgerError, Owned};
use serde_json::json;
use std::time::Duration;

/// The arguments of an operator that packs every run as soon as it can.
pub const PACK_AT_ONCE: [&str; 2] = ["--pack-seconds", "1"];

/// Returns once the broker has removed every replaced entry, and the tombstones too.
pub async fn compact(kafka: &Kafka, topic: &str, timeout: Duration) {
    let eager = json!({"delete.retention.ms": "0"});
    compact_until(kafka, topic, timeout, eager, |record| {
        record.value.is_none()
    })
    .await;
}

/// Returns once the broker has removed the start of every run, all of which must be packed.
pub async fn compact_but_keep_tombstones(kafka: &Kafka, topic: &str, timeout: Duration) {
    let is_start = |record: &Record| {
        let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
        record.value.is_some() && key.contains("/start/")
    };
    compact_until(kafka, topic, timeout, json!({}), is_start).await;
}

async fn compact_until(
    kafka: &Kafka,
    topic: &str,
    timeout: Duration,
    mut eager: serde_json::Value,
    must_go: fn(&Record) -> bool,
) {
    eager["segment.ms"] = json!("100");
    eager["min.cleanable.dirty.ratio"] = json!("0");
    let clients = kafka.clients();
    clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": topic, "set": eager}),
        )
        .await;

    // A segment closes only when a later record arrives.
    let admin = Admin::connect(&kafka.settings());
    let ledger = Ledger::find(&admin, topic)
        .await
        .unwrap()
        .expect("a ledger");
    let filler = LedgerEntry::Owned(Owned {
        topic: "filler".into(),
        adopted: false,
        at: 0,
    });
    let write_and_check = async || {
        ledger
            .append(&admin, TopicId::from_u128(1), &filler, now())
            .await
            .unwrap();
        has_any(kafka, &admin, topic, must_go).await
    };
    until_within(timeout, "compaction", write_and_check, |has_any| !has_any).await;

    let names: Vec<_> = eager.as_object().unwrap().keys().collect();
    clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": topic, "delete": names}),
        )
        .await;
}

async fn has_any(
    kafka: &Kafka,
    admin: &Admin,
    topic: &str,
    is_wanted: fn(&Record) -> bool,
) -> bool {
    let found = admin.topic(topic).await.unwrap();
    let spans = full_spans(&log_ranges(admin, found.found().unwrap()).await.unwrap());
    let mut reader = Reader::open(
        &kafka.settings(),
        topic,
        spans,
        Isolation::ReadCommitted,
        Order::ByPartition,
    );
    while let Some(batch) = reader.next_batch().await {
        if batch.unwrap().iter().any(is_wanted) {
            return true;
        }
    }
    false
}

/// Deletes every record of a topic with one partition, as retention would.
pub async fn delete_all_records(kafka: &Kafka, topic: &str) {
    let request = json!({"topic": topic, "partition": 0, "before": -1});
    kafka.clients().request("deleteRecords", request).await;
}

impl Operator {
    pub async fn until_logged(&self, text: &str) {
        super::until(text, async || self.log(), |log| log.contains(text)).await;
    }

    pub async fn until_packed(&self) {
        self.until_logged("packed finished automatic runs").await;
    }
}

impl Scenario {
    pub async fn restart_with(&mut self, arguments: &[&str]) {
        self.operator.terminate();
        self.operator.until_exited().await;
        self.operator = Operator::start(&self.namespace, arguments).await;
    }

    pub async fn compact_ledger(&self) {
        compact(self.kafka, &self.ledger(), super::WAIT_TIMEOUT).await;
    }
}

/// Runs a lookup in a history that has nothing left to load.
pub trait InMemory<T>: Future<Output = Result<T, LedgerError>> + Sized {
    fn in_memory(self) -> T {
        self.now_or_never().expect("no request").unwrap()
    }
}

impl<T, F: Future<Output = Result<T, LedgerError>>> InMemory<T> for F {}
