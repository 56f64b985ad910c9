//! Measures Redrive's producer alone, with small records, by the size of its batches.

use super::{TIMEOUT, env_number, print_row, producer_rate, start_broker};
use crate::support::Kafka;
use redrive::kafka::TopicPartition;
use redrive::kafka::connection::Deadline;
use redrive::kafka::sender::{IdempotentProducer, OutgoingRecord, Permit};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

const TOPIC: &str = "bench-producing";

/// Returns the records per second. Records match the perf tool's: 100 bytes and no headers.
async fn rate(kafka: &Kafka, count: usize, batch_size: usize) -> f64 {
    let settings = kafka.settings();
    let start_producer = async || {
        IdempotentProducer::start(&settings, BTreeMap::new(), 1 << 20)
            .await
            .expect("a producer")
    };
    let record = |partition| {
        OutgoingRecord::new(
            Arc::new(TopicPartition::new(TOPIC, partition)),
            None,
            Some(vec![b'v'; 100].into()),
        )
    };
    let records = [0, 1].map(record);
    let mut producer = start_producer().await;

    let start = Instant::now();
    for _ in 0..count.div_ceil(batch_size) {
        let batch = records.iter().cycle().take(batch_size).cloned().collect();
        let mut delivery = producer.deliver(batch);
        let sent = delivery.run(Deadline::within(TIMEOUT), || Permit::All);
        sent.await.expect("the records are sent");
        producer = match delivery.finish().producer {
            Some(producer) => producer,
            None => start_producer().await,
        };
    }
    count.next_multiple_of(batch_size) as f64 / start.elapsed().as_secs_f64()
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn batch_sizes() {
    let kafka = start_broker().await;
    let count = env_number("BENCH_RECORDS", 1_000_000);
    kafka
        .clients()
        .create_topic(TOPIC, 2, serde_json::json!({}))
        .await;
    // Warm up the broker's JIT compiler.
    rate(kafka, 2 * count, 1000).await;
    let baseline = producer_rate(kafka, TOPIC, count, 100).await;

    for batch_size in [1000, 10_000, 100_000] {
        let measured = rate(kafka, count, batch_size).await;
        print_row(
            &format!("producing batches of {batch_size} records vs. kafka-producer-perf-test"),
            format!("{measured:.0}/s"),
            format!("{baseline:.0}/s"),
            measured / baseline,
        );
    }
}
