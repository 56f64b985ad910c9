//! Clusters that cannot create the topics that share groups and replays need.

use super::world::{KafkaAdmin, World, condition};
use crate::support::{Kafka, KafkaOptions, Operator, until};
use redrive::api::conditions;
use serde_json::json;
use tokio::sync::OnceCell;

/// Returns a single broker with Kafka's default replication factors and the policy in
/// TopicPolicy.java.
pub async fn strict_broker() -> &'static Kafka {
    static STRICT: OnceCell<Kafka> = OnceCell::const_new();
    let properties = "transaction.state.log.replication.factor=3\nshare.coordinator.state.topic.\
                      replication.factor=3\ncreate.topic.policy.class.name=dev.redrive.test.\
                      TopicPolicy\n";
    STRICT
        .get_or_init(|| {
            Kafka::start(KafkaOptions {
                properties: properties.into(),
                ..KafkaOptions::default()
            })
        })
        .await
}

async fn start_with_queue(name: &str) -> (World, Operator) {
    let kafka = strict_broker().await;
    let world = World::new(name).await;
    let operator = world.operator("a").await;
    world
        .apply(
            name,
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    (world, operator)
}

#[tokio::test]
async fn impossible_internal_replication_is_reported() {
    let (world, _operator) = start_with_queue("dlq-internal").await;
    world.reaches("dlq-internal", "InternalTopicMissing").await;
    let settings = [
        "transaction.state.log.replication.factor=1",
        "share.coordinator.state.topic.replication.factor=1",
    ];
    world
        .wait_for_warning("dlq-internal", "InternalTopicMissing", &settings)
        .await;
}

#[tokio::test]
async fn ledger_creation_omits_inherited_configs() {
    let _running = start_with_queue("dlq-inherits").await;
    let clients = strict_broker().await.clients();
    let ledger = Operator::ledger("dlq-inherits");
    until("the ledger", || clients.topic(&ledger), Option::is_some).await;
}

#[tokio::test]
async fn rejected_ledger_is_reported_with_create_command() {
    let name = "dlq-barred";
    let (world, _operator) = start_with_queue(name).await;
    let clients = strict_broker().await.clients();
    let ledger = Operator::ledger(name);
    let warnings = async || {
        condition(&world.get(name).await, conditions::DEGRADED)
            .unwrap_or_default()
            .message
    };
    let message = until("the policy error", warnings, |message| {
        message.contains("compaction needs approval")
    })
    .await;
    let command = format!("--create --topic {ledger} --config cleanup.policy=compact");
    assert!(
        message.lines().any(|line| line.ends_with(&command)),
        "{message}"
    );

    clients.create_topic(&ledger, 1, json!({})).await;
    until("the cleanup.policy warning", warnings, |message| {
        message.contains("its cleanup.policy is")
    })
    .await;
    clients
        .configure("TOPIC", &ledger, "cleanup.policy", Some("compact"))
        .await;
    until("the ledger warning to clear", warnings, |message| {
        !message.contains(&ledger)
    })
    .await;
}
