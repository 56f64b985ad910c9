//! Groups as other people's applications have them.

use super::{assert_ends_as, assert_says, blocks, declared, now, preview, problem, produce};
use crate::support::{Story, accept, forged, java, message, reason, until};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use redrive::api::ProblemType;
use redrive::kafka::admin::Admin;
use serde_json::{Value, json};

/// The group that a pod leaves behind.
fn leave_group(story: &Story, offset: i64) {
    let (mut config, mut offsets) = (ClientConfig::new(), TopicPartitionList::new());
    config.set("bootstrap.servers", story.kafka.direct()).set("group.id", format!("cache-{}", uuid::Uuid::new_v4()));
    offsets.add_partition_offset(&story.name, 0, Offset::Offset(offset)).expect("an offset");
    config.create::<BaseConsumer>().expect("a consumer").commit(&offsets, CommitMode::Sync).expect("it is committed");
}

async fn until_read(story: &Story, topic: &str) {
    let (admin, topics) = (Admin::connect(&story.kafka.settings()), [topic.to_owned()].into());
    let live = async || admin.readers(&topics).await.expect("the readers").iter().any(|reader| reader.members > 0);
    until("a member", live, |live| *live).await;
}

/// A topic and a share group of that name with these configs, and a replay's spec for them.
async fn scratch(story: &Story, name: &str, reset: &str, dead_letters: &str) -> Value {
    story.clients.create_topic(name, 3, json!({})).await;
    story.clients.create_topic(dead_letters, 1, json!({"errors.deadletterqueue.group.enable": "true"})).await;
    let set = json!({"share.auto.offset.reset": reset, "errors.deadletterqueue.topic.name": dead_letters});
    story.clients.ask("alterConfigs", json!({"resource": "GROUP", "name": name, "set": set})).await;
    story.clients.start_share_consumer(name, name, name, accept()).await;
    until_read(story, name).await;
    json!({"target": {"topic": name}})
}

#[tokio::test]
async fn one_entry_allows_a_family_of_readers_also_those_that_come_after_the_preview() {
    let story = declared("groups-family").await;
    produce(&story, json!([{"partition": 0, "timestamp": now() - 2 * 86_400_000}, {"partition": 0}])).await;
    story.reject_until(2).await;
    (0..70).for_each(|pod| leave_group(&story, i64::from(pod >= 20)));
    story.start_consumer(accept()).await;
    let seen = preview(&story, "look", json!({"allowOtherReaders": ["audit"]})).await;
    let told = &problem(&seen, ProblemType::OtherReaders).message;
    assert_says(told, "cache-* (70 groups: 50 empty, 20 empty and over a day behind)");
    assert_says(told, "spec.allowOtherReaders: [audit, cache-*]");
    assert!(blocks(&preview(&story, "star", json!({"allowOtherReaders": [r"cache-\*"]})).await));
    assert!(!blocks(&preview(&story, "family", json!({"allowOtherReaders": ["cache-*"]})).await));
    leave_group(&story, 2);
    assert_ends_as(&story, "family", "AllSettled").await;
}

#[tokio::test]
async fn a_live_consumer_group_that_has_committed_nothing_yet_is_a_warning() {
    let (story, topic) = (Story::with_dead_letters("groups-new", 14).await, "groups-new-to");
    story.clients.create_topic(topic, 3, json!({})).await;
    story.clients.ask("startConsumer", json!({"name": topic, "group": topic, "topics": [topic]})).await;
    until_read(&story, topic).await;
    let seen = preview(&story, "look", json!({"target": {"topic": topic}})).await;
    assert!(!problem(&seen, ProblemType::GroupNotInitialised).blocking);
    assert_ends_as(&story, "look", "AllSettled").await;
}

#[tokio::test]
async fn a_share_group_that_begins_some_time_back_is_not_blocked() {
    let story = Story::with_dead_letters("groups-back", 4).await;
    for (name, reset) in [("groups-back-hours", "by_duration:PT24H"), ("groups-back-days", "by_duration:P2D")] {
        preview(&story, name, scratch(&story, name, reset, &format!("dlq.{name}")).await).await;
        assert_ends_as(&story, name, "AllSettled").await;
    }
}

#[tokio::test]
async fn a_settling_group_whose_dead_letters_brokers_would_drop_blocks() {
    let story = Story::with_dead_letters("groups-lossy", 4).await;
    let rows = [
        ("groups-lossy-a", "lossy-failures", "does not begin with"),
        ("groups-lossy-b", "dlq.lossy", "max.message.bytes"),
    ];
    for (name, dead_letters, cause) in rows {
        let spec = scratch(&story, name, "earliest", dead_letters).await;
        let small = json!({"resource": "TOPIC", "name": dead_letters, "set": {"max.message.bytes": "100"}});
        story.clients.ask("alterConfigs", small).await;
        assert_says(&problem(&preview(&story, name, spec).await, ProblemType::DeadLettersWouldBeLost).message, cause);
        assert_ends_as(&story, name, "Blocked").await;
        assert_eq!(story.clients.read(name, "read_uncommitted").await, []);
    }
}

#[tokio::test]
async fn a_console_consumer_that_would_stall_is_told_before_the_start() {
    let name = "groups-console";
    let story = Story::with_dead_letters(name, 2).await;
    let mut console = java();
    console.args(["-XX:TieredStopAtLevel=1", "org.apache.kafka.tools.consumer.ConsoleShareConsumer"]);
    console.args(["--bootstrap-server", &story.kafka.direct(), "--group", name, "--topic", name]);
    let _console = tokio::process::Command::from(console).kill_on_drop(true).spawn().expect("java starts");
    until_read(&story, name).await;
    let seen = preview(&story, "look", json!({})).await;
    assert_says(&problem(&seen, ProblemType::ConsumerMayStall).message, "share.isolation.level: read_committed");
}

#[tokio::test]
async fn topics_that_the_cluster_would_not_make_are_named_by_the_preview_and_waited_for() {
    let name = "groups-strict-small";
    let story = Story::begin_on(crate::queue::obstacles::strict_broker().await, name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    story.clients.produce(name, 1, 1).await;
    // No share consumer gets a message on this broker.
    let letter = forged(name, name, 0, 0, json!({}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [letter]})).await;
    let seen = preview(&story, "try", json!({"action": "Replay"})).await;
    assert!(problem(&seen, ProblemType::ClusterNotReady).blocking);
    assert_says(&seen.summary, "transaction.state.log.replication.factor");
    assert_says(&seen.summary, "kafka-topics.sh");
    let waiting = story.until_replay("try", "the wait", |status| reason(status) == "DLQNotReady").await;
    assert_says(&message(&waiting.status.expect("a status")), "replication.factor=1");
}
