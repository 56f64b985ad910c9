//! Installs a release as a user would: in a folder outside the checkout, with nothing but the files
//! of `make release`.

use super::release::{Release, run};
use super::shop::{BROKER, clients};
use crate::docs::guides::reader::Reader;
use crate::plugin::user::User;
use crate::support::{accept, reject, until};
use serde_json::json;

const NAME: &str = "adopt";
const MESSAGES: usize = 20;

#[tokio::test]
#[ignore = "make test-pods"]
async fn dist_alone_leads_to_a_finished_replay() {
    let release = Release::uninstalled().await;
    let home = tempfile::tempdir().expect("a directory");
    let prefix = format!("cd '{}' && PATH=$PWD/bin:$PATH", home.path().display());
    let shell = async |command: &str| run(&format!("{prefix} && {command}")).await;
    shell(
        "mkdir bin && cp -R \"$REDRIVE_DIST\" dist && cd dist && sha256sum --check SHA256SUMS && \
         grep -q libc6 *.spdx.json",
    )
    .await;
    release.cluster.create_namespace(NAME).await;
    let clients = clients().await;
    clients.create_topic(NAME, 1, json!({})).await;
    clients
        .request(
            "alterShareOffsets",
            json!({"group": NAME, "topic": NAME, "partition": 0, "offset": 0}),
        )
        .await;
    clients
        .start_share_consumer(NAME, NAME, NAME, reject())
        .await;

    shell("helm install redrive dist/redrive-*.tgz -n redrive-system --create-namespace --wait")
        .await;
    shell("tar -xf dist/kubectl-redrive_*_linux_*.tar.gz -C bin kubectl-redrive").await;
    shell(&format!(
        "kubectl redrive create {NAME} --bootstrap-server {BROKER} -n {NAME} --yes"
    ))
    .await;
    clients.produce(NAME, MESSAGES, 1).await;
    let count = async || {
        clients
            .read(&format!("dlq.{NAME}"), "read_uncommitted")
            .await
            .len()
    };
    until("the dead letters", count, |count| *count == MESSAGES).await;
    clients.change_rules(NAME, accept()).await;
    shell(&format!("kubectl redrive replay {NAME} -n {NAME} --yes")).await;
    assert_eq!(
        clients.read(NAME, "read_committed").await.len(),
        2 * MESSAGES
    );
    clients.stop_share_consumer(NAME).await;

    release.uninstall().await;
    shell("kubectl apply --server-side --force-conflicts -f dist/install.yaml").await;
    release.until_ready().await;
    let log = shell(&format!("kubectl redrive log -n {NAME} -o json")).await;
    shell("kubectl delete -f dist/install.yaml -l app.kubernetes.io/name=redrive").await;
    assert!(log.contains("AllSettled"), "{log}");
}

#[tokio::test]
#[ignore = "make test-pods"]
async fn guides_lead_from_the_release_to_its_removal() {
    let release = Release::uninstalled().await;
    follow(Reader::open_as("release", user_with_dist().await)).await;
    follow(Reader::open_as("install", user_with_dist().await)).await;
    create_queue_with_finalizer(&release).await;
    follow(Reader::open_as("uninstall", user_with_dist().await)).await;

    until("the pods to terminate", || release.pods(), Vec::is_empty).await;
    let left = release
        .kubectl("get crds,clusterroles,validatingadmissionpolicies -o name")
        .await;
    assert!(!left.contains("redrive"), "{left}");
}

async fn create_queue_with_finalizer(release: &Release) {
    let queue = json!({
        "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "orders", "namespace": "shop"},
        "spec": {"kafka": {"bootstrapServers": BROKER}, "groupId": "uninstalled", "deletionPolicy": "Delete"},
    });
    // This starts the broker.
    clients().await;
    release.cluster.create_namespace("shop").await;
    release
        .cluster
        .kubectl_with_stdin(&["apply", "-f", "-"], &queue.to_string())
        .await
        .expect("the queue is valid");
    run(
        "kubectl -n shop wait sgdlq/orders --for 'jsonpath={.metadata.finalizers[0]}' --timeout 2m",
    )
    .await;
}

async fn user_with_dist() -> User {
    let user = User::without_cluster();
    let copy =
        r#"mkdir bin && cp -R "$REDRIVE_DIST" dist && cp "$REDRIVE_NODES_KUBECONFIG" config"#;
    run(&format!("cd '{}' && {copy}", user.path("").display())).await;
    user
}

async fn follow(mut reader: Reader) {
    reader.names.insert("/usr/local/bin", "$HOME/bin");
    reader
        .names
        .insert("amd64", &run("dpkg --print-architecture").await);
    reader.finish(&[]).await;
}
