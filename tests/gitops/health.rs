//! The health that both tools give to objects in every state, and the actions of Argo CD.

use super::project::{Project, Tool};
use super::{condition, text, yaml};
use crate::support::apply::{Objects, merge_patch};
use crate::support::gitops::argocd_config;
use crate::support::{Cluster, tool};
use futures::future::join_all;
use futures::{StreamExt, stream};
use redrive::api::outcome::{self, Reason, Stage};
use redrive::api::{DLQReplay, Time};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// Runs a script of Redrive's `argocd-cm` patch on an object, with Argo CD's command line.
fn evaluate(command: &str, object: &Value, arguments: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("object"), object.to_string()).expect("a file");
    std::fs::write(dir.path().join("config"), argocd_config()).expect("a file");
    let output = std::process::Command::new(tool("argocd"))
        .args(["admin", "settings", "resource-overrides", command, "object"])
        .args(arguments)
        .args(["--argocd-cm-path", "config"])
        .current_dir(&dir)
        .env("KUBECONFIG", "/dev/null")
        .output()
        .expect("argocd runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

fn argo_cd_health(object: &Value) -> Value {
    let output = evaluate("health", object, &[]);
    let field = |name| output.lines().find_map(|line| line.strip_prefix(name));
    json!({"status": field("STATUS: "), "message": field("MESSAGE: ")})
}

/// Asks Flux through a Kustomization that only checks the object.
async fn flux_health(project: &Project, object: &Value) -> String {
    let (kind, name) = (text(&object["kind"]), text(&object["metadata"]["name"]));
    let check = json!({"apiVersion": object["apiVersion"], "kind": kind, "name": name, "namespace": project.name()});
    let spec = json!({"path": "service", "healthChecks": [check], "timeout": "30s"});
    let folder = format!("check-{name}");
    project.deploy(&folder, spec).await;

    let has_result =
        async |it: &Value| ["True", "False"].contains(&text(&condition(it, "Healthy")["status"]));
    let checked = project
        .until(&project.sync_object(&folder), "the check", has_result)
        .await;
    let healthy = condition(&checked, "Healthy");
    if healthy["status"] == "True" {
        return "Current".into();
    }
    crate::docs::captures(r"status: '(\w+)'", text(&healthy["message"])).concat()
}

/// Each case is an object with its health under Argo CD and under Flux.
async fn assert_health(project: &Project, cases: &[(Value, [&str; 2])]) {
    // Each check polls with kubectl, and dozens at once would starve Flux for the other tests too.
    let checks = stream::iter(cases).map(|(object, _)| flux_health(project, object));
    let under_flux: Vec<_> = checks.buffered(4).collect().await;
    for ((object, expected), flux) in cases.iter().zip(under_flux) {
        let argo_cd = argo_cd_health(object);
        let name = &object["metadata"]["name"];
        assert_eq!([text(&argo_cd["status"]), &flux], *expected, "{name}");
    }
}

fn folder_of(kind: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!(
        "gitops/argocd/resource_customizations/redrive.dev/{kind}"
    ))
}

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
        let folder = folder_of(kind);
        for test in non_empty(&read_yaml(folder.join("health_test.yaml"))["tests"]) {
            let object = read_yaml(folder.join(text(&test["inputPath"])));
            assert_eq!(argo_cd_health(&object), test["healthStatus"], "{test}");
        }

        let tests = read_yaml(folder.join("actions/action_test.yaml"));
        let object = |path: &Value| read_yaml(folder.join("actions").join(text(path)));
        for test in non_empty(&tests["discoveryTests"]) {
            let table = evaluate("list-actions", &object(&test["inputPath"]), &[]);
            let rows = table
                .lines()
                .skip(1)
                .map(|row| Vec::from_iter(row.split_whitespace()).join(" "));
            let expected = non_empty(&test["result"])
                .iter()
                .map(|action| format!("{} {}", text(&action["name"]), action["disabled"]));
            assert_eq!(BTreeSet::from_iter(rows), expected.collect(), "{test}");
        }
        for test in non_empty(&tests["actionTests"]) {
            let input = object(&test["inputPath"]);
            let diff = evaluate("run-action", &input, &[text(&test["action"])]);
            let added: Vec<_> = diff
                .lines()
                .filter_map(|line| line.strip_prefix('>'))
                .collect();
            let output = merge_patch(&input, json!({"spec": yaml(&added.join("\n"))}));
            assert_eq!(output, object(&test["expectedOutputPath"]), "{diff}");
        }
    }
}

/// Argo CD's layout needs a copy of the scripts for each kind.
#[test]
fn both_kinds_of_queue_have_the_same_scripts() {
    let config = yaml(&argocd_config());
    for section in ["health", "actions"] {
        let scripts = |kind| {
            text(&config["data"][format!("resource.customizations.{section}.redrive.dev_{kind}")])
        };
        assert!(!scripts("ShareGroupDLQ").is_empty());
        assert_eq!(scripts("ConsumerGroupDLQ"), scripts("ShareGroupDLQ"));
    }
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn every_replay_reason_maps_to_a_health_status() {
    let project = Project::start(Tool::Flux, "reasons").await;
    project.scenario.operator.terminate();
    project.scenario.operator.until_exited().await;
    let (cluster, namespace) = (Cluster::shared().await, project.name());
    let replays = Objects::new::<DLQReplay>(cluster.client().await, namespace);
    let as_operator =
        Objects::new::<DLQReplay>(cluster.client_as(namespace, "redrive").await, namespace);
    let spec = json!({"dlqRef": {"name": "orders"}});
    let with_reason = async |name: &str, reason| {
        replays.apply(name, &spec).await.expect("a valid object");
        let (mut conditions, now) = (Vec::new(), Time(jiff::Timestamp::now()));
        outcome::set(&mut conditions, reason, "why", Some(1), &now);
        let status = json!({"observedGeneration": 1, "conditions": conditions});
        as_operator
            .apply_status(name, &status)
            .await
            .expect("a valid status")
    };

    with_reason("changed", Reason::AllSettled).await;
    let mut cases = Vec::new();
    for (name, change) in [("new", json!({})), ("changed", json!({"suspend": true}))] {
        let unreconciled = replays.apply(name, &merge_patch(&spec, change)).await;
        cases.push((
            unreconciled.expect("a valid object"),
            ["Progressing", "InProgress"],
        ));
    }
    for reason in Reason::ALL {
        let expected = match reason.stage() {
            Stage::Working => ["Progressing", "InProgress"],
            Stage::Resting if reason == Reason::AwaitingReplay => ["Healthy", "Current"],
            Stage::Resting => ["Suspended", "Current"],
            Stage::Succeeded | Stage::Cancelled => ["Healthy", "Current"],
            Stage::Failed => ["Degraded", "Failed"],
        };
        cases.push((
            with_reason(&reason.to_string().to_lowercase(), reason).await,
            expected,
        ));
    }
    assert_health(&project, &cases).await;
}

#[tokio::test]
#[ignore = "needs a network namespace: make test SHARDS=gitops"]
async fn every_queue_state_maps_to_a_health_status() {
    const HEALTHY: [&str; 2] = ["Healthy", "Current"];
    const WAITING: [&str; 2] = ["Progressing", "InProgress"];
    const STALLED: [&str; 2] = ["Degraded", "Failed"];
    let project = Project::with_queue(Tool::Flux, "states", json!({})).await;
    let scenario = &project.scenario;
    scenario
        .clients
        .create_topic("states-dlt", 1, json!({}))
        .await;
    let share = |name, change| project.queue(name, change);
    let consumer = |name: &str, change| {
        let kafka = json!({"bootstrapServers": scenario.kafka.direct()});
        let spec = json!({"kafka": kafka, "groupId": name, "topic": {"name": "states-dlt"}, "format": "Spring"});
        project.manifest("ConsumerGroupDLQ", name, merge_patch(&spec, change))
    };
    let unreachable = json!({"groupId": "nowhere", "kafka": {"bootstrapServers": "127.0.0.1:1"}});
    let (suspend, topic) = (
        json!({"suspend": true}),
        |name: &str| json!({"topic": {"name": name}}),
    );

    // Each queue has the reason of a condition that shows its final state.
    let queues = [
        (
            share("second", json!({})),
            "Stalled",
            "ResourceConflict",
            STALLED,
        ),
        (
            share("third", suspend.clone()),
            "Stalled",
            "ResourceConflict",
            STALLED,
        ),
        (
            share("ready", json!({"groupId": "states-ready"})),
            "TopicReady",
            "Created",
            HEALTHY,
        ),
        (
            share(
                "pending",
                json!({"groupId": "states-later", "suspend": true}),
            ),
            "Ready",
            "Suspended",
            ["Healthy", "InProgress"],
        ),
        (
            share("unreachable", unreachable.clone()),
            "Ready",
            "KafkaUnreachable",
            WAITING,
        ),
        (
            consumer("spring", json!({})),
            "TopicReady",
            "Exists",
            HEALTHY,
        ),
        (
            consumer("spring-suspended", suspend),
            "TopicReady",
            "Exists",
            HEALTHY,
        ),
        (
            consumer("spring-early", topic("states-later-dlt")),
            "Ready",
            "TopicMissing",
            HEALTHY,
        ),
        (
            consumer("spring-ledger", topic(&scenario.ledger())),
            "Ready",
            "InvalidTopicName",
            STALLED,
        ),
        (
            consumer("spring-unreachable", unreachable),
            "Ready",
            "KafkaUnreachable",
            WAITING,
        ),
    ];
    let settled = queues.map(async |(manifest, type_, reason, expected)| {
        project.apply(&manifest).await;
        let name = format!(
            "{}/{}",
            text(&manifest["kind"]),
            text(&manifest["metadata"]["name"])
        );
        let has_reason = async |queue: &Value| condition(queue, type_)["reason"] == reason;
        (project.until(&name, reason, has_reason).await, expected)
    });
    assert_health(&project, &join_all(settled).await).await;
}
