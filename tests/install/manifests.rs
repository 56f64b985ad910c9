//! The plain manifests: the API server accepts the installation and every example.

use crate::support::{Cluster, Operator, strimzi, until};
use kube::api::{Api, Patch};
use redrive::api::ShareGroupDLQ;
use std::path::Path;

const MUTATING_POLICY_KINDS: &str = "mutatingadmissionpolicy,mutatingadmissionpolicybinding";

/// Runs `apply.sh`. It must install the policy that records who starts a replay, or say that the
/// cluster doesn't support it.
async fn install(cluster: &Cluster, folder: &Path) {
    let output = cluster
        .user_command(&folder.join("apply.sh"))
        .output()
        .await
        .expect("run the command");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let supported = cluster.mutating_policies().await.is_some();
    assert_eq!(
        cluster
            .kubectl(&["get", MUTATING_POLICY_KINDS, "redrive-asker"])
            .await
            .is_ok(),
        supported
    );
    assert_eq!(
        String::from_utf8_lossy(&output.stdout).contains("is not recorded"),
        !supported
    );
    cluster
        .kubectl(&[
            "get",
            "pdb,networkpolicy",
            "redrive",
            "-n",
            "redrive-system",
        ])
        .await
        .expect("the PodDisruptionBudget and NetworkPolicy exist");
}

#[tokio::test]
async fn manifests_and_examples_apply() {
    // The policies apply cluster-wide, so this test needs its own API server.
    let cluster = Cluster::without_crds().await;
    cluster.create_namespace("early").await;
    let operator = Operator::spawn_in(&cluster, "early");
    let probe = async || operator.get("/readyz").await.unwrap_or_default();
    let reports_missing_crd =
        |response: &String| response.contains(" 503 ") && response.contains("is not installed");
    until(
        "the operator to report a missing CRD",
        probe,
        reports_missing_crd,
    )
    .await;
    assert!(
        operator
            .get("/healthz")
            .await
            .is_ok_and(|response| response.contains(" 200 ")),
        "the operator stays live while it waits"
    );
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests");
    let apply = async |flags: &[&str], path: &Path| {
        let path = path.to_string_lossy();
        let arguments = [
            &["apply", "--server-side", "--validate=strict"],
            flags,
            &[&path],
        ]
        .concat();
        cluster
            .kubectl(&arguments)
            .await
            .unwrap_or_else(|error| panic!("{path}: {error}"))
    };
    install(&cluster, &folder).await;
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
    operator.until_ready().await;
    strimzi::install_kafka_user_crd(&cluster).await;
    cluster.create_namespace("shop").await;
    let examples = std::fs::read_dir(folder.join("examples")).expect("list the examples");
    let mut count = 0;
    for entry in examples {
        let path = entry.expect("a directory entry").path();
        apply(&["-n", "shop", "--dry-run=server", "-f"], &path).await;
        let text = std::fs::read_to_string(&path).expect("read the example");
        let works_by_default =
            !text.contains("kind: ShareGroupDLQ") || text.contains("create: Always");
        assert!(
            works_by_default,
            "{} needs create: Always, because brokers don't create dead-letter topics by default",
            path.display()
        );
        count += 1;
    }
    assert!(count > 0, "no examples found");

    apply(
        &["-n", "shop", "-f"],
        &folder.join("examples/sharegroupdlq.yaml"),
    )
    .await;
    assert_only_operator_writes_status(&cluster).await;

    // Migrate to Helm as docs/how-to/uninstall.md describes.
    let manifests = folder.to_string_lossy();
    let chart = folder.with_file_name("charts/redrive");
    let remove = [
        "delete",
        "-k",
        &manifests,
        "-l",
        "app.kubernetes.io/name=redrive",
    ];
    cluster
        .kubectl(&remove)
        .await
        .expect("delete everything except the CRDs");
    if cluster.mutating_policies().await.is_some() {
        cluster
            .kubectl(&["delete", MUTATING_POLICY_KINDS, "redrive-asker"])
            .await
            .expect("the policy is removed");
    }
    let install = [
        "install",
        "redrive",
        &chart.to_string_lossy(),
        "-n",
        "redrive-system",
        "--create-namespace",
    ];
    cluster
        .helm(
            &[
                &install[..],
                &["--take-ownership", "--set=image.repository=redrive"],
            ]
            .concat(),
        )
        .await
        .expect("the release takes over the CRDs");
    cluster
        .kubectl(&["get", "sharegroupdlq", "orders", "-n", "shop"])
        .await
        .expect("the object is still there");
}

#[tokio::test]
async fn policies_stay_bound_after_kustomize_renames_them() {
    let overlay = tempfile::tempdir().expect("a directory");
    // Kustomize accepts only a relative path to a base.
    let to_root = "../".repeat(overlay.path().components().count() - 1);
    let base = format!(
        "{to_root}{}/manifests",
        env!("CARGO_MANIFEST_DIR").trim_start_matches('/')
    );
    let text = format!("namePrefix: our-\nresources: [{base}, {base}/asker.yaml]\n");
    std::fs::write(overlay.path().join("kustomization.yaml"), text).expect("an overlay");
    let folder = overlay.path().to_string_lossy();
    let build = [
        "kustomize",
        "--load-restrictor=LoadRestrictionsNone",
        &folder,
    ];
    let built = Cluster::shared()
        .await
        .kubectl(&build)
        .await
        .expect("kubectl kustomize");
    let bound: Vec<_> = built
        .lines()
        .filter_map(|line| line.trim().strip_prefix("policyName: "))
        .collect();
    let objects = super::chart::documents(&built);
    let is_policy = |kind: &str| kind.ends_with("AdmissionPolicy");
    let policies = objects
        .iter()
        .filter(|object| object["kind"].as_str().is_some_and(is_policy));
    let policy_names: Vec<_> = policies
        .filter_map(|policy| policy["metadata"]["name"].as_str())
        .collect();
    assert_eq!(bound, policy_names);
    for name in [
        "our-redrive-asker",
        "our-redrive-replays",
        "our-redrive-secrets",
        "our-redrive-status",
    ] {
        assert!(bound.contains(&name), "{name} in {bound:?}");
    }
}

/// A ServiceAccount with the operator's name must not be able to write a status, even as an admin
/// of its own namespace.
async fn assert_only_operator_writes_status(cluster: &Cluster) {
    let bind = [
        "create",
        "rolebinding",
        "all",
        "--clusterrole=cluster-admin",
        "--serviceaccount=shop:redrive",
        "-n",
        "shop",
    ];
    cluster
        .kubectl(&bind)
        .await
        .expect("create the RoleBinding");
    cluster
        .kubectl(&["create", "serviceaccount", "redrive", "-n", "shop"])
        .await
        .expect("create the ServiceAccount");
    let write_status = async |namespace: &str| {
        let queues: Api<ShareGroupDLQ> =
            Api::namespaced(cluster.client_as(namespace, "redrive").await, "shop");
        let status = Patch::Merge(serde_json::json!({"status": {"observedGeneration": 1}}));
        queues
            .patch_status("orders", &Default::default(), &status)
            .await
            .map_err(|error| error.to_string())
    };
    let as_impostor = async || write_status("shop").await;
    // The API server starts to enforce a policy shortly after it is created.
    let error = until(
        "the policy to deny the other ServiceAccount",
        as_impostor,
        Result::is_err,
    )
    .await
    .expect_err("a rejection");
    assert!(
        error.contains("only the operator writes this status"),
        "{error}"
    );
    write_status("redrive-system")
        .await
        .expect("the operator can write the status");
}
