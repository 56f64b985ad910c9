//! What transactions cost small records: by their size, and by their version (KIP-890).

use super::{broker, number, producer_rate, row, tool};
use crate::support::Kafka;
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::{Outgoing, Sender};
use std::sync::Arc;
use std::time::Instant;

const TOPIC: &str = "bench-transactions";

/// Records a second of Redrive's producer alone, with the records of the producer tool: 100 B and no headers.
async fn rate(kafka: &Kafka, count: usize, each: usize) -> f64 {
    let mut sender = Sender::own_for(&kafka.settings(), "ours", 1 << 20).await.expect("a producer");
    let record =
        |partition| Outgoing::new(Arc::new(TopicPartition::new(TOPIC, partition)), None, Some(vec![b'v'; 100].into()));
    let (records, began) = ([0, 1].map(record), Instant::now());
    for _ in 0..count.div_ceil(each) {
        sender =
            sender.transact(records.iter().cycle().take(each).cloned().collect(), |_| vec![]).await.expect("sent").0;
    }
    count.next_multiple_of(each) as f64 / began.elapsed().as_secs_f64()
}

/// The tool's transactions last about as long as a full slice.
async fn rate_of_tool(kafka: &Kafka, count: usize, version: u8) -> f64 {
    let (servers, feature) = (kafka.direct(), format!("transaction.version={version}"));
    let way = if version == 1 { "downgrade" } else { "upgrade" };
    tool("org.apache.kafka.tools.FeatureCommand", &["--bootstrap-server", &servers, way, "--feature", &feature]).await;
    producer_rate(kafka, TOPIC, count, 100, &["--transaction-duration-ms", "50"]).await
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn sizes_and_versions() {
    let (kafka, count) = (broker().await, number("BENCH_RECORDS", 1_000_000));
    kafka.clients().create_topic(TOPIC, 2, serde_json::json!({})).await;
    // So that the broker has compiled what all of them need.
    rate(kafka, 2 * count, 1000).await;
    let peer = producer_rate(kafka, TOPIC, count, 100, &[]).await;
    let tell = |what: String, rate: f64| row(&what, format!("{rate:.0}/s"), format!("{peer:.0}/s"), rate / peer);
    for each in [1000, 10_000, 100_000] {
        tell(format!("transactions of {each} records, beside the tool without any"), rate(kafka, count, each).await);
    }
    for version in [1, 2, 1, 2] {
        tell(format!("the tool with transactions of version {version}"), rate_of_tool(kafka, count, version).await);
    }
}
