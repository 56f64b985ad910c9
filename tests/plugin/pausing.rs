//! The person on call stops a queue's replays, and only `resume` ends that.

use super::replaying::{set_up, times_sent};
use super::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::compat::dashboard::Dashboard;
use crate::compat::queue::Queue;
use crate::support::{Operator, Scenario, accept, message, reason, until};
use kube::ResourceExt;
use redrive::api::{DLQReplay, QueueKind};
use serde_json::{Value, json};

const REASON: &str = "INC-42, looking into duplicates that the customer has reported since Monday";

async fn until_row(user: &User, kind: &str, text: &str) {
    let row = async || user.shell(&format!("kubectl get {kind}"), 0).await;
    until(text, row, |row| contains_phrase(row, text)).await;
}

async fn runs(scenario: &Scenario) -> Vec<DLQReplay> {
    let all = scenario.replays().list(&Default::default()).await;
    let mut runs = all.expect("the replays").items;
    runs.retain(|replay| replay.auto_replay_run().is_some());
    runs
}

async fn sent(scenario: &Scenario, keys: usize) -> usize {
    times_sent(scenario, keys).await.iter().sum()
}

#[tokio::test]
async fn automatic_replay_stands_still_through_a_prompt_a_dismissal_and_a_restart() {
    let name = "kr-pause";
    let (scenario, user) = set_up(name, 100).await;
    until_row(&user, "sgdlq", "Off").await;
    scenario.start_consumer(accept()).await;
    let selection = json!({"causes": ["Rejected"]});
    let policy = json!({"delay": "1s", "messagesPerSecond": 1, "selection": selection});
    scenario.apply_dlq(json!({"autoReplay": policy})).await;
    until("a send", || sent(&scenario, 100), |sent| *sent > 0).await;
    until_row(&user, "sgdlq", "On").await;

    let paused = user
        .run(&format!("pause {name} --reason '{REASON}'"), 0)
        .await;
    let before = sent(&scenario, 100).await;
    until_row(&user, "sgdlq", "Paused by admin (\"INC-42").await;
    for command in ["", &format!("show {name}")] {
        user.expect_output(command, 0, &["paused by admin", REASON])
            .await;
    }
    let dashboard = Dashboard::local(name).await;
    for path in [
        format!("/?namespace={name}"),
        format!("/queues/{name}/{name}"),
    ] {
        assert_contains(&dashboard.page(&path).await, &["aused by admin", REASON]);
    }
    let metrics = async || scenario.operator.get("/metrics").await.expect("metrics");
    let sample = format!(
        r#"redrive_queue_paused{{queue_namespace="{name}",namespace="{name}",name="{name}"}} 1"#
    );
    until("the metric", metrics, |text| text.contains(&sample)).await;

    let mut terminal = user.run_on_terminal(&format!("dismiss {name}"));
    terminal.wait_for("[y/N").await;
    terminal.press("n\n");
    terminal.wait_for_exit(5).await;
    user.run(&format!("dismiss {name} --message 0@99 --yes"), 0)
        .await;
    let blocked = user.run(&format!("replay {name} --yes"), 4).await;
    assert_contains(&blocked, &["paused by admin", REASON, "--allow Paused"]);

    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let _operator = Operator::start(name, &[]).await;
    // The replay shows that the new operator has had the time to start a run.
    user.run(
        &format!("replay {name} --message 0@98 --allow Paused --yes"),
        0,
    )
    .await;
    assert_eq!(sent(&scenario, 100).await, before + 1);
    assert_eq!(runs(&scenario).await.len(), 1);

    let policy = json!({"delay": "1s", "selection": selection});
    scenario.apply_dlq(json!({"autoReplay": policy})).await;
    user.expect_output(
        suggested_command(&paused, "resume"),
        0,
        &["Resumed", REASON],
    )
    .await;
    until("the rest", || sent(&scenario, 100), |sent| *sent >= 99).await;
    assert_eq!(times_sent(&scenario, 100).await[..99], [1; 99]);
    for run in runs(&scenario).await {
        scenario.until_finished(&run.name_any()).await;
    }
    user.expect_output(&format!("resume {name}"), 1, &["is not paused"])
        .await;

    let log = user.run(&format!("log {name} | cat"), 0).await;
    assert_contains(&log, &["paused, then resumed by admin", REASON]);
}

#[tokio::test]
async fn manifest_holds_a_running_replay_until_it_is_deleted() {
    let (scenario, user) = set_up("kr-pause-manifest", 30).await;
    scenario.start_consumer(accept()).await;
    let pause = json!({"action": "Pause", "reason": "INC-42"});
    scenario.create_replay("first-pause", pause.clone()).await;
    scenario
        .create_replay("blocked", json!({"action": "Replay"}))
        .await;
    let (result, status) = scenario.until_finished("blocked").await;
    assert_eq!((&*result, status.problems[0].name()), ("Blocked", "Paused"));

    let allowed = json!({"action": "Replay", "allow": ["Paused"], "messagesPerSecond": 1});
    scenario.create_replay("allowed", allowed).await;
    scenario.until_sent("allowed", 2).await;
    scenario.create_replay("second-pause", pause).await;
    let held = scenario
        .until_replay("allowed", "the pause", |it| reason(it) == "Suspended")
        .await;
    let advice = message(&held.status.expect("a status"));
    assert_contains(&advice, &["INC-42", "patch dlqreplay second-pause"]);
    let before = sent(&scenario, 30).await;

    let waiting = json!({"action": "Replay", "allow": ["Paused"], "selection": {"limit": 1}});
    scenario.create_replay("waiting", waiting).await;
    let says_so = |status: &_| message(status).contains("waits until the queue is resumed");
    scenario.until_replay("waiting", "its wait", says_so).await;
    user.shell("kubectl delete dlqreplay waiting", 0).await;
    user.expect_output("cancel second-pause", 1, &["is a pause"])
        .await;
    assert_eq!(sent(&scenario, 30).await, before);

    user.run("rate allowed 100", 0).await;
    user.shell("kubectl delete dlqreplay second-pause", 0).await;
    assert_eq!(scenario.until_finished("allowed").await.0, "AllSettled");
    assert_eq!(times_sent(&scenario, 30).await, [1; 30]);
}

#[tokio::test]
async fn resuming_a_queue_and_resuming_a_replay_leave_each_other_alone() {
    let name = "kr-pause-both";
    let (scenario, user) = set_up(name, 30).await;
    scenario
        .create_replay("mine", json!({"action": "Replay"}))
        .await;
    scenario.until_sent("mine", 1).await;

    user.run("pause mine", 0).await;
    user.run(&format!("pause {name}"), 0).await;
    user.expect_output(&format!("resume {name}"), 0, &["mine is paused"])
        .await;
    user.expect_output(&format!("log {name}"), 0, &["paused by admin, 1 of 30"])
        .await;

    user.run(&format!("pause {name}"), 0).await;
    user.expect_output("resume mine", 0, &["once its queue is resumed"])
        .await;
    user.expect_output("status mine", 4, &["The queue is paused by admin"])
        .await;

    let canceled = user.run("cancel mine", 0).await;
    assert_contains(
        &canceled,
        &["Canceled mine: 1 sent with no result, 29 not sent."],
    );
    assert!(canceled.lines().count() <= 4, "{canceled}");
    user.shell("kubectl delete dlqreplay mine", 0).await;
    let log = async || user.run(&format!("log {name}"), 0).await;
    until("the ledger's record", log, |log| {
        contains_phrase(log, "canceled by admin, 1 of 30")
    })
    .await;
}

#[tokio::test]
async fn pause_needs_no_kafka_and_says_if_it_names_no_queue() {
    let name = "kr-pause-cg";
    let queue = Queue::start(name, QueueKind::ConsumerGroupDLQ).await;
    let (scenario, user) = (&queue.scenario, User::in_namespace(name).await);
    queue.fill(3, 1).await;
    let missing_secret = json!({"tls": {"clientSecret": {"name": "absent"}}});
    queue
        .patch(json!({"kafka": missing_secret, "suspend": true}))
        .await;
    until_row(&user, "cgdlq", "Suspended").await;

    // The kind is left out, and its default is the other one.
    scenario
        .create_replay("wrong", json!({"action": "Pause"}))
        .await;
    let says_so = |status: &_| message(status).starts_with("nothing is paused");
    scenario.until_replay("wrong", "the error", says_so).await;

    let pause = user.json(&format!("pause {name}"), 0).await;
    let labels: &Value = &pause["metadata"]["labels"];
    assert_ne!(labels["velero.io/exclude-from-backup"], "true");
    until_row(&user, "cgdlq", "Paused by admin").await;
    user.run(&format!("resume {name}"), 0).await;
    until_row(&user, "cgdlq", "Suspended").await;
}
