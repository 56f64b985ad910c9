//! The only tests that run the last release's operator.

use super::breaks::WRITTEN_FORMAT;
use super::queue::{Queue, order};
use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::{Cluster, Operator, Scenario, cache, dead_letter_headers, message, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::api::{DLQReplayStatus, QueueKind, replay_status};
use serde_json::{Value, json};
use std::process::Stdio;
use tokio::process::{Child, Command};

/// At one message per second, a replay of this many outlasts the upgrade.
const DEAD_LETTERS: usize = 300;

/// Replaces the scenario's operator with the released one, which runs until the result is dropped.
async fn start_released_operator(scenario: &Scenario) -> Child {
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    spawn_released_operator(scenario).await
}

async fn spawn_released_operator(scenario: &Scenario) -> Child {
    Cluster::shared()
        .await
        .user_command(&cache("released").join("redrive"))
        .args(["run", "--namespaces", &scenario.namespace])
        .args(["--lease-namespace", &scenario.namespace])
        .args(["--ledger-topic", &scenario.ledger()])
        .args(["--ledger-partitions", "1", "--resync-seconds", "2"])
        .args(["--listen", "127.0.0.1:0"])
        .env("RUST_LOG", "warn")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("the released operator runs")
}

async fn terminate(mut operator: Child) {
    let pid = operator.id().expect("the operator runs").to_string();
    let kill = Command::new("kill").args(["-TERM", &pid]).status().await;
    assert!(kill.expect("kill runs").success());
    operator.wait().await.expect("the operator exits");
}

fn value_of(id: usize) -> String {
    let encoded = order(id, "chf")["value"].take();
    let bytes = BASE64_STANDARD.decode(encoded.as_str().expect("a value"));
    String::from_utf8(bytes.expect("base64")).expect("UTF-8")
}

/// Returns the number of sent and of uncertain messages.
fn send_counts(status: &DLQReplayStatus) -> (usize, usize) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent as usize, progress.uncertain as usize)
}

/// The consumer reads uncommitted records, so it also gets aborted ones.
async fn assert_all_processed_once(scenario: &Scenario) {
    let accepted = || scenario.clients.accepted(&scenario.name);
    let mut processed = until("the orders", accepted, |all| all.len() >= DEAD_LETTERS).await;
    processed.sort();
    let mut expected = Vec::from_iter((0..DEAD_LETTERS).map(value_of));
    expected.sort();
    assert_eq!(processed, expected);
}

#[tokio::test]
async fn current_operator_finishes_a_replay_of_the_last_release() {
    let name = "compat-upgrade";
    let mut queue = Queue::start(name, QueueKind::ShareGroupDLQ).await;
    let released = start_released_operator(&queue.scenario).await;
    queue.fill(DEAD_LETTERS, 0).await;
    let slowly = json!({"action": "Replay", "messagesPerSecond": 1});
    queue.create_replay("all", slowly).await;
    queue.scenario.until_sent("all", 3).await;

    // As in a rolling upgrade, the new operator is ready before the old one stops.
    queue.scenario.operator = Operator::start(name, &[]).await;
    let scenario = &queue.scenario;
    assert!(!scenario.operator.is_leader().await);
    terminate(released).await;
    let sent = replay_status::progress(&scenario.replay("all").await).sent;
    assert!(
        sent < DEAD_LETTERS as i64,
        "the release has sent everything"
    );

    scenario
        .patch_replay("all", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    queue.until_backlog("notReplayed", 0).await;
    assert_all_processed_once(scenario).await;
}

#[tokio::test]
async fn current_operator_resumes_a_replay_that_the_last_release_paused() {
    let name = "compat-upgrade-paused";
    let mut queue = Queue::start(name, QueueKind::ShareGroupDLQ).await;
    let released = start_released_operator(&queue.scenario).await;
    queue.fill(DEAD_LETTERS, 0).await;
    // Each of the release's intents also covers the next batches, which the pause leaves unsent.
    let slowly = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 2});
    queue.create_replay("all", slowly).await;
    queue.scenario.until_sent("all", 3).await;
    queue.scenario.pause_between_transactions("all").await;
    terminate(released).await;
    let before = queue.scenario.replayed(name, "all", "read_committed").await;
    assert!(
        before.len() < DEAD_LETTERS,
        "the release has sent everything"
    );

    queue.scenario.operator = Operator::start(name, &[]).await;
    let scenario = &queue.scenario;
    scenario
        .patch_replay("all", json!({"suspend": false, "messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(send_counts(&status), (DEAD_LETTERS, 0));
    // The release has left its markers in the topic, but no aborted record.
    let sent = dead_letter_headers(&scenario.dead_letter_topic(), &[&status.sent]);
    for isolation in ["read_committed", "read_uncommitted"] {
        assert_eq!(scenario.replayed(name, "all", isolation).await, sent);
    }
    assert_all_processed_once(scenario).await;
}

/// At this rate, a batch of the release has 20 messages, and its intent has 80.
fn resuming_spec() -> Value {
    json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 40, "onInterruption": "Resume"})
}

#[tokio::test]
async fn current_operator_recovers_a_transaction_that_the_last_release_left_open() {
    let name = "compat-upgrade-crashed";
    let mut queue = Queue::start(name, QueueKind::ShareGroupDLQ).await;
    let mut released = start_released_operator(&queue.scenario).await;
    queue.fill(DEAD_LETTERS, 0).await;
    let second_outcome = queue.scenario.kafka.proxy.hold_with_retries(Gate {
        api: PRODUCE,
        contains: vec![queue.scenario.ledger(), r#""kind":"outcome""#.into()],
        nth: 2,
        side: Side::Request,
    });
    queue.create_replay("all", resuming_spec()).await;
    second_outcome.reached().await;
    released.kill().await.expect("the operator is killed");
    second_outcome.discard();

    queue.scenario.operator = Operator::start(name, &[]).await;
    let scenario = &queue.scenario;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    // The intent's last 40 messages are not on the target, which proves that they were never sent.
    assert_eq!(send_counts(&status), (DEAD_LETTERS - 20, 20));

    // The uncertain messages are exactly the aborted records.
    let dlq = scenario.dead_letter_topic();
    assert_eq!(
        scenario.replayed(name, "all", "read_committed").await,
        dead_letter_headers(&dlq, &[&status.sent])
    );
    assert_eq!(
        scenario.replayed(name, "all", "read_uncommitted").await,
        dead_letter_headers(&dlq, &[&status.sent, &status.uncertain])
    );
    assert_all_processed_once(scenario).await;
}

/// The release would take the lost batch for unsent and send it again, although it can still arrive.
#[tokio::test]
async fn last_release_refuses_an_open_intent_of_the_current_operator() {
    let name = "compat-rollback";
    let cause = format!("it has format version {WRITTEN_FORMAT}");
    let mut queue = Queue::start(name, QueueKind::ShareGroupDLQ).await;
    queue.fill(DEAD_LETTERS, 0).await;
    let spec = json!({"onInterruption": "Resume"});
    queue.scenario.crash_before_first_commit("all", spec).await;
    let ledger = queue.scenario.ledger();
    let clients = queue.scenario.clients.clone();
    let entries = clients.read(&ledger, "read_uncommitted").await;

    let released = spawn_released_operator(&queue.scenario).await;
    queue.until_condition("Replayable", &cause).await;
    let is_refused = |status: &DLQReplayStatus| message(status).contains(&cause);
    queue
        .scenario
        .until_replay("all", "the replay to wait", is_refused)
        .await;
    terminate(released).await;
    let replayed = queue.scenario.replayed(name, "all", "read_uncommitted");
    assert_eq!(replayed.await, [""; 0]);
    // The release cannot read that the topic is owned, and records that again.
    let after = clients.read(&ledger, "read_uncommitted").await;
    for added in &after[entries.len()..] {
        let key = String::from_utf8_lossy(added.key.as_deref().unwrap_or_default());
        assert!(key.ends_with("/owned"), "the release wrote {key}");
    }

    // The first batch has one message.
    queue.scenario.operator = Operator::start(name, &[]).await;
    let (reason, status) = queue.scenario.until_finished("all").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert_eq!(send_counts(&status), (DEAD_LETTERS - 1, 1));
    assert_eq!(
        queue
            .scenario
            .replayed(name, "all", "read_uncommitted")
            .await,
        dead_letter_headers(&queue.scenario.dead_letter_topic(), &[&status.sent])
    );
}
