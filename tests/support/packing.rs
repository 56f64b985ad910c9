//! Drives the packing and the compaction of a ledger with one partition.

use super::{Kafka, Operator, Scenario, until_within};
use redrive::kafka::admin::Admin;
use redrive::kafka::reader::{Order, Reader};
use redrive::kafka::{Isolation, TopicId};
use redrive::ledger::{Ledger, LedgerEntry, Owned};
use redrive_core::queue::topics::{full_spans, log_ranges};
use redrive_core::time::now;
use serde_json::json;
use std::time::Duration;

/// The arguments of an operator that packs every run as soon as it can.
pub const PACK_AT_ONCE: [&str; 2] = ["--pack-seconds", "1"];

/// Returns once the broker has removed every replaced entry, and the tombstones too.
pub async fn compact(kafka: &Kafka, topic: &str, timeout: Duration) {
    let eager =
        json!({"segment.ms": "100", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"});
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
        has_tombstone(kafka, &admin, topic).await
    };
    until_within(timeout, "compaction", write_and_check, |has_tombstone| {
        !has_tombstone
    })
    .await;

    let names: Vec<_> = eager.as_object().unwrap().keys().collect();
    clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": topic, "delete": names}),
        )
        .await;
}

async fn has_tombstone(kafka: &Kafka, admin: &Admin, topic: &str) -> bool {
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
        if batch.unwrap().iter().any(|record| record.value.is_none()) {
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
