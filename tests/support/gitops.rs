//! The controllers of Flux and Argo CD, and a Git server, on the shared cluster.

use super::process::SupervisedProcess;
use super::{Cluster, cache, free_port, temp_dir, tool, until};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;
use tokio::sync::OnceCell;

pub struct Controllers {
    /// Has the log of each process, and the repositories under `git`.
    dir: PathBuf,
    git_port: u16,
    /// The address of Argo CD's API server.
    pub argocd_server: String,
    processes: Vec<SupervisedProcess>,
}

/// The ServiceAccount as which both tools apply the manifests of a namespace.
pub const ACCOUNT: &str = "gitops";

static SHARED: OnceCell<Controllers> = OnceCell::const_new();

impl Controllers {
    /// The first call starts them.
    pub async fn shared() -> &'static Self {
        SHARED.get_or_init(Self::start).await
    }

    pub fn repository_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("git/{name}.git"))
    }

    pub fn repository_url(&self, name: &str) -> String {
        format!("http://127.0.0.1:{}/{name}.git", self.git_port)
    }

    async fn start() -> Self {
        assert_only_loopback();
        let cluster = Cluster::shared().await;
        let mut this = Self {
            dir: temp_dir::create("g-").keep(),
            git_port: free_port(),
            argocd_server: local_address(),
            processes: Vec::new(),
        };
        println!("The controllers' logs are in {}", this.dir.display());

        let mut git = Command::new(cache("gitops/git-server"));
        git.arg(this.dir.join("git")).arg(this.git_port.to_string());
        this.spawn("git", git);
        install_redrive(cluster).await;
        this.start_flux(cluster).await;
        this.start_argocd(cluster).await;
        this
    }

    fn spawn(&mut self, name: &str, mut command: Command) {
        let home = self.dir.join(name);
        std::fs::create_dir_all(&home).expect("a directory");
        let path = format!(
            "{}:{}",
            cache("cluster/bin").display(),
            std::env::var("PATH").expect("a PATH")
        );
        command.env("HOME", &home).env("TMPDIR", &home);
        command.env("PATH", path).env("NO_PROXY", "*");
        let log = self.dir.join(format!("{name}.log"));
        self.processes
            .push(SupervisedProcess::start(&command, &log));
    }

    async fn start_flux(&mut self, cluster: &Cluster) {
        cluster.create_namespace("flux-system").await;
        install(cluster, "flux-system", &cache("gitops/flux.yaml")).await;

        let storage = local_address();
        for name in ["source", "kustomize", "helm"] {
            let mut command = Command::new(cache(&format!("gitops/{name}-controller")));
            command
                .args(["--metrics-addr=0", "--health-addr=0", "--concurrent=50"])
                .env("KUBECONFIG", cluster.dir().join("kubeconfig"))
                .env("RUNTIME_NAMESPACE", "flux-system");
            if name == "source" {
                let path = self.dir.join("source");
                command.arg("--storage-path").arg(path);
                command.args(["--storage-addr", &storage, "--storage-adv-addr", &storage]);
            } else {
                command.args(["--default-service-account", ACCOUNT]);
            }
            self.spawn(name, command);
        }
    }

    async fn start_argocd(&mut self, cluster: &Cluster) {
        cluster.create_namespace("argocd").await;
        install(cluster, "argocd", &cache("gitops/argocd.yaml")).await;
        configure_argocd(cluster).await;

        let (redis, repo_port) = (free_port().to_string(), free_port());
        let mut command = Command::new(tool("redis-server"));
        command.args(["--bind", "127.0.0.1", "--port", &redis, "--save", ""]);
        self.spawn("redis", command);

        let listen =
            |port| format!("--address 127.0.0.1 --metrics-address 127.0.0.1 --port {port}");
        let repo_server = format!("--repo-server 127.0.0.1:{repo_port}");
        let server_port = self.argocd_server.rsplit(':').next().expect("a port");
        let server = listen(server_port.to_owned());
        for (component, flags) in [
            ("repo-server", listen(repo_port.to_string())),
            (
                "application-controller",
                format!("{repo_server} --persist-resource-health"),
            ),
            (
                "server",
                format!("{repo_server} {server} --insecure --disable-auth"),
            ),
        ] {
            let name = format!("argocd-{component}");
            let kubeconfig = self.dir.join(format!("{name}.kubeconfig"));
            let text = cluster.kubeconfig_as("argocd", &name).await;
            let text = text.replace("  context:\n", "  context:\n    namespace: argocd\n");
            std::fs::write(&kubeconfig, text).expect("a file");

            let mut command = Command::new(tool("argocd"));
            command
                .args(flags.split(' '))
                .args(["--redis", &format!("127.0.0.1:{redis}")])
                .args(["--metrics-port", &free_port().to_string()])
                .env("ARGOCD_BINARY_NAME", &name)
                .env("ARGOCD_FAKE_IN_CLUSTER", "true")
                .env("ARGOCD_GPG_ENABLED", "false")
                .env("ARGOCD_PLUGINSOCKFILEPATH", self.dir.join(&name))
                .env("ARGOCD_ASK_PASS_SOCK", self.dir.join(&name).join("ask"))
                .env("KUBECONFIG", kubeconfig);
            self.spawn(&name, command);
        }

        for address in [format!("127.0.0.1:{repo_port}"), self.argocd_server.clone()] {
            let connect = || tokio::net::TcpStream::connect(&address);
            until("Argo CD to listen", connect, Result::is_ok)
                .await
                .expect("a connection");
        }
    }
}

/// Returns what `gitops/argocd/config.sh` prints.
pub fn argocd_config() -> String {
    let script = crate::repository("gitops/argocd/config.sh");
    let output = Command::new(script).output().expect("the script runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

fn local_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// Argo CD's controller serves its metrics on every interface.
fn assert_only_loopback() {
    let routes = std::fs::read_to_string("/proc/self/net/route").expect("the routing table");
    assert!(
        routes.lines().count() <= 1,
        "run this test with `make test SHARDS=gitops`, or through tests/env/gitops/isolate.sh"
    );
}

async fn install(cluster: &Cluster, namespace: &str, manifests: &Path) {
    let file = manifests.to_string_lossy();
    let apply = ["apply", "--server-side", "-n", namespace, "-f", &file];
    cluster.kubectl(&apply).await.expect("the manifests apply");
    let wait = ["wait", "--for=condition=Established", "crd", "--all"];
    cluster.kubectl(&wait).await.expect("established CRDs");
}

/// Installs the chart for its roles and policies. Each test runs its own operator.
async fn install_redrive(cluster: &Cluster) {
    let chart = crate::repository("charts/redrive").display().to_string();
    let values = "--set=image.repository=redrive,crds.install=false,policies.anyName=true";
    let install = ["install", "redrive", &chart, values];
    let namespace = ["-n", "redrive-system", "--create-namespace"];
    let installed = cluster.helm(&[&install[..], &namespace].concat()).await;
    installed.expect("the chart installs");
}

async fn configure_argocd(cluster: &Cluster) {
    let impersonation = json!({"data": {"application.sync.impersonation.enabled": "true"}});
    let key = json!({"stringData": {"server.secretkey": "not-a-secret"}});
    for (object, patch) in [
        ("secret/argocd-secret", key.to_string()),
        ("configmap/argocd-cm", impersonation.to_string()),
        ("configmap/argocd-cm", argocd_config()),
    ] {
        let arguments = ["-n", "argocd", "patch", object, "--patch-file=/dev/stdin"];
        let patched = cluster.kubectl_with_stdin(&arguments, &patch).await;
        patched.expect("the patch applies");
    }
}
