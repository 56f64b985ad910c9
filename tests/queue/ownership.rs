//! Whose a topic is outlives the object that it was made for: the next one of the group changes it and removes it.

use super::world::{Ask, CONSENT, TOPIC_NAME, World, condition};
use crate::support::{Kafka, Operator, until};
use redrive::api::{TopicOrigin, conditions};
use redrive::kafka::admin::Admin;
use redrive::ledger::{Done, Ledger};
use serde_json::{Value, json};

fn to_delete(more: Value) -> Value {
    json!({"topic": more, "deletionPolicy": "Delete"})
}

impl World {
    async fn remove(&self, name: &str) {
        self.objects().delete(name, &Default::default()).await.expect("it can be deleted");
        let look = async || self.objects().get_opt(name).await.expect("the API server answers");
        until(&format!("{name} to be gone"), look, Option::is_none).await;
    }
}

#[tokio::test]
async fn an_object_made_anew_has_the_topic_of_the_one_before() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-again").await);
    let (operator, clients) = (world.operator("a").await, kafka.clients());
    world.apply("again", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    world.reaches("again", "Ready").await;
    world.remove("again").await;
    // Another process: nothing of it is in a memory.
    operator.terminate();
    operator.ended().await;
    let _operator = world.operator("b").await;
    clients.configure("TOPIC", "dlq.again", CONSENT, Some("false")).await;
    world.apply("again", &kafka.direct(), to_delete(json!({"config": {"retention.ms": "3600000"}}))).await;
    let object = world.reaches("again", "Ready").await;
    let told = object.status.and_then(|status| status.topic).expect("it is told");
    assert_eq!(told.origin, Some(TopicOrigin::Created));
    assert_eq!(clients.config("TOPIC", "dlq.again", CONSENT).await.as_deref(), Some("true"));
    world.remove("again").await;
    until("the topic to be gone", async || clients.topic("dlq.again").await, Option::is_none).await;
}

#[tokio::test]
async fn the_ledger_is_told_of_a_topic_once_and_outside_of_transactions() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-owned").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("dlq.owned-by-others", 1, json!({CONSENT: "true"})).await;
    for name in ["owned", "owned-by-others"] {
        world.apply(name, &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
        world.reaches(name, "Ready").await;
    }
    world.apply("owned", &kafka.direct(), json!({"topic": {"create": "Always", "partitions": 4}})).await;
    world.reaches("owned", "Ready").await;
    let (settings, mut done) = (kafka.settings(), Done::default());
    let admin = Admin::connect(&settings);
    let ledger = Ledger::find(&admin, &Operator::ledger("dlq-owned")).await.expect("an answer").expect("a ledger");
    assert_eq!(done.catch_up(&ledger, &admin, &settings).await.expect("it is read"), 1);
    let id = admin.topic("dlq.owned").await.expect("an answer").found().expect("the topic").id;
    assert_eq!(done.owned(id).map(|owned| (owned.topic.as_str(), owned.adopted)), Some(("dlq.owned", false)));
}

#[tokio::test]
async fn a_topic_that_a_group_is_set_to_use_is_kept_though_nobody_has_joined_it() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-unjoined").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    world.apply("unjoined", &kafka.direct(), to_delete(json!({"create": "Always"}))).await;
    world.reaches("unjoined", "Ready").await;
    clients.configure("GROUP", "unjoined-other", TOPIC_NAME, Some("dlq.unjoined")).await;
    world.remove("unjoined").await;
    let kept = world.hears("unjoined", "TopicKept").await;
    assert!(kept[0].note.as_ref().is_some_and(|note| note.contains("group unjoined-other sends")), "{kept:?}");
    assert!(clients.topic("dlq.unjoined").await.is_some());
    clients.configure("GROUP", "unjoined-other", TOPIC_NAME, None).await;
}

#[tokio::test]
async fn what_leaves_the_group_config_goes_back_to_its_default() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-leaving").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let (limit, lock) = ("share.delivery.count.limit", "share.record.lock.duration.ms");
    clients.configure("GROUP", "left", lock, Some("20000")).await;
    let of = |configs: Value| json!({"topic": {"create": "Always"}, "groupConfig": configs});
    world.apply("left", &kafka.direct(), of(json!({limit: "3", "share.isolation.level": "read_committed"}))).await;
    let object = world.reaches("left", "Ready").await;
    let told = object.status.map(|status| status.group_configs).unwrap_or_default();
    assert_eq!(told, [limit, "share.isolation.level"]);
    world.apply("left", &kafka.direct(), of(json!({"share.isolation.level": "read_committed"}))).await;
    for (name, value) in [(limit, "5"), ("share.isolation.level", "read_committed"), (lock, "20000")] {
        let config = async || clients.config("GROUP", "left", name).await.unwrap_or_default();
        until(name, config, |is| is == value).await;
    }
    let object = world.reaches("left", "Ready").await;
    assert!(condition(&object, conditions::GROUP_CONFIGURED).is_some_and(|(_, reason, _)| reason == "Enforced"));
    assert!(world.events("left", "DriftCorrected").await.is_empty());
}

/// Its status comes later, and a process may be killed before that.
#[tokio::test]
async fn a_new_topic_is_known_to_the_ledger_before_anything_else_is_done() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-known").await);
    let operator = world.operator("a").await;
    world.apply("known", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    world.reaches("known", "Ready").await;
    let log = operator.log();
    let at = |what: &str| log.find(what).unwrap_or_else(|| panic!("{what} is not in the log: {log}"));
    assert!(at("the ledger knows the topic as Redrive's") < at("set on group known"), "{log}");
}
