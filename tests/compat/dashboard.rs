//! Sends the requests recorded in routes.tsv to the dashboard, and checks their status codes and effects.

use super::plugin::current_plugin;
use super::{C4CC839, assert_preserved};
use crate::support::{Cluster, Scenario, free_port, until};
use serde_json::json;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Child;

/// The DLQReplay that the requests act on.
const REPLAY: &str = "web";

struct Dashboard {
    port: u16,
    cookie: String,
    log: tempfile::NamedTempFile,
    _process: Child,
}

impl Dashboard {
    async fn start(namespace: &str, flags: &[&str]) -> Self {
        let port = free_port();
        let log = tempfile::NamedTempFile::new().expect("a log file");
        let mut command = Cluster::shared().await.user_command(&current_plugin());
        command.args(["dashboard", "-n", namespace, "--port", &port.to_string()]).args(flags);
        command.stdout(log.as_file().try_clone().expect("the log")).stderr(log.as_file().try_clone().expect("the log"));
        let process = command.stdin(Stdio::null()).kill_on_drop(true).spawn().expect("the plugin runs");
        until("the dashboard's port", || TcpStream::connect(("127.0.0.1", port)), Result::is_ok).await.ok();
        Self { port, cookie: String::new(), log, _process: process }
    }

    /// Follows the one-time link that a local dashboard prints, and keeps the session cookie.
    async fn enter(&mut self) {
        let link = async || {
            let log = std::fs::read_to_string(self.log.path()).expect("the log");
            let start = log.find("/enter?key=")?;
            log[start..].split_once(char::is_whitespace).map(|(link, _)| link.to_owned())
        };
        let link = until("the sign-in link", link, Option::is_some).await.expect("a link");
        let head = self.request("GET", &link, "").await;
        let cookie = head.iter().find_map(|line| line.strip_prefix("set-cookie: ")).expect("a session cookie");
        self.cookie = cookie.split(';').next().expect("its value").into();
    }

    /// Returns the status line and headers. It skips the body because the event stream never ends.
    async fn request(&self, method: &str, path: &str, form: &str) -> Vec<String> {
        let host = format!("127.0.0.1:{}", self.port);
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nCookie: {}\r\n\
             Content-Length: {}\r\n\r\n{form}",
            self.cookie,
            form.len()
        );
        let mut stream = TcpStream::connect(&host).await.expect("a connection");
        stream.write_all(request.as_bytes()).await.expect("the request is sent");
        let mut lines = BufReader::new(stream).lines();
        let mut head = Vec::new();
        while let Some(line) = lines.next_line().await.expect("a response") {
            if line.is_empty() {
                break;
            }
            head.push(line);
        }
        head
    }
}

pub async fn assert_routes_preserved(scenario: &Scenario) {
    let mut local = Dashboard::start(&scenario.namespace, &[]).await;
    local.enter().await;
    let shared = Dashboard::start(&scenario.namespace, &["--shared", "--address", "127.0.0.1"]).await;

    scenario.create_replay(REPLAY, json!({"selection": {"includeReplayed": true}, "messagesPerSecond": 1})).await;
    let token = scenario.until_previewed(REPLAY).await.token;
    let uid = scenario.replay(REPLAY).await.metadata.uid.expect("a UID");
    let fill_in = |text: &str| {
        let text = text.replace("{queue}", &scenario.name).replace("{replay}", REPLAY);
        text.replace("{uid}", &uid).replace("{token}", &token)
    };

    for row in C4CC839.rows("routes.tsv") {
        let [mode, method, path, form, status, expected_spec] = &row[..] else { panic!("{row:?} needs six cells") };
        let dashboard = if mode == "shared" { &shared } else { &local };
        if path.contains("/rest?") {
            scenario.until_finished(REPLAY).await;
        }
        let head = dashboard.request(method, &fill_in(path), &fill_in(form)).await;
        assert_eq!(head[0].split(' ').nth(1), Some(status.as_str()), "{row:?}");

        // A request that creates a preview redirects to it. Every other request acts on `REPLAY`.
        let redirect = head.iter().find_map(|line| line.strip_prefix("hx-redirect: "));
        let replay = redirect.and_then(|address| address.split(['/', '?']).nth(3)).unwrap_or(REPLAY);
        let spec = json!(scenario.replay(replay).await.spec);
        assert_preserved(&serde_json::from_str(expected_spec).expect("JSON"), &spec, &format!("{path} spec"));
    }
}
