//! Replays while Kafka is unreachable or the dead-letter queue is not working.

use super::helpers::{assert_no_duplicates, count_entries, send_counts, sent_count, until_reason};
use crate::support::{
    Cluster, Kafka, KafkaOptions, Operator, Scenario, accept, message, reason, until,
};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use std::time::Instant;

#[tokio::test]
async fn cancel_works_while_kafka_is_unresponsive() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, "control-silent", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 2).await;
    kafka.proxy.freeze();
    scenario.patch_replay("slow", json!({"cancel": true})).await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    let before = scenario
        .replayed("control-silent", "slow", "read_uncommitted")
        .await
        .len();
    kafka.proxy.thaw();
    // Once Kafka responds, the in-doubt messages are resolved and the counts match what an
    // independent consumer reads.
    scenario
        .until_replay("slow", "no messages in doubt", |status| {
            status.in_doubt.is_empty()
        })
        .await;
    until(
        "the end entry in the ledger",
        || count_entries(&scenario, "end"),
        |count| *count > 0,
    )
    .await;
    let sent = scenario
        .replayed("control-silent", "slow", "read_committed")
        .await
        .len();
    assert!(
        sent <= before + 3,
        "only the batch in flight may land after the cancel: {before}, then {sent}"
    );
    let matches_kafka =
        |status: &DLQReplayStatus| status.progress.is_some() && sent_count(status) == sent as i64;
    let replay = scenario
        .until_replay("slow", "the final counts", matches_kafka)
        .await;
    assert_eq!(
        crate::support::reason(&replay.status.expect("a status")),
        "Cancelled"
    );
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn suspend_works_while_kafka_is_unresponsive() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, "control-silence", 60).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "slow",
            json!({"action": "Replay", "messagesPerSecond": 2, "onInterruption": "Resume"}),
        )
        .await;
    scenario.until_sent("slow", 2).await;
    kafka.proxy.freeze();
    let unresponsive = |status: &DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("has not responded since")
    };
    scenario
        .until_replay("slow", "the outage to be reported", unresponsive)
        .await;
    scenario
        .patch_replay("slow", json!({"suspend": true}))
        .await;
    let suspended = until_reason(&scenario, "slow", "Suspended").await;
    assert!(
        message(&suspended).contains("Kafka"),
        "the message still reports the outage"
    );
    let before = scenario
        .replayed("control-silence", "slow", "read_uncommitted")
        .await
        .len();
    kafka.proxy.thaw();
    let recovered = |status: &DLQReplayStatus| {
        reason(status) == "Suspended"
            && !message(status).contains("Kafka")
            && status.in_doubt.is_empty()
    };
    scenario
        .until_replay("slow", "Suspended without the outage", recovered)
        .await;
    // The batch that was in flight may have landed.
    assert!(
        scenario
            .replayed("control-silence", "slow", "read_uncommitted")
            .await
            .len()
            <= before + 3
    );
    scenario
        .patch_replay("slow", json!({"suspend": false, "messagesPerSecond": 1000}))
        .await;
    let (_, status) = scenario.until_finished("slow").await;
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.sent + progress.uncertain, progress.remaining),
        (60, 0),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("slow", &status).await;
}

#[tokio::test]
async fn replay_waits_for_a_broker_restart() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, "control-broker", 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "patient",
            json!({"action": "Replay", "messagesPerSecond": 2}),
        )
        .await;
    scenario.until_sent("patient", 2).await;
    // A lone broker that is killed during a commit can leave it hanging (docs/limits.md).
    scenario.pause_between_transactions("patient").await;
    kafka.kill(0);
    scenario
        .patch_replay("patient", json!({"suspend": false}))
        .await;
    until_reason(&scenario, "patient", "KafkaUnreachable").await;
    kafka.restart(0).await;
    scenario
        .patch_replay("patient", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("patient").await;
    assert_eq!(
        send_counts(&status),
        (40, 0, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario
        .assert_status_matches_kafka("patient", &status)
        .await;
}

#[tokio::test]
async fn replay_follows_changed_bootstrap_servers() {
    let name = "control-way";
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_dead_letters_on(kafka, name, 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("slow", json!({"action": "Replay", "messagesPerSecond": 2}))
        .await;
    scenario.until_sent("slow", 2).await;
    // The proxy is never thawed, which simulates a removed listener.
    kafka.proxy.freeze();
    until_reason(&scenario, "slow", "KafkaUnreachable").await;
    scenario
        .apply_dlq(json!({"kafka": {"bootstrapServers": kafka.direct()}}))
        .await;
    scenario
        .patch_replay("slow", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(
        send_counts(&status),
        (40, 0, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("slow", &status).await;
}

#[tokio::test]
async fn step_timeout_pauses_while_queue_is_not_ready() {
    let name = "control-unready";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary}),
        )
        .await;
    until_reason(&scenario, "try", "Settling").await;
    let started = Instant::now();
    // An invalid group config makes the ShareGroupDLQ not Ready without losing any dead letters.
    scenario
        .apply_dlq(json!({"groupConfig": {"share.isolation.level": "no-such-level"}}))
        .await;
    until_reason(&scenario, "try", "DLQNotReady").await;
    let elapsed = || std::future::ready(started.elapsed().as_secs());
    until("the step timeout to pass", elapsed, |seconds| *seconds > 22).await;
    let waiting = scenario.replay("try").await.status.expect("a status");
    assert_eq!(
        (reason(&waiting).as_str(), sent_count(&waiting)),
        ("DLQNotReady", 1)
    );
    scenario.apply_dlq(json!({})).await;
    scenario.clients.change_rules(name, accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}

/// Disables the dead-letter topic for part of a step. With `take_over`, another operator finishes
/// the replay.
async fn drop_dead_letters(name: &str, take_over: bool) {
    let kafka = Kafka::shared().await;
    Cluster::shared().await.create_namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // A long resync interval keeps the operator from repairing the topic config before the replay
    // has seen it.
    let operator = Operator::start(name, &["--resync-seconds", "3600"]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 2, operator)
        .await
        .add_dead_letters(30, json!({}))
        .await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    let canary = json!({"stepTimeoutSeconds": 20});
    let spec = json!({"action": "Replay", "messagesPerSecond": 1000, "canary": canary, "onInterruption": "Resume"});
    scenario.create_replay("try", spec).await;
    until_reason(&scenario, "try", "Settling").await;
    let set_dlq_enabled = async |enabled: &str| {
        let set = json!({"errors.deadletterqueue.group.enable": enabled});
        let change = json!({"resource": "TOPIC", "name": scenario.dead_letter_topic(), "set": set});
        scenario.clients.request("alterConfigs", change).await;
    };
    set_dlq_enabled("false").await;
    let is_reported =
        |status: &DLQReplayStatus| message(status).contains("does not accept dead letters");
    scenario
        .until_replay("try", "the disabled topic to be reported", is_reported)
        .await;
    set_dlq_enabled("true").await;
    let _next = if take_over {
        scenario.operator.kill();
        scenario.operator.until_exited().await;
        Some(Operator::start(name, &["--resync-seconds", "3600"]).await)
    } else {
        None
    };
    scenario.clients.change_rules(name, accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("DeadLettersDropped"),
        "{}",
        message(&status)
    );
    assert_eq!(
        status
            .progress
            .map(|progress| (progress.sent, progress.settled)),
        Some((1, 0))
    );
}

#[tokio::test]
async fn dropped_dead_letters_invalidate_step() {
    drop_dead_letters("control-dropped", false).await;
}

#[tokio::test]
async fn step_stays_invalidated_after_takeover() {
    drop_dead_letters("control-dropped-again", true).await;
}
