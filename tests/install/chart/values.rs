//! The chart's values: each one counts, an empty one is its default, and a wrong one is refused with the way out.

use super::{IMAGE, chart, documents, render};
use crate::support::Cluster;
use serde_json::{Map, Value};

/// Values, a text, and whether they bring it or take it away.
const EFFECTS: &[(&str, &str, bool)] = &[
    ("image.repository=registry.example/redrive", "image: \"registry.example/redrive:0.1.0\"", true),
    ("image.tag=1.2.3", "image: \"redrive:1.2.3\"", true),
    (
        "image.digest=sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        "image: \"redrive@sha256:aaaa",
        true,
    ),
    ("image.pullPolicy=Always", "imagePullPolicy: Always", true),
    ("imagePullSecrets[0].name=pull", "- name: pull", true),
    ("replicas=3", "replicas: 3", true),
    ("replicas=1", "kind: PodDisruptionBudget", false),
    ("watchNamespaces={a,b}", "--namespaces=a,b", true),
    ("watchNamespaces={a,b}", "kind: ClusterRole", false),
    ("watchNamespaces={no,de}", "namespace: \"no\"", true),
    ("crds.install=false", "kind: CustomResourceDefinition", false),
    ("operator.ledgerTopic=our.ledger", "--ledger-topic=our.ledger", true),
    ("operator.ledgerPartitions=3", "--ledger-partitions=3", true),
    ("operator.ledgerReplicationFactor=3", "--ledger-replication-factor=3", true),
    ("operator.requiredPrefix=dead.", "--required-prefix=dead.", true),
    ("operator.requiredPrefix=", "\"--required-prefix=\"", true),
    ("operator.resyncSeconds=30", "--resync-seconds=30", true),
    ("operator.leaseSeconds=10", "--lease-seconds=10", true),
    ("operator.logFormat=text", "--log-format=text", true),
    ("operator.log=redrive=debug", "{name: RUST_LOG, value: \"redrive=debug\"}", true),
    ("serviceAccount.name=other", "serviceAccountName: other", true),
    ("serviceAccount.annotations.team=shop", "team: shop", true),
    ("readSecrets=false", "[secrets]", false),
    ("policies.enabled=false", "kind: ValidatingAdmissionPolicy", false),
    ("policies.anyName=true", "system:serviceaccount:default:dead-redrive", false),
    ("resources.limits.memory=1Gi", "memory: 1Gi", true),
    ("podAnnotations.team=shop", "team: shop", true),
    ("podLabels.team=shop", "team: shop", true),
    ("nodeSelector.disk=ssd", "disk: ssd", true),
    ("tolerations[0].key=spot", "- key: spot", true),
    ("priorityClassName=high", "priorityClassName: high", true),
    ("podDisruptionBudget.enabled=false", "unhealthyPodEvictionPolicy: AlwaysAllow", false),
    ("networkPolicy.enabled=false", "kind: NetworkPolicy", false),
    ("affinity.podAntiAffinity.x=y", "podAntiAffinity", true),
    ("serviceMonitor.enabled=true", "kind: ServiceMonitor", true),
    ("serviceMonitor.enabled=true", "matchLabels: {redrive.dev/release: \"dead\"}", true),
    ("serviceMonitor.enabled=true,serviceMonitor.interval=7s", "interval: 7s", true),
    ("serviceMonitor.enabled=true,serviceMonitor.labels.team=shop", "team: shop", true),
    ("nameOverride=letters", "name: dead-letters\n", true),
    ("fullnameOverride=ours", "--lease-name=ours\n", true),
    ("commonLabels.team=shop", "team: shop", true),
    ("commonAnnotations.team=shop", "team: shop", true),
    ("extraArgs={--listen=0.0.0.0:8080}", "- \"--listen=0.0.0.0:8080\"", true),
    ("extraEnv[0].name=SSL_CERT_DIR", "- name: SSL_CERT_DIR", true),
    ("extraVolumes[0].name=roots", "volumes:\n      - name: roots", true),
    ("extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/a", "- mountPath: /a", true),
    ("serviceAccount.create=false,serviceAccount.name=ours", "\nkind: ServiceAccount", false),
    ("topicOperator.enabled=false", "[kafkatopics]", false),
    ("podSecurityContext.fsGroup=7", "fsGroup: 7", true),
    ("podSecurityContext.seccompProfile=null", "seccompProfile", false),
    ("securityContext.runAsUser=1000680000", "runAsUser: 1000680000", true),
    ("resources=null", "512Mi", false),
    ("podMonitor.enabled=true", "podMetricsEndpoints", true),
    ("podMonitor.enabled=true,podMonitor.interval=7s", "interval: 7s", true),
    ("podMonitor.enabled=true,podMonitor.labels.team=shop", "team: shop", true),
    ("serviceMonitor.enabled=true,serviceMonitor.relabelings[0].action=drop", "relabelings:", true),
    ("serviceMonitor.enabled=true,serviceMonitor.metricRelabelings[0].action=drop", "metricRelabelings:", true),
    ("podMonitor.enabled=true,podMonitor.relabelings[0].action=drop", "relabelings:", true),
    ("podMonitor.enabled=true,podMonitor.metricRelabelings[0].action=drop", "metricRelabelings:", true),
    ("dashboard.enabled=true,dashboard.hosts={dead.example}", "dead.example", true),
    ("dashboard.enabled=true,dashboard.tokenHeader=X-Token", "X-Token", true),
    ("dashboard.enabled=true,dashboard.clusterName=staging", "staging", true),
    ("dashboard.enabled=true,dashboard.replicas=4", "replicas: 4", true),
    ("dashboard.enabled=true,dashboard.resources.limits.memory=1Gi", "1Gi", true),
    ("prometheusRule.enabled=true,prometheusRule.labels.team=shop", "team: shop", true),
    ("prometheusRule.enabled=true,prometheusRule.alertLabels.team=shop", "team: shop", true),
    ("prometheusRule.enabled=true,prometheusRule.openForSeconds=1234567", "1234567", true),
    ("prometheusRule.enabled=true,prometheusRule.expiresWithinSeconds=7654321", "7654321", true),
    ("prometheusRule.enabled=true,prometheusRule.runbookUrl=https://wiki.example/a", "https://wiki.example/a", true),
    ("grafanaDashboard.enabled=true,grafanaDashboard.namespace=graphs", "graphs", true),
    ("grafanaDashboard.enabled=true,grafanaDashboard.labels.team=shop", "team: shop", true),
    ("grafanaDashboard.enabled=true,grafanaDashboard.annotations.team=shop", "team: shop", true),
    ("prometheusRule.enabled=true,prometheusRule.disabled={RedriveNoLeader}", "RedriveNoLeader", false),
];

/// Switches on every object that is off by default.
const OPTIONAL: &str =
    "serviceMonitor.enabled=true,dashboard.enabled=true,prometheusRule.enabled=true,grafanaDashboard.enabled=true";

fn defaults() -> Map<String, Value> {
    serde_saphyr::from_str(include_str!("../../../charts/redrive/values.yaml")).expect("YAML")
}

#[tokio::test]
async fn every_value_counts() {
    let cluster = Cluster::shared().await;
    let unchanged = render(cluster, &[]).await.expect("manifests");
    assert!(unchanged.contains("\n    redrive.dev/release: dead\n"), "by that a ServiceMonitor finds the Service");
    for &(value, text, there) in EFFECTS {
        let rendered = render(cluster, &[value]).await.unwrap_or_else(|error| panic!("{value}: {error}"));
        assert_eq!(rendered.contains(text), there, "{value}: {text}");
        let without = match value.split_once(',').filter(|(first, _)| first.ends_with(".enabled=true")) {
            Some((switch, _)) => &render(cluster, &[switch]).await.expect("manifests"),
            None => &unchanged,
        };
        assert_eq!(without.contains(text), !there, "without {value}: {text}");
    }
}

#[test]
fn no_value_is_left_untried() {
    let is_tried = |name: &str| EFFECTS.iter().flat_map(|effect| effect.0.split(',')).any(|set| set.starts_with(name));
    for (name, default) in defaults() {
        assert!(is_tried(&name), "{name}");
        let is_passed_on = ["resources", "podSecurityContext", "securityContext"].contains(&name.as_str());
        for field in default.as_object().filter(|_| !is_passed_on).into_iter().flat_map(Map::keys) {
            assert!(is_tried(&format!("{name}.{field}")), "{name}.{field}");
        }
    }
}

#[tokio::test]
async fn a_section_with_every_line_commented_out_has_its_defaults() {
    let (cluster, chart) = (Cluster::shared().await, chart());
    let sections = defaults().into_iter().filter(|(name, _)| name != "resources");
    let sections: Vec<_> = sections.map(|(name, _)| format!("{name}:\n  # commented: out\n")).collect();
    let unchanged = cluster.helm(&["template", &chart]).await.expect("manifests");
    for values in [sections.concat(), "serviceAccount:\n  annotations:\nserviceMonitor:\n  labels:\n".into()] {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, &values).expect("written");
        let rendered = cluster.helm(&["template", &chart, "-f", &file.path().to_string_lossy()]).await;
        assert!(rendered.expect("manifests") == unchanged, "{values}");
    }
}

#[tokio::test]
async fn common_labels_and_annotations_are_on_every_object_and_leave_selectors_alone() {
    let common = r"commonLabels.team=shop,commonAnnotations.owner=ops,commonLabels.app\.kubernetes\.io/name=other";
    for scope in ["watchNamespaces=null", "watchNamespaces={a}"] {
        let rendered = render(Cluster::shared().await, &[OPTIONAL, common, scope]).await.expect("manifests");
        let objects = documents(&rendered);
        let pods = objects.iter().filter_map(|object| object.pointer("/spec/template"));
        for metadata in objects.iter().chain(pods).map(|object| &object["metadata"]) {
            assert!(metadata["labels"]["team"] == "shop" && metadata["annotations"]["owner"] == "ops", "{metadata}");
            assert_ne!(metadata["labels"]["app.kubernetes.io/name"], "other", "{metadata}");
        }
    }
}

#[tokio::test]
async fn the_image_is_asked_for_unless_the_release_runs_the_former_default() {
    let (name, cluster, chart) = ("chart-image", Cluster::shared().await, chart());
    cluster.namespace(name).await;
    let alone = format!("--set=crds.install=false,policies.enabled=false,replicas=0,watchNamespaces={{{name}}}");
    let install = ["upgrade", "--install", "image", &chart, "-n", name, &alone];
    let asked = cluster.helm(&install).await.expect_err("there is no image");
    assert!(asked.contains("add --set image.repository="), "{asked}");
    for (image, may_be_left_out) in [(IMAGE, true), ("--set=image.repository=registry.example/redrive", false)] {
        cluster.helm(&[&install[..], &[image]].concat()).await.expect("it is installed");
        assert_eq!(cluster.helm(&install).await.is_ok(), may_be_left_out, "{image}");
    }
}

#[tokio::test]
async fn wrong_values_are_refused() {
    let cluster = Cluster::shared().await;
    let of_schema = "don't meet the specifications of the schema";
    let refused = [
        ("replicas=-1", of_schema),
        ("replica=2", of_schema),
        ("operator.leaseSeconds=1", of_schema),
        ("image.digest=latest", of_schema),
        ("watchNamespaces={A}", of_schema),
        // To Helm that is a list with one empty name.
        ("watchNamespaces={}", of_schema),
        ("policies.anyName=true,watchNamespaces={a}", "leave one of them out"),
        ("serviceAccount.create=false", "set serviceAccount.name"),
        ("serviceMonitor.enabled=true,podMonitor.enabled=true", "enable one of them"),
        ("extraArgs={--log-format=text}", "set operator.logFormat instead"),
        ("extraArgs={--namespaces,a}", "set watchNamespaces instead"),
        ("extraEnv[0].name=A,extraEnv[0].value=1", of_schema),
        ("extraVolumeMounts[0].name=roots", "mountPath"),
        ("fullnameOverride=Our_Name", "fullnameOverride"),
    ];
    for (value, told) in refused {
        let error = render(cluster, &[value]).await.expect_err(value);
        assert!(error.contains(told), "{value}: {error}");
    }
}
