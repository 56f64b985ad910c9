//! By default, the next operator ends a replay as `Interrupted` and lists exactly what was sent.

use crate::replay::helpers::{
    count_entries, gate, replay_spec, send_counts, sent_count, until_received,
};
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Operator, Scenario, accept, dead_letter_headers, message, until};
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

/// Kills the operator at `trigger`, checks the status after the takeover, and replays the rest with
/// a new DLQReplay.
async fn kill_at(
    name: &str,
    trigger: impl FnOnce(&Scenario) -> Gate,
    release: Release,
) -> DLQReplayStatus {
    let scenario = Scenario::with_one_partition(name, 60).await;
    // Without a consumer the first step cannot settle, so an operator that only lost the API server
    // does not finish.
    if release != Release::BeforeKill {
        scenario.start_consumer(accept()).await;
    }
    let held = scenario.kafka.proxy.hold(trigger(&scenario));
    scenario
        .create_replay(
            "killed",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    held.reached().await;
    if release == Release::BeforeKill {
        scenario.operator.api.freeze();
        held.release();
        let outcomes = || count_entries(&scenario, "outcome");
        until("the batch's outcome", outcomes, |count| *count > 0).await;
    }
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    match release {
        Release::BeforeTakeover => held.release(),
        Release::AfterTakeover => {}
        Release::BeforeKill => scenario.start_consumer(accept()).await,
    }
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("killed").await;
    assert_eq!(reason, "Interrupted", "{}", message(&status));
    assert!(
        message(&status).contains("the operator process")
            && message(&status).contains("of the lease"),
        "{}",
        message(&status)
    );
    held.release();
    scenario
        .assert_status_matches_kafka("killed", &status)
        .await;
    assert_steps_match_totals(&status);
    finish_the_rest(&scenario, &status).await;
    status
}

/// Asserts that the steps were rebuilt from the ledger instead of being left as the killed operator
/// last reported them.
fn assert_steps_match_totals(status: &DLQReplayStatus) {
    let progress = status.progress.clone().unwrap_or_default();
    let sent: i64 = status.steps.iter().map(|step| step.sent).sum();
    assert_eq!(sent, progress.sent, "{:?}", status.steps);
    assert!(
        status
            .steps
            .iter()
            .all(|step| step.settled <= step.sent && step.verdict.is_some()),
        "{:?}",
        status.steps
    );
}

async fn finish_the_rest(scenario: &Scenario, interrupted: &DLQReplayStatus) {
    scenario
        .create_replay(
            "rest",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let dlq = scenario.dead_letter_topic();
    let mut all = dead_letter_headers(
        &dlq,
        &[&interrupted.sent, &interrupted.uncertain, &status.sent],
    );
    let expected: Vec<_> = (0..60).map(|offset| format!("{dlq}-0@{offset}")).collect();
    all.sort_by_key(|record| {
        record
            .rsplit('@')
            .next()
            .and_then(|offset| offset.parse::<i64>().ok())
    });
    assert_eq!(all, expected, "each message is in exactly one replay");
    let rest = scenario
        .replayed(&scenario.name, "rest", "read_uncommitted")
        .await;
    assert_eq!(rest, dead_letter_headers(&dlq, &[&status.sent]));
}

#[tokio::test]
async fn kill_before_produce_ack_counts_batch_as_sent() {
    // The batch is appended to the target, but the operator never receives the acknowledgement.
    let trigger = |scenario: &Scenario| scenario.batch_gate("killed", 1, Side::Response);
    let status = kill_at("takeover-unacked", trigger, Release::BeforeTakeover).await;
    assert_eq!(send_counts(&status), (1, 0, 59));
}

#[tokio::test]
async fn kill_before_ledger_write_counts_batch_as_sent() {
    let trigger = |scenario: &Scenario| {
        gate(
            PRODUCE,
            1,
            Side::Request,
            &[&scenario.ledger(), "\"kind\":\"outcome\""],
        )
    };
    let status = kill_at("takeover-unledgered", trigger, Release::AfterTakeover).await;
    assert_eq!(send_counts(&status), (1, 0, 59));
}

#[tokio::test]
async fn kill_before_commit_counts_batch_as_sent() {
    // The claim, the start and the intent take one transaction each, so the fourth is the first
    // outcome.
    let trigger = |scenario: &Scenario| gate(END_TXN, 4, Side::Request, &[&scenario.ledger()]);
    let status = kill_at("takeover-uncommitted", trigger, Release::AfterTakeover).await;
    assert_eq!(send_counts(&status), (1, 0, 59));
}

#[tokio::test]
async fn kill_before_commit_response_counts_batch_as_sent() {
    let trigger = |scenario: &Scenario| gate(END_TXN, 4, Side::Response, &[&scenario.ledger()]);
    let status = kill_at("takeover-committed", trigger, Release::BeforeTakeover).await;
    assert_eq!(
        dead_letter_headers("", &[&status.sent]).len(),
        1,
        "a committed batch is sent even if the response was lost"
    );
}

#[tokio::test]
async fn kill_before_status_write_counts_batch_as_sent() {
    let trigger = |scenario: &Scenario| gate(END_TXN, 4, Side::Response, &[&scenario.ledger()]);
    let status = kill_at("takeover-unreported", trigger, Release::BeforeKill).await;
    assert_eq!(dead_letter_headers("", &[&status.sent]).len(), 1);
}

#[tokio::test]
async fn kill_between_steps_leaves_the_rest_to_next_replay() {
    let name = "replay-third";
    let scenario = Scenario::with_dead_letters(name, 60).await;
    scenario.start_consumer(accept()).await;
    // The intent of step 4 is lost, so that step never begins.
    let intent = gate(
        PRODUCE,
        1,
        Side::Request,
        &[&scenario.ledger(), r#""step":4"#],
    );
    let held = scenario.kafka.proxy.hold(intent);
    scenario
        .create_replay(
            "killed",
            replay_spec(json!({"canary": {"maxStepSize": 10}})),
        )
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    held.discard();
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("killed").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("Interrupted", 30),
        "{}",
        message(&status)
    );
    scenario
        .assert_status_matches_kafka("killed", &status)
        .await;
    scenario.create_replay("rest", replay_spec(json!({}))).await;
    let (reason, rest) = scenario.until_finished("rest").await;
    assert_eq!(
        (reason.as_str(), sent_count(&rest)),
        ("AllSettled", 30),
        "{}",
        message(&rest)
    );
    let dlq = scenario.dead_letter_topic();
    let both: BTreeSet<_> = dead_letter_headers(&dlq, &[&status.sent, &rest.sent])
        .into_iter()
        .collect();
    assert_eq!(both.len(), 60, "each message is in exactly one replay");
}

#[tokio::test]
async fn zombie_leader_sends_only_its_uncertain_batch() {
    let scenario = Scenario::with_one_partition("takeover-stopped", 60).await;
    scenario.start_consumer(accept()).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.second_step_gate("killed", Side::Request));
    scenario
        .create_replay(
            "killed",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    held.reached().await;
    scenario.operator.suspend();
    let _second = Operator::start("takeover-stopped", &[]).await;
    let (reason, status) = scenario.until_finished("killed").await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("Interrupted", (10, 20, 30)),
        "{}",
        message(&status)
    );
    held.release();
    until_received(&scenario, "killed", 30).await;
    scenario.operator.resume();
    let metrics = || async { scenario.operator.get("/metrics").await.unwrap_or_default() };
    until(
        "the first operator to step down",
        metrics,
        |page: &String| page.contains("redrive_leader 0"),
    )
    .await;
    scenario
        .assert_status_matches_kafka("killed", &status)
        .await;
    finish_the_rest(&scenario, &status).await;
}
