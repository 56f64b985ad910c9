//! A share consumer on librdkafka, the library behind most clients other than Java's.

use super::process::{SupervisedProcess, log_tail};
use super::{Kafka, cache};
use std::path::PathBuf;
use std::process::Command;

/// A consumer that accepts every record. It is killed on drop.
pub struct LibrdkafkaConsumer {
    process: SupervisedProcess,
    log: PathBuf,
    _dir: tempfile::TempDir,
}

impl LibrdkafkaConsumer {
    pub fn start(kafka: &Kafka, group: &str, topic: &str) -> Self {
        let dir = super::temp_dir::create("rdkafka-");
        let log = dir.path().join("log");
        let mut command = Command::new(cache("tools/confluent-kafka/bin/python"));
        command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/librdkafka_consumer.py"));
        command.args([&kafka.direct(), group, topic]);
        Self { process: SupervisedProcess::start(&command, &log), log, _dir: dir }
    }

    /// The partition and offset of each delivery so far, sorted.
    pub fn processed(&self) -> Vec<(i32, i64)> {
        assert!(self.process.is_running(), "the consumer exited: {}", log_tail(&self.log));
        let log = std::fs::read_to_string(&self.log).expect("the consumer's log");
        let parse = |line: &str| {
            let (partition, offset) = line.split_once(' ').expect("a partition and an offset");
            (partition.parse().expect("a partition"), offset.parse().expect("an offset"))
        };
        let mut processed: Vec<_> = log.lines().filter_map(|line| line.strip_prefix("processed ")).map(parse).collect();
        processed.sort_unstable();
        processed
    }
}
