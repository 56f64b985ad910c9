//! The order of several DLQReplays of the same dead letters across an operator restart.

use super::helpers::{assert_no_duplicates, replay_spec, until_reason};
use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Operator, Story, accept, letters, message, reason};
use redrive::api::DLQReplayStatus;
use serde_json::json;

#[tokio::test]
async fn suspended_replay_keeps_its_turn_after_takeover() {
    let name = "order-paused";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_sent("first", 2).await;
    story.patch_replay("first", json!({"suspend": true})).await;
    let owner = until_reason(&story, "first", "Suspended").await.owner;
    story.create_replay("second", replay_spec(json!({}))).await;
    until_reason(&story, "second", "WaitingForReplay").await;
    story.operator.kill();
    story.operator.ended().await;

    let _next = Operator::start(name, &[]).await;
    let taken_over = |status: &DLQReplayStatus| reason(status) == "Suspended" && status.owner != owner;
    story.until_replay("first", "Suspended under the next operator", taken_over).await;
    story.patch_replay("first", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (outcome, first) = story.finished("first").await;
    assert_eq!(outcome, "AllSettled", "{}", message(&first));
    let (outcome, second) = story.finished("second").await;
    assert_eq!(outcome, "SelectionChanged", "{}", message(&second));
    story.is_told_truly("first", &first).await;
    assert!(story.replayed(name, "second", "read_uncommitted").await.is_empty());
    assert_eq!(first.progress.map(|progress| progress.sent), Some(40));
}

#[tokio::test]
async fn replay_is_interrupted_even_if_another_claims_first() {
    let name = "order-cut-off";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    // The claim, the start and the intent take one transaction each, so the fourth is the first batch.
    let gate = Gate { api: END_TXN, contains: vec![story.ledger()], nth: 4, side: Side::Request };
    let held = story.kafka.proxy.hold(gate);
    story.create_replay("killed", replay_spec(json!({}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    // This replay's preview claims the topic in order to resolve the interrupted replay's in-doubt messages.
    story.create_replay("later", replay_spec(json!({}))).await;
    let _next = Operator::start(name, &[]).await;
    let (outcome, killed) = story.finished("killed").await;
    assert_eq!(outcome, "Interrupted", "{}", message(&killed));
    let (outcome, later) = story.finished("later").await;
    held.release();
    assert_eq!(outcome, "AllSettled", "{}", message(&later));
    story.is_told_truly("killed", &killed).await;
    story.is_told_truly("later", &later).await;
    assert_eq!(letters("", &[&killed.sent, &killed.uncertain, &later.sent]).len(), 60);
    assert_eq!(assert_no_duplicates(&story).await, 60, "each message is in exactly one replay");
}
