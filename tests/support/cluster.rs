//! A real API server, shared by the tests of one run: each works in a namespace of its own.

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

/// Ends the cluster and clears its folder when the other end of stdin is closed: also when the tests panic or are killed.
/// It gives up stdout, so that a cluster that fails to start is not waited for.
const KEEPER: &str = r#""$0" --dir "$1" 2>"$1/log" & cluster=$!; exec >/dev/null; read -r _; kill "$cluster"; wait "$cluster"; rm -rf "$1""#;

pub struct Cluster {
    kubeconfig: PathBuf,
    /// Holds the stdin that keeps the cluster alive.
    _keeper: Option<Child>,
}

static SHARED: OnceCell<Cluster> = OnceCell::const_new();

impl Cluster {
    /// The cluster of this run, with the CRDs installed; started by the first test that asks.
    pub async fn shared() -> &'static Cluster {
        SHARED.get_or_init(Self::with_crds).await
    }

    /// One of a test's own, without the CRDs.
    pub async fn bare() -> Self {
        let folder = super::temp_dir::folder("c-").keep();
        let started = tokio::task::spawn_blocking(move || Self::start_in(&folder)).await;
        started.expect("the API server starts")
    }

    /// One of a test's own.
    pub async fn with_crds() -> Self {
        let cluster = Self::bare().await;
        let crds = Path::new(env!("CARGO_MANIFEST_DIR")).join("crds");
        cluster.kubectl(&["apply", "--server-side", "-f", &crds.to_string_lossy()]).await.expect("the CRDs are taken");
        let established = ["wait", "--for=condition=Established", "crd", "--all", "--timeout=30s"];
        cluster.kubectl(&established).await.expect("the CRDs are established");
        cluster
    }

    /// The one that tests/env/node/run.sh has started around this run.
    pub fn with_nodes() -> Self {
        let kubeconfig = std::env::var_os("REDRIVE_NODES_KUBECONFIG").expect("run this by `make test-pods`");
        Self { kubeconfig: kubeconfig.into(), _keeper: None }
    }

    /// A program that finds this cluster and its kubectl as it would in a user's shell.
    pub fn user_command(&self, program: &Path) -> tokio::process::Command {
        let mut command = tokio::process::Command::new(program);
        let path = format!("{}:{}", tool("").display(), std::env::var("PATH").expect("a PATH"));
        command.env("KUBECONFIG", &self.kubeconfig).env("PATH", path);
        command
    }

    fn start_in(folder: &Path) -> Self {
        let mut command = Command::new("sh");
        command.arg("-c").arg(KEEPER).arg(tool("testcluster")).arg(folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        // Its heap is small, and a fifth of its time would go by collecting garbage.
        command.env("GOGC", "400");
        command.env("API_PORT", super::free().to_string());
        let mut keeper = command.spawn().expect("a shell");
        let lines = BufReader::new(keeper.stdout.take().expect("it is piped")).lines();
        let ready = lines.map_while(Result::ok).any(|line| line.starts_with("ready "));
        assert!(ready, "the API server did not start, see {}/log", folder.display());
        Self { kubeconfig: folder.join("kubeconfig"), _keeper: Some(keeper) }
    }

    /// A client of the calling test's own: its connections end with the test's runtime.
    pub async fn client(&self) -> Client {
        client_by(Kubeconfig::read_from(&self.kubeconfig)).await
    }

    /// The same with the rights of a service account.
    pub async fn client_as(&self, namespace: &str, account: &str) -> Client {
        client_by(Kubeconfig::from_yaml(&self.kubeconfig_of(namespace, account).await)).await
    }

    pub async fn namespace(&self, name: &str) {
        let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
        let namespace = Namespace { metadata, ..Namespace::default() };
        let api = Api::<Namespace>::all(self.client().await);
        api.create(&PostParams::default(), &namespace).await.expect("a new namespace");
    }

    /// Port of the API server on this machine.
    pub fn port(&self) -> u16 {
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        let server = file.lines().find_map(|line| line.trim().strip_prefix("server: https://127.0.0.1:"));
        server.and_then(|port| port.parse().ok()).expect("a server's port")
    }

    /// The kubeconfig with another port on this machine: that of a proxy.
    pub fn kubeconfig_by_way_of(&self, port: u16) -> String {
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        file.replace(&format!("127.0.0.1:{}", self.port()), &format!("127.0.0.1:{port}"))
    }

    /// What kubectl prints, or what it complains about.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        self.kubectl_with(arguments, "").await
    }

    /// The same with something on its stdin.
    pub async fn kubectl_with(&self, arguments: &[&str], input: &str) -> Result<String, String> {
        // Mutating policies learn of a new kind some seconds after its CRD is established.
        let is_early = |why: &String| why.contains("There can be a delay between when CustomResourceDefinitions");
        let run = || self.run("kubectl", arguments, input);
        super::until("that the kind is known", run, |answer| !answer.as_ref().is_err_and(is_early)).await
    }

    /// What helm prints, or what it complains about.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String, String> {
        self.run("helm", arguments, "").await
    }

    /// The version and kind of its MutatingAdmissionPolicies, as Helm names them; older API servers have none.
    pub async fn mutating_policies(&self) -> Option<String> {
        let ask = ["api-resources", "--api-group=admissionregistration.k8s.io", "--no-headers"];
        let kinds = self.kubectl(&ask).await.expect("the kinds");
        let row = kinds.lines().find(|row| row.starts_with("mutatingadmissionpolicies "))?;
        Some(format!("{}/MutatingAdmissionPolicy", row.split_whitespace().nth(1)?))
    }

    async fn run(&self, program: &str, arguments: &[&str], input: &str) -> Result<String, String> {
        let mut command = tokio::process::Command::new(tool(program));
        command.arg("--kubeconfig").arg(&self.kubeconfig).args(arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it runs");
        let mut stdin = child.stdin.take().expect("it is piped");
        // Both at once, as it may fill its output before it has read all. One that stops reading says why on stderr.
        let write = async move { stdin.write_all(input.as_bytes()).await };
        let output = tokio::join!(write, child.wait_with_output()).1.expect("it ends");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// The kubeconfig of a service account in place of the administrator's.
    pub async fn kubeconfig_of(&self, namespace: &str, account: &str) -> String {
        let token = self.kubectl(&["create", "token", account, "-n", namespace]).await.expect("a token");
        let file = std::fs::read_to_string(&self.kubeconfig).expect("a kubeconfig");
        let kept = file.lines().filter(|line| !line.contains("client-certificate-data:"));
        let line = |line: &str| match line.contains("client-key-data:") {
            true => format!("    token: {}\n", token.trim()),
            false => format!("{line}\n"),
        };
        kept.map(line).collect()
    }
}

async fn client_by(file: Result<Kubeconfig, KubeconfigError>) -> Client {
    let config = Config::from_custom_kubeconfig(file.expect("a kubeconfig"), &KubeConfigOptions::default()).await;
    Client::try_from(config.expect("a configuration")).expect("a client")
}

/// `make test-version` names the folder of another version.
fn tool(name: &str) -> PathBuf {
    let folder = std::env::var("REDRIVE_CLUSTER").unwrap_or("cluster".into());
    super::cache(&folder).join("bin").join(name)
}
