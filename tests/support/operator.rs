//! Runs the operator binary as a child process.

use super::Cluster;
use super::api_gate::ApiGate;
use super::ports::free_port;
use super::process::{SupervisedProcess, log_tail};
use super::proxy::ApiProxy;
use super::until;
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use std::cell::Cell;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

struct KilledOperator {
    namespace: String,
    identity: String,
}

/// The operators that tests have killed.
static KILLED: parking_lot::Mutex<Vec<KilledOperator>> = parking_lot::Mutex::new(Vec::new());

thread_local! {
    /// The resync interval of the operators that this thread's test starts. An operator polls for
    /// dead letters 12 times in each interval, and at most every 2 s. So with 24 s it takes the same
    /// path as with its default, only sooner.
    static RESYNC_SECONDS: Cell<&'static str> = const { Cell::new("24") };
}

/// Makes the current test's operators resync every 2 s, which turns their polling off. That is for
/// tests of drift, such as a changed config or ACL, which only a resync notices.
pub fn resync_often() {
    RESYNC_SECONDS.set("2");
}

pub struct Operator {
    namespace: String,
    identity: String,
    process: SupervisedProcess,
    log: PathBuf,
    pub port: u16,
    /// The proxy between the operator and the API server.
    pub api: ApiProxy,
    _dir: tempfile::TempDir,
}

impl Operator {
    /// Starts an operator for one namespace, with a separate lease and ledger, and waits until it
    /// is ready.
    pub async fn start(namespace: &str, arguments: &[&str]) -> Self {
        Self::start_at(Cluster::shared().await, namespace, arguments).await
    }

    /// Starts an operator in a dedicated cluster.
    pub async fn start_in(cluster: &Cluster, namespace: &str) -> Self {
        Self::start_at(cluster, namespace, &[]).await
    }

    async fn start_at(cluster: &Cluster, namespace: &str, arguments: &[&str]) -> Self {
        release_leases_of_killed(cluster, namespace).await;
        let api = ApiProxy::start(cluster.port());
        let kubeconfig = cluster.kubeconfig_for_port(api.port);
        Self::start_with(namespace, arguments, api, &kubeconfig).await
    }

    /// Starts an operator that reaches the API server through `gate`.
    pub async fn start_behind(gate: &ApiGate, namespace: &str, arguments: &[&str]) -> Self {
        let api = ApiProxy::start(gate.port);
        let kubeconfig = ApiGate::kubeconfig_for_port(api.port);
        Self::start_with(namespace, arguments, api, &kubeconfig).await
    }

    /// Starts an operator that authenticates as a service account.
    pub async fn start_as(
        cluster: &Cluster,
        namespace: &str,
        account: &str,
        arguments: &[&str],
    ) -> Self {
        let api = ApiProxy::start(cluster.port());
        let direct = cluster.kubeconfig_as(namespace, account).await;
        let kubeconfig = direct.replace(
            &format!("127.0.0.1:{}", cluster.port()),
            &format!("127.0.0.1:{}", api.port),
        );
        Self::start_with(namespace, arguments, api, &kubeconfig).await
    }

    /// Starts an operator with `roots` as its system trust store, which applies when a spec names
    /// no CA.
    pub async fn start_trusting(namespace: &str, roots: &str) -> Self {
        let cluster = Cluster::shared().await;
        let api = ApiProxy::start(cluster.port());
        let file = super::temp_dir::create("roots-").keep().join("roots.crt");
        std::fs::write(&file, roots).expect("a file");
        let kubeconfig = cluster.kubeconfig_for_port(api.port);
        let operator = Self::launch(
            namespace,
            &[],
            api,
            &kubeconfig,
            &[("SSL_CERT_FILE", &file.to_string_lossy())],
        );
        operator.until_ready().await;
        operator
    }

    /// Starts an operator without waiting for it to be ready.
    pub fn spawn_in(cluster: &Cluster, namespace: &str) -> Self {
        let api = ApiProxy::start(cluster.port());
        let kubeconfig = cluster.kubeconfig_for_port(api.port);
        Self::launch(namespace, &[], api, &kubeconfig, &[])
    }

    async fn start_with(
        namespace: &str,
        arguments: &[&str],
        api: ApiProxy,
        kubeconfig: &str,
    ) -> Self {
        let operator = Self::launch(namespace, arguments, api, kubeconfig, &[]);
        operator.until_ready().await;
        operator
    }

    fn launch(
        namespace: &str,
        arguments: &[&str],
        api: ApiProxy,
        kubeconfig: &str,
        extra_env: &[(&str, &str)],
    ) -> Self {
        let dir = super::temp_dir::create("o-");
        let log = dir.path().join("log");
        let port = free_port();
        let kubeconfig_path = dir.path().join("kubeconfig");
        std::fs::write(&kubeconfig_path, kubeconfig).expect("the kubeconfig is written");
        let mut command = Command::new(Self::program());
        command.args([
            "run",
            "--namespaces",
            namespace,
            "--lease-namespace",
            namespace,
        ]);
        if !arguments.contains(&"--lease-seconds") {
            command.args(["--lease-seconds", "15"]);
        }
        if !arguments.contains(&"--resync-seconds") {
            command.args(["--resync-seconds", RESYNC_SECONDS.get()]);
        }
        if !arguments.contains(&"--ledger-topic") {
            command.args(["--ledger-topic", &Self::ledger(namespace)]);
        }
        command.args(["--ledger-partitions", "1"]);
        command
            .args(["--listen", &format!("127.0.0.1:{port}")])
            .args(arguments)
            .env("KUBECONFIG", &kubeconfig_path);
        let identity = format!("operator-{port}");
        command
            .env("REDRIVE_IDENTITY", &identity)
            .envs(extra_env.iter().copied());
        let process = SupervisedProcess::start(&command, &log);
        Self {
            namespace: namespace.into(),
            identity,
            process,
            log,
            port,
            api,
            _dir: dir,
        }
    }

    /// Benchmarks and tests of memory set `REDRIVE_OPERATOR`, to run a binary with the image's
    /// allocator.
    pub fn program() -> PathBuf {
        std::env::var_os("REDRIVE_OPERATOR")
            .or_else(|| std::env::var_os("CARGO_BIN_EXE_redrive"))
            .expect("the operator's path: run the test with make or cargo")
            .into()
    }

    /// Returns everything that the operator has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).expect("the operator's log")
    }

    /// Returns the ledger topic of the operators in a namespace.
    pub fn ledger(namespace: &str) -> String {
        format!("redrive.{namespace}")
    }

    pub async fn until_ready(&self) {
        let probe = || async { self.get("/readyz").await.unwrap_or_default() };
        until("the operator to be ready", probe, |response: &String| {
            response.contains(" 200 ")
        })
        .await;
    }

    /// Sends a GET request to the operator and returns the raw response, including its headers.
    pub async fn get(&self, path: &str) -> std::io::Result<String> {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", self.port)).await?;
        stream
            .write_all(
                format!("GET {path} HTTP/1.1\r\nHost: redrive\r\nConnection: close\r\n\r\n")
                    .as_bytes(),
            )
            .await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok(response)
    }

    /// Returns whether the operator reports itself as the leader.
    pub async fn is_leader(&self) -> bool {
        self.get("/metrics")
            .await
            .is_ok_and(|page| page.contains("\nredrive_leader 1"))
    }

    /// Returns the peak resident memory in bytes.
    pub fn peak_memory(&self) -> u64 {
        self.memory("VmHWM:")
    }

    /// Returns the resident bytes that no file backs. The rest is mostly the binary, which the
    /// kernel can drop.
    pub fn allocated_memory(&self) -> u64 {
        self.memory("RssAnon:")
    }

    fn memory(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.pid()))
            .expect("the process's status");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix(field))
            .expect("the field");
        line.trim()
            .trim_end_matches(" kB")
            .parse::<u64>()
            .expect("a number")
            << 10
    }

    pub fn open_files(&self) -> usize {
        std::fs::read_dir(format!("/proc/{}/fd", self.process.pid()))
            .expect("the process's files")
            .count()
    }

    /// Returns the CPU time used so far.
    pub fn cpu_time(&self) -> Duration {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.process.pid()))
            .expect("the process's stat file");
        let fields = stat
            .rsplit(')')
            .next()
            .expect("the fields after the command name")
            .split_whitespace();
        // These fields are utime and stime, in ticks of 10 ms.
        let ticks: u64 = fields
            .skip(11)
            .take(2)
            .filter_map(|field| field.parse::<u64>().ok())
            .sum();
        Duration::from_millis(10 * ticks)
    }

    /// An operator that starts afterward leads at once. One that is already running waits for the
    /// lease to expire.
    pub fn kill(&self) {
        self.process.signal("KILL");
        KILLED.lock().push(KilledOperator {
            namespace: self.namespace.clone(),
            identity: self.identity.clone(),
        });
    }

    /// Requests a graceful shutdown.
    pub fn terminate(&self) {
        self.process.signal("TERM");
    }

    /// Suspends the process with SIGSTOP, which it cannot detect.
    pub fn suspend(&self) {
        self.process.signal("STOP");
    }

    pub fn resume(&self) {
        self.process.signal("CONT");
    }

    /// Waits until the process has exited.
    pub async fn until_exited(&self) {
        until(
            "the operator to exit",
            || async { self.process.is_running() },
            |running| !running,
        )
        .await;
    }
}

async fn release_leases_of_killed(cluster: &Cluster, namespace: &str) {
    let killed: Vec<_> = KILLED
        .lock()
        .extract_if(.., |killed| killed.namespace == namespace)
        .collect();
    if killed.is_empty() {
        return;
    }

    let leases: Api<Lease> = Api::namespaced(cluster.client().await, namespace);
    for lease in leases.list(&Default::default()).await.expect("the leases") {
        let holder = lease.spec.and_then(|spec| spec.holder_identity);
        if !killed
            .iter()
            .any(|operator| holder.as_ref() == Some(&operator.identity))
        {
            continue;
        }
        let metadata = json!({"resourceVersion": lease.metadata.resource_version});
        let patch = Patch::Merge(json!({"metadata": metadata, "spec": {"holderIdentity": null}}));
        match leases
            .patch(
                &lease.metadata.name.expect("a name"),
                &PatchParams::default(),
                &patch,
            )
            .await
        {
            // Another operator has taken over, or a last renewal arrived late and will expire.
            Err(kube::Error::Api(status)) if status.is_conflict() => {}
            result => drop(result.expect("the lease is released")),
        }
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "--- last lines of the operator's log\n{}\n---",
                log_tail(&self.log)
            );
        }
    }
}
