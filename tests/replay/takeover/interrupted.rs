//! By default, the next operator ends a replay as `Interrupted` and lists exactly what was sent.

use crate::replay::helpers::{gate, replay_spec, sent_count};
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Operator, Story, accept, letters, message, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use std::collections::BTreeSet;

/// When the proxy releases the killed operator's held request or response.
#[derive(PartialEq)]
enum Release {
    /// After the kill, but before another operator takes over.
    BeforeTakeover,
    /// After the next operator has resolved what was sent, which is too late to change the result.
    AfterTakeover,
    /// While the operator is still running but can no longer reach the API server.
    BeforeKill,
}

/// Kills the operator at `trigger`, checks the status after the takeover, and replays the rest with a new DLQReplay.
async fn kill_at(name: &str, trigger: impl FnOnce(&Story) -> Gate, release: Release) -> DLQReplayStatus {
    let story = Story::with_one_partition(name, 60).await;
    // Without a consumer the first step cannot settle, so an operator that only lost the API server does not finish.
    if release != Release::BeforeKill {
        story.start_consumer(accept()).await;
    }
    let held = story.kafka.proxy.hold(trigger(&story));
    story.create_replay("killed", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    if release == Release::BeforeKill {
        story.operator.api.freeze();
        held.release();
        // The batch is in the ledger as soon as `read_committed` consumers see it.
        let committed = || story.replayed(&story.name, "killed", "read_committed");
        until("the committed batch", committed, |records| !records.is_empty()).await;
    }
    story.operator.kill();
    story.operator.ended().await;
    match release {
        Release::BeforeTakeover => held.release(),
        Release::AfterTakeover => {}
        Release::BeforeKill => story.start_consumer(accept()).await,
    }
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    assert!(
        message(&status).contains("the operator process") && message(&status).contains("of the lease"),
        "{}",
        message(&status)
    );
    held.release();
    story.is_told_truly("killed", &status).await;
    assert_steps_match_totals(&status);
    finish_the_rest(&story, &status).await;
    status
}

/// Asserts that the steps were rebuilt from the ledger instead of being left as the killed operator last reported them.
fn assert_steps_match_totals(status: &DLQReplayStatus) {
    let progress = status.progress.clone().unwrap_or_default();
    let sent: i64 = status.steps.iter().map(|step| step.sent).sum();
    assert_eq!(sent, progress.sent, "{:?}", status.steps);
    assert!(status.steps.iter().all(|step| step.settled <= step.sent && step.verdict.is_some()), "{:?}", status.steps);
}

async fn finish_the_rest(story: &Story, interrupted: &DLQReplayStatus) {
    story.create_replay("rest", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let dlq = story.dead_letter_topic();
    let mut all = letters(&dlq, &[&interrupted.sent, &interrupted.uncertain, &status.sent]);
    let expected: Vec<_> = (0..60).map(|offset| format!("{dlq}-0@{offset}")).collect();
    all.sort_by_key(|letter| letter.rsplit('@').next().and_then(|offset| offset.parse::<i64>().ok()));
    assert_eq!(all, expected, "each message is in exactly one replay");
    let rest = story.replayed(&story.name, "rest", "read_uncommitted").await;
    assert_eq!(rest, letters(&dlq, &[&status.sent]));
}

#[tokio::test]
async fn kill_before_produce_ack_leaves_batch_uncertain() {
    // The batch is appended to the target, but the operator never receives the acknowledgement.
    let trigger = |story: &Story| gate(PRODUCE, 1, Side::Answer, &[&story.ledger(), "redrive.dead_letter"]);
    let status = kill_at("takeover-unacked", trigger, Release::BeforeTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn kill_before_ledger_write_leaves_batch_uncertain() {
    let trigger = |story: &Story| gate(PRODUCE, 1, Side::Request, &[&story.ledger(), "\"kind\":\"outcome\""]);
    let status = kill_at("takeover-unledgered", trigger, Release::AfterTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
    assert!(!status.uncertain.is_empty());
}

#[tokio::test]
async fn kill_before_commit_leaves_batch_unsent() {
    // The claim, the start and the intent take one transaction each, so the fourth is the first batch.
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Request, &[&story.ledger()]);
    let status = kill_at("takeover-uncommitted", trigger, Release::AfterTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 0);
}

#[tokio::test]
async fn kill_before_commit_response_counts_batch_as_sent() {
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Answer, &[&story.ledger()]);
    let status = kill_at("takeover-committed", trigger, Release::BeforeTakeover).await;
    assert_eq!(letters("", &[&status.sent]).len(), 10, "a committed batch is sent even if the response was lost");
}

#[tokio::test]
async fn kill_before_status_write_counts_batch_as_sent() {
    let trigger = |story: &Story| gate(END_TXN, 4, Side::Answer, &[&story.ledger()]);
    let status = kill_at("takeover-unreported", trigger, Release::BeforeKill).await;
    assert!(letters("", &[&status.sent]).len() >= 10);
}

#[tokio::test]
async fn kill_between_steps_leaves_the_rest_to_next_replay() {
    let name = "replay-third";
    let story = Story::with_dead_letters(name, 60).await;
    story.start_consumer(accept()).await;
    // The claim and the start take one transaction each and every step takes two, so the ninth is the intent of step 4.
    let gate = Gate { api: END_TXN, contains: vec![story.ledger()], nth: 9, side: Side::Request };
    let held = story.kafka.proxy.hold(gate);
    story.create_replay("killed", replay_spec(json!({"canary": {"maxStepSize": 10}}))).await;
    held.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    held.release();
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Interrupted", 30), "{}", message(&status));
    story.is_told_truly("killed", &status).await;
    story.create_replay("rest", replay_spec(json!({}))).await;
    let (reason, rest) = story.finished("rest").await;
    assert_eq!((reason.as_str(), sent_count(&rest)), ("AllSettled", 30), "{}", message(&rest));
    let dlq = story.dead_letter_topic();
    let both: BTreeSet<_> = letters(&dlq, &[&status.sent, &rest.sent]).into_iter().collect();
    assert_eq!(both.len(), 60, "each message is in exactly one replay");
}

#[tokio::test]
async fn zombie_leader_sends_nothing_more() {
    let story = Story::with_one_partition("takeover-stopped", 60).await;
    story.start_consumer(accept()).await;
    let held = story.kafka.proxy.hold(gate(PRODUCE, 2, Side::Request, &[&story.ledger(), "redrive.dead_letter"]));
    story.create_replay("killed", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    held.reached().await;
    story.operator.stop();
    let _second = Operator::start("takeover-stopped", &[]).await;
    let (reason, status) = story.finished("killed").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    held.release();
    story.operator.cont();
    let metrics = || async { story.operator.get("/metrics").await.unwrap_or_default() };
    until("the first operator to step down", metrics, |page: &String| page.contains("redrive_leader 0")).await;
    story.is_told_truly("killed", &status).await;
    finish_the_rest(&story, &status).await;
}
