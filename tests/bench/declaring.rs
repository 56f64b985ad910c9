//! Many ShareGroupDLQs: until all are Ready, at rest, all of them changed, and taken over by a new process.

use super::{PATIENCE, compare, number, seconds};
use crate::support::{Cluster, Kafka, Operator, Options, until_within};
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use kube::api::{ListParams, Patch, PatchParams};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, ResourceExt};
use redrive::api::{ShareGroupDLQ, conditions};
use redrive::kafka::admin::{Admin, ConfigChange, Configs, NewTopic};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const NAMESPACE: &str = "bench-declaring";
/// As whom all work here: tokens of service accounts are remembered by the API server, client certificates checked at each request.
const ACCOUNT: &str = "bench";
/// For objects that no operator sees.
const FLOOR: &str = "bench-floor";
/// Requests to the API server at the same time, as the operator has them.
const WRITES: usize = 32;
/// Kafka writes 10,000 records at most for one call: one for each topic, and for each partition.
const MOST_TOPICS: usize = 5000;

struct Bench {
    kafka: &'static Kafka,
    /// For the bare writes. A broker is slower the more topics it has, and keeps a file open for each.
    peer: &'static Kafka,
    cluster: &'static Cluster,
    count: usize,
}

impl Bench {
    async fn begin() -> Self {
        let cluster = Cluster::shared().await;
        cluster.namespace(NAMESPACE).await;
        cluster.namespace(FLOOR).await;
        let account = format!("--serviceaccount={NAMESPACE}:{ACCOUNT}");
        let binding = ["create", "clusterrolebinding", ACCOUNT, "--clusterrole=cluster-admin", &account];
        for command in [&["create", "serviceaccount", ACCOUNT, "-n", NAMESPACE][..], &binding] {
            cluster.kubectl(command).await.expect("it is made");
        }
        // With the Java options of Kafka's scripts a broker compiles itself for minutes, with a third of the machine.
        let (kafka, peer) = (Kafka::own(Options::default()).await, Kafka::own(Options::default()).await);
        Self { kafka, peer, cluster, count: number("BENCH_OBJECTS", 10_000) }
    }

    async fn objects(&self, namespace: &str) -> Api<ShareGroupDLQ> {
        Api::namespaced(self.cluster.client_as(NAMESPACE, ACCOUNT).await, namespace)
    }

    async fn operator(&self) -> Operator {
        Operator::start_as(self.cluster, NAMESPACE, ACCOUNT, &["--resync-seconds", "60"]).await
    }

    /// Applies all objects.
    async fn apply(&self, namespace: &str, topic: Value) {
        let (api, servers) = (&self.objects(namespace).await, self.kafka.proxied());
        let object = |number: usize| {
            let name = name(number);
            let spec = json!({"kafka": {"bootstrapServers": servers}, "groupId": name, "topic": topic});
            (
                name.clone(),
                json!({
                    "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": name}, "spec": spec,
                }),
            )
        };
        let apply = |(name, object): (String, Value)| async move {
            let how = PatchParams::apply("bench").force();
            api.patch(&name, &how, &Patch::Apply(object)).await.expect("the object is taken");
        };
        stream::iter((0..self.count).map(object)).for_each_concurrent(WRITES, apply).await;
    }

    /// How long it takes from `began` until all are Ready as they were declared that many times.
    async fn until_ready(&self, began: Instant, generation: i64) -> Duration {
        let is_ready = |object: &ShareGroupDLQ| {
            let Some(status) = &object.status else { return false };
            status.observed_generation == Some(generation) && conditions::is_true(&status.conditions, conditions::READY)
        };
        // Watched, as looking at all of them again and again would be most of what the API server does.
        let from_cache = watcher::Config::default().any_semantic();
        let objects = watcher(self.objects(NAMESPACE).await, from_cache).applied_objects();
        let mut objects = std::pin::pin!(objects);
        let mut waiting: BTreeSet<_> = (0..self.count).map(name).collect();
        let all = async {
            while !waiting.is_empty() {
                let object = objects.next().await.expect("a watch does not end").expect("a watch");
                if is_ready(&object) {
                    waiting.remove(&object.name_any());
                }
            }
        };
        let ended = tokio::time::timeout(PATIENCE, all).await;
        assert!(ended.is_ok(), "not Ready: {waiting:?}");
        began.elapsed()
    }

    /// How long it takes without an operator: as many objects applied, their statuses written, and `new` topics made in as few calls as Kafka takes.
    async fn floor(&self, topic: Value, new: usize) -> Duration {
        let ready = self.objects(NAMESPACE).await.list(&ListParams::default()).await.expect("a list").items;
        let api = &self.objects(FLOOR).await;
        let write = |ready: ShareGroupDLQ| async move {
            let patch = json!({
                "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": ready.name_any()},
                "status": ready.status,
            });
            let how = PatchParams::apply("bench").force();
            api.patch_status(&ready.name_any(), &how, &Patch::Apply(patch)).await.expect("written");
        };
        let topic_of = |number| {
            let (name, configs) = (format!("floor-{number}"), BTreeMap::new());
            (name.clone(), NewTopic { name, partitions: Some(1), replication_factor: Some(1), configs })
        };
        let began = Instant::now();
        self.apply(FLOOR, topic).await;
        let admin = Admin::connect(&self.peer.settings()).with_timeout(PATIENCE);
        for some in (0..new).collect::<Vec<_>>().chunks(MOST_TOPICS) {
            let made = admin.create_topics(&some.iter().copied().map(topic_of).collect()).await;
            assert!(made.values().all(Result::is_ok), "{made:?}");
        }
        stream::iter(ready).for_each_concurrent(WRITES, write).await;
        began.elapsed()
    }

    /// How long Kafka alone takes until a new setting is in force on as many topics.
    async fn alter_topics(&self) -> Duration {
        let (admin, began) = (Admin::connect(&self.peer.settings()).with_timeout(PATIENCE), Instant::now());
        let change = [ConfigChange::set("retention.ms", "3600000")];
        let topics: Vec<_> = (0..self.count).map(|number| format!("floor-{number}")).collect();
        try_join_all(topics.iter().map(|topic| admin.alter_topic_config(topic, &change))).await.expect("changed");
        // A broker shows a change before it has carried it out, and the next only after that.
        let (first, next) = (BTreeSet::from([topics[0].clone()]), [ConfigChange::set("retention.ms", "7200000")]);
        admin.alter_topic_config(&topics[0], &next).await.expect("changed");
        let look = async || admin.topic_configs(&first).await.expect("an answer").remove(&topics[0])?.ok();
        let is_next =
            |configs: &Option<Configs>| configs.iter().any(|all| all.value("retention.ms") == Some("7200000"));
        until_within(PATIENCE, "the change", look, is_next).await;
        began.elapsed()
    }
}

/// How long the operator is watched at rest: two looks at everything.
fn rest() -> Duration {
    Duration::from_secs(number("BENCH_REST", 120) as u64)
}

/// Waits until the Events are written, too, and nothing else is under way.
async fn until_calm(operator: &Operator) {
    loop {
        let before = operator.cpu_time();
        tokio::time::sleep(Duration::from_secs(2)).await;
        if operator.cpu_time() - before < Duration::from_millis(30) {
            return;
        }
    }
}

fn name(number: usize) -> String {
    format!("bench-{number}")
}

/// Before the peer is timed, which its resyncs would slow down.
async fn stop(operator: Operator) {
    until_calm(&operator).await;
    println!("peak memory of the operator: {} MiB", operator.peak_memory() >> 20);
    operator.terminate();
    operator.ended().await;
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn declaring() {
    let bench = Bench::begin().await;
    create_all(&bench).await;
    let operator = bench.operator().await;
    super::until_looked_at(&operator, bench.count).await;
    watch_at_rest(&bench, &operator).await;
    change_all(&bench, operator).await;
    take_over(&bench).await;
}

async fn create_all(bench: &Bench) {
    let (operator, declared) = (bench.operator().await, json!({"create": "Always"}));
    let began = Instant::now();
    bench.apply(NAMESPACE, declared.clone()).await;
    let ready = bench.until_ready(began, 1).await;
    stop(operator).await;
    let what =
        format!("{} ShareGroupDLQs applied until Ready, beside the same writes without an operator", bench.count);
    compare(&what, ready, bench.floor(declared, bench.count).await);
}

async fn watch_at_rest(bench: &Bench, operator: &Operator) {
    until_calm(operator).await;
    bench.kafka.proxy.requests();
    let (began, cpu) = (Instant::now(), operator.cpu_time());
    tokio::time::sleep(rest()).await;
    let percent = 100.0 * (operator.cpu_time() - cpu).as_secs_f64() / began.elapsed().as_secs_f64();
    let asked = bench.kafka.proxy.requests();
    let per_minute = 60.0 * asked.values().sum::<usize>() as f64 / began.elapsed().as_secs_f64();
    println!("at rest: {percent:.2} % of a core, {per_minute:.0} Kafka requests a minute: {asked:?}");
}

async fn change_all(bench: &Bench, operator: Operator) {
    let (began, changed) = (Instant::now(), json!({"create": "Always", "config": {"retention.ms": "3600000"}}));
    bench.apply(NAMESPACE, changed.clone()).await;
    let ready = bench.until_ready(began, 2).await;
    println!("Kafka requests for the change: {:?}", bench.kafka.proxy.requests());
    stop(operator).await;
    let (objects, topics) = (bench.floor(changed, 0).await, bench.alter_topics().await);
    println!("the bare writes: {} to the API server, {} to Kafka", seconds(objects), seconds(topics));
    let what = format!("one setting of all {} topics changed, beside the same writes without an operator", bench.count);
    compare(&what, ready, objects + topics);
}

async fn take_over(bench: &Bench) {
    let leader = bench.operator().await;
    until_within(PATIENCE, "the lease", || leader.leads(), |leads| *leads).await;
    leader.kill();
    leader.ended().await;
    let began = Instant::now();
    let operator = bench.operator().await;
    super::until_looked_at(&operator, bench.count).await;
    println!("after a kill, a new process has looked at all of them after {}", seconds(began.elapsed()));
}
