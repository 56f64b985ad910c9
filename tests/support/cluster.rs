//! A real Kubernetes API server. Most tests share one and work in separate namespaces.

use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client, Config,
    api::{ObjectMeta, PostParams},
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use std::{
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tokio::io::AsyncWriteExt;
use tokio::sync::OnceCell;

/// Runs the cluster until stdin closes, which also happens if the tests panic or are killed, and
/// then removes its directory. The script closes its own stdout so that the reader sees EOF if the
/// cluster fails to start.
const SUPERVISOR_SCRIPT: &str = r#""$0" --dir "$1" 2>"$1/log" & cluster=$!; exec >/dev/null; read -r _; kill "$cluster"; wait "$cluster"; rm -rf "$1""#;

pub struct Cluster {
    kubeconfig: PathBuf,
    /// Holds the stdin that keeps the cluster alive.
    _supervisor: Option<Child>,
}

static SHARED: OnceCell<Cluster> = OnceCell::const_new();

impl Cluster {
    /// Returns the shared cluster, which has the CRDs installed. The first call starts it.
    pub async fn shared() -> &'static Cluster {
        SHARED.get_or_init(Self::with_crds).await
    }

    /// Starts a dedicated cluster without the CRDs.
    pub async fn without_crds() -> Self {
        let dir = super::temp_dir::create("c-").keep();
        let started = tokio::task::spawn_blocking(move || Self::start_in(&dir)).await;
        started.expect("the API server starts")
    }

    /// Starts a dedicated cluster with the CRDs installed.
    pub async fn with_crds() -> Self {
        let cluster = Self::without_crds().await;
        let crds = crate::repository("crds");
        cluster
            .kubectl(&["apply", "--server-side", "-f", &crds.to_string_lossy()])
            .await
            .expect("the CRDs are applied");
        let established = [
            "wait",
            "--for=condition=Established",
            "crd",
            "--all",
            "--timeout=30s",
        ];
        cluster
            .kubectl(&established)
            .await
            .expect("the CRDs are established");
        cluster
    }

    /// Returns the cluster that `tests/env/node/run.sh` started for this run, which can run pods.
    pub fn with_nodes() -> Self {
        let kubeconfig = std::env::var_os("REDRIVE_NODES_KUBECONFIG")
            .expect("run this test with `make test-pods`");
        Self {
            kubeconfig: kubeconfig.into(),
            _supervisor: None,
        }
    }

    /// Returns a command with `KUBECONFIG` and `PATH` set for this cluster, as in a user's shell.
    pub fn user_command(&self, program: &Path) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(program);
        let path = format!(
            "{}:{}",
            tool("").display(),
            std::env::var("PATH").expect("a PATH")
        );
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .env("PATH", path);
        command
    }

    fn start_in(dir: &Path) -> Self {
        let mut command = Command::new("sh");
        command
            .arg("-c")
            .arg(SUPERVISOR_SCRIPT)
            .arg(tool("testcluster"))
            .arg(dir);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0);
        // The API server's heap is small, so by default it would spend a fifth of its time on
        // garbage collection.
        command.env("GOGC", "400");
        command.env("API_PORT", super::free_port().to_string());
        let mut supervisor = command.spawn().expect("a shell");
        let lines = BufReader::new(supervisor.stdout.take().expect("stdout is piped")).lines();
        let ready = lines
            .map_while(Result::ok)
            .any(|line| line.starts_with("ready "));
        assert!(
            ready,
            "the API server did not start, see {}/log",
            dir.display()
        );
        Self {
            kubeconfig: dir.join("kubeconfig"),
            _supervisor: Some(supervisor),
        }
    }

    /// Returns a new client. Tests cannot share one because its connections close with the test's
    /// runtime.
    pub async fn client(&self) -> Client {
        client_from(Kubeconfig::read_from(&self.kubeconfig)).await
    }

    /// Returns a client that authenticates as a service account.
    pub async fn client_as(&self, namespace: &str, account: &str) -> Client {
        client_from(Kubeconfig::from_yaml(
            &self.kubeconfig_as(namespace, account).await,
        ))
        .await
    }

    pub async fn create_namespace(&self, name: &str) {
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            ..ObjectMeta::default()
        };
        let namespace = Namespace {
            metadata,
            ..Namespace::default()
        };
        let api = Api::<Namespace>::all(self.client().await);
        api.create(&PostParams::default(), &namespace)
            .await
            .expect("a new namespace");
    }

    /// Returns the directory with the cluster's certificates and keys.
    pub fn dir(&self) -> &Path {
        self.kubeconfig
            .parent()
            .expect("the kubeconfig is in a directory")
    }

    /// Returns the API server's port on localhost.
    pub fn port(&self) -> u16 {
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        let server = file
            .lines()
            .find_map(|line| line.trim().strip_prefix("server: https://127.0.0.1:"));
        server
            .and_then(|port| port.parse().ok())
            .expect("a server's port")
    }

    /// Returns a kubeconfig that points at a proxy on another local port.
    pub fn kubeconfig_for_port(&self, port: u16) -> String {
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        file.replace(
            &format!("127.0.0.1:{}", self.port()),
            &format!("127.0.0.1:{port}"),
        )
    }

    /// Runs kubectl and returns its stdout, or its stderr if it fails.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        self.kubectl_with_stdin(arguments, "").await
    }

    /// Runs kubectl with `input` on its stdin.
    pub async fn kubectl_with_stdin(
        &self,
        arguments: &[&str],
        input: &str,
    ) -> Result<String, String> {
        // Mutating admission policies only recognize a new kind a few seconds after its CRD is
        // established.
        let is_transient = |error: &String| {
            error.contains("There can be a delay between when CustomResourceDefinitions")
        };
        let run = || self.run("kubectl", arguments, input);
        super::until("the API server to recognize the kind", run, |result| {
            !result.as_ref().is_err_and(is_transient)
        })
        .await
    }

    /// Runs Helm and returns its stdout, or its stderr if it fails.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String, String> {
        self.run("helm", arguments, "").await
    }

    /// Returns the API version and kind of MutatingAdmissionPolicy in Helm's notation, or `None` on
    /// older API servers.
    pub async fn mutating_policies(&self) -> Option<String> {
        let arguments = [
            "api-resources",
            "--api-group=admissionregistration.k8s.io",
            "--no-headers",
        ];
        let kinds = self.kubectl(&arguments).await.expect("the kinds");
        let row = kinds
            .lines()
            .find(|row| row.starts_with("mutatingadmissionpolicies "))?;
        Some(format!(
            "{}/MutatingAdmissionPolicy",
            row.split_whitespace().nth(1)?
        ))
    }

    async fn run(&self, program: &str, arguments: &[&str], input: &str) -> Result<String, String> {
        let mut command = tokio::process::Command::new(tool(program));
        command
            .arg("--kubeconfig")
            .arg(&self.kubeconfig)
            .args(arguments);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        let mut stdin = child.stdin.take().expect("stdin is piped");
        // Write and read concurrently, because the program may fill its output pipe before it has
        // read all input. Write errors are ignored because a program that stops reading reports the
        // cause on stderr.
        let write = async move { stdin.write_all(input.as_bytes()).await };
        let output = tokio::join!(write, child.wait_with_output())
            .1
            .expect("the program exits");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stderr))
        }
    }

    /// Returns a kubeconfig that authenticates as a service account.
    pub async fn kubeconfig_as(&self, namespace: &str, account: &str) -> String {
        let token = self
            .kubectl(&["create", "token", account, "-n", namespace])
            .await
            .expect("a token");
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        let mut kubeconfig = String::new();
        for line in file.lines() {
            if line.contains("client-key-data:") {
                kubeconfig += &format!("    token: {}\n", token.trim());
            } else if !line.contains("client-certificate-data:") {
                kubeconfig += &format!("{line}\n");
            }
        }
        kubeconfig
    }
}

async fn client_from(file: Result<Kubeconfig, KubeconfigError>) -> Client {
    let config =
        Config::from_custom_kubeconfig(file.expect("a kubeconfig"), &KubeConfigOptions::default())
            .await;
    Client::try_from(config.expect("a configuration")).expect("a client")
}

/// Returns the path of a cluster binary. `make test-version` sets `REDRIVE_CLUSTER` to select
/// another Kubernetes version.
fn tool(name: &str) -> PathBuf {
    let dir = std::env::var("REDRIVE_CLUSTER").unwrap_or("cluster".into());
    super::cache(&dir).join("bin").join(name)
}
