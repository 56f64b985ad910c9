//! Replays all messages in one step, without a rate limit.

use super::{
    TIMEOUT, env_number, filled_scenario, ledger_entries, print_row, producer_rate, replay_rate,
};
use crate::support::{Kafka, Scenario, accept, message, reason, tool, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use std::time::Instant;
use tokio::process::Command;

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn small_records() {
    measure(100, 500_000, false).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn medium_records() {
    measure(1024, 300_000, false).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn large_records() {
    measure(10_240, 60_000, false).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn to_a_share_group() {
    measure(100, 500_000, true).await;
}

async fn measure(size: usize, count: usize, has_share_group: bool) {
    let count = env_number("BENCH_RECORDS", count);
    let name = format!("bench-sending-{size}-{has_share_group}");
    let scenario = filled_scenario(&name, count, size).await;
    for topic in ["to", "peer", "kcat"] {
        scenario
            .clients
            .create_topic(&format!("{name}-{topic}"), 2, json!({}))
            .await;
    }
    let baseline = producer_rate(scenario.kafka, &format!("{name}-peer"), count, size, &[]).await;
    let to = format!("{name}-to");
    if has_share_group {
        create_idle_share_group(&scenario, &to).await;
    }
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": to}, "messagesPerSecond": 1_000_000,
        "allowOtherReaders": [to],
    });
    scenario.create_replay("run", spec).await;
    let is_finished = |status: &DLQReplayStatus| status.completion_time.is_some();
    let replay = scenario
        .until_replay_within(TIMEOUT, "run", "the replay to finish", is_finished)
        .await;
    let status = replay.status.expect("a status");
    let reason = reason(&status);
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let sent = status.progress.map_or(0, |progress| progress.sent) as usize;
    let measured = replay_rate(&scenario, sent).await;
    let format_rate = |rate: f64| format!("{rate:.0} records/s");
    let job = format!(
        "sending {count} records of {size} B{}",
        if has_share_group {
            " to a share group"
        } else {
            ""
        }
    );
    let label = format!("{job} vs. kafka-producer-perf-test");
    print_row(
        &label,
        format_rate(measured),
        format_rate(baseline),
        measured / baseline,
    );
    let kcat = kcat_rate(scenario.kafka, &name, &format!("{name}-kcat"), count).await;
    let label = format!("{job} vs. kcat -C \\| kcat -P");
    print_row(
        &label,
        format_rate(measured),
        format_rate(kcat),
        measured / kcat,
    );
    println!(
        "{} batches; ledger: {:.3} bytes per message; peak memory of the operator: {} MiB",
        ledger_entries(&scenario, "outcome").await.len(),
        ledger_bytes(&scenario).await as f64 / sent as f64,
        scenario.operator.peak_memory() >> 20
    );
}

/// Returns the records per second of a typical kcat pipeline.
async fn kcat_rate(kafka: &Kafka, from: &str, to: &str, count: usize) -> f64 {
    let servers = kafka.direct();
    let consume = format!("-q -b {servers} -C -t {from} -o beginning -e -c {count}");
    let produce = format!("-b {servers} -P -t {to} -X acks=all -X enable.idempotence=true");
    let script = format!(r#"set -o pipefail; "$0" {consume} | "$0" {produce}"#);

    let start = Instant::now();
    let status = Command::new("bash")
        .args(["-c", &script])
        .arg(tool("kcat"))
        .status()
        .await;
    assert!(status.expect("a shell").success());
    count as f64 / start.elapsed().as_secs_f64()
}

async fn ledger_bytes(scenario: &Scenario) -> usize {
    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    ledger
        .iter()
        .map(|record| record.value.as_ref().map_or(0, Vec::len))
        .sum()
}

/// Creates a share group with offsets on the topic but no members. It makes Redrive keep
/// transactions small and uses no CPU.
async fn create_idle_share_group(scenario: &Scenario, topic: &str) {
    scenario
        .clients
        .start_share_consumer(topic, topic, topic, accept())
        .await;
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": topic}))
    };
    // The topic is empty, so the partitions are listed without a start offset.
    until("the share group's offsets", offsets, |offsets| {
        offsets[0].is_object()
    })
    .await;
    scenario.clients.stop_share_consumer(topic).await;
}
