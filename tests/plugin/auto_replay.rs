//! Automatic replay on real parts, and what the plugin shows of it.

mod application;
mod consumer_groups;

use super::user::{User, assert_contains, suggested_command};
use crate::support::{Cluster, Scenario, accept, base64, until, until_within};
use redrive::api::{AutoReplayState as State, AutoReplayStatus, conditions};
use serde_json::{Value, json};
use std::time::Duration;

/// A recovery takes several replays in a row.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);

async fn set_up(name: &str) -> (Scenario, User) {
    (Scenario::start(name).await, User::in_namespace(name).await)
}

async fn until_status(scenario: &Scenario, goal: &str, is_reached: fn(&AutoReplayStatus) -> bool) -> AutoReplayStatus {
    let status = async || {
        let queue = scenario.dlqs().get(&scenario.name).await.expect("the ShareGroupDLQ");
        queue.status.and_then(|status| status.auto_replay).map(|status| *status).unwrap_or_default()
    };
    until_within(RECOVERY_TIMEOUT, goal, status, is_reached).await
}

async fn apply_policy(scenario: &Scenario, policy: Value) {
    scenario.apply_dlq(json!({"autoReplay": policy, "groupConfig": {"share.delivery.count.limit": 2}})).await;
    scenario.until_dlq("Ready", "True").await;
}

#[tokio::test]
async fn outage_is_replayed_and_the_poison_message_is_parked() {
    let (scenario, user) = set_up("kr-auto").await;
    apply_policy(&scenario, json!({"delay": "2s", "maxDelay": "4s", "maxAttempts": 3, "messagesPerSecond": 10_000}))
        .await;
    scenario.clients.produce(&scenario.name, 1000, 2).await;
    scenario.start_consumer(json!({"default": "RELEASE"})).await;
    until_status(&scenario, "a run during the outage", |status| status.stopped_runs > 0).await;
    let poison = json!({"default": "ACCEPT", "rules": [{"then": "RELEASE", "key": base64("k500")}]});
    scenario.clients.change_rules(&scenario.name, poison).await;
    let status =
        until_status(&scenario, "the recovery", |status| status.state == State::Idle && status.parked > 0).await;
    assert_eq!((status.waiting, status.parked, status.outside_selection), (0, 1, 0));

    // A record that has no dead letter was processed, so each message must have exactly one such record.
    let records = scenario.clients.read(&scenario.name, "read_uncommitted").await;
    let dead_letters = scenario.dead_letters().await;
    let source = |header: Option<String>| header.and_then(|text| text.parse::<i64>().ok()).expect("a number");
    let failed: Vec<_> = dead_letters
        .iter()
        .map(|record| (source(record.header("__dlq.errors.partition")), source(record.header("__dlq.errors.offset"))))
        .collect();
    let processed = records.iter().filter(|record| !failed.contains(&(record.partition.into(), record.offset)));
    let mut keys: Vec<_> = processed.filter_map(|record| record.key.clone()).collect();
    let mut expected: Vec<_> = (0..1000).filter(|i| *i != 500).map(|i| format!("k{i}").into_bytes()).collect();
    keys.sort();
    expected.sort();
    assert!(keys == expected, "{} records were processed", keys.len());
    assert_eq!(records.iter().filter(|record| record.key.as_deref() == Some(b"k500")).count(), 1 + 3);

    let metrics = async || scenario.operator.get("/metrics").await.expect("GET /metrics");
    let parked = r#"redrive_parked_messages{namespace="kr-auto",name="kr-auto"} 1"#;
    let metrics = until("the metric", metrics, |text| text.contains(parked)).await;
    assert!(
        !metrics.lines().any(|line| line.starts_with("redrive_replay_end") && line.contains("Failed")),
        "{metrics}"
    );
    until("the Event", || scenario.events("MessagesParked"), |events| !events.is_empty()).await;
    let replays = async || scenario.replays().list(&Default::default()).await.expect("the replays").items.len();
    until("old runs to be deleted", replays, |count| *count == 3).await;

    user.expect_output("queues", 0, &["AUTO REPLAY", "1 parked"]).await;
    user.expect_output("log kr-auto", 0, &["kr-auto-auto-1 automatic replay"]).await;
    let shown = user.run("show kr-auto", 0).await;
    assert_contains(&shown, &["1 message is parked after 3 attempts."]);
    user.expect_output(&format!("{} --yes", suggested_command(&shown, "dismiss")), 0, &["1 of 1 dismissed."]).await;
    until_status(&scenario, "the dismissal", |status| status.parked == 0).await;
}

#[tokio::test]
async fn other_readers_block_but_a_lost_message_does_not() {
    let (scenario, user) = set_up("kr-auto-blocked").await;
    let name = &scenario.name;
    let policy =
        |readers: Value| json!({"delay": "1s", "selection": {"causes": ["Rejected"]}, "allowOtherReaders": readers});
    scenario.clients.start_share_consumer("kr-auto-audit", "kr-auto-audit", name, json!({"default": "ACCEPT"})).await;
    apply_policy(&scenario, policy(json!(["another"]))).await;
    scenario.clients.produce(name, 4, 2).await;
    let once = json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "header": ["redrive.attempt", base64("1")]}]});
    scenario.start_consumer(once).await;
    let status = until_status(&scenario, "the block", |status| status.state == State::Blocked).await;
    assert_eq!(status.blocked_by.as_deref(), Some("OtherReaders"));
    user.expect_output(&format!("show {name}"), 0, &["autoReplay.allowOtherReaders"]).await;
    scenario.clients.request("deleteRecords", json!({"topic": name, "partition": 0, "before": 1})).await;
    apply_policy(&scenario, policy(json!(["kr-auto-audit"]))).await;
    let status = until_status(&scenario, "the replay", |status| status.state == State::Idle).await;
    assert_eq!((status.waiting, status.parked, status.blocked_by), (0, 0, None));
    assert_eq!(scenario.clients.read(name, "read_committed").await.len(), 3 + 3);
}

#[tokio::test]
async fn newer_values_and_tombstones_of_a_compacted_topic_are_never_overwritten() {
    let (scenario, user) = set_up("kr-compacted").await;
    let name = &scenario.name;
    scenario
        .clients
        .request("alterConfigs", json!({"resource": "TOPIC", "name": name, "set": {"cleanup.policy": "compact"}}))
        .await;
    let scenario = scenario.add_dead_letters(4, json!({})).await;
    let name = &scenario.name;
    let newer = json!([
        {"partition": 0, "key": base64("k0"), "value": base64("newer")},
        // As after partitions were added, the tombstone is in another partition than the record that failed.
        {"partition": 0, "key": base64("k1"), "value": null},
    ]);
    scenario.clients.request("produce", json!({"topic": name, "records": newer})).await;
    // An open transaction may yet commit, whereas an aborted one has changed nothing.
    for (partition, key, outcome) in [(0, "k2", "abort"), (1, "k3", "open")] {
        let records = json!([{"partition": partition, "key": base64(key), "value": base64("newer")}]);
        let request = json!({"topic": name, "records": records, "transaction": outcome, "transactionName": name});
        scenario.clients.request("produce", request).await;
    }
    scenario.create_replay("by-hand", json!({"selection": {"skipSuperseded": true}})).await;
    assert_eq!(scenario.until_previewed("by-hand").await.messages, 1);
    scenario.clients.request("endTransaction", json!({"transactionName": name, "commit": true})).await;

    scenario.start_consumer(accept()).await;
    apply_policy(&scenario, json!({"delay": "1s", "maxDelay": "2s", "selection": {"causes": ["Rejected"]}})).await;
    let status = until_status(&scenario, "the holds", |status| status.state == State::Idle && status.held > 0).await;
    assert_eq!((status.parked, status.held, status.is_blocked()), (3, 3, false));
    until("the Event", || scenario.events("MessagesParked"), |events| !events.is_empty()).await;

    let shown = user.run(&format!("show {name}"), 0).await;
    assert_contains(&shown, &["3 messages are parked (NewerRecordSameKey)"]);
    user.expect_output(&format!("{} --yes", suggested_command(&shown, "dismiss")), 0, &["3 of 3 dismissed."]).await;
    until_status(&scenario, "the dismissal", |status| status.parked == 0 && status.holds.is_empty()).await;
    assert_eq!(super::replaying::times_sent(&scenario, 4).await, [0, 0, 1, 0]);
}

#[tokio::test]
async fn accepting_a_lost_ledger_resends_nothing() {
    let scenario = Scenario::with_dead_letters("kr-auto-loss", 2).await;
    scenario.start_consumer(accept()).await;
    apply_policy(&scenario, json!({"delay": "1s", "maxDelay": "2s", "selection": {"causes": ["Rejected"]}})).await;
    until_status(&scenario, "the replay", |status| status.state == State::Idle && status.last_run.is_some()).await;
    scenario.clients.request("deleteTopic", json!({"topic": scenario.ledger()})).await;
    let status = scenario.until_dlq("Degraded", "True").await.status.expect("a status");
    let message = &conditions::find(&status.conditions, "Degraded").expect("Degraded").message;
    let command: Vec<_> = message.rsplit("kubectl ").next().expect("a command").split(' ').collect();
    Cluster::shared().await.kubectl(&command).await.expect("the loss is accepted");
    let status = until_status(&scenario, "the holds", |status| status.state == State::Idle && status.held == 2).await;
    assert_eq!(status.holds[0].problem, "LedgerWasLost");
    assert_eq!(super::replaying::times_sent(&scenario, 2).await, [1, 1]);
}
