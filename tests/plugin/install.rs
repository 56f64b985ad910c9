use super::user::{User, assert_contains, contains_phrase};
use crate::support::{Cluster, until};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::fs;

#[tokio::test]
async fn archive_matches_krew_manifest_and_provides_completion() {
    let user = User::without_cluster();
    let release = concat!(env!("CARGO_MANIFEST_DIR"), "/release");
    let install = format!(
        "export REGISTRY=ghcr.io REPOSITORY=Acme/redrive
         '{release}/plugin.sh' \"$(dirname \"$(command -v kubectl-redrive)\")\" dist; \
         '{release}/index.sh' dist
         mkdir bin; tar -C bin -xf dist/*.tar.gz"
    );
    user.shell(&install, 0).await;
    let read =
        |name: &str| fs::read(user.path("dist").join(name)).expect("the scripts wrote the file");
    let manifest: Value =
        serde_saphyr::from_slice(&read("redrive.yaml")).expect("the manifest is YAML");
    assert_eq!(
        manifest["spec"]["homepage"],
        "https://github.com/Acme/redrive"
    );
    let platform = &manifest["spec"]["platforms"][0];
    let archive = platform["uri"]
        .as_str()
        .and_then(|uri| uri.rsplit('/').next())
        .expect("the URI names the archive");
    assert_eq!(
        platform["sha256"],
        hex::encode(Sha256::digest(read(archive)))
    );
    let version = user
        .shell(&format!("bin/{} version --client", platform["bin"]), 0)
        .await;
    assert_contains(&version, &[env!("CARGO_PKG_VERSION")]);
    for (typed, completions) in [
        ("-n shop pa", "pause :4"),
        ("ra", "rate :4"),
        ("replay x --rea", "--reason :4"),
        ("messages x --cause=r", "rejected :4"),
    ] {
        assert_contains(
            &user
                .shell(&format!("kubectl __complete redrive {typed}"), 0)
                .await,
            &[completions],
        );
    }
}

#[tokio::test]
async fn usage_errors_name_the_cause_and_exit_with_1() {
    let cases = [
        ("", "No kubeconfig found."),
        ("--kubeconfig absent", "Invalid kubeconfig"),
        ("replya x", "'replay'"),
        ("replay x --cause broken", "Rejected"),
        ("replay x --contains ''", "--contains"),
        (
            "dismiss x --where \".a = 'b'\"",
            "Did you mean: .a == \"b\"",
        ),
        ("replay x --message ''", "such as 0@4711"),
        ("replay x --header tenant", "NAME=VALUE"),
        ("replay x -A", "Specify the namespace with -n."),
        ("rate x 0", "1 to 1000000"),
    ];
    for (args, cause) in cases {
        User::without_cluster()
            .expect_output(args, 1, &[cause])
            .await;
    }
}

/// Makes the installation look like an older version, whose CRD lacks one filter and the rules that
/// name it.
const DOWNGRADE: &str = r#"
kubectl wait crd --all --for condition=Established
kubectl patch crd dlqreplays.redrive.dev --type json -p '[
  {"op": "remove", "path": "/spec/versions/0/schema/openAPIV3Schema/x-kubernetes-validations"},
  {"op": "remove", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/selection/x-kubernetes-validations"},
  {"op": "remove", "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/selection/properties/contains"}]'
kubectl create namespace shop
kubectl create deployment redrive --image redrive:0.0.9
kubectl label deployment redrive app.kubernetes.io/name=redrive"#;

#[tokio::test]
async fn missing_or_old_install_fails_instead_of_dropping_a_filter() {
    let cluster = Cluster::without_crds().await;
    let user = User::without_cluster();
    let repo = env!("CARGO_MANIFEST_DIR");
    user.write("config", &cluster.kubeconfig_for_port(cluster.port()));
    for args in ["", "show orders", "version"] {
        user.expect_output(args, 1, &["Redrive is not installed"])
            .await;
    }
    user.shell(&format!("kubectl create -f '{repo}/crds'{DOWNGRADE}"), 0)
        .await;
    user.shell(
        &format!("kubectl create -f '{repo}/manifests/examples/sharegroupdlq.yaml'"),
        0,
    )
    .await;
    let reports_old_crd =
        |output: &String| contains_phrase(output, "DLQReplay.spec.selection.contains is missing");
    let versions = until(
        "the old CRD to be reported",
        || user.run("version || true", 0),
        reports_old_crd,
    )
    .await;
    assert_contains(&versions, &["0.0.9", "differs from the plugin version"]);
    user.expect_output(
        "replay orders -n shop --contains EUR --yes",
        1,
        &["too old", "Upgrade the operator and its CRDs"],
    )
    .await;
    user.expect_output(
        "-A",
        0,
        &[
            "NAMESPACE QUEUE",
            "shop orders",
            "kubectl redrive show orders -n shop",
        ],
    )
    .await;
    user.expect_output("show orders", 1, &["add -n shop"]).await;
    assert_eq!(
        user.run("__complete -nshop show o", 0).await,
        "orders\n:4\n"
    );
}
