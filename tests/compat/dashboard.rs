//! Sends the requests recorded in routes.tsv to the dashboard, and checks their status codes and
//! effects.

use super::breaks::with_current_first_step;
use super::plugin::current_plugin;
use super::queue::Queue;
use super::{CONSUMER_GROUP_4FB64C40, R4FB64C40, Release, assert_preserved};
use crate::support::{Cluster, free_port, until};
use serde_json::json;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Child;

/// The DLQReplay that the requests act on.
const REPLAY: &str = "web";

pub struct Dashboard {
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
        command
            .args(["dashboard", "-n", namespace, "--port", &port.to_string()])
            .args(flags);
        command
            .stdout(log.as_file().try_clone().expect("the log"))
            .stderr(log.as_file().try_clone().expect("the log"));
        let process = command
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .expect("the plugin runs");
        until(
            "the dashboard's port",
            || TcpStream::connect(("127.0.0.1", port)),
            Result::is_ok,
        )
        .await
        .ok();
        Self {
            port,
            cookie: String::new(),
            log,
            _process: process,
        }
    }

    /// Starts a local dashboard, follows the one-time link that it prints, and keeps the session
    /// cookie.
    pub async fn local(namespace: &str) -> Self {
        let mut dashboard = Self::start(namespace, &[]).await;
        let link = async || {
            let log = std::fs::read_to_string(dashboard.log.path()).expect("the log");
            let start = log.find("/enter?key=")?;
            log[start..]
                .split_once(char::is_whitespace)
                .map(|(link, _)| link.to_owned())
        };
        let link = until("the sign-in link", link, Option::is_some)
            .await
            .expect("a link");
        let head = dashboard.request("GET", &link, "").await;
        let cookie = head
            .iter()
            .find_map(|line| line.strip_prefix("set-cookie: "))
            .expect("a session cookie");
        dashboard.cookie = cookie.split(';').next().expect("its value").into();
        dashboard
    }

    async fn send(&self, method: &str, path: &str, form: &str) -> TcpStream {
        let host = format!("127.0.0.1:{}", self.port);
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nCookie: \
             {}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{form}",
            self.cookie,
            form.len()
        );
        let mut stream = TcpStream::connect(&host).await.expect("a connection");
        stream
            .write_all(request.as_bytes())
            .await
            .expect("the request is sent");
        stream
    }

    /// Returns the whole response to a GET request, which must succeed.
    pub async fn page(&self, path: &str) -> String {
        let mut response = String::new();
        self.send("GET", path, "")
            .await
            .read_to_string(&mut response)
            .await
            .expect("a response");
        assert!(response.starts_with("HTTP/1.1 200"), "{path}: {response}");
        response
    }

    /// Returns the status line and headers, without the body, because the event stream never ends.
    pub async fn request(&self, method: &str, path: &str, form: &str) -> Vec<String> {
        let mut lines = BufReader::new(self.send(method, path, form).await).lines();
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

async fn assert_routes_preserved(release: Release) {
    let queue = Queue::start(&release.name("compat-routes"), release.queue_kind()).await;
    queue.fill(60, 60).await;
    let scenario = &queue.scenario;
    let local = Dashboard::local(&scenario.namespace).await;
    let shared =
        Dashboard::start(&scenario.namespace, &["--shared", "--address", "127.0.0.1"]).await;

    queue
        .create_replay(
            REPLAY,
            json!({"selection": {"includeReplayed": true}, "messagesPerSecond": 1}),
        )
        .await;
    let token = scenario.until_previewed(REPLAY).await.token;
    let uid = scenario.replay(REPLAY).await.metadata.uid.expect("a UID");
    let fill_in = |text: &str| {
        let text = text
            .replace("{queue}", &scenario.name)
            .replace("{replay}", REPLAY);
        text.replace("{uid}", &uid).replace("{token}", &token)
    };

    for row in release.rows("routes.tsv") {
        let [mode, method, path, form, status, expected_spec] = &row[..] else {
            panic!("{row:?} needs six cells")
        };
        let dashboard = if mode == "shared" { &shared } else { &local };
        // The rest of a replay can be filtered only if it had started.
        if form == "do=cancel" {
            scenario.until_sent(REPLAY, 1).await;
        }
        if path.contains("/rest?") {
            scenario.until_finished(REPLAY).await;
        }
        let head = dashboard
            .request(method, &fill_in(path), &fill_in(form))
            .await;
        assert_eq!(head[0].split(' ').nth(1), Some(status.as_str()), "{row:?}");

        // A request that creates a preview redirects to it. Every other request acts on `REPLAY`.
        let redirect = head
            .iter()
            .find_map(|line| line.strip_prefix("hx-redirect: "));
        let replay = redirect
            .and_then(|address| address.split(['/', '?']).nth(3))
            .unwrap_or(REPLAY);
        let spec = json!(scenario.replay(replay).await.spec);
        let expected_spec = with_current_first_step(&fill_in(expected_spec));
        assert_preserved(
            &serde_json::from_str(&expected_spec).expect("JSON"),
            &spec,
            &format!("{path} spec"),
        );
    }
}

#[tokio::test]
async fn routes_of_a_share_group_are_preserved() {
    assert_routes_preserved(R4FB64C40).await;
}

#[tokio::test]
async fn routes_of_a_consumer_group_are_preserved() {
    assert_routes_preserved(CONSUMER_GROUP_4FB64C40).await;
}
