//! The next operator finds that the replay, its ShareGroupDLQ or Kafka changed while no operator
//! was running.

use crate::queue::spare_broker;
use crate::replay::helpers::{assert_no_duplicates, send_counts, sent_count, until_reason};
use crate::support::proxy::Side;
use crate::support::{
    Kafka, KafkaOptions, Operator, Scenario, accept, message, reason, reject, until,
};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

#[tokio::test]
async fn next_owner_honors_suspend_and_cancel() {
    let scenario = Scenario::with_dead_letters("takeover-paused", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5}))
        .await;
    scenario.until_sent("slow", 2).await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    let first_owner = until_reason(&scenario, "slow", "Suspended").await.owner;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let second = Operator::start("takeover-paused", &[]).await;
    let taken_over = |status: &DLQReplayStatus| {
        let has_new_owner = status.owner.is_some() && status.owner != first_owner;
        has_new_owner && reason(status) == "Suspended"
    };
    scenario
        .until_replay("slow", "Suspended under the next owner", taken_over)
        .await;
    let before = scenario
        .replayed("takeover-paused", "slow", "read_uncommitted")
        .await
        .len();
    second.kill();
    second.until_exited().await;
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let _third = Operator::start("takeover-paused", &[]).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    scenario.assert_status_matches_kafka("slow", &status).await;
    assert_eq!(
        scenario
            .replayed("takeover-paused", "slow", "read_uncommitted")
            .await
            .len(),
        before
    );
}

#[tokio::test]
async fn settled_messages_stay_settled_after_retention() {
    let name = "takeover-aged";
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(60, json!({"copyRecords": true}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "slow",
            json!({"action": "Replay", "messagesPerSecond": 10, "onInterruption": "Resume", "allow": ["HeadersLost"]}),
        )
        .await;
    scenario.until_sent("slow", 12).await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    // Everything is also settled between two steps, but only a suspended replay is sure to send no
    // further batch.
    until_reason(&scenario, "slow", "Suspended").await;
    // Reads the numbers of sent and settled batches from the ledger.
    let ledger = || async {
        let entries = scenario
            .clients
            .read(&scenario.ledger(), "read_committed")
            .await;
        let entries: Vec<Value> = entries
            .iter()
            .filter_map(|entry| serde_json::from_slice(entry.value.as_ref()?).ok())
            .collect();
        let settled = entries
            .iter()
            .filter_map(|entry| entry["entry"]["settled"]["slices"].as_u64())
            .max();
        (
            entries
                .iter()
                .filter(|entry| entry["kind"] == "outcome")
                .count() as u64,
            settled,
        )
    };
    until(
        "every batch to settle in the ledger",
        ledger,
        |(batches, settled)| *settled == Some(*batches),
    )
    .await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let offsets = scenario
        .clients
        .request("offsets", json!({"topic": name}))
        .await;
    for partition in 0..2 {
        let end = &offsets[partition.to_string()]["end"];
        scenario
            .clients
            .request(
                "deleteRecords",
                json!({"topic": name, "partition": partition, "before": end}),
            )
            .await;
    }
    let _second = Operator::start(name, &[]).await;
    scenario
        .patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.sent, progress.settled, progress.expired),
        (60, 60, 0)
    );
}

/// Starts a resumable replay named `slow` and kills the operator after its first few messages.
async fn kill_mid_run(scenario: &Scenario) {
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "slow",
            json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"}),
        )
        .await;
    scenario.until_sent("slow", 2).await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
}

/// The group's dead-letter topic is unset while no operator runs. The next operator restores it
/// before it reconciles the replay.
#[tokio::test]
async fn failures_with_dead_lettering_off_do_not_settle() {
    let name = "takeover-dropped";
    let scenario = Scenario::with_dead_letters(name, 20).await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 6});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "canary": canary, "messagesPerSecond": 1000, "onInterruption": "Resume"});
    scenario.create_replay("all", spec).await;
    scenario.until_sent("all", 20).await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let unset =
        json!({"resource": "GROUP", "name": name, "delete": ["errors.deadletterqueue.topic.name"]});
    scenario.clients.request("alterConfigs", unset).await;
    scenario.clients.change_rules(name, reject()).await;
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": name}))
    };
    let is_caught_up = |offsets: &Value| {
        offsets.as_array().is_some_and(|partitions| {
            !partitions.is_empty() && partitions.iter().all(|partition| partition["lag"] == 0)
        })
    };
    until("every message to be rejected", offsets, is_caught_up).await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("DeadLettersDropped"),
        "{}",
        message(&status)
    );
    assert_eq!(
        status
            .progress
            .map(|progress| (progress.sent, progress.settled)),
        Some((20, 0))
    );
    assert_eq!(
        scenario.dead_letters().await.len(),
        20,
        "no message returned"
    );
}

#[tokio::test]
async fn queue_recreated_for_another_group_ends_replay() {
    let name = "takeover-other";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    kill_mid_run(&scenario).await;
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("the delete is accepted");
    let gone = || async {
        scenario
            .dlqs()
            .get_opt(name)
            .await
            .expect("a response")
            .is_none()
    };
    until("the ShareGroupDLQ to be deleted", gone, |gone| *gone).await;
    scenario
        .apply_dlq(json!({"groupId": "takeover-other-group", "topic": {"name": scenario.dead_letter_topic()}}))
        .await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
}

#[tokio::test]
async fn replay_waits_while_queue_points_at_another_cluster() {
    let name = "takeover-elsewhere";
    let other = spare_broker().await;
    let scenario = Scenario::with_dead_letters(name, 20).await;
    kill_mid_run(&scenario).await;
    scenario
        .apply_dlq(json!({"kafka": {"bootstrapServers": other.direct()}}))
        .await;
    let _second = Operator::start(name, &[]).await;
    let is_reported =
        |status: &DLQReplayStatus| message(status).contains("points at Kafka cluster");
    let waiting = scenario
        .until_replay("slow", "the cluster mismatch to be reported", is_reported)
        .await;
    assert_eq!(
        waiting.status.and_then(|status| status.completion_time),
        None,
        "the replay has not finished"
    );
    scenario.apply_dlq(json!({})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.sent + progress.uncertain, progress.remaining),
        (20, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("slow", &status).await;
}

#[tokio::test]
async fn cancel_works_without_kafka_credentials() {
    let name = "takeover-unconnected";
    let scenario = Scenario::with_dead_letters(name, 20).await;
    kill_mid_run(&scenario).await;
    scenario
        .apply_dlq(
            json!({"kafka": {"sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": "gone"}}}}),
        )
        .await;
    let _second = Operator::start(name, &[]).await;
    until_reason(&scenario, "slow", "WaitingForDLQ").await;
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    scenario.apply_dlq(json!({})).await;
    let is_resolved = |status: &DLQReplayStatus| status.sent_truncated.is_some();
    scenario
        .until_replay("slow", "the list of sent messages", is_resolved)
        .await;
}

#[tokio::test]
async fn deleted_queue_ends_replay() {
    let name = "takeover-gone";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    kill_mid_run(&scenario).await;
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("the delete is accepted");
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "DLQGone", "{}", message(&status));
    assert!(
        status
            .steps
            .last()
            .is_some_and(|step| step.verdict.is_some()),
        "{:?}",
        status.steps
    );
}

#[tokio::test]
async fn next_owner_resolves_doubt_left_by_a_cancel() {
    let name = "takeover-doubt";
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_one_partition_on(kafka, name, 40).await;
    scenario.start_consumer(accept()).await;
    let held = kafka
        .proxy
        .hold(scenario.batch_gate("slow", 1, Side::Request));
    scenario
        .create_replay("slow", json!({"action": "Replay"}))
        .await;
    held.reached().await;
    kafka.proxy.freeze();
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(
        (reason.as_str(), status.in_doubt.is_empty()),
        ("Cancelled", false),
        "{}",
        message(&status)
    );
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    kafka.proxy.thaw();
    held.release();
    let _second = Operator::start(name, &[]).await;
    let replay = scenario
        .until_replay("slow", "no messages in doubt", |status| {
            status.in_doubt.is_empty()
        })
        .await;
    let status = replay.status.expect("a status");
    assert_eq!(
        crate::support::reason(&status),
        "Cancelled",
        "{}",
        message(&status)
    );
    // The batch has arrived before the next owner looked for it.
    assert_eq!(send_counts(&status), (1, 0, 39), "{}", message(&status));
    scenario.assert_status_matches_kafka("slow", &status).await;
}

#[tokio::test]
async fn cancel_works_when_next_owner_cannot_reach_kafka() {
    let name = "takeover-silent";
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, name, 40).await;
    kill_mid_run(&scenario).await;
    kafka.proxy.freeze();
    let second = Operator::start(name, &[]).await;
    until(
        "the second operator to lead",
        || second.is_leader(),
        |leads| *leads,
    )
    .await;
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    kafka.proxy.thaw();
    let is_resolved =
        |status: &DLQReplayStatus| status.sent_truncated.is_some() && status.in_doubt.is_empty();
    let replay = scenario
        .until_replay("slow", "the list of sent messages", is_resolved)
        .await;
    let cancelled = replay.status.expect("a status");
    scenario
        .assert_status_matches_kafka("slow", &cancelled)
        .await;
    scenario
        .create_replay(
            "rest",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let (sent, uncertain, _) = send_counts(&cancelled);
    assert_eq!(sent_count(&status), 40 - sent - uncertain);
    scenario.assert_status_matches_kafka("rest", &status).await;
    assert_no_duplicates(&scenario).await;
}
