//! For each way that a replay can end, the status and the plugin recommend the same step, and
//! taking it works.

use super::replaying::{set_up, times_sent};
use super::user::{User, assert_contains, suggested_command};
use crate::compat::dashboard::Dashboard;
use crate::support::{
    Operator, Scenario, ScenarioOptions, accept, accept_except, message, reason, reject, until,
};
use redrive::api::{DLQReplayStatus, NextStepType};
use serde_json::{Value, json};

/// Waits until the replay `try` has this reason and recommends this step. Returns the step's
/// command.
async fn recommended(
    scenario: &Scenario,
    user: &User,
    ending: &str,
    expected: NextStepType,
) -> String {
    let is_reached = |status: &DLQReplayStatus| {
        reason(status) == ending
            && status
                .next_steps
                .first()
                .is_some_and(|step| step.type_ == expected)
    };
    let status = scenario
        .until_replay("try", ending, is_reached)
        .await
        .status
        .expect("a status");
    let step = &status.next_steps[0];
    assert!(
        step.recommended
            && status
                .next_steps
                .iter()
                .filter(|step| step.recommended)
                .count()
                == 1,
        "{status:?}"
    );
    assert_contains(
        &message(&status),
        &[&format!(
            "kubectl redrive {} -n {}",
            step.command, scenario.name
        )],
    );
    let printed = user.shell("kubectl redrive status try || true", 0).await;
    assert!(printed.matches("kubectl redrive").count() <= 2, "{printed}");
    // The plugin lists the messages itself, and goes on to what can be done about them.
    if expected != NextStepType::InspectReturned {
        assert_eq!(suggested_command(&printed, ""), step.command, "{printed}");
    }
    step.command.clone()
}

async fn start(scenario: &Scenario, canary: Value) {
    scenario
        .create_replay("try", json!({"action": "Replay", "canary": canary}))
        .await;
}

/// Without a consumer, the replay waits after its first message.
async fn start_first_step(scenario: &Scenario) {
    start(scenario, json!({})).await;
    scenario.until_sent("try", 1).await;
}

async fn send_the_rest(scenario: &Scenario, user: &User, command: &str, messages: usize) {
    user.expect_output(&format!("{command} --yes"), 0, &["Done:"])
        .await;
    assert_eq!(times_sent(scenario, messages).await, vec![1; messages]);
}

#[tokio::test]
async fn broken_consumer() {
    let (scenario, user) = set_up("end-broken", 15).await;
    scenario.start_consumer(reject()).await;
    start(&scenario, json!({})).await;
    let all_returned = |status: &DLQReplayStatus| {
        status
            .progress
            .as_ref()
            .is_some_and(|counts| counts.returned == 10)
    };
    scenario
        .until_replay("try", "the returns", all_returned)
        .await;
    let command = recommended(&scenario, &user, "MessagesReturned", NextStepType::SendRest).await;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    user.expect_output(&format!("{command} --yes"), 0, &["Done: 15 processed."])
        .await;
    assert_eq!(
        times_sent(&scenario, 15).await,
        [vec![2; 10], vec![1; 5]].concat()
    );
}

#[tokio::test]
async fn first_of_twenty_returns() {
    let (scenario, user) = set_up("end-first", 20).await;
    scenario.start_consumer(accept_except("20", "REJECT")).await;
    start(&scenario, json!({"initialStepSize": 1})).await;
    recommended(&scenario, &user, "MessagesReturned", NextStepType::SendRest).await;
    let others = "rest try --skip-returned --tolerate 5%";
    user.expect_output("status try", 2, &[others]).await;
    send_the_rest(&scenario, &user, others, 20).await;

    // A later dismissal makes the queue's name mean two objects.
    user.run("dismiss end-first --yes", 0).await;
    user.expect_output(
        "status end-first",
        0,
        &[
            "This is the dismissal",
            "For the latest replay of end-first:",
        ],
    )
    .await;
    user.expect_output(
        "rest end-first --yes",
        0,
        &["the latest replay of end-first, and not the later dismissal"],
    )
    .await;
}

#[tokio::test]
async fn messages_that_returned_earlier_are_not_blamed_on_a_later_replay() {
    let (scenario, user) = set_up("end-again", 15).await;
    scenario.start_consumer(reject()).await;
    user.run("replay end-again --yes", 2).await;
    until(
        "the returns",
        || scenario.dead_letters(),
        |records| records.len() == 25,
    )
    .await;
    start(&scenario, json!({"initialStepSize": 1})).await;
    recommended(&scenario, &user, "MessagesReturned", NextStepType::SendRest).await;
    let printed = user.run("status try", 2).await;
    let others = printed
        .lines()
        .find_map(|line| line.split_once("kubectl redrive rest try --"))
        .expect("a step")
        .1;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    user.expect_output(
        &format!("rest try --{others} --yes"),
        0,
        &["Done: 14 processed."],
    )
    .await;
    user.expect_output("rest try --yes", 0, &["Done: 1 processed."])
        .await;
    user.expect_output("show end-again", 0, &["Nothing is open"])
        .await;
}

#[tokio::test]
async fn one_bad_message() {
    let (scenario, user) = set_up("end-bad", 15).await;
    scenario.start_consumer(accept_except("24", "REJECT")).await;
    start(&scenario, json!({})).await;
    let command = recommended(
        &scenario,
        &user,
        "MessagesReturned",
        NextStepType::SendOthers,
    )
    .await;
    send_the_rest(&scenario, &user, &command, 15).await;
}

#[tokio::test]
async fn within_tolerance() {
    let (scenario, user) = set_up("end-tolerated", 12).await;
    scenario.start_consumer(accept_except("14", "REJECT")).await;
    start(&scenario, json!({"maxReturned": 2})).await;
    let command = recommended(
        &scenario,
        &user,
        "WithinTolerance",
        NextStepType::InspectReturned,
    )
    .await;
    assert_eq!(
        user.run(&format!("{command} -o name 2>notes"), 0)
            .await
            .trim(),
        "0@12"
    );
}

#[tokio::test]
async fn paused_and_canceled() {
    let (scenario, user) = set_up("end-canceled", 15).await;
    start_first_step(&scenario).await;
    user.run("pause try", 0).await;
    let command = recommended(&scenario, &user, "Suspended", NextStepType::Resume).await;
    user.expect_output(&command, 0, &["try is running"]).await;
    assert!(!user.run("cancel try", 0).await.contains("Automatic"));
    let command = recommended(&scenario, &user, "Cancelled", NextStepType::SendRest).await;
    scenario.start_consumer(accept()).await;
    send_the_rest(&scenario, &user, &command, 15).await;
}

#[tokio::test]
async fn canceled_while_automatic_replay_is_on() {
    const WARNING: &str = "Automatic replay is still on";
    let name = "end-canceled-auto";
    let (scenario, user) = set_up(name, 15).await;
    start_first_step(&scenario).await;
    scenario.apply_dlq(json!({"autoReplay": {}})).await;
    let state = async || {
        let queue = scenario.dlqs().get(name).await.expect("the queue");
        json!(queue.status)["autoReplay"]["state"].clone()
    };
    until("automatic replay", state, Value::is_string).await;

    let output = user.run("cancel try", 0).await;
    assert_contains(&output, &[WARNING]);
    let (dashboard, path) = (Dashboard::local(name).await, format!("/replays/{name}/try"));
    assert_contains(&dashboard.page(&path).await, &[WARNING]);

    user.run(suggested_command(&output, "pause"), 0).await;
    until("the pause", state, |state| state == "Paused").await;
    assert!(!dashboard.page(&path).await.contains(WARNING));
}

#[tokio::test]
async fn timed_out_and_settled_late() {
    let (scenario, user) = set_up("end-late", 15).await;
    start(
        &scenario,
        json!({"stepTimeoutSeconds": 2, "consumerWaitSeconds": 1}),
    )
    .await;
    let before = recommended(&scenario, &user, "NoneSettled", NextStepType::SendRest).await;
    scenario.start_consumer(accept()).await;
    assert_eq!(
        recommended(&scenario, &user, "SettledLate", NextStepType::SendRest).await,
        before
    );
    send_the_rest(&scenario, &user, &before, 15).await;
}

#[tokio::test]
async fn partly_settled() {
    let options = ScenarioOptions::with_lock_millis(5000);
    let scenario = Scenario::with_options("end-unsettled", 15, options).await;
    let user = User::in_namespace(&scenario.name).await;
    scenario.start_consumer(accept_except("16", "RENEW")).await;
    start(&scenario, json!({"stepTimeoutSeconds": 8})).await;
    let command = recommended(&scenario, &user, "Unsettled", NextStepType::SendRest).await;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    send_the_rest(&scenario, &user, &command, 15).await;
}

#[tokio::test]
async fn interrupted() {
    let (scenario, user) = set_up("end-interrupted", 12).await;
    scenario.crash_before_first_commit("try", json!({})).await;
    let _successor = Operator::start(&scenario.namespace, &[]).await;
    let command = recommended(
        &scenario,
        &user,
        "Interrupted",
        NextStepType::ListUnconfirmed,
    )
    .await;
    assert_eq!(
        user.run(&format!("{command} -o name 2>notes"), 0)
            .await
            .lines()
            .count(),
        1
    );
}

#[tokio::test]
async fn expired() {
    let (scenario, user) = set_up("end-expired", 12).await;
    start_first_step(&scenario).await;
    let end = scenario
        .clients
        .request("offsets", json!({"topic": scenario.name}))
        .await["0"]["end"]
        .clone();
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": end}),
        )
        .await;
    let command = recommended(&scenario, &user, "Expired", NextStepType::ListUnconfirmed).await;
    assert_eq!(
        user.run(&format!("{command} -o name 2>notes"), 0)
            .await
            .lines()
            .count(),
        1
    );
}

#[tokio::test]
async fn unconfirmed_after_an_edit() {
    let (scenario, user) = set_up("end-edited", 5).await;
    scenario
        .create_replay("try", json!({"action": "Replay", "strategy": "AllAtOnce", "edit": {"setHeaders": [{"name": "fixed", "value": "yes"}]}}))
        .await;
    scenario.until_sent("try", 5).await;
    let skip =
        json!({"group": scenario.name, "topic": scenario.name, "partition": 0, "offset": 10});
    scenario.clients.request("alterShareOffsets", skip).await;
    let command = recommended(
        &scenario,
        &user,
        "Unconfirmed",
        NextStepType::ListUnconfirmed,
    )
    .await;
    assert_eq!(
        user.run(&format!("{command} -o name 2>notes"), 0)
            .await
            .lines()
            .count(),
        5
    );

    let steps = scenario
        .replay("try")
        .await
        .status
        .expect("a status")
        .next_steps;
    let resend = steps
        .iter()
        .find(|step| step.type_ == NextStepType::SendUnconfirmed)
        .expect("a step that resends");
    scenario.start_consumer(accept()).await;
    user.expect_output(
        &format!("{} --yes", resend.command),
        0,
        &["Done: 5 processed."],
    )
    .await;
    let records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    assert_eq!(
        records
            .iter()
            .filter(|record| record.header("fixed").is_some())
            .count(),
        10
    );
}

#[tokio::test]
async fn blocked_by_other_readers() {
    let (scenario, user) = set_up("end-blocked", 5).await;
    for group in ["cache-10001", "cache-10002"] {
        scenario
            .clients
            .request(
                "startConsumer",
                json!({"name": group, "group": group, "topics": [scenario.name]}),
            )
            .await;
    }
    let preview = || user.shell("kubectl redrive preview end-blocked || true", 0);
    until("both readers", preview, |output| {
        output.contains("2 groups")
    })
    .await;
    scenario.start_consumer(accept()).await;
    start(&scenario, json!({})).await;
    let command = recommended(&scenario, &user, "Blocked", NextStepType::SendRest).await;
    let printed = user.run("status try", 5).await;
    assert!(!printed.contains("allowOtherReaders"), "{printed}");
    let flags = printed
        .lines()
        .find_map(|line| line.strip_prefix("  To accept the duplicates: add "))
        .expect("a remedy");
    assert_eq!(flags, "--allow-reader 'cache-*'");
    send_the_rest(&scenario, &user, &format!("{command} {flags}"), 5).await;
    for group in ["cache-10001", "cache-10002"] {
        scenario
            .clients
            .request("stopConsumer", json!({"name": group}))
            .await;
    }
}

#[tokio::test]
async fn selection_changed() {
    let (scenario, user) = set_up("end-changed", 5).await;
    scenario.start_consumer(accept()).await;
    scenario.create_replay("try", json!({})).await;
    let token = scenario.until_previewed("try").await.token;
    user.run("replay end-changed --limit 2 --yes", 0).await;
    scenario
        .patch_replay("try", json!({"action": "Replay", "previewToken": token}))
        .await;
    let command = recommended(&scenario, &user, "SelectionChanged", NextStepType::SendRest).await;
    send_the_rest(&scenario, &user, &command, 5).await;
}

#[tokio::test]
async fn queue_deleted() {
    let (scenario, user) = set_up("end-gone", 15).await;
    start_first_step(&scenario).await;
    scenario
        .dlqs()
        .delete(&scenario.name, &Default::default())
        .await
        .expect("the queue is deleted");
    let command = recommended(&scenario, &user, "DLQGone", NextStepType::SendRest).await;
    let queue = || async {
        scenario
            .dlqs()
            .get_opt(&scenario.name)
            .await
            .expect("a response")
    };
    until("the deletion", queue, Option::is_none).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario.start_consumer(accept()).await;
    send_the_rest(&scenario, &user, &command, 15).await;
}

#[tokio::test]
async fn target_recreated() {
    let (scenario, user) = set_up("end-recreated", 15).await;
    start_first_step(&scenario).await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.name}))
        .await;
    scenario
        .clients
        .create_topic(&scenario.name, 1, json!({}))
        .await;
    let is_changed = |status: &DLQReplayStatus| {
        reason(status) == "TargetChanged"
            && !status.watch.as_ref().is_some_and(|watch| watch.active)
    };
    let status = scenario
        .until_replay("try", "the end of the watch", is_changed)
        .await
        .status
        .expect("a status");
    let first = status.next_steps.first().expect("a step").type_;
    assert!(
        status
            .next_steps
            .iter()
            .any(|step| step.type_ == NextStepType::ShowQueue),
        "{status:?}"
    );
    user.run(
        &recommended(&scenario, &user, "TargetChanged", first).await,
        0,
    )
    .await;
}
