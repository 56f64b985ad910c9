//! Kafka's quotas make everything slower, and nothing else.

use super::helpers::{Topic, collect};
use crate::support::{Kafka, Options, Story, accept, base64, java, message, reason};
use redrive::api::DLQReplayStatus;
use redrive::kafka::admin::{Admin, NewTopic};
use redrive::kafka::reader::{Order, Reader};
use redrive::kafka::sender::{Outgoing, Sender};
use redrive::kafka::settings::Settings;
use redrive::kafka::{Isolation, TopicPartition};
use serde_json::json;
use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

/// Sets a quota with Kafka's own tool. The settings of the client that has it.
async fn limit(kafka: &Kafka, client: &str, quota: &str) -> Settings {
    let mut tool = tokio::process::Command::from(java());
    tool.args([
        "-XX:TieredStopAtLevel=1",
        "org.apache.kafka.tools.ConfigCommand",
        "--bootstrap-server",
        &kafka.direct(),
    ]);
    tool.args(["--alter", "--entity-type", "clients", "--entity-name", client, "--add-config", quota]);
    let done = tool.output().await.expect("java starts");
    assert!(done.status.success(), "{done:?}");
    Settings { client_id: client.into(), ..kafka.settings() }
}

/// Dead letters of 100 KB, and a consumer that takes them now. On a broker of its own: all operators have the same client id.
async fn large_dead_letters(name: &str, count: usize) -> Story {
    let story = Story::begin_on(Kafka::own(Options::default()).await, name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let value = base64(&"v".repeat(100_000));
    let records: Vec<_> = (0..count).map(|n| json!({"value": value, "partition": n % 2})).collect();
    story.clients.ask("produce", json!({"topic": name, "records": records})).await;
    story.reject_until(count).await;
    story.start_consumer(accept()).await;
    story
}

/// Follows the replay to its end: it names the quota, and all arrives once.
async fn is_only_slower(story: &Story, count: i64, quota: &str) {
    let was_told = Cell::new(false);
    let is_over = |status: &DLQReplayStatus| {
        let told = message(status);
        was_told.set(was_told.get() || (told.contains("throttled by a quota") && told.contains(quota)));
        // Before that, a busy machine may well be silent for some seconds.
        assert!(!was_told.get() || reason(status) != "KafkaUnreachable", "{told}");
        status.completion_time.is_some()
    };
    story.until_replay_within(Duration::from_secs(300), "try", "its end", is_over).await;
    all_arrives_once(story, count).await;
    assert!(was_told.get(), "the state never named {quota}");
}

async fn all_arrives_once(story: &Story, count: i64) {
    let (reason, status) = story.finished("try").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((reason.as_str(), progress.sent, progress.uncertain), ("AllSettled", count, 0), "{}", message(&status));
    story.is_told_truly("try", &status).await;
}

async fn limit_in_mid_run(story: &Story, quota: &str) {
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("try", 1).await;
    story.patch_replay("try", json!({"suspend": true})).await;
    limit(story.kafka, "redrive", quota).await;
    story.patch_replay("try", json!({"suspend": false, "messagesPerSecond": 100})).await;
}

#[tokio::test]
async fn under_a_producer_quota_a_replay_is_slower_and_sends_all() {
    let story = large_dead_letters("quota-writing", 70).await;
    limit(story.kafka, "redrive", "producer_byte_rate=200000").await;
    story
        .create_replay("try", json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000}))
        .await;
    is_only_slower(&story, 70, "producer_byte_rate").await;
}

#[tokio::test]
async fn a_consumer_quota_that_comes_in_the_middle_of_a_replay_only_slows_it_down() {
    let story = large_dead_letters("quota-reading", 60).await;
    limit_in_mid_run(&story, "consumer_byte_rate=250000").await;
    is_only_slower(&story, 60, "consumer_byte_rate").await;
}

/// What such a quota lets through depends on the machine. So it is one that every machine exceeds, and is raised in the end.
#[tokio::test]
async fn a_replay_names_a_request_quota_and_ends_well_once_that_is_raised() {
    let story = large_dead_letters("quota-asking", 30).await;
    limit_in_mid_run(&story, "request_percentage=0.001").await;
    story.until_replay("try", "the quota", |status| message(status).contains("request_percentage")).await;
    limit(story.kafka, "redrive", "request_percentage=1000").await;
    all_arrives_once(&story, 30).await;
}

fn records(topic: &Topic, count: usize, bytes: usize) -> Vec<Outgoing> {
    let to = Arc::new(TopicPartition::new(&topic.name, 0));
    vec![Outgoing::new(to, None, Some(vec![b'v'; bytes].into())); count]
}

#[tokio::test]
async fn a_throttle_time_longer_than_a_transaction_cuts_the_slice_short_and_loses_nothing() {
    let kafka = Kafka::shared().await;
    let topic = Topic::create(&kafka.settings(), "quota-cut", 1, &[]).await;
    let settings = limit(kafka, "quota-cut", "producer_byte_rate=5000").await;
    let sender = Sender::own_for(&settings, &topic.name, 1 << 20).await.expect("a sender");
    let closing = records(&topic, 1, 7);
    let (_, sent, closed) = sender.transact(records(&topic, 3, 500_000), |_| closing).await.expect("a commit");
    assert_eq!((sent.len(), sent[0].place, closed.len()), (1, 0, 1));
    assert!(settings.heard.throttles.writing.remaining() > redrive::kafka::sender::TRANSACTION_TIMEOUT);
    let found = topic.read_all(0, Isolation::ReadCommitted).await;
    assert_eq!(found.iter().map(|record| record.size()).collect::<Vec<_>>(), [500_000, 7]);
}

#[tokio::test]
async fn a_reader_outlasts_throttle_times_longer_than_its_patience() {
    let kafka = Kafka::shared().await;
    let topic = Topic::create(&kafka.settings(), "quota-read", 1, &[]).await;
    let sender = Sender::own(&topic.settings, &topic.name).await.expect("a sender");
    sender.transact(records(&topic, 8, 100_000), |_| vec![]).await.expect("a commit");
    let settings = limit(kafka, "quota-read", "consumer_byte_rate=50000").await;
    let (spans, patience) = (topic.span(0, 0, 8), Duration::from_secs(5));
    let reader =
        Reader::open_patiently(&settings, &topic.name, spans, Isolation::ReadCommitted, Order::ByPartition, patience);
    assert_eq!(collect(reader).await.expect("the records").len(), 8);
}

#[tokio::test]
async fn calls_that_a_request_quota_holds_back_beyond_their_time_are_answered() {
    let admin = Admin::connect(&limit(Kafka::shared().await, "quota-ask", "request_percentage=0.0001").await);
    let names = ["quota-ask".to_owned()].into();
    // Each mutes the connection for a second, and a call has ten.
    for answer in futures::future::join_all((0..14).map(|_| admin.topics(&names))).await {
        answer.expect("an answer");
    }
    assert!(admin.is_throttled());
}

#[tokio::test]
async fn a_quota_on_new_partitions_is_named_and_holds_up_no_other_call() {
    let admin = Admin::connect(&limit(Kafka::shared().await, "quota-make", "controller_mutation_rate=0.01").await);
    let create = async |name: &str| {
        let new = NewTopic { name: name.into(), partitions: Some(3), replication_factor: None, configs: [].into() };
        admin.create_topics(&[(name.to_owned(), new)].into()).await.remove(name).expect("an outcome")
    };
    create("quota-make-first").await.expect("the first may overdraw");
    let error = create("quota-make-second").await.expect_err("the quota is used up");
    assert!(error.to_string().contains("controller_mutation_rate") && !error.is_unreachable(), "{error}");
    admin.cluster().await.expect("an answer");
}
