//! Deploys the applications in `tests/env/frameworks`. Each framework's JVM starts on first use and
//! serves the whole run.

use super::cache;
use super::process::{SupervisedProcess, log_tail};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

const JVM_OPTIONS: [&str; 3] = ["-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

static HOSTS: Mutex<BTreeMap<&str, Host>> = Mutex::new(BTreeMap::new());

/// A JVM, and the folder whose files control it. `Host.java` describes them.
struct Host {
    _process: SupervisedProcess,
    dir: tempfile::TempDir,
}

impl Host {
    fn start(framework: &str) -> Self {
        let jars = cache(&format!("frameworks/{framework}"));
        let dir = super::temp_dir::create("f-");
        let mut command = Command::new("java");
        command
            .args(JVM_OPTIONS)
            .arg("-cp")
            .arg(format!("{0}/app.jar:{0}/libs/*", jars.display()));
        command.arg(format!("-Djava.io.tmpdir={}", dir.path().display()));
        command.arg("dev.redrive.test.Main").arg(dir.path());
        Self {
            _process: SupervisedProcess::start(&command, &dir.path().join("log")),
            dir,
        }
    }
}

/// A running application. It fails on orders without an IBAN until it is fixed, and stops when
/// dropped.
pub struct JavaApplication {
    /// The path of its files, without an extension.
    path: PathBuf,
}

impl JavaApplication {
    /// `framework` is a folder in `tests/env/frameworks`, whose `Main.java` lists the settings.
    pub fn deploy(framework: &'static str, name: &str, settings: &[(&str, &str)]) -> Self {
        let mut hosts = HOSTS
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner());
        let host = hosts
            .entry(framework)
            .or_insert_with(|| Host::start(framework));
        let application = Self {
            path: host.dir.path().join(name),
        };
        let properties: String = settings
            .iter()
            .map(|(name, value)| format!("{name}={value}\n"))
            .collect();
        write(&application.file("partial"), &properties);
        std::fs::rename(application.file("partial"), application.file("properties"))
            .expect("the file is renamed");
        application
    }

    fn file(&self, extension: &str) -> PathBuf {
        self.path.with_extension(extension)
    }

    pub fn stop(&self) {
        std::fs::rename(self.file("properties"), self.file("partial")).expect("it is running");
    }

    pub fn restart(&self) {
        std::fs::rename(self.file("partial"), self.file("properties")).expect("it is stopped");
    }

    pub fn fix(&self) {
        write(&self.file("fixed"), "");
    }

    /// Keeps messages in their retry topic until [`Self::release_retries`].
    pub fn hold_retries(&self) {
        write(&self.file("held"), "");
    }

    pub fn release_retries(&self) {
        std::fs::remove_file(self.file("held")).expect("retries were held");
    }

    /// Returns the sorted IDs of the orders that succeeded, including repeats.
    pub fn processed(&self) -> Vec<usize> {
        let lines = std::fs::read_to_string(self.file("processed")).unwrap_or_default();
        let mut ids: Vec<_> = lines
            .lines()
            .map(|id| id.parse().expect("an order ID"))
            .collect();
        ids.sort();
        ids
    }
}

impl Drop for JavaApplication {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "--- last lines of the application's log\n{}\n---",
                log_tail(&self.path.with_file_name("log"))
            );
        }
        for extension in ["held", "properties"] {
            // The first file usually does not exist.
            let _ = std::fs::remove_file(self.file(extension));
        }
    }
}

fn write(path: &Path, text: &str) {
    std::fs::write(path, text).expect("the file is written");
}
