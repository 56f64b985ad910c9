//! A share consumer on librdkafka, the library behind most clients other than Java's.

use super::{Kafka, Python};
use std::time::Duration;

/// A consumer that accepts every record. It is killed on drop.
pub struct LibrdkafkaConsumer(Python);

impl LibrdkafkaConsumer {
    pub fn start(kafka: &Kafka, group: &str, topic: &str, job_time: Duration) -> Self {
        Self(Python::start(
            "confluent-kafka",
            "librdkafka_consumer.py",
            &[
                &kafka.direct(),
                group,
                topic,
                &job_time.as_secs_f64().to_string(),
            ],
        ))
    }

    /// The partition and offset of each delivery so far, sorted.
    pub fn processed(&self) -> Vec<(i32, i64)> {
        let parse = |line: &String| {
            let (partition, offset) = line.split_once(' ').expect("a partition and an offset");
            (
                partition.parse().expect("a partition"),
                offset.parse().expect("an offset"),
            )
        };
        let mut processed: Vec<_> = self.0.lines("processed ").iter().map(parse).collect();
        processed.sort_unstable();
        processed
    }
}
