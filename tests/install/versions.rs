//! The whole in short, on the version of Kubernetes that is there: `make test-version KUBERNETES=1.30` runs it on another.

use crate::support::{Cluster, Kafka, Operator, accept, reject, until};
use serde_json::{Value, json};
use std::path::Path;

const NAMESPACE: &str = "shop";
/// Of the topic, its group, the ShareGroupDLQ and the DLQReplay alike.
const NAME: &str = "versions";
const MESSAGES: usize = 20;

#[tokio::test]
async fn installed_by_the_chart_it_replays_what_it_declared_for_those_who_may() {
    let (cluster, kafka) = (Cluster::bare().await, Kafka::shared().await);
    install(&cluster).await;
    let _operator = Operator::start_as(&cluster, NAMESPACE, "redrive", &[]).await;
    let clients = kafka.clients();
    clients.create_topic(NAME, 1, json!({})).await;

    let dlq = json!({
        "kafka": {"bootstrapServers": kafka.direct()}, "groupId": NAME, "topic": {"create": "Always"},
        "groupConfig": {"share.auto.offset.reset": "earliest"},
    });
    create(&cluster, "admin", "ShareGroupDLQ", dlq).await.expect("it is declared");
    wait(&cluster, "sharegroupdlq", "condition=Ready").await;
    clients.produce(NAME, MESSAGES, 1).await;
    clients.start_share_consumer(NAME, NAME, NAME, reject()).await;
    wait(&cluster, "sharegroupdlq", &format!("jsonpath={{.status.backlog.messages}}={MESSAGES}")).await;
    clients.change_rules(NAME, accept()).await;

    let replay = json!({"dlqRef": {"name": NAME}, "action": "Replay"});
    // A policy counts a moment after it is made.
    let by_previewer = async || create(&cluster, "previewer", "DLQReplay", replay.clone()).await;
    let refused = until("the policies", by_previewer, Result::is_err).await.expect_err("refused");
    assert!(refused.contains("the verb replay on"), "{refused}");
    create(&cluster, "replayer", "DLQReplay", replay).await.expect("a replayer may");
    wait(&cluster, "dlqreplay", "condition=Succeeded").await;
    let found = clients.read(NAME, "read_committed").await;
    assert_eq!(found.iter().filter(|record| record.header("redrive.replay").is_some()).count(), MESSAGES);
    who_asked_is_recorded_where_it_can_be(&cluster).await;
}

async fn install(cluster: &Cluster) {
    let chart = Path::new(env!("CARGO_MANIFEST_DIR")).join("charts/redrive").to_string_lossy().into_owned();
    let install =
        ["install", "redrive", &chart, "-n", NAMESPACE, "--create-namespace", "--set=image.repository=redrive"];
    cluster.helm(&install).await.expect("it is installed");
    cluster.kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=30s"]).await.expect("CRDs");
    for role in ["previewer", "replayer"] {
        let (of, user) = (format!("--clusterrole=redrive-{role}"), format!("--user={role}"));
        cluster.kubectl(&["create", "rolebinding", role, "-n", NAMESPACE, &of, &user]).await.expect("it is bound");
    }
}

async fn create(cluster: &Cluster, user: &str, kind: &str, spec: Value) -> Result<String, String> {
    let metadata = json!({"name": NAME, "namespace": NAMESPACE});
    let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
    let group = if user == "admin" { "system:masters" } else { "system:authenticated" };
    let create = ["create", "--as", user, "--as-group", group, "--validate=false", "-f", "-"];
    cluster.kubectl_with(&create, &object.to_string()).await
}

async fn wait(cluster: &Cluster, kind: &str, what: &str) {
    let wait = ["-n", NAMESPACE, "wait", kind, NAME, "--timeout=90s", &format!("--for={what}")];
    cluster.kubectl(&wait).await.unwrap_or_else(|error| panic!("{kind} {what}: {error}"));
}

async fn who_asked_is_recorded_where_it_can_be(cluster: &Cluster) {
    let can = cluster.mutating_policies().await.is_some();
    let path = r"jsonpath={.metadata.annotations.redrive\.dev/replay-requested-by}";
    let asked = cluster.kubectl(&["-n", NAMESPACE, "get", "dlqreplay", NAME, "-o", path]).await.expect("it is there");
    assert_eq!(asked, if can { "replayer" } else { "" });
}
