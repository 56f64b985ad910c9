//! A replay ends when one of its topics is deleted or recreated, and never uses a new topic of the
//! same name.

use crate::support::{Operator, Scenario, accept, dead_letter_headers, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::{Value, json};

fn sent(status: &DLQReplayStatus) -> i64 {
    status.progress.as_ref().map_or(0, |progress| progress.sent)
}

#[track_caller]
fn assert_reports_count_and_remedy(status: &DLQReplayStatus) {
    let text = message(status);
    assert!(
        text.contains(&format!("{} of 40 sent", sent(status))),
        "{text}"
    );
    let remedy = if text.contains("lost with the topic") {
        "cannot replay them"
    } else {
        "start a new replay"
    };
    assert!(text.contains(remedy), "{text}");
}

async fn delete_topic(scenario: &Scenario, topic: &str) {
    scenario
        .clients
        .request("deleteTopic", json!({"topic": topic}))
        .await;
}

/// Retries the creation, which fails until the brokers have finished deleting the old topic.
async fn create_deleted_topic(scenario: &Scenario, topic: &str, partitions: i32, configs: Value) {
    let arguments = json!({"topic": topic, "partitions": partitions, "configs": configs});
    let create = || {
        scenario
            .clients
            .try_request("createTopic", arguments.clone())
    };
    until("the recreated topic", create, Result::is_ok)
        .await
        .expect("the topic is created");
}

async fn start_slow_replay(name: &str) -> Scenario {
    let scenario = Scenario::with_dead_letters(name, 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "slow",
            json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"}),
        )
        .await;
    scenario.until_sent("slow", 2).await;
    scenario
}

#[tokio::test]
async fn deleting_the_dead_letter_topic_ends_the_replay() {
    let scenario = start_slow_replay("topics-dlq").await;
    delete_topic(&scenario, &scenario.dead_letter_topic()).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    assert_eq!(
        scenario
            .replayed("topics-dlq", "slow", "read_uncommitted")
            .await
            .len() as i64,
        sent(&status)
    );
}

#[tokio::test]
async fn recreating_the_source_topic_ends_the_replay() {
    let scenario = start_slow_replay("topics-source").await;
    scenario.clients.stop_share_consumer("topics-source").await;
    delete_topic(&scenario, "topics-source").await;
    create_deleted_topic(&scenario, "topics-source", 2, json!({})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    // Records in flight during the deletion may have reached the new topic. The status must list
    // them.
    let appended = scenario
        .replayed("topics-source", "slow", "read_uncommitted")
        .await;
    let reported = dead_letter_headers(
        &scenario.dead_letter_topic(),
        &[&status.sent, &status.uncertain],
    );
    assert!(appended.len() <= 3, "{appended:?}");
    assert!(
        appended
            .iter()
            .all(|dead_letter| reported.contains(dead_letter)),
        "{appended:?} is not in {reported:?}"
    );
}

/// Starts a new operator and asserts that it ends the replay with an accurate count.
async fn assert_next_operator_ends_replay(scenario: &Scenario) {
    let _next_operator = Operator::start(&scenario.namespace, &[]).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
    let committed = scenario
        .replayed(&scenario.name, "slow", "read_committed")
        .await;
    assert_eq!(
        committed.len() as i64,
        sent(&status),
        "the status counts every committed record"
    );
}

#[tokio::test]
async fn dead_letter_topic_deleted_during_downtime_ends_the_replay() {
    let scenario = start_slow_replay("topics-away").await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    delete_topic(&scenario, &scenario.dead_letter_topic()).await;
    assert_next_operator_ends_replay(&scenario).await;
}

#[tokio::test]
async fn dead_letter_topic_recreated_after_a_crash_ends_the_replay() {
    let scenario = start_slow_replay("topics-recreated").await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let dlq = scenario.dead_letter_topic();
    delete_topic(&scenario, &dlq).await;
    create_deleted_topic(
        &scenario,
        &dlq,
        1,
        json!({"errors.deadletterqueue.group.enable": "true"}),
    )
    .await;
    assert_next_operator_ends_replay(&scenario).await;
}

#[tokio::test]
async fn started_replay_does_not_wait_for_a_deleted_adopted_topic() {
    let scenario = Scenario::start("topics-never").await;
    let configs = json!({"errors.deadletterqueue.group.enable": "true"});
    scenario
        .clients
        .create_topic(&scenario.dead_letter_topic(), 1, configs)
        .await;
    scenario
        .apply_dlq(json!({"topic": {"create": "Never", "adopt": true}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    scenario.clients.produce("topics-never", 40, 2).await;
    scenario.reject_until(40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5}))
        .await;
    scenario.until_sent("slow", 2).await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    delete_topic(&scenario, &scenario.dead_letter_topic()).await;
    let _next_operator = Operator::start("topics-never", &[]).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_reports_count_and_remedy(&status);
}

#[tokio::test]
async fn dead_letter_topic_recreated_before_the_start_sends_nothing() {
    let scenario = Scenario::with_dead_letters("topics-before", 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("early", json!({"action": "Replay", "suspend": true}))
        .await;
    scenario
        .until_replay("early", "Suspended", |status| reason(status) == "Suspended")
        .await;
    let dlq = scenario.dead_letter_topic();
    delete_topic(&scenario, &dlq).await;
    // The ShareGroupDLQ controller recreates the topic.
    let describe = || {
        scenario
            .clients
            .try_request("describeTopic", json!({"topic": dlq}))
    };
    until("the recreated topic", describe, Result::is_ok)
        .await
        .expect("the topic exists");
    scenario
        .patch_replay("early", json!({"suspend": false}))
        .await;
    let (reason, status) = scenario.until_finished("early").await;
    assert!(
        ["SelectionChanged", "TargetChanged"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
    assert!(
        scenario
            .replayed("topics-before", "early", "read_uncommitted")
            .await
            .is_empty()
    );
}
