//! Helpers shared by the replay tests.

use crate::support::proxy::{Gate, Side};
use crate::support::{Scenario, reason};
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

/// Waits until the replay's `Succeeded` condition has the `expected` reason.
pub async fn until_reason(scenario: &Scenario, replay: &str, expected: &str) -> DLQReplayStatus {
    let replay = scenario
        .until_replay(replay, expected, |status| reason(status) == expected)
        .await;
    replay.status.expect("a status")
}

/// Asserts that no dead letter was replayed twice, even in an aborted transaction, and returns how
/// many were replayed.
pub async fn assert_no_duplicates(scenario: &Scenario) -> usize {
    let records = scenario
        .clients
        .read(&scenario.name, "read_uncommitted")
        .await;
    let sent: Vec<_> = records
        .iter()
        .filter_map(|record| record.header("redrive.dead_letter"))
        .collect();
    let distinct: BTreeSet<_> = sent.iter().collect();
    assert_eq!(distinct.len(), sent.len(), "a dead letter was sent twice");
    sent.len()
}

/// Counts the committed ledger entries that record the end of a replay.
pub async fn count_end_entries(scenario: &Scenario) -> usize {
    let entries = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let keys = entries.into_iter().filter_map(|entry| entry.key);
    keys.filter(|key| String::from_utf8_lossy(key).contains("/end/"))
        .count()
}
