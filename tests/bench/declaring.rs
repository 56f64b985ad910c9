//! Measures many ShareGroupDLQs: the time until all are Ready, the idle load, an update to all of
//! them, and a takeover.

use super::{TIMEOUT, env_number, format_seconds, print_comparison};
use crate::support::{Cluster, Kafka, KafkaOptions, Operator, until_within};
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
/// All clients use this service account, because the API server caches tokens but verifies a client
/// certificate on every request.
const ACCOUNT: &str = "bench";
/// The namespace for the baseline's objects, which no operator watches.
const BASELINE_NAMESPACE: &str = "bench-baseline";
/// The number of concurrent writes, which matches the operator's limit on concurrent API requests.
const CONCURRENT_WRITES: usize = 32;
/// Kafka writes at most 10,000 metadata records per request: one per topic and one per partition.
const MAX_TOPICS_PER_REQUEST: usize = 5000;

struct Bench {
    kafka: &'static Kafka,
    /// The baseline gets its own broker, because a broker slows down and keeps a file open with
    /// every topic it holds.
    baseline_kafka: &'static Kafka,
    cluster: &'static Cluster,
    count: usize,
}

impl Bench {
    async fn start() -> Self {
        let cluster = Cluster::shared().await;
        cluster.create_namespace(NAMESPACE).await;
        cluster.create_namespace(BASELINE_NAMESPACE).await;
        let account = format!("--serviceaccount={NAMESPACE}:{ACCOUNT}");
        let binding = [
            "create",
            "clusterrolebinding",
            ACCOUNT,
            "--clusterrole=cluster-admin",
            &account,
        ];
        for command in [
            &["create", "serviceaccount", ACCOUNT, "-n", NAMESPACE][..],
            &binding,
        ] {
            cluster
                .kubectl(command)
                .await
                .expect("the object is created");
        }
        // With Kafka's default JVM options, JIT compilation would use a third of the machine for
        // minutes.
        let kafka = Kafka::dedicated(KafkaOptions::default()).await;
        let baseline_kafka = Kafka::dedicated(KafkaOptions::default()).await;
        Self {
            kafka,
            baseline_kafka,
            cluster,
            count: env_number("BENCH_OBJECTS", 10_000),
        }
    }

    async fn objects(&self, namespace: &str) -> Api<ShareGroupDLQ> {
        Api::namespaced(self.cluster.client_as(NAMESPACE, ACCOUNT).await, namespace)
    }

    async fn operator(&self) -> Operator {
        Operator::start_as(
            self.cluster,
            NAMESPACE,
            ACCOUNT,
            &["--resync-seconds", "60"],
        )
        .await
    }

    /// Applies all objects.
    async fn apply(&self, namespace: &str, topic: &Value) {
        let api = &self.objects(namespace).await;
        let servers = &self.kafka.proxied();
        let apply = |name: String| async move {
            let spec =
                json!({"kafka": {"bootstrapServers": servers}, "groupId": name, "topic": topic});
            let object = json!({
                "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": name}, "spec": spec,
            });
            let params = PatchParams::apply("bench").force();
            api.patch(&name, &params, &Patch::Apply(object))
                .await
                .expect("the object is applied");
        };
        stream::iter((0..self.count).map(object_name))
            .for_each_concurrent(CONCURRENT_WRITES, apply)
            .await;
    }

    /// Returns the time from `start` until all objects are Ready at the given generation.
    async fn until_ready(&self, start: Instant, generation: i64) -> Duration {
        let is_ready = |object: &ShareGroupDLQ| {
            let Some(status) = &object.status else {
                return false;
            };
            status.observed_generation == Some(generation)
                && conditions::is_true(&status.conditions, conditions::READY)
        };
        // Use a watch, because polling all objects would dominate the API server's load.
        let from_cache = watcher::Config::default().any_semantic();
        let objects = watcher(self.objects(NAMESPACE).await, from_cache).applied_objects();
        let mut objects = std::pin::pin!(objects);
        let mut waiting: BTreeSet<_> = (0..self.count).map(object_name).collect();
        let all_ready = async {
            while !waiting.is_empty() {
                let object = objects
                    .next()
                    .await
                    .expect("a watch does not end")
                    .expect("a watch");
                if is_ready(&object) {
                    waiting.remove(&object.name_any());
                }
            }
        };
        let result = tokio::time::timeout(TIMEOUT, all_ready).await;
        assert!(result.is_ok(), "not Ready: {waiting:?}");
        start.elapsed()
    }

    /// Times the same writes without an operator: applying the objects, writing their statuses, and
    /// creating `new_topics` topics in as few requests as Kafka allows.
    async fn time_baseline(&self, topic: Value, new_topics: usize) -> Duration {
        let ready = self
            .objects(NAMESPACE)
            .await
            .list(&ListParams::default())
            .await
            .expect("a list")
            .items;
        let api = &self.objects(BASELINE_NAMESPACE).await;
        let write = |ready: ShareGroupDLQ| async move {
            let patch = json!({
                "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": ready.name_any()},
                "status": ready.status,
            });
            let params = PatchParams::apply("bench").force();
            api.patch_status(&ready.name_any(), &params, &Patch::Apply(patch))
                .await
                .expect("the status is written");
        };
        let new_topic = |index| {
            let name = format!("baseline-{index}");
            (
                name.clone(),
                NewTopic {
                    name,
                    partitions: Some(1),
                    replication_factor: Some(1),
                    configs: BTreeMap::new(),
                },
            )
        };
        let start = Instant::now();
        self.apply(BASELINE_NAMESPACE, &topic).await;
        let admin = Admin::connect(&self.baseline_kafka.settings()).with_timeout(TIMEOUT);
        for chunk in (0..new_topics)
            .collect::<Vec<_>>()
            .chunks(MAX_TOPICS_PER_REQUEST)
        {
            let results = admin
                .create_topics(&chunk.iter().copied().map(new_topic).collect())
                .await;
            assert!(results.values().all(Result::is_ok), "{results:?}");
        }
        stream::iter(ready)
            .for_each_concurrent(CONCURRENT_WRITES, write)
            .await;
        start.elapsed()
    }

    /// Times how long Kafka alone takes to apply a config change to the same number of topics.
    async fn alter_topics(&self) -> Duration {
        let admin = Admin::connect(&self.baseline_kafka.settings()).with_timeout(TIMEOUT);
        let start = Instant::now();
        let change = [ConfigChange::set("retention.ms", "3600000")];
        let topics: Vec<_> = (0..self.count)
            .map(|index| format!("baseline-{index}"))
            .collect();
        try_join_all(
            topics
                .iter()
                .map(|topic| admin.alter_topic_config(topic, &change)),
        )
        .await
        .expect("the configs are altered");
        // A broker reports a change before it has applied it, but reports the next change only
        // afterward. A second change therefore marks the end of the first.
        let marker = [ConfigChange::set("retention.ms", "7200000")];
        admin
            .alter_topic_config(&topics[0], &marker)
            .await
            .expect("the config is altered");
        let first_topic = BTreeSet::from([topics[0].clone()]);
        let describe = async || {
            admin
                .topic_configs(&first_topic)
                .await
                .expect("a response")
                .remove(&topics[0])?
                .ok()
        };
        let has_marker = |configs: &Option<Configs>| {
            configs
                .as_ref()
                .is_some_and(|configs| configs.value("retention.ms") == Some("7200000"))
        };
        until_within(TIMEOUT, "the config change", describe, has_marker).await;
        start.elapsed()
    }
}

/// Returns how long to observe the idle operator. The default covers two resyncs.
fn idle_duration() -> Duration {
    Duration::from_secs(env_number("BENCH_REST", 120) as u64)
}

/// Waits until the operator has finished all background work, including writing Events.
async fn until_idle(operator: &Operator) {
    loop {
        let before = operator.cpu_time();
        tokio::time::sleep(Duration::from_secs(2)).await;
        if operator.cpu_time() - before < Duration::from_millis(30) {
            return;
        }
    }
}

fn object_name(index: usize) -> String {
    format!("bench-{index}")
}

/// Stops the operator, so that its resyncs do not slow down the baseline.
async fn stop(operator: Operator) {
    until_idle(&operator).await;
    println!(
        "peak memory of the operator: {} MiB",
        operator.peak_memory() >> 20
    );
    operator.terminate();
    operator.until_exited().await;
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn declaring() {
    let bench = Bench::start().await;
    create_all(&bench).await;
    let operator = bench.operator().await;
    super::until_reconciled(&operator, bench.count).await;
    measure_idle(&bench, &operator).await;
    change_all(&bench, operator).await;
    take_over(&bench).await;
}

async fn create_all(bench: &Bench) {
    let operator = bench.operator().await;
    let declared = json!({"create": "Always"});
    let start = Instant::now();
    bench.apply(NAMESPACE, &declared).await;
    let ready = bench.until_ready(start, 1).await;
    stop(operator).await;
    let label = format!(
        "{} ShareGroupDLQs from apply to Ready vs. the same writes without an operator",
        bench.count
    );
    print_comparison(
        &label,
        ready,
        bench.time_baseline(declared, bench.count).await,
    );
}

async fn measure_idle(bench: &Bench, operator: &Operator) {
    until_idle(operator).await;
    bench.kafka.proxy.take_request_counts();
    let start = Instant::now();
    let cpu = operator.cpu_time();
    tokio::time::sleep(idle_duration()).await;
    let percent = 100.0 * (operator.cpu_time() - cpu).as_secs_f64() / start.elapsed().as_secs_f64();
    let requests = bench.kafka.proxy.take_request_counts();
    let per_minute = 60.0 * requests.values().sum::<usize>() as f64 / start.elapsed().as_secs_f64();
    println!(
        "idle: {percent:.2}% of a core, {per_minute:.0} Kafka requests per minute: {requests:?}"
    );
}

async fn change_all(bench: &Bench, operator: Operator) {
    let start = Instant::now();
    let changed = json!({"create": "Always", "config": {"retention.ms": "3600000"}});
    bench.apply(NAMESPACE, &changed).await;
    let ready = bench.until_ready(start, 2).await;
    println!(
        "Kafka requests for the change: {:?}",
        bench.kafka.proxy.take_request_counts()
    );
    stop(operator).await;
    let objects = bench.time_baseline(changed, 0).await;
    let topics = bench.alter_topics().await;
    println!(
        "baseline writes: {} to the API server, {} to Kafka",
        format_seconds(objects),
        format_seconds(topics)
    );
    let label = format!(
        "changing one config on all {} topics vs. the same writes without an operator",
        bench.count
    );
    print_comparison(&label, ready, objects + topics);
}

async fn take_over(bench: &Bench) {
    let leader = bench.operator().await;
    until_within(TIMEOUT, "the lease", || leader.is_leader(), |leads| *leads).await;
    leader.kill();
    leader.until_exited().await;
    let start = Instant::now();
    let operator = bench.operator().await;
    super::until_reconciled(&operator, bench.count).await;
    println!(
        "after a kill, a new process reconciled all objects in {}",
        format_seconds(start.elapsed())
    );
}
