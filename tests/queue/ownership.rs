//! Topic ownership outlives the ShareGroupDLQ: the group's next object may change and delete the
//! topic.

use super::world::{DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, condition};
use crate::support::{Kafka, Operator, until};
use redrive::api::{TopicOrigin, conditions};
use redrive::kafka::admin::Admin;
use redrive::ledger::{Follower, Ledger};
use serde_json::{Value, json};

fn with_delete_policy(topic: Value) -> Value {
    json!({"topic": topic, "deletionPolicy": "Delete"})
}

impl World {
    async fn delete_and_wait(&self, name: &str) {
        self.delete(name).await;
        self.until_gone(name).await;
    }
}

#[tokio::test]
async fn recreated_object_still_owns_topic() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-again").await;
    let operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "again",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("again", "Ready").await;
    world.delete_and_wait("again").await;
    // Restart the operator, so that ownership cannot come from memory.
    operator.terminate();
    operator.until_exited().await;
    let _operator = world.operator("b").await;
    clients
        .configure("TOPIC", "dlq.again", DLQ_ENABLED, Some("false"))
        .await;
    world
        .apply(
            "again",
            &kafka.direct(),
            with_delete_policy(json!({"config": {"retention.ms": "3600000"}})),
        )
        .await;
    let object = world.reaches("again", "Ready").await;
    let topic = object
        .status
        .and_then(|status| status.topic)
        .expect("it is in the status");
    assert_eq!(topic.origin, Some(TopicOrigin::Created));
    assert_eq!(
        clients
            .config("TOPIC", "dlq.again", DLQ_ENABLED)
            .await
            .as_deref(),
        Some("true")
    );
    world.delete_and_wait("again").await;
    until(
        "the topic to be gone",
        async || clients.topic("dlq.again").await,
        Option::is_none,
    )
    .await;
}

#[tokio::test]
async fn ledger_records_only_owned_topics_and_only_once() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-owned").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients
        .create_topic("dlq.owned-by-others", 1, json!({DLQ_ENABLED: "true"}))
        .await;
    for name in ["owned", "owned-by-others"] {
        world
            .apply(
                name,
                &kafka.direct(),
                json!({"topic": {"create": "Always"}}),
            )
            .await;
        world.reaches(name, "Ready").await;
    }
    world
        .apply(
            "owned",
            &kafka.direct(),
            json!({"topic": {"create": "Always", "partitions": 4}}),
        )
        .await;
    world.reaches("owned", "Ready").await;
    let settings = kafka.settings();
    let admin = Admin::connect(&settings);
    let ledger = Ledger::find(&admin, &Operator::ledger("dlq-owned"))
        .await
        .expect("a response")
        .expect("a ledger");
    let snapshot = Follower::new(&settings, &admin)
        .read(&ledger)
        .await
        .expect("the ledger is read");
    let id = admin
        .topic("dlq.owned")
        .await
        .expect("a response")
        .found()
        .expect("the topic")
        .id;
    assert_eq!(
        snapshot
            .summary()
            .owned(id)
            .map(|owned| (owned.topic.as_str(), owned.adopted)),
        Some(("dlq.owned", false))
    );
    assert_eq!(
        kafka
            .clients()
            .read(&ledger.topic, "read_committed")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn topic_configured_for_an_empty_group_is_kept() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-unjoined").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "unjoined",
            &kafka.direct(),
            with_delete_policy(json!({"create": "Always"})),
        )
        .await;
    world.reaches("unjoined", "Ready").await;
    clients
        .configure("GROUP", "unjoined-other", TOPIC_NAME, Some("dlq.unjoined"))
        .await;
    world.delete_and_wait("unjoined").await;
    let kept = world.wait_for_events("unjoined", "TopicKept").await;
    assert!(
        kept[0]
            .note
            .as_ref()
            .is_some_and(|note| note.contains("group unjoined-other sends")),
        "{kept:?}"
    );
    assert!(clients.topic("dlq.unjoined").await.is_some());
    clients
        .configure("GROUP", "unjoined-other", TOPIC_NAME, None)
        .await;
}

#[tokio::test]
async fn group_config_removed_from_spec_is_reset() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-leaving").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let limit = "share.delivery.count.limit";
    let lock = "share.record.lock.duration.ms";
    clients
        .configure("GROUP", "left", lock, Some("20000"))
        .await;
    let spec = |configs: Value| json!({"topic": {"create": "Always"}, "groupConfig": configs});
    world
        .apply(
            "left",
            &kafka.direct(),
            spec(json!({limit: "3", "share.isolation.level": "read_committed"})),
        )
        .await;
    let object = world.reaches("left", "Ready").await;
    let managed = object
        .status
        .map(|status| status.group_configs)
        .unwrap_or_default();
    assert_eq!(managed, [limit, "share.isolation.level"]);
    world
        .apply(
            "left",
            &kafka.direct(),
            spec(json!({"share.isolation.level": "read_committed"})),
        )
        .await;
    for (name, value) in [
        (limit, "5"),
        ("share.isolation.level", "read_committed"),
        (lock, "20000"),
    ] {
        let config = async || {
            clients
                .config("GROUP", "left", name)
                .await
                .unwrap_or_default()
        };
        until(name, config, |actual| actual == value).await;
    }
    let object = world.reaches("left", "Ready").await;
    assert!(
        condition(&object, conditions::GROUP_CONFIGURED)
            .is_some_and(|found| found.reason == "Enforced")
    );
    assert!(world.events("left", "DriftCorrected").await.is_empty());
}

/// The status is written later, and the operator may be killed before that.
#[tokio::test]
async fn ownership_is_recorded_before_group_is_configured() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-known").await;
    let operator = world.operator("a").await;
    world
        .apply(
            "known",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches("known", "Ready").await;
    let log = operator.log();
    let position = |what: &str| {
        log.find(what)
            .unwrap_or_else(|| panic!("{what} is not in the log: {log}"))
    };
    assert!(
        position("recorded topic ownership in the ledger") < position("set on group known"),
        "{log}"
    );
}
