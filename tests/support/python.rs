//! Runs one of the Python scripts in this folder.

use super::process::{SupervisedProcess, log_tail};
use super::{cache, until};
use std::path::PathBuf;
use std::process::Command;

/// The script is killed on drop.
pub struct Python {
    process: SupervisedProcess,
    dir: tempfile::TempDir,
}

impl Python {
    /// `environment` is one of those that `tests/env/fetch.sh` installs. The script gets a folder
    /// in `$SCRATCH`.
    pub fn start(environment: &str, script: &str, arguments: &[&str]) -> Self {
        let dir = super::temp_dir::create("python-");
        let mut command = Command::new(cache(&format!("tools/{environment}/bin/python")));
        command
            .arg(format!("{}/{script}", env!("CARGO_MANIFEST_DIR")))
            .args(arguments);
        command.env("SCRATCH", dir.path());
        let log = dir.path().join("log");
        std::fs::write(&log, "").expect("the log is created");
        Self {
            process: SupervisedProcess::start(&command, &log),
            dir,
        }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the rest of each line of its output that starts with `prefix`.
    pub fn lines(&self, prefix: &str) -> Vec<String> {
        let log = self.path("log");
        assert!(
            self.process.is_running(),
            "the script exited: {}",
            log_tail(&log)
        );
        let log = std::fs::read_to_string(log).expect("the script's log");
        // The script may be halfway through its last line.
        log.split_inclusive('\n')
            .filter_map(|line| line.strip_prefix(prefix)?.strip_suffix('\n'))
            .map(str::to_owned)
            .collect()
    }

    pub async fn until_line(&self, prefix: &str) {
        until(
            prefix,
            async || self.lines(prefix),
            |lines| !lines.is_empty(),
        )
        .await;
    }
}
