//! Replays all messages in one step, without a rate limit.

use super::{
    DEFAULT_LAYOUT, Layout, ONE_PARTITION, TIMEOUT, env_number, fill, ledger_entries,
    measure_preview, print_row, producer_rate, replay_rate, start_scenario,
};
use crate::support::{Kafka, Scenario, message, tool};
use redrive::api::DLQReplayStatus;
use redrive::api::text::counted;
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use tokio::process::Command;

#[derive(Clone, Copy, PartialEq)]
enum SendTo {
    /// An ordinary replay, which also watches the share group of the source.
    Source,
    /// A topic without a share group. The records keep the headers of their dead letters.
    OtherTopic,
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn small_records() {
    measure(100, 500_000, DEFAULT_LAYOUT, SendTo::OtherTopic).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn medium_records() {
    measure(1024, 300_000, ONE_PARTITION, SendTo::OtherTopic).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn without_copies() {
    measure(
        1024,
        300_000,
        Layout {
            has_copies: false,
            ..ONE_PARTITION
        },
        SendTo::OtherTopic,
    )
    .await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn large_records() {
    measure(10_240, 60_000, DEFAULT_LAYOUT, SendTo::OtherTopic).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn ordinary_replay_of_medium_records() {
    measure(1024, 300_000, ONE_PARTITION, SendTo::Source).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn ordinary_replay_to_2_partitions() {
    measure(100, 500_000, DEFAULT_LAYOUT, SendTo::Source).await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn ordinary_replay_to_24_partitions() {
    measure(
        100,
        500_000,
        Layout {
            source_partitions: 24,
            ..DEFAULT_LAYOUT
        },
        SendTo::Source,
    )
    .await;
}

async fn measure(size: usize, count: usize, layout: Layout, target: SendTo) {
    let count = env_number("BENCH_RECORDS", count);
    // The cases share a broker and an API server.
    static NEXT_CASE: AtomicUsize = AtomicUsize::new(0);
    let name = format!(
        "bench-sending-{}",
        NEXT_CASE.fetch_add(1, Ordering::Relaxed)
    );
    let partitions = layout.source_partitions;
    let scenario = start_scenario(&name, partitions as usize, 1).await;
    fill(&scenario, count, size, layout).await;
    for topic in ["to", "peer", "kcat"] {
        scenario
            .clients
            .create_topic(&format!("{name}-{topic}"), partitions, json!({}))
            .await;
    }

    let copies = if layout.has_copies {
        ""
    } else {
        " without copies"
    };
    let mut detail = format!(
        " of {size} B{copies} in {}",
        counted(partitions, "partition")
    );
    let mut spec =
        json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
    if target == SendTo::OtherTopic {
        measure_preview(&scenario, count, &detail).await;
        spec["target"] = json!({"topic": format!("{name}-to")});
    } else {
        detail += " to a share group";
    }

    let baseline = producer_rate(scenario.kafka, &format!("{name}-peer"), count, size).await;
    scenario.create_replay("run", spec).await;
    // The group has no members, so an ordinary replay would go on to wait for one.
    let sent = count + 2;
    let has_sent_all = |status: &DLQReplayStatus| {
        status
            .progress
            .as_ref()
            .is_some_and(|progress| progress.sent as usize == sent)
    };
    let replay = scenario
        .until_replay_within(TIMEOUT, "run", "the last batch", |status| {
            has_sent_all(status) || status.completion_time.is_some()
        })
        .await;
    let status = replay.status.expect("a status");
    assert!(has_sent_all(&status), "{}", message(&status));

    let measured = replay_rate(&scenario, sent).await;
    let format_rate = |rate: f64| format!("{rate:.0} records/s");
    let job = format!("sending {count} records{detail}");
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
