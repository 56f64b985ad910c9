//! Sync, prune, replace and force: the calls that Argo CD and Flux make, under the names of their field managers.

use super::*;
use crate::support::apply::with;
use crate::support::{Cluster, Story, accept, reason, until};
use redrive::api::dlq_query::{ActivityQuestion, GroupsQuestion};

const FLUX: &str = "apply --server-side --force-conflicts --field-manager=kustomize-controller";
const ARGO: &str = "apply --field-manager=argocd-controller";
const ARGO_SERVER_SIDE: &str = "apply --server-side --force-conflicts --field-manager=argocd-controller";
const ARGO_REPLACE: &str = "replace --field-manager=argocd-controller";

async fn call(namespace: &str, command: &str, object: &Value) -> Result<String, String> {
    let arguments: Vec<_> = command.split(' ').chain(["-n", namespace, "-f", "-"]).collect();
    Cluster::shared().await.kubectl_with(&arguments, &object.to_string()).await
}

/// The spec afterwards.
async fn write(namespace: &str, command: &str, object: &Value) -> Value {
    let stored = call(namespace, &format!("{command} -o jsonpath={{.spec}}"), object).await.expect(command);
    serde_json::from_str(&stored).expect("JSON")
}

async fn patch(namespace: &str, manager: &str, object: &Value, spec: &Value) {
    write(namespace, &format!("patch --field-manager={manager} --type=merge -p {}", json!({"spec": spec})), object)
        .await;
}

/// What a forced sync does, and a sync after a prune.
async fn recreate(namespace: &str, object: &Value) {
    call(namespace, "delete", object).await.expect("it is deleted");
    write(namespace, FLUX, object).await;
}

fn replay(name: &str, dlq: &str, more: Value) -> Value {
    manifest("DLQReplay", name, with(&json!({"dlqRef": {"name": dlq}}), more))
}

#[tokio::test]
async fn a_sync_keeps_what_was_set_on_call_unless_git_names_the_field() {
    let namespace = "gitops-fields";
    Cluster::shared().await.namespace(namespace).await;
    let on_call = json!({"action": "Replay", "suspend": true, "messagesPerSecond": 5});
    for (name, sync) in [("flux", FLUX), ("argo", ARGO), ("argo-server-side", ARGO_SERVER_SIDE)] {
        let git = |more| replay(name, "orders", more);
        let first = write(namespace, sync, &git(json!({}))).await;
        patch(namespace, "redrive-cli", &git(json!({})), &on_call).await;
        assert_eq!(write(namespace, sync, &git(json!({}))).await, with(&first, on_call.clone()), "{name}");
        assert_eq!(write(namespace, sync, &git(json!({"suspend": false}))).await["suspend"], false, "{name}");
        for fixed in [json!({"action": "Preview"}), json!({"selection": {"limit": 1}})] {
            assert!(call(namespace, sync, &git(fixed)).await.expect_err(name).contains("cannot change"));
        }
    }
    let (preview, started) =
        (replay("argo", "orders", json!({})), replay("argo", "orders", json!({"action": "Replay"})));
    patch(namespace, "redrive-cli", &preview, &on_call).await;
    assert!(call(namespace, ARGO_REPLACE, &preview).await.expect_err("refused").contains("action cannot change"));
    assert_eq!(write(namespace, ARGO_REPLACE, &started).await["suspend"], false);
}

#[tokio::test]
async fn made_anew_a_replay_sends_nothing_and_forced_to_change_only_what_is_open() {
    let name = "gitops-anew";
    let story = Story::with_one_partition(name, 6).await;
    story.start_consumer(accept()).await;
    let git = |limit: i32| replay("fix", name, json!({"action": "Replay", "selection": {"limit": limit}}));
    let end = async || (story.finished("fix").await.0, story.replayed(name, "fix", "read_uncommitted").await.len());
    write(name, FLUX, &git(2)).await;
    assert_eq!(end().await, ("AllSettled".into(), 2));
    recreate(name, &git(2)).await;
    assert_eq!(end().await, ("AlreadyReplayed".into(), 2));
    recreate(name, &git(100)).await;
    assert_eq!(end().await, ("AllSettled".into(), 6));
}

#[tokio::test]
async fn argo_cds_actions_steer_a_replay_and_a_prune_cancels_it_and_keeps_the_dead_letters() {
    let name = "gitops-prune";
    let story = Story::with_one_partition(name, 300).await;
    story.start_consumer(accept()).await;
    let git = replay("fix", name, json!({"messagesPerSecond": 1}));
    write(name, ARGO, &git).await;
    let click = async |action: &str| {
        let live = async || json!(story.replay("fix").await);
        let live = until(action, live, |live| offered(live)[action]["disabled"] == false).await;
        patch(name, "argocd-server", &git, &act(action, &live)["spec"]).await;
        write(name, ARGO, &git).await;
    };
    click("start").await;
    story.until_sent("fix", 1).await;
    click("pause").await;
    story.until_replay("fix", "the pause", |status| reason(status) == "Suspended").await;
    click("resume").await;
    story.until_replay("fix", "that it goes on", |status| reason(status) != "Suspended").await;

    call(name, "delete", &git).await.expect("it is pruned");
    let logged = async || crate::query::ask::<ActivityQuestion>(&story, json!({})).await.replays.remove(0);
    let logged = until("its end", logged, |logged| logged.end.is_some()).await;
    assert_eq!(logged.end.expect("an end").reason, "Cancelled");
    let queue = story.dlqs().get(name).await.expect("the queue");
    recreate(name, &manifest("ShareGroupDLQ", name, json!(queue.spec))).await;
    story.until_dlq("Ready", "True").await;
    assert_eq!(crate::query::ask::<GroupsQuestion>(&story, json!({})).await.messages, 300 - logged.sent);

    let deleting = manifest("ShareGroupDLQ", name, with(&json!(queue.spec), json!({"deletionPolicy": "Delete"})));
    write(name, FLUX, &deleting).await;
    let finalizers = async || story.dlqs().get(name).await.expect("the queue").metadata.finalizers;
    until("that the policy counts", finalizers, Option::is_some).await;
    recreate(name, &deleting).await;
    story.until_dlq("Ready", "True").await;
    assert_eq!(crate::query::ask::<GroupsQuestion>(&story, json!({})).await.messages, 0);
}
