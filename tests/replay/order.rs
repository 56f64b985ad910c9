//! The order of several DLQReplays of the same dead letters across an operator restart.

use super::helpers::{assert_no_duplicates, replay_spec, until_reason};
use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Operator, Scenario, accept, dead_letter_headers, message, reason};
use redrive::api::DLQReplayStatus;
use serde_json::json;

#[tokio::test]
async fn suspended_replay_keeps_its_turn_after_takeover() {
    let name = "order-paused";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("first", json!({"action": "Replay", "messagesPerSecond": 5}))
        .await;
    scenario.until_sent("first", 2).await;
    scenario
        .patch_replay("first", json!({"suspend": true}))
        .await;
    let owner = until_reason(&scenario, "first", "Suspended").await.owner;
    scenario
        .create_replay("second", replay_spec(json!({})))
        .await;
    until_reason(&scenario, "second", "WaitingForReplay").await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;

    let _next = Operator::start(name, &[]).await;
    let taken_over =
        |status: &DLQReplayStatus| reason(status) == "Suspended" && status.owner != owner;
    scenario
        .until_replay("first", "Suspended under the next operator", taken_over)
        .await;
    scenario
        .patch_replay(
            "first",
            json!({"suspend": false, "messagesPerSecond": 1000}),
        )
        .await;
    let (outcome, first) = scenario.until_finished("first").await;
    assert_eq!(outcome, "AllSettled", "{}", message(&first));
    let (outcome, second) = scenario.until_finished("second").await;
    assert_eq!(outcome, "SelectionChanged", "{}", message(&second));
    scenario.assert_status_matches_kafka("first", &first).await;
    assert!(
        scenario
            .replayed(name, "second", "read_uncommitted")
            .await
            .is_empty()
    );
    assert_eq!(first.progress.map(|progress| progress.sent), Some(40));
}

#[tokio::test]
async fn replay_is_interrupted_even_if_another_claims_first() {
    let name = "order-cut-off";
    let scenario = Scenario::with_one_partition(name, 60).await;
    scenario.start_consumer(accept()).await;
    // The claim, the start and the intent take one transaction each, so the fourth is the first
    // outcome.
    let gate = Gate {
        api: END_TXN,
        contains: vec![scenario.ledger()],
        nth: 4,
        side: Side::Request,
    };
    let held = scenario.kafka.proxy.hold(gate);
    scenario
        .create_replay("killed", replay_spec(json!({})))
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    // This replay's preview claims the topic in order to resolve the interrupted replay's in-doubt
    // messages.
    scenario
        .create_replay("later", replay_spec(json!({})))
        .await;
    let _next = Operator::start(name, &[]).await;
    let (outcome, killed) = scenario.until_finished("killed").await;
    assert_eq!(outcome, "Interrupted", "{}", message(&killed));
    let (outcome, later) = scenario.until_finished("later").await;
    held.release();
    assert_eq!(outcome, "AllSettled", "{}", message(&later));
    scenario
        .assert_status_matches_kafka("killed", &killed)
        .await;
    scenario.assert_status_matches_kafka("later", &later).await;
    assert_eq!(
        dead_letter_headers("", &[&killed.sent, &killed.uncertain, &later.sent]).len(),
        60
    );
    assert_eq!(
        assert_no_duplicates(&scenario).await,
        60,
        "each message is in exactly one replay"
    );
}
