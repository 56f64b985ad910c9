//! What keeps messages from being sent: other groups on the target, missing ACLs and broker limits.

use super::helpers::{replay_spec, sent_count};
use crate::support::{Kafka, Options, Story, accept, base64, letters, message, reject, until};
use redrive::api::ProblemType;
use serde_json::{Value, json};

#[tokio::test]
async fn other_groups_on_target_block_replay_until_allowed() {
    let name = "replay-readers";
    let story = Story::with_dead_letters(name, 6).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": story.dead_letter_topic(),
    });
    let group_config = |group: &str| json!({"resource": "GROUP", "name": group, "set": configs});
    for group in ["replay-readers-audit", "replay-readers-testers"] {
        story.clients.ask("alterConfigs", group_config(group)).await;
    }
    story.clients.start_share_consumer("replay-readers-audit", "replay-readers-audit", name, accept()).await;
    let analytics = json!({"name": "replay-readers-analytics", "group": "replay-readers-analytics", "topics": [name]});
    story.clients.ask("startConsumer", analytics).await;
    let others = ["replay-readers-analytics", "replay-readers-audit"];
    for group in others {
        let snapshot = || story.clients.ask("snapshot", json!({"about": group}));
        let has_offsets =
            |snapshot: &Value| snapshot["groups"][group]["offsets"].as_array().is_some_and(|list| !list.is_empty());
        until("the other reader's offsets", snapshot, has_offsets).await;
    }
    story.start_consumer(accept()).await;

    story.clients.create_topic("replay-readers-scratch", 1, json!({})).await;
    let testers = "replay-readers-testers";
    story.clients.start_share_consumer(testers, testers, "replay-readers-scratch", accept()).await;
    let target = json!({"topic": "replay-readers-scratch", "groupId": testers});
    story.create_replay("scratch", replay_spec(json!({"target": target, "selection": {"limit": 2}}))).await;
    let (reason, status) = story.finished("scratch").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(story.replayed(name, "scratch", "read_uncommitted").await.is_empty(), "the source gets nothing");

    story.create_replay("blocked", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let summary = status.preview.map(|preview| preview.summary).unwrap_or_default();
    for group in others {
        assert!(summary.find(group).is_some_and(|index| index < 150), "the summary starts with both groups: {summary}");
    }
    story.create_replay("half", replay_spec(json!({"allowOtherReaders": ["replay-readers-audit"]}))).await;
    assert_eq!(story.finished("half").await.0, "Blocked");
    assert!(story.replayed(name, "half", "read_uncommitted").await.is_empty());
    story.create_replay("allowed", replay_spec(json!({"allowOtherReaders": others}))).await;
    assert_eq!(story.finished("allowed").await.0, "AllSettled");
}

/// Starts a broker that enforces ACLs. A resource without any ACL is open to everyone.
async fn broker_with_acls() -> &'static Kafka {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nallow.everyone.if.no.acl.found=true\n";
    Kafka::own(Options { properties: properties.into(), ..Options::default() }).await
}

#[tokio::test]
async fn missing_write_acl_blocks_replay() {
    let name = "replay-rights";
    let topics = [name, "replay-rights-b", "replay-rights-c"];
    let story = Story::begin_on(broker_with_acls().await, name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    for (topic, count) in topics.into_iter().zip([4, 3, 2]) {
        if topic != name {
            story.clients.create_topic(topic, 1, json!({})).await;
        }
        story.clients.produce(topic, count, 1).await;
    }
    let consumer = json!({"name": name, "group": name, "topics": topics, "rules": reject()});
    story.clients.ask("startShareConsumer", consumer).await;
    until("the dead letters", || story.dead_letters(), |letters| letters.len() == 9).await;
    story.clients.change_rules(name, accept()).await;
    let topic_acl = |operation: &str| json!({"resource": "TOPIC", "name": "replay-rights-b", "operation": operation});
    story.clients.ask("allow", topic_acl("ALL")).await;
    story.clients.ask("deny", topic_acl("WRITE")).await;

    story.create_replay("all", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let problems = status.preview.clone().map(|preview| preview.problems).unwrap_or_default();
    let problem = problems.iter().find(|problem| problem.type_ == ProblemType::NotAuthorized).expect("NotAuthorized");
    assert_eq!((problem.blocking, problem.messages), (true, 3));
    assert!(problem.message.contains("replay-rights-b"), "{}", problem.message);
    for topic in topics {
        assert!(story.replayed(topic, "all", "read_uncommitted").await.is_empty(), "{topic} gets nothing");
    }

    story.create_replay("others", replay_spec(json!({"onUnsendable": "Skip"}))).await;
    let (reason, status) = story.finished("others").await;
    let skipped = status.progress.as_ref().map(|progress| progress.skipped);
    assert_eq!((reason.as_str(), sent_count(&status), skipped), ("AllSettled", 6, Some(3)), "{}", message(&status));
    story.clients.ask("withdraw", topic_acl("WRITE")).await;
    story.create_replay("granted", replay_spec(json!({}))).await;
    let (reason, status) = story.finished("granted").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("AllSettled", 3), "{}", message(&status));

    let transactional_id_acl =
        |operation: &str| json!({"resource": "TRANSACTIONAL_ID", "name": "*", "operation": operation});
    story.clients.ask("allow", transactional_id_acl("ALL")).await;
    story.clients.ask("deny", transactional_id_acl("WRITE")).await;
    story.create_replay("unfenced", replay_spec(json!({"selection": {"includeReplayed": true}}))).await;
    let (reason, status) = story.finished("unfenced").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Blocked", 0), "{}", message(&status));
    assert!(message(&status).contains("grant Write and Describe on transactional ids"), "{}", message(&status));
}

/// Starts a replay of 30 messages, of which the 16th is large. Returns with the first step sent and no consumer running.
async fn with_a_large_message(name: &str) -> Story {
    let story = Story::begin_with_topic(Kafka::shared().await, name, 1).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let record = |i: usize| json!({"partition": 0, "value": base64(&"v".repeat(if i == 15 { 20_000 } else { 10 }))});
    let records: Vec<_> = (0..30).map(record).collect();
    story.clients.ask("produce", json!({"topic": name, "records": records})).await;
    story.reject_until(30).await;
    story.create_replay("try", replay_spec(json!({}))).await;
    story.until_sent("try", 10).await;
    story
}

#[tokio::test]
async fn rejected_record_does_not_count_as_sent() {
    let name = "replay-too-large";
    Kafka::shared().await.clients().create_topic(name, 1, json!({})).await;
    let story = with_a_large_message(name).await;
    let limit = |bytes: &str| json!({"resource": "TOPIC", "name": name, "set": {"max.message.bytes": bytes}});
    story.clients.ask("alterConfigs", limit("10000")).await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!((reason.as_str(), sent_count(&status)), ("Failed", 10), "{}", message(&status));
    let letters = letters(&story.dead_letter_topic(), &[&status.sent]);
    assert!(!letters.contains(&format!("dlq.{name}-0@15")), "{letters:?}");
    story.is_told_truly("try", &status).await;

    story.clients.ask("alterConfigs", limit("1000000")).await;
    story.create_replay("again", replay_spec(json!({"selection": {"includeReplayed": false}}))).await;
    let (reason, again) = story.finished("again").await;
    assert_eq!(reason, "AllSettled", "{}", message(&again));
    let uncertain = status.progress.as_ref().map_or(0, |progress| progress.uncertain);
    assert_eq!(sent_count(&again), 30 - sent_count(&status) - uncertain);
    story.is_told_truly("again", &again).await;
}
