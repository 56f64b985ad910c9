//! The Helm chart: the API server accepts its output, upgrades keep data, and its RBAC rules
//! suffice for the operator.

mod values;

use crate::queue::World;
use crate::support::strimzi::{self, TopicOperator};
use crate::support::{Cluster, Kafka, Operator, Scenario, accept, message, until};
use serde_json::{Value, json};
use std::path::Path;

const IMAGE: &str = "--set=image.repository=redrive";

/// Caches the API version of MutatingAdmissionPolicy, which `helm template` can't discover by
/// itself.
static MUTATING_POLICY_API: tokio::sync::OnceCell<Option<String>> =
    tokio::sync::OnceCell::const_new();

pub fn chart() -> String {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("charts/redrive")
        .to_string_lossy()
        .into_owned()
}

async fn render(cluster: &Cluster, values: &[&str]) -> Result<String, String> {
    let chart = chart();
    let mut arguments = vec!["template", "dead", &chart, "--namespace", "default"];
    let mutating = MUTATING_POLICY_API
        .get_or_init(|| cluster.mutating_policies())
        .await;
    arguments.extend([
        "--api-versions",
        mutating
            .as_deref()
            .expect("the cluster serves MutatingAdmissionPolicy"),
    ]);
    for value in values {
        arguments.extend(["--set", value]);
    }
    cluster.helm(&arguments).await
}

#[tokio::test]
async fn chart_lints_and_applies_without_drift() {
    let cluster = Cluster::shared().await;
    let lint = cluster
        .helm(&["lint", "--strict", &chart()])
        .await
        .expect("helm lint");
    assert!(lint.contains("0 chart(s) failed"), "{lint}");
    for values in [
        &[][..],
        &[
            "watchNamespaces={default,kube-public}",
            "replicas=1",
            "readSecrets=false",
        ],
    ] {
        let rendered = render(cluster, values).await.expect("manifests");
        let dry_run = [
            "apply",
            "--server-side",
            "--force-conflicts",
            "--dry-run=server",
            "-o",
            "json",
            "-f",
            "-",
        ];
        let applied = cluster
            .kubectl_with_stdin(&dry_run, &rendered)
            .await
            .unwrap_or_else(|error| panic!("{values:?}: {error}"));
        // Argo CD would report any default that the API server adds to a policy as permanent drift.
        let expected = policy_specs(parse_with_kubectl(cluster, &rendered).await);
        assert_eq!(expected.len(), 26, "{values:?}");
        assert_eq!(policy_specs(json_objects(&applied)), expected, "{values:?}");
    }
}

/// Flux appends `+digest` to the chart version, which a label can't contain, and YAML may read a
/// release name as a number.
#[tokio::test]
async fn labels_are_valid_for_unusual_versions_and_names() {
    let cluster = Cluster::shared().await;
    let folder = tempfile::tempdir().expect("a directory");
    let destination = folder.path().to_string_lossy();
    cluster
        .helm(&[
            "package",
            &chart(),
            "--version",
            "0.1.0+5062550e75fe",
            "-d",
            &destination,
        ])
        .await
        .expect("helm package");
    let package = folder
        .path()
        .join("redrive-0.1.0+5062550e75fe.tgz")
        .to_string_lossy()
        .into_owned();
    let rendered = cluster
        .helm(&["template", "2025", &package, "--namespace", "default"])
        .await
        .expect("manifests");
    let dry_run = [
        "apply",
        "--server-side",
        "--force-conflicts",
        "--dry-run=server",
        "-f",
        "-",
    ];
    cluster
        .kubectl_with_stdin(&dry_run, &rendered)
        .await
        .expect("the API server accepts the manifests");
}

/// Parses a YAML stream. Unlike [`parse_with_kubectl`], it also works for kinds that the API server
/// does not serve.
pub fn documents(yaml: &str) -> Vec<Value> {
    let documents = yaml
        .split("\n---\n")
        .map(|text| serde_saphyr::from_str::<Value>(text).expect("YAML"));
    documents.filter(Value::is_object).collect()
}

async fn parse_with_kubectl(cluster: &Cluster, manifests: &str) -> Vec<Value> {
    let parse = ["create", "--dry-run=client", "-o", "json", "-f", "-"];
    json_objects(
        &cluster
            .kubectl_with_stdin(&parse, manifests)
            .await
            .expect("JSON"),
    )
}

/// Parses kubectl's JSON output, which is either a List or a stream of objects.
fn json_objects(json: &str) -> Vec<Value> {
    let objects = serde_json::Deserializer::from_str(json)
        .into_iter::<Value>()
        .map(|object| object.expect("JSON"));
    objects
        .flat_map(|object| {
            object["items"]
                .as_array()
                .cloned()
                .unwrap_or_else(|| vec![object])
        })
        .collect()
}

/// Returns the specs of the admission policies and their bindings.
fn policy_specs(objects: Vec<Value>) -> Vec<Value> {
    let is_policy = |object: &Value| {
        object["kind"]
            .as_str()
            .is_some_and(|kind| kind.contains("AdmissionPolicy"))
    };
    objects
        .into_iter()
        .filter(is_policy)
        .map(|mut object| object["spec"].take())
        .collect()
}

/// Deleting a CRD would delete all of its objects.
#[tokio::test]
async fn crds_are_protected_from_pruning() {
    let cluster = Cluster::shared().await;
    let objects = parse_with_kubectl(cluster, &render(cluster, &[]).await.expect("manifests"))
        .await
        .into_iter();
    let crds = objects.filter(|object| object["kind"] == "CustomResourceDefinition");
    let annotations: Vec<_> = crds
        .map(|mut crd| crd["metadata"]["annotations"].take())
        .collect();
    let keep = json!({
        "argocd.argoproj.io/sync-options": "Prune=false",
        "helm.sh/resource-policy": "keep",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    assert_eq!(annotations, vec![keep; redrive::api::crds().len()]);
}

#[tokio::test]
async fn chart_and_manifests_grant_the_same_permissions() {
    let cluster = Cluster::shared().await;
    let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests/rbac.yaml");
    let manifests = std::fs::read_to_string(manifests).expect("read rbac.yaml");
    let rendered = render(cluster, &["policies.enabled=false", "crds.install=false"])
        .await
        .expect("manifests");
    for kind in ["ClusterRole", "Role"] {
        let chart_rules = operator_rules(cluster, kind, &rendered).await;
        assert!(!chart_rules.is_empty(), "{kind}");
        assert_eq!(
            chart_rules,
            operator_rules(cluster, kind, &manifests).await,
            "{kind}"
        );
    }
}

/// Returns the sorted rules of the operator's roles of one kind. It omits `resourceNames`, as the
/// Lease is named after the release.
async fn operator_rules(cluster: &Cluster, kind: &str, manifests: &str) -> Vec<String> {
    let mut rules = Vec::new();
    for object in parse_with_kubectl(cluster, manifests).await {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let is_user_role = [
            "viewer",
            "previewer",
            "unmasker",
            "approver",
            "replayer",
            "editor",
            "admin",
        ]
        .iter()
        .any(|role| name.ends_with(role));
        if object["kind"] != kind || is_user_role {
            continue;
        }
        for rule in object["rules"].as_array().into_iter().flatten() {
            rules.push(format!(
                "{} {} {}",
                rule["apiGroups"], rule["resources"], rule["verbs"]
            ));
        }
    }
    rules.sort();
    rules
}

#[tokio::test]
async fn namespaced_permissions_suffice_for_a_replay() {
    let name = "chart-permissions";
    let cluster = Cluster::shared().await;
    cluster.create_namespace(name).await;
    let watch_one = format!("watchNamespaces={{{name}}}");
    let chart = chart();
    let install = [
        "install",
        "redrive",
        &chart,
        IMAGE,
        "-n",
        name,
        "--set",
        "crds.install=false",
        "--set",
        &watch_one,
    ];
    cluster.helm(&install).await.expect("helm install");
    let roles = cluster
        .kubectl(&["get", "clusterroles,clusterrolebindings", "-o", "name"])
        .await
        .expect("the roles");
    assert!(!roles.contains("redrive"), "{roles}");

    let account = format!("system:serviceaccount:{name}:redrive");
    for (verb, namespace, allowed) in [
        ("get", name, true),
        ("list", name, false),
        ("watch", name, false),
        ("get", "default", false),
    ] {
        let can_i = [
            "auth", "can-i", verb, "secrets", "-n", namespace, "--as", &account,
        ];
        assert_eq!(
            cluster.kubectl(&can_i).await.is_ok(),
            allowed,
            "{verb} Secrets in {namespace}"
        );
    }
    let unwatched = World::new("chart-elsewhere").await;
    unwatched
        .apply(
            "elsewhere",
            "kafka:9092",
            json!({"deletionPolicy": "Delete"}),
        )
        .await;

    let operator = Operator::start_as(cluster, name, "redrive", &[]).await;
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    let scenario = Scenario::start_with_operator(kafka, name, 2, operator).await;
    let scenario = scenario
        .add_dead_letters(20, json!({"deletionPolicy": "Delete"}))
        .await;
    scenario.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "ttlSecondsAfterFinished": 5});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    until(
        "an Event",
        || scenario.events("AllSettled"),
        |events| !events.is_empty(),
    )
    .await;
    let replay_is_gone = async || {
        scenario
            .replays()
            .get_opt("try")
            .await
            .expect("get the DLQReplay")
            .is_none()
    };
    until(
        "the DLQReplay to be deleted after its TTL",
        replay_is_gone,
        |gone| *gone,
    )
    .await;
    scenario
        .dlqs()
        .delete(name, &Default::default())
        .await
        .expect("delete the ShareGroupDLQ");
    let dlq_is_gone = async || {
        scenario
            .dlqs()
            .get_opt(name)
            .await
            .expect("get the ShareGroupDLQ")
            .is_none()
    };
    until("the ShareGroupDLQ to be deleted", dlq_is_gone, |gone| *gone).await;
    create_and_delete_kafka_topic(name).await;
    let log = scenario.operator.log().to_lowercase();
    assert!(!log.contains("forbidden"), "{log}");
    let untouched = unwatched.get("elsewhere").await;
    assert!(untouched.metadata.finalizers.is_none());
    assert!(
        untouched
            .status
            .is_none_or(|status| status.conditions.len() <= 1)
    );
    cluster
        .helm(&["uninstall", "redrive", "-n", name])
        .await
        .expect("helm uninstall");
}

/// Exercises the operator's permissions on Strimzi resources by provisioning a topic through a
/// KafkaTopic and deleting it.
async fn create_and_delete_kafka_topic(namespace: &str) {
    let cluster = Cluster::shared().await;
    let kafka = Kafka::shared().await;
    strimzi::install_kafka(cluster, namespace, "plain", false, &kafka.direct()).await;
    strimzi::install_kafka_topic_crd(cluster).await;
    let world = World {
        client: cluster.client().await,
        namespace: namespace.into(),
    };
    let _topic_operator = TopicOperator::start(&world.client, namespace, &kafka.settings());
    let spec = json!({
        "kafka": {"bootstrapServers": null, "strimziCluster": {"name": "our"}},
        "topic": {"create": "Always", "provisioner": "KafkaTopic"}, "deletionPolicy": "Delete",
    });
    world.apply("by-strimzi", "", spec).await;
    world.reaches("by-strimzi", "Ready").await;
    world
        .objects()
        .delete("by-strimzi", &Default::default())
        .await
        .expect("delete the ShareGroupDLQ");
    let topics = strimzi::topics(&world.client, namespace);
    let gone = || async {
        topics
            .get_opt("dlq.by-strimzi")
            .await
            .expect("get the KafkaTopic")
            .is_none()
    };
    until("the KafkaTopic to be deleted", gone, |gone| *gone).await;
}

/// Copies the chart and removes [`NEW_FIELD`] from the DLQReplay CRD, to simulate an older version.
fn older_chart() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a directory");
    copy_dir(Path::new(&chart()), folder.path());
    let path = folder.path().join("files/crds/dlqreplays.yaml");
    let text = std::fs::read_to_string(&path).expect("the CRD");
    let mut crd: Value = serde_saphyr::from_str(&text).expect("YAML");
    let spec = &mut crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let fields = spec["properties"].as_object_mut().expect("the fields");
    fields.remove(NEW_FIELD).expect("the field");
    let rules = spec["x-kubernetes-validations"].as_array_mut();
    rules
        .expect("the rules")
        .retain(|rule| !rule["rule"].to_string().contains(NEW_FIELD));
    std::fs::write(&path, serde_saphyr::to_string(&crd).expect("YAML")).expect("write the file");
    folder
}

const NEW_FIELD: &str = "onInterruption";

fn copy_dir(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir(&to).expect("a directory");
            copy_dir(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), &to).expect("copy the file");
        }
    }
}

#[tokio::test]
async fn pods_meet_the_restricted_pod_security_standard() {
    let name = "chart-restricted";
    let cluster = Cluster::shared().await;
    cluster.create_namespace(name).await;
    let enforce = "pod-security.kubernetes.io/enforce=restricted";
    cluster
        .kubectl(&["label", "namespace", name, enforce])
        .await
        .expect("label the namespace");
    let rendered = render(cluster, &["policies.enabled=false", "crds.install=false"])
        .await
        .expect("manifests");
    let deployment = parse_with_kubectl(cluster, &rendered)
        .await
        .into_iter()
        .find(|object| object["kind"] == "Deployment");
    let deployment = deployment.expect("a Deployment");
    let pod_spec = &deployment["spec"]["template"]["spec"];
    let container = &pod_spec["containers"][0];
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    assert_eq!(container["livenessProbe"]["httpGet"]["path"], "/healthz");
    assert_eq!(container["readinessProbe"]["httpGet"]["path"], "/readyz");
    assert_eq!(
        pod_spec["topologySpreadConstraints"][0]["topologyKey"],
        "kubernetes.io/hostname"
    );
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "redrive"}, "spec": pod_spec});
    pod["spec"]["serviceAccountName"] = json!("default");
    let create = ["create", "--dry-run=server", "-n", name, "-f", "-"];
    cluster
        .kubectl_with_stdin(&create, &pod.to_string())
        .await
        .expect("the pod is admitted");
    pod["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = json!(true);
    let error = cluster
        .kubectl_with_stdin(&create, &pod.to_string())
        .await
        .expect_err("a pod that allows privilege escalation is rejected");
    assert!(error.contains("violates PodSecurity"), "{error}");
}

#[tokio::test]
async fn objects_and_crds_survive_upgrade_and_uninstall() {
    let cluster = Cluster::without_crds().await;
    let chart = chart();
    let older = older_chart();
    let older = older.path().to_string_lossy();
    let install = [
        "install",
        "redrive",
        &older,
        IMAGE,
        "-n",
        "redrive-system",
        "--create-namespace",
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
    let object = r#"{"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "orders", "namespace": "default"},
        "spec": {"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "orders", "topic": {}}}"#;
    cluster
        .kubectl_with_stdin(&["apply", "-f", "-"], object)
        .await
        .expect("create the ShareGroupDLQ");
    let upgrade = [
        "upgrade",
        "redrive",
        &chart,
        IMAGE,
        "-n",
        "redrive-system",
        "--set",
        "replicas=3",
    ];
    cluster.helm(&upgrade).await.expect("helm upgrade");
    let replicas = [
        "get",
        "deployment",
        "redrive",
        "-n",
        "redrive-system",
        "-o",
        "jsonpath={.spec.replicas}",
    ];
    assert_eq!(cluster.kubectl(&replicas).await, Ok("3".into()));
    let replay = format!(
        r#"{{"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {{"name": "new", "namespace": "default"}},
        "spec": {{"dlqRef": {{"name": "orders"}}, "{NEW_FIELD}": "Resume"}}}}"#
    );
    let field = [
        "get",
        "dlqreplay",
        "new",
        "-o",
        &format!("jsonpath={{.spec.{NEW_FIELD}}}"),
    ];
    let field_is_stored = async || {
        let applied = cluster
            .kubectl_with_stdin(&["apply", "--validate=strict", "-f", "-"], &replay)
            .await;
        applied.is_ok() && cluster.kubectl(&field).await == Ok("Resume".into())
    };
    until(
        "the upgraded CRD to store the new field",
        field_is_stored,
        |stored| *stored,
    )
    .await;
    cluster
        .helm(&["uninstall", "redrive", "-n", "redrive-system"])
        .await
        .expect("helm uninstall");
    cluster
        .kubectl(&replicas)
        .await
        .expect_err("the operator is gone");
    let group = [
        "get",
        "sharegroupdlq",
        "orders",
        "-o",
        "jsonpath={.spec.groupId}",
    ];
    assert_eq!(cluster.kubectl(&group).await, Ok("orders".into()));
    let reinstall = ["install", "redrive", &chart, IMAGE, "-n", "redrive-system"];
    cluster
        .helm(&reinstall)
        .await
        .expect("helm install adopts the remaining CRDs");
}
