//! An empty queue costs Kafka no more than it did with the released operator.

use super::mixed_versions::start_released_operator;
use super::queue::Queue;
use crate::support::{Kafka, KafkaOptions, free_port, until};
use redrive::api::QueueKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MIN_RESYNCS: usize = 5;
const MAX_RESYNCS: usize = 31;

async fn idle_reconciles(port: u16) -> u64 {
    let Ok(mut stream) = TcpStream::connect(("127.0.0.1", port)).await else {
        return 0;
    };
    let request = b"GET /metrics HTTP/1.1\r\nHost: redrive\r\nConnection: close\r\n\r\n";
    stream
        .write_all(request)
        .await
        .expect("the request is sent");
    let mut page = String::new();
    stream.read_to_string(&mut page).await.expect("the metrics");
    let lines = page
        .lines()
        .filter(|line| line.starts_with("redrive_reconciles_total") && line.contains("Unchanged"));
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
        .sum()
}

/// Returns the median number of requests in a resync.
///
/// Some resyncs have more, because of the connection's checks or because fewer calls share a
/// request on a busy machine. While those could be the median, this takes further samples.
async fn requests_per_resync(kafka: &Kafka, port: u16) -> usize {
    let before = idle_reconciles(port).await;
    let mut seen = until(
        "the first resync",
        || idle_reconciles(port),
        |count| *count > before,
    )
    .await;
    kafka.proxy.take_request_counts();

    let mut totals: Vec<usize> = Vec::new();
    loop {
        seen = until("a resync", || idle_reconciles(port), |count| *count > seen).await;
        let counts = kafka.proxy.take_request_counts();
        println!("requests in resync {seen}, by API key: {counts:?}");
        totals.push(counts.values().sum());
        totals.sort_unstable();

        let median = totals[totals.len() / 2];
        if totals.len() == MAX_RESYNCS || (totals.len() >= MIN_RESYNCS && median == totals[0]) {
            return median;
        }
    }
}

#[tokio::test]
async fn empty_queue_makes_no_more_requests_than_with_operator_of_released_plugin() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    for (name, kind) in [
        ("compat-cost", QueueKind::ShareGroupDLQ),
        ("compat-cost-group", QueueKind::ConsumerGroupDLQ),
    ] {
        let queue = Queue::start_on(kafka, name, kind).await;
        queue.fill(1, 0).await;
        queue.expire(1).await;
        queue.until_backlog("notReplayed", 0).await;
        let current = requests_per_resync(kafka, queue.scenario.operator.port).await;

        let port = free_port();
        let _operator = start_released_operator(&queue.scenario, port).await;
        let released = requests_per_resync(kafka, port).await;
        assert!(
            (1..=released).contains(&current),
            "a {kind} makes {current} requests instead of {released}"
        );
    }
}
