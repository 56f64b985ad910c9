//! Previews of targets that other applications' groups read.

use super::{
    assert_contains, empty_queue, is_blocked, now_millis, preview, problem, produce,
    replay_expecting,
};
use crate::support::{Scenario, accept, forged_dead_letter, message, reason, until};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use redrive::api::ProblemKind;
use redrive::kafka::admin::Admin;
use serde_json::{Value, json};

/// Commits an offset for a new group with a random name, like the group that a terminated pod
/// leaves behind.
fn create_abandoned_group(scenario: &Scenario, offset: i64) {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", scenario.kafka.direct())
        .set("group.id", format!("cache-{}", uuid::Uuid::new_v4()));
    let mut offsets = TopicPartitionList::new();
    offsets
        .add_partition_offset(&scenario.name, 0, Offset::Offset(offset))
        .expect("an offset");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer
        .commit(&offsets, CommitMode::Sync)
        .expect("the commit succeeds");
}

async fn until_topic_has_consumer(scenario: &Scenario, topic: &str) {
    let admin = Admin::connect(&scenario.kafka.settings());
    let topics = [topic.to_owned()].into();
    let has_member = async || {
        admin
            .readers(&topics)
            .await
            .expect("the groups")
            .iter()
            .any(|group| group.members > 0)
    };
    until("a group member", has_member, |has_member| *has_member).await;
}

/// Creates a topic and a share group, both called `name`, and returns a DLQReplay spec that targets
/// them.
async fn create_target_group(
    scenario: &Scenario,
    name: &str,
    reset: &str,
    dlq_topic: &str,
) -> Value {
    scenario.clients.create_topic(name, 3, json!({})).await;
    scenario
        .clients
        .create_topic(
            dlq_topic,
            1,
            json!({"errors.deadletterqueue.group.enable": "true"}),
        )
        .await;
    let set =
        json!({"share.auto.offset.reset": reset, "errors.deadletterqueue.topic.name": dlq_topic});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "set": set}),
        )
        .await;
    scenario
        .clients
        .start_share_consumer(name, name, name, accept())
        .await;
    until_topic_has_consumer(scenario, name).await;
    json!({"target": {"topic": name}})
}

#[tokio::test]
async fn wildcard_allows_readers_created_after_the_preview() {
    let scenario = empty_queue("groups-family").await;
    produce(
        &scenario,
        json!([{"partition": 0, "timestamp": now_millis() - 2 * 86_400_000}, {"partition": 0}]),
    )
    .await;
    scenario.reject_until(2).await;
    for pod in 0..70 {
        create_abandoned_group(&scenario, i64::from(pod >= 20));
    }
    scenario.start_consumer(accept()).await;
    let plan = preview(&scenario, "plan", json!({"allowOtherReaders": ["audit"]})).await;
    let text = &problem(&plan, ProblemKind::OtherReaders).message;
    assert_contains(
        text,
        "cache-* (70 groups: 50 empty, 20 empty and over a day behind)",
    );
    assert_contains(text, "spec.allowOtherReaders: [audit, cache-*]");
    assert!(is_blocked(
        &preview(
            &scenario,
            "star",
            json!({"allowOtherReaders": [r"cache-\*"]})
        )
        .await
    ));
    assert!(!is_blocked(
        &preview(
            &scenario,
            "family",
            json!({"allowOtherReaders": ["cache-*"]})
        )
        .await
    ));
    create_abandoned_group(&scenario, 2);
    replay_expecting(&scenario, "family", "AllSettled").await;
}

#[tokio::test]
async fn live_consumer_group_without_commits_only_warns() {
    let scenario = Scenario::with_dead_letters("groups-new", 14).await;
    let topic = "groups-new-to";
    scenario.clients.create_topic(topic, 3, json!({})).await;
    scenario
        .clients
        .request(
            "startConsumer",
            json!({"name": topic, "group": topic, "topics": [topic]}),
        )
        .await;
    let admin = Admin::connect(&scenario.kafka.settings());
    let owners = async || admin.partition_owners(topic).await.expect("the members");
    until("the assignment", owners, |owners| owners.len() == 3).await;
    let plan = preview(&scenario, "plan", json!({"target": {"topic": topic}})).await;
    assert!(!problem(&plan, ProblemKind::GroupNotInitialized).blocking);
    replay_expecting(&scenario, "plan", "AllSettled").await;
}

#[tokio::test]
async fn share_group_with_by_duration_reset_does_not_block() {
    let scenario = Scenario::with_dead_letters("groups-back", 4).await;
    for (name, reset) in [
        ("groups-back-hours", "by_duration:PT24H"),
        ("groups-back-days", "by_duration:P2D"),
    ] {
        preview(
            &scenario,
            name,
            create_target_group(&scenario, name, reset, &format!("dlq.{name}")).await,
        )
        .await;
        replay_expecting(&scenario, name, "AllSettled").await;
    }
}

#[tokio::test]
async fn settling_group_that_would_lose_dead_letters_blocks() {
    let scenario = Scenario::with_dead_letters("groups-lossy", 4).await;
    let cases = [
        ("groups-lossy-a", "lossy-failures", "does not begin with"),
        ("groups-lossy-b", "dlq.lossy", "max.message.bytes"),
    ];
    for (name, dlq_topic, cause) in cases {
        let spec = create_target_group(&scenario, name, "earliest", dlq_topic).await;
        let small =
            json!({"resource": "TOPIC", "name": dlq_topic, "set": {"max.message.bytes": "100"}});
        scenario.clients.request("alterConfigs", small).await;
        assert_contains(
            &problem(
                &preview(&scenario, name, spec).await,
                ProblemKind::DeadLettersWouldBeLost,
            )
            .message,
            cause,
        );
        replay_expecting(&scenario, name, "Blocked").await;
        assert_eq!(scenario.clients.read(name, "read_uncommitted").await, []);
    }
}

#[tokio::test]
async fn replay_waits_for_internal_topics_the_cluster_cannot_create() {
    let name = "groups-strict-barred";
    let scenario = Scenario::start_on(crate::queue::obstacles::strict_broker().await, name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce(name, 1, 1).await;
    // This broker cannot deliver to share consumers, so the test writes the dead letter itself.
    let dead_letter = forged_dead_letter(name, name, 0, 0, json!({}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [dead_letter]}),
        )
        .await;
    let plan = preview(&scenario, "try", json!({"action": "Replay"})).await;
    assert!(problem(&plan, ProblemKind::ClusterNotReady).blocking);
    assert_contains(&plan.summary, "transaction.state.log.replication.factor");
    assert_contains(&plan.summary, "kafka-topics.sh");
    let waiting = scenario
        .until_replay("try", "DLQNotReady", |status| {
            reason(status) == "DLQNotReady"
        })
        .await;
    assert_contains(
        &message(&waiting.status.expect("a status")),
        "replication.factor=1",
    );
}
