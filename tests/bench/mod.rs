//! Benchmarks, run by `make bench`. Each compares Redrive with a baseline on the same broker in the
//! same run. They do not test correctness, so `make test` skips them.

mod age;
mod applications;
mod busy;
mod concurrent;
mod declaring;
mod direct;
mod editing;
mod explaining;
mod filtering;
mod finding;
mod load;
mod masking;
mod originals;
mod painting;
mod producing;
mod querying;
mod queues;
mod reordering;
mod sending;
mod soak;
mod takeover;

use crate::support::{
    DEFAULT_JVM_OPTIONS, Filler, Kafka, KafkaOptions, Operator, Scenario, java, message,
    outgoing_dead_letter, reason, until_within,
};
use bytes::Bytes;
use redrive::api::DLQReplayStatus;
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::OutgoingRecord;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The timeout for one measurement.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The number of records per write when filling topics.
const FILL_BATCH_SIZE: usize = 10_000;
/// The peak memory of one replay without a rate limit.
const MAX_REPLAY_MIB: u64 = 200;

fn env_number(name: &str, default: usize) -> usize {
    std::env::var(name)
        .ok()
        .and_then(|value| value.parse().ok())
        .unwrap_or(default)
}

fn format_requests(counts: &std::collections::BTreeMap<i16, usize>) -> String {
    let counts = counts.iter().map(|(key, count)| {
        let api = kafka_protocol::messages::ApiKey::try_from(*key).expect("a known request");
        format!("{count} {api:?}")
    });
    Vec::from_iter(counts).join(", ")
}

fn format_seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// Prints a table row that compares two durations.
fn print_comparison(label: &str, measured: Duration, baseline: Duration) {
    print_row(
        label,
        format_seconds(measured),
        format_seconds(baseline),
        baseline.div_duration_f64(measured),
    );
}

/// Prints a table row.
fn print_row(label: &str, measured: String, baseline: String, ratio: f64) {
    println!("| {label} | {measured} | {baseline} | {ratio:.2} |");
}

/// The topics of a queue.
#[derive(Clone, Copy)]
struct Layout {
    source_partitions: i32,
    dlq_partitions: i32,
    /// Whether the dead letters have a copy of their record, as `kubectl redrive create` arranges.
    has_copies: bool,
}

const DEFAULT_LAYOUT: Layout = Layout {
    source_partitions: 2,
    dlq_partitions: 1,
    has_copies: true,
};
const ONE_PARTITION: Layout = Layout {
    source_partitions: 1,
    ..DEFAULT_LAYOUT
};

/// Starts a scenario and adds `count` dead letters, each for a source record of `size` bytes.
async fn filled_scenario(name: &str, count: usize, size: usize) -> Scenario {
    let scenario = start_scenario(name, 2, 1).await;
    fill(&scenario, count, size, DEFAULT_LAYOUT).await;
    scenario
}

async fn start_broker() -> &'static Kafka {
    Kafka::dedicated(KafkaOptions {
        jvm: &DEFAULT_JVM_OPTIONS,
        ..KafkaOptions::default()
    })
    .await
}

/// Starts a scenario with two dead letters on a dedicated broker.
async fn start_scenario(name: &str, source_partitions: usize, dlq_partitions: usize) -> Scenario {
    let kafka = start_broker().await;
    kafka
        .clients()
        .create_topic(name, source_partitions as i32, json!({}))
        .await;
    // Bypass the fault-injecting proxy, which would distort the results.
    let dlq = json!({"kafka": {"bootstrapServers": kafka.direct()}, "topic": {"partitions": dlq_partitions}});
    Scenario::start_with_topic(kafka, name, source_partitions)
        .await
        .add_dead_letters(2, dlq)
        .await
}

/// Produces `count` source records, rounded up to whole batches, and a dead letter for each.
async fn fill(scenario: &Scenario, count: usize, size: usize, layout: Layout) {
    let value = Bytes::from(vec![b'v'; size]);
    fill_with(scenario, count, |_| value.clone(), layout).await;
}

/// Like [`fill`], with a value for each position in a batch.
async fn fill_with(
    scenario: &Scenario,
    count: usize,
    value: impl Fn(usize) -> Bytes,
    layout: Layout,
) {
    fill_queue(scenario.kafka, &scenario.name, count, value, layout).await;
}

/// Like [`fill_with`], for the queue whose group and source topic have this name.
async fn fill_queue(
    kafka: &Kafka,
    name: &str,
    count: usize,
    value: impl Fn(usize) -> Bytes,
    layout: Layout,
) {
    let mut filler = Filler::new(kafka.settings());
    let values: Vec<_> = (0..FILL_BATCH_SIZE).map(value).collect();
    let partitions: Vec<_> = (0..layout.source_partitions)
        .map(|partition| Arc::new(TopicPartition::new(name, partition)))
        .collect();
    for _ in 0..count.div_ceil(FILL_BATCH_SIZE) {
        let record = |i: usize| {
            OutgoingRecord::new(
                partitions[i % partitions.len()].clone(),
                None,
                Some(values[i].clone()),
            )
        };
        let positions = filler
            .write((0..FILL_BATCH_SIZE).map(record).collect())
            .await;
        let dead_letters = positions
            .iter()
            .map(|position| OutgoingRecord {
                value: layout.has_copies.then(|| values[position.index].clone()),
                ..outgoing_dead_letter(
                    name,
                    position.to.partition,
                    position.offset,
                    layout.dlq_partitions,
                )
            })
            .collect();
        filler.write(dead_letters).await;
    }
}

/// Runs one of Kafka's command-line tools and returns its stdout.
async fn run_kafka_tool(class: &str, arguments: &[&str]) -> String {
    let mut command = java();
    command.arg("-Xmx512m").arg(class).args(arguments);
    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .expect("a thread")
        .expect("java");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{stdout}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    stdout
}

/// Runs a tool twice in one JVM, because a cold one would flatter Redrive. The output ends with the
/// second run.
async fn run_baseline(class: &str, arguments: &[&str]) -> String {
    let stdout = run_kafka_tool("dev.redrive.test.Warm", &[&[class], arguments].concat()).await;
    println!("{class}, cold and then warm:\n{stdout}");
    stdout
}

/// Returns the records per second of kafka-producer-perf-test.sh, which by default is idempotent
/// and uses `acks=all`.
async fn producer_rate(kafka: &Kafka, topic: &str, count: usize, size: usize) -> f64 {
    let servers = format!("bootstrap.servers={}", kafka.direct());
    let count = count.to_string();
    let size = size.to_string();
    let arguments = [
        "--topic",
        topic,
        "--num-records",
        &count,
        "--record-size",
        &size,
        "--throughput",
        "-1",
        "--producer-props",
    ];
    let stdout = run_baseline(
        "org.apache.kafka.tools.ProducerPerformance",
        &[&arguments[..], &[&servers, "acks=all"]].concat(),
    )
    .await;
    let last = stdout
        .lines()
        .rev()
        .find(|line| line.contains("records/sec"))
        .unwrap_or_default();
    let rate = last
        .split(", ")
        .nth(1)
        .and_then(|part| part.split(' ').next()?.parse().ok());
    rate.unwrap_or_else(|| panic!("a rate in {stdout}"))
}

/// Returns how long kafka-consumer-perf-test.sh takes to read a topic, excluding the time to join
/// its group.
async fn consumer_time(kafka: &Kafka, topic: &str, records: usize) -> Duration {
    let servers = kafka.direct();
    let count = records.to_string();
    let arguments = [
        "--bootstrap-server",
        &servers,
        "--topic",
        topic,
        "--num-records",
        &count,
        "--timeout",
        "60000",
    ];
    let stdout = run_baseline("org.apache.kafka.tools.ConsumerPerformance", &arguments).await;
    let fields: Vec<&str> = stdout
        .lines()
        .last()
        .unwrap_or_default()
        .split(", ")
        .collect();
    let consumed: usize = fields
        .get(4)
        .and_then(|field| field.parse().ok())
        .unwrap_or(0);
    assert!(consumed >= records, "{stdout}");
    let millis = fields.get(7).and_then(|field| field.parse().ok());
    Duration::from_millis(millis.unwrap_or_else(|| panic!("a fetch time in {stdout}")))
}

/// Waits until the operator has completed `count` ShareGroupDLQ reconciles.
async fn until_reconciled(operator: &Operator, count: usize) {
    let reconciles = || async {
        let page = operator
            .get("/metrics")
            .await
            .expect("the operator's metrics");
        let lines = page.lines().filter(|line| {
            line.starts_with("redrive_reconciles_total{controller=\"sharegroupdlq\"")
        });
        lines
            .filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok())
            .sum::<usize>()
    };
    until_within(
        TIMEOUT,
        "all objects to be reconciled",
        reconciles,
        |reconciles| *reconciles >= count,
    )
    .await;
}

/// Returns the ledger entries of one kind.
async fn ledger_entries(scenario: &Scenario, kind: &str) -> Vec<Value> {
    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let parsed = ledger
        .iter()
        .filter_map(|record| serde_json::from_slice::<Value>(record.value.as_ref()?).ok());
    parsed
        .filter(|entry| entry["kind"] == kind)
        .map(|entry| entry["entry"].clone())
        .collect()
}

fn timestamps(ledger_entries: &[Value]) -> impl Iterator<Item = i64> {
    ledger_entries
        .iter()
        .filter_map(|entry| entry["at"].as_i64())
}

/// Returns the records per second between the first intent and the last outcome in the ledger.
async fn replay_rate(scenario: &Scenario, count: usize) -> f64 {
    let start = timestamps(&ledger_entries(scenario, "intent").await)
        .min()
        .unwrap_or_default();
    let end = timestamps(&ledger_entries(scenario, "outcome").await)
        .max()
        .unwrap_or_default();
    count as f64 * 1000.0 / (end - start) as f64
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn previewing() {
    for count in [100_000, env_number("BENCH_LETTERS", 1_000_000)] {
        let name = format!("bench-previewing-{count}");
        let scenario = filled_scenario(&name, count, 100).await;
        measure_preview(&scenario, count, "").await;
        measure_full_replay(&scenario, count + 2, MAX_REPLAY_MIB).await;
    }
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn partitions() {
    let scenario = start_scenario("bench-partitions", 100, 100).await;
    let layout = Layout {
        source_partitions: 100,
        dlq_partitions: 100,
        ..DEFAULT_LAYOUT
    };
    let tenth = env_number("BENCH_LETTERS", 10_000_000) / 10;
    for (added, total) in [(tenth, tenth), (9 * tenth, 10 * tenth)] {
        fill(&scenario, added, 100, layout).await;
        measure_preview(&scenario, total, " in 100 partitions").await;
    }
}

async fn measure_preview(scenario: &Scenario, count: usize, detail: &str) {
    let dlq_time = consumer_time(scenario.kafka, &scenario.dead_letter_topic(), count).await;
    let baseline = dlq_time + consumer_time(scenario.kafka, &scenario.name, count).await;
    let name = format!("preview-{count}");
    let start = Instant::now();
    scenario.create_replay(&name, json!({})).await;
    let replay = scenario
        .until_replay_within(TIMEOUT, &name, "a preview", |status| {
            status.preview.is_some()
        })
        .await;
    let label = format!(
        "previewing {count} dead letters{detail} vs. kafka-consumer-perf-test on both topics"
    );
    print_comparison(&label, start.elapsed(), baseline);
    let previewed = replay
        .status
        .and_then(|status| status.preview)
        .map_or(0, |preview| preview.messages);
    assert_eq!(previewed as usize, count + 2);
    println!(
        "peak memory of the operator: {} MiB",
        scenario.operator.peak_memory() >> 20
    );
}

/// Replays every dead letter, and checks that all arrive and that memory and status size stay
/// bounded.
async fn measure_full_replay(scenario: &Scenario, count: usize, max_mib: u64) {
    let target = format!("{}-all", scenario.name);
    scenario.clients.create_topic(&target, 2, json!({})).await;
    let start = Instant::now();
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": target}, "messagesPerSecond": 1_000_000});
    scenario.create_replay("all", spec).await;
    let is_finished = |status: &DLQReplayStatus| status.completion_time.is_some();
    let status = scenario
        .until_replay_within(TIMEOUT, "all", "the replay to finish", is_finished)
        .await
        .status
        .expect("a status");
    assert_eq!(reason(&status), "SentWithoutCheck", "{}", message(&status));
    let elapsed = start.elapsed();
    assert_eq!(
        status.progress.as_ref().map_or(0, |progress| progress.sent) as usize,
        count
    );
    // `consumer_time` panics if the target holds fewer than `count` records.
    consumer_time(scenario.kafka, &target, count).await;
    let status_bytes = json!(status).to_string().len();
    let peak_mib = scenario.operator.peak_memory() >> 20;
    println!(
        "replayed {count} in {:.1} s including the preview; the status has {status_bytes} bytes",
        elapsed.as_secs_f64()
    );
    println!("peak memory of the operator: {peak_mib} MiB");
    assert!(status_bytes < 64 << 10, "the status is too large");
    assert!(peak_mib < max_mib, "the operator used too much memory");
}
