//! The Helm chart: the API server takes what it renders, every value counts, and with the rights it gives the operator works.

mod values;

use crate::queue::World;
use crate::support::strimzi::{self, TopicOperator};
use crate::support::{Cluster, Kafka, Operator, Story, accept, message, until};
use serde_json::{Value, json};
use std::path::Path;

const IMAGE: &str = "--set=image.repository=redrive";

static MUTATING: tokio::sync::OnceCell<Option<String>> = tokio::sync::OnceCell::const_new();

pub fn chart() -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("charts/redrive").to_string_lossy().into_owned()
}

async fn render(cluster: &Cluster, values: &[&str]) -> Result<String, String> {
    let chart = chart();
    let mut arguments = vec!["template", "dead", &chart, "--namespace", "default"];
    let mutating = MUTATING.get_or_init(|| cluster.mutating_policies()).await;
    arguments.extend(["--api-versions", mutating.as_deref().expect("it has them")]);
    values.iter().for_each(|value| arguments.extend(["--set", value]));
    cluster.helm(&arguments).await
}

#[tokio::test]
async fn the_api_server_takes_what_it_renders_and_linting_finds_nothing() {
    let cluster = Cluster::shared().await;
    let lint = cluster.helm(&["lint", "--strict", &chart()]).await.expect("a clean chart");
    assert!(lint.contains("0 chart(s) failed"), "{lint}");
    for values in [&[][..], &["watchNamespaces={default,kube-public}", "replicas=1", "readSecrets=false"]] {
        let rendered = render(cluster, values).await.expect("manifests");
        let dry = ["apply", "--server-side", "--force-conflicts", "--dry-run=server", "-o", "json", "-f", "-"];
        let taken = cluster.kubectl_with(&dry, &rendered).await.unwrap_or_else(|error| panic!("{values:?}: {error}"));
        // What the API server adds to a policy would be a difference to Argo CD for ever.
        let written = policies(parsed(cluster, &rendered).await);
        assert_eq!(written.len(), 10, "{values:?}");
        assert_eq!(policies(printed(&taken)), written, "{values:?}");
    }
}

/// Flux adds a digest to a chart's version, and a release may be named like a number.
#[tokio::test]
async fn its_labels_are_taken_whatever_the_version_and_the_release_are() {
    let cluster = Cluster::shared().await;
    let folder = tempfile::tempdir().expect("a folder");
    let version = ["package", &chart(), "--version", "0.1.0+5062550e75fe", "-d", &folder.path().to_string_lossy()];
    cluster.helm(&version).await.expect("a package");
    let package = folder.path().join("redrive-0.1.0+5062550e75fe.tgz").to_string_lossy().into_owned();
    let rendered = cluster.helm(&["template", "2025", &package, "--namespace", "default"]).await.expect("manifests");
    let dry = ["apply", "--server-side", "--force-conflicts", "--dry-run=server", "-f", "-"];
    cluster.kubectl_with(&dry, &rendered).await.expect("the API server takes them");
}

/// The objects of a YAML stream, whether or not the API server knows their kinds.
pub fn documents(yaml: &str) -> Vec<Value> {
    let all = yaml.split("\n---\n").map(|text| serde_saphyr::from_str::<Value>(text).expect("YAML"));
    all.filter(Value::is_object).collect()
}

async fn parsed(cluster: &Cluster, manifests: &str) -> Vec<Value> {
    let parse = ["create", "--dry-run=client", "-o", "json", "-f", "-"];
    printed(&cluster.kubectl_with(&parse, manifests).await.expect("JSON"))
}

/// The objects that kubectl printed as JSON: in a list, or one after the other.
fn printed(json: &str) -> Vec<Value> {
    let objects = serde_json::Deserializer::from_str(json).into_iter::<Value>().map(|object| object.expect("JSON"));
    objects.flat_map(|object| object["items"].as_array().cloned().unwrap_or_else(|| vec![object])).collect()
}

/// The specs of the admission policies and of their bindings.
fn policies(objects: Vec<Value>) -> Vec<Value> {
    let is_one = |object: &Value| object["kind"].as_str().is_some_and(|kind| kind.contains("AdmissionPolicy"));
    objects.into_iter().filter(is_one).map(|mut object| object["spec"].take()).collect()
}

/// With a CRD would go all its objects.
#[tokio::test]
async fn neither_argo_cd_nor_helm_nor_flux_deletes_its_crds() {
    let cluster = Cluster::shared().await;
    let objects = parsed(cluster, &render(cluster, &[]).await.expect("manifests")).await.into_iter();
    let crds = objects.filter(|object| object["kind"] == "CustomResourceDefinition");
    let annotations: Vec<_> = crds.map(|mut crd| crd["metadata"]["annotations"].take()).collect();
    let keep = json!({
        "argocd.argoproj.io/sync-options": "Prune=false",
        "helm.sh/resource-policy": "keep",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    assert_eq!(annotations, vec![keep; redrive::api::crds().len()]);
}

#[tokio::test]
async fn the_operator_has_the_same_rights_by_the_chart_and_by_the_manifests() {
    let cluster = Cluster::shared().await;
    let manifests = Path::new(env!("CARGO_MANIFEST_DIR")).join("manifests/rbac.yaml");
    let manifests = std::fs::read_to_string(manifests).expect("the rights");
    let rendered = render(cluster, &["policies.enabled=false", "crds.install=false"]).await.expect("manifests");
    let rules = async |kind: &str, text: &str| {
        let objects = parsed(cluster, text).await.into_iter();
        let of_users = |name: &Value| {
            ["viewer", "previewer", "replayer", "admin"]
                .iter()
                .any(|role| name.as_str().is_some_and(|name| name.ends_with(role)))
        };
        let roles = objects.filter(|object| object["kind"] == kind && !of_users(&object["metadata"]["name"]));
        let rules = roles.flat_map(|role| role["rules"].as_array().cloned().unwrap_or_default());
        // What names the lease names the release.
        let mut rules: Vec<_> =
            rules.map(|rule| format!("{} {} {}", rule["apiGroups"], rule["resources"], rule["verbs"])).collect();
        rules.sort();
        rules
    };
    for kind in ["ClusterRole", "Role"] {
        let of_chart = rules(kind, &rendered).await;
        assert!(!of_chart.is_empty(), "{kind}");
        assert_eq!(of_chart, rules(kind, &manifests).await, "{kind}");
    }
}

#[tokio::test]
async fn with_the_rights_for_one_namespace_the_main_job_is_done_and_nothing_is_forbidden() {
    let (name, cluster) = ("chart-rights", Cluster::shared().await);
    cluster.namespace(name).await;
    let only_here = format!("watchNamespaces={{{name}}}");
    let chart = chart();
    let install = ["install", "redrive", &chart, IMAGE, "-n", name, "--set", "crds.install=false", "--set", &only_here];
    cluster.helm(&install).await.expect("it is installed");
    let roles = cluster.kubectl(&["get", "clusterroles,clusterrolebindings", "-o", "name"]).await.expect("the roles");
    assert!(!roles.contains("redrive"), "{roles}");

    let account = format!("system:serviceaccount:{name}:redrive");
    for (verb, namespace, may) in
        [("get", name, true), ("list", name, false), ("watch", name, false), ("get", "default", false)]
    {
        let question = ["auth", "can-i", verb, "secrets", "-n", namespace, "--as", &account];
        assert_eq!(cluster.kubectl(&question).await.is_ok(), may, "{verb} Secrets in {namespace}");
    }
    let elsewhere = World::new("chart-elsewhere").await;
    elsewhere.apply("elsewhere", "kafka:9092", json!({"deletionPolicy": "Delete"})).await;

    let operator = Operator::start_as(cluster, name, "redrive", &[]).await;
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await;
    let story = story.and_dead_letters(20, json!({"deletionPolicy": "Delete"})).await;
    story.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "ttlSecondsAfterFinished": 5});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    until("an Event", || story.events("AllSettled"), |events| !events.is_empty()).await;
    let replay = || async { story.replays().get_opt("try").await.expect("an answer").is_none() };
    until("that the replay is deleted in its time", replay, |gone| *gone).await;
    story.dlqs().delete(name, &Default::default()).await.expect("taken");
    let gone = || async { story.dlqs().get_opt(name).await.expect("an answer").is_none() };
    until("that it is gone", gone, |gone| *gone).await;
    by_way_of_strimzi(name).await;
    let log = story.operator.log().to_lowercase();
    assert!(!log.contains("forbidden"), "{log}");
    let untouched = elsewhere.get("elsewhere").await;
    assert!(
        untouched.metadata.finalizers.is_none() && untouched.status.is_none_or(|status| status.conditions.len() <= 1)
    );
    cluster.helm(&["uninstall", "redrive", "-n", name]).await.expect("it is uninstalled");
}

/// A topic that is made by way of a KafkaTopic, and goes with it.
async fn by_way_of_strimzi(namespace: &str) {
    let (cluster, kafka) = (Cluster::shared().await, Kafka::shared().await);
    strimzi::kafka(cluster, namespace, "plain", false, &kafka.direct()).await;
    strimzi::kafka_topics(cluster).await;
    let world = World { client: cluster.client().await, namespace: namespace.into() };
    let _topic_operator = TopicOperator::start(&world.client, namespace, &kafka.settings());
    let spec = json!({
        "kafka": {"bootstrapServers": null, "strimziCluster": {"name": "our"}},
        "topic": {"create": "Always", "provisioner": "KafkaTopic"}, "deletionPolicy": "Delete",
    });
    world.apply("by-strimzi", "", spec).await;
    world.reaches("by-strimzi", "Ready").await;
    world.objects().delete("by-strimzi", &Default::default()).await.expect("taken");
    let topics = strimzi::topics(&world.client, namespace);
    let gone = || async { topics.get_opt("dlq.by-strimzi").await.expect("an answer").is_none() };
    until("that its KafkaTopic is gone", gone, |gone| *gone).await;
}

/// The chart as it was before DLQReplays had `onInterruption`, in a folder of its own.
fn chart_before() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    copy(Path::new(&chart()), folder.path());
    let path = folder.path().join("files/crds/dlqreplays.yaml");
    let text = std::fs::read_to_string(&path).expect("the CRD");
    let mut crd: Value = serde_saphyr::from_str(&text).expect("YAML");
    let fields = crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties");
    fields.and_then(Value::as_object_mut).and_then(|fields| fields.remove(NEW_FIELD)).expect("the field");
    std::fs::write(&path, serde_saphyr::to_string(&crd).expect("YAML")).expect("written");
    folder
}

const NEW_FIELD: &str = "onInterruption";

fn copy(from: &Path, to: &Path) {
    for entry in std::fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("an entry");
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            std::fs::create_dir(&to).expect("a folder");
            copy(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), &to).expect("a copy");
        }
    }
}

#[tokio::test]
async fn its_pods_are_let_into_a_namespace_with_the_restricted_pod_security_standard() {
    let (name, cluster) = ("chart-restricted", Cluster::shared().await);
    cluster.namespace(name).await;
    let enforce = "pod-security.kubernetes.io/enforce=restricted";
    cluster.kubectl(&["label", "namespace", name, enforce]).await.expect("it is labelled");
    let rendered = render(cluster, &["policies.enabled=false", "crds.install=false"]).await.expect("manifests");
    let deployment = parsed(cluster, &rendered).await.into_iter().find(|object| object["kind"] == "Deployment");
    let deployment = deployment.expect("a Deployment");
    let pod = &deployment["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    assert_eq!(container["livenessProbe"]["httpGet"]["path"], "/healthz");
    assert_eq!(container["readinessProbe"]["httpGet"]["path"], "/readyz");
    assert_eq!(pod["topologySpreadConstraints"][0]["topologyKey"], "kubernetes.io/hostname");
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "redrive"}});
    pod["spec"] = deployment["spec"]["template"]["spec"].clone();
    pod["spec"]["serviceAccountName"] = json!("default");
    let create = ["create", "--dry-run=server", "-n", name, "-f", "-"];
    cluster.kubectl_with(&create, &pod.to_string()).await.expect("it is let in");
    pod["spec"]["containers"][0]["securityContext"]["allowPrivilegeEscalation"] = json!(true);
    let refused = cluster.kubectl_with(&create, &pod.to_string()).await.expect_err("it is kept out");
    assert!(refused.contains("violates PodSecurity"), "{refused}");
}

#[tokio::test]
async fn objects_and_crds_outlive_an_upgrade_and_an_uninstallation() {
    let cluster = Cluster::bare().await;
    let (chart, before) = (chart(), chart_before());
    let before = before.path().to_string_lossy();
    let install = ["install", "redrive", &before, IMAGE, "-n", "redrive-system", "--create-namespace"];
    cluster.helm(&install).await.expect("it is installed");
    cluster.kubectl(&["wait", "--for=condition=Established", "crd", "--all", "--timeout=30s"]).await.expect("CRDs");
    let object = r#"{"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "orders", "namespace": "default"},
        "spec": {"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "orders", "topic": {}}}"#;
    cluster.kubectl_with(&["apply", "-f", "-"], object).await.expect("the object is taken");
    let upgrade = ["upgrade", "redrive", &chart, IMAGE, "-n", "redrive-system", "--set", "replicas=3"];
    cluster.helm(&upgrade).await.expect("it is upgraded");
    let replicas = ["get", "deployment", "redrive", "-n", "redrive-system", "-o", "jsonpath={.spec.replicas}"];
    assert_eq!(cluster.kubectl(&replicas).await, Ok("3".into()));
    let replay = format!(
        r#"{{"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": {{"name": "new", "namespace": "default"}},
        "spec": {{"dlqRef": {{"name": "orders"}}, "{NEW_FIELD}": "Resume"}}}}"#
    );
    let field = ["get", "dlqreplay", "new", "-o", &format!("jsonpath={{.spec.{NEW_FIELD}}}")];
    let kept = async || {
        let taken = cluster.kubectl_with(&["apply", "--validate=strict", "-f", "-"], &replay).await;
        taken.is_ok() && cluster.kubectl(&field).await == Ok("Resume".into())
    };
    until("the new field to be kept", kept, |kept| *kept).await;
    cluster.helm(&["uninstall", "redrive", "-n", "redrive-system"]).await.expect("it is uninstalled");
    cluster.kubectl(&replicas).await.expect_err("the operator is gone");
    let group = ["get", "sharegroupdlq", "orders", "-o", "jsonpath={.spec.groupId}"];
    assert_eq!(cluster.kubectl(&group).await, Ok("orders".into()));
    let again = ["install", "redrive", &chart, IMAGE, "-n", "redrive-system"];
    cluster.helm(&again).await.expect("it is installed again, with the CRDs that are there");
}
