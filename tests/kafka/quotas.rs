//! Kafka quotas slow Redrive down but cause no failures.

use super::helpers::{TestTopic, collect};
use crate::support::{
    Filler, Kafka, KafkaOptions, Scenario, WAIT_TIMEOUT, accept, base64, java, message, reason,
};
use redrive::api::DLQReplayStatus;
use redrive::kafka::admin::{Admin, NewTopic};
use redrive::kafka::connection::Deadline;
use redrive::kafka::reader::{Order, Reader};
use redrive::kafka::sender::{
    IdempotentProducer, OutgoingRecord, Permit, TRANSACTION_TIMEOUT, TransactionalProducer,
};
use redrive::kafka::settings::Settings;
use redrive::kafka::{Isolation, TopicPartition};
use serde_json::json;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// Sets a client quota with Kafka's own tool, and returns the settings for that client.
async fn set_quota(kafka: &Kafka, client: &str, quota: &str) -> Settings {
    let mut tool = tokio::process::Command::from(java());
    tool.args([
        "-XX:TieredStopAtLevel=1",
        "org.apache.kafka.tools.ConfigCommand",
        "--bootstrap-server",
        &kafka.direct(),
    ]);
    tool.args([
        "--alter",
        "--entity-type",
        "clients",
        "--entity-name",
        client,
        "--add-config",
        quota,
    ]);
    let output = tool.output().await.expect("java starts");
    assert!(output.status.success(), "{output:?}");
    Settings {
        client_id: client.into(),
        ..kafka.settings()
    }
}

/// Creates 100 KB dead letters and an accepting consumer. The broker is dedicated, because all
/// operators share a client ID.
async fn large_dead_letters(name: &str, count: usize) -> Scenario {
    let scenario = Scenario::start_on(Kafka::dedicated(KafkaOptions::default()).await, name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let value = base64(&"v".repeat(100_000));
    let records: Vec<_> = (0..count)
        .map(|n| json!({"value": value, "partition": n % 2}))
        .collect();
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(count).await;
    scenario.start_consumer(accept()).await;
    scenario
}

/// Waits for the replay to finish, and checks that it reported the quota and delivered everything
/// once.
async fn assert_throttled_but_complete(scenario: &Scenario, count: i64, quota: &str) {
    let was_reported = Cell::new(false);
    let is_finished = |status: &DLQReplayStatus| {
        let message = message(status);
        if message.contains("throttled by a Kafka") && message.contains(quota) {
            was_reported.set(true);
        }
        // Until the quota is detected, a busy machine can make Kafka look unreachable for a few
        // seconds.
        assert!(
            !was_reported.get() || reason(status) != "KafkaUnreachable",
            "{message}"
        );
        status.completion_time.is_some()
    };
    scenario
        .until_replay("try", "the replay to finish", is_finished)
        .await;
    assert_delivered_once(scenario, count).await;
    assert!(was_reported.get(), "the status never named {quota}");
}

async fn assert_delivered_once(scenario: &Scenario, count: i64) {
    let (reason, status) = scenario.until_finished("try").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (reason.as_str(), progress.sent, progress.uncertain),
        ("AllSettled", count, 0),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

async fn set_quota_mid_replay(scenario: &Scenario, quota: &str) {
    scenario
        .create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1}))
        .await;
    scenario.until_sent("try", 1).await;
    scenario.patch_replay("try", json!({"suspend": true})).await;
    set_quota(scenario.kafka, "redrive", quota).await;
    scenario
        .patch_replay("try", json!({"suspend": false, "messagesPerSecond": 100}))
        .await;
}

#[tokio::test]
async fn producer_quota_only_slows_replay() {
    let scenario = large_dead_letters("quota-writing", 70).await;
    set_quota(scenario.kafka, "redrive", "producer_byte_rate=200000").await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000}),
        )
        .await;
    assert_throttled_but_complete(&scenario, 70, "producer_byte_rate").await;
}

#[tokio::test]
async fn consumer_quota_set_mid_replay_only_slows_it() {
    let scenario = large_dead_letters("quota-reading", 60).await;
    set_quota_mid_replay(&scenario, "consumer_byte_rate=250000").await;
    assert_throttled_but_complete(&scenario, 60, "consumer_byte_rate").await;
}

/// Throughput under a request quota depends on the machine, so this sets one that every machine
/// exceeds and then raises it.
#[tokio::test]
async fn replay_reports_request_quota_until_raised() {
    let scenario = large_dead_letters("quota-asking", 30).await;
    set_quota_mid_replay(&scenario, "request_percentage=0.001").await;
    scenario
        .until_replay("try", "the quota", |status| {
            message(status).contains("request_percentage")
        })
        .await;
    set_quota(scenario.kafka, "redrive", "request_percentage=1000").await;
    assert_delivered_once(&scenario, 30).await;
}

fn records(topic: &TestTopic, count: usize, bytes: usize) -> Vec<OutgoingRecord> {
    let to = Arc::new(TopicPartition::new(&topic.name, 0));
    vec![OutgoingRecord::new(to, None, Some(vec![b'v'; bytes].into())); count]
}

#[tokio::test]
async fn long_throttle_shortens_batch_without_loss() {
    let kafka = Kafka::shared().await;
    let topic = TestTopic::create(&kafka.settings(), "quota-cut", 1, &[]).await;
    let settings = set_quota(kafka, "quota-cut", "producer_byte_rate=5000").await;
    let ledger = TransactionalProducer::take_over(&settings, &topic.name)
        .await
        .expect("a transactional producer");
    let producer = IdempotentProducer::start(&settings, [].into(), 1 << 20)
        .await
        .expect("a producer");
    let throttle = || settings.cluster_state.throttles.produce.remaining();
    let until_throttled = || {
        if throttle().is_zero() {
            Permit::All
        } else {
            Permit::Retries
        }
    };

    let mut delivery = producer.deliver(records(&topic, 3, 500_000));
    delivery
        .run(Deadline::within(WAIT_TIMEOUT), until_throttled)
        .await
        .expect("no attempt fails");
    let delivered = delivery.finish();
    let sent = Vec::from_iter(delivered.acknowledged.iter().map(|ack| ack.index));
    assert_eq!((sent, delivered.unclear), (vec![0], vec![]));

    // The batch's outcome must commit although the throttle outlasts a transaction.
    assert!(throttle() > TRANSACTION_TIMEOUT);
    ledger
        .transact(records(&topic, 1, 7))
        .await
        .expect("a commit");
    let read = topic.read_all(0, Isolation::ReadCommitted).await;
    assert_eq!(
        read.iter().map(|record| record.size()).collect::<Vec<_>>(),
        [500_000, 7]
    );
}

#[tokio::test]
async fn reader_timeout_excludes_throttle_time() {
    let kafka = Kafka::shared().await;
    let topic = TestTopic::create(&kafka.settings(), "quota-read", 1, &[]).await;
    Filler::new(kafka.settings())
        .write(records(&topic, 8, 100_000))
        .await;
    let settings = set_quota(kafka, "quota-read", "consumer_byte_rate=50000").await;
    let spans = topic.span(0, 0, 8);
    let timeout = Duration::from_secs(5);
    let reader = Reader::open_with_timeout(
        &settings,
        &topic.name,
        spans,
        Isolation::ReadCommitted,
        Order::ByPartition,
        timeout,
    );
    assert_eq!(collect(reader).await.expect("the records").len(), 8);
}

#[tokio::test]
async fn admin_timeout_excludes_throttle_time() {
    let admin = Admin::connect(
        &set_quota(
            Kafka::shared().await,
            "quota-ask",
            "request_percentage=0.0001",
        )
        .await,
    );
    let names = ["quota-ask".to_owned()].into();
    // Each request mutes the connection for one second, and the call timeout is ten seconds.
    for response in futures::future::join_all((0..14).map(|_| admin.topics(&names))).await {
        response.expect("a response");
    }
    assert!(admin.is_throttled());
}

#[tokio::test]
async fn mutation_quota_is_reported_and_blocks_nothing_else() {
    let admin = Admin::connect(
        &set_quota(
            Kafka::shared().await,
            "quota-make",
            "controller_mutation_rate=0.01",
        )
        .await,
    );
    let create = async |name: &str| {
        let new = NewTopic {
            name: name.into(),
            partitions: Some(3),
            replication_factor: None,
            configs: [].into(),
        };
        admin
            .create_topics(&[(name.to_owned(), new)].into())
            .await
            .remove(name)
            .expect("an outcome")
    };
    create("quota-make-first")
        .await
        .expect("the first request may exceed the quota");
    let error = create("quota-make-second")
        .await
        .expect_err("the quota is used up");
    assert!(
        error.to_string().contains("controller_mutation_rate") && !error.is_unreachable(),
        "{error}"
    );
    admin.cluster().await.expect("a response");
}
