//! Compresses a day of work into an hour while evaluating the chart's alerts: more than a day's
//! worth of resyncs, and 240 incidents on ten queues. With each incident, automatic replay also
//! recovers from a burst of failures on another queue, which has live traffic.

use super::{TIMEOUT, env_number, format_requests, queues};
use crate::docs::captures;
use crate::query::round_trip;
use crate::support::prometheus::{Prometheus, rule_file};
use crate::support::{ApiGate, Cluster, Kafka, KafkaOptions, Operator, Scenario, until_within};
use kube::api::{ListParams, Patch, PatchParams};
use redrive::api::dlq_query::{MessagesQuestion, QueryPager};
use redrive::api::{AUTO_REPLAY_RUN, ShareGroupDLQStatus};
use serde_json::json;
use std::time::{Duration, Instant};

const NAME: &str = "bench-soak";
const MESSAGES: usize = 50;
const INCIDENTS_PER_MINUTE: usize = 4;
const REPORTS: usize = 6;
/// The operator keeps three finished runs, and one more may be ending.
const MAX_AUTOMATIC_REPLAYS: usize = 4;
const MAX_GROWTH: f64 = 1.1;

/// Simulates an incident: messages fail, and a user browses them, previews a replay and starts it.
async fn incident(scenario: &Scenario, queue: &str, name: &str) {
    queues::produce_dead_letters(scenario, queue, MESSAGES).await;
    let mut pager = QueryPager::new(queue, MessagesQuestion::default());
    pager
        .take(&round_trip(scenario, &pager.next_query().expect("a query")).await)
        .expect("a page");
    scenario
        .create_replay(name, queues::replay_spec(queue, "Preview"))
        .await;
    let token = scenario.until_previewed(name).await.token;
    scenario
        .patch_replay(name, json!({"action": "Replay", "previewToken": token}))
        .await;
    queues::until_settled(scenario, name, MESSAGES).await;
}

/// Lets messages fail on a queue with automatic replay, and waits until they have been replayed.
async fn burst(scenario: &Scenario, queue: &str) {
    let status = async || {
        scenario
            .dlqs()
            .get(queue)
            .await
            .expect("the queue")
            .status
            .unwrap_or_default()
    };
    let last_run = |status: &ShareGroupDLQStatus| status.auto_replay.as_ref()?.last_run.clone();
    let before = last_run(&status().await).map_or(0, |run| run.number);
    queues::produce_dead_letters(scenario, queue, MESSAGES).await;
    let has_recovered = |status: &ShareGroupDLQStatus| {
        let backlog = status.backlog.clone().unwrap_or_default();
        let has_run =
            last_run(status).is_some_and(|run| run.number > before && run.end_time.is_some());
        has_run && backlog.not_replayed == Some(0) && !backlog.provisional
    };
    until_within(TIMEOUT, "the automatic replay", status, has_recovered).await;
}

/// Deletes all but the newest dead letters, as retention would over a longer time. A preview's read
/// buffers depend on the size of the topic, and would otherwise hide whether anything accumulates.
async fn apply_retention(scenario: &Scenario, queue: &str) {
    let topic = format!("dlq.{queue}");
    let end = scenario
        .clients
        .request("offsets", json!({"topic": topic}))
        .await["0"]["end"]
        .as_u64()
        .expect("an offset");
    let before = end.saturating_sub(env_number("BENCH_LETTERS", 500) as u64);
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": topic, "partition": 0, "before": before}),
        )
        .await;
}

async fn enable_auto_replay(scenario: &Scenario, queue: &str) {
    let patch =
        json!({"spec": {"autoReplay": {"delay": "2s", "selection": {"causes": ["Rejected"]}}}});
    scenario
        .dlqs()
        .patch(queue, &PatchParams::default(), &Patch::Merge(patch))
        .await
        .expect("set autoReplay");
}

/// What the operator used between two reports.
struct Usage {
    /// The median of one sample after each incident, in MiB.
    allocated: f64,
    kafka_requests: usize,
    api_requests: usize,
}

async fn report(
    scenario: &Scenario,
    gate: &ApiGate,
    elapsed: Duration,
    incidents: usize,
    mut allocated: Vec<u64>,
) -> Usage {
    let automatic = scenario
        .replays()
        .list_metadata(&ListParams::default().labels(AUTO_REPLAY_RUN))
        .await;
    let automatic = automatic.expect("list the replays").items.len();
    assert!(
        automatic <= MAX_AUTOMATIC_REPLAYS,
        "{automatic} automatic DLQReplays exist"
    );
    let memory = scenario.operator.peak_memory() >> 20;
    allocated.sort_unstable();
    let allocated = allocated[allocated.len() / 2] as f64 / f64::from(1 << 20);
    let ledger = ledger_memory(scenario).await >> 10;
    let replays = scenario
        .replays()
        .list_metadata(&ListParams::default())
        .await;
    let replays = replays.expect("list the replays").items.len();
    let files = scenario.operator.open_files();
    let requests = scenario.kafka.proxy.take_request_counts();
    let kafka: usize = requests.values().sum();
    let api = gate.take_requests().len();
    let minutes = elapsed.as_secs() / 60;
    println!(
        "| {minutes} | {incidents} | {memory} MiB | {allocated:.2} MiB | {ledger} KiB | {files} \
         | {kafka} | {api} | {replays} | {} |",
        format_requests(&requests)
    );
    Usage {
        allocated,
        kafka_requests: kafka,
        api_requests: api,
    }
}

async fn ledger_memory(scenario: &Scenario) -> u64 {
    let metrics = scenario.operator.get("/metrics").await.expect("metrics");
    let values = captures(r"\nredrive_ledger_memory_bytes\S* ([0-9]+)", &metrics);
    values[0].parse().expect("a number")
}

/// Compares the last period with the second, because caches and connection pools fill during the
/// first.
fn assert_flat(periods: &[Usage]) {
    let [_, early, .., late] = periods else {
        panic!("the soak is too short")
    };
    let growth = [
        ("allocated memory", late.allocated / early.allocated),
        (
            "requests to Kafka",
            late.kafka_requests as f64 / early.kafka_requests as f64,
        ),
        (
            "requests to the API server",
            late.api_requests as f64 / early.api_requests as f64,
        ),
    ];
    for (name, ratio) in growth {
        assert!(ratio <= MAX_GROWTH, "{name} grew by a factor of {ratio:.2}");
    }
}

#[tokio::test]
#[ignore = "benchmark: run with make bench BENCH=soak"]
async fn sustained_load_fires_no_alerts() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let cluster = Cluster::shared().await;
    cluster.create_namespace(NAME).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(
        &gate,
        NAME,
        &["--resync-seconds", "2", "--pack-seconds", "60"],
    )
    .await;
    let scenario = Scenario::start_with_operator(kafka, NAME, 1, operator).await;
    let prometheus = Prometheus::start(
        &scenario.operator,
        rule_file("prometheusRule.enabled=true").await,
    );
    let mut names = queues::declare(&scenario, 11, &kafka.proxied()).await;
    let automatic = names.pop().expect("a queue");
    // Without live traffic, every burst would be a total outage, and its retries would be sent at
    // one a second.
    queues::start_live_traffic(&scenario, &automatic).await;
    enable_auto_replay(&scenario, &automatic).await;
    let incidents = env_number("BENCH_MINUTES", 60) * INCIDENTS_PER_MINUTE;
    let mut interval = tokio::time::interval(Duration::from_secs(60) / INCIDENTS_PER_MINUTE as u32);
    interval.tick().await;
    let start = Instant::now();
    println!(
        "\n| minutes | incidents | peak memory | allocated | of the ledger | open files | requests \
         to Kafka | to the API server | DLQReplays | Kafka's requests |"
    );
    let mut periods = Vec::new();
    let mut allocated = Vec::new();
    for (index, queue) in (1..=incidents).zip(names.iter().cycle()) {
        let name = format!("incident-{index}");
        tokio::join!(
            incident(&scenario, queue, &name),
            burst(&scenario, &automatic)
        );
        tokio::join!(
            apply_retention(&scenario, queue),
            apply_retention(&scenario, &automatic)
        );
        interval.tick().await;
        allocated.push(scenario.operator.allocated_memory());
        if index % incidents.div_ceil(REPORTS) == 0 {
            let samples = std::mem::take(&mut allocated);
            periods.push(report(&scenario, &gate, start.elapsed(), index, samples).await);
        }
    }
    prometheus
        .finds("max_over_time(redrive_open_messages[30d]) > 0")
        .await;
    assert_eq!(
        prometheus
            .query(r#"max_over_time(ALERTS{alertstate="firing"}[30d])"#)
            .await,
        Ok(vec![])
    );
    println!("no alert fired");
    assert_flat(&periods);
}
