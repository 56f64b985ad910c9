//! The canary: it stops while the consumer is broken, and finishes once it is mended.

use crate::support::{Story, accept, message, reject, until};
use serde_json::json;
use std::collections::BTreeSet;

#[tokio::test]
async fn a_consumer_that_rejects_everything_stops_it_after_the_first_step_and_the_rest_is_untouched() {
    let story = Story::with_dead_letters("canary-rejects", 60).await;
    story.start_consumer(reject()).await;
    story.create_replay("try", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    let sent = story.replayed("canary-rejects", "try", "read_uncommitted").await;
    assert_eq!(sent.len(), 10);
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.selected, progress.sent, progress.remaining), (60, 10, 50));
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!(returned.message, "Offset rejected by client.");
        assert!(sent.contains(&format!("dlq.canary-rejects-{}@{}", returned.partition, returned.offset)));
    }
    assert!(message(&status).contains("came back") && message(&status).contains("Offset rejected by client."));
    let letters = until("what came back", || story.dead_letters(), |letters| letters.len() >= 70).await;
    assert_eq!(letters.len(), 70, "the dead-letter topic grows by the first step and no more");
}

#[tokio::test]
async fn a_healthy_consumer_finishes_with_every_message_settled() {
    let story = Story::with_dead_letters("canary-healthy", 120).await;
    story.start_consumer(accept()).await;
    story.create_replay("all", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(status.steps.iter().map(|step| step.size).collect::<Vec<_>>(), [10, 20, 40, 50]);
    let progress = status.progress.unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.returned, progress.remaining), (120, 120, 0, 0));
    let sent = story.replayed("canary-healthy", "all", "read_uncommitted").await;
    assert_eq!(sent.len(), 120);
    assert_eq!(sent.iter().collect::<BTreeSet<_>>().len(), 120, "nothing is there twice");
    assert_eq!(story.dead_letters().await.len(), 120);
}

#[tokio::test]
async fn a_consumer_that_is_fixed_between_two_replays() {
    let story = Story::with_dead_letters("canary-fixed", 30).await;
    story.start_consumer(reject()).await;
    story.create_replay("before", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("before").await.0, "MessagesReturned");
    until("what came back", || story.dead_letters(), |letters| letters.len() == 40).await;
    story.clients.change_rules("canary-fixed", accept()).await;
    story.create_replay("after", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("after").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let sent = story.replayed("canary-fixed", "after", "read_committed").await;
    assert_eq!(sent.len(), 30, "20 that were never replayed and 10 that came back");
    let attempts = story.clients.read("canary-fixed", "read_committed").await;
    let second = attempts.iter().filter(|record| record.header("redrive.attempt").as_deref() == Some("2"));
    assert_eq!(second.count(), 10);
}

#[tokio::test]
async fn without_a_consumer_nothing_settles_and_the_first_step_is_the_last() {
    let story = Story::with_dead_letters("canary-nobody", 30).await;
    story.create_replay("try", json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 3}})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    assert_eq!(story.replayed("canary-nobody", "try", "read_uncommitted").await.len(), 10);
}

#[tokio::test]
async fn live_traffic_of_other_producers_does_not_keep_it_from_settling() {
    let story = Story::with_dead_letters("canary-traffic", 40).await;
    let record = json!({"value": "dHJhZmZpYw=="});
    story
        .clients
        .ask(
            "startTraffic",
            json!({"name": "canary-traffic", "topic": "canary-traffic", "records": [record], "everyMillis": 5}),
        )
        .await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("try").await;
    story.clients.ask("stopTraffic", json!({"name": "canary-traffic"})).await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed("canary-traffic", "try", "read_committed").await.len(), 40);
}

#[tokio::test]
async fn with_copies_and_without_the_original_is_sent_with_its_headers() {
    for (name, copy) in [("canary-copies", true), ("canary-bare", false)] {
        let story = Story::begin(name).await;
        story.apply_dlq(json!({"copyRecords": copy})).await;
        story.until_dlq("Ready", "True").await;
        story.clients.produce(name, 10, 2).await;
        story.reject_until(10).await;
        let letters = story.dead_letters().await;
        assert!(letters.iter().all(|letter| letter.value.is_some() == copy && letter.header("app.id").is_none()));
        story.start_consumer(accept()).await;
        story.create_replay("try", json!({"action": "Replay"})).await;
        assert_eq!(story.finished("try").await.0, "AllSettled");
        let found = story.clients.read(name, "read_committed").await;
        let (originals, replayed): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|record| record.header("redrive.replay").is_none());
        assert_eq!(replayed.len(), 10);
        for record in replayed {
            let original = originals.iter().find(|original| original.key == record.key).expect("its original");
            assert_eq!(record.value, original.value);
            assert_eq!(record.headers[..original.headers.len()], original.headers);
            assert_eq!(record.partition, original.partition);
            let from = format!("{name}-{}@{}", original.partition, original.offset);
            assert_eq!(record.header("redrive.replayed_from"), Some(from));
        }
    }
}

#[tokio::test]
async fn a_replay_to_a_scratch_topic_keeps_the_original_headers_and_adds_where_it_came_from() {
    let story = Story::with_dead_letters("canary-scratch", 15).await;
    story.clients.create_topic("canary-scratch-tests", 1, json!({})).await;
    let testers =
        json!({"resource": "GROUP", "name": "canary-testers", "set": {"share.auto.offset.reset": "earliest"}});
    story.clients.ask("alterConfigs", testers).await;
    story.clients.start_share_consumer("canary-testers", "canary-testers", "canary-scratch-tests", accept()).await;
    let target = json!({"topic": "canary-scratch-tests", "groupId": "canary-testers"});
    story.create_replay("blind", json!({"action": "Replay", "target": target})).await;
    let (reason, status) = story.finished("blind").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(message(&status).contains("group canary-testers has no dead-letter topic"), "{}", message(&status));
    let seeing = json!({"errors.deadletterqueue.topic.name": story.dead_letter_topic()});
    story.clients.ask("alterConfigs", json!({"resource": "GROUP", "name": "canary-testers", "set": seeing})).await;
    story.create_replay("try", json!({"action": "Replay", "target": target})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let found = story.clients.read("canary-scratch-tests", "read_committed").await;
    assert_eq!(found.len(), 15);
    for record in &found {
        assert!(record.header("app.id").is_some_and(|id| id.starts_with("id-")));
        assert!(record.header("redrive.replayed_from").is_some_and(|from| from.starts_with("canary-scratch-")));
        assert_eq!(record.header("__dlq.errors.group").as_deref(), Some("canary-scratch"));
    }
    assert_eq!(story.clients.read("canary-scratch", "read_committed").await.len(), 15, "the source gets nothing");
}

#[tokio::test]
async fn a_start_offset_that_is_set_beyond_the_end_of_the_log_settles_nothing() {
    let story = Story::with_dead_letters("canary-beyond", 30).await;
    let beyond = async || {
        for partition in 0..2 {
            let skip =
                json!({"group": "canary-beyond", "topic": "canary-beyond", "partition": partition, "offset": 1000});
            story.clients.try_ask("alterShareOffsets", skip).await.expect("an empty group's offsets can be altered");
        }
    };
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": {"stepTimeoutSeconds": 20}});
    story.create_replay("during", spec.clone()).await;
    story.until_replay("during", "a step to settle", |status| crate::support::reason(status) == "Settling").await;
    beyond().await;
    let during = story.finished("during").await;
    // Once more, now that the group begins there.
    story.create_replay("after", spec).await;
    for (reason, status) in [during, story.finished("after").await] {
        assert_eq!((reason.as_str(), sent(&status)), ("Unsettled", (10, 0)), "{}", message(&status));
        assert!(message(&status).contains("BeyondEnd 1000"), "{}", message(&status));
    }
}

fn sent(status: &redrive::api::DLQReplayStatus) -> (i64, i64) {
    status.progress.as_ref().map(|progress| (progress.sent, progress.settled)).unwrap_or_default()
}

#[tokio::test]
async fn an_isolation_level_that_changes_in_mid_step_leaves_it_undecided() {
    let story = Story::with_dead_letters("canary-isolation", 30).await;
    story.start_consumer(json!({"default": "HOLD"})).await;
    story.create_replay("try", json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 20}})).await;
    story.until_replay("try", "a step to settle", |status| crate::support::reason(status) == "Settling").await;
    let set =
        json!({"resource": "GROUP", "name": "canary-isolation", "set": {"share.isolation.level": "read_committed"}});
    story.clients.ask("alterConfigs", set).await;
    let look = || async {
        story.clients.ask("configs", json!({"resource": "GROUP", "name": "canary-isolation"})).await.to_string()
    };
    until("the changed config", look, |configs| configs.contains("read_committed")).await;
    story.clients.change_rules("canary-isolation", accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("share.isolation.level changed during the step"), "{}", message(&status));
    assert_eq!(status.progress.map(|progress| progress.settled), Some(0));
}

#[tokio::test]
async fn a_partly_settled_step_is_followed_and_a_late_return_of_it_stops_the_next() {
    let story = Story::begin("canary-partly").await;
    // A crash would show after two deliveries of a second each.
    let config = json!({
        "share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "1000", "share.delivery.count.limit": "2",
    });
    story.apply_dlq(json!({"groupConfig": config})).await;
    story.until_dlq("Ready", "True").await;
    story.clients.produce("canary-partly", 40, 2).await;
    story.reject_until(40).await;
    // Of partition 1 everything is held, of partition 0 everything is done.
    let hold = json!({"default": "ACCEPT", "rules": [{"then": "HOLD", "partition": 1, "offsets": "20-60"}]});
    let properties = json!({"max.poll.records": "1"});
    let arguments = json!({
        "name": "canary-partly", "group": "canary-partly", "topics": ["canary-partly"], "rules": hold, "properties": properties,
    });
    story.clients.ask("startShareConsumer", arguments).await;
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": {"stepTimeoutSeconds": 3}});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    // A held record is delivered twice, then it is a dead letter: the broker gives up, and the replay stops.
    assert!(
        ["MessagesReturned", "Unsettled", "NoneSettled"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
    let progress = status.progress.unwrap_or_default();
    assert!(progress.sent < 40 && progress.remaining > 0, "{progress:?}");
}
