//! Replays 1 KiB JSON with and without an edit rule.

use super::filtering::json_order;
use super::{
    DEFAULT_LAYOUT, TIMEOUT, env_number, fill_with, ledger_entries, print_comparison, print_row,
    start_scenario, timestamps,
};
use crate::support::{Scenario, message, reason};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn json_with_a_rule() {
    let scenario = start_scenario("bench-editing", 2, 1).await;
    let third = env_number("BENCH_RECORDS", 300_000) / 3;
    // The second round has three times the messages, and shows whether memory stays flat.
    for (round, added) in [third, 2 * third].into_iter().enumerate() {
        fill_with(&scenario, added, json_order, DEFAULT_LAYOUT).await;
        let plain = replay(&scenario, &format!("plain-{round}"), json!({})).await;
        let edit = json!({"edit": {"rules": [".total.currency |= ascii_downcase"]}, "onUnsendable": "Skip"});
        let edited = replay(&scenario, &format!("edited-{round}"), edit).await;
        let format_rate = |rate: f64| format!("{rate:.0} records/s");
        let label = format!(
            "sending {} records of 1 KiB JSON with an edit rule vs. without",
            edited.sent
        );
        print_row(
            &label,
            format_rate(edited.rate),
            format_rate(plain.rate),
            edited.rate / plain.rate,
        );
        print_comparison(
            &format!("previewing and {label}"),
            edited.elapsed,
            plain.elapsed,
        );
        println!(
            "peak memory of the operator: {} MiB before the edit, {} MiB after",
            plain.peak_mib, edited.peak_mib
        );
    }
}

struct Measurement {
    sent: i64,
    /// Records per second, from the first intent to the last outcome.
    rate: f64,
    elapsed: Duration,
    peak_mib: u64,
}

async fn replay(scenario: &Scenario, name: &str, mut spec: Value) -> Measurement {
    let topic = format!("{}-{name}", scenario.name);
    scenario.clients.create_topic(&topic, 2, json!({})).await;
    spec["action"] = "Replay".into();
    spec["strategy"] = "AllAtOnce".into();
    spec["messagesPerSecond"] = 1_000_000.into();
    spec["target"] = json!({"topic": topic});
    let start = Instant::now();
    scenario.create_replay(name, spec).await;
    let is_finished = |status: &DLQReplayStatus| status.completion_time.is_some();
    let replay = scenario
        .until_replay_within(TIMEOUT, name, "the replay to finish", is_finished)
        .await;
    let elapsed = start.elapsed();
    let status = replay.status.expect("a status");
    assert_eq!(reason(&status), "SentWithoutCheck", "{}", message(&status));
    let own_entries = async |kind| {
        let mut entries = ledger_entries(scenario, kind).await;
        entries.retain(|entry| entry["uid"].as_str() == replay.metadata.uid.as_deref());
        entries
    };
    let first = timestamps(&own_entries("intent").await)
        .min()
        .expect("an intent");
    let last = timestamps(&own_entries("outcome").await)
        .max()
        .expect("an outcome");
    let sent = status.progress.map_or(0, |progress| progress.sent);
    let rate = sent as f64 * 1000.0 / (last - first) as f64;
    Measurement {
        sent,
        rate,
        elapsed,
        peak_mib: scenario.operator.peak_memory() >> 20,
    }
}
