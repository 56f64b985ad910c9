//! Replays to librdkafka consumers. A share consumer does not acknowledge a transaction marker that
//! it fetches on its own, and a consumer group does not commit past one.

use super::helpers::replay_spec;
use crate::kafka::helpers::rdkafka;
use crate::support::{LibrdkafkaConsumer, Scenario, ScenarioOptions, message, until};
use rdkafka::consumer::{BaseConsumer, Consumer};
use serde_json::{Value, json};
use std::time::Duration;

const MESSAGES: usize = 120;

/// Has the consumer process one record of an application's transaction, and only then commits it,
/// so that the consumer fetches the marker on its own.
pub async fn leave_lone_marker(scenario: &Scenario, consumer: &LibrdkafkaConsumer) {
    let name = &scenario.name;
    let open = json!({
        "topic": name, "records": [{"partition": 0}], "transaction": "open", "transactionName": name,
    });
    scenario.clients.request("produce", open).await;
    until(
        "the transaction's record",
        async || consumer.processed(),
        |it| !it.is_empty(),
    )
    .await;
    let commit = json!({"transactionName": name, "commit": true});
    scenario.clients.request("endTransaction", commit).await;
}

async fn set_up(name: &str, dlq: Value) -> (Scenario, LibrdkafkaConsumer) {
    let options = ScenarioOptions { partitions: 2, dlq };
    let scenario = Scenario::with_options(name, MESSAGES, options).await;
    let consumer = LibrdkafkaConsumer::start(scenario.kafka, name, name, Duration::ZERO);
    (scenario, consumer)
}

/// Starts the preview named `try`, and asserts that each message is processed once.
async fn assert_replay_settles(scenario: &Scenario, consumer: &LibrdkafkaConsumer) {
    let mut expected = consumer.processed();
    scenario.start_replay("try", replay_spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));

    let mut records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    records.retain(|record| record.header("redrive.replay").is_some());
    assert_eq!(records.len(), MESSAGES);
    expected.extend(records.iter().map(|it| (it.partition, it.offset)));
    expected.sort_unstable();
    assert_eq!(consumer.processed(), expected);
}

#[tokio::test]
async fn default_group_settles_without_a_warning() {
    let (scenario, consumer) = set_up("rdkafka-default", json!({})).await;
    // The preview must see a member that is reading.
    let live = json!({"topic": scenario.name, "records": [{"partition": 0}]});
    scenario.clients.request("produce", live).await;
    until(
        "a delivery",
        async || consumer.processed(),
        |it| !it.is_empty(),
    )
    .await;
    scenario.create_replay("try", json!({})).await;
    assert_eq!(scenario.until_previewed("try").await.problems, []);
    assert_replay_settles(&scenario, &consumer).await;
}

/// As with the defaults, a marker outlasts the step timeout.
#[tokio::test]
async fn unacknowledged_marker_of_an_application_does_not_stop_the_replay() {
    let config = json!({
        "share.record.lock.duration.ms": "4000", "share.delivery.count.limit": "3", "share.heartbeat.interval.ms": "500",
    });
    let (scenario, consumer) = set_up("rdkafka-markers", json!({"groupConfig": config})).await;
    let canary = json!({"initialStepSize": 20, "stepTimeoutSeconds": 6});
    scenario
        .create_replay("try", json!({"canary": canary}))
        .await;
    scenario.until_previewed("try").await;
    leave_lone_marker(&scenario, &consumer).await;
    assert_replay_settles(&scenario, &consumer).await;
}

#[tokio::test]
async fn lag_of_a_consumer_group_returns_to_zero() {
    let (name, target) = ("rdkafka-lag", "rdkafka-lag-to");
    let scenario = Scenario::with_one_partition(name, 10).await;
    scenario.clients.create_topic(target, 1, json!({})).await;
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": target}});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));

    let consumer: BaseConsumer = rdkafka(&scenario.kafka.settings())
        .set("group.id", target)
        .set("auto.offset.reset", "earliest")
        .create()
        .expect("a consumer");
    consumer.subscribe(&[target]).expect("a subscription");
    let clients = &scenario.clients;
    let committed = async || {
        while consumer.poll(Duration::from_millis(50)).is_some() {}
        // The group does not exist until the consumer has joined.
        let offsets = clients.try_request("consumerOffsets", json!({"group": target}));
        offsets.await.ok()?[0]["offset"].as_i64()
    };
    let committed = until("the group to commit", committed, |it| *it >= Some(10)).await;
    let logs = clients.request("offsets", json!({"topic": target})).await;
    assert_eq!(committed, logs["0"]["end"].as_i64());
}
