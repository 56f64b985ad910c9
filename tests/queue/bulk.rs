//! Many objects of one Kafka cluster: what is asked of it does not grow with their number, and idle ones cost nothing.

use super::world::{Ask, CONSENT, TOPIC_NAME, World, ready};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, until};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};

/// Asked by calls for many, one call for each would show.
const OBJECTS: usize = 120;
const NAMESPACE: &str = "bulk";

/// A Secret that has the whole connection, and what of a ShareGroupDLQ names it.
async fn binding(world: &World, name: &str, servers: &str) -> Value {
    let secret = json!({"metadata": {"name": name}, "stringData": {"type": "kafka", "bootstrapServers": servers}});
    let secret: Secret = serde_json::from_value(secret).expect("a Secret");
    let api = Api::namespaced(world.client.clone(), &world.namespace);
    api.create(&Default::default(), &secret).await.expect("the Secret is taken");
    json!({"kafka": {"bootstrapServers": null, "bindingSecret": {"name": name}}, "topic": {"create": "Always"}})
}

/// The objects that are not Ready.
async fn unready(world: &World) -> Vec<String> {
    let objects = world.objects().list(&ListParams::default()).await.expect("a list").items;
    let told = objects.iter().map(|object| (object.metadata.name.clone(), ready(object)));
    told.filter(|(_, ready)| ready.as_ref().is_none_or(|(reason, _)| reason != "Ready"))
        .map(|unready| format!("{unready:?}"))
        .collect()
}

#[tokio::test]
async fn many_objects_are_asked_about_together_and_idle_ones_write_nothing() {
    let world = World::new(NAMESPACE).await;
    let kafka = Kafka::own(Options::default()).await;
    let gate = ApiGate::start(Cluster::shared().await);
    let operator = Operator::start_behind(&gate, NAMESPACE, &["--lease-seconds", "60"]).await;
    let names: Vec<String> = (0..OBJECTS).map(|number| format!("bulk-{number}")).collect();
    let of_binding = binding(&world, "ours", &kafka.proxied()).await;
    join_all(names.iter().map(|name| world.apply(name, "", of_binding.clone()))).await;
    until("all Ready", || unready(&world), Vec::is_empty).await;
    for name in [&names[0], &names[OBJECTS - 1]] {
        let topic = format!("dlq.{name}");
        let clients = kafka.clients();
        assert_eq!(clients.config("GROUP", name, TOPIC_NAME).await.as_deref(), Some(topic.as_str()));
        assert_eq!(clients.config("TOPIC", &topic, CONSENT).await.as_deref(), Some("true"));
    }

    // Until what was changed a moment ago is not looked at again any sooner.
    looked_at(&operator, 4).await;
    // The Events of what was made are written one by one, behind the statuses.
    let writes_events = async || {
        looked_at(&operator, 1).await;
        gate.requests().iter().any(|request| request.contains("/events"))
    };
    until("the last Event", writes_events, |writes| !writes).await;
    kafka.proxy.requests();
    looked_at(&operator, 3).await;
    let asked = kafka.proxy.requests();
    let all: usize = asked.values().sum();
    assert!(all <= 5 * 40, "for three to five looks at {OBJECTS} objects, by Kafka's number of the call: {asked:?}");
    let requests = gate.requests();
    let usual = |request: &&String| ["/leases/", "watch=true", "/secrets/"].iter().any(|part| request.contains(part));
    let others: Vec<_> = requests.iter().filter(|request| !usual(request)).collect();
    assert_eq!(others, Vec::<&String>::new(), "idle objects cost the API server nothing");
    let secrets = requests.iter().filter(|request| request.contains("/secrets/")).count();
    assert!((1..=10).contains(&secrets), "the Secret of all is read once for all, not {secrets} times");
    a_hiccup_of_the_api_server_unsettles_nobody(&world, &gate, &operator, &kafka.proxied()).await;
}

async fn a_hiccup_of_the_api_server_unsettles_nobody(
    world: &World,
    gate: &ApiGate,
    operator: &Operator,
    servers: &str,
) {
    gate.keep_back(Some(("/secrets/", 429)));
    looked_at(operator, 2).await;
    assert_eq!(unready(world).await, Vec::<String>::new());
    assert!(operator.log().contains("going on with what was read before"), "{}", operator.log());
    let of_binding = binding(world, "new", servers).await;
    world.apply("bulk-new", "", of_binding).await;
    let told = world.reaches("bulk-new", "ApiServerUnavailable").await;
    assert!(ready(&told).is_some_and(|(_, message)| message.contains("Secret new")), "{told:?}");
    gate.keep_back(None);
    world.reaches("bulk-new", "Ready").await;
}

/// Returns when all objects were looked at that often.
async fn looked_at(operator: &Operator, times: usize) {
    let before = looks(operator).await;
    until("some looks at all of them", || looks(operator), |now| *now >= before + times * OBJECTS).await;
}

/// Reconciles that found nothing to do.
pub async fn looks(operator: &Operator) -> usize {
    let page = operator.get("/metrics").await.expect("its figures");
    let lines = page.lines().filter(|line| line.starts_with("redrive_reconciles_total"));
    let unchanged = lines.filter(|line| line.contains("sharegroupdlq") && line.contains("Unchanged"));
    unchanged.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum()
}
