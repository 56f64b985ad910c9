//! Replays to Kafka's console share consumer, which polls without a timeout, with Kafka's default
//! configs.

use crate::replay::helpers::ConsoleConsumer;
use crate::support::{Scenario, ScenarioOptions, message, until};
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn replay_to_console(name: &str, partitions: usize, count: usize, replay: Value) {
    // Restore Kafka's default interval, which the test broker shortens.
    let dlq = json!({"groupConfig": {"share.heartbeat.interval.ms": "5000"}});
    let scenario = Scenario::with_options(name, count, ScenarioOptions { partitions, dlq }).await;
    let console = ConsoleConsumer::start(&scenario, "print.headers=true");
    scenario.create_replay("try", replay).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let printed = || async {
        console
            .output()
            .lines()
            .filter(|line| line.contains("redrive.dead_letter"))
            .collect::<BTreeSet<_>>()
            .len()
    };
    until("every message on the console", printed, |printed| {
        *printed == count
    })
    .await;
}

#[tokio::test]
async fn receives_every_message_with_default_settings() {
    replay_to_console("console-defaults", 3, 1300, json!({"action": "Replay"})).await;
}

#[tokio::test]
async fn receives_batches_as_large_as_a_fetch() {
    let replay =
        json!({"action": "Replay", "messagesPerSecond": 5000, "canary": {"initialStepSize": 250}});
    replay_to_console("console-large", 1, 3000, replay).await;
}
