//! Validation of addresses and flags as users type them.

use super::*;
use crate::support::{Cluster, Kafka};

#[tokio::test]
async fn bootstrap_servers_accept_kafka_syntax_and_valid_ports() {
    let cluster = Cluster::shared().await;
    let dlqs: Api<ShareGroupDLQ> = Api::namespaced(cluster.client().await, "default");
    let rejection = async |servers: &str| {
        let spec = json!({"kafka": {"bootstrapServers": servers}, "groupId": "typed"});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "typed"}, "spec": spec});
        let response = dlqs
            .patch(
                "typed",
                &PatchParams::apply("test").dry_run(),
                &Patch::Apply(object),
            )
            .await;
        response.err().map(|error| error.to_string())
    };
    for servers in [
        "a:9092, b:9092",
        "a:1,\nb:65535\n",
        "a:1 b:2",
        " a:9092\u{a0}",
        "a:1,",
        "PLAINTEXT://a:9092",
        "[::0]:1",
    ] {
        assert_eq!(rejection(servers).await, None, "{servers:?}");
    }
    let ports = ["a:99999", "a:0", "a:65536, b:1", "a:1,b:100000"]
        .map(|servers| (servers, "from 1 to 65535"));
    let forms =
        ["a:1, b", " ", "a:1;b:2", "https://a:443"].map(|servers| (servers, "list of host:port"));
    for (servers, phrase) in ports.into_iter().chain(forms) {
        let message = rejection(servers).await.unwrap_or_default();
        assert!(message.contains(phrase), "{servers:?}: {message}");
    }
}

#[test]
fn invalid_name_flags_fail_at_startup() {
    let table = [
        ("--namespaces=Default", "lowercase letters"),
        (
            "--namespaces=default;shop",
            "separate namespaces with commas",
        ),
        ("--namespaces= ,", "omit it to watch all"),
        ("--lease-namespace=Shop", "lowercase letters"),
        ("--lease-name=My Lease", "a Lease name"),
        ("--ledger-topic=redrive ledger", "a topic name"),
    ];
    for (flag, phrase) in table {
        let mut operator = std::process::Command::new(env!("CARGO_BIN_EXE_redrive"));
        let output = operator
            .env_clear()
            .env("KUBECONFIG", "/dev/null")
            .args(["run", flag])
            .output()
            .expect("it starts");
        assert!(
            !output.status.success() && String::from_utf8_lossy(&output.stderr).contains(phrase),
            "{flag}: {output:?}"
        );
    }
}

#[tokio::test]
async fn namespace_list_allows_spaces_and_warns_of_missing() {
    let cluster = Cluster::shared().await;
    let first = "typed-first";
    let second = "typed-second";
    cluster.create_namespace(first).await;
    cluster.create_namespace(second).await;
    // Like the chart's role, this one has no permissions on namespaces.
    for command in [
        "-n typed-first create serviceaccount operator",
        "create clusterrole typed --verb=* \
         --resource=*.redrive.dev,events.events.k8s.io,leases.coordination.k8s.io",
        "create clusterrolebinding typed --clusterrole=typed --serviceaccount=typed-first:operator",
    ] {
        cluster
            .kubectl(&command.split(' ').collect::<Vec<_>>())
            .await
            .expect("kubectl succeeds");
    }
    let operator = Operator::start_as(
        cluster,
        first,
        "operator",
        &["--namespaces=typed-wrong , typed-second,"],
    )
    .await;
    let scenario = Scenario::start_with_operator(Kafka::shared().await, second, 1, operator).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let has_warning =
        |log: &String| log.contains("names typed-wrong, which does not exist: create it");
    let log = until("the warning", async || scenario.operator.log(), has_warning).await;
    assert_eq!(log.matches("--namespaces names").count(), 1, "{log}");
}
