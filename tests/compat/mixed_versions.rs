//! The current plugin works with the released operator, as it must while a cluster awaits its
//! upgrade.

use super::dashboard::Dashboard;
use super::plugin::{Session, current_plugin};
use super::queue::Queue;
use crate::support::{Cluster, Scenario, cache, reason};
use kube::api::Patch;
use redrive::api::{Problem, QueueKind};
use serde_json::json;
use std::process::{Output, Stdio};
use tokio::process::Child;

/// Replaces the scenario's operator with the released one, which runs until the result is dropped.
pub async fn start_released_operator(scenario: &Scenario, port: u16) -> Child {
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let mut command = Cluster::shared()
        .await
        .user_command(&cache("released").join("redrive"));
    command.args([
        "run",
        "--namespaces",
        &scenario.namespace,
        "--lease-namespace",
        &scenario.namespace,
    ]);
    command.args([
        "--ledger-topic",
        &scenario.ledger(),
        "--ledger-partitions",
        "1",
    ]);
    command
        .args([
            "--resync-seconds",
            "2",
            "--listen",
            &format!("127.0.0.1:{port}"),
        ])
        .env("RUST_LOG", "warn");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("the released operator runs")
}

/// Reduces text to its lowercase words, so that wrapping, quoting and capitalization do not matter.
fn words(text: &str) -> String {
    let words: Vec<_> = text
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    words.join(" ").to_lowercase()
}

/// Removes tags and character references.
fn html_text(html: &str) -> String {
    regex::Regex::new(r"<[^>]*>|&#?[a-zA-Z0-9]+;")
        .expect("a pattern")
        .replace_all(html, " ")
        .into()
}

#[track_caller]
fn assert_mentions(text: &str, expected: &str) {
    assert!(
        words(text).contains(&words(expected)),
        "{expected:?} is not in:\n{text}"
    );
}

/// Returns everything that the plugin printed.
#[track_caller]
fn expect_exit(output: Output, code: i32) -> String {
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

async fn assert_current_plugin_works(name: &str, kind: QueueKind) {
    let queue = Queue::start(name, kind).await;
    let scenario = &queue.scenario;
    let mut operator = start_released_operator(scenario, 0).await;
    queue.fill(10, 0).await;
    let mut session = Session::new(current_plugin(), name);
    let dashboard = Dashboard::local(name).await;

    let blocked = "preview {queue} --to {queue}-absent";
    expect_exit(session.run_json(blocked).await.0, 4);
    let problems = scenario.until_previewed(session.replay()).await.problems;
    let problem = problems
        .iter()
        .find(|problem| problem.blocking)
        .expect("a blocking problem");
    let blocked_name = session.replay().to_owned();
    let blocked_page = format!("/replays/{name}/{blocked_name}");
    assert!(!problem.remedies.is_empty(), "{problem:?}");
    for text in [
        expect_exit(session.run(blocked).await, 4),
        expect_exit(session.run("status {replay}").await, 4),
        html_text(&dashboard.page(&blocked_page).await),
    ] {
        assert_mentions(&text, problem.cause.as_ref().expect("a cause"));
        for remedy in &problem.remedies {
            assert_mentions(&text, &remedy.description);
        }
    }

    let text = expect_exit(
        queue
            .with_one_failure(session.run("replay {queue} --first-step 1 --yes"))
            .await,
        2,
    );
    assert_mentions(&text, "kubectl redrive rest");
    queue.until_committed().await;
    expect_exit(session.run_json("status {queue}").await.0, 2);
    let stopped = session.replay().to_owned();
    assert_eq!(
        scenario.until_finished(&stopped).await.0,
        "MessagesReturned"
    );
    assert_mentions(
        &expect_exit(session.run("status {replay}").await, 2),
        "kubectl redrive rest",
    );
    let page = format!("/replays/{name}/{stopped}");
    let html = dashboard.page(&page).await + &dashboard.page(&format!("{page}/ending")).await;
    assert!(
        html.contains(&format!("{page}/rest?")),
        "the page does not offer the rest:\n{html}"
    );

    expect_exit(session.run_json("rest {replay} --yes").await.0, 0);
    let status = scenario
        .replay(session.replay())
        .await
        .status
        .expect("a status");
    assert_eq!(reason(&status), "AllSettled");
    let mut expected: Vec<_> = (1..=10)
        .map(|offset| format!("dlq.{name}-0@{offset}"))
        .collect();
    expected.sort();
    assert_eq!(
        scenario
            .replayed(name, session.replay(), "read_uncommitted")
            .await,
        expected
    );
    assert_mentions(
        &expect_exit(session.run("status {replay}").await, 0),
        session.replay(),
    );
    assert_mentions(
        &dashboard
            .page(&format!("/replays/{name}/{}", session.replay()))
            .await,
        session.replay(),
    );

    // The operator of 1a606706 explains a problem only in its message, so the plugin has to show
    // that.
    operator.kill().await.expect("the operator stops");
    let older = Problem {
        cause: None,
        remedies: Vec::new(),
        ..problem.clone()
    };
    let patch = Patch::Merge(json!({"status": {"preview": {"problems": [older]}}}));
    scenario
        .replays()
        .patch_status(&blocked_name, &Default::default(), &patch)
        .await
        .expect("the patch is accepted");
    assert_mentions(
        &expect_exit(session.run(&format!("status {blocked_name}")).await, 4),
        &problem.message,
    );
    assert_mentions(
        &html_text(&dashboard.page(&blocked_page).await),
        &problem.message,
    );
}

#[tokio::test]
async fn operator_of_released_plugin_serves_current_plugin_for_a_share_group() {
    assert_current_plugin_works("compat-old-operator", QueueKind::ShareGroupDLQ).await;
}

#[tokio::test]
async fn operator_of_released_plugin_serves_current_plugin_for_a_consumer_group() {
    assert_current_plugin_works("compat-old-operator-group", QueueKind::ConsumerGroupDLQ).await;
}
