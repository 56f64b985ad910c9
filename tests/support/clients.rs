//! Kafka's own clients, in one Java process for the whole run, asked by lines of JSON (tests/env/kafka). A consumer that is
//! to crash has a process of its own.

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

type Asker = oneshot::Sender<Result<Value, String>>;
type Answers = Arc<Mutex<HashMap<u64, Asker>>>;

/// Ends with its stdin: when it is dropped, and when the tests are killed.
struct Process {
    child: Mutex<Child>,
    stdin: Mutex<(ChildStdin, u64)>,
    waiting: Answers,
}

static SHARED: LazyLock<Arc<Process>> = LazyLock::new(|| Arc::new(Process::start()));

thread_local! {
    /// What the test of this thread has started in the shared process: left to itself it would cost all later tests time.
    static STARTED: RefCell<Vec<Started>> = const { RefCell::new(Vec::new()) };
}

/// A consumer or producer that goes on until it is stopped, at the latest when this is dropped.
struct Started {
    stop: String,
    arguments: Value,
}

impl Started {
    fn by(verb: &str, arguments: &Value) -> Option<Self> {
        let what = verb.strip_prefix("start")?;
        let arguments = json!({"name": arguments["name"], "bootstrap": arguments["bootstrap"]});
        Some(Self { stop: format!("stop{what}"), arguments })
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        // Where it was stopped already nobody hears the answer that says so, and where the process has ended it has too.
        let _ = SHARED.request(&self.stop, &mut self.arguments, None);
    }
}

/// The clients of one Kafka cluster.
#[derive(Clone)]
pub struct Clients {
    bootstrap: String,
    process: Option<Arc<Process>>,
}

/// A record as an independent consumer found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    pub partition: i32,
    pub offset: i64,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Found {
    pub fn header(&self, key: &str) -> Option<String> {
        let found = self.headers.iter().rev().find(|(name, _)| name == key.as_bytes());
        found.and_then(|(_, value)| value.as_ref()).map(|value| String::from_utf8_lossy(value).into_owned())
    }
}

/// Bytes as requests of the clients have them.
pub fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// A JVM that has Kafka's classes, its own tools and our clients.
pub fn java() -> Command {
    let folder = cache("kafka");
    let classpath = std::fs::read_to_string(folder.join("classpath")).expect("the class path of the Kafka clients");
    let mut command = Command::new("java");
    command.arg(format!("-Dlog4j2.configurationFile={}", folder.join("log4j2.yaml").display())).args([
        "-Dlog.level=ERROR",
        "-cp",
        &classpath,
    ]);
    command
}

impl Process {
    fn start() -> Self {
        let mut command = java();
        command.args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
        let archive = cache("kafka").join("clients.jsa");
        command.arg(format!("-XX:SharedArchiveFile={}", archive.display())).arg("-Xshare:auto");
        command.arg("dev.redrive.test.Clients");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn().expect("java starts: install a JDK 17 or newer");
        let stdin = Mutex::new((child.stdin.take().expect("it is piped"), 0));
        let stdout = child.stdout.take().expect("it is piped");
        let waiting = Answers::default();
        let heard = waiting.clone();
        std::thread::spawn(move || hear(BufReader::new(stdout), &heard));
        Process { child: Mutex::new(child), stdin, waiting }
    }

    fn request(&self, verb: &str, arguments: &mut Value, asker: Option<Asker>) -> std::io::Result<()> {
        let mut stdin = self.stdin.lock().expect("no panic while locked");
        stdin.1 += 1;
        arguments["id"] = json!(stdin.1);
        arguments["verb"] = json!(verb);
        if let Some(asker) = asker {
            self.waiting.lock().expect("no panic while locked").insert(stdin.1, asker);
        }
        writeln!(stdin.0, "{arguments}")
    }

    fn has_ended(&self) -> bool {
        self.child.lock().expect("no panic while locked").try_wait().expect("a child of ours").is_some()
    }
}

fn hear(answers: impl BufRead, waiting: &Answers) {
    for line in answers.lines().map_while(Result::ok) {
        let answer: Value = serde_json::from_str(&line).expect("an answer in JSON");
        let asker = waiting.lock().expect("no panic while locked").remove(&answer["id"].as_u64().unwrap_or(0));
        let result = match answer.get("error") {
            Some(error) => {
                Err(format!("{}: {}", error.as_str().unwrap_or(""), answer["message"].as_str().unwrap_or("")))
            }
            None => Ok(answer["ok"].clone()),
        };
        // A test that has ended does not wait any more.
        asker.map(|asker| asker.send(result));
    }
    // Whoever still waits is told that the process has ended.
    waiting.lock().expect("no panic while locked").clear();
}

impl Clients {
    pub fn of(bootstrap: &str) -> Self {
        Self { bootstrap: bootstrap.into(), process: None }
    }

    /// Clients of the same cluster in a process of their own, which may crash.
    pub fn apart(&self) -> Self {
        Self { bootstrap: self.bootstrap.clone(), process: Some(Arc::new(Process::start())) }
    }

    fn process(&self) -> &Process {
        self.process.as_ref().unwrap_or(&SHARED)
    }

    /// Returns once the process of its own has ended.
    pub async fn crashed(&self) {
        super::until("the crash", || async { self.process().has_ended() }, |ended| *ended).await;
    }

    /// The answer to a request; the error is Kafka's name for it and a message.
    pub async fn try_ask(&self, verb: &str, mut arguments: Value) -> Result<Value, String> {
        let (sender, answer) = oneshot::channel();
        arguments["bootstrap"] = json!(self.bootstrap);
        self.process().request(verb, &mut arguments, Some(sender)).expect("the clients hear");
        if let Some(started) = Started::by(verb, &arguments).filter(|_| self.process.is_none()) {
            STARTED.with_borrow_mut(|all| all.push(started));
        }
        answer.await.unwrap_or_else(|_| Err("the process of the clients has ended".into()))
    }

    /// Ends all clients of the cluster, which is about to be gone.
    pub fn forget(&self) {
        // Where the process has ended, its clients have too.
        let _ = self.process().request("forget", &mut json!({"bootstrap": self.bootstrap}), None);
    }

    pub async fn ask(&self, verb: &str, arguments: Value) -> Value {
        let told = arguments.to_string();
        self.try_ask(verb, arguments).await.unwrap_or_else(|error| panic!("{verb} {told:.300}: {error}"))
    }

    pub async fn create_topic(&self, topic: &str, partitions: i32, configs: Value) {
        self.ask("createTopic", json!({"topic": topic, "partitions": partitions, "configs": configs})).await;
    }

    /// Sends `count` records `v0`, `v1`, ... spread over the partitions, each with a key and two headers.
    pub async fn produce(&self, topic: &str, count: usize, partitions: usize) {
        let record = |i: usize| {
            let headers = json!([["app.id", base64(&format!("id-{i}"))], ["app.null", null]]);
            json!({"key": base64(&format!("k{i}")), "value": base64(&format!("v{i}")), "partition": i % partitions, "headers": headers})
        };
        let records: Vec<_> = (0..count).map(record).collect();
        self.ask("produce", json!({"topic": topic, "records": records})).await;
    }

    /// A share consumer that treats every record by `rules` (see Rules.java).
    pub async fn start_share_consumer(&self, name: &str, group: &str, topic: &str, rules: Value) {
        self.ask("startShareConsumer", json!({"name": name, "group": group, "topics": [topic], "rules": rules})).await;
    }

    pub async fn change_rules(&self, name: &str, rules: Value) {
        self.ask("changeRules", json!({"name": name, "rules": rules})).await;
    }

    pub async fn stop_share_consumer(&self, name: &str) {
        self.ask("stopShareConsumer", json!({"name": name})).await;
    }

    /// Everything on the topic, as a consumer of that isolation level sees it.
    pub async fn read(&self, topic: &str, isolation: &str) -> Vec<Found> {
        let found = self.ask("readTopic", json!({"topic": topic, "isolation": isolation})).await;
        let bytes = |value: &Value| value.as_str().map(|text| BASE64_STANDARD.decode(text).expect("base64"));
        let pair = |pair: &Value| (bytes(&pair[0]).unwrap_or_default(), bytes(&pair[1]));
        let record = |record: &Value| Found {
            partition: record["partition"].as_i64().unwrap_or(-1) as i32,
            offset: record["offset"].as_i64().unwrap_or(-1),
            key: bytes(&record["key"]),
            value: bytes(&record["value"]),
            headers: record["headers"].as_array().into_iter().flatten().map(pair).collect(),
        };
        found.as_array().expect("a list of records").iter().map(record).collect()
    }
}
