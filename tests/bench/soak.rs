//! A day of work in an hour, under the chart's alerts: more resyncs than a day has, and 240 incidents on ten queues.

use super::{number, queues};
use crate::install::alerts::{Prometheus, rule_file};
use crate::query::round_trip;
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, Story};
use redrive::api::dlq_query::{Asking, MessagesQuestion};
use serde_json::json;
use std::time::Duration;

const NAME: &str = "bench-soak";
const MESSAGES: usize = 50;
const INCIDENTS_A_MINUTE: usize = 4;
const PARTS: usize = 6;

/// Messages fail. Somebody looks at them, previews a replay and starts it.
async fn incident(story: &Story, queue: &str, name: &str) {
    queues::fail(story, queue, MESSAGES).await;
    let mut asking = Asking::new(queue, MessagesQuestion::default());
    asking.take(&round_trip(story, &asking.next_query().expect("a query")).await).expect("a page");
    story.create_replay(name, queues::of(queue, "Preview")).await;
    let token = story.previewed(name).await.token;
    story.patch_replay(name, json!({"action": "Replay", "previewToken": token})).await;
    queues::settles(story, name, MESSAGES).await;
}

fn report(story: &Story, gate: &ApiGate, incidents: usize) {
    let (memory, files) = (story.operator.peak_memory() >> 20, story.operator.open_files());
    let (kafka, api) = (story.kafka.proxy.requests().values().sum::<usize>(), gate.requests().len());
    println!("| {incidents} | {memory} MiB | {files} | {kafka} | {api} |");
}

#[tokio::test]
#[ignore = "a measurement: make bench BENCH=soak"]
async fn a_day_in_an_hour() {
    let (kafka, cluster) = (Kafka::own(Options::default()).await, Cluster::shared().await);
    cluster.namespace(NAME).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, NAME, &["--resync-seconds", "2"]).await;
    let story = Story::begin_with_operator(kafka, NAME, 1, operator).await;
    let prometheus = Prometheus::start(&story.operator, rule_file("prometheusRule.enabled=true").await);
    let all = queues::declare(&story, 10, &kafka.proxied()).await;
    let incidents = number("BENCH_MINUTES", 60) * INCIDENTS_A_MINUTE;
    let mut turns = tokio::time::interval(Duration::from_secs(60) / INCIDENTS_A_MINUTE as u32);
    turns.tick().await;
    println!("\n| incidents | peak memory | open files | requests to Kafka | to the API server |");
    for (number, queue) in (1..=incidents).zip(all.iter().cycle()) {
        incident(&story, queue, &format!("incident-{number}")).await;
        turns.tick().await;
        if number % incidents.div_ceil(PARTS) == 0 {
            report(&story, &gate, number);
        }
    }
    prometheus.finds("max_over_time(redrive_open_messages[30d]) > 0").await;
    assert_eq!(prometheus.query(r#"max_over_time(ALERTS{alertstate="firing"}[30d])"#).await, Ok(vec![]));
    println!("no alert fired");
}
