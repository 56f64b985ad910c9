//! Crashes on Kafka 3.6, the oldest version that can replay.

use super::helpers::{send_counts, until_ledger_is_stable};
use crate::compat::queue::spring_dead_letter;
use crate::support::proxy::{GateHandle, Side};
use crate::support::{
    GroupScenario, Kafka, KafkaOptions, KafkaVersion, Operator, dead_letter_headers, message,
};
use serde_json::json;

const MESSAGES: usize = 30;

async fn with_dead_letters(kafka: &'static Kafka, name: &str) -> GroupScenario {
    let scenario = GroupScenario::start_on(kafka, name).await;
    let clients = &scenario.base.clients;
    clients.produce(name, MESSAGES, 1).await;
    let originals = scenario.source_records().await;
    let records = Vec::from_iter(originals.iter().map(|it| spring_dead_letter(name, it)));
    let dead_letters = json!({"topic": scenario.dead_letter_topic, "records": records});
    clients.request("produce", dead_letters).await;
    let commit = json!({"group": name, "topic": name, "partition": 0, "offset": MESSAGES});
    clients.request("alterConsumerOffset", commit).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(MESSAGES).await;
    scenario
}

/// Starts a replay to a new topic, both called `name`. Returns once the second of its three batches
/// is written but not acknowledged.
async fn hold_second_batch(scenario: &GroupScenario, name: &str) -> GateHandle {
    let base = &scenario.base;
    base.clients.create_topic(name, 1, json!({})).await;
    let held = base
        .kafka
        .proxy
        .hold(base.batch_gate(name, 2, Side::Response));
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": name}, "messagesPerSecond": 20, "onInterruption": "Resume",
    });
    scenario.create_replay(name, spec).await;
    held.reached().await;
    held
}

async fn assert_each_is_sent_once(scenario: &GroupScenario, name: &str) {
    let (reason, status) = scenario.base.until_finished(name).await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("SentWithoutCheck", (MESSAGES as i64, 0, 0)),
        "{}",
        message(&status)
    );
    let records = scenario.base.read_plain(name).await;
    let mut received = Vec::from_iter(
        records
            .iter()
            .filter_map(|it| it.header("redrive.dead_letter")),
    );
    received.sort();
    assert_eq!(
        received,
        dead_letter_headers(&scenario.dead_letter_topic, &[&status.sent])
    );
}

#[tokio::test]
async fn crash_of_the_broker_or_the_operator_leaves_none_uncertain() {
    let kafka = Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_6,
        ..KafkaOptions::default()
    })
    .await;
    let scenario = with_dead_letters(kafka, "old-crashes").await;
    let base = &scenario.base;

    let held = hold_second_batch(&scenario, "broker-dies").await;
    // A lone broker that is killed during a commit can leave it hanging (docs/limits.md).
    until_ledger_is_stable(base).await;
    kafka.kill(0);
    held.discard();
    kafka.restart(0).await;
    assert_each_is_sent_once(&scenario, "broker-dies").await;

    let held = hold_second_batch(&scenario, "operator-dies").await;
    base.operator.kill();
    base.operator.until_exited().await;
    held.discard();
    let _successor = Operator::start(&base.namespace, &[]).await;
    assert_each_is_sent_once(&scenario, "operator-dies").await;
}
