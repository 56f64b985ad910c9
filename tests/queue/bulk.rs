//! With many objects on one Kafka cluster, requests are batched and idle objects cause no writes.

use super::world::{DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, ready};
use crate::support::{ApiGate, Cluster, Kafka, KafkaOptions, Operator, until};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kafka_protocol::messages::ApiKey;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};

/// Enough objects that one request per object would stand out from batched requests.
const OBJECTS: usize = 120;
const NAMESPACE: &str = "bulk";

/// Creates a binding Secret, and returns a spec that refers to it.
async fn binding(world: &World, name: &str, servers: &str) -> Value {
    let secret = json!({"metadata": {"name": name}, "stringData": {"type": "kafka", "bootstrapServers": servers}});
    let secret: Secret = serde_json::from_value(secret).expect("a Secret");
    let api = Api::namespaced(world.client.clone(), &world.namespace);
    api.create(&Default::default(), &secret)
        .await
        .expect("the Secret is accepted");
    json!({"kafka": {"bootstrapServers": null, "bindingSecret": {"name": name}}, "topic": {"create": "Always"}})
}

/// Lists the objects that are not Ready.
async fn unready(world: &World) -> Vec<String> {
    let objects = world
        .objects()
        .list(&ListParams::default())
        .await
        .expect("a list")
        .items;
    let mut unready = Vec::new();
    for object in &objects {
        let ready = ready(object);
        if ready.as_ref().is_none_or(|ready| ready.reason != "Ready") {
            unready.push(format!("{:?}: {ready:?}", object.metadata.name));
        }
    }
    unready
}

#[tokio::test]
async fn requests_are_batched_and_idle_objects_write_nothing() {
    let world = World::new(NAMESPACE).await;
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let gate = ApiGate::start(Cluster::shared().await);
    let operator = Operator::start_behind(&gate, NAMESPACE, &["--lease-seconds", "60"]).await;
    let names: Vec<String> = (0..OBJECTS)
        .map(|number| format!("bulk-{number}"))
        .collect();
    let spec = binding(&world, "ours", &kafka.proxied()).await;
    join_all(names.iter().map(|name| world.apply(name, "", spec.clone()))).await;
    until("all Ready", || unready(&world), Vec::is_empty).await;
    for name in [&names[0], &names[OBJECTS - 1]] {
        let topic = format!("dlq.{name}");
        let clients = kafka.clients();
        assert_eq!(
            clients.config("GROUP", name, TOPIC_NAME).await.as_deref(),
            Some(topic.as_str())
        );
        assert_eq!(
            clients
                .config("TOPIC", &topic, DLQ_ENABLED)
                .await
                .as_deref(),
            Some("true")
        );
    }

    // Wait out the faster requeue that follows a change.
    wait_for_resyncs(&operator, 4).await;
    // Creation Events are written one at a time, after the statuses.
    let writes_events = async || {
        wait_for_resyncs(&operator, 1).await;
        gate.take_requests()
            .iter()
            .any(|request| request.contains("/events"))
    };
    until("the last Event", writes_events, |writes| !writes).await;
    kafka.proxy.take_request_counts();
    wait_for_resyncs(&operator, 3).await;
    let kafka_requests = kafka.proxy.take_request_counts();
    let probes = kafka_requests
        .get(&(ApiKey::AddPartitionsToTxn as i16))
        .copied()
        .unwrap_or(0);
    assert!(
        probes <= 5,
        "the objects should share the check of transactions, but it ran {probes} times"
    );
    let total: usize = kafka_requests.values().sum();
    assert!(
        total <= 5 * 40,
        "requests by API key, for three to five reconciles of {OBJECTS} objects: \
         {kafka_requests:?}"
    );
    let requests = gate.take_requests();
    let is_expected = |request: &&String| {
        ["/leases/", "watch=true", "/secrets/"]
            .iter()
            .any(|part| request.contains(part))
    };
    let unexpected: Vec<_> = requests
        .iter()
        .filter(|request| !is_expected(request))
        .collect();
    assert_eq!(
        unexpected,
        Vec::<&String>::new(),
        "idle objects cost the API server nothing"
    );
    let secrets = requests
        .iter()
        .filter(|request| request.contains("/secrets/"))
        .count();
    assert!(
        (1..=10).contains(&secrets),
        "the shared Secret should be cached, but was read {secrets} times"
    );
    assert_cached_secret_survives_api_errors(&world, &gate, &operator, &kafka.proxied()).await;
}

async fn assert_cached_secret_survives_api_errors(
    world: &World,
    gate: &ApiGate,
    operator: &Operator,
    servers: &str,
) {
    gate.fail_reads(Some(("/secrets/", 429)));
    wait_for_resyncs(operator, 2).await;
    assert_eq!(unready(world).await, Vec::<String>::new());
    assert!(
        operator
            .log()
            .contains("using the previous connection settings"),
        "{}",
        operator.log()
    );
    let spec = binding(world, "new", servers).await;
    world.apply("bulk-new", "", spec).await;
    let object = world.reaches("bulk-new", "ApiServerUnavailable").await;
    assert!(
        ready(&object).is_some_and(|ready| ready.message.contains("Secret new")),
        "{object:?}"
    );
    gate.fail_reads(None);
    world.reaches("bulk-new", "Ready").await;

    // A proxy's 404 does not mean that the Secret is missing.
    gate.drop_route(Some("/secrets/"));
    let spec = binding(world, "unrouted", servers).await;
    world.apply("bulk-unrouted", "", spec).await;
    world.reaches("bulk-unrouted", "ApiServerUnavailable").await;
    gate.drop_route(None);
    world.reaches("bulk-unrouted", "Ready").await;
}

/// Waits until every object has been reconciled about `times` more times.
async fn wait_for_resyncs(operator: &Operator, times: usize) {
    let before = idle_reconciles(operator).await;
    until(
        "more reconciles",
        || idle_reconciles(operator),
        |count| *count >= before + times * OBJECTS,
    )
    .await;
}

/// Counts the reconciles that changed nothing.
pub async fn idle_reconciles(operator: &Operator) -> usize {
    let page = operator.get("/metrics").await.expect("the metrics page");
    let lines = page
        .lines()
        .filter(|line| line.starts_with("redrive_reconciles_total"));
    let unchanged =
        lines.filter(|line| line.contains("sharegroupdlq") && line.contains("Unchanged"));
    unchanged
        .filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok())
        .sum()
}
