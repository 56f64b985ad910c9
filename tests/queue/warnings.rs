//! What does not keep dead letters from being taken, but may lose them or surprise: told in `Degraded`, gone with its cause.

use super::world::{World, condition};
use crate::support::{Kafka, base64, forged, reject, until};
use redrive::api::{ShareGroupDLQ, conditions};
use serde_json::json;

/// The reason and message of Degraded.
fn warned(object: &ShareGroupDLQ) -> (String, String) {
    condition(object, conditions::DEGRADED).map(|(_, reason, message)| (reason, message)).unwrap_or_default()
}

impl World {
    pub async fn warns(&self, name: &str, reason: &str, words: &[&str]) {
        let tells = |object: &ShareGroupDLQ| {
            let (first, message) = warned(object);
            first == reason && words.iter().all(|word| message.contains(word))
        };
        until(&format!("{name}: {reason}"), || self.get(name), tells).await;
    }
}

#[tokio::test]
async fn a_dead_letter_topic_that_keeps_less_than_the_source_is_told() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-less").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("less", 1, json!({"max.message.bytes": "2000000", "retention.ms": "700000000"})).await;
    let of = |bytes: &str, retention: &str, copies: bool| {
        let config = json!({"max.message.bytes": bytes, "retention.ms": retention});
        let earliest = json!({"share.auto.offset.reset": "earliest"});
        json!({"topic": {"create": "Always", "config": config}, "copyRecords": copies, "groupConfig": earliest})
    };
    world.apply("less", &kafka.direct(), of("1000000", "600000000", true)).await;
    world.reaches("less", "Ready").await;
    world.warns("less", "NoWarnings", &[]).await;

    clients.produce("less", 1, 1).await;
    clients.start_share_consumer("less", "less", "less", reject()).await;
    let size = "max.message.bytes of dlq.less is 1000000, too little for copies of what less (2000000) takes";
    let retention = "retention.ms of dlq.less is 600000000, below that of less (700000000)";
    world.warns("less", "MessageSizeBelowSource", &[size, retention]).await;
    clients.stop_share_consumer("less").await;
    world.apply("less", &kafka.direct(), of("1000000", "600000000", false)).await;
    world.warns("less", "RetentionBelowSource", &[retention]).await;
    world.apply("less", &kafka.direct(), of("2002048", "-1", true)).await;
    world.warns("less", "NoWarnings", &[]).await;
}

#[tokio::test]
async fn the_largest_message_that_a_source_takes_is_kept_with_its_copy() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-largest").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("largest", 1, json!({})).await;
    let earliest = json!({"share.auto.offset.reset": "earliest"});
    let spec = json!({"topic": {"create": "Always"}, "copyRecords": true, "groupConfig": earliest});
    world.apply("largest", &kafka.direct(), spec).await;
    world.reaches("largest", "Ready").await;
    // With the headers of a dead letter it is above the limit that both topics would have by default.
    let value = "x".repeat(1_048_450);
    let record = json!({"key": null, "value": base64(&value), "partition": 0, "headers": []});
    clients.ask("produce", json!({"topic": "largest", "records": [record]})).await;
    clients.start_share_consumer("largest", "largest", "largest", reject()).await;
    let letters = || clients.read("dlq.largest", "read_uncommitted");
    let found = until("the dead letter", letters, |found| !found.is_empty()).await;
    assert_eq!(found[0].value.as_ref().map(Vec::len), Some(value.len()));
    world.warns("largest", "NoWarnings", &[]).await;
    clients.stop_share_consumer("largest").await;
}

#[tokio::test]
async fn dead_letters_that_are_about_to_be_deleted_are_told() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-expiring").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let of = |retention: &str| json!({"topic": {"create": "Always", "config": {"retention.ms": retention}}});
    world.apply("expiring", &kafka.direct(), of("3600000")).await;
    world.reaches("expiring", "Ready").await;
    // As old as those that the broker deletes in three minutes, so that it does not do so before they are looked at.
    let time = jiff::Timestamp::now().as_millisecond() - 57 * 60_000;
    let letter = forged("expiring", "expiring", 0, 0, json!({"timestamp": time}));
    clients.ask("produce", json!({"topic": "dlq.expiring", "records": [letter]})).await;
    let words = ["Kafka soon deletes dead letters of dlq.expiring", "no replay has sent or dismissed"];
    world.warns("expiring", "BacklogExpiresSoon", &words).await;
    world.apply("expiring", &kafka.direct(), of("86400000")).await;
    world.warns("expiring", "NoWarnings", &[]).await;
}

#[tokio::test]
async fn groups_whose_dead_letters_go_round_are_told() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-round").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    // Each reads the dead letters of the one before it.
    let groups = ["round-a", "round-b", "round-c"];
    for group in groups {
        world.apply(group, &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
        world.reaches(group, "Ready").await;
    }
    for (group, before) in groups.into_iter().zip(["dlq.round-c", "dlq.round-a", "dlq.round-b"]) {
        clients.start_share_consumer(group, group, before, reject()).await;
    }
    let words =
        ["group round-b reads them, with dlq.round-b", "group round-c reads them, with dlq.round-c, which round-a"];
    world.warns("round-a", "DeadLetterCycle", &words).await;
    world.warns("round-c", "DeadLetterCycle", &["group round-a reads them, with dlq.round-a"]).await;
    for group in groups {
        clients.stop_share_consumer(group).await;
    }
}
