//! The chart, installed on real nodes, and what can happen to its pods.

use crate::support::{Cluster, until};
use serde_json::json;
use tokio::process::Command;

const NAMESPACE: &str = "redrive-system";

pub struct Release {
    pub cluster: Cluster,
}

/// What a shell command prints.
pub async fn run(command: &str) -> String {
    let output = Command::new("sh").args(["-c", command]).output().await.expect("a shell");
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().into()
}

fn arguments(line: &str) -> Vec<&str> {
    ["-n", NAMESPACE].into_iter().chain(line.split(' ')).collect()
}

impl Release {
    /// The cluster without what the test before has left.
    pub async fn none() -> Self {
        let release = Self { cluster: Cluster::with_nodes() };
        release.uninstall().await;
        release.kubectl("delete --ignore-not-found -k crds").await;
        release.kubectl("uncordon node-1 node-2").await;
        // It enforces the restricted pod security standard.
        release.kubectl("apply -f manifests/namespace.yaml").await;
        release
    }

    pub async fn current() -> Self {
        Self::ready("charts/redrive", "image.tag=current").await
    }

    pub async fn released() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let chart = folder.path().to_string_lossy();
        run(&format!("git archive $(cat tests/env/released/commit):charts/redrive | tar -x -C {chart}")).await;
        Self::ready(&chart, "image.tag=released").await
    }

    async fn ready(chart: &str, values: &str) -> Self {
        let release = Self::none().await;
        release.install(chart, values).await;
        release.until_ready().await;
        release
    }

    pub async fn install(&self, chart: &str, values: &str) {
        self.helm(&format!("install redrive {chart} --set image.repository=localhost/redrive,{values}")).await;
    }

    pub async fn uninstall(&self) {
        self.helm("uninstall redrive --ignore-not-found").await;
        until("the end of the pods", || self.pods(), Vec::is_empty).await;
    }

    pub async fn helm(&self, line: &str) {
        self.cluster.helm(&arguments(line)).await.unwrap_or_else(|error| panic!("helm {line}: {error}"));
    }

    pub async fn kubectl(&self, line: &str) -> String {
        self.cluster.kubectl(&arguments(line)).await.unwrap_or_else(|error| panic!("kubectl {line}: {error}"))
    }

    pub async fn pods(&self) -> Vec<String> {
        let names = self.kubectl("get pods -o jsonpath={.items[*].metadata.name}").await;
        names.split_whitespace().map(String::from).collect()
    }

    pub async fn leader(&self) -> String {
        let look = async || {
            let holder = self.kubectl("get leases -o jsonpath={.items[*].spec.holderIdentity}").await;
            self.pods().await.into_iter().find(|pod| holder.starts_with(pod))
        };
        until("a leader", look, Option::is_some).await.expect("a leader")
    }

    pub async fn field(&self, pod: &str, path: &str) -> String {
        self.kubectl(&format!("get pod {pod} -o jsonpath={{{path}}}")).await
    }

    pub async fn until_field(&self, pod: &str, path: &str, value: &str) {
        until(&format!("{path}={value}"), || self.field(pod, path), |found| found == value).await;
    }

    pub async fn until_ready(&self) {
        self.kubectl("rollout status deployment/redrive --timeout=180s").await;
    }

    pub async fn until_replaced(&self, old: &[String]) {
        self.until_ready().await;
        until("the end of the old pods", || self.pods(), |pods| !pods.iter().any(|pod| old.contains(pod))).await;
    }

    pub async fn until_budget_allows(&self, evictions: usize) {
        let condition = format!("jsonpath={{.status.disruptionsAllowed}}={evictions}");
        self.kubectl(&format!("wait pdb/redrive --timeout=120s --for={condition}")).await;
    }

    pub async fn evict(&self, pod: &str) -> Result<String, String> {
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        let path = format!("/api/v1/namespaces/{NAMESPACE}/pods/{pod}/eviction");
        self.cluster.kubectl_with(&["create", "--raw", &path, "-f", "-"], &eviction.to_string()).await
    }

    /// The file that lists the processes under the memory limit of the pod's container.
    async fn members(&self, pod: &str) -> String {
        let id = self.field(pod, ".status.containerStatuses[0].containerID").await;
        let id = id.strip_prefix("containerd://").expect("a container");
        let limit = run(&format!("find /sys/fs/cgroup -ignore_readdir_race -path '*/{id}/memory.stat'")).await;
        format!("{}cgroup.procs", limit.strip_suffix("memory.stat").expect("its cgroup"))
    }

    pub async fn process(&self, pod: &str) -> u32 {
        let members = std::fs::read_to_string(self.members(pod).await).expect("its processes");
        members.trim().parse().expect("one process")
    }

    /// Fills the container beyond its limit. The kernel kills the operator first, for the score that the kubelet gave it.
    pub async fn exhaust_memory(&self, pod: &str) {
        let members = self.members(pod).await;
        let fill = format!("echo $$ >{members} && exec choom -n 0 -- dd if=/dev/zero of=/dev/null bs=600M count=1");
        let ended = Command::new("sh").args(["-c", &fill]).status().await.expect("a shell");
        assert_eq!(ended.code(), None, "it is killed too, unless the machine swaps");
    }
}

impl Drop for Release {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for line in ["get pods -o wide", "events --types=Warning", "logs -l app.kubernetes.io/name --prefix --tail=30"]
        {
            if let Err(error) = std::process::Command::new("kubectl").args(arguments(line)).status() {
                eprintln!("kubectl {line}: {error}");
            }
        }
    }
}
