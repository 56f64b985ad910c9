//! Builds the image from the Dockerfile and runs it, read-only and unprivileged, against an API
//! server and a broker.
//!
//! The test needs buildah, podman, and the names of the base images in REDRIVE_BUILD_IMAGE and
//! REDRIVE_RUN_IMAGE. `make test-image` runs it.

use crate::queue::World;
use crate::support::{Cluster, Kafka, free_port};
use serde_json::json;
use std::process::{Command, Stdio};

const IMAGE: &str = "localhost/redrive-test";
const NAMESPACE: &str = "image";

/// Runs a command on a blocking thread, so that it doesn't stall the runtime, and returns its
/// stdout.
async fn run(program: &str, arguments: &[&str]) -> String {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .expect("a thread")
        .expect("run the command");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(
        output.status.success(),
        "{program} {arguments:?}: {}{}",
        text(&output.stdout),
        text(&output.stderr)
    );
    text(&output.stdout)
}

async fn build() {
    let base = |name: &str| {
        std::env::var(format!("REDRIVE_{name}")).unwrap_or_else(|_| panic!("set REDRIVE_{name}"))
    };
    let [build, runtime] =
        ["BUILD_IMAGE", "RUN_IMAGE"].map(|name| format!("{name}={}", base(name)));
    let arguments = [
        "--build-arg",
        &build,
        "--build-arg",
        &runtime,
        "--timestamp",
        "0",
        "-t",
        IMAGE,
        ".",
    ];
    run(
        "buildah",
        &[
            &["bud", "--layers", "--isolation", "chroot", "--pull-never"][..],
            &arguments,
        ]
        .concat(),
    )
    .await;
}

/// Removes the container on drop, after printing its logs if the test panicked.
struct Container(String);

impl Drop for Container {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = Command::new("podman").args(["logs", &self.0]).status();
        }
        let _ = Command::new("podman")
            .args(["rm", "--force", "--time", "1", &self.0])
            .stdout(Stdio::null())
            .status();
    }
}

#[tokio::test]
#[ignore = "needs buildah, podman, REDRIVE_BUILD_IMAGE and REDRIVE_RUN_IMAGE"]
async fn image_runs_unprivileged_and_reconciles() {
    build().await;
    let inspected = run("podman", &["image", "inspect", IMAGE]).await;
    let image = &serde_json::from_str::<serde_json::Value>(&inspected).expect("JSON")[0];
    assert_eq!(image["Config"]["User"], "65532:65532");
    println!(
        "image size: {} MB",
        image["Size"].as_u64().unwrap_or(0) / 1_000_000
    );

    let cluster = Cluster::shared().await;
    let world = World::new(NAMESPACE).await;
    let folder = tempfile::tempdir().expect("a directory");
    let kubeconfig = folder.path().join("kubeconfig");
    std::fs::write(&kubeconfig, cluster.kubeconfig_for_port(cluster.port())).expect("a kubeconfig");
    std::os::unix::fs::chown(folder.path(), Some(65532), Some(65532))
        .expect("chown, which needs root");
    std::os::unix::fs::chown(&kubeconfig, Some(65532), Some(65532))
        .expect("chown, which needs root");
    let volume = format!("{}:/kubeconfig:ro", kubeconfig.display());
    let listen = format!("127.0.0.1:{}", free_port());
    let confined = [
        "--network",
        "host",
        "--read-only",
        "--cap-drop",
        "all",
        "--security-opt",
        "no-new-privileges",
    ];
    let container = [
        "--detach",
        "--volume",
        &volume,
        "--env",
        "KUBECONFIG=/kubeconfig",
        IMAGE,
    ];
    let operator = [
        "run",
        "--namespaces",
        NAMESPACE,
        "--lease-namespace",
        NAMESPACE,
        "--listen",
        &listen,
    ];
    let id = run(
        "podman",
        &[&["run"][..], &confined, &container, &operator].concat(),
    )
    .await;
    let _container = Container(id.trim().into());
    world
        .apply(
            "image",
            &Kafka::shared().await.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("image", "Ready").await;
}
