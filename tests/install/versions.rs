//! A smoke test from installation to replay. `make test-version KUBERNETES=1.30` runs it on another
//! Kubernetes version.

use super::chart::chart;
use crate::support::{Cluster, Kafka, Operator, accept, reject, until};
use serde_json::{Value, json};

const NAMESPACE: &str = "shop";
/// The name of the topic, the share group, the ShareGroupDLQ and the DLQReplay.
const NAME: &str = "versions";
const MESSAGES: usize = 20;

#[tokio::test]
async fn chart_install_replays_for_authorized_users() {
    let cluster = Cluster::without_crds().await;
    let kafka = Kafka::shared().await;
    install(&cluster).await;
    let _operator = Operator::start_as(&cluster, NAMESPACE, "redrive", &[]).await;
    let clients = kafka.clients();
    clients.create_topic(NAME, 1, json!({})).await;

    let dlq = json!({
        "kafka": {"bootstrapServers": kafka.direct()}, "groupId": NAME, "topic": {"create": "Always"},
        "groupConfig": {"share.auto.offset.reset": "earliest"},
    });
    create(&cluster, "admin", "ShareGroupDLQ", dlq, &[])
        .await
        .expect("create the ShareGroupDLQ");
    wait(&cluster, "sharegroupdlq", "condition=Ready").await;
    clients.produce(NAME, MESSAGES, 1).await;
    clients
        .start_share_consumer(NAME, NAME, NAME, reject())
        .await;
    wait(
        &cluster,
        "sharegroupdlq",
        &format!("jsonpath={{.status.backlog.messages}}={MESSAGES}"),
    )
    .await;
    clients.change_rules(NAME, accept()).await;

    let replay = json!({"dlqRef": {"name": NAME}, "action": "Replay"});
    // The API server starts to enforce a policy shortly after it is created, so probe with a dry
    // run.
    let probe = async || {
        create(
            &cluster,
            "previewer",
            "DLQReplay",
            replay.clone(),
            &["--dry-run=server"],
        )
        .await
    };
    let error = until("the policies to take effect", probe, Result::is_err)
        .await
        .expect_err("a denial");
    assert!(error.contains("the verb replay on"), "{error}");
    create(&cluster, "replayer", "DLQReplay", replay, &[])
        .await
        .expect("a replayer can replay");
    wait(&cluster, "dlqreplay", "condition=Succeeded").await;
    let records = clients.read(NAME, "read_committed").await;
    assert_eq!(
        records
            .iter()
            .filter(|record| record.header("redrive.replay").is_some())
            .count(),
        MESSAGES
    );
    assert_requester_recorded_if_supported(&cluster).await;
}

async fn install(cluster: &Cluster) {
    let chart = chart();
    let install = [
        "install",
        "redrive",
        &chart,
        "-n",
        NAMESPACE,
        "--create-namespace",
        "--set=image.repository=redrive",
    ];
    cluster.helm(&install).await.expect("helm install");
    cluster
        .kubectl(&[
            "wait",
            "--for=condition=Established",
            "crd",
            "--all",
            "--timeout=30s",
        ])
        .await
        .expect("CRDs");
    for role in ["previewer", "replayer"] {
        let cluster_role = format!("--clusterrole=redrive-{role}");
        let user = format!("--user={role}");
        let bind = [
            "create",
            "rolebinding",
            role,
            "-n",
            NAMESPACE,
            &cluster_role,
            &user,
        ];
        cluster
            .kubectl(&bind)
            .await
            .expect("create the RoleBinding");
    }
}

async fn create(
    cluster: &Cluster,
    user: &str,
    kind: &str,
    spec: Value,
    flags: &[&str],
) -> Result<String, String> {
    let metadata = json!({"name": NAME, "namespace": NAMESPACE});
    let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
    let group = if user == "admin" {
        "system:masters"
    } else {
        "system:authenticated"
    };
    let create = [
        "create",
        "--as",
        user,
        "--as-group",
        group,
        "--validate=false",
        "-f",
        "-",
    ];
    cluster
        .kubectl_with_stdin(&[&create, flags].concat(), &object.to_string())
        .await
}

async fn wait(cluster: &Cluster, kind: &str, condition: &str) {
    let wait = [
        "-n",
        NAMESPACE,
        "wait",
        kind,
        NAME,
        "--timeout=90s",
        &format!("--for={condition}"),
    ];
    cluster
        .kubectl(&wait)
        .await
        .unwrap_or_else(|error| panic!("{kind} {condition}: {error}"));
}

async fn assert_requester_recorded_if_supported(cluster: &Cluster) {
    let supported = cluster.mutating_policies().await.is_some();
    let path = r"jsonpath={.metadata.annotations.redrive\.dev/replay-requested-by}";
    let requester = cluster
        .kubectl(&["-n", NAMESPACE, "get", "dlqreplay", NAME, "-o", path])
        .await
        .expect("get the DLQReplay");
    assert_eq!(requester, if supported { "replayer" } else { "" });
}
