//! Drives Kafka's Java clients (`tests/env/kafka`) with JSON lines. One JVM serves the whole run,
//! except that a consumer that is meant to crash gets its own.

use super::cache;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, LazyLock, Mutex};
use tokio::sync::oneshot;

type ResponseSender = oneshot::Sender<Result<Value, String>>;
/// Requests that await a response, by request ID.
type PendingRequests = Arc<Mutex<HashMap<u64, ResponseSender>>>;

/// The JVM that runs the clients. It exits when its stdin closes: on drop, or when the tests are
/// killed.
struct Process {
    child: Mutex<Child>,
    writer: Mutex<RequestWriter>,
    pending: PendingRequests,
}

struct RequestWriter {
    stdin: ChildStdin,
    last_id: u64,
}

static SHARED: LazyLock<Arc<Process>> = LazyLock::new(|| Arc::new(Process::start()));

thread_local! {
    /// The clients that this thread's test started in the shared JVM. Left running, they would slow
    /// down all later tests.
    static RUNNING: RefCell<Vec<StopGuard>> = const { RefCell::new(Vec::new()) };
}

/// Stops a background consumer or producer when dropped.
struct StopGuard {
    stop_verb: String,
    arguments: Value,
}

impl StopGuard {
    /// Returns a guard if the request starts a background client.
    fn for_request(verb: &str, arguments: &Value) -> Option<Self> {
        let client_kind = verb.strip_prefix("start")?;
        let arguments = json!({"name": arguments["name"], "bootstrap": arguments["bootstrap"]});
        Some(Self {
            stop_verb: format!("stop{client_kind}"),
            arguments,
        })
    }
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        // The request can only fail if the client has already stopped or the JVM has exited.
        let _ = SHARED.send(&self.stop_verb, &mut self.arguments, None);
    }
}

/// The clients of one Kafka cluster.
#[derive(Clone)]
pub struct Clients {
    bootstrap: String,
    process: Option<Arc<Process>>,
}

/// A record as read by Kafka's Java consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumedRecord {
    pub partition: i32,
    pub offset: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<ConsumedHeader>,
}

type ConsumedHeader = (Vec<u8>, Option<Vec<u8>>);

impl ConsumedRecord {
    /// Returns the value of the last header with this key.
    pub fn header(&self, key: &str) -> Option<String> {
        let (_, value) = self
            .headers
            .iter()
            .rfind(|(name, _)| name == key.as_bytes())?;
        Some(String::from_utf8_lossy(value.as_ref()?).into_owned())
    }
}

/// Encodes a key, value or header value for a request to the Java clients.
pub fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Returns a `java` command with Kafka, its tools and the test clients on the class path.
pub fn java() -> Command {
    let dir = cache("kafka");
    let classpath = std::fs::read_to_string(dir.join("classpath"))
        .expect("the class path of the Kafka clients");
    let mut command = Command::new("java");
    command
        .arg(format!(
            "-Dlog4j2.configurationFile={}",
            dir.join("log4j2.yaml").display()
        ))
        .args(["-Dlog.level=ERROR", "-cp", &classpath]);
    command
}

impl Process {
    fn start() -> Self {
        let mut command = java();
        command.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        let archive = cache("kafka").join("clients.jsa");
        command
            .arg(format!("-XX:SharedArchiveFile={}", archive.display()))
            .arg("-Xshare:auto");
        command.arg("dev.redrive.test.Clients");
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = command
            .spawn()
            .expect("java starts: install a JDK 25 or newer");
        let writer = RequestWriter {
            stdin: child.stdin.take().expect("stdin is piped"),
            last_id: 0,
        };
        let stdout = child.stdout.take().expect("stdout is piped");
        let pending = PendingRequests::default();
        let reader_pending = pending.clone();
        std::thread::spawn(move || dispatch_responses(BufReader::new(stdout), &reader_pending));
        Process {
            child: Mutex::new(child),
            writer: Mutex::new(writer),
            pending,
        }
    }

    fn send(
        &self,
        verb: &str,
        arguments: &mut Value,
        reply_to: Option<ResponseSender>,
    ) -> std::io::Result<()> {
        let mut writer = self.writer.lock().expect("no panic while locked");
        writer.last_id += 1;
        arguments["id"] = json!(writer.last_id);
        arguments["verb"] = json!(verb);
        if let Some(reply_to) = reply_to {
            self.pending
                .lock()
                .expect("no panic while locked")
                .insert(writer.last_id, reply_to);
        }
        writeln!(writer.stdin, "{arguments}")
    }

    fn has_exited(&self) -> bool {
        self.child
            .lock()
            .expect("no panic while locked")
            .try_wait()
            .expect("the JVM's exit status")
            .is_some()
    }
}

fn dispatch_responses(stdout: impl BufRead, pending: &PendingRequests) {
    for line in stdout.lines().map_while(Result::ok) {
        let response: Value = serde_json::from_str(&line).expect("a JSON response");
        let id = response["id"].as_u64().unwrap_or(0);
        let Some(reply_to) = pending.lock().expect("no panic while locked").remove(&id) else {
            continue;
        };
        let result = match response.get("error") {
            Some(error) => Err(format!(
                "{}: {}",
                error.as_str().unwrap_or(""),
                response["message"].as_str().unwrap_or("")
            )),
            None => Ok(response["ok"].clone()),
        };
        // The receiver is gone if its test has finished.
        let _ = reply_to.send(result);
    }
    // The JVM has exited. Dropping the senders fails the requests that are still pending.
    pending.lock().expect("no panic while locked").clear();
}

impl Clients {
    pub fn new(bootstrap: &str) -> Self {
        Self {
            bootstrap: bootstrap.into(),
            process: None,
        }
    }

    /// Returns clients for the same cluster in a separate JVM, which a test may crash.
    pub fn in_separate_process(&self) -> Self {
        Self {
            bootstrap: self.bootstrap.clone(),
            process: Some(Arc::new(Process::start())),
        }
    }

    fn process(&self) -> &Process {
        self.process.as_ref().unwrap_or(&SHARED)
    }

    /// Waits until the separate JVM has exited.
    pub async fn until_crashed(&self) {
        super::until(
            "the consumer to crash",
            || async { self.process().has_exited() },
            |exited| *exited,
        )
        .await;
    }

    /// Sends a request and returns its result. An error consists of Kafka's error name and a
    /// message.
    pub async fn try_request(&self, verb: &str, mut arguments: Value) -> Result<Value, String> {
        let (reply_to, response) = oneshot::channel();
        arguments["bootstrap"] = json!(self.bootstrap);
        self.process()
            .send(verb, &mut arguments, Some(reply_to))
            .expect("the clients' JVM is running");
        if self.process.is_none()
            && let Some(guard) = StopGuard::for_request(verb, &arguments)
        {
            RUNNING.with_borrow_mut(|guards| guards.push(guard));
        }
        response
            .await
            .unwrap_or_else(|_| Err("the clients' JVM has exited".into()))
    }

    /// Closes all clients of this cluster. Call it before stopping the brokers for good.
    pub fn close_all(&self) {
        // If the JVM has exited, there is nothing left to close.
        let _ = self
            .process()
            .send("forget", &mut json!({"bootstrap": self.bootstrap}), None);
    }

    /// Sends a request and returns its result, or panics if it fails.
    pub async fn request(&self, verb: &str, arguments: Value) -> Value {
        let request = arguments.to_string();
        self.try_request(verb, arguments)
            .await
            .unwrap_or_else(|error| panic!("{verb} {request:.300}: {error}"))
    }

    pub async fn create_topic(&self, topic: &str, partitions: i32, configs: Value) {
        self.request(
            "createTopic",
            json!({"topic": topic, "partitions": partitions, "configs": configs}),
        )
        .await;
    }

    /// Sends `count` records `v0`, `v1`, ... spread over the partitions, each with a key and two
    /// headers.
    pub async fn produce(&self, topic: &str, count: usize, partitions: usize) {
        let record = |i: usize| {
            let headers = json!([["app.id", base64(&format!("id-{i}"))], ["app.null", null]]);
            json!({"key": base64(&format!("k{i}")), "value": base64(&format!("v{i}")), "partition": i % partitions, "headers": headers})
        };
        let records: Vec<_> = (0..count).map(record).collect();
        self.request("produce", json!({"topic": topic, "records": records}))
            .await;
    }

    /// Starts a share consumer that acknowledges each record according to `rules` (see
    /// `Rules.java`).
    pub async fn start_share_consumer(&self, name: &str, group: &str, topic: &str, rules: Value) {
        self.request(
            "startShareConsumer",
            json!({"name": name, "group": group, "topics": [topic], "rules": rules}),
        )
        .await;
    }

    pub async fn change_rules(&self, name: &str, rules: Value) {
        self.request("changeRules", json!({"name": name, "rules": rules}))
            .await;
    }

    pub async fn stop_share_consumer(&self, name: &str) {
        self.request("stopShareConsumer", json!({"name": name}))
            .await;
    }

    /// Returns the values that a share consumer has accepted, in order and with repeats.
    pub async fn accepted(&self, name: &str) -> Vec<String> {
        let seen = self.request("seen", json!({"name": name})).await;
        let deliveries = seen["deliveries"].as_array().expect("a list of deliveries");
        let mut values = Vec::new();
        for delivery in deliveries
            .iter()
            .filter(|delivery| delivery["verdict"] == "ACCEPT")
        {
            let value = BASE64_STANDARD
                .decode(delivery["value"].as_str().unwrap_or_default())
                .expect("base64");
            values.push(String::from_utf8_lossy(&value).into_owned());
        }
        values
    }

    /// Reads the whole topic at the given isolation level.
    pub async fn read(&self, topic: &str, isolation: &str) -> Vec<ConsumedRecord> {
        let records = self
            .request("readTopic", json!({"topic": topic, "isolation": isolation}))
            .await;
        let bytes = |value: &Value| {
            value
                .as_str()
                .map(|text| BASE64_STANDARD.decode(text).expect("base64"))
        };
        let pair = |pair: &Value| (bytes(&pair[0]).unwrap_or_default(), bytes(&pair[1]));
        let record = |record: &Value| ConsumedRecord {
            partition: record["partition"].as_i64().unwrap_or(-1) as i32,
            offset: record["offset"].as_i64().unwrap_or(-1),
            key: bytes(&record["key"]),
            value: bytes(&record["value"]),
            headers: record["headers"]
                .as_array()
                .into_iter()
                .flatten()
                .map(pair)
                .collect(),
        };
        records
            .as_array()
            .expect("a list of records")
            .iter()
            .map(record)
            .collect()
    }
}
