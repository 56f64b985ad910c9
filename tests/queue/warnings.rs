//! Warnings in the `Degraded` condition: the queue works but may lose dead letters or surprise.
//! Each warning clears with its cause.

use super::world::{ConditionReport, World, condition};
use crate::support::{Kafka, base64, forged_dead_letter, reject, until};
use redrive::api::{ShareGroupDLQ, conditions};
use serde_json::json;

fn degraded(object: &ShareGroupDLQ) -> ConditionReport {
    condition(object, conditions::DEGRADED).unwrap_or_default()
}

impl World {
    /// Waits until Degraded has this reason and its message contains every phrase.
    pub async fn wait_for_warning(&self, name: &str, reason: &str, phrases: &[&str]) {
        let matches = |object: &ShareGroupDLQ| {
            let actual = degraded(object);
            actual.reason == reason && phrases.iter().all(|phrase| actual.message.contains(phrase))
        };
        until(&format!("{name}: {reason}"), || self.get(name), matches).await;
    }
}

#[tokio::test]
async fn limits_below_source_topic_are_reported() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-less").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients
        .create_topic(
            "less",
            1,
            json!({"max.message.bytes": "2000000", "retention.ms": "700000000"}),
        )
        .await;
    let spec = |bytes: &str, retention: &str, copy_records: bool| {
        let config = json!({"max.message.bytes": bytes, "retention.ms": retention});
        let earliest = json!({"share.auto.offset.reset": "earliest"});
        json!({"topic": {"create": "Always", "config": config}, "copyRecords": copy_records, "groupConfig": earliest})
    };
    world
        .apply("less", &kafka.direct(), spec("1000000", "600000000", true))
        .await;
    world.reaches("less", "Ready").await;
    world.wait_for_warning("less", "NoWarnings", &[]).await;

    clients.produce("less", 1, 1).await;
    clients
        .start_share_consumer("less", "less", "less", reject())
        .await;
    let size = "max.message.bytes of dlq.less is 1000000, too small for the largest messages of \
                less (2000000)";
    let retention = "retention.ms of dlq.less is 600000000, below that of less (700000000)";
    world
        .wait_for_warning("less", "MessageSizeBelowSource", &[size, retention])
        .await;
    clients.stop_share_consumer("less").await;
    world
        .apply("less", &kafka.direct(), spec("1000000", "600000000", false))
        .await;
    world
        .wait_for_warning("less", "RetentionBelowSource", &[retention])
        .await;
    world
        .apply("less", &kafka.direct(), spec("2002048", "-1", true))
        .await;
    world.wait_for_warning("less", "NoWarnings", &[]).await;
}

#[tokio::test]
async fn largest_source_record_fits_as_embedded_payload() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-largest").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients.create_topic("largest", 1, json!({})).await;
    let earliest = json!({"share.auto.offset.reset": "earliest"});
    let spec = json!({"topic": {"create": "Always"}, "copyRecords": true, "groupConfig": earliest});
    world.apply("largest", &kafka.direct(), spec).await;
    world.reaches("largest", "Ready").await;
    // With dead-letter headers added, this exceeds the default size limit of both topics.
    let value = "x".repeat(1_048_450);
    let record = json!({"key": null, "value": base64(&value), "partition": 0, "headers": []});
    clients
        .request("produce", json!({"topic": "largest", "records": [record]}))
        .await;
    clients
        .start_share_consumer("largest", "largest", "largest", reject())
        .await;
    let read = || clients.read("dlq.largest", "read_uncommitted");
    let dead_letters = until("the dead letter", read, |dead_letters| {
        !dead_letters.is_empty()
    })
    .await;
    assert_eq!(
        dead_letters[0].value.as_ref().map(Vec::len),
        Some(value.len())
    );
    world.wait_for_warning("largest", "NoWarnings", &[]).await;
    clients.stop_share_consumer("largest").await;
}

#[tokio::test]
async fn imminent_expiry_is_reported() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-expiring").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec = |retention: &str| json!({"topic": {"create": "Always", "config": {"retention.ms": retention}}});
    world
        .apply("expiring", &kafka.direct(), spec("3600000"))
        .await;
    world.reaches("expiring", "Ready").await;
    // Three minutes of retention remain, so the broker does not delete the record before the
    // operator sees it.
    let time = jiff::Timestamp::now().as_millisecond() - 57 * 60_000;
    let dead_letter = forged_dead_letter(
        "expiring",
        "expiring",
        0,
        0,
        json!({"timestamp": time, "value": base64("payload")}),
    );
    clients
        .request(
            "produce",
            json!({"topic": "dlq.expiring", "records": [dead_letter]}),
        )
        .await;
    let phrases = [
        "Kafka will soon delete dead letters in dlq.expiring",
        "no replay has sent or dismissed",
    ];
    world
        .wait_for_warning("expiring", "BacklogExpiresSoon", &phrases)
        .await;
    world
        .apply("expiring", &kafka.direct(), spec("86400000"))
        .await;
    world.wait_for_warning("expiring", "NoWarnings", &[]).await;
}

#[tokio::test]
async fn dead_letter_cycle_is_reported() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-round").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    // Each group reads the dead letters of the previous one.
    let groups = ["round-a", "round-b", "round-c"];
    for group in groups {
        world
            .apply(
                group,
                &kafka.direct(),
                json!({"topic": {"create": "Always"}}),
            )
            .await;
        world.reaches(group, "Ready").await;
    }
    for (group, source) in groups
        .into_iter()
        .zip(["dlq.round-c", "dlq.round-a", "dlq.round-b"])
    {
        clients
            .start_share_consumer(group, group, source, reject())
            .await;
    }
    let phrases = [
        "group round-b reads them and dead-letters to dlq.round-b",
        "group round-c reads them and dead-letters to dlq.round-c, which round-a",
    ];
    world
        .wait_for_warning("round-a", "DeadLetterCycle", &phrases)
        .await;
    world
        .wait_for_warning(
            "round-c",
            "DeadLetterCycle",
            &["group round-a reads them and dead-letters to dlq.round-a"],
        )
        .await;
    for group in groups {
        clients.stop_share_consumer(group).await;
    }
}
