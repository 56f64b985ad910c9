//! A topic that is deleted or made anew under a replay: nothing is sent to or from what only has the same name.

use crate::support::{Operator, Story, accept, letters, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;

fn sent(status: &DLQReplayStatus) -> i64 {
    status.progress.as_ref().map_or(0, |progress| progress.sent)
}

/// With counts and a way out.
fn tells_all(status: &DLQReplayStatus) {
    let told = message(status);
    assert!(told.contains(&format!("{} of 40 sent", sent(status))), "{told}");
    assert!(told.contains("make a new DLQReplay"), "{told}");
}

async fn delete(story: &Story, topic: &str) {
    story.clients.ask("deleteTopic", json!({"topic": topic})).await;
}

async fn started(name: &str) -> Story {
    let story = Story::with_dead_letters(name, 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5, "onInterruption": "Resume"})).await;
    story.until_replay("slow", "something sent", |status| sent(status) >= 2).await;
    story
}

#[tokio::test]
async fn a_dead_letter_topic_that_is_deleted_in_mid_run_ends_it() {
    let story = started("topics-dlq").await;
    delete(&story, &story.dead_letter_topic()).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    tells_all(&status);
    assert_eq!(story.replayed("topics-dlq", "slow", "read_uncommitted").await.len() as i64, sent(&status));
}

#[tokio::test]
async fn a_source_topic_that_is_made_anew_in_mid_run_ends_it() {
    let story = started("topics-source").await;
    story.clients.stop_share_consumer("topics-source").await;
    delete(&story, "topics-source").await;
    let make =
        || story.clients.try_ask("createTopic", json!({"topic": "topics-source", "partitions": 2, "configs": {}}));
    until("another topic of the name", make, |made| made.is_ok()).await.expect("it is made");
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    tells_all(&status);
    // What was on its way when the topic went may have come to the other one, and is told as sent.
    let there = story.replayed("topics-source", "slow", "read_uncommitted").await;
    let told = letters(&story.dead_letter_topic(), &[&status.sent, &status.uncertain]);
    assert!(there.len() <= 3 && there.iter().all(|letter| told.contains(letter)), "{there:?} of {told:?}");
}

/// With the operator away, and `again` made anew or not.
async fn between_owners(name: &str, again: bool, gracefully: bool) {
    let story = started(name).await;
    if gracefully {
        story.operator.terminate();
    } else {
        story.operator.kill();
    }
    story.operator.ended().await;
    let dlq = story.dead_letter_topic();
    delete(&story, &dlq).await;
    if again {
        let configs = json!({"errors.deadletterqueue.group.enable": "true"});
        let make = || story.clients.try_ask("createTopic", json!({"topic": dlq, "partitions": 1, "configs": configs}));
        until("another topic of the name", make, |made| made.is_ok()).await.expect("it is made");
    }
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    tells_all(&status);
    let seen = story.replayed(name, "slow", "read_committed").await;
    assert_eq!(seen.len() as i64, sent(&status), "what was sent is told all the same");
}

#[tokio::test]
async fn a_dead_letter_topic_that_is_deleted_while_no_operator_runs_ends_it() {
    between_owners("topics-away", false, true).await;
}

#[tokio::test]
async fn a_dead_letter_topic_that_is_made_anew_while_no_operator_runs_ends_it() {
    between_owners("topics-anew", true, false).await;
}

#[tokio::test]
async fn a_begun_replay_does_not_wait_for_a_dead_letter_topic_that_nobody_makes() {
    let story = Story::begin("topics-never").await;
    let configs = json!({"errors.deadletterqueue.group.enable": "true"});
    story.clients.create_topic(&story.dead_letter_topic(), 1, configs).await;
    story.apply_dlq(json!({"topic": {"create": "Never", "adopt": true}})).await;
    story.until_dlq("Ready", "True").await;
    story.clients.produce("topics-never", 40, 2).await;
    story.reject_until(40).await;
    story.start_consumer(accept()).await;
    story.create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 5})).await;
    story.until_replay("slow", "something sent", |status| sent(status) >= 2).await;
    story.operator.kill();
    story.operator.ended().await;
    delete(&story, &story.dead_letter_topic()).await;
    let second = Operator::start("topics-never", &[]).await;
    let (reason, status) = story.finished("slow").await;
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    tells_all(&status);
    drop(second);
}

#[tokio::test]
async fn a_dead_letter_topic_that_is_made_anew_before_the_first_send_sends_nothing() {
    let story = Story::with_dead_letters("topics-before", 40).await;
    story.start_consumer(accept()).await;
    story.create_replay("early", json!({"action": "Replay", "suspend": true})).await;
    story.until_replay("early", "a pause", |status| reason(status) == "Suspended").await;
    let dlq = story.dead_letter_topic();
    delete(&story, &dlq).await;
    // Its ShareGroupDLQ makes it again.
    let remade = || story.clients.try_ask("describeTopic", json!({"topic": dlq}));
    until("the topic again", remade, |found| found.is_ok()).await.expect("it is made");
    story.patch_replay("early", json!({"suspend": false})).await;
    let (reason, status) = story.finished("early").await;
    assert!(["SelectionChanged", "TargetChanged"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    assert!(story.replayed("topics-before", "early", "read_uncommitted").await.is_empty());
}
