//! Target and dead-letter topics that are deleted or recreated during a replay.

use super::helpers::{gate, replay_spec, sent_count};
use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Kafka, Scenario, WAIT_TIMEOUT, dead_letter_headers, message};
use kafka_protocol::messages::ApiKey;
use redrive::kafka::admin::Admin;
use redrive::kafka::settings::Settings;
use redrive_core::engine::settle::returns::{ReturnWatcher, TopicCursor};
use redrive_core::engine::settle::sampler::WatchError;
use serde_json::json;

#[tokio::test]
async fn recreated_target_stops_replay() {
    let name = "recreated-target-step";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    scenario.until_sent("try", 1).await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": name}))
        .await;
    scenario.clients.create_topic(name, 2, json!({})).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("TargetChanged", 1),
        "{}",
        message(&status)
    );
    assert!(
        scenario
            .clients
            .read(name, "read_uncommitted")
            .await
            .is_empty(),
        "nothing goes to the new topic"
    );
}

#[tokio::test]
async fn deleted_dead_letter_topic_stops_replay() {
    let name = "recreated-dlq-step";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    scenario.until_sent("try", 1).await;
    scenario
        .clients
        .request(
            "deleteTopic",
            json!({"topic": scenario.dead_letter_topic()}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("TargetChanged", 1),
        "{}",
        message(&status)
    );
    assert_eq!(
        scenario
            .replayed(name, "try", "read_uncommitted")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn target_recreated_before_commit_counts_batch_as_sent() {
    let name = "recreated-target-commit";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    // The claim, the start and the intent take one transaction each, so the fourth is the first
    // outcome.
    let held = scenario.kafka.proxy.hold_with_retries(gate(
        END_TXN,
        4,
        Side::Request,
        &[&scenario.ledger()],
    ));
    scenario.create_replay("try", replay_spec(json!({}))).await;
    held.reached().await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": name}))
        .await;
    scenario.clients.create_topic(name, 2, json!({})).await;
    held.release();
    let (reason, status) = scenario.until_finished("try").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_eq!(
        (progress.sent, progress.uncertain, progress.remaining),
        (1, 0, 29),
        "{}",
        message(&status)
    );
    assert_eq!(
        dead_letter_headers(&scenario.dead_letter_topic(), &[&status.sent]).len(),
        1
    );
    assert!(
        scenario
            .clients
            .read(name, "read_uncommitted")
            .await
            .is_empty(),
        "nothing is on the new topic"
    );
}

#[tokio::test]
async fn unacknowledged_batch_is_not_retried_on_new_target() {
    let name = "fencing-repeat";
    let scenario = Scenario::with_one_partition_on(Kafka::shared().await, name, 30).await;
    let held =
        scenario
            .kafka
            .proxy
            .hold_with_retries(scenario.batch_gate("try", 1, Side::Response));
    scenario.create_replay("try", replay_spec(json!({}))).await;
    held.reached().await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": name}))
        .await;
    scenario.clients.create_topic(name, 1, json!({})).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert!(
        scenario
            .clients
            .read(name, "read_uncommitted")
            .await
            .is_empty(),
        "nothing is on the new topic"
    );
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(reason, "TargetChanged", "{}", message(&status));
    assert_eq!(
        (progress.sent, progress.uncertain, progress.remaining),
        (0, 1, 29),
        "{}",
        message(&status)
    );
    assert!(
        message(&status).contains("was deleted or recreated"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn return_watcher_detects_topic_recreated_mid_poll() {
    let topic = "losses-returns";
    let kafka = Kafka::shared().await;
    let clients = kafka.clients();
    let settings = Settings::plaintext(kafka.proxied());
    clients.create_topic(topic, 1, json!({})).await;
    clients.produce(topic, 1, 1).await;
    let admin = Admin::connect(&settings).with_timeout(WAIT_TIMEOUT);
    let watcher = ReturnWatcher::start(&admin, "group", &[topic.into()].into())
        .await
        .expect("the watcher starts");
    let mut cursor = TopicCursor::new(watcher.starts().remove(0));
    let gate = Gate {
        api: ApiKey::ListOffsets as i16,
        nth: 1,
        side: Side::Request,
        contains: vec![topic.into()],
    };
    let held = kafka.proxy.hold(gate);
    let recreate = async {
        held.reached().await;
        clients
            .request("deleteTopic", json!({"topic": topic}))
            .await;
        clients.create_topic(topic, 1, json!({})).await;
        clients.produce(topic, 1, 1).await;
        held.release();
    };
    let (result, ()) = tokio::join!(cursor.read(&admin, &settings, drop), recreate);
    assert!(
        matches!(result, Err(WatchError::TopicLost { .. })),
        "{result:?}"
    );
}
