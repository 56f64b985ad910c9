//! Replays that are started, stopped and restored from Git.

use super::project::{Project, Tool};
use super::{condition, text};
use crate::docs::{captures, read};
use crate::plugin::user::{assert_contains, suggested_command};
use crate::support::apply::merge_patch;
use crate::support::gitops::ACCOUNT;
use crate::support::{accept, message, reason, reject, until};
use redrive::api::dlq_query::ActivityQuestion;
use serde_json::{Value, json};

under_both_tools!(
    restored_replay_reports_having_run,
    recreated_replay_keeps_its_failure,
    recreated_replay_stays_canceled,
    sync_keeps_a_pause_and_prune_cancels,
);

const FILE: &str = "replays/fix";

/// Returns a project with open messages, whose folder `replays` has a previewed replay `fix`.
async fn previewed(tool: Tool, name: &str, messages: usize, rules: Value, spec: Value) -> Project {
    let project = Project::with_queue(tool, name, json!({})).await;
    project.fail(messages).await;
    project.scenario.start_consumer(rules).await;
    project.write(FILE, &replay(&project, spec));
    project.commit().await;
    project.deploy("replays", json!({})).await;
    project.until_synced("replays").await;
    project.scenario.until_previewed("fix").await;
    project
}

fn replay(project: &Project, overrides: Value) -> Value {
    let spec = merge_patch(&json!({"dlqRef": {"name": project.name()}}), overrides);
    project.manifest("DLQReplay", "fix", spec)
}

/// Commits the fields that the preview's message gives.
async fn commit_start(project: &Project, spec: Value) {
    let instructions = message(
        &project
            .scenario
            .replay("fix")
            .await
            .status
            .expect("a status"),
    );
    let quoted = instructions.split('`').skip(1).step_by(2);
    let fields: Value = quoted.filter_map(|it| it.split_once(": ")).collect();
    assert!(fields["previewToken"].is_string(), "{instructions}");
    project.write(FILE, &replay(project, merge_patch(&spec, fields)));
    project.commit().await;
    project.until_synced("replays").await;
}

/// Deletes the replay, and returns the reason and the message of the one that the tool recreates.
async fn recreate(project: &Project) -> (String, String) {
    let old = project.get("dlqreplay/fix").await;
    project.user.shell("kubectl delete dlqreplay fix", 0).await;
    project.resync("replays").await;
    let is_recreated = async |new: &Value| {
        new["metadata"]["uid"] != old["metadata"]["uid"]
            && condition(new, "Finished")["status"] == "True"
    };
    let new = project
        .until("dlqreplay/fix", "a new replay", is_recreated)
        .await;
    let succeeded = condition(&new, "Succeeded");
    (
        text(&succeeded["reason"]).into(),
        text(&succeeded["message"]).into(),
    )
}

async fn sent(project: &Project) -> usize {
    let records = project
        .scenario
        .replayed(project.name(), "fix", "read_uncommitted");
    records.await.len()
}

async fn restored_replay_reports_having_run(tool: Tool) {
    let project = previewed(tool, "restore", 3, accept(), json!({})).await;
    let name = project.name();
    let only_replayer = format!(
        "kubectl create rolebinding replayer --clusterrole redrive-replayer --serviceaccount {name}:{ACCOUNT}
        kubectl delete rolebinding {ACCOUNT}"
    );
    project.user.shell(&only_replayer, 0).await;
    commit_start(&project, json!({})).await;
    assert_eq!(project.scenario.until_finished("fix").await.0, "AllSettled");

    project.remove(FILE);
    project.commit().await;
    project.until_gone("dlqreplay/fix").await;
    let user = &project.user;
    user.expect_output("status fix", 1, &["For deleted ones:"])
        .await;
    project.revert().await;
    project.until_synced("replays").await;
    let (reason, status) = project.scenario.until_finished("fix").await;
    assert_eq!(reason, "AlreadyReplayed", "{}", message(&status));
    user.expect_output(&format!("show {name}"), 0, &["already ran"])
        .await;
    project.resync("replays").await;
    project.until_synced("replays").await;
    assert_eq!(
        project.scenario.clients.accepted(name).await,
        ["v0", "v1", "v2"]
    );

    // The role still cannot reach another topic through the token of another object.
    let (scenario, elsewhere) = (&project.scenario, format!("{name}-elsewhere"));
    scenario
        .clients
        .create_topic(&elsewhere, 1, json!({}))
        .await;
    let spec = json!({"target": {"topic": elsewhere}, "strategy": "AllAtOnce"});
    scenario.create_replay("elsewhere", spec).await;
    let token = scenario.until_previewed("elsewhere").await.token;
    let spec = json!({"dlqRef": {"name": name}, "action": "Replay", "previewToken": token, "strategy": "AllAtOnce"});
    project.write(
        "replays/quoting",
        &project.manifest("DLQReplay", "quoting", spec),
    );
    project.commit().await;
    project.until_synced("replays").await;
    let (reason, status) = scenario.until_finished("quoting").await;
    assert_eq!(reason, "TokenUnknown");
    assert_contains(&message(&status), &["belongs to DLQReplay elsewhere"]);
    assert!(
        scenario
            .clients
            .read(&elsewhere, "read_uncommitted")
            .await
            .is_empty()
    );
}

async fn recreated_replay_keeps_its_failure(tool: Tool) {
    let project = previewed(tool, "failed", 3, reject(), json!({})).await;
    commit_start(&project, json!({})).await;
    let (first, _) = project.scenario.until_finished("fix").await;
    assert_eq!(first, "MessagesReturned");

    let (reason, message) = recreate(&project).await;
    assert_eq!(reason, first);
    assert_contains(&message, &["has already run"]);
    let expected = ["has already run, so nothing is sent"];
    project.user.expect_output("status fix", 2, &expected).await;
    let advice = project.user.run("rest fix", 1).await;
    let preview = suggested_command(&advice, "preview");
    assert_contains(preview, &["--remainder-of fix"]);
    assert_eq!(
        project.user.json(preview, 0).await["status"]["preview"]["messages"],
        3
    );
    assert_eq!(sent(&project).await, 3);
}

async fn recreated_replay_stays_canceled(tool: Tool) {
    let slow = json!({"messagesPerSecond": 1});
    let project = previewed(tool, "canceled", 300, accept(), slow.clone()).await;
    commit_start(&project, slow).await;
    project.scenario.until_sent("fix", 1).await;
    let cancel = format!("cancel {}", project.name());
    project.user.run(&cancel, 0).await;
    project.resync("replays").await;
    assert_eq!(project.scenario.until_finished("fix").await.0, "Cancelled");

    let before = sent(&project).await;
    assert_eq!(recreate(&project).await.0, "Cancelled");
    assert_eq!(sent(&project).await, before);
}

async fn sync_keeps_a_pause_and_prune_cancels(tool: Tool) {
    let slow = json!({"messagesPerSecond": 1});
    let project = previewed(tool, "prune", 300, accept(), slow.clone()).await;
    let scenario = &project.scenario;
    let application = project.application("replays");
    let control = async |action: &str| match tool {
        Tool::Flux => project.user.run(&format!("{action} fix"), 0).await,
        Tool::ArgoCd => {
            let run = format!("app actions run {application} {action} --kind DLQReplay");
            project.argocd(&run).await
        }
    };
    match tool {
        Tool::Flux => commit_start(&project, slow).await,
        Tool::ArgoCd => {
            let page = read("docs/reference/gitops.md");
            let grant = &captures("(kubectl -n shop create rolebinding .*)", &page)[0];
            let grant = grant.replace("shop", project.name());
            project.user.shell(&grant, 0).await;
            control("start").await;
        }
    }
    scenario.until_sent("fix", 1).await;
    for (action, is_paused) in [("pause", true), ("resume", false)] {
        control(action).await;
        project.resync("replays").await;
        assert_eq!(scenario.replay("fix").await.spec.suspend, is_paused);
        scenario
            .until_replay("fix", action, |status| {
                (reason(status) == "Suspended") == is_paused
            })
            .await;
    }

    project.remove(FILE);
    project.commit().await;
    let activity = async || {
        let answer = crate::query::run_query::<ActivityQuestion>(scenario, json!({}));
        answer.await.replays.remove(0)
    };
    let activity = until("the end of the replay", activity, |it| it.end.is_some()).await;
    assert_eq!(activity.end.expect("an end").reason, "Cancelled");
    assert!(activity.sent < 150, "{} were sent", activity.sent);
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn reverting_only_the_start_is_refused() {
    let project = previewed(Tool::Flux, "revert", 3, accept(), json!({})).await;
    commit_start(&project, json!({})).await;
    project.revert().await;
    project.until_rejected("replays", "cannot change").await;
    assert_eq!(project.scenario.until_finished("fix").await.0, "AllSettled");
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn replay_that_is_deleted_while_it_runs_comes_back_canceled() {
    let spec = json!({"messagesPerSecond": 1, "action": "Replay"});
    let project = previewed(Tool::ArgoCd, "deleted", 300, accept(), spec).await;
    project.scenario.until_sent("fix", 1).await;
    assert_eq!(recreate(&project).await.0, "Cancelled");
}
