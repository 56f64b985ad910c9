//! What becomes of topic and group when an object is deleted.

use super::world::{Ask, CONSENT, TOPIC_NAME, World, condition, ready, spare_broker};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, Story, accept, until};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{Patch, PatchParams};
use redrive::api::conditions;
use serde_json::{Value, json};

const LIMIT: &str = "share.delivery.count.limit";

fn to_delete(more: Value) -> Value {
    let mut spec = json!({"topic": {"create": "Always"}, "groupConfig": {LIMIT: "3"}, "deletionPolicy": "Delete"});
    spec.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
    spec
}

impl World {
    async fn delete(&self, name: &str) {
        self.objects().delete(name, &Default::default()).await.expect("it can be deleted");
    }

    async fn until_gone(&self, name: &str) {
        let look = async || self.objects().get_opt(name).await.expect("the API server answers");
        until(&format!("{name} to be gone"), look, Option::is_none).await;
    }

    async fn orphan(&self, name: &str, value: &str) {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {"redrive.dev/orphan": value}}}));
        self.objects().patch(name, &PatchParams::default(), &patch).await.expect("it is annotated");
    }

    async fn until_blocked(&self, name: &str, word: &str) {
        let told = |told: &Option<(String, String)>| {
            told.as_ref().is_some_and(|(reason, message)| reason == "DeletionBlocked" && message.contains(word))
        };
        until(&format!("{name}: DeletionBlocked"), async || ready(&self.get(name).await), told).await;
    }
}

#[tokio::test]
async fn with_delete_the_group_is_reset_and_the_topic_goes() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-delete").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.configure("GROUP", "delete", "share.record.lock.duration.ms", Some("20000")).await;
    world.apply("delete", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("delete", "Ready").await;
    world.delete("delete").await;
    world.until_gone("delete").await;
    let topic = async || clients.topic("dlq.delete").await;
    until("the topic to be gone", topic, Option::is_none).await;
    for (name, value) in [(TOPIC_NAME, ""), (LIMIT, "5"), ("share.record.lock.duration.ms", "20000")] {
        let config = async || clients.config("GROUP", "delete", name).await.unwrap_or_default();
        until(name, config, |is| is == value).await;
    }
    assert_eq!(world.hears("delete", "TopicDeleted").await.len(), 1);
}

#[tokio::test]
async fn with_delete_a_topic_that_is_not_ours_stays_and_one_that_is_gone_is_no_error() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-not-ours").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    clients.create_topic("dlq.here-before", 1, json!({CONSENT: "true"})).await;
    for name in ["here-before", "gone-before"] {
        world.apply(name, &kafka.direct(), to_delete(json!({}))).await;
        world.reaches(name, "Ready").await;
    }
    // A topic that is made again by hand is nobody's of ours.
    world.apply("made-anew", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("made-anew", "Ready").await;
    world.apply("made-anew", &kafka.direct(), to_delete(json!({"topic": {"create": "Never"}}))).await;
    world.reaches("made-anew", "Ready").await;
    clients.ask("deleteTopic", json!({"topic": "dlq.made-anew"})).await;
    world.reaches("made-anew", "TopicMissing").await;
    clients.create_topic("dlq.made-anew", 1, json!({CONSENT: "true"})).await;
    world.apply("gone-before", &kafka.direct(), to_delete(json!({"topic": {"create": "Never"}}))).await;
    world.reaches("gone-before", "Ready").await;
    clients.ask("deleteTopic", json!({"topic": "dlq.gone-before"})).await;
    world.reaches("gone-before", "TopicMissing").await;
    for name in ["here-before", "gone-before", "made-anew"] {
        world.delete(name).await;
        world.until_gone(name).await;
        assert!(world.events(name, "TopicKept").await.is_empty(), "{name}");
    }
    assert!(clients.topic("dlq.here-before").await.is_some() && clients.topic("dlq.made-anew").await.is_some());
}

#[tokio::test]
async fn a_topic_that_another_object_uses_is_kept_until_that_goes_too() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-both").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let topic = json!({"topic": {"create": "Always", "adopt": true, "name": "dlq.both"}});
    for name in ["both-a", "both-b"] {
        world.apply(name, &kafka.direct(), to_delete(topic.clone())).await;
        world.reaches(name, "Ready").await;
    }
    world.delete("both-a").await;
    world.until_gone("both-a").await;
    let kept = world.hears("both-a", "TopicKept").await;
    assert!(
        kept[0].note.as_ref().is_some_and(|note| note.contains("ShareGroupDLQ dlq-both/both-b uses it")),
        "{kept:?}"
    );
    assert!(clients.topic("dlq.both").await.is_some());
    world.reaches("both-b", "Ready").await;
}

#[tokio::test]
async fn the_winner_of_two_leaves_topic_and_group_to_the_other() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-heir").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let of = to_delete(json!({"groupId": "heir"}));
    world.apply("first", &kafka.direct(), of.clone()).await;
    world.reaches("first", "Ready").await;
    let id = clients.topic("dlq.heir").await.map(|topic| topic["id"].clone());
    // Ages are told in seconds: the second one has to be younger.
    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    world.apply("second", &kafka.direct(), of).await;
    world.reaches("second", "ResourceConflict").await;
    world.delete("first").await;
    world.until_gone("first").await;
    world.reaches("second", "Ready").await;
    assert_eq!(clients.topic("dlq.heir").await.map(|topic| topic["id"].clone()), id);
    assert_eq!(clients.config("GROUP", "heir", TOPIC_NAME).await.as_deref(), Some("dlq.heir"));
    // And so it is the heir's to remove.
    world.delete("second").await;
    world.until_gone("second").await;
    until("the topic to be gone", async || clients.topic("dlq.heir").await, Option::is_none).await;
}

#[tokio::test]
async fn while_kafka_is_gone_a_deleted_object_waits_until_it_is_orphaned() {
    let (kafka, world) = (spare_broker().await, World::new("dlq-orphan").await);
    let _operator = world.operator("a").await;
    for name in ["orphan", "waiting"] {
        world.apply(name, &kafka.direct(), to_delete(json!({}))).await;
        world.reaches(name, "Ready").await;
    }
    kafka.kill(0);
    world.delete("orphan").await;
    world.delete("waiting").await;
    world.until_blocked("orphan", "redrive.dev/orphan=true").await;
    world.until_blocked("waiting", "Kafka does not answer").await;
    world.orphan("orphan", "true").await;
    world.until_gone("orphan").await;

    kafka.restart(0).await;
    world.until_gone("waiting").await;
    let clients = kafka.clients();
    assert!(clients.topic("dlq.orphan").await.is_some(), "left as it was");
    until("the other topic to be gone", async || clients.topic("dlq.waiting").await, Option::is_none).await;
}

#[tokio::test]
async fn a_namespace_that_is_deleted_does_not_hang_on_kafka() {
    let kafka = Kafka::start(Options::default()).await;
    // The operator and its lease are elsewhere: nothing new can be made in a namespace that goes.
    let (home, world) = (World::new("dlq-namespace-home").await, World::new("dlq-namespace").await);
    let _operator = Operator::start(&home.namespace, &["--namespaces", &world.namespace]).await;
    world.apply("one", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("one", "Ready").await;
    kafka.kill(0);
    let namespaces = Api::<Namespace>::all(world.client.clone());
    let since = std::time::Instant::now();
    namespaces.delete("dlq-namespace", &Default::default()).await.expect("it can be deleted");
    // Its objects are deleted by the namespace's controller, where one runs.
    if let Err(error) = world.objects().delete("one", &Default::default()).await {
        panic!("it is held, so it can be deleted twice: {error}");
    }
    world.until_blocked("one", "Kafka does not answer").await;
    world.until_gone("one").await;
    assert!(since.elapsed().as_secs() >= 55, "Kafka is waited for first");
}

#[tokio::test]
async fn brokers_that_delete_no_topics_do_not_hold_an_object() {
    let options = Options { properties: "delete.topic.enable=false\n".into(), ..Options::default() };
    let kafka = Kafka::start(options).await;
    let (world, clients) = (World::new("dlq-undeletable").await, kafka.clients());
    let _operator = world.operator("a").await;
    world.apply("undeletable", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("undeletable", "Ready").await;
    world.delete("undeletable").await;
    world.until_gone("undeletable").await;
    let kept = world.hears("undeletable", "TopicKept").await;
    assert!(kept[0].note.as_ref().is_some_and(|note| note.contains("delete.topic.enable is false")), "{kept:?}");
    assert!(clients.topic("dlq.undeletable").await.is_some());
    let config = async || clients.config("GROUP", "undeletable", TOPIC_NAME).await.unwrap_or_default();
    until("the group to be reset", config, String::is_empty).await;
}

#[tokio::test]
async fn a_running_replay_is_waited_for() {
    let story = Story::with_dead_letters("dlq-busy", 12).await;
    story.apply_dlq(json!({"deletionPolicy": "Delete"})).await;
    let held = |dlq: &redrive::api::ShareGroupDLQ| dlq.metadata.finalizers.as_ref().is_some_and(|all| !all.is_empty());
    until("the finalizer", async || story.dlqs().get("dlq-busy").await.expect("it is there"), held).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 1})).await;
    story.until_sent("slow", 1).await;
    story.dlqs().delete("dlq-busy", &Default::default()).await.expect("it can be deleted");
    let told = |dlq: &redrive::api::ShareGroupDLQ| {
        condition(dlq, conditions::DEGRADED)
            .is_some_and(|(_, reason, message)| reason == "DeletionBlocked" && message.contains("DLQReplay slow"))
    };
    until("the wait", async || story.dlqs().get("dlq-busy").await.expect("it is there"), told).await;
    assert!(story.clients.topic("dlq.dlq-busy").await.is_some());
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "AllSettled", "{}", crate::support::message(&status));
    let gone = async || story.dlqs().get_opt("dlq-busy").await.expect("the API server answers");
    until("the end", gone, Option::is_none).await;
    until("the topic to be gone", async || story.clients.topic("dlq.dlq-busy").await, Option::is_none).await;
}

/// Refusals that an object's last write may meet: another wrote in between, or a webhook had no mood for it.
const REFUSALS: [u16; 3] = [409, 422, 500];

#[tokio::test]
async fn a_finalizer_whose_removal_is_refused_is_removed_all_the_same() {
    let (name, cluster) = ("dlq-finalizers", Cluster::shared().await);
    cluster.namespace(name).await;
    let (gate, kafka) = (ApiGate::start(cluster), Kafka::shared().await);
    kafka.clients().create_topic(name, 2, json!({})).await;
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let story = Story::begin_with_operator(kafka, name, 2, operator).await;
    let story = story.and_dead_letters(6, json!({"deletionPolicy": "Delete"})).await;
    let world = World { client: cluster.client().await, namespace: name.into() };
    let refused = REFUSALS.map(|code| gate.refuse_patch("\"finalizers\":[]", code));
    world.delete(name).await;
    world.until_gone(name).await;
    assert!(refused.iter().all(|refused| refused.patch().is_some()), "each was met");
    let topic = async || story.clients.topic(&story.dead_letter_topic()).await;
    until("the topic to be gone", topic, Option::is_none).await;

    // One that is gone by then is as good as let go.
    world.apply("gone", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("gone", "Ready").await;
    let gone = gate.refuse_patch("\"finalizers\":[]", 404);
    world.delete("gone").await;
    until("the answer that it is gone", async || gone.patch().is_some(), |met| *met).await;
    let without = Patch::Merge(json!({"metadata": {"finalizers": null}}));
    // In truth it is there: whoever lets it go, it is not to be told as a failure.
    let _ = world.objects().patch("gone", &PatchParams::default(), &without).await;
    world.until_gone("gone").await;
    let failures = story.operator.log().matches("the finalizers could not be written").count();
    let of_note = REFUSALS.iter().filter(|code| **code != 409).count();
    assert_eq!(failures, of_note, "an object that is gone, or another by now, is no failure: {}", story.operator.log());
}

#[tokio::test]
async fn what_is_deleted_as_soon_as_it_is_made_leaves_nothing_behind() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-hasty").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    let hasty: Vec<_> = (0..15).map(|number| format!("hasty-{number}")).collect();
    for name in &hasty {
        world.apply(name, &kafka.direct(), to_delete(json!({}))).await;
        world.objects().delete(name, &Default::default()).await.expect("it can be deleted");
    }
    world.apply("steady", &kafka.direct(), to_delete(json!({}))).await;
    world.reaches("steady", "Ready").await;
    for name in &hasty {
        let topic = || async { clients.topic(&format!("dlq.{name}")).await };
        until("that it has no topic", topic, Option::is_none).await;
        assert_eq!(clients.config("GROUP", name, TOPIC_NAME).await.unwrap_or_default(), "", "{name}");
    }
}

#[tokio::test]
async fn a_winners_retain_outlives_it() {
    let (kafka, world) = (Kafka::shared().await, World::new("dlq-pruned").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    for (group, takes_over) in [("pruned-at-once", false), ("pruned-in-turn", true)] {
        let (younger, topic) = (&format!("{group}-b"), format!("dlq.{group}"));
        world.apply(group, &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
        let made = world.reaches(group, "Ready").await.metadata.creation_timestamp.expect("its age");
        until("the next second", async || jiff::Timestamp::now().as_second(), |now| *now > made.0.as_second()).await;
        world.apply(younger, &kafka.direct(), to_delete(json!({"groupId": group}))).await;
        world.reaches(younger, "ResourceConflict").await;
        if takes_over {
            world.delete(group).await;
            world.reaches(younger, "Ready").await;
            world.delete(younger).await;
        } else {
            tokio::join!(world.delete(younger), world.delete(group));
        }
        world.until_gone(younger).await;
        let kept = world.hears(younger, "TopicKept").await;
        assert!(kept[0].note.as_ref().is_some_and(|note| note.contains("had them first")), "{kept:?}");
        assert!(clients.topic(&topic).await.is_some());
        assert_eq!(clients.config("GROUP", group, TOPIC_NAME).await, Some(topic));
    }
}

#[tokio::test]
async fn the_orphan_annotation_is_taken_in_any_case_and_another_value_is_told() {
    let (name, kafka, world) = ("orphaned", Kafka::shared().await, World::new("dlq-orphaned").await);
    let _operator = world.operator("a").await;
    world.apply(name, &kafka.direct(), to_delete(json!({"suspend": true}))).await;
    world.reaches(name, "Suspended").await;
    world.delete(name).await;
    world.orphan(name, "please").await;
    world.until_blocked(name, r#"is "please", not true"#).await;
    world.orphan(name, "True").await;
    world.until_gone(name).await;
}
