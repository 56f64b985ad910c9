//! Health and actions for objects in every state.

use super::*;
use crate::support::apply::{Objects, merge_patch};
use crate::support::{Cluster, Scenario, free_port, until};
use redrive::api::outcome::{self, Reason, Stage};
use redrive::api::{ConsumerGroupDLQ, DLQReplay, ShareGroupDLQ, Time};

fn read_yaml(path: PathBuf) -> Value {
    yaml(&std::fs::read_to_string(path).expect("a file"))
}

fn non_empty(list: &Value) -> &[Value] {
    let items = list.as_array().expect("an array");
    assert!(!items.is_empty(), "the fixture has no entries");
    items
}

#[test]
fn argo_cd_test_fixtures_pass() {
    for kind in ["ShareGroupDLQ", "ConsumerGroupDLQ", "DLQReplay"] {
        let folder = argocd_dir()
            .join("resource_customizations/redrive.dev")
            .join(kind);
        for test in non_empty(&read_yaml(folder.join("health_test.yaml"))["tests"]) {
            assert_eq!(
                health(&read_yaml(folder.join(text(&test["inputPath"])))),
                test["healthStatus"],
                "{test}"
            );
        }
        let tests = read_yaml(folder.join("actions/action_test.yaml"));
        let object = |path: &Value| read_yaml(folder.join("actions").join(text(path)));
        for test in non_empty(&tests["discoveryTests"]) {
            let expected = non_empty(&test["result"]).iter().map(|action| {
                (
                    text(&action["name"]),
                    json!({"disabled": action["disabled"]}),
                )
            });
            assert_eq!(
                offered_actions(&object(&test["inputPath"])),
                expected.collect::<Value>(),
                "{test}"
            );
        }
        for test in non_empty(&tests["actionTests"]) {
            assert_eq!(
                run_action(text(&test["action"]), &object(&test["inputPath"])),
                object(&test["expectedOutputPath"])
            );
        }
    }
}

/// Argo CD's layout needs a copy of the scripts for each kind.
#[test]
fn both_kinds_of_queue_have_the_same_scripts() {
    for section in ["health", "actions"] {
        let scripts = |kind| customization(section, &json!({"kind": kind}));
        assert_eq!(scripts("ConsumerGroupDLQ"), scripts("ShareGroupDLQ"));
    }
}

#[tokio::test]
async fn every_replay_reason_maps_to_a_health_status() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("gitops-states").await;
    let replays = Objects::new::<DLQReplay>(cluster.client().await, "gitops-states");
    let spec = json!({"dlqRef": {"name": "orders"}});
    assert_eq!(
        health_statuses(
            &replays
                .apply("r", &spec)
                .await
                .expect("the API server accepts the object")
        ),
        ["Progressing", "InProgress"]
    );
    for reason in Reason::ALL {
        let mut conditions = Vec::new();
        outcome::set(
            &mut conditions,
            reason,
            "why",
            Some(1),
            &Time(jiff::Timestamp::now()),
        );
        let stored = replays
            .apply_status(
                "r",
                &json!({"observedGeneration": 1, "conditions": conditions}),
            )
            .await;
        let expected = match reason.stage() {
            Stage::Working => ["Progressing", "InProgress"],
            Stage::Resting if reason == Reason::AwaitingReplay => ["Healthy", "Current"],
            Stage::Resting => ["Suspended", "Current"],
            Stage::Succeeded | Stage::Cancelled => ["Healthy", "Current"],
            Stage::Failed => ["Degraded", "Failed"],
        };
        assert_eq!(
            health_statuses(&stored.expect("the API server accepts the object")),
            expected,
            "{reason}"
        );
    }
    let changed = replays
        .apply("r", &merge_patch(&spec, json!({"suspend": true})))
        .await
        .expect("the API server accepts the object");
    assert_eq!(health_statuses(&changed), ["Progressing", "InProgress"]);
}

#[tokio::test]
async fn every_queue_state_maps_to_a_health_status() {
    let scenario = Scenario::start("gitops-queues").await;
    let queues = Objects::new::<ShareGroupDLQ>(scenario.dlqs().into_client(), &scenario.namespace);
    let kafka = json!({"bootstrapServers": scenario.kafka.proxied()});
    let spec = json!({"kafka": kafka, "groupId": scenario.name, "topic": {"create": "Always"}});
    let unreachable = json!({"groupId": "gitops-nowhere", "kafka": {"bootstrapServers": format!("127.0.0.1:{}", free_port())}});
    for (name, change, expected) in [
        ("first", json!({}), ["Healthy", "Current"]),
        ("second", json!({}), ["Degraded", "Failed"]),
        ("first", json!({"suspend": true}), ["Suspended", "Current"]),
        ("second", json!({"suspend": true}), ["Degraded", "Failed"]),
        (
            "no-topic",
            json!({"groupId": "gitops-no-topic", "suspend": true}),
            ["Suspended", "InProgress"],
        ),
        ("unreachable", unreachable, ["Progressing", "InProgress"]),
    ] {
        let unreconciled = queues
            .apply(name, &merge_patch(&spec, change))
            .await
            .expect("the API server accepts the object");
        assert_eq!(
            health_statuses(&unreconciled),
            ["Progressing", "InProgress"]
        );
        let is_reconciled = |queue: &Value| {
            queue["status"]["observedGeneration"] == queue["metadata"]["generation"]
        };
        let queue = async || json!(scenario.dlqs().get(name).await.expect("the queue"));
        until(&format!("{name} as {expected:?}"), queue, |queue| {
            is_reconciled(queue) && health_statuses(queue) == expected
        })
        .await;
    }
}

#[tokio::test]
async fn consumer_group_queue_states_map_to_a_health_status() {
    let scenario = Scenario::start("gitops-applications").await;
    let topic = "gitops-applications-dlt";
    scenario.clients.create_topic(topic, 1, json!({})).await;
    let client = scenario.dlqs().into_client();
    let queues = Objects::new::<ConsumerGroupDLQ>(client.clone(), &scenario.namespace);
    let api = kube::Api::<ConsumerGroupDLQ>::namespaced(client, &scenario.namespace);
    let kafka = json!({"bootstrapServers": scenario.kafka.proxied()});
    let spec = json!({"kafka": kafka, "groupId": "gitops-spring", "topic": {"name": topic}, "format": "Spring"});
    let unreachable = json!({"groupId": "gitops-nowhere", "kafka": {"bootstrapServers": format!("127.0.0.1:{}", free_port())}});
    for (name, change, expected) in [
        ("first", json!({}), ["Healthy", "Current"]),
        ("first", json!({"suspend": true}), ["Suspended", "Current"]),
        (
            "ledger",
            json!({"topic": {"name": scenario.ledger()}}),
            ["Degraded", "Failed"],
        ),
        ("unreachable", unreachable, ["Progressing", "InProgress"]),
    ] {
        let unreconciled = queues
            .apply(name, &merge_patch(&spec, change))
            .await
            .expect("a valid object");
        assert_eq!(
            health_statuses(&unreconciled),
            ["Progressing", "InProgress"]
        );
        let is_reconciled = |queue: &Value| {
            queue["status"]["observedGeneration"] == queue["metadata"]["generation"]
        };
        let queue = async || json!(api.get(name).await.expect("the queue"));
        until(&format!("{name} as {expected:?}"), queue, |queue| {
            is_reconciled(queue) && health_statuses(queue) == expected
        })
        .await;
    }
}

#[tokio::test]
async fn config_patch_keeps_other_argo_cd_settings() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("argocd").await;
    cluster
        .kubectl(&[
            "-n",
            "argocd",
            "create",
            "configmap",
            "argocd-cm",
            "--from-literal=url=x",
        ])
        .await
        .expect("create the ConfigMap");
    let patch = [
        "-n",
        "argocd",
        "patch",
        "configmap",
        "argocd-cm",
        "--patch-file",
        "/dev/stdin",
        "-o",
        "json",
    ];
    let patched = cluster
        .kubectl_with_stdin(&patch, &CONFIG.to_string())
        .await
        .expect("the API server accepts the object");
    assert_eq!(
        yaml(&patched)["data"],
        merge_patch(&CONFIG["data"], json!({"url": "x"}))
    );
}
