//! States of a cluster that are told by their names: another cluster, groups of another kind, shared topics, brokers that are
//! missing or differ.

use super::world::{Ask, CONSENT, TOPIC_NAME, World, condition, ready, spare_broker};
use crate::replay::failover::three_brokers;
use crate::support::{Cluster, Kafka, until};
use redrive::api::{ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use serde_json::json;

const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
const IN_SYNC: &str = "min.insync.replicas";

impl World {
    async fn degraded(&self, name: &str, reason: &str) -> String {
        let tells = |object: &ShareGroupDLQ| {
            condition(object, conditions::DEGRADED).is_some_and(|(_, found, _)| found == reason)
        };
        let object = until(&format!("{name}: {reason}"), || self.get(name), tells).await;
        condition(&object, conditions::DEGRADED).map(|(.., message)| message).unwrap_or_default()
    }
}

#[tokio::test]
async fn another_cluster_is_left_alone_until_it_is_accepted_and_then_has_its_own_ledger() {
    let (kafka, other, world) = (Kafka::shared().await, spare_broker().await, World::new("dlq-moved").await);
    let _operator = world.operator("a").await;
    let of = || json!({"topic": {"create": "Always"}});
    world.apply("moved", &kafka.direct(), of()).await;
    world.reaches("moved", "Ready").await;
    let ledger = |object: &ShareGroupDLQ| object.status.clone()?.broker?.ledger_topic_id;
    let before = until("the ledger to be told", || world.get("moved"), |object| ledger(object).is_some()).await;

    world.apply("moved", &other.direct(), of()).await;
    let object = world.reaches("moved", "ClusterChanged").await;
    assert_eq!(other.clients().topic("dlq.moved").await, None);
    let command = ready(&object).map(|(_, message)| message).unwrap_or_default();
    let command: Vec<_> = command.rsplit("kubectl ").next().unwrap_or_default().split(' ').collect();
    Cluster::shared().await.kubectl(&command).await.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    world.reaches("moved", "Ready").await;
    assert!(other.clients().topic("dlq.moved").await.is_some());
    let is_another = |object: &ShareGroupDLQ| ledger(object).is_some() && ledger(object) != ledger(&before);
    until("the other ledger", || world.get("moved"), is_another).await;
    world.degraded("moved", "NoWarnings").await;
}

#[tokio::test]
async fn a_group_of_another_kind_and_another_replication_factor_are_told() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-kinds").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("kinds", 1, json!({})).await;
    clients.ask("startConsumer", json!({"name": "kinds", "group": "kinds", "topics": ["kinds"]})).await;
    let admin = Admin::connect(&kafka.settings());
    let groups = async || admin.groups().await.expect("a list");
    until("the group", groups, |groups| groups.iter().any(|group| group.id == "kinds")).await;
    world.apply("kinds", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    world.reaches("kinds", "NotAShareGroup").await;
    assert_eq!(clients.config("GROUP", "kinds", TOPIC_NAME).await.unwrap_or_default(), "");
    clients.ask("stopConsumer", json!({"name": "kinds"})).await;

    clients.create_topic("dlq.factor", 1, json!({CONSENT: "true"})).await;
    world.apply("factor", &kafka.direct(), json!({"topic": {"replicationFactor": 2}})).await;
    let object = world.reaches("factor", "ReplicationFactorDiffers").await;
    assert!(ready(&object).is_some_and(|(_, message)| message.contains("replicationFactor to 1")));
}

#[tokio::test]
async fn two_groups_with_one_topic_are_told() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-sharing").await);
    let _operator = world.operator("a").await;
    for name in ["sharing-a", "sharing-b"] {
        world.apply(name, &kafka.direct(), json!({"topic": {"create": "Always", "name": "dlq.sharing"}})).await;
        world.reaches(name, "Ready").await;
    }
    assert!(world.degraded("sharing-a", "SharedTopic").await.contains("dlq-sharing/sharing-b"));
    assert!(world.degraded("sharing-b", "SharedTopic").await.contains("dlq-sharing/sharing-a"));
}

#[tokio::test]
async fn a_missing_broker_and_one_that_differs_are_told_and_take_no_dead_letters_away() {
    let ((kafka, _turn), world) = (three_brokers().await, World::new("dlq-three").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    world.apply("three", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    world.reaches("three", "Ready").await;
    world.degraded("three", "NoWarnings").await;

    clients.configure("BROKER", "2", PREFIX, Some("dlq.t")).await;
    let told = world.degraded("three", "PrefixDiffersBetweenBrokers").await;
    assert!(told.contains("'dlq.', 'dlq.t'"), "{told}");
    clients.configure("BROKER", "2", PREFIX, None).await;
    world.degraded("three", "NoWarnings").await;

    kafka.kill(2);
    let told = world.degraded("three", "UnderReplicated").await;
    assert!(told.contains("partitions 0 of dlq.three"), "{told}");
    world.reaches("three", "Ready").await;
    // With so many asked for it takes no dead letters any more.
    clients.configure("TOPIC", "dlq.three", IN_SYNC, Some("3")).await;
    let object = world.reaches("three", "UnderReplicated").await;
    assert!(condition(&object, conditions::TOPIC_READY).is_some_and(|(status, ..)| status == "False"));
    clients.configure("TOPIC", "dlq.three", IN_SYNC, None).await;
    world.reaches("three", "Ready").await;
    kafka.restart(2).await;
    world.degraded("three", "NoWarnings").await;
}
