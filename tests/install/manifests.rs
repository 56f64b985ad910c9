//! The manifests for kubectl: the API server takes the whole installation, and every example.

use crate::support::{Cluster, Operator, strimzi, until};
use kube::api::{Api, Patch};
use redrive::api::ShareGroupDLQ;
use std::path::Path;

const ASKER: &str = "mutatingadmissionpolicy,mutatingadmissionpolicybinding";

/// Who starts a replay is recorded wherever that can be; elsewhere the installer is told.
async fn install(cluster: &Cluster, folder: &Path) {
    let output = cluster.user_command(&folder.join("apply.sh")).output().await.expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let can = cluster.mutating_policies().await.is_some();
    assert_eq!(cluster.kubectl(&["get", ASKER, "redrive-asker"]).await.is_ok(), can);
    assert_eq!(String::from_utf8_lossy(&output.stdout).contains("is not recorded"), !can);
    cluster.kubectl(&["get", "pdb,networkpolicy", "redrive", "-n", "redrive-system"]).await.expect("its guards");
}

#[tokio::test]
async fn the_api_server_takes_the_installation_and_every_example() {
    // Its policies hold for the whole cluster, so it is one of the test's own.
    let cluster = Cluster::bare().await;
    cluster.namespace("early").await;
    let operator = Operator::begin_in(&cluster, "early");
    let probe = async || operator.get("/readyz").await.unwrap_or_default();
    until("that the CRDs are missed", probe, |told| told.contains(" 503 ") && told.contains("there is no kind")).await;
    assert!(operator.get("/healthz").await.is_ok_and(|told| told.contains(" 200 ")), "it waits, and is well");
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests");
    let take = async |how: &[&str], path: &Path| {
        let path = path.to_string_lossy();
        let apply = [&["apply", "--server-side", "--validate=strict"], how, &[&path]].concat();
        cluster.kubectl(&apply).await.unwrap_or_else(|error| panic!("{path}: {error}"))
    };
    install(&cluster, &folder).await;
    cluster.kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=30s"]).await.expect("CRDs");
    operator.until_ready().await;
    strimzi::kafka_users(&cluster).await;
    cluster.namespace("shop").await;
    let examples = std::fs::read_dir(folder.join("examples")).expect("the examples").map(|entry| entry.expect("one"));
    let mut taken = 0;
    for path in examples.map(|entry| entry.path()) {
        take(&["-n", "shop", "--dry-run=server", "-f"], &path).await;
        let text = std::fs::read_to_string(&path).expect("it can be read");
        let works_by_default = !text.contains("kind: ShareGroupDLQ") || text.contains("create: Always");
        assert!(works_by_default, "{}: by default brokers create no dead-letter topic", path.display());
        taken += 1;
    }
    assert!(taken > 0, "there are examples");

    take(&["-n", "shop", "-f"], &folder.join("examples/sharegroupdlq.yaml")).await;
    only_the_operator_writes_a_status(&cluster).await;

    // The way from there to Helm, as docs/how-to/uninstall.md has it.
    let (manifests, chart) = (folder.to_string_lossy(), folder.with_file_name("charts/redrive"));
    let remove = ["delete", "-k", &manifests, "-l", "app.kubernetes.io/name=redrive"];
    cluster.kubectl(&remove).await.expect("all but the CRDs are removed");
    if cluster.mutating_policies().await.is_some() {
        cluster.kubectl(&["delete", ASKER, "redrive-asker"]).await.expect("the policy is removed");
    }
    let install = ["install", "redrive", &chart.to_string_lossy(), "-n", "redrive-system", "--create-namespace"];
    cluster
        .helm(&[&install[..], &["--take-ownership", "--set=image.repository=redrive"]].concat())
        .await
        .expect("the release takes over the CRDs");
    cluster.kubectl(&["get", "sharegroupdlq", "orders", "-n", "shop"]).await.expect("the object is still there");
}

#[tokio::test]
async fn a_policy_that_kustomize_renames_keeps_its_binding() {
    let overlay = tempfile::tempdir().expect("a folder");
    // A base must be named by a relative path.
    let up = "../".repeat(overlay.path().components().count() - 1);
    let base = format!("{up}{}/manifests", env!("CARGO_MANIFEST_DIR").trim_start_matches('/'));
    let text = format!("namePrefix: our-\nresources: [{base}, {base}/asker.yaml]\n");
    std::fs::write(overlay.path().join("kustomization.yaml"), text).expect("an overlay");
    let folder = overlay.path().to_string_lossy();
    let build = ["kustomize", "--load-restrictor=LoadRestrictionsNone", &folder];
    let built = Cluster::shared().await.kubectl(&build).await.expect("it can be built");
    let bound: Vec<_> = built.lines().filter_map(|line| line.trim().strip_prefix("policyName: ")).collect();
    let policies = super::chart::documents(&built);
    let policies =
        policies.iter().filter(|one| one["kind"].as_str().is_some_and(|kind| kind.ends_with("AdmissionPolicy")));
    assert_eq!(bound, policies.filter_map(|policy| policy["metadata"]["name"].as_str()).collect::<Vec<_>>());
    for name in ["our-redrive-asker", "our-redrive-replays", "our-redrive-secrets", "our-redrive-status"] {
        assert!(bound.contains(&name), "{name} in {bound:?}");
    }
}

/// Whatever it is called, and whatever another ServiceAccount of that name may do in a namespace of its own.
async fn only_the_operator_writes_a_status(cluster: &Cluster) {
    let bind =
        ["create", "rolebinding", "all", "--clusterrole=cluster-admin", "--serviceaccount=shop:redrive", "-n", "shop"];
    cluster.kubectl(&bind).await.expect("it may do all there");
    cluster.kubectl(&["create", "serviceaccount", "redrive", "-n", "shop"]).await.expect("an account");
    let tell = async |namespace: &str| {
        let queues: Api<ShareGroupDLQ> = Api::namespaced(cluster.client_as(namespace, "redrive").await, "shop");
        let status = Patch::Merge(serde_json::json!({"status": {"observedGeneration": 1}}));
        queues.patch_status("orders", &Default::default(), &status).await.map_err(|error| error.to_string())
    };
    let of_others = async || tell("shop").await;
    // A policy counts a moment after it is made.
    let refused = until("that others are refused", of_others, Result::is_err).await.expect_err("refused");
    assert!(refused.contains("only the operator writes this status"), "{refused}");
    tell("redrive-system").await.expect("the operator may");
}
