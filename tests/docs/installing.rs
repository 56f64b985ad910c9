//! The printed commands that install, move, upgrade and remove Redrive, on a cluster of the test's own.

use super::printed::commands;
use crate::plugin::user::User;
use crate::support::{Cluster, strimzi};

pub const STEPS: &[&str] = &[
    "redrive run --help",
    "helm template redrive ",
    "helm install redrive .* --create-namespace --set ",
    "helm upgrade redrive ",
    "kubectl -n redrive-system get ",
    "kubectl -n kafka ",
    "kubectl -n shop annotate kafka ",
    "gitops/argocd/config.sh ",
    "helm uninstall redrive ",
    "kubectl delete -k crds$",
    "kubectl apply --server-side -f crds/$",
    "kubectl apply --server-side -k manifests$",
    "kubectl delete -k manifests$",
    "manifests/apply.sh",
    "kubectl delete -k manifests -l ",
    "kubectl delete mutatingadmissionpolicy,",
    "helm install redrive .* --take-ownership ",
];

const BLANKS: [(&str, &str); 4] = [
    ("my-cluster", "our"),
    ("kafka orders {ALLOWED}={from}", "kafka our redrive.dev/allowed-namespaces=billing"),
    ("TAG", "0.1.1"),
    // The namespace goes first. On a slow machine it takes its objects with it before kubectl gets to them.
    ("delete -k manifests", "delete -k manifests --ignore-not-found"),
];

#[tokio::test]
async fn redrive_is_installed_upgraded_removed_and_moved_as_printed() {
    let (cluster, user) = (Cluster::bare().await, User::without_cluster());
    user.write("config", &cluster.kubeconfig_by_way_of(cluster.port()));
    for namespace in ["kafka", "shop"] {
        cluster.namespace(namespace).await;
        strimzi::kafka(&cluster, namespace, "plain", false, "kafka.invalid:9092").await;
    }
    user.shell("kubectl create namespace argocd; kubectl -n argocd create configmap argocd-cm", 0).await;
    let has_policy = cluster.mutating_policies().await.is_some();
    for command in commands(STEPS, &BLANKS) {
        if has_policy || !command.contains("mutatingadmissionpolicy") {
            user.shell(&format!("set -o pipefail; cd '{}'; {command}", env!("CARGO_MANIFEST_DIR")), 0).await;
        }
    }
    user.shell("kubectl -n redrive-system get deployment/redrive crd/dlqreplays.redrive.dev", 0).await;
}
