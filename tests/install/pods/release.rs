//! A Helm release of the chart on real nodes, with helpers to inspect and disrupt its pods.

use crate::support::{Cluster, until};
use serde_json::json;
use tokio::process::Command;

const NAMESPACE: &str = "redrive-system";

pub struct Release {
    pub cluster: Cluster,
}

/// Runs a shell command and returns its stdout.
pub async fn run(command: &str) -> String {
    let output = Command::new("sh")
        .args(["-c", command])
        .output()
        .await
        .expect("a shell");
    assert!(
        output.status.success(),
        "{command}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).trim().into()
}

fn arguments(line: &str) -> Vec<&str> {
    ["-n", NAMESPACE]
        .into_iter()
        .chain(line.split(' '))
        .collect()
}

impl Release {
    /// Removes whatever the previous test left in the cluster.
    pub async fn uninstalled() -> Self {
        let release = Self {
            cluster: Cluster::with_nodes(),
        };
        release.uninstall().await;
        release.kubectl("delete --ignore-not-found -k crds").await;
        release.kubectl("uncordon node-1 node-2").await;
        // This namespace enforces the restricted Pod Security Standard.
        release.kubectl("apply -f manifests/namespace.yaml").await;
        release
    }

    pub async fn current() -> Self {
        let release = Self::uninstalled().await;
        release.install("charts/redrive", "image.tag=current").await;
        release.until_ready().await;
        release
    }

    pub async fn install(&self, chart: &str, values: &str) {
        self.helm(&format!(
            "install redrive {chart} --set image.repository=localhost/redrive,{values}"
        ))
        .await;
    }

    pub async fn uninstall(&self) {
        self.helm("uninstall redrive --ignore-not-found").await;
        until("the pods to terminate", || self.pods(), Vec::is_empty).await;
    }

    pub async fn helm(&self, line: &str) {
        self.cluster
            .helm(&arguments(line))
            .await
            .unwrap_or_else(|error| panic!("helm {line}: {error}"));
    }

    pub async fn kubectl(&self, line: &str) -> String {
        self.cluster
            .kubectl(&arguments(line))
            .await
            .unwrap_or_else(|error| panic!("kubectl {line}: {error}"))
    }

    pub async fn pods(&self) -> Vec<String> {
        let names = self
            .kubectl("get pods -o jsonpath={.items[*].metadata.name}")
            .await;
        names.split_whitespace().map(String::from).collect()
    }

    pub async fn leader(&self) -> String {
        let find_leader = async || {
            let holder = self
                .kubectl("get leases -o jsonpath={.items[*].spec.holderIdentity}")
                .await;
            self.pods()
                .await
                .into_iter()
                .find(|pod| holder.starts_with(pod))
        };
        until("a leader", find_leader, Option::is_some)
            .await
            .expect("a leader")
    }

    pub async fn field(&self, pod: &str, path: &str) -> String {
        self.kubectl(&format!("get pod {pod} -o jsonpath={{{path}}}"))
            .await
    }

    pub async fn until_field(&self, pod: &str, path: &str, value: &str) {
        until(
            &format!("{path}={value}"),
            || self.field(pod, path),
            |actual| actual == value,
        )
        .await;
    }

    pub async fn until_ready(&self) {
        self.kubectl("rollout status deployment/redrive --timeout=180s")
            .await;
    }

    pub async fn until_replaced(&self, old: &[String]) {
        self.until_ready().await;
        until(
            "the old pods to terminate",
            || self.pods(),
            |pods| !pods.iter().any(|pod| old.contains(pod)),
        )
        .await;
    }

    pub async fn until_budget_allows(&self, evictions: usize) {
        let condition = format!("jsonpath={{.status.disruptionsAllowed}}={evictions}");
        self.kubectl(&format!(
            "wait pdb/redrive --timeout=120s --for={condition}"
        ))
        .await;
    }

    pub async fn evict(&self, pod: &str) -> Result<String, String> {
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        let path = format!("/api/v1/namespaces/{NAMESPACE}/pods/{pod}/eviction");
        self.cluster
            .kubectl_with_stdin(
                &["create", "--raw", &path, "-f", "-"],
                &eviction.to_string(),
            )
            .await
    }

    /// Returns the path of `cgroup.procs` in the memory cgroup of the pod's container.
    async fn cgroup_procs(&self, pod: &str) -> String {
        let id = self
            .field(pod, ".status.containerStatuses[0].containerID")
            .await;
        let id = id.strip_prefix("containerd://").expect("a container");
        let memory_stat = run(&format!(
            "find /sys/fs/cgroup -ignore_readdir_race -path '*/{id}/memory.stat'"
        ))
        .await;
        format!(
            "{}cgroup.procs",
            memory_stat
                .strip_suffix("memory.stat")
                .expect("the container's cgroup")
        )
    }

    pub async fn pid(&self, pod: &str) -> u32 {
        let pids = std::fs::read_to_string(self.cgroup_procs(pod).await)
            .expect("the container's processes");
        pids.trim().parse().expect("one process")
    }

    /// Exceeds the container's memory limit. The kernel kills the operator first, because the
    /// kubelet gave it a higher OOM score.
    pub async fn exhaust_memory(&self, pod: &str) {
        let procs = self.cgroup_procs(pod).await;
        let allocate = format!(
            "echo $$ >{procs} && exec choom -n 0 -- dd if=/dev/zero of=/dev/null bs=600M count=1"
        );
        let status = Command::new("sh")
            .args(["-c", &allocate])
            .status()
            .await
            .expect("a shell");
        assert_eq!(
            status.code(),
            None,
            "dd is killed too, unless the machine swaps"
        );
    }
}

impl Drop for Release {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for line in [
            "get pods -o wide",
            "events --types=Warning",
            "logs -l app.kubernetes.io/name --prefix --tail=30",
        ] {
            if let Err(error) = std::process::Command::new("kubectl")
                .args(arguments(line))
                .status()
            {
                eprintln!("kubectl {line}: {error}");
            }
        }
    }
}
