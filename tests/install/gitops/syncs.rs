//! Sync, prune, replace and force, simulated with the requests and field manager names that Argo CD
//! and Flux use.

use super::*;
use crate::plugin::user::assert_contains;
use crate::support::apply::merge_patch;
use crate::support::{Cluster, Scenario, accept, message, reason, until};
use redrive::api::dlq_query::{ActivityQuestion, GroupsQuestion};

const FLUX: &str = "apply --server-side --force-conflicts --field-manager=kustomize-controller";
const ARGO: &str = "apply --field-manager=argocd-controller";
const ARGO_SERVER_SIDE: &str =
    "apply --server-side --force-conflicts --field-manager=argocd-controller";
const ARGO_REPLACE: &str = "replace --field-manager=argocd-controller";

async fn kubectl(namespace: &str, command: &str, object: &Value) -> Result<String, String> {
    let arguments: Vec<_> = command
        .split(' ')
        .chain(["-n", namespace, "-f", "-"])
        .collect();
    Cluster::shared()
        .await
        .kubectl_with_stdin(&arguments, &object.to_string())
        .await
}

/// Runs a kubectl command that writes the object, and returns the stored spec.
async fn write(namespace: &str, command: &str, object: &Value) -> Value {
    let stored = kubectl(
        namespace,
        &format!("{command} -o jsonpath={{.spec}}"),
        object,
    )
    .await
    .expect(command);
    serde_json::from_str(&stored).expect("JSON")
}

async fn patch(namespace: &str, manager: &str, object: &Value, spec: &Value) {
    let command = format!(
        "patch --field-manager={manager} --type=merge -p {}",
        json!({"spec": spec})
    );
    write(namespace, &command, object).await;
}

/// Deletes and reapplies the object, like a forced sync or a sync after a prune.
async fn recreate(namespace: &str, object: &Value) {
    kubectl(namespace, "delete", object)
        .await
        .expect("delete the object");
    write(namespace, FLUX, object).await;
}

fn replay(name: &str, dlq: &str, overrides: Value) -> Value {
    manifest(
        "DLQReplay",
        name,
        merge_patch(&json!({"dlqRef": {"name": dlq}}), overrides),
    )
}

#[tokio::test]
async fn sync_keeps_manual_changes_to_fields_not_in_git() {
    let namespace = "gitops-fields";
    Cluster::shared().await.create_namespace(namespace).await;
    let manual_change = json!({"action": "Replay", "suspend": true, "messagesPerSecond": 5});
    for (name, sync) in [
        ("flux", FLUX),
        ("argo", ARGO),
        ("argo-server-side", ARGO_SERVER_SIDE),
    ] {
        let in_git = |overrides| replay(name, "orders", overrides);
        let initial = write(namespace, sync, &in_git(json!({}))).await;
        patch(namespace, "redrive-cli", &in_git(json!({})), &manual_change).await;
        assert_eq!(
            write(namespace, sync, &in_git(json!({}))).await,
            merge_patch(&initial, manual_change.clone()),
            "{name}"
        );
        assert_eq!(
            write(namespace, sync, &in_git(json!({"suspend": false}))).await["suspend"],
            false,
            "{name}"
        );
        for forbidden_change in [
            json!({"action": "Preview"}),
            json!({"selection": {"limit": 1}}),
        ] {
            assert!(
                kubectl(namespace, sync, &in_git(forbidden_change))
                    .await
                    .expect_err(name)
                    .contains("cannot change")
            );
        }
    }
    let preview = replay("argo", "orders", json!({}));
    let started = replay("argo", "orders", json!({"action": "Replay"}));
    patch(namespace, "redrive-cli", &preview, &manual_change).await;
    assert!(
        kubectl(namespace, ARGO_REPLACE, &preview)
            .await
            .expect_err("a rejection")
            .contains("action cannot change")
    );
    assert_eq!(
        write(namespace, ARGO_REPLACE, &started).await["suspend"],
        false
    );
}

#[tokio::test]
async fn recreated_replay_sends_only_open_messages() {
    let name = "gitops-recreate";
    let scenario = Scenario::with_one_partition(name, 6).await;
    scenario.start_consumer(accept()).await;
    let in_git = |limit: i32| {
        replay(
            "fix",
            name,
            json!({"action": "Replay", "selection": {"limit": limit}}),
        )
    };
    let outcome = async || {
        (
            scenario.until_finished("fix").await.0,
            scenario
                .replayed(name, "fix", "read_uncommitted")
                .await
                .len(),
        )
    };
    write(name, FLUX, &in_git(2)).await;
    assert_eq!(outcome().await, ("AllSettled".into(), 2));
    recreate(name, &in_git(2)).await;
    assert_eq!(outcome().await, ("AlreadyReplayed".into(), 2));
    recreate(name, &in_git(100)).await;
    assert_eq!(outcome().await, ("AllSettled".into(), 6));
    recreate(name, &in_git(100)).await;
    assert_contains(
        &message(&scenario.until_finished("fix").await.1),
        &["has already run"],
    );
}

#[tokio::test]
async fn replay_starts_from_the_fields_that_its_preview_gives_and_runs_once() {
    let name = "gitops-commit";
    let scenario = Scenario::with_one_partition(name, 3).await;
    scenario.start_consumer(accept()).await;
    write(name, FLUX, &replay("fix", name, json!({}))).await;
    scenario.until_previewed("fix").await;

    let instructions = message(&scenario.replay("fix").await.status.expect("a status"));
    let fields = instructions
        .split('`')
        .skip(1)
        .step_by(2)
        .filter_map(|quoted| quoted.split_once(": "));
    let in_git = replay("fix", name, fields.collect());
    assert_eq!(
        write(name, FLUX, &in_git).await["previewToken"],
        scenario.until_previewed("fix").await.token
    );
    assert_eq!(scenario.until_finished("fix").await.0, "AllSettled");

    recreate(name, &in_git).await;
    assert_eq!(scenario.until_finished("fix").await.0, "AlreadyReplayed");
    assert_eq!(
        scenario
            .replayed(name, "fix", "read_uncommitted")
            .await
            .len(),
        3
    );
}

#[tokio::test]
async fn actions_control_a_replay_and_prune_cancels_it() {
    let name = "gitops-prune";
    let scenario = Scenario::with_one_partition(name, 300).await;
    scenario.start_consumer(accept()).await;
    let in_git = replay("fix", name, json!({"messagesPerSecond": 1}));
    write(name, ARGO, &in_git).await;
    let click = async |action: &str| {
        let live = async || json!(scenario.replay("fix").await);
        let live = until(action, live, |live| {
            offered_actions(live)[action]["disabled"] == false
        })
        .await;
        patch(
            name,
            "argocd-server",
            &in_git,
            &run_action(action, &live)["spec"],
        )
        .await;
        write(name, ARGO, &in_git).await;
    };
    click("start").await;
    scenario.until_sent("fix", 1).await;
    click("pause").await;
    scenario
        .until_replay("fix", "the replay to be suspended", |status| {
            reason(status) == "Suspended"
        })
        .await;
    click("resume").await;
    scenario
        .until_replay("fix", "the replay to resume", |status| {
            reason(status) != "Suspended"
        })
        .await;

    kubectl(name, "delete", &in_git)
        .await
        .expect("prune the DLQReplay");
    let activity = async || {
        crate::query::run_query::<ActivityQuestion>(&scenario, json!({}))
            .await
            .replays
            .remove(0)
    };
    let activity = until(
        "the ledger to record the end of the replay",
        activity,
        |activity| activity.end.is_some(),
    )
    .await;
    assert_eq!(activity.end.expect("a finished replay").reason, "Cancelled");

    // Recreating the ShareGroupDLQ keeps the dead letters by default.
    let queue = scenario.dlqs().get(name).await.expect("the queue");
    recreate(name, &manifest("ShareGroupDLQ", name, json!(queue.spec))).await;
    scenario.until_dlq("Ready", "True").await;
    assert_eq!(
        crate::query::run_query::<GroupsQuestion>(&scenario, json!({}))
            .await
            .messages,
        300 - activity.sent
    );

    // With deletionPolicy: Delete, recreating it deletes them.
    let deleting = manifest(
        "ShareGroupDLQ",
        name,
        merge_patch(&json!(queue.spec), json!({"deletionPolicy": "Delete"})),
    );
    write(name, FLUX, &deleting).await;
    let finalizers = async || {
        scenario
            .dlqs()
            .get(name)
            .await
            .expect("the queue")
            .metadata
            .finalizers
    };
    until(
        "the finalizer for deletionPolicy: Delete",
        finalizers,
        Option::is_some,
    )
    .await;
    recreate(name, &deleting).await;
    scenario.until_dlq("Ready", "True").await;
    assert_eq!(
        crate::query::run_query::<GroupsQuestion>(&scenario, json!({}))
            .await
            .messages,
        0
    );
}
