//! Replays to Kafka's console share consumer, which polls without a timeout, using the example
//! ShareGroupDLQ's configs.

use crate::support::{Scenario, ScenarioOptions, java, message, until};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const EXAMPLE: &str = include_str!("../../../manifests/examples/sharegroupdlq.yaml");

async fn replay_to_console(name: &str, partitions: usize, count: usize, replay: Value) {
    let example: Value = serde_saphyr::from_str(EXAMPLE).expect("a manifest");
    let mut dlq = json!({"groupConfig": example["spec"]["groupConfig"]});
    // Restore Kafka's default interval, which the test broker shortens.
    dlq["groupConfig"]["share.heartbeat.interval.ms"] = json!("5000");
    let scenario = Scenario::with_options(name, count, ScenarioOptions { partitions, dlq }).await;
    let output = tempfile::NamedTempFile::new().expect("a file");
    let mut console = java();
    console.args([
        "-Xmx256m",
        "-XX:TieredStopAtLevel=1",
        "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    ]);
    console.args([
        "--bootstrap-server",
        &scenario.kafka.direct(),
        "--group",
        name,
        "--topic",
        name,
    ]);
    console
        .args(["--formatter-property", "print.headers=true"])
        .stdout(output.reopen().expect("the file"));
    let _console = tokio::process::Command::from(console)
        .kill_on_drop(true)
        .spawn()
        .expect("java starts");
    scenario.create_replay("try", replay).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let printed = || async {
        let text = std::fs::read_to_string(output.path()).expect("the console output");
        text.lines()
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
async fn receives_transactions_as_large_as_a_fetch() {
    let replay =
        json!({"action": "Replay", "messagesPerSecond": 5000, "canary": {"initialStepSize": 250}});
    replay_to_console("console-large", 1, 3000, replay).await;
}
