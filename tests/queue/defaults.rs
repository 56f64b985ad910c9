//! What the shortest manifest gets.

use super::world::{DLQ_ENABLED, KafkaAdmin, World};
use crate::support::{Clients, Kafka, KafkaOptions, Operator, accept, reject, until};
use redrive::kafka::config::{COPY_RECORD, OFFSET_RESET, RETENTION, UNCLEAN_ELECTION};
use serde_json::{Value, json};

fn shortest(group: &str) -> Value {
    json!({"groupId": group, "topic": {"create": "Always"}})
}

async fn start_consumer(clients: &Clients, name: &str, rules: Value) {
    let earliest = Some("earliest");
    clients
        .configure("GROUP", name, OFFSET_RESET, earliest)
        .await;
    clients.start_share_consumer(name, name, name, rules).await;
}

async fn assert_five_payloads_are_kept(clients: &Clients, topic: &str) {
    let read = || clients.read(topic, "read_uncommitted");
    let dead_letters = until("five dead letters", read, |all| all.len() >= 5).await;
    let values = dead_letters.into_iter().filter_map(|record| record.value);
    let mut values: Vec<_> = values.map(String::from_utf8_lossy_owned).collect();
    values.sort();
    assert_eq!(values, ["v0", "v1", "v2", "v3", "v4"]);
}

#[tokio::test]
async fn payloads_outlive_their_source_and_a_rename_changes_nothing() {
    let name = "shortest";
    let kafka = Kafka::shared().await;
    let (world, clients) = (World::new("dlq-shortest").await, kafka.clients());
    let _operator = world.operator("a").await;
    clients
        .create_topic(name, 1, json!({RETENTION: "3600000"}))
        .await;
    world.apply(name, &kafka.direct(), shortest(name)).await;
    world.reaches(name, "Ready").await;
    clients.produce(name, 5, 1).await;
    start_consumer(&clients, name, reject()).await;
    assert_five_payloads_are_kept(&clients, "dlq.shortest").await;
    clients.stop_share_consumer(name).await;
    let retention = || clients.config("TOPIC", "dlq.shortest", RETENTION);
    assert_eq!(retention().await.as_deref(), Some("2592000000"));
    world.wait_for_warning(name, "NoWarnings", &[]).await;

    // The queue now looks like one that was set up without copies.
    clients.configure("GROUP", name, COPY_RECORD, None).await;
    clients
        .configure("TOPIC", "dlq.shortest", RETENTION, None)
        .await;
    let deleted = world.objects().delete(name, &Default::default()).await;
    deleted.expect("the queue is deleted");
    world
        .apply("renamed", &kafka.direct(), shortest(name))
        .await;
    world
        .wait_for_warning("renamed", "SourceExpiresFirst", &[])
        .await;
    world.reaches("renamed", "Ready").await;
    let copies = clients.config("GROUP", name, COPY_RECORD).await;
    assert_eq!(copies.as_deref(), Some("false"));
    assert_eq!(retention().await.as_deref(), Some("604800000"));
}

/// Two brokers would do, but the controllers need a third for their quorum.
#[tokio::test]
async fn failures_are_kept_while_a_broker_is_down() {
    let name = "replicated";
    let properties = "default.replication.factor=1\nunclean.leader.election.enable=true\n";
    let kafka = Kafka::dedicated(KafkaOptions {
        nodes: 3,
        properties: format!("{properties}min.insync.replicas=1\n"),
        ..KafkaOptions::default()
    })
    .await;
    let (world, clients) = (World::new("dlq-replicated").await, kafka.clients());
    let _operator = world.operator("a").await;
    let source = json!({"topic": name, "partitions": 1, "replicationFactor": 2});
    clients.request("createTopic", source).await;
    clients
        .create_topic("dlq.lone", 1, json!({DLQ_ENABLED: "true"}))
        .await;
    world.apply("lone", &kafka.direct(), shortest("lone")).await;
    let mut spec = shortest(name);
    spec["replayTopic"] = json!({"name": "replicated.replay", "create": true});
    world.apply(name, &kafka.direct(), spec).await;
    start_consumer(&clients, name, accept()).await;
    clients.produce(name, 1, 1).await;
    until(
        "a delivery",
        || clients.accepted(name),
        |all| all.len() == 1,
    )
    .await;

    let ledger = Operator::ledger(&world.namespace);
    for topic in ["dlq.replicated", "replicated.replay", &ledger] {
        let found = until(topic, || clients.topic(topic), Option::is_some).await;
        assert_eq!(found.expect("the topic")["replicationFactor"], 3, "{topic}");
        let unclean = || clients.config("TOPIC", topic, UNCLEAN_ELECTION);
        assert_eq!(unclean().await.as_deref(), Some("false"), "{topic}");
    }
    let phrase = "dlq.lone has one replica";
    world
        .wait_for_warning("lone", "TooFewReplicas", &[phrase])
        .await;

    let leader = async || clients.topic("dlq.replicated").await?["leaders"]["0"].as_u64();
    let first = leader().await.expect("a leader");
    clients.change_rules(name, reject()).await;
    kafka.kill(usize::try_from(first - 1).expect("a broker"));
    until("another leader", leader, |now| {
        now.is_some_and(|now| now != first)
    })
    .await;
    clients.produce(name, 5, 1).await;
    assert_five_payloads_are_kept(&clients, "dlq.replicated").await;
}
