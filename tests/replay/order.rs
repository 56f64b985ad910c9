//! Several DLQReplays of the same dead letters, when one operator process follows another.

use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Operator, Story, accept, letters, message, reason};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

fn replay() -> Value {
    json!({"action": "Replay", "messagesPerSecond": 1000})
}

#[tokio::test]
async fn a_paused_replay_keeps_its_turn_under_the_next_operator_and_no_message_goes_twice() {
    let name = "order-paused";
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("first", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_sent("first", 2).await;
    story.patch_replay("first", json!({"suspend": true})).await;
    let paused = |status: &DLQReplayStatus| reason(status) == "Suspended";
    let owner = story.until_replay("first", "a pause", paused).await.status.and_then(|status| status.owner);
    story.create_replay("second", replay()).await;
    let waits = |status: &DLQReplayStatus| reason(status) == "WaitingForReplay";
    story.until_replay("second", "that it waits", waits).await;
    story.operator.kill();
    story.operator.ended().await;

    let _next = Operator::start(name, &[]).await;
    let taken_over = |status: &DLQReplayStatus| paused(status) && status.owner != owner;
    story.until_replay("first", "a pause under the next operator", taken_over).await;
    story.patch_replay("first", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (ended, first) = story.finished("first").await;
    assert_eq!(ended, "AllSettled", "{}", message(&first));
    let (ended, second) = story.finished("second").await;
    assert_eq!(ended, "SelectionChanged", "{}", message(&second));
    story.is_told_truly("first", &first).await;
    assert!(story.replayed(name, "second", "read_uncommitted").await.is_empty());
    assert_eq!(first.progress.map(|progress| progress.sent), Some(40));
}

#[tokio::test]
async fn a_replay_that_was_cut_off_is_interrupted_though_another_is_looked_at_first() {
    let name = "order-cut-off";
    let story = Story::with_one_partition(name, 60).await;
    story.start_consumer(accept()).await;
    // Claim, start and intent are transactions of their own; the fourth is the first slice.
    let gate = Gate { api: END_TXN, contains: vec![story.ledger()], nth: 4, side: Side::Request };
    let held = story.kafka.proxy.hold(gate);
    story.create_replay("cut", replay()).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    // Its preview finds out what became of the other's messages, and for that claims the topic.
    story.create_replay("later", replay()).await;
    let _next = Operator::start(name, &[]).await;
    let (ended, cut) = story.finished("cut").await;
    assert_eq!(ended, "Interrupted", "{}", message(&cut));
    let (ended, later) = story.finished("later").await;
    held.release();
    assert_eq!(ended, "AllSettled", "{}", message(&later));
    story.is_told_truly("cut", &cut).await;
    story.is_told_truly("later", &later).await;
    assert_eq!(letters("", &[&cut.sent, &cut.uncertain, &later.sent]).len(), 60, "each message in one of the two");
}
