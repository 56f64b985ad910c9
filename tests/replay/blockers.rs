//! What keeps messages from being sent: other groups on the target, missing ACLs and broker limits.

use super::helpers::{replay_spec, send_counts, sent_count};
use crate::support::{
    Kafka, KafkaOptions, Scenario, accept, base64, dead_letter_headers, message, reject, until,
};
use redrive::api::ProblemKind;
use serde_json::{Value, json};

#[tokio::test]
async fn other_groups_on_target_block_replay_until_allowed() {
    let name = "replay-readers";
    let scenario = Scenario::with_dead_letters(name, 6).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": scenario.dead_letter_topic(),
    });
    let group_config = |group: &str| json!({"resource": "GROUP", "name": group, "set": configs});
    for group in ["replay-readers-audit", "replay-readers-testers"] {
        scenario
            .clients
            .request("alterConfigs", group_config(group))
            .await;
    }
    scenario
        .clients
        .start_share_consumer(
            "replay-readers-audit",
            "replay-readers-audit",
            name,
            accept(),
        )
        .await;
    let analytics = json!({"name": "replay-readers-analytics", "group": "replay-readers-analytics", "topics": [name]});
    scenario.clients.request("startConsumer", analytics).await;
    let others = ["replay-readers-analytics", "replay-readers-audit"];
    for group in others {
        let snapshot = || {
            scenario
                .clients
                .request("snapshot", json!({"about": group}))
        };
        let has_offsets = |snapshot: &Value| {
            snapshot["groups"][group]["offsets"]
                .as_array()
                .is_some_and(|list| !list.is_empty())
        };
        until("the other reader's offsets", snapshot, has_offsets).await;
    }
    scenario.start_consumer(accept()).await;

    scenario
        .clients
        .create_topic("replay-readers-scratch", 1, json!({}))
        .await;
    let testers = "replay-readers-testers";
    scenario
        .clients
        .start_share_consumer(testers, testers, "replay-readers-scratch", accept())
        .await;
    let target = json!({"topic": "replay-readers-scratch", "groupId": testers});
    scenario
        .create_replay(
            "scratch",
            replay_spec(json!({"target": target, "selection": {"limit": 2}})),
        )
        .await;
    let (reason, status) = scenario.until_finished("scratch").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(
        scenario
            .replayed(name, "scratch", "read_uncommitted")
            .await
            .is_empty(),
        "the source gets nothing"
    );

    scenario
        .create_replay("blocked", replay_spec(json!({})))
        .await;
    let (reason, status) = scenario.until_finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let summary = status
        .preview
        .map(|preview| preview.summary)
        .unwrap_or_default();
    for group in others {
        assert!(
            summary.find(group).is_some_and(|index| index < 150),
            "the summary starts with both groups: {summary}"
        );
    }
    scenario
        .create_replay(
            "half",
            replay_spec(json!({"allowOtherReaders": ["replay-readers-audit"]})),
        )
        .await;
    assert_eq!(scenario.until_finished("half").await.0, "Blocked");
    assert!(
        scenario
            .replayed(name, "half", "read_uncommitted")
            .await
            .is_empty()
    );
    scenario
        .create_replay("allowed", replay_spec(json!({"allowOtherReaders": others})))
        .await;
    assert_eq!(scenario.until_finished("allowed").await.0, "AllSettled");
}

/// Starts a broker that enforces ACLs. A resource without any ACL is open to everyone.
async fn broker_with_acls() -> &'static Kafka {
    let properties = "authorizer.class.name=org.apache.kafka.metadata.authorizer.\
                      StandardAuthorizer\nallow.everyone.if.no.acl.found=true\n";
    Kafka::dedicated(KafkaOptions {
        properties: properties.into(),
        ..KafkaOptions::default()
    })
    .await
}

#[tokio::test]
async fn missing_write_acl_blocks_replay() {
    let name = "replay-acls";
    let topics = [name, "replay-acls-b", "replay-acls-c"];
    let scenario = Scenario::start_on(broker_with_acls().await, name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    for (topic, count) in topics.into_iter().zip([4, 3, 2]) {
        if topic != name {
            scenario.clients.create_topic(topic, 1, json!({})).await;
        }
        scenario.clients.produce(topic, count, 1).await;
    }
    let consumer = json!({"name": name, "group": name, "topics": topics, "rules": reject()});
    scenario
        .clients
        .request("startShareConsumer", consumer)
        .await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |records| records.len() == 9,
    )
    .await;
    scenario.clients.change_rules(name, accept()).await;
    let topic_acl = |operation: &str| json!({"resource": "TOPIC", "name": "replay-acls-b", "operation": operation});
    scenario.clients.request("allow", topic_acl("ALL")).await;
    scenario.clients.request("deny", topic_acl("WRITE")).await;

    scenario.create_replay("all", replay_spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let problems = status
        .preview
        .clone()
        .map(|preview| preview.problems)
        .unwrap_or_default();
    let problem = problems
        .iter()
        .find(|problem| problem.is(ProblemKind::NotAuthorized))
        .expect("NotAuthorized");
    assert_eq!((problem.blocking, problem.messages), (true, 3));
    assert!(
        problem.message.contains("replay-acls-b"),
        "{}",
        problem.message
    );
    for topic in topics {
        assert!(
            scenario
                .replayed(topic, "all", "read_uncommitted")
                .await
                .is_empty(),
            "{topic} gets nothing"
        );
    }

    scenario
        .create_replay("others", replay_spec(json!({"onUnsendable": "Skip"})))
        .await;
    let (reason, status) = scenario.until_finished("others").await;
    let skipped = status.progress.as_ref().map(|progress| progress.skipped);
    assert_eq!(
        (reason.as_str(), sent_count(&status), skipped),
        ("AllSettled", 6, Some(3)),
        "{}",
        message(&status)
    );
    scenario
        .clients
        .request("withdraw", topic_acl("WRITE"))
        .await;
    scenario
        .create_replay("granted", replay_spec(json!({})))
        .await;
    let (reason, status) = scenario.until_finished("granted").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("AllSettled", 3),
        "{}",
        message(&status)
    );

    let transactional_id_acl = |operation: &str| json!({"resource": "TRANSACTIONAL_ID", "name": "*", "operation": operation});
    scenario
        .clients
        .request("allow", transactional_id_acl("ALL"))
        .await;
    scenario
        .clients
        .request("deny", transactional_id_acl("WRITE"))
        .await;
    scenario
        .create_replay(
            "unfenced",
            replay_spec(json!({"selection": {"includeReplayed": true}})),
        )
        .await;
    let (reason, status) = scenario.until_finished("unfenced").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("Blocked", 0),
        "{}",
        message(&status)
    );
    assert!(
        message(&status).contains("grant Write and Describe on its prefix"),
        "{}",
        message(&status)
    );
}

/// Starts a replay of 30 messages, of which the 16th is large. Returns with the first message sent and
/// no consumer running.
async fn with_a_large_message(name: &str) -> Scenario {
    let scenario = Scenario::start_with_topic(Kafka::shared().await, name, 1).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let record = |i: usize| json!({"partition": 0, "value": base64(&"v".repeat(if i == 15 { 20_000 } else { 10 }))});
    let records: Vec<_> = (0..30).map(record).collect();
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(30).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    scenario.until_sent("try", 1).await;
    scenario
}

#[tokio::test]
async fn rejected_record_does_not_count_as_sent() {
    let name = "replay-too-large";
    Kafka::shared()
        .await
        .clients()
        .create_topic(name, 1, json!({}))
        .await;
    let scenario = with_a_large_message(name).await;
    // Compression would make the message fit.
    let limit = |bytes: &str| {
        let set = json!({"max.message.bytes": bytes, "compression.type": "uncompressed"});
        json!({"resource": "TOPIC", "name": name, "set": set})
    };
    scenario
        .clients
        .request("alterConfigs", limit("10000"))
        .await;
    scenario.start_consumer(accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("Failed", (10, 0, 20)),
        "{}",
        message(&status)
    );
    let records = dead_letter_headers(&scenario.dead_letter_topic(), &[&status.sent]);
    assert!(
        !records.contains(&format!("dlq.{name}-0@15")),
        "{records:?}"
    );
    scenario.assert_status_matches_kafka("try", &status).await;

    scenario
        .clients
        .request("alterConfigs", limit("1000000"))
        .await;
    scenario
        .create_replay(
            "again",
            replay_spec(json!({"selection": {"includeReplayed": false}})),
        )
        .await;
    let (reason, again) = scenario.until_finished("again").await;
    assert_eq!(reason, "AllSettled", "{}", message(&again));
    assert_eq!(sent_count(&again), 20);
    scenario.assert_status_matches_kafka("again", &again).await;
}
