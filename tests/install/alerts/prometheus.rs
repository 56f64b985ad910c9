//! A real Prometheus that scrapes one operator, and its promtool.

use crate::support::{Operator, free, tool, until};
use serde_json::{Value, json};
use std::path::Path;
use tempfile::TempDir;
use tokio::process::{Child, Command};

pub struct Prometheus {
    address: String,
    _process: Child,
    folder: TempDir,
}

impl Prometheus {
    /// `folder` holds `rules.json`.
    pub fn start(operator: &Operator, folder: TempDir) -> Self {
        let targets = [format!("127.0.0.1:{}", operator.port)];
        let config = json!({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
            "rule_files": ["rules.json"],
            "scrape_configs": [{"job_name": "redrive", "honor_labels": true, "static_configs": [{"targets": targets}]}],
        });
        let (file, address) = (folder.path().join("config.json"), format!("127.0.0.1:{}", free()));
        std::fs::write(&file, config.to_string()).expect("its settings");
        let mut command = Command::new(tool("prometheus"));
        command.arg("--config.file").arg(file).args(["--web.listen-address", &address]);
        command.arg("--storage.tsdb.path").arg(folder.path().join("data"));
        Self {
            address: format!("http://{address}"),
            _process: command.arg("--log.level=error").kill_on_drop(true).spawn().expect("Prometheus is installed"),
            folder,
        }
    }

    pub async fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let answer = promtool(self.folder.path(), &["query", "instant", "-o", "json", &self.address, query]).await?;
        Ok(serde_json::from_str(&answer).expect("a list of series"))
    }

    /// Waits until the query finds a series.
    pub async fn finds(&self, query: &str) {
        let look = || self.query(query);
        let found = until(query, look, |found| found.as_ref().is_ok_and(|series| !series.is_empty())).await;
        found.expect("an answer");
    }
}

/// What it printed.
pub async fn promtool(folder: &Path, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(tool("promtool")).args(arguments).current_dir(folder).output().await;
    let output = output.expect("promtool, which comes with Prometheus, is installed");
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() { Ok(printed) } else { Err(printed + String::from_utf8_lossy(&output.stderr).as_ref()) }
}
