//! A queue of either kind remembers that dead letters were lost, or may have been.

use super::KafkaAdmin;
use super::uncounted::assert_reported;
use crate::compat::dashboard::Dashboard;
use crate::compat::queue::{Queue, order};
use crate::plugin::user::{User, assert_contains};
use crate::replay::failover::three_brokers;
use crate::support::{Kafka, KafkaOptions, Operator, accept_except, until};
use redrive::api::QueueKind::{ConsumerGroupDLQ, ShareGroupDLQ};
use serde_json::{Value, json};

async fn recording(queue: &Queue) -> Value {
    queue.object().await["status"]["recording"].take()
}

/// Waits until the queue's only gap has ended, and returns it.
async fn until_gap(queue: &Queue) -> Value {
    let has_ended = |recording: &Value| recording["gaps"][0]["until"].is_string();
    let mut recording = until("a gap", || recording(queue), has_ended).await;
    assert_eq!(recording["gaps"][1], Value::Null, "{recording}");
    recording["gaps"][0].take()
}

async fn stop(operator: &Operator) {
    operator.terminate();
    operator.until_exited().await;
}

/// Replays the open messages, and returns the keys of all records that replays have sent.
async fn replay(queue: &Queue, name: &str) -> Vec<String> {
    queue.create_replay(name, json!({"action": "Replay"})).await;
    assert_eq!(queue.scenario.until_finished(name).await.0, "AllSettled");
    let mut records = queue.source_records().await;
    records.retain(|record| {
        record
            .headers
            .iter()
            .any(|(name, _)| name == b"redrive.origin")
    });
    let keys = records.into_iter().filter_map(|record| record.key);
    keys.map(|key| String::from_utf8(key).expect("a text key"))
        .collect()
}

#[tokio::test]
async fn deleted_topic_is_remembered_across_restarts() {
    for (name, kind) in [
        ("gap-share", ShareGroupDLQ),
        ("gap-group", ConsumerGroupDLQ),
    ] {
        let queue = Queue::start(name, kind).await;
        queue.fill(17, 0).await;
        assert_eq!(recording(&queue).await["gaps"], Value::Null);

        stop(&queue.scenario.operator).await;
        let (clients, topic) = (&queue.scenario.clients, queue.scenario.dead_letter_topic());
        clients
            .request("deleteTopic", json!({"topic": topic}))
            .await;
        until("the deletion", || clients.topic(&topic), Option::is_none).await;
        if kind == ConsumerGroupDLQ {
            clients.create_topic(&topic, 1, json!({})).await;
        }
        let operator = Operator::start(name, &[]).await;
        let gap = until_gap(&queue).await;
        assert_eq!(
            (&gap["cause"], &gap["messages"]),
            (&json!("TopicDeleted"), &json!(17))
        );
        queue.until_backlog("notReplayed", 0).await;

        stop(&operator).await;
        let operator = Operator::start(name, &[]).await;
        assert_reported(
            &queue,
            &operator,
            "17 messages that Kafka lost",
            "redrive_missing_messages",
        )
        .await;
        assert_eq!(until_gap(&queue).await, gap);
        queue
            .until_condition("Degraded", "DeadLettersMissing")
            .await;

        let user = User::in_namespace(name).await;
        let period = ["from", "until"].map(|field| gap[field].as_str().expect("a time"));
        for command in [format!("show {name}"), "queues".into(), "find chf".into()] {
            let output = user.run(&command, 0).await;
            assert_contains(&output, &period);
            assert_contains(&output, &["the dead-letter topic was deleted"]);
        }
        let found = ["the search was incomplete", "has recorded failures since"];
        user.expect_output("find chf", 0, &found).await;
        let dashboard = Dashboard::local(name).await;
        let path = format!("/find/results?namespace={name}&contains=chf");
        let page = dashboard.page(&path).await;
        assert_contains(&page, &found);
        assert_contains(&page, &period);
    }
}

/// The share group's operator watches it happen. The other one finds a log that ends where it did.
#[tokio::test]
async fn dead_letters_at_truncated_offsets_are_open() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let share = Queue::start_on(kafka, "cut-share", ShareGroupDLQ).await;
    let group = Queue::start_on(kafka, "cut-group", ConsumerGroupDLQ).await;
    let keys = |ids: &[usize]| Vec::from_iter(ids.iter().map(|id| format!("k{id}")));
    let prepare = async |queue: &Queue| {
        queue.fill(5, 0).await;
        assert_eq!(replay(queue, "first").await, keys(&[0, 1, 2, 3, 4]));
        queue.until_backlog("notReplayed", 0).await;
    };
    tokio::join!(prepare(&share), prepare(&group));

    stop(&group.scenario.operator).await;
    kafka.kill(0);
    for queue in [&share, &group] {
        kafka.truncate_log(&queue.scenario.dead_letter_topic());
    }
    kafka.restart(0).await;

    let clients = &share.scenario.clients;
    clients
        .change_rules("cut-share", accept_except("10-14", "REJECT"))
        .await;
    let records: Vec<_> = (10..15).map(|id| order(id, "chf")).collect();
    for name in ["cut-share", "cut-group"] {
        clients
            .request("produce", json!({"topic": name, "records": records}))
            .await;
    }
    group.until_committed().await;
    group.dead_letter(&group.source_records().await[10..]).await;
    let _operator = Operator::start("cut-group", &[]).await;

    let recover = async |queue: &Queue| {
        queue.until_backlog("notReplayed", 5).await;
        let offsets = queue.scenario.dead_letters().await;
        assert_eq!(
            Vec::from_iter(offsets.iter().map(|record| record.offset)),
            [0, 1, 2, 3, 4]
        );
        assert_eq!(until_gap(queue).await["cause"], "Truncated");
        assert_eq!(
            replay(queue, "second").await,
            keys(&[0, 1, 2, 3, 4, 10, 11, 12, 13, 14])
        );
        queue.until_backlog("notReplayed", 0).await;
    };
    tokio::join!(recover(&share), recover(&group));
    let processed = async || clients.accepted("cut-share").await.len();
    until("each message to be processed once", processed, |count| {
        *count == 10
    })
    .await;
}

#[tokio::test]
async fn broker_failure_is_a_gap_only_without_another_replica() {
    let (kafka, _guard) = three_brokers().await;
    let configs =
        json!({"errors.deadletterqueue.group.enable": "true", "min.insync.replicas": "1"});
    let start = async |name: &str, replicas: Value| {
        let topic =
            json!({"topic": format!("dlq.{name}"), "replicas": [replicas], "configs": configs});
        kafka.clients().request("createTopic", topic).await;
        let queue = Queue::start_on(kafka, name, ShareGroupDLQ).await;
        queue.fill(2, 0).await;
        queue
    };
    let (alone, replicated) = tokio::join!(
        start("gap-alone", json!([3])),
        start("gap-replicated", json!([3, 1, 2]))
    );
    let epoch = |recording: &Value| recording["ends"][0]["leaderEpoch"].as_i64();
    let first_epoch = epoch(&recording(&replicated).await);

    kafka.kill(2);
    alone
        .until_condition("Degraded", "may be missing, because a partition")
        .await;
    kafka.restart(2).await;
    assert_eq!(until_gap(&alone).await["cause"], "NoLeader");

    let has_new_leader = |recording: &Value| epoch(recording) > first_epoch;
    let elected = until("the election", || recording(&replicated), has_new_leader).await;
    assert_eq!(elected["gaps"], Value::Null);
}
