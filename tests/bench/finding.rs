//! Measures `kubectl redrive find` over many queues, against `kcat | grep` on their topics.

use super::filtering::json_order;
use super::{
    FILL_BATCH_SIZE, ONE_PARTITION, TIMEOUT, env_number, fill_queue, format_seconds,
    print_comparison, queues, start_broker,
};
use crate::compat::current_plugin;
use crate::support::{Cluster, Scenario, tool, until_within};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::process::Command;

/// One order of each batch has it.
const TEXT: &str = "SKU-04711";

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn many_queues() {
    let kafka = start_broker().await;
    let scenario = Scenario::start_on(kafka, "bench-finding").await;
    let names = queues::declare(&scenario, env_number("BENCH_QUEUES", 30), &kafka.direct()).await;
    for name in &names {
        // Queries read only the topics that the group is known to consume.
        queues::produce_dead_letters(&scenario, name, 1).await;
        scenario.clients.stop_share_consumer(name).await;
    }
    // The later rounds show whether memory grows with the size of the queues.
    for (added, batches) in [(1, 1), (2, 3), (6, 9)] {
        for name in &names {
            fill_queue(
                kafka,
                name,
                added * FILL_BATCH_SIZE,
                json_order,
                ONE_PARTITION,
            )
            .await;
        }
        until_counted(&scenario, batches * FILL_BATCH_SIZE).await;
        measure(&scenario, &names, batches).await;
    }
}

/// The operator's own count would otherwise compete with the search.
async fn until_counted(scenario: &Scenario, count: usize) {
    let smallest = async || {
        let queues = scenario
            .dlqs()
            .list(&Default::default())
            .await
            .expect("the queues")
            .items;
        queues
            .iter()
            .map(|queue| json!(queue)["status"]["backlog"]["notReplayed"].as_u64())
            .min()
            .flatten()
    };
    until_within(TIMEOUT, "the open counts", smallest, |open| {
        *open > Some(count as u64)
    })
    .await;
}

async fn measure(scenario: &Scenario, names: &[String], batches: usize) {
    let matches = names.len() * batches;
    let sources = kcat_and_grep(scenario, names, matches).await;
    let dead_letter_topics: Vec<_> = names.iter().map(|name| format!("dlq.{name}")).collect();
    let both = sources + kcat_and_grep(scenario, &dead_letter_topics, matches).await;

    let peak_mib_before = scenario.operator.peak_memory() >> 20;
    let (cpu_before, queries_before) = (scenario.operator.cpu_time(), queries(scenario).await);
    let mut find = Cluster::shared().await.user_command(&current_plugin());
    let start = Instant::now();
    let output = find
        .args(["find", TEXT, "-n", &scenario.namespace, "-o", "json"])
        .output()
        .await
        .expect("the plugin");
    let elapsed = start.elapsed();
    assert!(output.status.success(), "{output:?}");
    let found: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(
        (
            found["items"].as_array().map(Vec::len),
            &found["unsearched"]
        ),
        (Some(matches), &json!([]))
    );

    let label = format!(
        "finding in {} queues of {} messages vs. kcat \\| grep",
        names.len(),
        batches * FILL_BATCH_SIZE
    );
    print_comparison(&format!("{label} on the same topics"), elapsed, both);
    print_comparison(
        &format!("{label} on the source topics alone"),
        elapsed,
        sources,
    );
    let cpu = format_seconds(scenario.operator.cpu_time() - cpu_before);
    println!(
        "the operator used {cpu} of CPU for {} queries",
        queries(scenario).await - queries_before
    );
    let peak_mib = scenario.operator.peak_memory() >> 20;
    println!(
        "peak memory of the operator: {peak_mib_before} MiB before the search, {peak_mib} MiB \
         after"
    );
}

async fn queries(scenario: &Scenario) -> usize {
    let page = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the operator's metrics");
    let lines = page
        .lines()
        .filter(|line| line.starts_with("redrive_queries_total{"));
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok())
        .sum()
}

/// Reads one topic after the other, as a shell loop does. Without the short wait, kcat would idle
/// at the end of each.
async fn kcat_and_grep(scenario: &Scenario, topics: &[String], matches: usize) -> Duration {
    let script = r#"for topic in "${@:4}"; do "$1" -q -b "$2" -C -t "$topic" -o beginning -e -X fetch.wait.max.ms=1 || echo "cannot read $topic" >&2; done | grep -F "$3""#;
    let mut pipeline = Command::new("bash");
    pipeline
        .args(["-c", script, "bash"])
        .arg(tool("kcat"))
        .args([&scenario.kafka.direct(), TEXT])
        .args(topics);
    let start = Instant::now();
    let output = pipeline.output().await.expect("a shell");
    assert!(
        output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(
        String::from_utf8_lossy(&output.stdout).lines().count(),
        matches
    );
    start.elapsed()
}
