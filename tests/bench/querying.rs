//! Measures DLQQuery: the round trip for one page, and a search through all dead letters.

use super::{consumer_time, env_number, filled_scenario, print_row};
use crate::query::{new_pager, round_trip, run_query};
use crate::support::Scenario;
use futures::future::join_all;
use redrive::api::dlq_query::{MessagesQuestion, QueryPager};
use serde_json::json;
use std::time::{Duration, Instant};

const ROUNDS: usize = 15;

fn format_millis(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}

/// Returns the median latency of `work` when `clients` concurrent clients each repeat it.
async fn median_latency(clients: usize, work: impl AsyncFn()) -> Duration {
    let run_client = async || {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            let start = Instant::now();
            work().await;
            times.push(start.elapsed());
        }
        times
    };
    let mut times = join_all((0..clients).map(|_| run_client())).await.concat();
    times.sort();
    times[times.len() / 2]
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn paging_and_search() {
    let count = env_number("BENCH_LETTERS", 1_000_000);
    let scenario = filled_scenario("bench-querying", count, 200).await;
    let page = async || {
        assert_eq!(
            run_query::<MessagesQuestion>(&scenario, json!({}))
                .await
                .messages
                .len(),
            50
        )
    };
    let without_kafka = QueryPager::new("missing", MessagesQuestion::default())
        .next_query()
        .expect("a query");
    for clients in [1, 20] {
        let baseline = median_latency(clients, async || {
            drop(round_trip(&scenario, &without_kafka).await)
        })
        .await;
        let measured = median_latency(clients, page).await;
        let label = format!(
            "a page of 50 with {clients} concurrent clients vs. the same round trip without Kafka"
        );
        print_row(
            &label,
            format_millis(measured),
            format_millis(baseline),
            baseline.div_duration_f64(measured),
        );
    }
    search(&scenario, count).await;
}

async fn search(scenario: &Scenario, count: usize) {
    let dlq_time = consumer_time(scenario.kafka, &scenario.dead_letter_topic(), count).await;
    let baseline = dlq_time + consumer_time(scenario.kafka, &scenario.name, count).await;
    // Only one of the two oldest messages matches, so the search has to scan everything.
    let mut pager = new_pager::<MessagesQuestion>(scenario, json!({"contains": "ID-1"}));
    let mut page_times = Vec::new();
    let mut peak_mib = Vec::new();
    while let Some(query) = pager.next_query() {
        let start = Instant::now();
        pager
            .take(&round_trip(scenario, &query).await)
            .expect("a page");
        page_times.push(start.elapsed());
        peak_mib.push(scenario.operator.peak_memory() >> 20);
    }
    assert_eq!(pager.answer.expect("rows").messages.len(), 1);
    let measured = page_times.iter().sum();
    let label =
        format!("searching {count} dead letters vs. kafka-consumer-perf-test on both topics");
    print_row(
        &label,
        format_millis(measured),
        format_millis(baseline),
        baseline.div_duration_f64(measured),
    );
    let slowest = page_times.iter().copied().max().unwrap_or_default();
    println!(
        "{} pages, the slowest in {}",
        page_times.len(),
        format_millis(slowest)
    );
    println!(
        "peak memory of the operator: {} MiB after the first page, {} MiB after the last",
        peak_mib[0],
        peak_mib[peak_mib.len() - 1]
    );
}
