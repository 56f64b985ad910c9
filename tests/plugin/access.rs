use super::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::support::{Cluster, Scenario, accept, proxy::ApiProxy, until};

/// Installs the chart's roles, and its admission policies for one namespace. The policy on status
/// updates is skipped, because the test's operator runs as an administrator instead of the chart's
/// service account.
async fn install_roles_and_policies(namespace: &str) {
    let cluster = Cluster::shared().await;
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/redrive");
    let one_namespace = format!("watchNamespaces={{{namespace}}}");
    for (value, kind) in [
        ("policies.enabled=false", "kind: ClusterRole"),
        (&one_namespace, "kind: ValidatingAdmissionPolicy"),
    ] {
        let values = format!("image.repository=redrive,{value}");
        let yaml = cluster
            .helm(&[
                "template",
                "kr",
                chart,
                "-s",
                "templates/policies.yaml",
                "--set",
                &values,
            ])
            .await;
        let yaml = yaml.expect("the chart renders");
        let objects: Vec<_> = yaml
            .split("\n---")
            .filter(|object| object.contains(kind) && !object.contains("-status\n"))
            .collect();
        cluster
            .kubectl_with_stdin(&["apply", "-f", "-"], &objects.join("\n---"))
            .await
            .expect("the objects are applied");
    }
}

#[tokio::test]
async fn roles_limit_commands_and_denials_name_the_missing_role() {
    install_roles_and_policies("kr-roles").await;
    let scenario = Scenario::with_one_partition("kr-roles", 3).await;
    let user = User::in_namespace("kr-roles").await;
    let bind = "kubectl create rolebinding $role --clusterrole kr-redrive-$role --user $role \
                --group ${role}s";
    user.shell(
        &format!("for role in queue-viewer viewer previewer replayer; do {bind}; done"),
        0,
    )
    .await;
    let can_replay = |output: &String| contains_phrase(output, "replay messages ok");
    until(
        "the role bindings to take effect",
        || user.run("check --as replayer", 0),
        can_replay,
    )
    .await;
    let reserved = r#"{"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "spec": {"dlqRef": {"name": "kr-roles"}},
        "metadata": {"name": "reserved", "annotations": {"redrive.dev/reserve": "true"}}}"#;
    user.write("reserved.json", reserved);
    let create = "kubectl create --dry-run=server -f reserved.json --as";
    user.shell(&format!("{create} replayer"), 0).await;
    assert_contains(
        &user.shell(&format!("{create} previewer"), 1).await,
        &["may not reserve messages"],
    );

    scenario.until_open("kr-roles", 3).await;
    let deletion = "kubectl delete sgdlq kr-roles --dry-run=server";
    assert_contains(
        &user.shell(deletion, 0).await,
        &["Warning", "3 open messages"],
    );

    user.expect_output("--as nobody", 1, &["not allowed to list"])
        .await;
    for command in ["", "show kr-roles"] {
        let command = format!("{command} --as queue-viewer");
        user.expect_output(
            &command,
            0,
            &["kr-roles", "ask for the role redrive-viewer"],
        )
        .await;
    }
    user.expect_output(
        "check --as viewer",
        0,
        &["CRDs ok", "see queues ok", "read messages no"],
    )
    .await;
    user.expect_output(
        "show kr-roles --as x --as-group viewers",
        0,
        &["open in kr-roles", "Could not count the causes"],
    )
    .await;
    user.expect_output(
        "messages kr-roles --as viewer",
        1,
        &["Ask for the role redrive-previewer in namespace kr-roles."],
    )
    .await;
    user.expect_output("messages kr-roles --as previewer", 0, &["k2 v2"])
        .await;
    let unsearched = [
        "kr-roles: Could not be searched.",
        "redrive-previewer",
        "the search was incomplete",
    ];
    user.expect_output("find k2 --as viewer", 1, &unsearched)
        .await;
    let denied = user
        .run_on_terminal("replay kr-roles --as previewer")
        .wait_for_exit(1)
        .await;
    assert!(
        contains_phrase(&denied, "Ask for the role redrive-replayer") && !denied.contains("[y/N]")
    );
    let preview = user.run("preview kr-roles --as previewer", 0).await;
    user.expect_output(
        suggested_command(&preview, "start"),
        1,
        &["redrive-replayer"],
    )
    .await;
    scenario.start_consumer(accept()).await;
    user.expect_output(
        &suggested_command(&preview, "start").replace("previewer", "replayer"),
        0,
        &["Done: 3 processed."],
    )
    .await;

    user.expect_output("pause kr-roles --as previewer", 1, &["redrive-replayer"])
        .await;
    user.run("pause kr-roles --as replayer", 0).await;
    user.expect_output("resume kr-roles --as previewer", 1, &["redrive-replayer"])
        .await;
    let denied = user
        .shell("kubectl delete dlqreplay --all --as previewer", 1)
        .await;
    assert_eq!(
        denied.matches("may delete only previews").count(),
        2,
        "{denied}"
    );
    user.expect_output("resume kr-roles --as replayer", 0, &["paused by replayer"])
        .await;
    user.shell("kubectl delete dlqreplay --all --as replayer", 0)
        .await;
}

/// Writes a second kubeconfig whose user authenticates through an exec plugin that prints the file
/// `credential`.
const WRITE_EXEC_KUBECONFIG: &str = r#"
kubectl create rolebinding ana --clusterrole cluster-admin --serviceaccount kr-login:ana
cluster=$(kubectl config view -o 'jsonpath={.clusters[0].name}')
export KUBECONFIG=second
kubectl config set-credentials ana --exec-command cat --exec-arg "$HOME/credential" \
  --exec-api-version client.authentication.k8s.io/v1beta1
kubectl config set-context ana --cluster "$cluster" --user ana --namespace kr-login"#;

const CREATE_ACCOUNT: &str = r#"
kubectl create serviceaccount ana
printf '{"apiVersion": "client.authentication.k8s.io/v1beta1", "kind": "ExecCredential", "status": {"token": "%s"}}' \
  "$(kubectl create token ana)" >credential"#;

#[tokio::test]
async fn watch_survives_expired_credentials_and_a_hung_connection() {
    let scenario = Scenario::with_one_partition("kr-login", 12).await;
    let user = User::in_namespace("kr-login").await;
    let cluster = Cluster::shared().await;
    let proxy = ApiProxy::start(cluster.port());
    user.write("first", &cluster.kubeconfig_for_port(proxy.port));
    user.shell(&[CREATE_ACCOUNT, WRITE_EXEC_KUBECONFIG].concat(), 0)
        .await;
    user.expect_output(
        "check --kubeconfig first:second --context ana",
        0,
        &["kr-login:ana in namespace kr-login"],
    )
    .await;

    let replay = "KUBECONFIG=first:absent:second exec kubectl redrive --context ana replay \
                  kr-login -y --step-timeout 10m";
    let mut terminal = user.on_terminal(replay);
    terminal.wait_for("1 of 12 sent").await;
    terminal.wait_for("--context ana").await;
    user.shell("kubectl delete serviceaccount ana", 0).await;
    terminal.wait_for("Log in again.").await;
    proxy.freeze();
    user.shell(CREATE_ACCOUNT, 0).await;
    scenario.start_consumer(accept()).await;
    terminal.wait_for("The cluster is not responding").await;
    proxy.thaw();
    assert_contains(&terminal.wait_for_exit(0).await, &["Done: 12 processed."]);
}
