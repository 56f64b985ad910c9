//! Real Kafka 4.4 brokers, one or three, each reachable directly and by way of a proxy.

use super::clients::Clients;
use super::ports::free;
use super::process::{Kept, end_of};
use super::proxy::KafkaProxy;
use super::{cache, until};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redrive::kafka::settings::Settings;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Mutex;
use tokio::sync::OnceCell;

pub struct Options {
    pub nodes: usize,
    pub share_version: u8,
    /// Names and protocols of further listeners.
    pub listeners: &'static [(&'static str, &'static str)],
    /// Further lines of server.properties.
    pub properties: String,
    /// Of the Java machine that brokers run on.
    pub jvm: &'static [&'static str],
}

/// It begins quickly, and stays slow.
const QUICK: [&str; 4] = ["-Xms256m", "-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];
/// What Kafka's own scripts give it.
pub const AS_SHIPPED: [&str; 5] =
    ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"];

impl Default for Options {
    fn default() -> Self {
        Self { nodes: 1, share_version: 2, listeners: &[], properties: String::new(), jvm: &QUICK }
    }
}

struct Node {
    folder: PathBuf,
    broker: Mutex<Option<Kept>>,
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
    /// Of the further listeners of the first node.
    further: BTreeMap<&'static str, u16>,
    pub proxy: KafkaProxy,
    _folder: tempfile::TempDir,
}

static SHARED: OnceCell<Kafka> = OnceCell::const_new();

thread_local! {
    static OWN: RefCell<Vec<Own>> = const { RefCell::new(Vec::new()) };
}

/// Ends its brokers when dropped.
struct Own(&'static Kafka);

impl Drop for Own {
    fn drop(&mut self) {
        self.0.clients().forget();
        (0..self.0.nodes.len()).for_each(|index| self.0.kill(index));
    }
}

impl Kafka {
    /// The broker of this run: settings as by default, but for times short enough to test with.
    pub async fn shared() -> &'static Kafka {
        SHARED.get_or_init(|| Self::start(Options::default())).await
    }

    /// Brokers of one test's own, which end with its thread.
    pub async fn own(options: Options) -> &'static Kafka {
        let kafka = Self::lasting(options).await;
        OWN.with_borrow_mut(|own| own.push(Own(kafka)));
        kafka
    }

    /// Brokers that some tests share, for as long as the run lasts.
    pub async fn lasting(options: Options) -> &'static Kafka {
        Box::leak(Box::new(Self::start(options).await))
    }

    /// Brokers of the caller's own.
    pub async fn start(options: Options) -> Kafka {
        let folder = super::temp_dir::folder("k-");
        let ports: Vec<_> =
            (0..options.nodes).map(|_| Ports { direct: free(), proxied: free(), controller: free() }).collect();
        let further: BTreeMap<_, _> = options.listeners.iter().map(|(name, _)| (*name, free())).collect();
        let proxy = KafkaProxy::start(ports.iter().map(|ports| ports.proxied).collect());
        let cluster_id = cluster_id();
        let nodes = (0..options.nodes).map(|index| {
            let folder = folder.path().join(index.to_string());
            std::fs::create_dir_all(&folder).expect("a folder");
            let properties = properties(index, &ports, &proxy.ports, &folder.join("data"));
            let more = listeners(&properties, options.listeners, &further) + &options.properties;
            let properties =
                properties.into_iter().map(|(name, value)| format!("{name}={value}\n")).collect::<String>() + &more;
            std::fs::write(folder.join("server.properties"), properties).expect("its settings");
            let (share_version, cluster_id) = (options.share_version, cluster_id.clone());
            Node { folder, broker: Mutex::new(None), share_version, cluster_id, jvm: options.jvm }
        });
        let nodes = nodes.collect();
        let kafka = Kafka { nodes, ports, further, proxy, _folder: folder };
        for index in 0..options.nodes {
            kafka.nodes[index].launch();
        }
        for index in 0..options.nodes {
            kafka.nodes[index].until_ready().await;
        }
        kafka
    }

    /// Addresses for the tests' own clients.
    pub fn direct(&self) -> String {
        addresses(self.ports.iter().map(|ports| ports.direct))
    }

    /// Addresses by way of the proxy, for the operator.
    pub fn proxied(&self) -> String {
        addresses(self.proxy.ports.iter().copied())
    }

    /// Of one of the further listeners.
    pub fn port(&self, listener: &str) -> u16 {
        self.further[listener]
    }

    /// The addresses for the tests' own clients, as the product takes them.
    pub fn settings(&self) -> Settings {
        Settings::plaintext(self.direct())
    }

    pub fn clients(&self) -> Clients {
        Clients::of(&self.direct())
    }

    /// As if the machine had lost power.
    pub fn kill(&self, index: usize) {
        drop(self.nodes[index].broker.lock().expect("no panic while locked").take());
    }

    /// Starts whatever a test that failed has left dead.
    pub async fn restart_all(&self) {
        for index in 0..self.nodes.len() {
            if self.nodes[index].broker.lock().expect("no panic while locked").is_none() {
                self.restart(index).await;
            }
        }
    }

    /// Further lines of its settings, for when it starts again; they count in place of earlier ones of the same name.
    pub fn set(&self, index: usize, lines: &str) {
        let path = self.nodes[index].folder.join("server.properties");
        let before = std::fs::read_to_string(&path).expect("its settings");
        std::fs::write(path, before + lines).expect("its settings");
    }

    pub async fn restart(&self, index: usize) {
        self.nodes[index].launch();
        self.nodes[index].until_ready().await;
    }
}

impl Node {
    fn launch(&self) {
        let cache = cache("kafka");
        let classpath = std::fs::read_to_string(cache.join("classpath")).expect("the class path of the broker");
        let mut command = Command::new("java");
        command.args(self.jvm).arg("-Xshare:auto");
        command.arg(format!("-XX:SharedArchiveFile={}", cache.join("broker.jsa").display()));
        command
            .arg(format!("-Dlog4j2.configurationFile={}", cache.join("log4j2.yaml").display()))
            .arg("-Dlog.level=WARN");
        command.args(["-cp", &classpath, "dev.redrive.test.Broker"]);
        command.arg(self.folder.join("server.properties")).arg(self.share_version.to_string()).arg(&self.cluster_id);
        *self.broker.lock().expect("no panic while locked") = Some(Kept::start(&command, &self.folder.join("log")));
    }

    async fn until_ready(&self) {
        let log = self.folder.join("log");
        let look = || async { std::fs::read_to_string(&log).unwrap_or_default() };
        let ready = |log: &String| log.lines().any(|line| line == "ready");
        until(&format!("a broker that is ready ({})", end_of(&log)), look, ready).await;
    }
}

/// Each cluster has one of its own: 16 bytes as Kafka writes them, of which the first keeps it from looking like an option.
fn cluster_id() -> String {
    let mut id = uuid::Uuid::new_v4().into_bytes();
    id[0] = 1;
    BASE64_URL_SAFE_NO_PAD.encode(id)
}

fn addresses(ports: impl Iterator<Item = u16>) -> String {
    ports.map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>().join(",")
}

type Properties = BTreeMap<&'static str, String>;

fn properties(index: usize, ports: &[Ports], proxies: &[u16], data: &std::path::Path) -> Properties {
    let Ports { direct, proxied, controller } = ports[index];
    let voters = ports.iter().enumerate().map(|(node, ports)| format!("{}@127.0.0.1:{}", node + 1, ports.controller));
    let (replicas, in_sync) = (ports.len().min(3), if ports.len() >= 3 { 2 } else { 1 });
    let mut all = BTreeMap::from([
        ("process.roles", "broker,controller".to_string()),
        ("node.id", (index + 1).to_string()),
        (
            "listeners",
            format!("DIRECT://127.0.0.1:{direct},PROXIED://127.0.0.1:{proxied},CONTROLLER://127.0.0.1:{controller}"),
        ),
        ("advertised.listeners", format!("DIRECT://127.0.0.1:{direct},PROXIED://127.0.0.1:{}", proxies[index])),
        ("listener.security.protocol.map", "DIRECT:PLAINTEXT,PROXIED:PLAINTEXT,CONTROLLER:PLAINTEXT".into()),
        ("inter.broker.listener.name", "DIRECT".into()),
        ("controller.listener.names", "CONTROLLER".into()),
        ("controller.quorum.voters", voters.collect::<Vec<_>>().join(",")),
        ("log.dirs", data.display().to_string()),
        ("group.share.min.record.lock.duration.ms", "1000".into()),
        ("group.share.min.session.timeout.ms", "5000".into()),
        ("group.share.min.heartbeat.interval.ms", "500".into()),
        ("group.share.assignment.interval.ms", "0".into()),
        ("group.initial.rebalance.delay.ms", "0".into()),
        ("auto.create.topics.enable", "false".into()),
        // A broker that was killed is missed soon.
        ("broker.session.timeout.ms", "3000".into()),
        ("broker.heartbeat.interval.ms", "500".into()),
        ("metadata.max.idle.interval.ms", "0".into()),
        ("num.network.threads", "2".into()),
        ("num.io.threads", "4".into()),
        ("log.cleaner.dedupe.buffer.size", "4194304".into()),
        ("default.replication.factor", replicas.to_string()),
        ("min.insync.replicas", in_sync.to_string()),
    ]);
    for (partitions, factor) in [
        ("offsets.topic.num.partitions", "offsets.topic.replication.factor"),
        ("transaction.state.log.num.partitions", "transaction.state.log.replication.factor"),
        ("share.coordinator.state.topic.num.partitions", "share.coordinator.state.topic.replication.factor"),
    ] {
        all.extend([(partitions, "1".to_string()), (factor, replicas.to_string())]);
    }
    for name in ["transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr"] {
        all.insert(name, in_sync.to_string());
    }
    all
}

/// What takes the place of the listeners' lines, where there are further ones.
fn listeners(of: &Properties, more: &[(&str, &str)], ports: &BTreeMap<&str, u16>) -> String {
    let line = |name: &str, one: &dyn Fn(&str, &str) -> String| {
        let all = more.iter().map(|(listener, protocol)| one(listener, protocol));
        format!("{name}={}\n", [of[name].clone()].into_iter().chain(all).collect::<Vec<_>>().join(","))
    };
    let address = |listener: &str, _: &str| format!("{listener}://127.0.0.1:{}", ports[listener]);
    let protocol = |listener: &str, protocol: &str| format!("{listener}:{protocol}");
    line("listeners", &address)
        + &line("advertised.listeners", &address)
        + &line("listener.security.protocol.map", &protocol)
}
