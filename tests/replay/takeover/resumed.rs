//! The next operator continues a replay after a graceful shutdown, or after a crash with
//! `onInterruption: Resume`.

use crate::replay::helpers::{gate, replay_spec, send_counts, sent_count, until_received};
use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Operator, Scenario, accept, base64, message, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

/// Kills the operator at `trigger` and checks that the next one finishes a replay with
/// `onInterruption: Resume`.
async fn resume_after_kill_at(
    name: &str,
    trigger: impl FnOnce(&Scenario) -> Gate,
    spec: Value,
) -> DLQReplayStatus {
    let scenario = Scenario::with_one_partition(name, 60).await;
    scenario.start_consumer(accept()).await;
    let held = scenario.kafka.proxy.hold(trigger(&scenario));
    scenario.create_replay("resumed", spec).await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("resumed").await;
    // A batch that was held on its way to the target arrives only now.
    held.release();
    until_received(&scenario, "resumed", 60).await;
    let progress = status.progress.clone().unwrap_or_default();
    let expected = if progress.uncertain > 0 {
        "Unsettled"
    } else {
        "AllSettled"
    };
    assert_eq!(reason, expected, "{}", message(&status));
    assert_eq!(
        (
            progress.sent + progress.uncertain,
            progress.settled,
            progress.remaining
        ),
        (60, progress.sent, 0),
        "{}",
        message(&status)
    );
    scenario
        .assert_status_matches_kafka("resumed", &status)
        .await;
    status
}

fn resume_spec() -> Value {
    replay_spec(json!({"onInterruption": "Resume"}))
}

#[tokio::test]
async fn resume_does_not_resend_uncertain_messages() {
    let trigger = |scenario: &Scenario| scenario.second_step_gate("resumed", Side::Request);
    let status = resume_after_kill_at("takeover-resumed", trigger, resume_spec()).await;
    assert_eq!(send_counts(&status), (40, 20, 0));
}

#[tokio::test]
async fn batch_that_was_written_before_the_crash_settles() {
    let trigger = |scenario: &Scenario| scenario.second_step_gate("resumed", Side::Response);
    let status = resume_after_kill_at("takeover-written", trigger, resume_spec()).await;
    assert_eq!(send_counts(&status), (60, 0, 0));
}

#[tokio::test]
async fn resume_leaves_out_later_messages_with_an_uncertain_key() {
    let name = "takeover-keys";
    let scenario = Scenario::with_one_partition(name, 0).await;
    let records = [
        ("a", "order a"),
        ("b", "order b"),
        ("a", "cancel a"),
        ("c", "order c"),
    ]
    .map(|(key, value)| json!({"key": base64(key), "value": base64(value)}));
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(4).await;
    scenario.start_consumer(accept()).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.batch_gate("resumed", 1, Side::Request));
    // At this rate, a batch has two messages.
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 4, "onInterruption": "Resume",
    });
    scenario.create_replay("resumed", spec).await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    held.discard();

    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("resumed").await;
    let skipped = status.progress.as_ref().map(|progress| progress.skipped);
    assert_eq!(
        (reason.as_str(), send_counts(&status), skipped),
        ("Unsettled", (1, 2, 0), Some(1)),
        "{}",
        message(&status)
    );
    assert_eq!(scenario.clients.accepted(name).await, ["order c"]);
    scenario
        .assert_status_matches_kafka("resumed", &status)
        .await;
}

#[tokio::test]
async fn resume_continues_after_lost_commit_response() {
    // The transactions are claim, start, intent, outcome and intent, so the sixth is the second
    // outcome.
    let trigger = |scenario: &Scenario| gate(END_TXN, 6, Side::Response, &[&scenario.ledger()]);
    let status = resume_after_kill_at("takeover-answer", trigger, resume_spec()).await;
    assert!(status.uncertain.is_empty());
}

#[tokio::test]
async fn all_at_once_resumes_in_the_same_step() {
    let trigger = |scenario: &Scenario| scenario.batch_gate("resumed", 2, Side::Request);
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 40, "onInterruption": "Resume",
    });
    let status = resume_after_kill_at("takeover-once", trigger, spec).await;
    assert_eq!(send_counts(&status), (40, 20, 0));
    assert_eq!(status.steps.len(), 1, "{:?}", status.steps);
}

#[tokio::test]
async fn graceful_shutdown_hands_over_without_interruption() {
    let scenario = Scenario::with_dead_letters("takeover-graceful", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "resumed",
            json!({"action": "Replay", "messagesPerSecond": 10}),
        )
        .await;
    scenario.until_sent("resumed", 10).await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let _second = Operator::start("takeover-graceful", &[]).await;
    scenario
        .patch_replay("resumed", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("resumed").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(send_counts(&status), (60, 0, 0));
    scenario
        .assert_status_matches_kafka("resumed", &status)
        .await;
}

#[tokio::test]
async fn graceful_shutdown_finishes_the_batch_in_flight() {
    let name = "replay-graceful";
    let scenario = Scenario::with_one_partition(name, 60).await;
    scenario.start_consumer(accept()).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.second_step_gate("resumed", Side::Response));
    scenario
        .create_replay("resumed", replay_spec(json!({})))
        .await;
    held.reached().await;
    scenario.operator.terminate();
    held.release();
    scenario.operator.until_exited().await;
    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let last = ledger
        .last()
        .and_then(|entry| entry.key.clone())
        .map(|key| String::from_utf8_lossy(&key).into_owned());
    assert!(
        last.as_ref().is_some_and(|key| key.contains("/release/")),
        "{last:?}"
    );
    assert_eq!(
        scenario
            .replayed(name, "resumed", "read_committed")
            .await
            .len(),
        30,
        "the batch in flight is sent, and no other"
    );
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("resumed").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("AllSettled", 60),
        "{}",
        message(&status)
    );
    assert_eq!(
        status.progress.as_ref().map(|progress| progress.uncertain),
        Some(0)
    );
    scenario
        .assert_status_matches_kafka("resumed", &status)
        .await;
}

#[tokio::test]
async fn owner_continues_after_regaining_its_lease() {
    let name = "takeover-same";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("on", json!({"action": "Replay", "messagesPerSecond": 1}))
        .await;
    scenario.until_sent("on", 2).await;
    scenario.operator.api.freeze();
    until(
        "the operator to step down",
        || scenario.operator.is_leader(),
        |leads| !leads,
    )
    .await;
    scenario.operator.api.thaw();
    scenario
        .patch_replay("on", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("on").await;
    let progress = status.progress.clone().unwrap_or_default();
    // Only the batch that was in flight when the lease was lost can be uncertain.
    assert!(
        ["AllSettled", "Unsettled"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
    assert_eq!(
        (progress.sent + progress.uncertain, progress.remaining),
        (40, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("on", &status).await;
}

#[tokio::test]
async fn next_owner_keeps_target_of_a_deleted_preview() {
    let (name, target) = ("takeover-quoted", "takeover-quoted-scratch");
    let scenario = Scenario::with_dead_letters(name, 20).await;
    scenario.clients.create_topic(target, 1, json!({})).await;
    scenario
        .create_replay(
            "previewed",
            json!({"strategy": "AllAtOnce", "target": {"topic": target}}),
        )
        .await;
    let token = scenario.until_previewed("previewed").await.token;
    let spec = json!({
        "action": "Replay", "previewToken": token, "strategy": "AllAtOnce", "messagesPerSecond": 5, "onInterruption": "Resume",
    });
    scenario.create_replay("quoting", spec).await;
    scenario.until_sent("quoting", 2).await;
    scenario
        .replays()
        .delete("previewed", &Default::default())
        .await
        .expect("the delete is accepted");
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let _second = Operator::start(name, &[]).await;
    scenario
        .patch_replay("quoting", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("quoting").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.sent + progress.uncertain, progress.remaining),
        (20, 0),
        "{reason}: {}",
        message(&status)
    );
    assert!(
        scenario
            .replayed(name, "quoting", "read_uncommitted")
            .await
            .is_empty(),
        "nothing goes to the source"
    );
    assert_eq!(
        scenario
            .replayed(target, "quoting", "read_committed")
            .await
            .len() as i64,
        progress.sent
    );
}
