//! Real Kafka clusters of one or three brokers. Each broker is reachable directly and through a
//! proxy.

use super::clients::Clients;
use super::ports::free_port;
use super::process::{SupervisedProcess, log_tail};
use super::proxy::{KafkaProxy, Meter};
use super::{cache, until};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redrive_kafka::TopicId;
use redrive_kafka::admin::Admin;
use redrive_kafka::settings::Settings;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use tokio::sync::OnceCell;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum KafkaVersion {
    V4_4,
    /// The first version with share groups. Its brokers write no dead letters.
    V4_2,
    /// The last version in which a fetch's wait is the timeout of a remote read.
    V3_7,
    /// The oldest version that can replay. It has no share groups.
    V3_6,
    V3_5,
}

pub struct KafkaOptions {
    pub version: KafkaVersion,
    pub nodes: usize,
    pub share_version: u8,
    /// The names and security protocols of extra listeners.
    pub listeners: &'static [(&'static str, &'static str)],
    /// Extra lines for `server.properties`.
    pub properties: String,
    /// JVM options for the brokers.
    pub jvm: &'static [&'static str],
}

/// JVM options that trade peak throughput for a fast start.
const FAST_START_JVM_OPTIONS: [&str; 4] = [
    "-Xms256m",
    "-Xmx1g",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
];
/// The JVM options that Kafka's own start scripts use.
pub const DEFAULT_JVM_OPTIONS: [&str; 5] = [
    "-Xms1g",
    "-Xmx1g",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
];

impl Default for KafkaOptions {
    fn default() -> Self {
        Self {
            version: KafkaVersion::V4_4,
            nodes: 1,
            share_version: 2,
            listeners: &[],
            properties: String::new(),
            jvm: &FAST_START_JVM_OPTIONS,
        }
    }
}

struct Node {
    dir: PathBuf,
    broker: Mutex<Option<SupervisedProcess>>,
    version: KafkaVersion,
    share_version: u8,
    cluster_id: String,
    jvm: &'static [&'static str],
}

/// Ports of one node.
#[derive(Clone, Copy)]
struct Ports {
    direct: u16,
    proxied: u16,
    controller: u16,
}

pub struct Kafka {
    nodes: Vec<Node>,
    ports: Vec<Ports>,
    /// The ports of the first node's extra listeners.
    extra_ports: BTreeMap<&'static str, u16>,
    pub proxy: KafkaProxy,
    _dir: tempfile::TempDir,
}

static SHARED: OnceCell<Kafka> = OnceCell::const_new();

thread_local! {
    static DEDICATED: RefCell<Vec<KillGuard>> = const { RefCell::new(Vec::new()) };
}

/// Kills a test's dedicated brokers when dropped.
struct KillGuard(&'static Kafka);

impl Drop for KillGuard {
    fn drop(&mut self) {
        self.0.clients().close_all();
        for index in 0..self.0.nodes.len() {
            self.0.kill(index);
        }
    }
}

impl Kafka {
    /// Returns the shared broker. It has Kafka's default settings, except for shorter timeouts.
    pub async fn shared() -> &'static Kafka {
        SHARED
            .get_or_init(|| Self::start(KafkaOptions::default()))
            .await
    }

    /// Starts brokers for one test. They are killed when the test's thread exits.
    pub async fn dedicated(options: KafkaOptions) -> &'static Kafka {
        let kafka = Self::start_static(options).await;
        DEDICATED.with_borrow_mut(|guards| guards.push(KillGuard(kafka)));
        kafka
    }

    /// Starts brokers that live until the end of the run, for several tests to share.
    pub async fn start_static(options: KafkaOptions) -> &'static Kafka {
        Box::leak(Box::new(Self::start(options).await))
    }

    /// Starts brokers that are killed when the returned value is dropped.
    pub async fn start(options: KafkaOptions) -> Kafka {
        let dir = super::temp_dir::create("k-");
        let ports: Vec<_> = (0..options.nodes)
            .map(|_| Ports {
                direct: free_port(),
                proxied: free_port(),
                controller: free_port(),
            })
            .collect();
        let extra_ports: BTreeMap<_, _> = options
            .listeners
            .iter()
            .map(|(name, _)| (*name, free_port()))
            .collect();
        let proxy = KafkaProxy::start(ports.iter().map(|ports| ports.proxied).collect());
        let cluster_id = cluster_id();
        let mut nodes = Vec::new();
        for index in 0..options.nodes {
            let dir = dir.path().join(index.to_string());
            std::fs::create_dir_all(&dir).expect("the broker's directory");
            let defaults = default_properties(index, &ports, &proxy.ports, &dir.join("data"));
            let mut properties: String = defaults
                .iter()
                .map(|(name, value)| format!("{name}={value}\n"))
                .collect();
            properties += &listener_properties(&defaults, options.listeners, &extra_ports);
            properties += &options.properties;
            std::fs::write(dir.join("server.properties"), properties)
                .expect("server.properties is written");
            nodes.push(Node {
                dir,
                broker: Mutex::new(None),
                version: options.version,
                share_version: options.share_version,
                cluster_id: cluster_id.clone(),
                jvm: options.jvm,
            });
        }
        let kafka = Kafka {
            nodes,
            ports,
            extra_ports,
            proxy,
            _dir: dir,
        };
        // Launch all nodes before waiting, because none becomes ready without a quorum.
        for node in &kafka.nodes {
            node.launch();
        }
        for node in &kafka.nodes {
            node.until_ready().await;
        }
        kafka
    }

    /// Returns bootstrap servers that bypass the proxy, for the tests' own clients.
    pub fn direct(&self) -> String {
        addresses(self.ports.iter().map(|ports| ports.direct))
    }

    /// Returns bootstrap servers that go through the proxy, for the operator.
    pub fn proxied(&self) -> String {
        addresses(self.proxy.ports.iter().copied())
    }

    /// Returns the port of an extra listener.
    pub fn port(&self, listener: &str) -> u16 {
        self.extra_ports[listener]
    }

    /// Returns settings for Redrive's Kafka client that bypass the proxy.
    pub fn settings(&self) -> Settings {
        Settings::plaintext(self.direct())
    }

    pub fn clients(&self) -> Clients {
        Clients::new(&self.direct())
    }

    pub async fn topic_id(&self, topic: &str) -> TopicId {
        Admin::connect(&self.settings())
            .topic(topic)
            .await
            .expect("a response")
            .found()
            .expect("the topic")
            .id
    }

    /// Counts what the operator reads of a topic.
    pub async fn meter(&self, topic: &str) -> Meter {
        self.proxy.meter(self.topic_id(topic).await)
    }

    /// Returns the size of the first partition's log on the first broker.
    pub fn log_bytes(&self, topic: &str) -> usize {
        Self::segment_bytes(self.nodes[0].dir.join(format!("data/{topic}-0")))
    }

    /// Whether the first broker's disk still has the first segment of the first partition.
    pub fn has_first_segment(&self, topic: &str) -> bool {
        self.nodes[0]
            .dir
            .join(format!("data/{topic}-0/{:020}.log", 0))
            .exists()
    }

    /// Returns the size of all partitions on a single broker, which is 0 if the topic does not
    /// exist.
    pub fn topic_bytes(&self, topic: &str) -> usize {
        let partitions =
            (0..).map(|partition| self.nodes[0].dir.join(format!("data/{topic}-{partition}")));
        partitions
            .take_while(|partition| partition.exists())
            .map(Self::segment_bytes)
            .sum()
    }

    fn segment_bytes(partition: PathBuf) -> usize {
        let files = std::fs::read_dir(partition).expect("the partition");
        let paths = files.map(|file| file.expect("a file").path());
        let segments =
            paths.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
        segments
            .map(|path| path.metadata().expect("a segment").len() as usize)
            .sum()
    }

    /// Kills a broker without a clean shutdown.
    pub fn kill(&self, index: usize) {
        drop(
            self.nodes[index]
                .broker
                .lock()
                .expect("no panic while locked")
                .take(),
        );
    }

    /// Empties the first partition on the stopped first broker, which then returns like a replica
    /// that never had its records.
    pub fn truncate_log(&self, topic: &str) {
        let segment = self.nodes[0]
            .dir
            .join(format!("data/{topic}-0/{:020}.log", 0));
        std::fs::write(segment, []).expect("the segment is emptied");
    }

    /// Restarts any broker that a failed test left stopped.
    pub async fn restart_all(&self) {
        for index in 0..self.nodes.len() {
            if self.nodes[index]
                .broker
                .lock()
                .expect("no panic while locked")
                .is_none()
            {
                self.restart(index).await;
            }
        }
    }

    /// Appends lines to a broker's `server.properties`. They override earlier lines and apply from
    /// the next restart.
    pub fn append_properties(&self, index: usize, lines: &str) {
        let path = self.nodes[index].dir.join("server.properties");
        let existing = std::fs::read_to_string(&path).expect("server.properties is read");
        std::fs::write(path, existing + lines).expect("server.properties is written");
    }

    pub async fn restart(&self, index: usize) {
        self.nodes[index].launch();
        self.nodes[index].until_ready().await;
    }

    /// A restarted broker answers before it has caught up. Killing another one until then would be
    /// a second failure.
    pub async fn until_in_sync(&self) {
        let clients = self.clients();
        let lagging = async || {
            clients
                .try_request("underReplicated", serde_json::json!({}))
                .await
                .ok()?
                .as_u64()
        };
        until("all replicas to be in sync", lagging, |count| {
            *count == Some(0)
        })
        .await;
    }
}

impl Node {
    fn launch(&self) {
        let dir = cache("kafka");
        let mut command = Command::new("java");
        command.args(self.jvm).arg("-Xshare:auto");
        let share_version = match self.version {
            KafkaVersion::V4_4 => {
                let classpath = std::fs::read_to_string(dir.join("classpath"))
                    .expect("the class path of the broker");
                command.arg(format!(
                    "-XX:SharedArchiveFile={}",
                    dir.join("broker.jsa").display()
                ));
                command.arg(format!(
                    "-Dlog4j2.configurationFile={}",
                    dir.join("log4j2.yaml").display()
                ));
                command.args(["-Dlog.level=WARN", "-cp", &classpath]);
                self.share_version.to_string()
            }
            old => {
                let jars = cache(match old {
                    KafkaVersion::V4_2 => "old-kafka/4.2.2",
                    KafkaVersion::V3_5 => "old-kafka/3.5.2",
                    KafkaVersion::V3_6 => "old-kafka/3.6.2",
                    _ => "old-kafka/3.7.2",
                });
                let classpath = format!("{}/test-kafka.jar:{}/*", dir.display(), jars.display());
                command.args([
                    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
                    "-cp",
                    &classpath,
                ]);
                "none".into()
            }
        };
        command.arg("dev.redrive.test.Broker");
        command
            .arg(self.dir.join("server.properties"))
            .arg(share_version)
            .arg(&self.cluster_id);
        *self.broker.lock().expect("no panic while locked") =
            Some(SupervisedProcess::start(&command, &self.dir.join("log")));
    }

    async fn until_ready(&self) {
        let log = self.dir.join("log");
        let read_log = || async { std::fs::read_to_string(&log).unwrap_or_default() };
        let is_ready = |log: &String| log.lines().any(|line| line == "ready");
        until(
            &format!("the broker to be ready ({})", log_tail(&log)),
            read_log,
            is_ready,
        )
        .await;
    }
}

/// Returns a random cluster ID. The first byte is fixed so that the ID cannot start with `-` and be
/// parsed as a flag.
fn cluster_id() -> String {
    let mut id = uuid::Uuid::new_v4().into_bytes();
    id[0] = 1;
    BASE64_URL_SAFE_NO_PAD.encode(id)
}

fn addresses(ports: impl Iterator<Item = u16>) -> String {
    ports
        .map(|port| format!("127.0.0.1:{port}"))
        .collect::<Vec<_>>()
        .join(",")
}

type Properties = BTreeMap<&'static str, String>;

fn default_properties(
    index: usize,
    ports: &[Ports],
    proxies: &[u16],
    data: &std::path::Path,
) -> Properties {
    let Ports {
        direct,
        proxied,
        controller,
    } = ports[index];
    let voters = ports
        .iter()
        .enumerate()
        .map(|(node, ports)| format!("{}@127.0.0.1:{}", node + 1, ports.controller));
    let replicas = ports.len().min(3);
    let in_sync = if ports.len() >= 3 { 2 } else { 1 };
    let mut properties = BTreeMap::from([
        ("process.roles", "broker,controller".to_string()),
        ("node.id", (index + 1).to_string()),
        (
            "listeners",
            format!(
                "DIRECT://127.0.0.1:{direct},PROXIED://127.0.0.1:{proxied},CONTROLLER://127.0.0.1:\
                 {controller}"
            ),
        ),
        (
            "advertised.listeners",
            format!(
                "DIRECT://127.0.0.1:{direct},PROXIED://127.0.0.1:{}",
                proxies[index]
            ),
        ),
        (
            "listener.security.protocol.map",
            "DIRECT:PLAINTEXT,PROXIED:PLAINTEXT,CONTROLLER:PLAINTEXT".into(),
        ),
        ("inter.broker.listener.name", "DIRECT".into()),
        ("controller.listener.names", "CONTROLLER".into()),
        (
            "controller.quorum.voters",
            voters.collect::<Vec<_>>().join(","),
        ),
        ("log.dirs", data.display().to_string()),
        ("group.share.min.record.lock.duration.ms", "1000".into()),
        ("group.share.min.session.timeout.ms", "5000".into()),
        ("group.share.min.heartbeat.interval.ms", "500".into()),
        // A new member gets its assignment with its second heartbeat, which by default takes five
        // seconds.
        ("group.share.heartbeat.interval.ms", "500".into()),
        ("group.consumer.min.heartbeat.interval.ms", "500".into()),
        ("group.consumer.heartbeat.interval.ms", "500".into()),
        ("group.share.assignment.interval.ms", "0".into()),
        ("group.initial.rebalance.delay.ms", "0".into()),
        ("auto.create.topics.enable", "false".into()),
        // The controller should notice a killed broker quickly. A lone broker that is only slow
        // must not be fenced, because that rightly leaves replayed messages unconfirmed.
        (
            "broker.session.timeout.ms",
            if ports.len() > 1 { "3000" } else { "9000" }.into(),
        ),
        ("broker.heartbeat.interval.ms", "500".into()),
        ("metadata.max.idle.interval.ms", "0".into()),
        ("num.network.threads", "2".into()),
        ("num.io.threads", "4".into()),
        ("log.cleaner.backoff.ms", "500".into()),
        ("log.cleaner.dedupe.buffer.size", "4194304".into()),
        ("default.replication.factor", replicas.to_string()),
        ("min.insync.replicas", in_sync.to_string()),
    ]);
    for (partitions, factor) in [
        (
            "offsets.topic.num.partitions",
            "offsets.topic.replication.factor",
        ),
        (
            "transaction.state.log.num.partitions",
            "transaction.state.log.replication.factor",
        ),
        (
            "share.coordinator.state.topic.num.partitions",
            "share.coordinator.state.topic.replication.factor",
        ),
    ] {
        properties.extend([
            (partitions, "1".to_string()),
            (factor, replicas.to_string()),
        ]);
    }
    for name in [
        "transaction.state.log.min.isr",
        "share.coordinator.state.topic.min.isr",
    ] {
        properties.insert(name, in_sync.to_string());
    }
    properties
}

/// Returns lines that override the default listener properties to add the extra listeners.
fn listener_properties(
    defaults: &Properties,
    extra: &[(&str, &str)],
    ports: &BTreeMap<&str, u16>,
) -> String {
    let mut addresses = String::new();
    let mut protocols = String::new();
    for (listener, protocol) in extra {
        addresses += &format!(",{listener}://127.0.0.1:{}", ports[listener]);
        protocols += &format!(",{listener}:{protocol}");
    }
    [
        ("listeners", &addresses),
        ("advertised.listeners", &addresses),
        ("listener.security.protocol.map", &protocols),
    ]
    .map(|(name, suffix)| format!("{name}={}{suffix}\n", defaults[name]))
    .concat()
}
