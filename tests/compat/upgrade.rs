//! The only test that runs the last release's operator.

use super::queue::{Queue, order};
use crate::support::{Cluster, Operator, Scenario, cache, message, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::api::{QueueKind, replay_status};
use serde_json::json;
use std::process::Stdio;
use tokio::process::{Child, Command};

/// At one message per second, a replay of this many outlasts the upgrade.
const DEAD_LETTERS: usize = 300;

/// Replaces the scenario's operator with the released one, which runs until the result is dropped.
async fn start_released_operator(scenario: &Scenario) -> Child {
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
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

    let accepted = || scenario.clients.accepted(name);
    let mut processed = until("the orders", accepted, |all| all.len() >= DEAD_LETTERS).await;
    processed.sort();
    let mut expected = Vec::from_iter((0..DEAD_LETTERS).map(value_of));
    expected.sort();
    assert_eq!(processed, expected);
}
