//! Runs promtool, and a real Prometheus that scrapes an operator or a broker.

use crate::{Cluster, Operator, free_port, repository, tool, until};
use serde_json::{Value, json};
use std::path::Path;
use tempfile::TempDir;
use tokio::process::{Child, Command};

/// Renders the chart's monitoring template. `values` must enable exactly one of its objects.
pub async fn render(values: &str) -> Result<Value, String> {
    let chart = repository("charts/redrive");
    let arguments = [
        "template",
        "dead",
        &chart.to_string_lossy(),
        "-n",
        "default",
        "-s",
        "templates/monitoring.yaml",
        "--set",
        values,
    ];
    Ok(
        serde_saphyr::from_str(&Cluster::shared().await.helm(&arguments).await?)
            .expect("one object"),
    )
}

/// Writes the chart's alert rules to `rules.json` in a temporary directory.
pub async fn rule_file(values: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let rule = render(values).await.expect("a PrometheusRule");
    std::fs::write(folder.path().join("rules.json"), rule["spec"].to_string())
        .expect("write the rules");
    folder
}

pub struct Prometheus {
    address: String,
    _process: Child,
    folder: TempDir,
}

impl Prometheus {
    /// Starts Prometheus in `folder`, which must contain `rules.json`.
    pub fn start(operator: &Operator, folder: TempDir) -> Self {
        Self::scraping(&[operator.port], folder)
    }

    pub fn scraping(ports: &[u16], folder: TempDir) -> Self {
        Self::with_config(ports, folder, |_| {})
    }

    /// Gives every series the namespace of the operator's pod, as OpenShift does.
    pub fn overwriting(ports: &[u16], folder: TempDir, alertmanager: u16) -> Self {
        Self::with_config(ports, folder, |config| {
            let job = &mut config["scrape_configs"][0];
            job["honor_labels"] = false.into();
            job["relabel_configs"] =
                json!([{"target_label": "namespace", "replacement": "redrive-system"}]);
            let targets = json!([{"targets": [format!("127.0.0.1:{alertmanager}")]}]);
            config["alerting"] = json!({"alertmanagers": [{"static_configs": targets}]});
        })
    }

    fn with_config(ports: &[u16], folder: TempDir, change: impl FnOnce(&mut Value)) -> Self {
        write_targets(folder.path(), ports);
        let mut config = json!({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": ["rules.json"],
            "scrape_configs": [{"job_name": "redrive", "honor_labels": true, "file_sd_configs": [{"files": ["targets.json"]}]}],
        });
        change(&mut config);
        let file = folder.path().join("config.json");
        let address = format!("127.0.0.1:{}", free_port());
        std::fs::write(&file, config.to_string()).expect("write the config");
        let mut command = Command::new(tool("prometheus"));
        command
            .arg("--config.file")
            .arg(file)
            .args(["--web.listen-address", &address]);
        command
            .arg("--storage.tsdb.path")
            .arg(folder.path().join("data"));
        Self {
            address: format!("http://{address}"),
            _process: command
                .arg("--log.level=error")
                .kill_on_drop(true)
                .spawn()
                .expect("Prometheus is installed"),
            folder,
        }
    }

    /// Scrapes these ports from now on.
    pub fn set_targets(&self, ports: &[u16]) {
        write_targets(self.folder.path(), ports);
    }

    pub async fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let output = promtool(
            self.folder.path(),
            &["query", "instant", "-o", "json", &self.address, query],
        )
        .await?;
        Ok(serde_json::from_str(&output).expect("a list of series"))
    }

    /// Waits until the query returns at least one series.
    pub async fn finds(&self, query: &str) {
        let poll = || self.query(query);
        let result = until(query, poll, |result| {
            result.as_ref().is_ok_and(|series| !series.is_empty())
        })
        .await;
        result.expect("a query result");
    }
}

fn write_targets(folder: &Path, ports: &[u16]) {
    let targets: Vec<_> = ports
        .iter()
        .map(|port| format!("127.0.0.1:{port}"))
        .collect();
    let partial = folder.join("targets.partial");
    std::fs::write(&partial, json!([{"targets": targets}]).to_string()).expect("write the targets");
    std::fs::rename(partial, folder.join("targets.json")).expect("replace the targets");
}

/// Runs promtool and returns its stdout, or stdout and stderr if it fails.
pub async fn promtool(folder: &Path, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(tool("promtool"))
        .args(arguments)
        .current_dir(folder)
        .output()
        .await;
    let output = output.expect("promtool, which comes with Prometheus, is installed");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        Ok(stdout)
    } else {
        Err(stdout + String::from_utf8_lossy(&output.stderr).as_ref())
    }
}
