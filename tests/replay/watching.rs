//! Messages that settle or come back late, consumers that come late, and what the status advises meanwhile.

mod console;
mod trouble;

use crate::support::{Operator, Story, accept, accept_but, message, reason, until};
use redrive::api::{DLQReplayStatus, PartitionRanges, conditions};
use serde_json::{Value, json};

/// Sent, settled, returned and unsettled.
fn counts(status: &DLQReplayStatus) -> (i64, i64, i64, Option<i64>) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent, progress.settled, progress.returned, progress.unsettled)
}

fn ranges(list: &[PartitionRanges]) -> Vec<&str> {
    list.iter().map(|one| one.ranges.as_str()).collect()
}

fn impatient() -> Value {
    json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 1, "consumerWaitSeconds": 0}})
}

/// A replay `try` that has ended with ten messages sent, which nobody has read.
async fn timed_out(name: &str, count: usize) -> Story {
    let story = Story::with_one_partition(name, count).await;
    story.create_replay("try", impatient()).await;
    let (reason, status) = story.finished("try").await;
    let told = message(&status);
    assert_eq!((reason.as_str(), counts(&status)), ("NoneSettled", (10, 0, 0, Some(10))), "{told}");
    assert_eq!(ranges(&status.unsettled), ["0-9"]);
    assert!(told.contains("Do not send them again") && !told.contains("includeReplayed"), "{told}");
    story
}

async fn until_status(story: &Story, what: &str, so: impl Fn(&DLQReplayStatus) -> bool) -> DLQReplayStatus {
    story.until_replay("try", what, so).await.status.expect("a status")
}

async fn until_told(story: &Story, words: &str) -> DLQReplayStatus {
    until_status(story, words, |status| message(status).contains(words)).await
}

async fn watched_out(story: &Story) -> DLQReplayStatus {
    until_status(story, "the end of the watch", |status| status.watch.as_ref().is_some_and(|watch| !watch.active)).await
}

async fn restart(story: &mut Story) {
    story.operator.kill();
    story.operator.ended().await;
    story.operator = Operator::start(&story.namespace, &[]).await;
}

#[tokio::test]
async fn messages_that_settle_after_the_time_out_and_a_restart_make_the_replay_a_success() {
    let mut story = timed_out("watching-late", 10).await;
    restart(&mut story).await;
    story.start_consumer(accept()).await;
    let status = watched_out(&story).await;
    assert_eq!((reason(&status).as_str(), counts(&status)), ("AllSettled", (10, 10, 0, Some(0))));
    assert!(!conditions::is_true(&status.conditions, conditions::FAILED));
    story.is_told_truly("try", &status).await;
    until("the Event", || story.events("WatchEnded"), |notes| !notes.is_empty()).await;
}

#[tokio::test]
async fn the_advised_replay_of_the_rest_runs_beside_the_watch_and_sends_nothing_twice() {
    let story = timed_out("watching-rest", 15).await;
    until_told(&story, "kubectl redrive rest try -n watching-rest").await;
    story.create_replay("rest", json!({"action": "Replay"})).await;
    story.until_sent("rest", 5).await;
    story.start_consumer(accept()).await;
    let status = watched_out(&story).await;
    assert_eq!((reason(&status).as_str(), counts(&status)), ("SettledLate", (10, 10, 0, Some(0))));
    let (reason, rest) = story.finished("rest").await;
    assert_eq!((reason.as_str(), ranges(&rest.sent), &rest.watch), ("AllSettled", vec!["10-14"], &None));
}

#[tokio::test]
async fn messages_that_come_back_after_the_end_are_told() {
    let story = timed_out("watching-back", 10).await;
    story.start_consumer(accept_but("13,16", "REJECT")).await;
    let status = watched_out(&story).await;
    assert_eq!((reason(&status).as_str(), counts(&status)), ("MessagesReturned", (10, 8, 2, Some(0))));
    assert!(message(&status).starts_with("2 of 10 sent messages came back"), "{}", message(&status));
}

#[tokio::test]
async fn a_return_names_the_messages_that_are_still_with_consumers() {
    let story = Story::with_one_partition("watching-held", 10).await;
    story.start_consumer(json!({"default": "RENEW", "rules": [{"then": "REJECT", "offsets": "10"}]})).await;
    story.create_replay("try", json!({"action": "Replay"})).await;
    let status = until_told(&story, "9 sent messages are still with the consumers").await;
    assert_eq!((reason(&status).as_str(), ranges(&status.unsettled)), ("MessagesReturned", vec!["1-9"]));
    story.clients.change_rules(&story.name, accept()).await;
    assert_eq!(counts(&watched_out(&story).await), (10, 9, 1, Some(0)));
}

#[tokio::test]
async fn a_cancelled_or_interrupted_replay_keeps_its_state_and_its_figures_follow() {
    for (name, end) in [("watching-cancel", "Cancelled"), ("watching-killed", "Interrupted")] {
        let mut story = Story::with_one_partition(name, 15).await;
        story.create_replay("try", json!({"action": "Replay"})).await;
        story.until_sent("try", 10).await;
        match end {
            "Cancelled" => story.patch_replay("try", json!({"cancel": true})).await,
            _ => restart(&mut story).await,
        }
        until_told(&story, "10 sent messages are still with the consumers").await;
        story.start_consumer(accept()).await;
        let status = watched_out(&story).await;
        assert_eq!((reason(&status).as_str(), counts(&status)), (end, (10, 10, 0, Some(0))));
    }
}

#[tokio::test]
async fn messages_deleted_after_the_end_are_listed_and_can_be_sent_again_alone() {
    let story = timed_out("watching-expired", 10).await;
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": 14})).await;
    let status = until_told(&story, "which of status.expired").await;
    assert_eq!((reason(&status).as_str(), counts(&status)), ("Expired", (10, 0, 0, Some(6))));
    assert_eq!((ranges(&status.expired), ranges(&status.unsettled)), (vec!["0-3"], vec!["4-9"]));
    story.create_replay("again", json!({"selection": {"offsets": status.expired, "includeReplayed": true}})).await;
    assert_eq!(story.previewed("again").await.messages, 4);
}

#[tokio::test]
async fn consumers_that_are_scaled_to_zero_are_waited_for_beyond_the_time_out() {
    let story = Story::with_one_partition("watching-zero", 15).await;
    let canary = json!({"stepTimeoutSeconds": 20, "consumerWaitSeconds": 600});
    story.create_replay("try", json!({"action": "Replay", "canary": canary})).await;
    let deadline = |status: &DLQReplayStatus| Some(status.step.as_ref()?.deadline.as_ref()?.0.as_second());
    let first = deadline(&until_told(&story, "has no consumer: waiting up to 600 s").await).expect("a deadline");
    until_status(&story, "a wait of more than the time-out", |status| deadline(status) > Some(first + 21)).await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), counts(&status)), ("AllSettled", (15, 15, 0, Some(0))));
}

#[tokio::test]
async fn a_slow_consumer_gets_the_longer_wait_in_the_last_step_too() {
    let story = Story::with_dead_letters("watching-slow", 10).await;
    let consumers = ["watching-slow-1", "watching-slow-2"];
    for consumer in consumers {
        let rules = json!({"default": "ACCEPT", "rules": [{"then": "RENEW", "partition": 1}]});
        story.clients.start_share_consumer(consumer, &story.name, &story.name, rules).await;
    }
    story.create_replay("try", json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 20}})).await;
    let granted = |status: &DLQReplayStatus| {
        let step = status.step.as_ref()?;
        Some(step.deadline.as_ref()?.0.as_second() - step.started_at.as_ref()?.0.as_second())
    };
    let status = until_status(&story, "the longer wait", |status| granted(status) >= Some(150)).await;
    assert_eq!((reason(&status).as_str(), counts(&status)), ("Settling", (10, 5, 0, None)));
    for consumer in consumers {
        story.clients.change_rules(consumer, accept()).await;
    }
    assert_eq!(story.finished("try").await.0, "AllSettled");
}
