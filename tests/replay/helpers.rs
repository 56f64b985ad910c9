//! Helpers shared by the replay tests.

use crate::support::proxy::{Gate, Side};
use crate::support::{Scenario, java, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The spec of a fast replay, with the top-level fields of `overrides` applied.
pub fn replay_spec(overrides: Value) -> Value {
    let mut spec = json!({"action": "Replay", "messagesPerSecond": 1000});
    for (name, value) in overrides.as_object().into_iter().flatten() {
        spec[name] = value.clone();
    }
    spec
}

/// Matches the `nth` request of `api` that contains every string in `contains`.
pub fn gate(api: i16, nth: u32, side: Side, contains: &[&str]) -> Gate {
    Gate {
        api,
        nth,
        side,
        contains: contains.iter().map(|text| text.to_string()).collect(),
    }
}

pub fn sent_count(status: &DLQReplayStatus) -> i64 {
    status.progress.as_ref().map_or(0, |progress| progress.sent)
}

/// The numbers of sent, uncertain and remaining messages.
pub fn send_counts(status: &DLQReplayStatus) -> (i64, i64, i64) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent, progress.uncertain, progress.remaining)
}

/// Waits until the source has `count` records of the replay, such as those of a late request.
pub async fn until_received(scenario: &Scenario, replay: &str, count: usize) {
    let received = || scenario.replayed(&scenario.name, replay, "read_committed");
    until("the replay's records", received, |it| it.len() >= count).await;
}

/// Waits until the ledger has no open transaction.
pub async fn until_ledger_is_stable(scenario: &Scenario) {
    let offsets = || {
        scenario
            .clients
            .request("offsets", json!({"topic": scenario.ledger()}))
    };
    let is_stable = |offsets: &Value| offsets["0"]["end"] == offsets["0"]["stable"];
    until("the ledger's transaction to end", offsets, is_stable).await;
}

/// Waits until the replay's `Succeeded` condition has the `expected` reason.
pub async fn until_reason(scenario: &Scenario, replay: &str, expected: &str) -> DLQReplayStatus {
    let replay = scenario
        .until_replay(replay, expected, |status| reason(status) == expected)
        .await;
    replay.status.expect("a status")
}

/// Asserts that the source has only plain records and that no dead letter was replayed twice.
/// Returns how many were replayed.
pub async fn assert_no_duplicates(scenario: &Scenario) -> usize {
    let records = scenario.read_plain(&scenario.name).await;
    let sent: Vec<_> = records
        .iter()
        .filter_map(|record| record.header("redrive.dead_letter"))
        .collect();
    let distinct: BTreeSet<_> = sent.iter().collect();
    assert_eq!(distinct.len(), sent.len(), "a dead letter was sent twice");
    sent.len()
}

/// Counts the committed ledger entries of a kind, such as `end`.
pub async fn count_entries(scenario: &Scenario, kind: &str) -> usize {
    let entries = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let keys = entries.into_iter().filter_map(|entry| entry.key);
    keys.filter(|key| String::from_utf8_lossy(key).contains(&format!("/{kind}/")))
        .count()
}

/// Kafka's console share consumer, in the scenario's group. It is killed on drop.
pub struct ConsoleConsumer {
    _process: tokio::process::Child,
    output: tempfile::NamedTempFile,
}

impl ConsoleConsumer {
    /// `property` tells the formatter what to print, such as `print.offset=true`.
    pub fn start(scenario: &Scenario, property: &str) -> Self {
        let output = tempfile::NamedTempFile::new().expect("a file");
        let mut console = java();
        console
            .args(["-Xmx256m", "-XX:TieredStopAtLevel=1"])
            .arg("org.apache.kafka.tools.consumer.ConsoleShareConsumer")
            .args(["--bootstrap-server", &scenario.kafka.direct()])
            .args(["--group", &scenario.name, "--topic", &scenario.name])
            .args(["--formatter-property", property])
            .stdout(output.reopen().expect("the file"));
        let process = tokio::process::Command::from(console)
            .kill_on_drop(true)
            .spawn()
            .expect("java starts");
        Self {
            _process: process,
            output,
        }
    }

    pub fn output(&self) -> String {
        std::fs::read_to_string(self.output.path()).expect("the console output")
    }
}
