//! A replay ends when one of its topics is deleted or recreated, and never uses a new topic of the same name.

use crate::support::{Operator, Story, accept, letters, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

fn sent(status: &DLQReplayStatus) -> i64 {
    status.progress.as_ref().map_or(0, |progress| progress.sent)
}

#[track_caller]
fn assert_reports_count_and_remedy(status: &DLQReplayStatus) {
    let text = message(status);
    assert!(text.contains(&format!("{} of 40 sent", sent(status))), "{text}");
    assert!(text.contains("create a new DLQReplay"), "{text}");
}

async fn delete_topic(story: &Story, topic: &str) {
    story.clients.ask("deleteTopic", json!({"topic": topic})).await;
}

/// Retries the creation, which fails until the brokers have finished deleting the old topic.
async fn create_deleted_topic(story: &Story, topic: &str, partitions: i32, configs: Value) {
    let arguments = json!({"topic": topic, "partitions": partitions, "configs": configs});
    let create = || story.clients.try_ask("createTopic", arguments.clone());
    until("the recreated topic", create, Result::is_ok).await.expect("the topic is created");
}

async fn start_slow_replay(name: &str) -> Story {
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"})).await;
    story.until_sent("slow", 2).await;
    story
}

#[tokio::test]
async fn deleting_the_dead_letter_topic_ends_the_replay() {
    let story = start_slow_replay("topics-dlq").await;
    delete_topic(&story, &story.dead_letter_topic()).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    assert_eq!(story.replayed("topics-dlq", "slow", "read_uncommitted").await.len() as i64, sent(&status));
}

#[tokio::test]
async fn recreating_the_source_topic_ends_the_replay() {
    let story = start_slow_replay("topics-source").await;
    story.clients.stop_share_consumer("topics-source").await;
    delete_topic(&story, "topics-source").await;
    create_deleted_topic(&story, "topics-source", 2, json!({})).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    // Records in flight during the deletion may have reached the new topic. The status must list them.
    let appended = story.replayed("topics-source", "slow", "read_uncommitted").await;
    let reported = letters(&story.dead_letter_topic(), &[&status.sent, &status.uncertain]);
    assert!(appended.len() <= 3, "{appended:?}");
    assert!(appended.iter().all(|dead_letter| reported.contains(dead_letter)), "{appended:?} is not in {reported:?}");
}

/// Starts a new operator and asserts that it ends the replay with an accurate count.
async fn assert_next_operator_ends_replay(story: &Story) {
    let _next_operator = Operator::start(&story.namespace, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    let committed = story.replayed(&story.name, "slow", "read_committed").await;
    assert_eq!(committed.len() as i64, sent(&status), "the status counts every committed record");
}

#[tokio::test]
async fn dead_letter_topic_deleted_during_downtime_ends_the_replay() {
    let story = start_slow_replay("topics-away").await;
    story.operator.terminate();
    story.operator.ended().await;
    delete_topic(&story, &story.dead_letter_topic()).await;
    assert_next_operator_ends_replay(&story).await;
}

#[tokio::test]
async fn dead_letter_topic_recreated_after_a_crash_ends_the_replay() {
    let story = start_slow_replay("topics-recreated").await;
    story.operator.kill();
    story.operator.ended().await;
    let dlq = story.dead_letter_topic();
    delete_topic(&story, &dlq).await;
    create_deleted_topic(&story, &dlq, 1, json!({"errors.deadletterqueue.group.enable": "true"})).await;
    assert_next_operator_ends_replay(&story).await;
}

#[tokio::test]
async fn started_replay_does_not_wait_for_a_deleted_adopted_topic() {
    let story = Story::begin("topics-never").await;
    let configs = json!({"errors.deadletterqueue.group.enable": "true"});
    story.clients.create_topic(&story.dead_letter_topic(), 1, configs).await;
    story.apply_dlq(json!({"topic": {"create": "Never", "adopt": true}})).await;
    story.until_dlq("Ready", "True").await;
    story.clients.produce("topics-never", 40, 2).await;
    story.reject_until(40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_sent("slow", 2).await;
    story.operator.kill();
    story.operator.ended().await;
    delete_topic(&story, &story.dead_letter_topic()).await;
    let _next_operator = Operator::start("topics-never", &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
}

#[tokio::test]
async fn dead_letter_topic_recreated_before_the_start_sends_nothing() {
    let story = Story::with_dead_letters("topics-before", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("early", json!({"action": "Replay", "suspend": true})).await;
    story.until_replay("early", "Suspended", |status| reason(status) == "Suspended").await;
    let dlq = story.dead_letter_topic();
    delete_topic(&story, &dlq).await;
    // The ShareGroupDLQ controller recreates the topic.
    let describe = || story.clients.try_ask("describeTopic", json!({"topic": dlq}));
    until("the recreated topic", describe, Result::is_ok).await.expect("the topic exists");
    story.patch_replay("early", json!({"suspend": false})).await;
    let (reason, status) = story.finished("early").await;
    assert!(["SelectionChanged", "TargetChanged"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    assert!(story.replayed("topics-before", "early", "read_uncommitted").await.is_empty());
}
