//! Replays on three brokers, one of which crashes. No message may become uncertain, and the
//! status must match what Kafka holds.

use super::helpers::{
    assert_no_duplicates, count_entries, gate, send_counts, sent_count, until_reason,
};
use crate::queue::KafkaAdmin;
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Kafka, KafkaOptions, Operator, Scenario, accept, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use tokio::sync::{Mutex, MutexGuard, OnceCell};

const MESSAGES: usize = 60;

static THREE_BROKERS: OnceCell<(&'static Kafka, Mutex<()>)> = OnceCell::const_new();

/// A shared three-broker cluster. The holder of the guard may kill a broker and must restart it.
pub async fn three_brokers() -> (&'static Kafka, MutexGuard<'static, ()>) {
    let start = || async { (start_and_warm_up().await, Mutex::new(())) };
    let (kafka, lock) = THREE_BROKERS.get_or_init(start).await;
    let guard = lock.lock().await;
    kafka.restart_all().await;
    kafka.until_in_sync().await;
    (kafka, guard)
}

/// Kafka creates its internal topics on first use and cannot do so while a broker is down, so this
/// uses them all once.
async fn start_and_warm_up() -> &'static Kafka {
    let properties = "replica.selector.class=dev.redrive.test.FollowerSelector\n".into();
    let kafka = Kafka::start_static(KafkaOptions {
        nodes: 3,
        properties,
        ..KafkaOptions::default()
    })
    .await;
    let clients = kafka.clients();
    clients.create_topic("warm-up", 1, json!({})).await;
    clients
        .configure(
            "GROUP",
            "warm-up",
            "share.auto.offset.reset",
            Some("earliest"),
        )
        .await;
    clients
        .request(
            "produce",
            json!({"topic": "warm-up", "records": [{}], "transaction": "commit"}),
        )
        .await;
    clients
        .start_share_consumer("warm-up", "warm-up", "warm-up", accept())
        .await;
    let seen = || clients.request("seen", json!({"name": "warm-up"}));
    until("a delivery", seen, |seen| !seen["deliveries"][0].is_null()).await;
    clients.stop_share_consumer("warm-up").await;
    kafka
}

/// Returns the index of the broker that leads a partition.
async fn leader(scenario: &Scenario, topic: &str, partition: &str) -> usize {
    // The broker that responds may not know a new topic yet.
    let leader_id = async || {
        let description = scenario
            .clients
            .try_request("describeTopic", json!({"topic": topic}))
            .await
            .ok()?;
        description["leaders"][partition].as_u64()
    };
    let id = until("a leader", leader_id, Option::is_some).await;
    usize::try_from(id.unwrap_or_default()).expect("a broker ID") - 1
}

/// Asserts that every message was sent and has settled, and that Kafka agrees.
async fn assert_completed(
    scenario: &Scenario,
    replay: &str,
    (reason, status): &(String, DLQReplayStatus),
) {
    assert_eq!(
        (reason.as_str(), send_counts(status), status.in_doubt.len()),
        ("AllSettled", (MESSAGES as i64, 0, 0), 0),
        "{}",
        message(status)
    );
    scenario.assert_status_matches_kafka(replay, status).await;
}

/// Runs a replay and kills the leader of partition 0 of `topic` while the proxy holds the request
/// that matches `trigger`. A held acknowledgment of records is lost with the broker, so that only
/// a retry can find out their offsets.
async fn kill_leader_at(scenario: &Scenario, replay: &str, topic: &str, trigger: Gate) {
    scenario.kafka.until_in_sync().await;
    let is_lost = (trigger.api, trigger.side) == (PRODUCE, Side::Response);
    let held = scenario.kafka.proxy.hold(trigger);
    let limit = json!({"limit": MESSAGES});
    scenario
        .create_replay(
            replay,
            json!({"action": "Replay", "messagesPerSecond": 1000, "selection": limit}),
        )
        .await;
    held.reached().await;
    let broker = leader(scenario, topic, "0").await;
    scenario.kafka.kill(broker);
    if !is_lost {
        held.release();
    }
    let outcome = scenario.until_finished(replay).await;
    scenario.kafka.restart(broker).await;
    assert_completed(scenario, replay, &outcome).await;
}

#[tokio::test]
async fn broker_crash_causes_no_duplicate_or_unlisted_sends() {
    let (kafka, _guard) = three_brokers().await;
    let scenario = Scenario::with_one_partition_on(kafka, "failover-kill", 4 * MESSAGES).await;
    scenario.start_consumer(accept()).await;
    let ledger = &scenario.ledger();
    let coordinator = "__transaction_state";
    // Every gate fires in the second batch. The claim, the start and the first batch take four
    // transactions.
    let target_write = scenario.batch_gate("leader-of-target", 2, Side::Response);
    kill_leader_at(&scenario, "leader-of-target", &scenario.name, target_write).await;
    let outcome_write = gate(PRODUCE, 2, Side::Request, &[ledger, "\"kind\":\"outcome\""]);
    kill_leader_at(&scenario, "leader-of-ledger", ledger, outcome_write).await;
    kill_leader_at(
        &scenario,
        "before-commit",
        coordinator,
        gate(END_TXN, 6, Side::Request, &[ledger]),
    )
    .await;
    kill_leader_at(
        &scenario,
        "after-commit",
        coordinator,
        gate(END_TXN, 6, Side::Response, &[ledger]),
    )
    .await;
    assert_eq!(assert_no_duplicates(&scenario).await, 4 * MESSAGES);
}

/// Retries because a broker may have only just restarted.
async fn create_topic_with_retry(kafka: &Kafka, topic: serde_json::Value) {
    let clients = kafka.clients();
    let create = || clients.try_request("createTopic", topic.clone());
    until("the topic", create, Result::is_ok)
        .await
        .expect("the topic is created");
}

/// Uses a source topic with one replica per partition, so killing a broker leaves its partition
/// without a leader.
async fn with_single_replicas(kafka: &'static Kafka, name: &str, messages: usize) -> Scenario {
    let topic =
        json!({"topic": name, "replicas": [[1], [2]], "configs": {"min.insync.replicas": "1"}});
    create_topic_with_retry(kafka, topic).await;
    Scenario::start_with_topic(kafka, name, 2)
        .await
        .add_dead_letters(messages, json!({}))
        .await
}

#[tokio::test]
async fn replay_waits_for_leaderless_target_partition() {
    let (kafka, _guard) = three_brokers().await;
    let name = "failover-leaderless";
    let scenario = with_single_replicas(kafka, name, MESSAGES).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("waits", json!({"action": "Replay", "messagesPerSecond": 3}))
        .await;
    scenario.until_sent("waits", 12).await;
    kafka.kill(1);
    until_reason(&scenario, "waits", "KafkaUnreachable").await;
    let partition = format!("{name}-1");
    let named = |status: &DLQReplayStatus| {
        ["broker 2", &partition]
            .iter()
            .any(|cause| message(status).contains(cause))
    };
    scenario.until_replay("waits", "the cause", named).await;
    kafka.restart(1).await;
    scenario
        .patch_replay("waits", json!({"messagesPerSecond": 1000}))
        .await;
    let outcome = scenario.until_finished("waits").await;
    assert_completed(&scenario, "waits", &outcome).await;
}

#[tokio::test]
async fn group_config_is_repaired_despite_leaderless_source() {
    let (kafka, _guard) = three_brokers().await;
    let name = "failover-source";
    let scenario = with_single_replicas(kafka, name, 10).await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    kafka.kill(1);
    let topic = "errors.deadletterqueue.topic.name";
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "delete": [topic]}),
        )
        .await;
    let configured = async || scenario.clients.config("GROUP", name, topic).await;
    let expected = Some(scenario.dead_letter_topic());
    until("the config to be deleted", &configured, |value| {
        *value != expected
    })
    .await;
    let _next = Operator::start(name, &[]).await;
    until("the config to be restored", &configured, |value| {
        *value == expected
    })
    .await;
    kafka.restart(1).await;
}

#[tokio::test]
async fn replay_follows_reassigned_target_partitions() {
    let (kafka, _guard) = three_brokers().await;
    let name = "failover-moves";
    let scenario = with_single_replicas(kafka, name, MESSAGES).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "follows",
            json!({"action": "Replay", "messagesPerSecond": 20}),
        )
        .await;
    scenario.until_sent("follows", 6).await;
    for (partition, broker) in [(0, 3), (1, 1)] {
        scenario
            .clients
            .request(
                "reassign",
                json!({"topic": name, "partition": partition, "replicas": [broker]}),
            )
            .await;
    }
    let outcome = scenario.until_finished("follows").await;
    assert_completed(&scenario, "follows", &outcome).await;
    assert_eq!(
        (
            leader(&scenario, name, "0").await,
            leader(&scenario, name, "1").await
        ),
        (2, 0),
        "the partitions moved"
    );
}

#[tokio::test]
async fn cancel_ends_a_replay_that_cannot_resume() {
    let (kafka, _guard) = three_brokers().await;
    let name = "failover-cancel";
    let scenario = with_single_replicas(kafka, name, MESSAGES).await;
    scenario.start_consumer(accept()).await;
    let slow = json!({"action": "Replay", "messagesPerSecond": 10, "onInterruption": "Resume"});
    scenario.create_replay("first", slow).await;
    scenario.until_sent("first", 12).await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    kafka.kill(1);
    let _next = Operator::start(name, &[]).await;
    until_reason(&scenario, "first", "KafkaUnreachable").await;
    scenario
        .patch_replay("first", json!({"cancel": true}))
        .await;
    let (outcome, first) = scenario.until_finished("first").await;
    assert_eq!(outcome, "Cancelled", "{}", message(&first));
    until(
        "the end entry while the broker is still down",
        || count_entries(&scenario, "end"),
        |count| *count == 1,
    )
    .await;
    kafka.restart(1).await;
    scenario
        .create_replay(
            "second",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (outcome, second) = scenario.until_finished("second").await;
    assert_eq!(outcome, "AllSettled", "{}", message(&second));
    assert_eq!(
        sent_count(&first) + sent_count(&second),
        MESSAGES as i64,
        "{} {}",
        message(&first),
        message(&second)
    );
    assert_eq!(assert_no_duplicates(&scenario).await, MESSAGES);
}

#[tokio::test]
async fn unrelated_leaderless_topic_does_not_block_replay() {
    let (kafka, _guard) = three_brokers().await;
    // A share group reads this topic, so the operator has to check whether that group also reads
    // the target.
    let other = "failover-other";
    let topic = json!({"topic": other, "replicas": [[3]], "configs": {"min.insync.replicas": "1"}});
    create_topic_with_retry(kafka, topic).await;
    kafka
        .clients()
        .start_share_consumer(other, other, other, accept())
        .await;
    let offsets = || async {
        kafka
            .clients()
            .request("shareOffsets", json!({"group": other}))
            .await
    };
    until("the other group's offsets", offsets, |offsets| {
        offsets.as_array().is_some_and(|list| !list.is_empty())
    })
    .await;
    let scenario = Scenario::with_dead_letters_on(kafka, "failover-down", MESSAGES).await;
    scenario.start_consumer(accept()).await;
    kafka.kill(2);
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let outcome = scenario.until_finished("try").await;
    kafka.restart(2).await;
    assert_completed(&scenario, "try", &outcome).await;
}

#[tokio::test]
async fn leaderless_target_partition_is_named_in_status() {
    let (kafka, _guard) = three_brokers().await;
    let scenario = Scenario::with_dead_letters_on(kafka, "control-leader", 60).await;
    let target = json!({"topic": "control-leader-to", "replicas": [[1], [2]], "configs": {"min.insync.replicas": "1"}});
    create_topic_with_retry(kafka, target).await;
    let broker = leader(&scenario, "control-leader-to", "0").await;
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "control-leader-to"}, "messagesPerSecond": 2,
    });
    scenario.create_replay("slow", spec).await;
    scenario.until_sent("slow", 2).await;
    kafka.kill(broker);
    until_reason(&scenario, "slow", "KafkaUnreachable").await;
    // Kafka's controller takes a few seconds to notice that the broker is gone.
    let named = |status: &DLQReplayStatus| {
        reason(status) == "KafkaUnreachable" && message(status).contains("control-leader-to-0")
    };
    scenario
        .until_replay("slow", "the partition without a leader", named)
        .await;
    kafka.restart(broker).await;
    scenario
        .patch_replay("slow", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(
        send_counts(&status),
        (60, 0, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario
        .assert_status_matches_topic("control-leader-to", "slow", &status)
        .await;
}
