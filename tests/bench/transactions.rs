//! Measures the overhead of transactions for small records, by transaction size and protocol
//! version (KIP-890).

use super::{env_number, print_row, producer_rate, run_kafka_tool, start_broker};
use crate::support::Kafka;
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::{OutgoingRecord, Sender};
use std::sync::Arc;
use std::time::Instant;

const TOPIC: &str = "bench-transactions";

/// Returns the records per second of Redrive's producer alone. Records match the perf tool's: 100
/// bytes and no headers.
async fn rate(kafka: &Kafka, count: usize, batch_size: usize) -> f64 {
    let mut sender = Sender::take_over_with_limit(&kafka.settings(), "bench", 1 << 20)
        .await
        .expect("a producer");
    let record = |partition| {
        OutgoingRecord::new(
            Arc::new(TopicPartition::new(TOPIC, partition)),
            None,
            Some(vec![b'v'; 100].into()),
        )
    };
    let records = [0, 1].map(record);
    let start = Instant::now();
    for _ in 0..count.div_ceil(batch_size) {
        sender = sender
            .transact(
                records.iter().cycle().take(batch_size).cloned().collect(),
                |_| vec![],
            )
            .await
            .expect("sent")
            .0;
    }
    count.next_multiple_of(batch_size) as f64 / start.elapsed().as_secs_f64()
}

/// Returns the perf tool's records per second with transactions that last about as long as a full
/// batch.
async fn perf_tool_rate(kafka: &Kafka, count: usize, version: u8) -> f64 {
    let servers = kafka.direct();
    let feature = format!("transaction.version={version}");
    let subcommand = if version == 1 { "downgrade" } else { "upgrade" };
    run_kafka_tool(
        "org.apache.kafka.tools.FeatureCommand",
        &[
            "--bootstrap-server",
            &servers,
            subcommand,
            "--feature",
            &feature,
        ],
    )
    .await;
    producer_rate(
        kafka,
        TOPIC,
        count,
        100,
        &["--transaction-duration-ms", "50"],
    )
    .await
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn sizes_and_versions() {
    let kafka = start_broker().await;
    let count = env_number("BENCH_RECORDS", 1_000_000);
    kafka
        .clients()
        .create_topic(TOPIC, 2, serde_json::json!({}))
        .await;
    // Warm up the broker's JIT compiler.
    rate(kafka, 2 * count, 1000).await;
    let baseline = producer_rate(kafka, TOPIC, count, 100, &[]).await;
    let report = |label: String, rate: f64| {
        print_row(
            &label,
            format!("{rate:.0}/s"),
            format!("{baseline:.0}/s"),
            rate / baseline,
        )
    };
    for batch_size in [1000, 10_000, 100_000] {
        report(
            format!("transactions of {batch_size} records vs. the perf tool without transactions"),
            rate(kafka, count, batch_size).await,
        );
    }
    for version in [1, 2, 1, 2] {
        report(
            format!("the perf tool with transaction version {version}"),
            perf_tool_rate(kafka, count, version).await,
        );
    }
}
