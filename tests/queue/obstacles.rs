//! Topics that share groups and replays need, on a cluster that would not make them.

use super::world::{Ask, World, condition};
use crate::support::{Kafka, Operator, Options, until};
use redrive::api::conditions;
use serde_json::json;
use tokio::sync::OnceCell;

/// One broker with the replication factors that Kafka ships with, and the policy of TopicPolicy.java.
pub async fn strict_broker() -> &'static Kafka {
    static STRICT: OnceCell<Kafka> = OnceCell::const_new();
    let properties = "transaction.state.log.replication.factor=3\nshare.coordinator.state.topic.replication.factor=3\n\
                      create.topic.policy.class.name=dev.redrive.test.TopicPolicy\n";
    STRICT.get_or_init(|| Kafka::start(Options { properties: properties.into(), ..Options::default() })).await
}

async fn declared(name: &str) -> (World, Operator) {
    let (kafka, world) = (strict_broker().await, World::new(name).await);
    let operator = world.operator("a").await;
    world.apply(name, &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    (world, operator)
}

#[tokio::test]
async fn internal_topics_with_more_replicas_than_brokers_are_told_by_their_settings() {
    let (world, _operator) = declared("dlq-internal").await;
    world.reaches("dlq-internal", "InternalTopicMissing").await;
    let settings = ["transaction.state.log.replication.factor=1", "share.coordinator.state.topic.replication.factor=1"];
    world.warns("dlq-internal", "InternalTopicMissing", &settings).await;
}

#[tokio::test]
async fn the_ledger_is_made_without_configs_that_it_inherits() {
    let _declared = declared("dlq-inherits").await;
    let (clients, ledger) = (strict_broker().await.clients(), Operator::ledger("dlq-inherits"));
    until("the ledger", || clients.topic(&ledger), Option::is_some).await;
}

#[tokio::test]
async fn a_ledger_that_a_policy_refuses_is_told_with_the_command_that_makes_it() {
    let name = "dlq-small";
    let (world, _operator) = declared(name).await;
    let (clients, ledger) = (strict_broker().await.clients(), Operator::ledger(name));
    let warnings = async || condition(&world.get(name).await, conditions::DEGRADED).unwrap_or_default().2;
    let told = until("the policy's words", warnings, |told| told.contains("max.message.bytes is above 8 MiB")).await;
    let command = format!("--create --topic {ledger} --config cleanup.policy=compact");
    assert!(told.lines().any(|line| line.ends_with(&command)), "{told}");

    clients.create_topic(&ledger, 1, json!({})).await;
    until("that this one is unfit", warnings, |told| told.contains("its cleanup.policy is")).await;
    clients.configure("TOPIC", &ledger, "cleanup.policy", Some("compact")).await;
    until("no word of the ledger", warnings, |told| !told.contains(&ledger)).await;
}
