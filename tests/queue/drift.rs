//! Drift is corrected, conflicts go to the older object, and an idle object causes no writes.

use super::bulk::idle_reconciles;
use super::world::{DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, ready};
use crate::support::{Kafka, Operator, until};
use kube::ResourceExt;
use serde_json::json;
use std::time::Duration;

async fn wait_for_reconciles(operator: &Operator, count: usize) {
    let before = idle_reconciles(operator).await;
    until(
        "more reconciles",
        || idle_reconciles(operator),
        |now| *now >= before + count,
    )
    .await;
}

#[tokio::test]
async fn drift_is_corrected_and_reported_once() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-drift").await;
    let operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "drift",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("drift", "Ready").await;

    clients.configure("GROUP", "drift", TOPIC_NAME, None).await;
    let topic_name = || clients.config("GROUP", "drift", TOPIC_NAME);
    until("the group's config", topic_name, |name| {
        name.as_deref() == Some("dlq.drift")
    })
    .await;
    // Redrive created the topic, so it also corrects the topic's config.
    clients
        .configure("TOPIC", "dlq.drift", DLQ_ENABLED, Some("false"))
        .await;
    let enabled = || clients.config("TOPIC", "dlq.drift", DLQ_ENABLED);
    until("the topic to be DLQ-enabled again", enabled, |value| {
        value.as_deref() == Some("true")
    })
    .await;
    world.reaches("drift", "Ready").await;

    // Later reconciles do not repeat the two Events.
    wait_for_reconciles(&operator, 3).await;
    let events = world.wait_for_events("drift", "DriftCorrected").await;
    assert_eq!(
        events
            .iter()
            .map(|event| event.series.is_some())
            .collect::<Vec<_>>(),
        [false, false],
        "{events:#?}"
    );
}

#[tokio::test]
async fn repeatedly_reverted_config_is_not_ready() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-flapping").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "flapping",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("flapping", "Ready").await;
    let revert = async || {
        clients
            .configure("GROUP", "flapping", TOPIC_NAME, None)
            .await;
        let topic_name = || clients.config("GROUP", "flapping", TOPIC_NAME);
        until("the restored config", topic_name, |name| {
            name.as_deref() == Some("dlq.flapping")
        })
        .await;
    };
    let revert_and_check = async || {
        revert().await;
        world.events("flapping", "ConfigReverted").await
    };
    until("the Event", revert_and_check, |events| !events.is_empty()).await;
    revert().await;
    let object = world.reaches("flapping", "ConfigReverted").await;
    assert!(ready(&object).is_some_and(|ready| ready.message.contains(TOPIC_NAME)));
}

#[tokio::test]
async fn idle_object_is_not_written() {
    // On the shared broker, other tests' groups would change the status.
    let kafka = super::spare_broker().await;
    let world = World::new("dlq-rest").await;
    let operator = world.operator("a").await;
    world
        .apply(
            "ready",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.apply("unready", &kafka.direct(), json!({})).await;
    world.reaches("ready", "Ready").await;
    world.reaches("unready", "CreationNotAllowed").await;
    // The ledger is created with the first topic, and its ID then appears in every object's status.
    let ledger_id = async |name| world.get(name).await.status?.broker?.ledger_topic_id;
    until(
        "the ledger ID",
        async || (ledger_id("ready").await, ledger_id("unready").await),
        |(a, b)| a.is_some() && b.is_some(),
    )
    .await;
    let versions = async || {
        (
            world.get("ready").await.resource_version(),
            world.get("unready").await.resource_version(),
        )
    };
    let before = versions().await;
    wait_for_reconciles(&operator, 6).await;
    assert_eq!(versions().await, before);
}

#[tokio::test]
async fn older_object_wins_conflict_until_deleted() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-conflicting").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec = json!({"groupId": "conflicting", "topic": {"create": "Always"}});
    world.apply("first", &kafka.direct(), spec.clone()).await;
    world.reaches("first", "Ready").await;
    let topic = clients
        .topic("dlq.conflicting")
        .await
        .map(|topic| topic["id"].clone());

    // Creation timestamps have one-second resolution, and the second object must be younger.
    tokio::time::sleep(Duration::from_millis(1100)).await;
    // The conflict is detected even through a different address of the same cluster.
    world
        .apply(
            "second",
            &kafka.direct().replace("127.0.0.1", "localhost"),
            spec,
        )
        .await;
    let second = world.reaches("second", "ResourceConflict").await;
    assert!(
        ready(&second)
            .is_some_and(|ready| ready.message.starts_with("dlq-conflicting/first is older"))
    );

    world
        .objects()
        .delete("first", &Default::default())
        .await
        .expect("the delete succeeds");
    world.reaches("second", "Ready").await;
    assert_eq!(
        clients
            .topic("dlq.conflicting")
            .await
            .map(|topic| topic["id"].clone()),
        topic
    );
    assert_eq!(
        clients
            .config("GROUP", "conflicting", TOPIC_NAME)
            .await
            .as_deref(),
        Some("dlq.conflicting")
    );
}

#[tokio::test]
async fn simultaneous_topic_and_group_drift_is_corrected() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-together").await;
    let operator = world.operator("a").await;
    let clients = kafka.clients();
    let topic = json!({"create": "Always", "config": {"retention.ms": "3600000"}});
    world
        .apply("together", &kafka.direct(), json!({"topic": topic}))
        .await;
    world.reaches("together", "Ready").await;
    // Wait until the brokers reliably return the configs that Redrive set.
    wait_for_reconciles(&operator, 3).await;
    clients
        .configure("TOPIC", "dlq.together", "retention.ms", Some("7200000"))
        .await;
    clients
        .configure("GROUP", "together", TOPIC_NAME, Some("dlq.elsewhere"))
        .await;
    for phrase in [
        "dlq.together was changed outside Redrive",
        "together was changed outside Redrive",
    ] {
        let reported = || async {
            let events = world.events("together", "DriftCorrected").await;
            events.iter().any(|event| {
                event
                    .note
                    .as_ref()
                    .is_some_and(|note| note.starts_with(phrase))
            })
        };
        until(phrase, reported, |reported| *reported).await;
    }
    assert_eq!(
        clients
            .config("TOPIC", "dlq.together", "retention.ms")
            .await
            .as_deref(),
        Some("3600000")
    );
    assert_eq!(
        clients
            .config("GROUP", "together", TOPIC_NAME)
            .await
            .as_deref(),
        Some("dlq.together")
    );
}
