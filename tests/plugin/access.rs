use super::user::{User, advised, assert_says, says};
use crate::support::{Cluster, Story, accept, proxy::ApiProxy, until};

/// The chart's roles, and its policies for this namespace alone. Not that on statuses: the test's operator is an administrator.
async fn install_rules(namespace: &str) {
    let (cluster, chart) = (Cluster::shared().await, concat!(env!("CARGO_MANIFEST_DIR"), "/charts/redrive"));
    let only_here = format!("watchNamespaces={{{namespace}}}");
    for (value, kind) in
        [("policies.enabled=false", "kind: ClusterRole"), (&only_here, "kind: ValidatingAdmissionPolicy")]
    {
        let values = format!("image.repository=redrive,{value}");
        let all = cluster.helm(&["template", "kr", chart, "-s", "templates/policies.yaml", "--set", &values]).await;
        let all = all.expect("the chart's objects");
        let wanted: Vec<_> =
            all.split("\n---").filter(|one| one.contains(kind) && !one.contains("-status\n")).collect();
        cluster.kubectl_with(&["apply", "-f", "-"], &wanted.join("\n---")).await.expect("they are taken");
    }
}

#[tokio::test]
async fn each_role_does_its_part_and_is_told_which_role_it_lacks() {
    install_rules("kr-roles").await;
    let (story, user) = (Story::with_one_partition("kr-roles", 3).await, User::of("kr-roles").await);
    let bind = "kubectl create rolebinding $role --clusterrole kr-redrive-$role --user $role --group ${role}s";
    user.shell(&format!("for role in viewer previewer replayer; do {bind}; done"), 0).await;
    until("the roles", || user.run("check --as replayer", 0), |told| says(told, "replay messages ok")).await;
    user.reads("--as nobody", 1, &["You may not list"]).await;
    user.reads("check --as viewer", 0, &["CRDs ok", "see queues ok", "read messages no"]).await;
    user.reads("show kr-roles --as x --as-group viewers", 0, &["open in kr-roles", "causes are not known"]).await;
    user.reads("messages kr-roles --as viewer", 1, &["Ask for the role redrive-previewer in namespace kr-roles."])
        .await;
    user.reads("messages kr-roles --as previewer", 0, &["k2 v2"]).await;
    let refused = user.types("replay kr-roles --as previewer").ends(1).await;
    assert!(says(&refused, "Ask for the role redrive-replayer") && !refused.contains("[y/N]"));
    let shown = user.run("preview kr-roles --as previewer", 0).await;
    user.reads(advised(&shown, "start"), 1, &["redrive-replayer"]).await;
    story.start_consumer(accept()).await;
    user.reads(&advised(&shown, "start").replace("previewer", "replayer"), 0, &["Done: 3 messages."]).await;
}

/// A second kubeconfig: an account that logs in by a program, which hands out the file `credential`.
const LOG_IN_BY_PROGRAM: &str = r#"
kubectl create rolebinding ana --clusterrole cluster-admin --serviceaccount kr-login:ana
cluster=$(kubectl config view -o 'jsonpath={.clusters[0].name}')
export KUBECONFIG=second
kubectl config set-credentials ana --exec-command cat --exec-arg "$HOME/credential" \
  --exec-api-version client.authentication.k8s.io/v1beta1
kubectl config set-context ana --cluster "$cluster" --user ana --namespace kr-login"#;

const NEW_ACCOUNT: &str = r#"
kubectl create serviceaccount ana
printf '{"apiVersion": "client.authentication.k8s.io/v1beta1", "kind": "ExecCredential", "status": {"token": "%s"}}' \
  "$(kubectl create token ana)" >credential"#;

#[tokio::test]
async fn following_survives_an_expired_login_and_a_connection_that_goes_silent() {
    let (story, user) = (Story::with_one_partition("kr-login", 12).await, User::of("kr-login").await);
    let cluster = Cluster::shared().await;
    let network = ApiProxy::start(cluster.port());
    user.write("first", &cluster.kubeconfig_by_way_of(network.port));
    user.shell(&[NEW_ACCOUNT, LOG_IN_BY_PROGRAM].concat(), 0).await;
    user.reads("check --kubeconfig first:second --context ana", 0, &["kr-login:ana in namespace kr-login"]).await;

    let replay =
        "KUBECONFIG=first:absent:second exec kubectl redrive --context ana replay kr-login -y --step-timeout 10m";
    let mut terminal = user.on_terminal(replay);
    terminal.shows("10 of 12 sent").await;
    terminal.shows("--context ana").await;
    user.shell("kubectl delete serviceaccount ana", 0).await;
    terminal.shows("Log in again.").await;
    network.freeze();
    user.shell(NEW_ACCOUNT, 0).await;
    story.start_consumer(accept()).await;
    terminal.shows("The cluster does not answer").await;
    network.thaw();
    assert_says(&terminal.ends(0).await, &["Done: 12 messages."]);
}
