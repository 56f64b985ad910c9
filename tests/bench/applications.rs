//! Measures the preview of Spring dead letters with stack traces, against kafka-consumer-perf-test
//! on both topics.

use super::{TIMEOUT, consumer_time, env_number, print_comparison, start_broker};
use crate::support::{Filler, GroupScenario};
use bytes::Bytes;
use redrive::kafka::TopicPartition;
use redrive::kafka::record::Header;
use redrive::kafka::sender::OutgoingRecord;
use serde_json::json;
use std::sync::Arc;
use std::time::Instant;

const PARTITIONS: i32 = 2;
const VALUE_BYTES: usize = 100;
const TRACE_BYTES: usize = 4096;
/// The number of dead letters per write when filling the topic.
const BATCH_SIZE: usize = 1000;
const WRAPPER: &str = "org.springframework.kafka.listener.ListenerExecutionFailedException";
const CAUSE: &str = "java.lang.IllegalStateException";

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn spring_dead_letters() {
    let count = env_number("BENCH_LETTERS", 100_000).next_multiple_of(10 * BATCH_SIZE);
    // Each size has its own operator, so that the peaks show whether memory is flat.
    for count in [count / 10, count] {
        let scenario =
            GroupScenario::start_on(start_broker().await, &format!("bench-applications-{count}"))
                .await;
        fill(&scenario, count).await;
        measure(&scenario, count).await;
        scenario.base.kafka.kill(0);
    }
}

async fn measure(scenario: &GroupScenario, count: usize) {
    let base = &scenario.base;
    let baseline = consumer_time(base.kafka, &scenario.dead_letter_topic, count).await
        + consumer_time(base.kafka, &base.name, count).await;
    // Bypass the fault-injecting proxy, which would distort the results.
    scenario
        .apply_queue(json!({"kafka": {"bootstrapServers": base.kafka.direct()}}))
        .await;
    scenario.until_open(count).await;
    let start = Instant::now();
    scenario.create_replay("preview", json!({})).await;
    let replay = base
        .until_replay_within(TIMEOUT, "preview", "a preview", |status| {
            status.preview.is_some()
        })
        .await;
    let label = format!(
        "previewing {count} Spring dead letters vs. kafka-consumer-perf-test on both topics"
    );
    print_comparison(&label, start.elapsed(), baseline);
    let payload = replay
        .status
        .and_then(|status| status.preview?.payload)
        .expect("the preview counts payloads");
    assert_eq!(payload.original as usize, count);
    println!(
        "peak memory of the operator: {} MiB",
        base.operator.peak_memory() >> 20
    );
}

/// Produces `count` source records and a dead letter of Spring for each, and commits past them.
async fn fill(scenario: &GroupScenario, count: usize) {
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    let trace = stack_trace();
    let base = &scenario.base;
    let mut filler = Filler::new(base.kafka.settings());
    for batch in 0..count / BATCH_SIZE {
        let numbers = batch * BATCH_SIZE..(batch + 1) * BATCH_SIZE;
        let record = |number| {
            let to = Arc::new(TopicPartition::new(&base.name, number as i32 % PARTITIONS));
            OutgoingRecord::new(to, None, Some(value.clone()))
        };
        let positions = filler.write(numbers.map(record).collect()).await;
        let dead_letters = positions
            .iter()
            .map(|sent| dead_letter(scenario, sent.to.partition, sent.offset, &value, &trace))
            .collect();
        filler.write(dead_letters).await;
    }
    commit_all(scenario).await;
}

pub async fn commit_all(scenario: &GroupScenario) {
    let base = &scenario.base;
    let ends = base
        .clients
        .request("offsets", json!({"topic": base.name}))
        .await;
    for partition in 0..PARTITIONS {
        let end = &ends[partition.to_string()]["end"];
        let commit = json!({"group": scenario.group, "topic": base.name, "partition": partition, "offset": end});
        base.clients.request("alterConsumerOffset", commit).await;
    }
}

/// The root cause comes last, as in a real trace.
fn stack_trace() -> String {
    let frame = "\tat org.springframework.kafka.listener.KafkaMessageListenerContainer.\
                 invoke(Container.java:2800)\n";
    let frames = frame.repeat(TRACE_BYTES / frame.len());
    format!("{WRAPPER}: Listener failed\n{frames}Caused by: {CAUSE}: no IBAN\n\t... 12 more\n")
}

fn dead_letter(
    scenario: &GroupScenario,
    partition: i32,
    offset: i64,
    value: &Bytes,
    trace: &str,
) -> OutgoingRecord {
    let message = format!("Listener failed; no IBAN in order {offset}");
    let headers: [(&str, &[u8]); 8] = [
        ("kafka_dlt-exception-fqcn", WRAPPER.as_bytes()),
        ("kafka_dlt-exception-cause-fqcn", CAUSE.as_bytes()),
        ("kafka_dlt-exception-message", message.as_bytes()),
        ("kafka_dlt-exception-stacktrace", trace.as_bytes()),
        ("kafka_dlt-original-topic", scenario.base.name.as_bytes()),
        ("kafka_dlt-original-partition", &partition.to_be_bytes()),
        ("kafka_dlt-original-offset", &offset.to_be_bytes()),
        (
            "kafka_dlt-original-consumer-group",
            scenario.group.as_bytes(),
        ),
    ];
    let headers = headers
        .iter()
        .map(|(key, value)| Header::new(key, Some(value)))
        .collect();
    let to = TopicPartition::new(&scenario.dead_letter_topic, partition);
    OutgoingRecord {
        headers,
        ..OutgoingRecord::new(to.into(), None, Some(value.clone()))
    }
}
