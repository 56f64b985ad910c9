//! Somebody with a home folder, a kubeconfig and the plugin on their PATH.

use crate::support::{self, Cluster, PATIENCE, until};
use rustix::pty::{self, OpenptFlags};
use rustix::termios::{Winsize, tcsetwinsize};
use serde_json::Value;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use tokio::process::{Child, Command};
use tokio::time::timeout;

pub struct User {
    home: tempfile::TempDir,
}

impl User {
    pub fn without_cluster() -> Self {
        Self { home: tempfile::tempdir().expect("a folder") }
    }

    /// An administrator whose context has that namespace.
    pub async fn of(namespace: &str) -> Self {
        let (user, cluster) = (Self::without_cluster(), Cluster::shared().await);
        user.write("config", &cluster.kubeconfig_by_way_of(cluster.port()));
        user.shell(&format!("kubectl config set-context --current --namespace {namespace}"), 0).await;
        user
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.file(name), text).expect("a file");
    }

    /// In a session of its own, so that it has no terminal but the one it is given.
    fn command(&self, options: &str, script: &str) -> Command {
        let built = Path::new(env!("CARGO_BIN_EXE_redrive")).parent().expect("a folder");
        assert!(built.join("kubectl-redrive").exists(), "the plugin is not built: cargo test --workspace");
        let (tools, path) = (support::cache("cluster").join("bin"), std::env::var("PATH").expect("a PATH"));
        let mut command = Command::new("setsid");
        command
            .args([options, "bash", "-e", "-c", script])
            .current_dir(self.home.path())
            .kill_on_drop(true)
            .env_clear();
        command.env("PATH", format!("{}:{}:{}:{path}", self.file("bin").display(), built.display(), tools.display()));
        command.env("HOME", self.home.path()).env("KUBECONFIG", self.file("config")).env("TERM", "xterm");
        command
    }

    /// Stdout and then stderr of a script that has to exit with that code.
    pub async fn shell(&self, script: &str, code: i32) -> String {
        let output = timeout(PATIENCE, self.command("-w", script).stdin(Stdio::null()).output()).await;
        let output = output.unwrap_or_else(|_| panic!("{script} does not end")).expect("it runs");
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        println!("$ {script}\n{text}");
        assert_eq!(output.status.code(), Some(code), "{script}");
        text
    }

    pub async fn run(&self, words: &str, code: i32) -> String {
        self.shell(&format!("kubectl redrive {words}"), code).await
    }

    pub async fn reads(&self, words: &str, code: i32, expected: &[&str]) {
        assert_says(&self.run(words, code).await, expected);
    }

    pub async fn json(&self, words: &str, code: i32) -> Value {
        self.run(&format!("{words} -o json >out.json"), code).await;
        serde_json::from_slice(&fs::read(self.file("out.json")).expect("a file")).expect("nothing but JSON")
    }

    pub fn types(&self, words: &str) -> Terminal {
        self.on_terminal(&format!("exec kubectl redrive {words}"))
    }

    /// On a terminal of 80 columns and 24 rows.
    pub fn on_terminal(&self, script: &str) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let keyboard = File::from(pty::openpt(flags).expect("a terminal"));
        pty::unlockpt(&keyboard).expect("it is unlocked");
        tcsetwinsize(&keyboard, Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 }).expect("a size");
        let end = || pty::ioctl_tiocgptpeer(&keyboard, flags).expect("its other end");
        let child = self.command("-wc", script).stdin(end()).stdout(end()).stderr(end()).spawn().expect("it runs");
        let written = Arc::new(Mutex::new(Vec::new()));
        let (mut from, into, mut piece) = (keyboard.try_clone().expect("a copy"), written.clone(), [0; 4096]);
        let reader = std::thread::spawn(move || {
            while let Ok(length @ 1..) = from.read(&mut piece) {
                into.lock().expect("no panic").extend(&piece[..length]);
            }
        });
        Terminal { keyboard, child, written, reader }
    }
}

pub const CTRL_C: &str = "\x03";

pub struct Terminal {
    keyboard: File,
    child: Child,
    written: Arc<Mutex<Vec<u8>>>,
    reader: std::thread::JoinHandle<()>,
}

impl Terminal {
    pub fn press(&self, keys: &str) {
        (&self.keyboard).write_all(keys.as_bytes()).expect("it takes keys");
    }

    /// With its escape sequences.
    pub fn written(&self) -> String {
        String::from_utf8_lossy(&self.written.lock().expect("no panic")).into_owned()
    }

    fn screen(&self) -> String {
        let mut parser = vt100::Parser::new(24, 80, 0);
        parser.process(self.written().as_bytes());
        parser.screen().rows(0, 80).collect::<Vec<_>>().join("\n").trim_end().into()
    }

    /// The screen, once it says that.
    pub async fn shows(&self, text: &str) -> String {
        until(text, || async { self.screen() }, |screen| says(screen, text)).await
    }

    /// The screen, once the program has exited with that code.
    pub async fn ends(&mut self, code: i32) -> String {
        until("the end", || async { (self.reader.is_finished(), self.screen()) }, |(has_ended, _)| *has_ended).await;
        println!("{}\n", self.screen());
        assert_eq!(self.child.wait().await.expect("an exit").code(), Some(code));
        self.screen()
    }
}

/// However it is wrapped and aligned.
pub fn says(text: &str, expected: &str) -> bool {
    text.split_whitespace().collect::<Vec<_>>().join(" ").contains(expected)
}

#[track_caller]
pub fn assert_says(text: &str, expected: &[&str]) {
    for expected in expected {
        assert!(says(text, expected), "{expected:?} is not in:\n{text}");
    }
}

/// The words of the printed command that begins so, to be run as they stand.
pub fn advised<'t>(text: &'t str, command: &str) -> &'t str {
    let mut all = text.lines().filter_map(|line| Some(line.split_once("kubectl redrive ")?.1));
    all.find(|words| words.starts_with(command)).unwrap_or_else(|| panic!("no {command} in:\n{text}"))
}
