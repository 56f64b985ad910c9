//! Suspending, resuming, cancelling and deleting a replay, and changing its rate.

use super::helpers::{assert_no_duplicates, count_entries, send_counts, sent_count, until_reason};
use crate::support::proxy::{Gate, METADATA, Side};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Scenario, accept, message, reason, until};
use futures::TryStreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{WatchEvent, WatchParams};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use std::pin::pin;

#[tokio::test]
async fn suspend_stops_sending_until_resumed() {
    let scenario = Scenario::with_dead_letters("control-pause", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 2).await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    let paused = until_reason(&scenario, "slow", "Suspended").await;
    let sent = scenario
        .replayed("control-pause", "slow", "read_uncommitted")
        .await
        .len();
    assert!(sent < 60);
    let settled = |status: &DLQReplayStatus| {
        status
            .progress
            .as_ref()
            .is_some_and(|progress| progress.settled == progress.sent)
    };
    scenario
        .until_replay(
            "slow",
            "the sent messages to settle while suspended",
            settled,
        )
        .await;
    assert_eq!(
        scenario
            .replayed("control-pause", "slow", "read_uncommitted")
            .await
            .len(),
        sent,
        "{paused:?}"
    );
    scenario
        .patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("AllSettled", (60, 0, 0)),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("slow", &status).await;
}

#[tokio::test]
async fn cancel_stops_sending() {
    let scenario = Scenario::with_dead_letters("control-cancel", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 2).await;
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    // With a slow broker, the cancel is acknowledged before the outcome of the last batch is known.
    let is_known =
        |status: &DLQReplayStatus| status.in_doubt.is_empty() && status.sent_truncated.is_some();
    scenario
        .until_replay("slow", "the outcome of the last batch", is_known)
        .await;
    let (_, status) = scenario.until_finished("slow").await;
    let sent = scenario
        .replayed("control-cancel", "slow", "read_uncommitted")
        .await
        .len();
    assert!(sent < 60, "the replay must stop early");
    assert_eq!(send_counts(&status), (sent as i64, 0, 60 - sent as i64));
    scenario.assert_status_matches_kafka("slow", &status).await;
    scenario
        .create_replay(
            "rest",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed("control-cancel", "rest", "read_uncommitted")
            .await
            .len(),
        60 - sent
    );
}

#[tokio::test]
async fn suspend_and_cancel_work_while_queue_is_unreadable() {
    let name = "control-heard";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.create_namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 2, operator)
        .await
        .add_dead_letters(60, json!({}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 1}))
        .await;
    scenario.until_sent("slow", 1).await;
    let dlq_path = format!("/sharegroupdlqs/{name}");
    gate.fail_reads(Some((dlq_path.as_str(), 500)));
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    until_reason(&scenario, "slow", "Suspended").await;
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    assert!(
        scenario
            .replayed(name, "slow", "read_uncommitted")
            .await
            .len()
            < 60,
        "the replay must stop early"
    );
}

#[tokio::test]
async fn replays_of_one_group_run_in_sequence() {
    let scenario = Scenario::with_dead_letters("control-queue", 40).await;
    scenario
        .create_replay(
            "first",
            json!({"action": "Replay", "messagesPerSecond": 1, "selection": {"limit": 20}}),
        )
        .await;
    scenario.until_sent("first", 1).await;
    scenario
        .create_replay("second", json!({"action": "Replay"}))
        .await;
    let waiting = until_reason(&scenario, "second", "WaitingForReplay").await;
    assert!(message(&waiting).contains("control-queue/first"));
    scenario.start_consumer(accept()).await;
    scenario
        .patch_replay("first", json!({"messagesPerSecond": 1000}))
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    let (reason, status) = scenario.until_finished("second").await;
    assert!(
        ["SelectionChanged", "AllSettled"].contains(&reason.as_str()),
        "{reason} {}",
        message(&status)
    );
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn deleting_a_running_replay_cancels_it() {
    let scenario = Scenario::with_dead_letters("control-delete", 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 1).await;
    scenario
        .replays()
        .delete("slow", &Default::default())
        .await
        .expect("the delete is accepted");
    assert!(
        scenario
            .replays()
            .get_opt("slow")
            .await
            .expect("a response")
            .is_none(),
        "no finalizer delays the deletion"
    );
    until(
        "the end entry in the ledger",
        || count_entries(&scenario, "end"),
        |count| *count > 0,
    )
    .await;
    let sent = scenario
        .replayed("control-delete", "slow", "read_uncommitted")
        .await
        .len();
    assert!(sent < 40, "the replay must stop early");
}

#[tokio::test]
async fn deleted_suspended_replay_does_not_block_the_next() {
    let scenario = Scenario::with_dead_letters("control-paused", 20).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("first", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("first", 1).await;
    scenario
        .patch_replay("first", json!({"suspend": true}))
        .await;
    until_reason(&scenario, "first", "Suspended").await;
    scenario
        .replays()
        .delete("first", &Default::default())
        .await
        .expect("the delete is accepted");
    scenario
        .create_replay(
            "second",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("second").await;
    assert!(
        ["AllSettled", "SelectionChanged"].contains(&reason.as_str()),
        "{reason} {}",
        message(&status)
    );
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn deleting_the_queue_stops_the_replay() {
    let scenario = Scenario::with_dead_letters("control-gone", 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 1).await;
    scenario
        .dlqs()
        .delete("control-gone", &Default::default())
        .await
        .expect("the delete is accepted");
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    let sent = scenario
        .replayed("control-gone", "slow", "read_uncommitted")
        .await
        .len();
    assert_eq!(
        status.progress.map(|progress| progress.sent),
        Some(sent as i64)
    );
}

#[tokio::test]
async fn suspend_works_while_a_batch_is_in_flight() {
    let scenario = Scenario::with_one_partition("control-stuck", 20).await;
    scenario.start_consumer(accept()).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.batch_gate("slow", 1, Side::Request));
    scenario
        .create_replay("slow", json!({"action": "Replay"}))
        .await;
    held.reached().await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    until_reason(&scenario, "slow", "Suspended").await;
    held.release();
    scenario
        .until_replay("slow", "the batch in flight to be counted", |status| {
            sent_count(status) == 1
        })
        .await;
    scenario
        .patch_replay("slow", json!({"suspend": false}))
        .await;
    assert_eq!(scenario.until_finished("slow").await.0, "AllSettled");
    assert_eq!(assert_no_duplicates(&scenario).await, 20);
}

#[tokio::test]
async fn cancel_during_an_unanswered_batch_leaves_none_uncertain() {
    let scenario = Scenario::with_one_partition("control-unanswered", 20).await;
    scenario.start_consumer(accept()).await;
    // The first request never arrives, so no search could find the batch. Only a retry delivers it.
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.batch_gate("try", 1, Side::Request));
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    held.reached().await;
    scenario.patch_replay("try", json!({"cancel": true})).await;
    let is_known = |status: &DLQReplayStatus| {
        status.completion_time.is_some()
            && status.in_doubt.is_empty()
            && status.sent_truncated.is_some()
    };
    scenario
        .until_replay("try", "the outcome of the batch", is_known)
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("Cancelled", (1, 0, 19)),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn suspend_during_a_slow_poll_is_not_taken_back() {
    let scenario = Scenario::with_one_partition("control-slow-poll", 20).await;
    scenario
        .create_replay("slow", json!({"action": "Replay"}))
        .await;
    until_reason(&scenario, "slow", "Settling").await;
    let held = scenario.kafka.proxy.hold_with_retries(Gate {
        api: METADATA,
        contains: vec![scenario.name.clone()],
        nth: 1,
        side: Side::Request,
    });
    let is_blocked = |status: &DLQReplayStatus| message(status).contains("the group's progress");
    scenario.until_replay("slow", "the stall", is_blocked).await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    until_reason(&scenario, "slow", "Suspended").await;

    let version = scenario.replay("slow").await.metadata.resource_version;
    let (replays, params) = (scenario.replays(), WatchParams::default());
    let changes = replays.watch(&params, &version.expect("a version")).await;
    let mut changes = pin!(changes.expect("a watch"));
    held.release();
    loop {
        let change = changes.try_next().await.expect("a change");
        let WatchEvent::Modified(replay) = change.expect("the run goes on") else {
            continue;
        };
        let status = replay.status.expect("a status");
        assert_eq!(reason(&status), "Suspended", "{}", message(&status));
        // Only a run that has read the request reports its step.
        if message(&status).contains("step 1") {
            break;
        }
    }
}

#[tokio::test]
async fn running_replay_does_not_block_namespace_deletion() {
    let home = "control-home";
    let name = "control-namespace";
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    cluster.create_namespace(home).await;
    cluster.create_namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // The operator keeps its lease in another namespace, because nothing can be created in a
    // terminating one.
    let operator = Operator::start(home, &["--namespaces", name]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 2, operator)
        .await
        .add_dead_letters(40, json!({}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 2).await;
    let namespaces = kube::Api::<Namespace>::all(cluster.client().await);
    namespaces
        .delete(name, &Default::default())
        .await
        .expect("the delete is accepted");
    // Stand in for the namespace controller, which deletes a namespace's objects in any order.
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("the delete is accepted");
    scenario
        .replays()
        .delete("slow", &Default::default())
        .await
        .expect("the delete is accepted");
    let gone = || async {
        namespaces
            .get_opt(name)
            .await
            .expect("a response")
            .is_none()
    };
    until("the namespace to be deleted", gone, |gone| *gone).await;
}
