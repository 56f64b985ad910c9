//! What the brokers allow, and what becomes of the objects while they are away.

use super::world::{Ask, World, condition, ready, spare_broker};
use crate::support::{Kafka, Operator, Options, Story, reject, until};
use redrive::api::{ShareGroupDLQ, conditions};
use redrive::kafka::admin::Admin;
use serde_json::json;

#[tokio::test]
async fn below_share_version_2_nothing_is_begun_and_after_the_upgrade_it_is() {
    let kafka = Kafka::start(Options { share_version: 1, ..Options::default() }).await;
    let (world, clients) = (World::new("dlq-version").await, kafka.clients());
    let _operator = world.operator("a").await;
    world.apply("version", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    let object = world.reaches("version", "ShareVersionTooLow").await;
    assert!(ready(&object).is_some_and(|(_, message)| message.contains("upgrade --feature share.version=2")));
    assert_eq!(clients.topic("dlq.version").await, None);

    clients.ask("updateFeature", json!({"feature": "share.version", "level": 2})).await;
    let object = world.reaches("version", "Ready").await;
    assert!(condition(&object, conditions::SUPPORTED).is_some_and(|(status, ..)| status == "True"));
}

#[tokio::test]
async fn the_brokers_prefix_and_auto_creation_are_followed() {
    const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
    const AUTO_CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
    let (kafka, world) = (spare_broker().await, World::new("dlq-prefix").await);
    let (_operator, clients) = (world.operator("a").await, kafka.clients());
    world.apply("letters", &kafka.direct(), json!({"topic": {"name": "dead.letters"}})).await;
    let object = world.reaches("letters", "PrefixMismatch").await;
    assert!(ready(&object).is_some_and(|(_, message)| message.contains(r#"does not begin with "dlq.""#)));

    clients.configure("BROKER", "", PREFIX, Some("dead.")).await;
    world.reaches("letters", "CreationNotAllowed").await;
    clients.configure("BROKER", "", AUTO_CREATE, Some("true")).await;
    world.reaches("letters", "Ready").await;
    // An absent name is made of the brokers' prefix.
    world.apply("named", &kafka.direct(), json!({})).await;
    let object = world.reaches("named", "Ready").await;
    assert_eq!(object.status.and_then(|status| status.topic).map(|topic| topic.name), Some("dead.named".into()));

    clients.configure("BROKER", "", AUTO_CREATE, None).await;
    clients.configure("BROKER", "", PREFIX, None).await;
    world.reaches("letters", "PrefixMismatch").await;
}

#[tokio::test]
async fn where_brokers_ask_for_no_prefix_the_operator_does() {
    const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
    let (kafka, world) = (spare_broker().await, World::new("dlq-required").await);
    let _operator = Operator::start(&world.namespace, &["--required-prefix", "ours."]).await;
    kafka.clients().configure("BROKER", "", PREFIX, Some("")).await;
    world.apply("named", &kafka.direct(), json!({"topic": {"create": "Always", "name": "letters"}})).await;
    // The broker may not have taken up its setting when it is looked at first.
    let told =
        |object: &ShareGroupDLQ| ready(object).is_some_and(|(_, message)| message.contains("--required-prefix asks"));
    until("the operator's own prefix", || world.get("named"), told).await;
    world.apply("unnamed", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    let object = world.reaches("unnamed", "Ready").await;
    assert_eq!(object.status.and_then(|status| status.topic).map(|topic| topic.name), Some("ours.unnamed".into()));
    kafka.clients().configure("BROKER", "", PREFIX, None).await;
}

#[tokio::test]
async fn kafka_away_is_told_in_one_series_and_recovers_by_itself() {
    let (kafka, world) = (spare_broker().await, World::new("dlq-away").await);
    let _operator = world.operator("a").await;
    world.apply("away", &kafka.direct(), json!({"topic": {"create": "Always"}})).await;
    let before = world.reaches("away", "Ready").await;

    kafka.kill(0);
    let object = world.reaches("away", "KafkaUnreachable").await;
    assert!(condition(&object, conditions::RECONCILING).is_some_and(|(status, ..)| status == "True"));
    assert!(condition(&object, conditions::TOPIC_READY).is_some_and(|(status, ..)| status == "Unknown"));
    let topic = |object: &ShareGroupDLQ| object.status.clone().and_then(|status| status.topic);
    assert_eq!(topic(&object), topic(&before), "what was known stays told");
    // With Retain an object goes at once, Kafka or not.
    world.apply("gone", &kafka.direct(), json!({})).await;
    world.reaches("gone", "KafkaUnreachable").await;
    world.objects().delete("gone", &Default::default()).await.expect("it can be deleted");
    assert!(world.objects().get_opt("gone").await.expect("the API server answers").is_none());

    kafka.restart(0).await;
    world.reaches("away", "Ready").await;
    assert_eq!(world.hears("away", "KafkaUnreachable").await.len(), 1);
}

#[tokio::test]
async fn a_topic_that_a_broker_makes_anew_is_taken_over_and_mended() {
    let (name, topic) = ("dlq-remade", "dlq.dlq-remade");
    let properties = "errors.deadletterqueue.auto.create.topics.enable=true\n".into();
    let kafka = Kafka::own(Options { properties, ..Options::default() }).await;
    let (story, admin) = (Story::begin_on(kafka, name).await, Admin::connect(&kafka.settings()));
    story.apply_dlq(json!({"topic": {"partitions": 3, "config": {"retention.ms": -1}}})).await;
    story.until_dlq("Ready", "True").await;
    // So that the broker is first.
    story.operator.terminate();
    story.operator.ended().await;
    story.clients.ask("deleteTopic", json!({"topic": topic})).await;
    let partitions = async || story.clients.topic(topic).await.and_then(|topic| topic["partitions"].as_u64());
    until("the topic to be gone", partitions, Option::is_none).await;
    assert_eq!(redrive::queue::loss::dead_letter_losses(&admin, name).await.expect("an answer"), []);
    story.clients.produce(name, 2, 2).await;
    story.start_consumer(reject()).await;
    until("the broker's topic", partitions, |count| *count == Some(1)).await;

    let _operator = Operator::start(name, &[]).await;
    until("its partitions", partitions, |count| *count == Some(3)).await;
    until("its retention", || story.clients.config("TOPIC", topic, "retention.ms"), |is| is.as_deref() == Some("-1"))
        .await;
    until("the dead letters", || story.dead_letters(), |letters| letters.len() == 2).await;
}
