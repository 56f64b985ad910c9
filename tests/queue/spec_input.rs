//! Common ways to write, and to mistype, a ShareGroupDLQ spec.

use super::world::{KafkaAdmin, World, ready};
use crate::support::{Kafka, Scenario, accept, until};
use serde_json::json;

#[tokio::test]
async fn mistyped_group_gets_a_suggestion() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-mistyped").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients.create_topic("abatements", 1, json!({})).await;
    clients
        .start_share_consumer("abatements", "abatements", "abatements", accept())
        .await;
    for (name, typed) in [("short", "abatement"), ("capitals", "ABATEMENTS")] {
        world
            .apply(
                name,
                &kafka.direct(),
                json!({"groupId": typed, "topic": {"create": "Always"}}),
            )
            .await;
        world.reaches(name, "GroupNotSeen").await;
        world
            .wait_for_warning(
                name,
                "GroupNotSeen",
                &[
                    r#"Did you mean "abatements"?"#,
                    "without a dead-letter topic",
                ],
            )
            .await;
    }
    let groups_without_dlq = async || {
        world
            .get("short")
            .await
            .status
            .and_then(|status| status.broker)
            .unwrap_or_default()
            .groups_without_dlq
    };
    assert!(groups_without_dlq().await.contains(&"abatements".into()));
    world
        .apply(
            "abatements",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("abatements", "Ready").await;
    until(
        "the group to have a dead-letter topic",
        groups_without_dlq,
        |groups| !groups.contains(&"abatements".into()),
    )
    .await;
    clients.stop_share_consumer("abatements").await;
}

#[tokio::test]
async fn configs_accept_numbers_booleans_and_lists() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-unquoted").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let config = json!({"retention.ms": i64::MAX, "preallocate": false, "min.cleanable.dirty.ratio": 0.25, "cleanup.policy": ["delete"]});
    let spec = json!({"topic": {"create": "Always", "config": config}, "groupConfig": {"share.delivery.count.limit": 3}});
    world.apply("unquoted", &kafka.direct(), spec).await;
    let topic = world
        .reaches("unquoted", "Ready")
        .await
        .status
        .and_then(|status| status.topic)
        .unwrap_or_default();
    assert_eq!(topic.configs.len(), 4);
    for (name, value) in [
        ("retention.ms", "9223372036854775807"),
        ("min.cleanable.dirty.ratio", "0.25"),
    ] {
        assert_eq!(
            clients
                .config("TOPIC", "dlq.unquoted", name)
                .await
                .as_deref(),
            Some(value)
        );
    }
    let limit = || clients.config("GROUP", "unquoted", "share.delivery.count.limit");
    until("the limit", limit, |value| value.as_deref() == Some("3")).await;
}

#[tokio::test]
async fn malformed_config_is_reported_by_name() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-misspelt").await;
    let _operator = world.operator("a").await;
    for (topic_config, group_config, expected) in [
        (
            json!({"Retention": "1"}),
            json!({}),
            "Retention: Kafka config names consist of lowercase letters",
        ),
        (
            json!({"retention.ms": "٥٠٠٠"}),
            json!({}),
            "retention.ms: Kafka config values must be ASCII",
        ),
        (
            json!({}),
            json!({"errors.deadletterqueue.topic": "a"}),
            "spec.groupConfig has errors.deadletterqueue.topic:",
        ),
    ] {
        let spec = json!({"topic": {"create": "Always", "config": topic_config}, "groupConfig": group_config});
        world.apply("misspelt", &kafka.direct(), spec).await;
        let object = world.reaches("misspelt", "InvalidConfig").await;
        let message = ready(&object).expect("it is in the status").message;
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn maximum_retention_means_no_expiry() {
    let name = "dlq-for-ever";
    let kafka = Kafka::shared().await;
    kafka
        .clients()
        .create_topic(name, 1, json!({"retention.ms": "-1"}))
        .await;
    let scenario = Scenario::start_with_topic(kafka, name, 1)
        .await
        .add_dead_letters(1, json!({}))
        .await;
    scenario.until_dlq("Degraded", "True").await;
    scenario.apply_dlq(json!({"topic": {"create": "Always", "config": {"retention.ms": i64::MAX.to_string()}}})).await;
    scenario.until_dlq("Degraded", "False").await;
    let backlog = async || {
        let dlq = scenario.dlqs().get(name).await.expect("the ShareGroupDLQ");
        dlq.status
            .and_then(|status| status.backlog)
            .unwrap_or_default()
    };
    until("no deadline", backlog, |backlog| {
        backlog.oldest_open_time.is_some() && backlog.expiry_time.is_none()
    })
    .await;
}
