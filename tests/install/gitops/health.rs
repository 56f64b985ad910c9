//! Health and actions for objects in every state.

use super::*;
use crate::support::apply::{Objects, with};
use crate::support::{Cluster, Story, free, until};
use redrive::api::outcome::{self, Reason, Stage};
use redrive::api::{DLQReplay, ShareGroupDLQ, Time};

fn read(path: PathBuf) -> Value {
    yaml(&std::fs::read_to_string(path).expect("a file"))
}

fn rows(list: &Value) -> &[Value] {
    list.as_array().filter(|rows| !rows.is_empty()).expect("some rows")
}

#[test]
fn the_tests_in_argo_cds_own_format_pass() {
    for kind in ["ShareGroupDLQ", "DLQReplay"] {
        let folder = argocd().join("resource_customizations/redrive.dev").join(kind);
        for test in rows(&read(folder.join("health_test.yaml"))["tests"]) {
            assert_eq!(health(&read(folder.join(text(&test["inputPath"])))), test["healthStatus"], "{test}");
        }
        let tests = read(folder.join("actions/action_test.yaml"));
        let object = |path: &Value| read(folder.join("actions").join(text(path)));
        for test in rows(&tests["discoveryTests"]) {
            let expected =
                rows(&test["result"]).iter().map(|one| (text(&one["name"]), json!({"disabled": one["disabled"]})));
            assert_eq!(offered(&object(&test["inputPath"])), expected.collect::<Value>(), "{test}");
        }
        for test in rows(&tests["actionTests"]) {
            assert_eq!(act(text(&test["action"]), &object(&test["inputPath"])), object(&test["expectedOutputPath"]));
        }
    }
}

#[tokio::test]
async fn every_state_of_a_replay_has_its_health() {
    let cluster = Cluster::shared().await;
    cluster.namespace("gitops-states").await;
    let replays = Objects::of::<DLQReplay>(cluster.client().await, "gitops-states");
    let spec = json!({"dlqRef": {"name": "orders"}});
    assert_eq!(verdicts(&replays.apply("r", &spec).await.expect("it is taken")), ["Progressing", "InProgress"]);
    for reason in Reason::ALL {
        let mut conditions = Vec::new();
        outcome::set(&mut conditions, reason, "why", Some(1), &Time(jiff::Timestamp::now()));
        let stored = replays.apply_status("r", &json!({"observedGeneration": 1, "conditions": conditions})).await;
        let expected = match reason.stage() {
            Stage::Working => ["Progressing", "InProgress"],
            Stage::Resting => ["Suspended", "Current"],
            Stage::Succeeded | Stage::Cancelled => ["Healthy", "Current"],
            Stage::Failed => ["Degraded", "Failed"],
        };
        assert_eq!(verdicts(&stored.expect("it is taken")), expected, "{reason}");
    }
    let changed = replays.apply("r", &with(&spec, json!({"suspend": true}))).await.expect("it is taken");
    assert_eq!(verdicts(&changed), ["Progressing", "InProgress"]);
}

#[tokio::test]
async fn every_state_of_a_queue_has_its_health() {
    let story = Story::begin("gitops-queues").await;
    let queues = Objects::of::<ShareGroupDLQ>(story.dlqs().into_client(), &story.namespace);
    let kafka = json!({"bootstrapServers": story.kafka.proxied()});
    let spec = json!({"kafka": kafka, "groupId": story.name, "topic": {"create": "Always"}});
    let nowhere = json!({"groupId": "gitops-nowhere", "kafka": {"bootstrapServers": format!("127.0.0.1:{}", free())}});
    for (name, change, expected) in [
        ("first", json!({}), ["Healthy", "Current"]),
        ("second", json!({}), ["Degraded", "Failed"]),
        ("first", json!({"suspend": true}), ["Suspended", "Current"]),
        ("second", json!({"suspend": true}), ["Degraded", "Failed"]),
        ("unmade", json!({"groupId": "gitops-unmade", "suspend": true}), ["Suspended", "InProgress"]),
        ("unreachable", nowhere, ["Progressing", "InProgress"]),
    ] {
        let unseen = queues.apply(name, &with(&spec, change)).await.expect("it is taken");
        assert_eq!(verdicts(&unseen), ["Progressing", "InProgress"]);
        let is_seen = |queue: &Value| queue["status"]["observedGeneration"] == queue["metadata"]["generation"];
        let queue = async || json!(story.dlqs().get(name).await.expect("the queue"));
        until(&format!("{name} as {expected:?}"), queue, |queue| is_seen(queue) && verdicts(queue) == expected).await;
    }
}

#[tokio::test]
async fn the_patch_keeps_what_else_argo_cd_is_set_to() {
    let cluster = Cluster::shared().await;
    cluster.namespace("argocd").await;
    cluster.kubectl(&["-n", "argocd", "create", "configmap", "argocd-cm", "--from-literal=url=x"]).await.expect("one");
    let patch = ["-n", "argocd", "patch", "configmap", "argocd-cm", "--patch-file", "/dev/stdin", "-o", "json"];
    let patched = cluster.kubectl_with(&patch, &CONFIG.to_string()).await.expect("it is taken");
    assert_eq!(yaml(&patched)["data"], with(&CONFIG["data"], json!({"url": "x"})));
}
