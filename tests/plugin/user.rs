//! A simulated user with a home directory, a kubeconfig and the plugin on the PATH.

use crate::support::{self, Cluster, WAIT_TIMEOUT, until};
use regex::Regex;
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{Winsize, tcsetwinsize};
use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::time::timeout;

pub struct User {
    home: tempfile::TempDir,
    script_timeout: Duration,
}

impl User {
    pub fn without_cluster() -> Self {
        Self {
            home: tempfile::tempdir().expect("the home directory is created"),
            script_timeout: WAIT_TIMEOUT,
        }
    }

    /// Returns a cluster administrator whose context defaults to `namespace`.
    pub async fn in_namespace(namespace: &str) -> Self {
        Self::of_cluster(Cluster::shared().await, namespace).await
    }

    pub async fn of_cluster(cluster: &Cluster, namespace: &str) -> Self {
        let user = Self::without_cluster();
        user.write("config", &cluster.kubeconfig_for_port(cluster.port()));
        user.shell(
            &format!("kubectl config set-context --current --namespace {namespace}"),
            0,
        )
        .await;
        user
    }

    pub fn with_timeout(mut self, script_timeout: Duration) -> Self {
        self.script_timeout = script_timeout;
        self
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("the file is written");
    }

    /// Builds a command that runs `script` in a new session, so that it does not inherit the test
    /// runner's terminal.
    fn command(&self, setsid_flags: &str, script: &str) -> Command {
        let target_dir = Path::new(env!("CARGO_BIN_EXE_redrive"))
            .parent()
            .expect("the binary is in a directory");
        assert!(
            target_dir.join("kubectl-redrive").exists(),
            "the plugin is not built; run cargo test without -p"
        );
        let tools = support::cache("cluster").join("bin");
        let path = std::env::var("PATH").expect("PATH is set");
        let mut command = Command::new("setsid");
        command
            .args([setsid_flags, "bash", "-e", "-c", script])
            .current_dir(self.home.path())
            .kill_on_drop(true)
            .env_clear();
        command.env(
            "PATH",
            format!(
                "{}:{}:{}:{path}",
                self.path("bin").display(),
                target_dir.display(),
                tools.display()
            ),
        );
        command
            .env("HOME", self.home.path())
            .env("KUBECONFIG", self.path("config"))
            .env("TERM", "xterm");
        command
    }

    /// Runs a script, checks its exit code, and returns its stdout followed by its stderr.
    pub async fn shell(&self, script: &str, code: i32) -> String {
        let output = timeout(
            self.script_timeout,
            self.command("-w", script).stdin(Stdio::null()).output(),
        )
        .await;
        let output = output
            .unwrap_or_else(|_| panic!("timed out: {script}"))
            .expect("the shell starts");
        let text = String::from_utf8([output.stdout, output.stderr].concat())
            .expect("the output is UTF-8");
        println!("$ {script}\n{text}");
        assert_eq!(output.status.code(), Some(code), "{script}");
        // These notices depend only on how busy the machine is.
        let notice =
            Regex::new(r"(?m)^.*( s, of at most \d+ s|; this one will run automatically)\n")
                .expect("a pattern");
        notice.replace_all(&text, "").into()
    }

    /// Runs `kubectl redrive` with these arguments, checks its exit code, and returns its output.
    pub async fn run(&self, args: &str, code: i32) -> String {
        self.shell(&format!("kubectl redrive {args}"), code).await
    }

    /// Runs `kubectl redrive` and checks that its output contains every expected phrase.
    pub async fn expect_output(&self, args: &str, code: i32, expected: &[&str]) {
        assert_contains(&self.run(args, code).await, expected);
    }

    pub async fn json(&self, args: &str, code: i32) -> Value {
        self.run(&format!("{args} -o json >out.json"), code).await;
        let stdout = fs::read(self.path("out.json")).expect("stdout was saved");
        serde_json::from_slice(&stdout).expect("stdout contains only JSON")
    }

    /// Starts `kubectl redrive` on a terminal.
    pub fn run_on_terminal(&self, args: &str) -> Terminal {
        self.on_terminal(&format!("exec kubectl redrive {args}"))
    }

    /// Starts a script on a pseudoterminal of 80 columns and 24 rows.
    pub fn on_terminal(&self, script: &str) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let pty = File::from(pty::openpt(flags).expect("the pty opens"));
        pty::unlockpt(&pty).expect("the pty is unlocked");
        tcsetwinsize(
            &pty,
            Winsize {
                ws_row: 24,
                ws_col: 80,
                ws_xpixel: 0,
                ws_ypixel: 0,
            },
        )
        .expect("the size is set");
        let peer = || pty::ioctl_tiocgptpeer(&pty, flags).expect("the pty's peer opens");
        let child = self
            .command("-wc", script)
            .stdin(peer())
            .stdout(peer())
            .stderr(peer())
            .spawn()
            .expect("the shell starts");
        let output = Arc::new(Mutex::new(Vec::new()));
        let mut source = pty.try_clone().expect("the pty is cloned");
        let sink = output.clone();
        let reader = std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = source.read(&mut buffer) {
                sink.lock()
                    .expect("the lock is not poisoned")
                    .extend(&buffer[..length]);
            }
        });
        Terminal {
            pty,
            child,
            output,
            reader,
        }
    }
}

pub const CTRL_C: &str = "\x03";

pub struct Terminal {
    pty: File,
    child: Child,
    output: Arc<Mutex<Vec<u8>>>,
    reader: std::thread::JoinHandle<()>,
}

impl Terminal {
    pub fn press(&self, keys: &str) {
        (&self.pty)
            .write_all(keys.as_bytes())
            .expect("the terminal accepts input");
    }

    /// Returns everything that the program has written, including escape sequences.
    pub fn raw_output(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().expect("the lock is not poisoned")).into_owned()
    }

    fn screen(&self) -> String {
        let mut parser = emulator(24);
        parser.process(self.raw_output().as_bytes());
        parser
            .screen()
            .rows(0, 80)
            .collect::<Vec<_>>()
            .join("\n")
            .trim_end()
            .into()
    }

    /// Returns the screen, with the lines that have scrolled off it.
    pub fn transcript(&self) -> String {
        let mut parser = emulator(500);
        parser.process(self.raw_output().as_bytes());
        parser.screen().contents().trim_end().into()
    }

    /// Waits until the screen contains `text`, and returns the screen.
    pub async fn wait_for(&self, text: &str) -> String {
        until(
            text,
            || async { self.screen() },
            |screen| contains_phrase(screen, text),
        )
        .await
    }

    pub async fn confirm_if_asked(&mut self) {
        let poll = || async { (self.reader.is_finished(), self.screen()) };
        let is_waiting =
            |(has_exited, screen): &(bool, String)| *has_exited || screen.contains("[y/N");
        let (has_exited, _) = until("a question or the exit", poll, is_waiting).await;
        if !has_exited {
            self.press("y\n");
        }
    }

    /// Waits for the program to exit, checks its exit code, and returns the screen.
    pub async fn wait_for_exit(&mut self, code: i32) -> String {
        let actual = self.exit_code().await;
        println!("{}\n", self.screen());
        assert_eq!(actual, Some(code));
        self.screen()
    }

    pub async fn exit_code(&mut self) -> Option<i32> {
        // The screen is included so that a timeout prints it.
        let poll = || async { (self.reader.is_finished(), self.screen()) };
        until("the program to exit", poll, |(has_exited, _)| *has_exited).await;
        self.child
            .wait()
            .await
            .expect("the exit status is available")
            .code()
    }
}

/// Returns whether `text` contains `expected`, ignoring line wrapping and column alignment.
pub fn contains_phrase(text: &str, expected: &str) -> bool {
    text.split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .contains(expected)
}

#[track_caller]
pub fn assert_contains(text: &str, expected: &[&str]) {
    for expected in expected {
        assert!(
            contains_phrase(text, expected),
            "{expected:?} is not in:\n{text}"
        );
    }
}

/// Finds the first printed `kubectl redrive` command with this subcommand, and returns its
/// arguments.
pub fn suggested_command<'t>(text: &'t str, subcommand: &str) -> &'t str {
    let mut commands = text
        .lines()
        .filter_map(|line| Some(line.split_once("kubectl redrive ")?.1));
    commands
        .find(|args| args.starts_with(subcommand))
        .unwrap_or_else(|| panic!("no {subcommand} command in:\n{text}"))
}

/// Returns the filters of the first cause in the output of `why -o wide`.
pub fn cause_filters(text: &str) -> &str {
    text.lines()
        .find_map(|line| line.trim().strip_prefix("Filters: "))
        .unwrap_or_else(|| panic!("no filters in:\n{text}"))
}

fn emulator(rows: u16) -> vt100::Parser {
    let size = |cells| NonZero::new(cells).expect("a terminal has cells");
    vt100::Parser::new(size(rows), size(80), 0)
}
