//! Creating a dead-letter topic, and the problems that keep it from accepting dead letters. Each
//! problem is reported, and clears once its cause is gone.

use super::world::{ConditionReport, DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, condition, ready};
use crate::support::proxy::{CREATE_TOPICS, Gate, Side};
use crate::support::{Kafka, accept, reject, until};
use redrive::api::{ShareGroupDLQ, TopicOrigin, conditions};
use serde_json::{Value, json};

fn partitions(topic: Option<Value>) -> Option<u64> {
    topic.and_then(|topic| topic["partitions"].as_u64())
}

#[tokio::test]
async fn topic_is_created_and_group_configured() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-create").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec = json!({
        "topic": {"create": "Always", "partitions": 3, "config": {"retention.ms": "3600000", "min.cleanable.dirty.ratio": "0.50"}},
        "copyRecords": true, "groupConfig": {"share.delivery.count.limit": "3"},
    });
    world.apply("create", &kafka.direct(), spec).await;
    let object = world.reaches("create", "Ready").await;

    let status = object
        .status
        .as_ref()
        .and_then(|status| status.topic.clone())
        .expect("it is in the status");
    assert_eq!(partitions(clients.topic("dlq.create").await), Some(3));
    assert_eq!(
        (status.partitions, status.origin),
        (Some(3), Some(TopicOrigin::Created))
    );
    for (resource, resource_name, name, value) in [
        ("TOPIC", "dlq.create", DLQ_ENABLED, "true"),
        ("TOPIC", "dlq.create", "retention.ms", "3600000"),
        ("GROUP", "create", TOPIC_NAME, "dlq.create"),
        (
            "GROUP",
            "create",
            "errors.deadletterqueue.copy.record.enable",
            "true",
        ),
        ("GROUP", "create", "share.delivery.count.limit", "3"),
    ] {
        assert_eq!(
            clients
                .config(resource, resource_name, name)
                .await
                .as_deref(),
            Some(value),
            "{name}"
        );
    }
    assert_eq!(
        world.wait_for_events("create", "TopicCreated").await.len(),
        1
    );
    let ConditionReport { status, reason, .. } =
        condition(&object, conditions::TOPIC_READY).expect("it is in the status");
    assert_eq!((status.as_str(), reason.as_str()), ("True", "Created"));
    let broker = object
        .status
        .and_then(|status| status.broker)
        .expect("it is in the status");
    assert_eq!(
        (broker.share_version, broker.auto_create_topics),
        (Some(2), Some(false))
    );
    assert_eq!(broker.topic_name_prefix.as_deref(), Some("dlq."));
}

#[tokio::test]
async fn topic_is_owned_despite_lost_create_response() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-unanswered").await;
    let _operator = world.operator("a").await;
    let contains = vec!["dlq.unanswered".to_owned()];
    let response = kafka.proxy.hold(Gate {
        api: CREATE_TOPICS,
        contains,
        nth: 1,
        side: Side::Response,
    });
    world
        .apply(
            "unanswered",
            &kafka.proxied(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    response.reached().await;
    let object = world.reaches("unanswered", "Ready").await;
    let topic = object
        .status
        .and_then(|status| status.topic)
        .expect("it is in the status");
    assert_eq!(topic.origin, Some(TopicOrigin::Created));
}

#[tokio::test]
async fn dead_letters_arrive_and_are_counted() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-count").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients.create_topic("count", 2, json!({})).await;
    let earliest = json!({"share.auto.offset.reset": "earliest"});
    world
        .apply(
            "count",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}, "groupConfig": earliest}),
        )
        .await;
    world.reaches("count", "Ready").await;
    clients.produce("count", 12, 2).await;
    clients
        .start_share_consumer("count", "count", "count", reject())
        .await;
    let backlog = async || {
        world
            .get("count")
            .await
            .status
            .and_then(|status| status.backlog)
            .unwrap_or_default()
    };
    let backlog = until("the backlog", backlog, |backlog| backlog.messages == 12).await;
    clients.stop_share_consumer("count").await;
    let oldest = backlog.oldest_time.expect("it is in the status");
    let newest = backlog.newest_time.expect("it is in the status");
    assert!(oldest <= newest && jiff::Timestamp::now().duration_since(newest.0).as_secs() < 120);
}

#[tokio::test]
async fn missing_topic_is_awaited_if_creation_is_off() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-missing").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    for (name, create, reason) in [
        ("follow", "FollowBroker", "CreationNotAllowed"),
        ("never", "Never", "TopicMissing"),
    ] {
        world
            .apply(name, &kafka.direct(), json!({"topic": {"create": create}}))
            .await;
        let object = world.reaches(name, reason).await;
        assert!(
            condition(&object, conditions::GROUP_CONFIGURED)
                .is_some_and(|found| found.status == "False")
        );
        assert_eq!(
            clients
                .config("GROUP", name, TOPIC_NAME)
                .await
                .unwrap_or_default(),
            ""
        );

        clients
            .create_topic(&format!("dlq.{name}"), 1, json!({DLQ_ENABLED: "true"}))
            .await;
        let object = world.reaches(name, "Ready").await;
        assert!(
            condition(&object, conditions::TOPIC_READY)
                .is_some_and(|found| found.reason == "Exists")
        );
    }
}

#[tokio::test]
async fn topic_is_used_only_once_dlq_enabled() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-consent").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients.create_topic("dlq.consent", 1, json!({})).await;
    world.apply("consent", &kafka.direct(), json!({})).await;
    let object = world.reaches("consent", "NotEnabledForGroups").await;
    assert!(ready(&object).is_some_and(|ready| {
        ready
            .message
            .contains("--add-config errors.deadletterqueue.group")
    }));
    assert_eq!(
        clients
            .config("TOPIC", "dlq.consent", DLQ_ENABLED)
            .await
            .as_deref(),
        Some("false")
    );

    clients
        .configure("TOPIC", "dlq.consent", DLQ_ENABLED, Some("true"))
        .await;
    world.reaches("consent", "Ready").await;
}

#[tokio::test]
async fn existing_topic_changes_only_with_adopt() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-adopt").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients
        .create_topic("dlq.adopt", 1, json!({DLQ_ENABLED: "true"}))
        .await;
    let spec =
        |adopt: bool| json!({"topic": {"config": {"retention.ms": "3600000"}, "adopt": adopt}});
    world.apply("adopt", &kafka.direct(), spec(false)).await;
    world.reaches("adopt", "AdoptionNotAllowed").await;
    assert_ne!(
        clients
            .config("TOPIC", "dlq.adopt", "retention.ms")
            .await
            .as_deref(),
        Some("3600000")
    );

    world.apply("adopt", &kafka.direct(), spec(true)).await;
    let object = world.reaches("adopt", "Ready").await;
    assert_eq!(
        clients
            .config("TOPIC", "dlq.adopt", "retention.ms")
            .await
            .as_deref(),
        Some("3600000")
    );
    let topic = object
        .status
        .and_then(|status| status.topic)
        .expect("it is in the status");
    assert_eq!(topic.origin, Some(TopicOrigin::Adopted));
}

#[tokio::test]
async fn partitions_increase_but_never_decrease() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-grow").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec = |partitions: i32| json!({"topic": {"create": "Always", "partitions": partitions}});
    world.apply("grow", &kafka.direct(), spec(1)).await;
    world.reaches("grow", "Ready").await;
    world.apply("grow", &kafka.direct(), spec(4)).await;
    world.reaches("grow", "Ready").await;
    assert_eq!(partitions(clients.topic("dlq.grow").await), Some(4));

    world.apply("grow", &kafka.direct(), spec(2)).await;
    let object = world.reaches("grow", "PartitionDecreaseNotSupported").await;
    assert!(ready(&object).is_some_and(|ready| ready.message.contains("to 4 or more")));
    assert_eq!(partitions(clients.topic("dlq.grow").await), Some(4));
    world.apply("grow", &kafka.direct(), spec(4)).await;
    world.reaches("grow", "Ready").await;
}

#[tokio::test]
async fn deleted_topic_is_recreated_with_new_id() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-deleted").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    world
        .apply(
            "deleted",
            &kafka.direct(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    let id = |object: &ShareGroupDLQ| {
        object
            .status
            .clone()
            .and_then(|status| status.topic)
            .and_then(|topic| topic.id)
    };
    let before = id(&world.reaches("deleted", "Ready").await);
    clients
        .request("deleteTopic", json!({"topic": "dlq.deleted"}))
        .await;
    let is_recreated =
        |object: &ShareGroupDLQ| id(object).is_some() && id(object) != before && is_ready(object);
    let object = until("the new topic", || world.get("deleted"), is_recreated).await;
    let topic = clients.topic("dlq.deleted").await.expect("it exists");
    assert_eq!(
        id(&object).as_deref(),
        topic["id"].as_str(),
        "the ID is formatted as Kafka's tools print it"
    );
    until(
        "two TopicCreated Events",
        || world.events("deleted", "TopicCreated"),
        |events| events.len() == 2,
    )
    .await;
}

fn is_ready(object: &ShareGroupDLQ) -> bool {
    ready(object).is_some_and(|ready| ready.reason == "Ready")
}

#[tokio::test]
async fn unusable_topic_is_reported_until_fixed() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-unfit").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients
        .create_topic(
            "dlq.compacted",
            1,
            json!({DLQ_ENABLED: "true", "cleanup.policy": "compact"}),
        )
        .await;
    world.apply("compacted", &kafka.direct(), json!({})).await;
    world.reaches("compacted", "CompactedTopic").await;
    let replicas =
        |factor: i32| json!({"topic": {"create": "Always", "replicationFactor": factor}});
    world.apply("replicas", &kafka.direct(), replicas(3)).await;
    let object = world.reaches("replicas", "InvalidConfig").await;
    assert!(
        ready(&object).is_some_and(|ready| ready.message.contains("INVALID_REPLICATION_FACTOR"))
    );
    let unknown_config = json!({"topic": {"create": "Always"}, "groupConfig": {"x.y": "1"}});
    world
        .apply("nonsense", &kafka.direct(), unknown_config)
        .await;
    world.reaches("nonsense", "InvalidConfig").await;

    clients
        .configure("TOPIC", "dlq.compacted", "cleanup.policy", Some("delete"))
        .await;
    world.reaches("compacted", "Ready").await;
    world.apply("replicas", &kafka.direct(), replicas(1)).await;
    world.reaches("replicas", "Ready").await;
}

#[tokio::test]
async fn source_topic_is_rejected_as_dead_letter_topic() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-same").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    clients
        .create_topic("dlq.same", 1, json!({DLQ_ENABLED: "true"}))
        .await;
    clients
        .start_share_consumer("same", "same", "dlq.same", accept())
        .await;
    let members = async || {
        clients
            .try_request("shareGroup", json!({"group": "same"}))
            .await
    };
    let reads = |group: &Result<Value, String>| {
        group
            .as_ref()
            .is_ok_and(|group| group.to_string().contains("dlq.same"))
    };
    until("the consumer", members, reads)
        .await
        .expect("the group is described");
    world.apply("same", &kafka.direct(), json!({})).await;
    world.reaches("same", "SameAsSource").await;
    assert_eq!(
        clients
            .config("GROUP", "same", TOPIC_NAME)
            .await
            .unwrap_or_default(),
        ""
    );
    clients.stop_share_consumer("same").await;
}

#[tokio::test]
async fn topic_config_removed_from_spec_is_reset() {
    let kafka = Kafka::shared().await;
    let world = World::new("dlq-reverted").await;
    let _operator = world.operator("a").await;
    let clients = kafka.clients();
    let spec = |config: Value| json!({"topic": {"create": "Always", "config": config}});
    world
        .apply(
            "reverted",
            &kafka.direct(),
            spec(json!({"retention.ms": "3600000", "segment.ms": "60000"})),
        )
        .await;
    world.reaches("reverted", "Ready").await;
    let before = clients
        .config("TOPIC", "dlq.reverted", "retention.ms")
        .await;
    assert_eq!(before.as_deref(), Some("3600000"));
    world
        .apply(
            "reverted",
            &kafka.direct(),
            spec(json!({"segment.ms": "60000"})),
        )
        .await;
    world.reaches("reverted", "Ready").await;
    let topic_config = |name: &'static str| clients.config("TOPIC", "dlq.reverted", name);
    until(
        "the default",
        || topic_config("retention.ms"),
        |value| value.as_deref() == Some("604800000"),
    )
    .await;
    assert_eq!(topic_config("segment.ms").await.as_deref(), Some("60000"));
}
