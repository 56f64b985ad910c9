//! Runs the documented commands that install, upgrade, uninstall and move Redrive, on a dedicated
//! cluster.

use super::extract::commands;
use crate::plugin::user::User;
use crate::support::{Cluster, strimzi};

/// Patterns for the commands, in the order in which they run.
pub const WITH_HELM: &[&str] = &[
    "redrive run --help",
    "helm template redrive ",
    "helm install redrive .* --create-namespace --set ",
    "helm upgrade redrive ",
    "kubectl -n redrive-system get ",
    "kubectl -n kafka ",
    "kubectl -n shop annotate kafka ",
    "gitops/argocd/config.sh ",
];

/// Patterns for the commands that run next, on a cluster from which Redrive has been removed again.
pub const WITHOUT_HELM: &[&str] = &[
    "kubectl apply --server-side -f crds/$",
    "kubectl apply --server-side -k manifests$",
    "manifests/apply.sh",
    "kubectl delete -k manifests -l ",
    "kubectl delete mutatingadmissionpolicy,",
    "helm install redrive .* --take-ownership$",
];

const SUBSTITUTIONS: [(&str, &str); 6] = [
    (
        "dist/redrive-0.5.0.tgz",
        "charts/redrive --set image.repository=registry.example/redrive",
    ),
    ("my-cluster", "our"),
    (
        "kafka orders {ALLOWED_NAMESPACES}={object_namespace}",
        "kafka our redrive.dev/allowed-namespaces=billing",
    ),
    ("-f values.yaml", "-f charts/redrive/values.yaml"),
    ("TAG", "0.1.1"),
    // The namespace is deleted first, and on a slow machine its objects can disappear before
    // kubectl deletes them.
    (
        "delete -k manifests",
        "delete -k manifests --ignore-not-found",
    ),
];

#[tokio::test]
async fn documented_install_commands_succeed() {
    let cluster = Cluster::without_crds().await;
    let user = User::without_cluster();
    user.write("config", &cluster.kubeconfig_for_port(cluster.port()));
    for namespace in ["kafka", "shop"] {
        cluster.create_namespace(namespace).await;
        strimzi::install_kafka(&cluster, namespace, "plain", false, "kafka.invalid:9092").await;
    }
    strimzi::install_kafka_topic_crd(&cluster).await;
    user.shell(
        "kubectl create namespace argocd; kubectl -n argocd create configmap argocd-cm",
        0,
    )
    .await;
    let supports_mutating_policies = cluster.mutating_policies().await.is_some();
    let mut script = commands(WITH_HELM, &SUBSTITUTIONS);
    script.push("helm uninstall redrive -n redrive-system; kubectl delete -k crds".into());
    script.extend(commands(WITHOUT_HELM, &SUBSTITUTIONS));
    for command in script {
        if supports_mutating_policies || !command.contains("mutatingadmissionpolicy") {
            user.shell(
                &format!(
                    "set -o pipefail; cd '{}'; {command}",
                    env!("CARGO_MANIFEST_DIR")
                ),
                0,
            )
            .await;
        }
    }
    user.shell(
        "kubectl -n redrive-system get deployment/redrive crd/dlqreplays.redrive.dev",
        0,
    )
    .await;
}
