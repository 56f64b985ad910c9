//! A ShareGroupDLQ as people type it, and mistype it.

use super::world::{Ask, World, ready};
use crate::support::{Kafka, Story, accept, until};
use serde_json::json;

#[tokio::test]
async fn a_mistyped_group_shows_as_the_reason_and_the_near_one_is_named() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-mistyped").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("abatements", 1, json!({})).await;
    clients.start_share_consumer("abatements", "abatements", "abatements", accept()).await;
    for (name, typed) in [("short", "abatement"), ("capitals", "ABATEMENTS")] {
        world.apply(name, &kafka.direct(), json!({"groupId": typed, "topic": {"create": "Always"}})).await;
        world.reaches(name, "GroupNotSeen").await;
        world.warns(name, "GroupNotSeen", &[r#"Did you mean "abatements"?"#, "without a dead-letter topic"]).await;
    }
    let unkept =
        async || world.get("short").await.status.and_then(|of| of.broker).unwrap_or_default().groups_without_dlq;
    assert!(unkept().await.contains(&"abatements".into()));
    world.apply("abatements", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    world.reaches("abatements", "Ready").await;
    until("that it has a topic", unkept, |groups| !groups.contains(&"abatements".into())).await;
    clients.stop_share_consumer("abatements").await;
}

#[tokio::test]
async fn configs_are_taken_as_numbers_booleans_and_lists() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-unquoted").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let config = json!({"retention.ms": i64::MAX, "preallocate": false, "min.cleanable.dirty.ratio": 0.25, "cleanup.policy": ["delete"]});
    let spec =
        json!({"topic": {"create": "Always", "config": config}, "groupConfig": {"share.delivery.count.limit": 3}});
    world.apply("unquoted", &kafka.direct(), spec).await;
    let told = world.reaches("unquoted", "Ready").await.status.and_then(|status| status.topic).unwrap_or_default();
    assert_eq!(told.configs.len(), 4);
    for (name, value) in [("retention.ms", "9223372036854775807"), ("min.cleanable.dirty.ratio", "0.25")] {
        assert_eq!(clients.config("TOPIC", "dlq.unquoted", name).await.as_deref(), Some(value));
    }
    let limit = || clients.config("GROUP", "unquoted", "share.delivery.count.limit");
    until("the limit", limit, |is| is.as_deref() == Some("3")).await;
}

#[tokio::test]
async fn a_config_that_cannot_be_meant_is_told_by_its_name() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-misspelt").await);
    let _operator = world.operator("a").await;
    for (of_topic, of_group, expected) in [
        (json!({"Retention": "1"}), json!({}), "Retention: names of Kafka configs are lower-case letters"),
        (
            json!({"retention.ms": "٥٠٠٠"}),
            json!({}),
            "retention.ms: values of Kafka configs are ASCII letters, digits and signs",
        ),
        (json!({}), json!({"errors.deadletterqueue.topic": "a"}), "spec.groupConfig has errors.deadletterqueue.topic:"),
    ] {
        let spec = json!({"topic": {"create": "Always", "config": of_topic}, "groupConfig": of_group});
        world.apply("misspelt", &kafka.direct(), spec).await;
        let (_, message) = ready(&world.reaches("misspelt", "InvalidConfig").await).expect("it is told");
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn the_largest_retention_is_for_ever() {
    let (name, kafka) = ("dlq-for-ever", Kafka::shared().await);
    kafka.clients().create_topic(name, 1, json!({"retention.ms": "-1"})).await;
    let story = Story::begin_with_topic(kafka, name, 1).await.and_dead_letters(1, json!({})).await;
    story.until_dlq("Degraded", "True").await;
    story.apply_dlq(json!({"topic": {"create": "Always", "config": {"retention.ms": i64::MAX.to_string()}}})).await;
    let backlog =
        story.until_dlq("Degraded", "False").await.status.and_then(|status| status.backlog).unwrap_or_default();
    assert!(backlog.oldest_open_time.is_some() && backlog.expiry_time.is_none(), "{backlog:?}");
}
