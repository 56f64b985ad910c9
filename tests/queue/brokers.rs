//! How broker settings and broker outages affect a ShareGroupDLQ.

use super::world::{KafkaAdmin, World, condition, ready, spare_broker};
use crate::support::{Kafka, KafkaOptions, Operator, Scenario, reject, until};
use redrive::api::{ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use serde_json::json;

#[tokio::test]
async fn low_share_version_blocks_until_upgrade() {
    let kafka = Kafka::start(KafkaOptions {
        share_version: 1,
        ..KafkaOptions::default()
    })
    .await;
    let world = World::new("dlq-version").await;
    let clients = kafka.clients();
    let _operator = world.operator("a").await;
    world
        .apply(
            "version",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    let object = world.reaches("version", "ShareVersionTooLow").await;
    assert!(
        ready(&object)
            .is_some_and(|ready| ready.message.contains("upgrade --feature share.version=2"))
    );
    assert_eq!(clients.topic("dlq.version").await, None);

    clients
        .request(
            "updateFeature",
            json!({"feature": "share.version", "level": 2}),
        )
        .await;
    let object = world.reaches("version", "Ready").await;
    assert!(condition(&object, conditions::SUPPORTED).is_some_and(|found| found.status == "True"));
}

#[tokio::test]
async fn broker_prefix_and_auto_create_are_followed() {
    const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
    const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
    let kafka = spare_broker().await;
    let world = World::new("dlq-prefix").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "letters",
            &kafka.direct(),
            json!({"topic": {"name": "dead.letters"}}),
        )
        .await;
    let object = world.reaches("letters", "PrefixMismatch").await;
    assert!(
        ready(&object).is_some_and(|ready| ready.message.contains(r#"does not begin with "dlq.""#))
    );

    clients.configure("BROKER", "", PREFIX, Some("dead.")).await;
    world.reaches("letters", "CreationNotAllowed").await;
    clients
        .configure("BROKER", "", AUTO_CREATE, Some("true"))
        .await;
    world.reaches("letters", "Ready").await;
    // The default topic name uses the brokers' prefix.
    world.apply("named", &kafka.direct(), json!({})).await;
    let object = world.reaches("named", "Ready").await;
    assert_eq!(
        object
            .status
            .and_then(|status| status.topic)
            .map(|topic| topic.name),
        Some("dead.named".into())
    );

    clients.configure("BROKER", "", AUTO_CREATE, None).await;
    clients.configure("BROKER", "", PREFIX, None).await;
    world.reaches("letters", "PrefixMismatch").await;
}

#[tokio::test]
async fn required_prefix_applies_without_broker_prefix() {
    const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
    let kafka = spare_broker().await;
    let world = World::new("dlq-required").await;
    let _operator = Operator::start(&world.namespace, &["--required-prefix", "ours."]).await;
    kafka
        .clients()
        .configure("BROKER", "", PREFIX, Some(""))
        .await;
    world
        .apply(
            "named",
            &kafka.direct(),
            json!({"topic": {"create": "Always", "name": "letters"}}),
        )
        .await;
    // The first reconcile may still see the broker's old setting.
    let names_flag = |object: &ShareGroupDLQ| {
        ready(object)
            .is_some_and(|ready| ready.message.contains("the operator's --required-prefix"))
    };
    until(
        "the operator's own prefix",
        || world.get("named"),
        names_flag,
    )
    .await;
    world
        .apply(
            "unnamed",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    let object = world.reaches("unnamed", "Ready").await;
    assert_eq!(
        object
            .status
            .and_then(|status| status.topic)
            .map(|topic| topic.name),
        Some("ours.unnamed".into())
    );
    kafka.clients().configure("BROKER", "", PREFIX, None).await;
}

#[tokio::test]
async fn kafka_outage_emits_one_event_and_recovers() {
    let kafka = spare_broker().await;
    let world = World::new("dlq-away").await;
    let _operator = world.operator("a").await;
    world
        .apply(
            "away",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    let before = world.reaches("away", "Ready").await;

    kafka.kill(0);
    let object = world.reaches("away", "KafkaUnreachable").await;
    assert!(
        condition(&object, conditions::RECONCILING).is_some_and(|found| found.status == "True")
    );
    assert!(
        condition(&object, conditions::TOPIC_READY).is_some_and(|found| found.status == "Unknown")
    );
    let topic = |object: &ShareGroupDLQ| object.status.clone().and_then(|status| status.topic);
    assert_eq!(
        topic(&object),
        topic(&before),
        "the last known topic status is kept"
    );
    // With Retain, deletion does not need Kafka.
    world.apply("gone", &kafka.direct(), json!({})).await;
    world.reaches("gone", "KafkaUnreachable").await;
    world
        .objects()
        .delete("gone", &Default::default())
        .await
        .expect("the delete succeeds");
    assert!(
        world
            .objects()
            .get_opt("gone")
            .await
            .expect("the API server responds")
            .is_none()
    );

    kafka.restart(0).await;
    world.reaches("away", "Ready").await;
    assert_eq!(
        world
            .wait_for_events("away", "KafkaUnreachable")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn topic_recreated_by_broker_is_adopted_and_repaired() {
    let name = "dlq-recreated";
    let topic = "dlq.dlq-recreated";
    let properties = "errors.deadletterqueue.auto.create.topics.enable=true\n".into();
    let kafka = Kafka::dedicated(KafkaOptions {
        properties,
        ..KafkaOptions::default()
    })
    .await;
    let scenario = Scenario::start_on(kafka, name).await;
    let admin = Admin::connect(&kafka.settings());
    scenario
        .apply_dlq(json!({"topic": {"partitions": 3, "config": {"retention.ms": -1}}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    // Stop the operator, so that the broker recreates the topic first.
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": topic}))
        .await;
    let partitions = async || {
        scenario
            .clients
            .topic(topic)
            .await
            .and_then(|topic| topic["partitions"].as_u64())
    };
    until("the topic to be gone", partitions, Option::is_none).await;
    assert_eq!(
        redrive_core::queue::loss::dead_letter_losses(&admin, name)
            .await
            .expect("a response"),
        []
    );
    scenario.clients.produce(name, 2, 2).await;
    scenario.start_consumer(reject()).await;
    until("the broker's topic", partitions, |count| *count == Some(1)).await;

    let _operator = Operator::start(name, &[]).await;
    until("its partitions", partitions, |count| *count == Some(3)).await;
    until(
        "its retention",
        || scenario.clients.config("TOPIC", topic, "retention.ms"),
        |value| value.as_deref() == Some("-1"),
    )
    .await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |dead_letters| dead_letters.len() == 2,
    )
    .await;
}
