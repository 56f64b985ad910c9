//! The operator, as the real program in a process of its own.

use super::Cluster;
use super::api_gate::ApiGate;
use super::ports::free;
use super::process::{Kept, end_of};
use super::proxy::ApiProxy;
use super::until;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

pub struct Operator {
    process: Kept,
    log: PathBuf,
    pub port: u16,
    /// Between the operator and the API server.
    pub api: ApiProxy,
    _folder: tempfile::TempDir,
}

impl Operator {
    /// Starts one for a namespace, with a lease and a ledger of that namespace's own, and waits until it is ready.
    pub async fn start(namespace: &str, arguments: &[&str]) -> Self {
        Self::start_at(Cluster::shared().await, namespace, arguments).await
    }

    /// The same in another cluster than the one that is shared.
    pub async fn start_in(cluster: &Cluster, namespace: &str) -> Self {
        Self::start_at(cluster, namespace, &[]).await
    }

    async fn start_at(cluster: &Cluster, namespace: &str, arguments: &[&str]) -> Self {
        let api = ApiProxy::start(cluster.port());
        let kubeconfig = cluster.kubeconfig_by_way_of(api.port);
        Self::start_with(namespace, arguments, api, &kubeconfig).await
    }

    /// The same by way of a gate before the API server.
    pub async fn start_behind(gate: &ApiGate, namespace: &str, arguments: &[&str]) -> Self {
        let api = ApiProxy::start(gate.port);
        let kubeconfig = ApiGate::kubeconfig_by_way_of(api.port);
        Self::start_with(namespace, arguments, api, &kubeconfig).await
    }

    /// The same with the rights of a service account.
    pub async fn start_as(cluster: &Cluster, namespace: &str, account: &str, arguments: &[&str]) -> Self {
        let api = ApiProxy::start(cluster.port());
        let own = cluster.kubeconfig_of(namespace, account).await;
        let reach = own.replace(&format!("127.0.0.1:{}", cluster.port()), &format!("127.0.0.1:{}", api.port));
        Self::start_with(namespace, arguments, api, &reach).await
    }

    /// One that trusts these roots where a spec names none.
    pub async fn start_trusting(namespace: &str, roots: &str) -> Self {
        let (api, cluster) = (ApiProxy::start(Cluster::shared().await.port()), Cluster::shared().await);
        let file = super::temp_dir::folder("roots-").keep().join("roots.crt");
        std::fs::write(&file, roots).expect("a file");
        let reach = cluster.kubeconfig_by_way_of(api.port);
        let operator = Self::launch(namespace, &[], api, &reach, &[("SSL_CERT_FILE", &file.to_string_lossy())]);
        operator.until_ready().await;
        operator
    }

    /// One that is not waited for.
    pub fn begin_in(cluster: &Cluster, namespace: &str) -> Self {
        let api = ApiProxy::start(cluster.port());
        let reach = cluster.kubeconfig_by_way_of(api.port);
        Self::launch(namespace, &[], api, &reach, &[])
    }

    async fn start_with(namespace: &str, arguments: &[&str], api: ApiProxy, reach: &str) -> Self {
        let operator = Self::launch(namespace, arguments, api, reach, &[]);
        operator.until_ready().await;
        operator
    }

    fn launch(namespace: &str, arguments: &[&str], api: ApiProxy, reach: &str, more: &[(&str, &str)]) -> Self {
        let folder = super::temp_dir::folder("o-");
        let (log, port) = (folder.path().join("log"), free());
        let kubeconfig = folder.path().join("kubeconfig");
        std::fs::write(&kubeconfig, reach).expect("a kubeconfig");
        // `make bench` measures the program that the image has.
        let program = std::env::var_os("REDRIVE_OPERATOR").unwrap_or(env!("CARGO_BIN_EXE_redrive").into());
        let mut command = Command::new(program);
        command.args(["run", "--namespaces", namespace, "--lease-namespace", namespace]);
        if !arguments.contains(&"--lease-seconds") {
            command.args(["--lease-seconds", "15"]);
        }
        if !arguments.contains(&"--resync-seconds") {
            command.args(["--resync-seconds", "2"]);
        }
        command.args(["--ledger-topic", &Self::ledger(namespace), "--ledger-partitions", "1"]);
        command.args(["--listen", &format!("127.0.0.1:{port}")]).args(arguments).env("KUBECONFIG", &kubeconfig);
        command.envs(more.iter().copied());
        Self { process: Kept::start(&command, &log), log, port, api, _folder: folder }
    }

    /// All that it has logged.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).expect("its log")
    }

    /// The ledger topic of a test's operators.
    pub fn ledger(namespace: &str) -> String {
        format!("redrive.{namespace}")
    }

    pub async fn until_ready(&self) {
        let look = || async { self.get("/readyz").await.unwrap_or_default() };
        until("an operator that is ready", look, |answer: &String| answer.contains(" 200 ")).await;
    }

    /// The answer of the operator's own server, headers and all.
    pub async fn get(&self, path: &str) -> std::io::Result<String> {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", self.port)).await?;
        stream
            .write_all(format!("GET {path} HTTP/1.1\r\nHost: redrive\r\nConnection: close\r\n\r\n").as_bytes())
            .await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    }

    /// Whether it believes to lead.
    pub async fn leads(&self) -> bool {
        self.get("/metrics").await.is_ok_and(|page| page.contains("\nredrive_leader 1"))
    }

    /// The most memory it has had so far, in bytes.
    pub fn peak_memory(&self) -> u64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.pid())).expect("the process's status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("its peak");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") << 10
    }

    pub fn open_files(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/fd", self.process.pid())).expect("the process's files").count()
    }

    /// The processor time it has taken so far.
    pub fn cpu_time(&self) -> Duration {
        let stat =
            std::fs::read_to_string(format!("/proc/{}/stat", self.process.pid())).expect("the process's figures");
        let fields = stat.rsplit(')').next().expect("the fields after its name").split_whitespace();
        // Ticks of a hundredth of a second, in user and in kernel mode.
        let ticks: u64 = fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum();
        Duration::from_millis(10 * ticks)
    }

    pub fn kill(&self) {
        self.process.signal("KILL");
    }

    /// Asks it to end in good order.
    pub fn terminate(&self) {
        self.process.signal("TERM");
    }

    /// Stops it as the kernel would, without its knowing.
    pub fn stop(&self) {
        self.process.signal("STOP");
    }

    pub fn cont(&self) {
        self.process.signal("CONT");
    }

    pub async fn ended(&self) {
        until("the operator's end", || async { self.process.is_running() }, |running| !running).await;
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- the end of the operator's log\n{}\n---", end_of(&self.log));
        }
    }
}
