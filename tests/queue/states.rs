//! Cluster states that have their own reason: a changed cluster, a non-share group, a shared topic,
//! and missing or inconsistent brokers.

use super::world::{DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, condition, ready, spare_broker};
use crate::replay::failover::three_brokers;
use crate::support::{Cluster, Kafka, until};
use redrive::api::{ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use serde_json::json;

const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const MIN_ISR: &str = "min.insync.replicas";

impl World {
    async fn wait_for_degraded(&self, name: &str, reason: &str) -> String {
        let matches = |object: &ShareGroupDLQ| {
            condition(object, conditions::DEGRADED).is_some_and(|found| found.reason == reason)
        };
        let object = until(&format!("{name}: {reason}"), || self.get(name), matches).await;
        condition(&object, conditions::DEGRADED)
            .map(|found| found.message)
            .unwrap_or_default()
    }
}

#[tokio::test]
async fn changed_cluster_needs_acceptance_and_new_ledger() {
    let kafka = Kafka::shared().await;
    let other = spare_broker().await;
    let world = World::new("dlq-moved").await;
    let _operator = world.operator("a").await;
    let spec = || json!({"topic": {"create": "Always"}});
    world.apply("moved", &kafka.direct(), spec()).await;
    world.reaches("moved", "Ready").await;
    let ledger = |object: &ShareGroupDLQ| object.status.clone()?.broker?.ledger_topic_id;
    let before = until(
        "the ledger ID",
        || world.get("moved"),
        |object| ledger(object).is_some(),
    )
    .await;

    world.apply("moved", &other.direct(), spec()).await;
    let object = world.reaches("moved", "ClusterChanged").await;
    assert_eq!(other.clients().topic("dlq.moved").await, None);
    let command = ready(&object)
        .map(|ready| ready.message)
        .unwrap_or_default();
    let command: Vec<_> = command
        .rsplit("kubectl ")
        .next()
        .unwrap_or_default()
        .split(' ')
        .collect();
    Cluster::shared()
        .await
        .kubectl(&command)
        .await
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    world.reaches("moved", "Ready").await;
    assert!(other.clients().topic("dlq.moved").await.is_some());
    let has_new_ledger =
        |object: &ShareGroupDLQ| ledger(object).is_some() && ledger(object) != ledger(&before);
    until("the other ledger", || world.get("moved"), has_new_ledger).await;
    world.wait_for_degraded("moved", "NoWarnings").await;
}

#[tokio::test]
async fn wrong_group_type_and_replication_are_reported() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-kinds").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients.create_topic("kinds", 1, json!({})).await;
    clients
        .request(
            "startConsumer",
            json!({"name": "kinds", "group": "kinds", "topics": ["kinds"]}),
        )
        .await;
    let admin = Admin::connect(&kafka.settings());
    let groups = async || admin.groups().await.expect("a list");
    until("the group", groups, |groups| {
        groups.iter().any(|group| group.id == "kinds")
    })
    .await;
    world
        .apply(
            "kinds",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("kinds", "NotAShareGroup").await;
    assert_eq!(
        clients
            .config("GROUP", "kinds", TOPIC_NAME)
            .await
            .unwrap_or_default(),
        ""
    );
    clients
        .request("stopConsumer", json!({"name": "kinds"}))
        .await;

    clients
        .create_topic("dlq.factor", 1, json!({DLQ_ENABLED: "true"}))
        .await;
    world
        .apply(
            "factor",
            &kafka.direct(),
            json!({"topic": {"replicationFactor": 2}}),
        )
        .await;
    let object = world.reaches("factor", "ReplicationFactorDiffers").await;
    assert!(ready(&object).is_some_and(|ready| ready.message.contains("replicationFactor to 1")));
}

#[tokio::test]
async fn shared_topic_is_reported_on_both_objects() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-sharing").await;
    let _operator = world.operator("a").await;
    for name in ["sharing-a", "sharing-b"] {
        world
            .apply(
                name,
                &kafka.direct(),
                json!({"topic": {"create": "Always", "name": "dlq.sharing"}}),
            )
            .await;
        world.reaches(name, "Ready").await;
    }
    assert!(
        world
            .wait_for_degraded("sharing-a", "SharedTopic")
            .await
            .contains("dlq-sharing/sharing-b")
    );
    assert!(
        world
            .wait_for_degraded("sharing-b", "SharedTopic")
            .await
            .contains("dlq-sharing/sharing-a")
    );
}

#[tokio::test]
async fn missing_and_inconsistent_brokers_are_reported() {
    let (kafka, _guard) = three_brokers().await;
    let world = World::new("dlq-three").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "three",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("three", "Ready").await;
    world.wait_for_degraded("three", "NoWarnings").await;

    clients
        .configure("BROKER", "2", PREFIX, Some("dlq.t"))
        .await;
    let message = world
        .wait_for_degraded("three", "PrefixDiffersBetweenBrokers")
        .await;
    assert!(message.contains("'dlq.', 'dlq.t'"), "{message}");
    clients.configure("BROKER", "2", PREFIX, None).await;
    world.wait_for_degraded("three", "NoWarnings").await;

    kafka.kill(2);
    let message = world.wait_for_degraded("three", "UnderReplicated").await;
    assert!(message.contains("partitions 0 of dlq.three"), "{message}");
    world.reaches("three", "Ready").await;
    // With three in-sync replicas required, the topic no longer accepts dead letters.
    clients
        .configure("TOPIC", "dlq.three", MIN_ISR, Some("3"))
        .await;
    let object = world.reaches("three", "UnderReplicated").await;
    assert!(
        condition(&object, conditions::TOPIC_READY).is_some_and(|found| found.status == "False")
    );
    clients.configure("TOPIC", "dlq.three", MIN_ISR, None).await;
    world.reaches("three", "Ready").await;
    kafka.restart(2).await;
    world.wait_for_degraded("three", "NoWarnings").await;
}
