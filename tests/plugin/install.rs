use super::user::{User, assert_says, says};
use crate::support::{Cluster, until};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::fs;

#[tokio::test]
async fn the_archive_fits_its_krew_manifest_and_completes_through_kubectl() {
    let (user, script) =
        (User::without_cluster(), concat!(env!("CARGO_MANIFEST_DIR"), "/crates/kubectl-redrive/dist.sh"));
    user.shell(
        &format!("'{script}' \"$(command -v kubectl-redrive)\" dist; mkdir bin; tar -C bin -xf dist/*.tar.gz"),
        0,
    )
    .await;
    let read = |name: &str| fs::read(user.file("dist").join(name)).expect("a file");
    let manifest: Value = serde_saphyr::from_slice(&read("redrive.yaml")).expect("YAML");
    let platform = &manifest["spec"]["platforms"][0];
    let archive = platform["uri"].as_str().and_then(|uri| uri.rsplit('/').next()).expect("a name");
    assert_eq!(platform["sha256"], hex::encode(Sha256::digest(read(archive))));
    assert_says(
        &user.shell(&format!("bin/{} version --client", platform["bin"]), 0).await,
        &[env!("CARGO_PKG_VERSION")],
    );
    for (typed, offered) in
        [("-n shop pa", "pause pace :4"), ("replay x --rea", "--reason :4"), ("messages x --cause=r", "rejected :4")]
    {
        assert_says(&user.shell(&format!("kubectl __complete redrive {typed}"), 0).await, &[offered]);
    }
}

#[tokio::test]
async fn a_wrong_use_names_the_cause_and_exits_with_one() {
    let rows = [
        ("", "There is no kubeconfig."),
        ("--kubeconfig absent", "The kubeconfig can't be used"),
        ("replya x", "'replay'"),
        ("replay x --cause broken", "Rejected"),
        ("replay x --contains ''", "--contains"),
        ("replay x --message ''", "such as 0@4711"),
        ("replay x --header tenant", "NAME=VALUE"),
        ("replay x -A", "Name the namespace with -n."),
        ("pace x 0", "1..=1000000"),
    ];
    for (words, cause) in rows {
        User::without_cluster().reads(words, 1, &[cause]).await;
    }
}

const OLD_INSTALL: &str = r#"
kubectl wait crd --all --for condition=Established
kubectl patch crd dlqreplays.redrive.dev --type json -p '[{"op": "remove",
  "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/selection/properties/payloadContains"}]'
kubectl create namespace shop
kubectl create deployment redrive --image redrive:0.0.9
kubectl label deployment redrive app.kubernetes.io/name=redrive"#;

#[tokio::test]
async fn an_install_that_is_missing_or_older_is_told_and_drops_no_filter() {
    let (cluster, user, repo) = (Cluster::bare().await, User::without_cluster(), env!("CARGO_MANIFEST_DIR"));
    user.write("config", &cluster.kubeconfig_by_way_of(cluster.port()));
    for words in ["", "show orders", "version"] {
        user.reads(words, 1, &["Redrive is not installed"]).await;
    }
    user.shell(&format!("kubectl create -f '{repo}/crds'{OLD_INSTALL}"), 0).await;
    user.shell(&format!("kubectl create -f '{repo}/manifests/examples/sharegroupdlq.yaml'"), 0).await;
    let is_old = |told: &String| says(told, "no DLQReplay.spec.selection.payloadContains");
    assert_says(
        &until("the old CRD", || user.run("version || true", 0), is_old).await,
        &["0.0.9", "not the plugin's version"],
    );
    user.reads("replay orders -n shop --contains EUR --yes", 1, &["too old"]).await;
    user.reads("-A", 0, &["NAMESPACE QUEUE", "shop orders", "kubectl redrive show orders -n shop"]).await;
    user.reads("show orders", 1, &["add -n shop"]).await;
    assert_eq!(user.run("__complete -nshop show o", 0).await, "orders\n:4\n");
}
