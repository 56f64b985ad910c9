//! The canary stops a replay while the consumer is broken and lets it finish once the consumer is
//! fixed.

use super::helpers::until_reason;
use crate::support::{Scenario, accept, message, reject, until};
use serde_json::json;
use std::collections::BTreeSet;

#[tokio::test]
async fn rejecting_consumer_stops_replay_after_first_step() {
    let scenario = Scenario::with_dead_letters("canary-rejects", 60).await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    let sent = scenario
        .replayed("canary-rejects", "try", "read_uncommitted")
        .await;
    assert_eq!(sent.len(), 10);
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.selected, progress.sent, progress.remaining),
        (60, 10, 50)
    );
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!(returned.message, "Offset rejected by client.");
        assert!(sent.contains(&format!(
            "dlq.canary-rejects-{}@{}",
            returned.partition, returned.offset
        )));
    }
    assert!(
        message(&status).contains("10 sent messages returned")
            && message(&status).contains("Offset rejected by client.")
    );
    let records = until(
        "the returned messages",
        || scenario.dead_letters(),
        |records| records.len() >= 70,
    )
    .await;
    assert_eq!(
        records.len(),
        70,
        "only the first step returns to the dead-letter topic"
    );
}

#[tokio::test]
async fn healthy_consumer_settles_every_message() {
    let scenario = Scenario::with_dead_letters("canary-healthy", 120).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "all",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        status
            .steps
            .iter()
            .map(|step| step.size)
            .collect::<Vec<_>>(),
        [10, 20, 40, 50]
    );
    let progress = status.progress.unwrap_or_default();
    assert_eq!(
        (
            progress.sent,
            progress.settled,
            progress.returned,
            progress.remaining
        ),
        (120, 120, 0, 0)
    );
    let sent = scenario
        .replayed("canary-healthy", "all", "read_uncommitted")
        .await;
    assert_eq!(sent.len(), 120);
    assert_eq!(
        sent.iter().collect::<BTreeSet<_>>().len(),
        120,
        "no duplicates"
    );
    assert_eq!(scenario.dead_letters().await.len(), 120);
}

#[tokio::test]
async fn second_replay_succeeds_after_consumer_is_fixed() {
    let scenario = Scenario::with_dead_letters("canary-fixed", 30).await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay("before", json!({"action": "Replay"}))
        .await;
    assert_eq!(
        scenario.until_finished("before").await.0,
        "MessagesReturned"
    );
    until(
        "the returned messages",
        || scenario.dead_letters(),
        |records| records.len() == 40,
    )
    .await;
    scenario
        .clients
        .change_rules("canary-fixed", accept())
        .await;
    scenario
        .create_replay("after", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("after").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let sent = scenario
        .replayed("canary-fixed", "after", "read_committed")
        .await;
    assert_eq!(
        sent.len(),
        30,
        "20 that were never replayed and 10 that returned"
    );
    let records = scenario
        .clients
        .read("canary-fixed", "read_committed")
        .await;
    let second_attempts = records
        .iter()
        .filter(|record| record.header("redrive.attempt").as_deref() == Some("2"));
    assert_eq!(second_attempts.count(), 10);
}

#[tokio::test]
async fn missing_consumer_gets_one_message() {
    let scenario = Scenario::with_dead_letters("canary-no-consumer", 30).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 3}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("canary-no-consumer", "try", "read_uncommitted")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn steps_settle_under_live_traffic() {
    let scenario = Scenario::with_dead_letters("canary-traffic", 40).await;
    let record = json!({"value": "dHJhZmZpYw=="});
    let traffic = json!({"name": "canary-traffic", "topic": "canary-traffic", "records": [record], "everyMillis": 5});
    scenario.clients.request("startTraffic", traffic).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    scenario
        .clients
        .request("stopTraffic", json!({"name": "canary-traffic"}))
        .await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("canary-traffic", "try", "read_committed")
            .await
            .len(),
        40
    );
    let records = scenario
        .clients
        .read("canary-traffic", "read_committed")
        .await;
    assert!(
        records
            .iter()
            .any(|record| record.value.as_deref() == Some(b"traffic")),
        "no traffic was produced"
    );
}

#[tokio::test]
async fn original_is_sent_with_or_without_embedded_payload() {
    for (name, copy_records) in [("canary-copies", true), ("canary-bare", false)] {
        let scenario = Scenario::start(name).await;
        scenario
            .apply_dlq(json!({"copyRecords": copy_records}))
            .await;
        scenario.until_dlq("Ready", "True").await;
        scenario.clients.produce(name, 10, 2).await;
        scenario.reject_until(10).await;
        let records = scenario.dead_letters().await;
        assert!(
            records
                .iter()
                .all(|record| record.value.is_some() == copy_records
                    && record.header("app.id").is_none())
        );
        scenario.start_consumer(accept()).await;
        scenario
            .create_replay("try", json!({"action": "Replay"}))
            .await;
        assert_eq!(scenario.until_finished("try").await.0, "AllSettled");
        let records = scenario.clients.read(name, "read_committed").await;
        let (originals, replayed): (Vec<_>, Vec<_>) = records
            .into_iter()
            .partition(|record| record.header("redrive.replay").is_none());
        assert_eq!(replayed.len(), 10);
        for record in replayed {
            let original = originals
                .iter()
                .find(|original| original.key == record.key)
                .expect("its original");
            assert_eq!(record.value, original.value);
            assert_eq!(record.headers[..original.headers.len()], original.headers);
            assert_eq!(record.partition, original.partition);
            let from = format!("{name}-{}@{}", original.partition, original.offset);
            assert_eq!(record.header("redrive.replayed_from"), Some(from));
        }
    }
}

#[tokio::test]
async fn replay_to_another_topic_keeps_headers_and_adds_origin() {
    let scenario = Scenario::with_dead_letters("canary-scratch", 15).await;
    scenario
        .clients
        .create_topic("canary-scratch-tests", 1, json!({}))
        .await;
    let testers = json!({"resource": "GROUP", "name": "canary-testers", "set": {"share.auto.offset.reset": "earliest"}});
    scenario.clients.request("alterConfigs", testers).await;
    scenario
        .clients
        .start_share_consumer(
            "canary-testers",
            "canary-testers",
            "canary-scratch-tests",
            accept(),
        )
        .await;
    let target = json!({"topic": "canary-scratch-tests", "groupId": "canary-testers"});
    scenario
        .create_replay("blind", json!({"action": "Replay", "target": target}))
        .await;
    let (reason, status) = scenario.until_finished("blind").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(
        message(&status).contains("group canary-testers has no dead-letter topic"),
        "{}",
        message(&status)
    );
    let dlq_config = json!({"errors.deadletterqueue.topic.name": scenario.dead_letter_topic()});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": "canary-testers", "set": dlq_config}),
        )
        .await;
    scenario
        .create_replay("try", json!({"action": "Replay", "target": target}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let records = scenario
        .clients
        .read("canary-scratch-tests", "read_committed")
        .await;
    assert_eq!(records.len(), 15);
    for record in &records {
        assert!(
            record
                .header("app.id")
                .is_some_and(|id| id.starts_with("id-"))
        );
        assert!(
            record
                .header("redrive.replayed_from")
                .is_some_and(|from| from.starts_with("canary-scratch-"))
        );
        assert_eq!(
            record.header("__dlq.errors.group").as_deref(),
            Some("canary-scratch")
        );
    }
    assert_eq!(
        scenario
            .clients
            .read("canary-scratch", "read_committed")
            .await
            .len(),
        15,
        "the source gets nothing"
    );
}

#[tokio::test]
async fn start_offset_past_log_end_settles_nothing() {
    let scenario = Scenario::with_dead_letters("canary-beyond", 30).await;
    let move_past_end = async || {
        for partition in 0..2 {
            let skip = json!({"group": "canary-beyond", "topic": "canary-beyond", "partition": partition, "offset": 1000});
            scenario
                .clients
                .try_request("alterShareOffsets", skip)
                .await
                .expect("an empty group's offsets can be altered");
        }
    };
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": {"stepTimeoutSeconds": 20}});
    scenario.create_replay("during", spec.clone()).await;
    until_reason(&scenario, "during", "Settling").await;
    move_past_end().await;
    let (reason, status) = scenario.until_finished("during").await;
    assert_eq!(reason, "Unconfirmed", "{}", message(&status));
    // The second replay starts with the group already past the end of the log.
    scenario.create_replay("after", spec).await;
    let (reason, status) = scenario.until_finished("after").await;
    let progress = status.progress.clone().unwrap_or_default();
    let actual = (
        reason.as_str(),
        progress.sent,
        progress.settled,
        progress.unconfirmed,
    );
    assert_eq!(actual, ("Unsettled", 1, 0, Some(1)), "{}", message(&status));
    assert!(
        message(&status).contains("BeyondEnd 1000"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn isolation_level_change_invalidates_step() {
    let scenario = Scenario::with_dead_letters("canary-isolation", 30).await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 20}}),
        )
        .await;
    until_reason(&scenario, "try", "Settling").await;
    let set = json!({"resource": "GROUP", "name": "canary-isolation", "set": {"share.isolation.level": "read_committed"}});
    scenario.clients.request("alterConfigs", set).await;
    let describe = || async {
        scenario
            .clients
            .request(
                "configs",
                json!({"resource": "GROUP", "name": "canary-isolation"}),
            )
            .await
            .to_string()
    };
    until("the changed config", describe, |configs| {
        configs.contains("read_committed")
    })
    .await;
    scenario
        .clients
        .change_rules("canary-isolation", accept())
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("share.isolation.level changed during the step"),
        "{}",
        message(&status)
    );
    assert_eq!(status.progress.map(|progress| progress.settled), Some(0));
}
