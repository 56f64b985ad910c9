//! Specs that would lose dead letters are rejected before anything is created.

use super::world::{ConditionReport, DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, condition, ready};
use crate::support::{ConsumedRecord, Kafka, reject, until};
use k8s_openapi::api::events::v1::Event;
use redrive::api::conditions;
use serde_json::json;

#[tokio::test]
async fn compacted_topic_spec_creates_nothing() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-losing").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec =
        |policy: &str| json!({"topic": {"create": "Always", "config": {"cleanup.policy": policy}}});
    world
        .apply("losing", &kafka.direct(), spec("compact,delete"))
        .await;
    let object = world.reaches("losing", "CompactedTopic").await;
    assert!(ready(&object).is_some_and(|ready| {
        ready
            .message
            .starts_with("spec.topic.config has cleanup.policy")
    }));
    assert!(condition(&object, conditions::STALLED).is_some_and(|found| found.status == "True"));
    assert_eq!(clients.topic("dlq.losing").await, None);
    world.apply("losing", &kafka.direct(), spec("delete")).await;
    world.reaches("losing", "Ready").await;
}

#[tokio::test]
async fn invalid_group_config_is_reported_without_topic() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-refused").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    for (name, config, config_name) in [
        ("key", json!({"x.y": "1"}), "x.y"),
        (
            "value",
            json!({"share.delivery.count.limit": "many"}),
            "share.delivery.count.limit",
        ),
        (
            "range",
            json!({"share.record.lock.duration.ms": "-1"}),
            "share.record.lock.duration.ms",
        ),
    ] {
        let name = &format!("refused-{name}");
        world
            .apply(
                name,
                &kafka.direct(),
                json!({"topic": {"create": "Never"}, "groupConfig": config}),
            )
            .await;
        let object = world.reaches(name, "TopicMissing").await;
        let ConditionReport {
            status,
            reason,
            message,
        } = condition(&object, conditions::GROUP_CONFIGURED).expect("it is in the status");
        assert_eq!(
            (status.as_str(), reason.as_str()),
            ("False", "InvalidConfig"),
            "{message}"
        );
        assert!(
            message.contains("spec.groupConfig") && message.contains(config_name),
            "{message}"
        );
        clients
            .create_topic(&format!("dlq.{name}"), 1, json!({DLQ_ENABLED: "true"}))
            .await;
        world.reaches(name, "InvalidConfig").await;
        assert_eq!(
            clients
                .config("GROUP", name, TOPIC_NAME)
                .await
                .unwrap_or_default(),
            ""
        );
        world
            .apply(name, &kafka.direct(), json!({"topic": {"create": "Never"}}))
            .await;
        world.reaches(name, "Ready").await;
    }
}

#[tokio::test]
async fn each_invalid_config_gets_its_own_event() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-causes").await;
    let _operator = world.operator("a").await;
    for config in [
        "share.delivery.count.limit",
        "share.record.lock.duration.ms",
    ] {
        let spec = json!({"topic": {"create": "Always"}, "groupConfig": {(config): "many"}});
        world.apply("causes", &kafka.direct(), spec).await;
        let names_config = |event: &Event| {
            event
                .note
                .as_ref()
                .is_some_and(|note| note.contains(config))
        };
        until(
            config,
            || world.events("causes", "InvalidConfig"),
            |events| events.iter().any(names_config),
        )
        .await;
    }
}

/// Redrive accepts a spec with `min.insync.replicas` above the replication factor, because Kafka
/// loses nothing on such a topic.
#[tokio::test]
async fn min_isr_above_replica_count_loses_nothing() {
    let clients = Kafka::shared().await.clients();
    let name = "facts-insync";
    clients.create_topic(name, 1, json!({})).await;
    clients
        .create_topic(
            "dlq.facts-insync",
            1,
            json!({DLQ_ENABLED: "true", "min.insync.replicas": "2"}),
        )
        .await;
    let configs = json!({"share.auto.offset.reset": "earliest", TOPIC_NAME: "dlq.facts-insync"});
    clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "set": configs}),
        )
        .await;
    clients.produce(name, 3, 1).await;
    clients
        .start_share_consumer(name, name, name, reject())
        .await;
    let read = || clients.read("dlq.facts-insync", "read_uncommitted");
    until("the dead letters", read, |records: &Vec<ConsumedRecord>| {
        records.len() == 3
    })
    .await;
    clients.stop_share_consumer(name).await;
}
