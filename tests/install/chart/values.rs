//! The chart's values: each has an effect, an empty one falls back to its default, and an invalid
//! one is rejected with a remedy.

use super::{IMAGE, chart, documents, render};
use crate::support::Cluster;
use serde_json::{Map, Value};

/// A `--set` argument, a piece of the output, and whether the argument adds that piece (true) or
/// removes it (false).
const EFFECTS: &[(&str, &str, bool)] = &[
    (
        "image.repository=registry.example/redrive",
        "image: \"registry.example/redrive:0.5.0\"",
        true,
    ),
    (
        "image.repository=localhost:5000/redrive",
        "image: \"localhost:5000/redrive:0.5.0\"",
        true,
    ),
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
    (
        "crds.install=false",
        "kind: CustomResourceDefinition",
        false,
    ),
    (
        "operator.ledgerTopic=our.ledger",
        "--ledger-topic=our.ledger",
        true,
    ),
    ("operator.ledgerPartitions=3", "--ledger-partitions=3", true),
    (
        "operator.ledgerReplicationFactor=3",
        "--ledger-replication-factor=3",
        true,
    ),
    (
        "operator.requiredPrefix=dead.",
        "--required-prefix=dead.",
        true,
    ),
    ("operator.requiredPrefix=", "\"--required-prefix=\"", true),
    ("operator.resyncSeconds=30", "--resync-seconds=30", true),
    ("operator.leaseSeconds=10", "--lease-seconds=10", true),
    ("operator.logFormat=text", "--log-format=text", true),
    (
        "operator.log=redrive=debug",
        "{name: RUST_LOG, value: \"redrive=debug\"}",
        true,
    ),
    (
        "serviceAccount.name=other",
        "serviceAccountName: other",
        true,
    ),
    ("serviceAccount.annotations.team=shop", "team: shop", true),
    ("readSecrets=false", "[secrets]", false),
    ("readConfigMaps=false", "[configmaps]", false),
    (
        "policies.enabled=false",
        "kind: ValidatingAdmissionPolicy",
        false,
    ),
    (
        "policies.anyName=true",
        "system:serviceaccount:default:dead-redrive",
        false,
    ),
    ("resources.limits.memory=1Gi", "memory: 1Gi", true),
    ("podAnnotations.team=shop", "team: shop", true),
    ("podLabels.team=shop", "team: shop", true),
    ("nodeSelector.disk=ssd", "disk: ssd", true),
    ("tolerations[0].key=spot", "- key: spot", true),
    ("priorityClassName=high", "priorityClassName: high", true),
    (
        "podDisruptionBudget.enabled=false",
        "unhealthyPodEvictionPolicy: AlwaysAllow",
        false,
    ),
    ("networkPolicy.extraPorts={4143}", "- {port: 4143}", true),
    ("networkPolicy.enabled=false", "kind: NetworkPolicy", false),
    ("affinity.podAntiAffinity.x=y", "podAntiAffinity", true),
    ("serviceMonitor.enabled=true", "kind: ServiceMonitor", true),
    (
        "serviceMonitor.enabled=true",
        "matchLabels: {redrive.dev/release: \"dead\"}",
        true,
    ),
    (
        "serviceMonitor.enabled=true,serviceMonitor.interval=7s",
        "interval: 7s",
        true,
    ),
    (
        "serviceMonitor.enabled=true,serviceMonitor.labels.team=shop",
        "team: shop",
        true,
    ),
    ("nameOverride=letters", "name: dead-letters\n", true),
    ("fullnameOverride=ours", "--lease-name=ours\n", true),
    ("commonLabels.team=shop", "team: shop", true),
    ("commonAnnotations.team=shop", "team: shop", true),
    (
        "extraArgs={--listen=0.0.0.0:8080}",
        "- \"--listen=0.0.0.0:8080\"",
        true,
    ),
    (
        "extraEnv[0].name=SSL_CERT_DIR",
        "- name: SSL_CERT_DIR",
        true,
    ),
    (
        "extraVolumes[0].name=roots",
        "volumes:\n      - name: roots",
        true,
    ),
    (
        "extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/a",
        "- mountPath: /a",
        true,
    ),
    (
        "serviceAccount.create=false,serviceAccount.name=ours",
        "\nkind: ServiceAccount",
        false,
    ),
    ("topicOperator.enabled=false", "[kafkatopics]", false),
    ("podSecurityContext.fsGroup=7", "fsGroup: 7", true),
    (
        "podSecurityContext.seccompProfile=null",
        "seccompProfile",
        false,
    ),
    (
        "securityContext.runAsUser=1000680000",
        "runAsUser: 1000680000",
        true,
    ),
    ("resources=null", "512Mi", false),
    ("podMonitor.enabled=true", "podMetricsEndpoints", true),
    (
        "podMonitor.enabled=true,podMonitor.interval=7s",
        "interval: 7s",
        true,
    ),
    (
        "podMonitor.enabled=true,podMonitor.labels.team=shop",
        "team: shop",
        true,
    ),
    (
        "serviceMonitor.enabled=true,serviceMonitor.relabelings[0].action=drop",
        "relabelings:",
        true,
    ),
    (
        "serviceMonitor.enabled=true,serviceMonitor.metricRelabelings[0].action=drop",
        "metricRelabelings:",
        true,
    ),
    (
        "podMonitor.enabled=true,podMonitor.relabelings[0].action=drop",
        "relabelings:",
        true,
    ),
    (
        "podMonitor.enabled=true,podMonitor.metricRelabelings[0].action=drop",
        "metricRelabelings:",
        true,
    ),
    (
        "dashboard.enabled=true,dashboard.hosts={dead.example}",
        "dead.example",
        true,
    ),
    (
        "dashboard.enabled=true,dashboard.tokenHeader=X-Token",
        "X-Token",
        true,
    ),
    (
        "dashboard.enabled=true,dashboard.clusterName=staging",
        "staging",
        true,
    ),
    (
        "dashboard.enabled=true,dashboard.replicas=4",
        "replicas: 4",
        true,
    ),
    (
        "dashboard.enabled=true,dashboard.resources.limits.memory=1Gi",
        "1Gi",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.labels.team=shop",
        "team: shop",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.alertLabels.team=shop",
        "team: shop",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.openForSeconds=1234567",
        "1234567",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.expiresWithinSeconds=7654321",
        "7654321",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.failureBurst=24680",
        "24680",
        true,
    ),
    (
        "prometheusRule.enabled=true,brokerMetrics.enabled=true",
        "RedriveBrokerWritesFailing",
        true,
    ),
    (
        "grafanaDashboard.enabled=true,brokerMetrics.enabled=true,brokerMetrics.selector=job=\"a\"",
        r#"{job=\"a\"}"#,
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.runbookUrl=https://wiki.example/a",
        "https://wiki.example/a",
        true,
    ),
    (
        "grafanaDashboard.enabled=true,grafanaDashboard.namespace=graphs",
        "graphs",
        true,
    ),
    (
        "grafanaDashboard.enabled=true,grafanaDashboard.labels.team=shop",
        "team: shop",
        true,
    ),
    (
        "grafanaDashboard.enabled=true,grafanaDashboard.annotations.team=shop",
        "team: shop",
        true,
    ),
    (
        "prometheusRule.enabled=true,prometheusRule.disabled={RedriveNoLeader}",
        "RedriveNoLeader",
        false,
    ),
];

/// Enables the objects that are disabled by default.
const ENABLE_OPTIONAL_OBJECTS: &str = "serviceMonitor.enabled=true,dashboard.enabled=true,\
                                       prometheusRule.enabled=true,grafanaDashboard.enabled=true";

fn defaults() -> Map<String, Value> {
    serde_saphyr::from_str(include_str!("../../../charts/redrive/values.yaml")).expect("YAML")
}

#[tokio::test]
async fn every_value_changes_the_output() {
    let cluster = Cluster::shared().await;
    let baseline = render(cluster, &[]).await.expect("manifests");
    assert!(
        baseline.contains("\n    redrive.dev/release: dead\n"),
        "the ServiceMonitor selects the Service by this label"
    );
    for &(value, text, present) in EFFECTS {
        let rendered = render(cluster, &[value])
            .await
            .unwrap_or_else(|error| panic!("{value}: {error}"));
        assert_eq!(rendered.contains(text), present, "{value}: {text}");
        // A value of an optional feature is compared with the output that only enables the feature.
        let without = match value
            .split_once(',')
            .filter(|(first, _)| first.ends_with(".enabled=true"))
        {
            Some((switch, _)) => &render(cluster, &[switch]).await.expect("manifests"),
            None => &baseline,
        };
        assert_eq!(without.contains(text), !present, "without {value}: {text}");
    }
}

#[tokio::test]
async fn pod_values_apply_to_both_deployments() {
    let values = "dashboard.enabled=true,podAnnotations.a=b,podLabels.c=d,affinity.nodeAffinity.\
                  e=f,priorityClassName=high";
    let rendered = documents(
        &render(Cluster::shared().await, &[values])
            .await
            .expect("manifests"),
    );
    let pods: Vec<_> = rendered
        .iter()
        .filter(|object| object["kind"] == "Deployment")
        .map(|object| &object["spec"]["template"])
        .collect();
    assert_eq!(pods.len(), 2);
    for pod in pods {
        let (metadata, spec) = (&pod["metadata"], &pod["spec"]);
        let values = [
            &metadata["annotations"]["a"],
            &metadata["labels"]["c"],
            &spec["affinity"]["nodeAffinity"]["e"],
            &spec["priorityClassName"],
        ];
        assert_eq!(values, ["b", "d", "f", "high"]);
    }
}

#[test]
fn effects_cover_every_value() {
    let is_covered = |name: &str| {
        EFFECTS
            .iter()
            .flat_map(|effect| effect.0.split(','))
            .any(|set| set.starts_with(name))
    };
    for (name, default) in defaults() {
        assert!(is_covered(&name), "{name}");
        // The chart passes these through verbatim, so one case each is enough.
        if ["resources", "podSecurityContext", "securityContext"].contains(&name.as_str()) {
            continue;
        }
        for field in default.as_object().into_iter().flat_map(Map::keys) {
            assert!(is_covered(&format!("{name}.{field}")), "{name}.{field}");
        }
    }
}

#[tokio::test]
async fn commented_out_section_keeps_its_defaults() {
    let cluster = Cluster::shared().await;
    let chart = chart();
    let sections = defaults()
        .into_iter()
        .filter(|(name, _)| name != "resources");
    let sections: Vec<_> = sections
        .map(|(name, _)| format!("{name}:\n  # commented: out\n"))
        .collect();
    let baseline = cluster
        .helm(&["template", &chart])
        .await
        .expect("manifests");
    for values in [
        sections.concat(),
        "serviceAccount:\n  annotations:\nserviceMonitor:\n  labels:\n".into(),
    ] {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, &values).expect("write the file");
        let rendered = cluster
            .helm(&["template", &chart, "-f", &file.path().to_string_lossy()])
            .await;
        assert!(rendered.expect("manifests") == baseline, "{values}");
    }
}

#[tokio::test]
async fn common_metadata_applies_everywhere_but_selectors() {
    let common = r"commonLabels.team=shop,commonAnnotations.owner=ops,commonLabels.app\.kubernetes\.io/name=other";
    for scope in ["watchNamespaces=null", "watchNamespaces={a}"] {
        let rendered = render(
            Cluster::shared().await,
            &[ENABLE_OPTIONAL_OBJECTS, common, scope],
        )
        .await
        .expect("manifests");
        let objects = documents(&rendered);
        let pods = objects
            .iter()
            .filter_map(|object| object.pointer("/spec/template"));
        for metadata in objects.iter().chain(pods).map(|object| &object["metadata"]) {
            assert!(
                metadata["labels"]["team"] == "shop" && metadata["annotations"]["owner"] == "ops",
                "{metadata}"
            );
            assert_ne!(
                metadata["labels"]["app.kubernetes.io/name"], "other",
                "{metadata}"
            );
        }
        for selector in objects
            .iter()
            .filter_map(|object| object.pointer("/spec/selector"))
        {
            let labels = selector.get("matchLabels").unwrap_or(selector);
            assert!(
                labels["team"].is_null() && labels["app.kubernetes.io/name"] != "other",
                "{selector}"
            );
        }
    }
}

#[tokio::test]
async fn image_is_required_unless_release_uses_old_default() {
    let name = "chart-image";
    let cluster = Cluster::shared().await;
    let chart = chart();
    cluster.create_namespace(name).await;
    let isolated = format!(
        "--set=crds.install=false,policies.enabled=false,replicas=0,watchNamespaces={{{name}}}"
    );
    let install = [
        "upgrade",
        "--install",
        "image",
        &chart,
        "-n",
        name,
        &isolated,
    ];
    let error = cluster
        .helm(&install)
        .await
        .expect_err("image.repository is required");
    assert!(error.contains("add --set image.repository="), "{error}");
    for (image, can_be_omitted) in [
        (IMAGE, true),
        ("--set=image.repository=registry.example/redrive", false),
    ] {
        cluster
            .helm(&[&install[..], &[image]].concat())
            .await
            .expect("helm install");
        assert_eq!(
            cluster.helm(&install).await.is_ok(),
            can_be_omitted,
            "{image}"
        );
    }
}

#[tokio::test]
async fn removed_value_stops_an_upgrade_until_it_is_set_to_null() {
    let name = "chart-removed";
    let cluster = Cluster::shared().await;
    cluster.create_namespace(name).await;
    let chart = chart();
    let values = format!(
        "--set=crds.install=false,policies.enabled=false,replicas=0,watchNamespaces={{{name}}},\
         operator.packExistingLedger=true"
    );
    let release = [name, &chart, "-n", name, IMAGE];
    // Without the schema, the release stores the value as an earlier chart did.
    let install = ["install", &values, "--skip-schema-validation"];
    cluster
        .helm(&[&install[..], &release].concat())
        .await
        .expect("helm install");

    let upgrade = [&["upgrade", "--reset-then-reuse-values"][..], &release].concat();
    let error = cluster
        .helm(&upgrade)
        .await
        .expect_err("the value is unknown");
    assert!(error.contains("packExistingLedger"), "{error}");
    cluster
        .helm(&[&upgrade[..], &["--set=operator.packExistingLedger=null"]].concat())
        .await
        .expect("null drops the value");
}

#[tokio::test]
async fn invalid_values_are_rejected() {
    let cluster = Cluster::shared().await;
    let schema_error = "don't meet the specifications of the schema";
    let cases = [
        ("replicas=-1", schema_error),
        ("replica=2", schema_error),
        ("operator.leaseSeconds=1", schema_error),
        (
            "image.repository=registry.example/redrive:0.5.0",
            "put the tag in image.tag",
        ),
        (
            "image.repository=https://registry.example/redrive",
            "has a scheme",
        ),
        ("image.digest=latest", schema_error),
        ("watchNamespaces={A}", schema_error),
        // Helm parses this as a list with one empty name.
        ("watchNamespaces={}", schema_error),
        (
            "policies.anyName=true,watchNamespaces={a}",
            "unset one of them",
        ),
        ("serviceAccount.create=false", "set serviceAccount.name"),
        (
            "serviceMonitor.enabled=true,podMonitor.enabled=true",
            "enable one of them",
        ),
        (
            "extraArgs={--log-format=text}",
            "set operator.logFormat instead",
        ),
        ("extraArgs={--namespaces,a}", "set watchNamespaces instead"),
        ("extraEnv[0].name=A,extraEnv[0].value=1", schema_error),
        ("extraVolumeMounts[0].name=roots", "mountPath"),
        ("fullnameOverride=Our_Name", "fullnameOverride"),
    ];
    for (value, expected) in cases {
        let error = render(cluster, &[value]).await.expect_err(value);
        assert!(error.contains(expected), "{value}: {error}");
    }
}
