//! A replay must not hold up the live traffic of share consumers that have their default settings.

use super::helpers::ConsoleConsumer;
use crate::kafka::helpers::{TIMEOUT, producer};
use crate::support::{LibrdkafkaConsumer, Scenario, accept, base64, message, until};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

const MESSAGES: usize = 30;
const RECORDS_PER_SECOND: u32 = 120;
const MAX_WAIT_MILLIS: i64 = 2000;
/// An offset that is never acknowledged stalls a group only once it is 2,000 records behind, which
/// is Kafka's limit on record locks.
const RECORDS_AFTER_REPLAY: usize = 2100;
const LIVE: &str = "live";

/// Runs a default replay under live traffic, which goes on for a while afterward.
async fn replay_under_traffic(scenario: &Scenario) {
    let producer = producer(&scenario.kafka.settings(), &[]);
    let produce = async |count: usize| {
        let mut ticks = tokio::time::interval(Duration::from_secs(1) / RECORDS_PER_SECOND);
        for _ in 0..count {
            ticks.tick().await;
            let record = BaseRecord::<(), _>::to(&scenario.name).payload(LIVE);
            assert!(producer.send(record).is_ok());
            producer.poll(Duration::ZERO);
        }
    };
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    tokio::select! {
        () = produce(usize::MAX) => {}
        (reason, status) = scenario.until_finished("try") => {
            assert_eq!(reason, "AllSettled", "{}", message(&status));
        }
    }
    produce(RECORDS_AFTER_REPLAY).await;
    producer.flush(TIMEOUT).expect("the records are sent");
}

/// Returns the offset and the timestamp of each live record.
async fn live_records(scenario: &Scenario) -> Vec<(i64, i64)> {
    let read = json!({"topic": scenario.name, "isolation": "read_committed"});
    let records = scenario.clients.request("readTopic", read).await;
    let records = records.as_array().expect("a list of records").iter();
    records
        .filter(|record| record["value"] == base64(LIVE))
        .filter_map(|record| record["offset"].as_i64().zip(record["timestamp"].as_i64()))
        .collect()
}

/// `received` returns the offsets that the consumer has received so far. It is sampled, which can
/// only make a wait look longer.
async fn assert_live_traffic_flows(scenario: &Scenario, received: impl AsyncFn() -> Vec<i64>) {
    let first = json!({"topic": scenario.name, "records": [{"value": base64("first")}]});
    scenario.clients.request("produce", first).await;
    until(
        "the consumer to join",
        async || received().await.len(),
        |count| *count > 0,
    )
    .await;

    let arrivals = RefCell::new(BTreeMap::new());
    let sample = async {
        loop {
            let offsets = received().await;
            let now = jiff::Timestamp::now().as_millisecond();
            for offset in offsets {
                arrivals.borrow_mut().entry(offset).or_insert(now);
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    let run = async {
        replay_under_traffic(scenario).await;
        let live = live_records(scenario).await;
        let waiting = async || {
            let arrivals = arrivals.borrow();
            live.iter()
                .filter(|(offset, _)| !arrivals.contains_key(offset))
                .count()
        };
        until("every live record", waiting, |count| *count == 0).await;
        live
    };
    let live = tokio::select! {
        never = sample => never,
        live = run => live,
    };

    let arrivals = arrivals.into_inner();
    let waits = live
        .iter()
        .map(|(offset, sent_at)| (arrivals[offset] - sent_at, offset));
    let (millis, offset) = waits.max().expect("live records");
    println!(
        "the longest wait of {} live records was {millis} ms",
        live.len()
    );
    assert!(
        millis <= MAX_WAIT_MILLIS,
        "offset {offset} waited {millis} ms"
    );
}

#[tokio::test]
async fn librdkafka_consumer_is_not_held_up() {
    let name = "live-rdkafka";
    let scenario = Scenario::with_one_partition(name, MESSAGES).await;
    let consumer = LibrdkafkaConsumer::start(scenario.kafka, name, name, Duration::ZERO);
    let received = async || {
        consumer
            .processed()
            .iter()
            .map(|(_, offset)| *offset)
            .collect()
    };
    assert_live_traffic_flows(&scenario, received).await;
}

#[tokio::test]
async fn java_consumer_with_a_long_poll_is_not_held_up() {
    let name = "live-java";
    let scenario = Scenario::with_one_partition(name, MESSAGES).await;
    let consumer = json!({"name": name, "group": name, "topics": [name], "rules": accept(), "pollMillis": 30_000});
    scenario
        .clients
        .request("startShareConsumer", consumer)
        .await;
    let received = async || {
        let seen = scenario
            .clients
            .request("seen", json!({"name": name}))
            .await;
        let deliveries = seen["deliveries"]
            .as_array()
            .expect("the deliveries")
            .iter();
        deliveries.filter_map(|it| it["offset"].as_i64()).collect()
    };
    assert_live_traffic_flows(&scenario, received).await;
}

#[tokio::test]
async fn console_consumer_is_not_held_up() {
    let scenario = Scenario::with_one_partition("live-console", MESSAGES).await;
    let console = ConsoleConsumer::start(&scenario, "print.offset=true");
    let offset = |line: &str| {
        line.strip_prefix("Offset:")?
            .split_once('\t')?
            .0
            .parse::<i64>()
            .ok()
    };
    let received = async || console.output().lines().filter_map(offset).collect();
    assert_live_traffic_flows(&scenario, received).await;
}
