//! A sent message that no consumer received is open again, whether the replay learns that while it
//! runs or afterward.

use super::helpers::{replay_spec, until_reason};
use crate::support::{Kafka, KafkaOptions, Operator, Scenario, accept, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use std::time::Duration;

const MESSAGES: i64 = 5;

/// Starts a replay named `try`, which has sent all messages and waits for a consumer.
async fn waiting_replay(name: &str) -> Scenario {
    let scenario = Scenario::with_one_partition(name, MESSAGES as usize).await;
    scenario
        .create_replay("try", replay_spec(json!({"strategy": "AllAtOnce"})))
        .await;
    until_reason(&scenario, "try", "Settling").await;
    scenario
}

/// Runs a replay named `try` that has timed out for lack of a consumer and is still watched.
async fn timed_out_replay(name: &str) -> Scenario {
    let scenario = Scenario::with_one_partition(name, MESSAGES as usize).await;
    let canary = json!({"stepTimeoutSeconds": 1, "consumerWaitSeconds": 0});
    scenario
        .create_replay(
            "try",
            replay_spec(json!({"strategy": "AllAtOnce", "canary": canary})),
        )
        .await;
    assert_eq!(scenario.until_finished("try").await.0, "NoneSettled");
    scenario
}

/// The offset after the last replayed record.
async fn end_of_replayed(scenario: &Scenario) -> i64 {
    scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await
        .last()
        .expect("a record")
        .offset
        + 1
}

async fn reset_past_replayed(scenario: &Scenario) {
    let offset = end_of_replayed(scenario).await;
    let reset =
        json!({"group": scenario.name, "topic": scenario.name, "partition": 0, "offset": offset});
    scenario.clients.request("alterShareOffsets", reset).await;
}

async fn delete_replayed(scenario: &Scenario) {
    let before = end_of_replayed(scenario).await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": before}),
        )
        .await;
}

/// Waits until `try` reports every message as unconfirmed, and checks that the ledger knew first.
async fn until_unconfirmed(scenario: &Scenario, expected_reason: &str) {
    let is_reported = |status: &DLQReplayStatus| {
        let unconfirmed = status
            .progress
            .as_ref()
            .and_then(|progress| progress.unconfirmed);
        status.completion_time.is_some() && unconfirmed == Some(MESSAGES)
    };
    let status = scenario
        .until_replay("try", "unconfirmed messages", is_reported)
        .await
        .status
        .expect("a status");
    let progress = status.progress.clone().unwrap_or_default();
    let actual = (reason(&status), progress.settled, progress.unsettled);
    assert_eq!(
        actual,
        (expected_reason.to_owned(), 0, Some(0)),
        "{}",
        message(&status)
    );
    assert!(
        message(&status).contains("selection.unconfirmed"),
        "{}",
        message(&status)
    );
    let entries = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let mut keys = entries.iter().flat_map(|entry| &entry.key);
    assert!(keys.any(|key| String::from_utf8_lossy(key).contains("/unconfirmed/")));
}

/// Deletes `try`, and checks that only a selection of unconfirmed messages finds its messages.
async fn assert_open_without_the_replay(scenario: &Scenario) {
    scenario
        .replays()
        .delete("try", &Default::default())
        .await
        .expect("the delete is accepted");
    scenario.create_replay("default", json!({})).await;
    assert_eq!(scenario.until_previewed("default").await.messages, 0);
    scenario
        .create_replay("again", json!({"selection": {"unconfirmed": true}}))
        .await;
    assert_eq!(scenario.until_previewed("again").await.messages, MESSAGES);
}

#[tokio::test]
async fn messages_skipped_by_a_reset_can_be_sent_again() {
    let scenario = waiting_replay("unconfirmed-reset").await;
    reset_past_replayed(&scenario).await;
    until_unconfirmed(&scenario, "Unconfirmed").await;
    assert_open_without_the_replay(&scenario).await;
    scenario.start_consumer(accept()).await;
    scenario.start_replay("again", json!({})).await;
    let (reason, status) = scenario.until_finished("again").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}

#[tokio::test]
async fn reset_after_the_end_is_noticed_even_across_a_restart() {
    let mut scenario = timed_out_replay("unconfirmed-restart").await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    reset_past_replayed(&scenario).await;
    scenario.operator = Operator::start(&scenario.namespace, &[]).await;
    until_unconfirmed(&scenario, "Unconfirmed").await;
    assert_open_without_the_replay(&scenario).await;
}

#[tokio::test]
async fn reset_after_a_cancel_raises_a_warning() {
    let scenario = waiting_replay("unconfirmed-cancel").await;
    scenario.patch_replay("try", json!({"cancel": true})).await;
    scenario.until_finished("try").await;
    reset_past_replayed(&scenario).await;
    until_unconfirmed(&scenario, "Cancelled").await;
    until(
        "the Event",
        || scenario.events("Unconfirmed"),
        |notes| !notes.is_empty(),
    )
    .await;
}

#[tokio::test]
async fn messages_deleted_during_the_run_are_open() {
    let scenario = waiting_replay("unconfirmed-deleted").await;
    delete_replayed(&scenario).await;
    until_unconfirmed(&scenario, "Expired").await;
    // The originals went with the replayed records, so the messages are lost too.
    let counts = || async {
        let backlog = json!(
            scenario
                .dlqs()
                .get(&scenario.name)
                .await
                .expect("the queue")
                .status
        )["backlog"]
            .take();
        ["notReplayed", "unconfirmed", "lost"].map(|field| backlog[field].as_i64())
    };
    crate::support::until("the counts", counts, |counts| {
        *counts == [Some(MESSAGES); 3]
    })
    .await;
    assert_open_without_the_replay(&scenario).await;
}

#[tokio::test]
async fn messages_deleted_after_the_end_are_open() {
    let scenario = timed_out_replay("unconfirmed-late").await;
    delete_replayed(&scenario).await;
    until_unconfirmed(&scenario, "Expired").await;
    assert_open_without_the_replay(&scenario).await;
}

#[tokio::test]
async fn messages_lost_with_their_target_are_unconfirmed() {
    let (running, ended) = tokio::join!(
        waiting_replay("unconfirmed-lost"),
        timed_out_replay("unconfirmed-gone")
    );
    for (scenario, expected_reason) in [(running, "TargetChanged"), (ended, "Unconfirmed")] {
        scenario
            .clients
            .request("deleteTopic", json!({"topic": scenario.name}))
            .await;
        until_unconfirmed(&scenario, expected_reason).await;
    }
}

#[tokio::test]
async fn reset_after_the_replay_was_deleted_is_noticed() {
    let scenario = waiting_replay("unconfirmed-orphan").await;
    scenario
        .replays()
        .delete("try", &Default::default())
        .await
        .expect("the delete is accepted");
    until(
        "the watch to resume",
        || scenario.events("WatchResumed"),
        |notes| !notes.is_empty(),
    )
    .await;
    reset_past_replayed(&scenario).await;
    until(
        "the Event",
        || scenario.events("Unconfirmed"),
        |notes| !notes.is_empty(),
    )
    .await;
    scenario
        .create_replay("again", json!({"selection": {"unconfirmed": true}}))
        .await;
    assert_eq!(scenario.until_previewed("again").await.messages, MESSAGES);
}

#[tokio::test]
async fn copy_in_an_applications_own_topic_may_be_a_return() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    kafka.clients().create_topic("other", 1, json!({})).await;
    let scenario =
        Scenario::with_one_partition_on(kafka, "unconfirmed-copy", MESSAGES as usize).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    until_reason(&scenario, "try", "Settling").await;

    // Asking all these groups what they read takes longer than a similar topic has to respond.
    for number in 0..100 {
        let offsets = json!({"group": format!("other-{number}"), "topic": "other", "partition": 0, "offset": 0});
        scenario.clients.request("alterShareOffsets", offsets).await;
    }
    kafka.proxy.slow_down(Duration::from_millis(60));

    // A share consumer that handles its failures itself copies the first message, and then accepts
    // it.
    let topic = "unconfirmed-copy-errors";
    scenario.clients.create_topic(topic, 1, json!({})).await;
    scenario.clients.produce(topic, 1, 1).await;
    scenario.start_consumer(accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unconfirmed", "{}", message(&status));
    assert!(message(&status).contains(topic), "{}", message(&status));
    assert_eq!(
        status.progress.and_then(|progress| progress.unconfirmed),
        Some(1)
    );
}

#[tokio::test]
async fn reopened_messages_are_unconfirmed_again() {
    let scenario = waiting_replay("unconfirmed-reopened").await;
    reset_past_replayed(&scenario).await;
    until_unconfirmed(&scenario, "Unconfirmed").await;
    scenario
        .create_replay(
            "close",
            json!({"action": "Dismiss", "selection": {"unconfirmed": true}}),
        )
        .await;
    assert_eq!(scenario.until_finished("close").await.0, "Dismissed");
    let undo = json!({"action": "Dismiss", "reopen": true, "selection": {"dismissedBy": "close"}});
    scenario.create_replay("undo", undo).await;
    let (reason, status) = scenario.until_finished("undo").await;
    let reopening = status
        .preview
        .and_then(|preview| preview.reopening)
        .unwrap_or_default();
    assert_eq!(
        (reason.as_str(), reopening.unconfirmed, reopening.closed),
        ("Reopened", MESSAGES, 0)
    );
    assert_open_without_the_replay(&scenario).await;
}
