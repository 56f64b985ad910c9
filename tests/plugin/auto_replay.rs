//! Automatic replay on real parts, and what the plugin shows of it.

mod application;
mod consumer_groups;
mod people;
mod prompts;

use super::user::{User, assert_contains, suggested_command};
use crate::support::{
    Cluster, Scenario, ScenarioOptions, accept, accept_except, base64, message, until,
};
use redrive::api::{AutoReplayState as State, AutoReplayStatus, conditions};
use redrive::kafka::admin::Admin;
use redrive::ledger::{Ledger, LedgerSpec};
use serde_json::{Value, json};
use std::time::Duration;

async fn set_up(name: &str) -> (Scenario, User) {
    (Scenario::start(name).await, User::in_namespace(name).await)
}

async fn until_status(
    scenario: &Scenario,
    goal: &str,
    is_reached: fn(&AutoReplayStatus) -> bool,
) -> AutoReplayStatus {
    let status = async || {
        let queue = scenario
            .dlqs()
            .get(&scenario.name)
            .await
            .expect("the ShareGroupDLQ");
        queue
            .status
            .and_then(|status| status.auto_replay)
            .map(|status| *status)
            .unwrap_or_default()
    };
    until(goal, status, is_reached).await
}

async fn apply_policy(scenario: &Scenario, policy: Value) {
    scenario
        .apply_dlq(json!({"autoReplay": policy, "groupConfig": {"share.delivery.count.limit": 2}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
}

#[tokio::test]
async fn outage_is_replayed_and_the_poison_message_is_parked() {
    let (scenario, user) = set_up("kr-auto").await;
    apply_policy(
        &scenario,
        json!({"delay": "2s", "maxDelay": "4s", "maxAttempts": 3, "messagesPerSecond": 10_000}),
    )
    .await;
    scenario.clients.produce(&scenario.name, 1000, 2).await;
    scenario.start_consumer(json!({"default": "RELEASE"})).await;
    until_status(&scenario, "a run during the outage", |status| {
        status.stopped_runs > 0
    })
    .await;
    let poison =
        json!({"default": "ACCEPT", "rules": [{"then": "RELEASE", "key": base64("k500")}]});
    scenario.clients.change_rules(&scenario.name, poison).await;
    let status = until_status(&scenario, "the recovery", |status| {
        status.state == State::Idle && status.parked > 0
    })
    .await;
    assert_eq!(
        (status.waiting, status.parked, status.outside_selection),
        (0, 1, 0)
    );

    // A record that has no dead letter was processed, so each message must have exactly one such
    // record.
    let records = scenario
        .clients
        .read(&scenario.name, "read_uncommitted")
        .await;
    let dead_letters = scenario.dead_letters().await;
    let source = |header: Option<String>| {
        header
            .and_then(|text| text.parse::<i64>().ok())
            .expect("a number")
    };
    let failed: Vec<_> = dead_letters
        .iter()
        .map(|record| {
            (
                source(record.header("__dlq.errors.partition")),
                source(record.header("__dlq.errors.offset")),
            )
        })
        .collect();
    let processed = records
        .iter()
        .filter(|record| !failed.contains(&(record.partition.into(), record.offset)));
    let mut keys: Vec<_> = processed.filter_map(|record| record.key.clone()).collect();
    let mut expected: Vec<_> = (0..1000)
        .filter(|i| *i != 500)
        .map(|i| format!("k{i}").into_bytes())
        .collect();
    keys.sort();
    expected.sort();
    assert!(keys == expected, "{} records were processed", keys.len());
    assert_eq!(
        records
            .iter()
            .filter(|record| record.key.as_deref() == Some(b"k500"))
            .count(),
        1 + 3
    );

    let metrics = async || {
        scenario
            .operator
            .get("/metrics")
            .await
            .expect("GET /metrics")
    };
    let parked = r#"redrive_parked_messages{queue_namespace="kr-auto",namespace="kr-auto",name="kr-auto"} 1"#;
    let metrics = until("the metric", metrics, |text| text.contains(parked)).await;
    assert!(
        !metrics
            .lines()
            .any(|line| line.starts_with("redrive_replay_end") && line.contains("Failed")),
        "{metrics}"
    );
    until(
        "the Event",
        || scenario.events("MessagesParked"),
        |events| !events.is_empty(),
    )
    .await;
    let replays = async || {
        scenario
            .replays()
            .list(&Default::default())
            .await
            .expect("the replays")
            .items
            .len()
    };
    until("old runs to be deleted", replays, |count| *count == 3).await;
    let log = scenario.operator.log();
    assert_eq!(
        log.matches("1 message has reached spec.autoReplay.maxAttempts")
            .count(),
        1
    );
    assert_contains(&log, &["backing off: ", "reason=MessagesReturned"]);

    user.expect_output("queues -o wide", 0, &["AUTO REPLAY", "1 parked"])
        .await;
    user.expect_output(
        "log kr-auto -o wide --limit 100",
        0,
        &["kr-auto-auto-1 automatic replay"],
    )
    .await;
    let shown = user.run("show kr-auto", 0).await;
    assert_contains(&shown, &["1 message is parked after 3 attempts."]);
    user.expect_output(
        &format!("{} --yes", suggested_command(&shown, "dismiss")),
        0,
        &["1 of 1 dismissed."],
    )
    .await;
    until_status(&scenario, "the dismissal", |status| status.parked == 0).await;
}

#[tokio::test]
async fn other_readers_block_but_a_lost_message_does_not() {
    let (scenario, user) = set_up("kr-auto-blocked").await;
    let name = &scenario.name;
    let policy = |readers: Value| json!({"delay": "1s", "selection": {"causes": ["Rejected"]}, "allowOtherReaders": readers});
    scenario
        .clients
        .start_share_consumer(
            "kr-auto-audit",
            "kr-auto-audit",
            name,
            json!({"default": "ACCEPT"}),
        )
        .await;
    apply_policy(&scenario, policy(json!(["another"]))).await;
    scenario.clients.produce(name, 4, 2).await;
    let once = json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "header": ["redrive.attempt", base64("1")]}]});
    scenario.start_consumer(once).await;
    let status = until_status(&scenario, "the block", |status| {
        status.state == State::Blocked
    })
    .await;
    assert_eq!(status.blocked_by.as_deref(), Some("OtherReaders"));
    user.expect_output(
        &format!("show {name}"),
        0,
        &["autoReplay.allowOtherReaders"],
    )
    .await;
    assert_contains(
        &scenario.operator.log(),
        &["AutoReplayBlocked", &status.message],
    );
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 1}),
        )
        .await;
    apply_policy(&scenario, policy(json!(["kr-auto-audit"]))).await;
    let status = until_status(&scenario, "the replay", |status| {
        status.state == State::Idle
    })
    .await;
    assert_eq!(
        (status.waiting, status.parked, status.blocked_by),
        (0, 0, None)
    );
    assert_eq!(
        scenario.clients.read(name, "read_committed").await.len(),
        3 + 3
    );
}

#[tokio::test]
async fn newer_values_and_tombstones_of_a_compacted_topic_are_never_overwritten() {
    let (scenario, user) = set_up("kr-compacted").await;
    let name = &scenario.name;
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": name, "set": {"cleanup.policy": "compact"}}),
        )
        .await;
    let scenario = scenario.add_dead_letters(4, json!({})).await;
    let name = &scenario.name;
    let newer = json!([
        {"partition": 0, "key": base64("k0"), "value": base64("newer")},
        // As after partitions were added, the tombstone is in another partition than the record
        // that failed.
        {"partition": 0, "key": base64("k1"), "value": null},
    ]);
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": newer}))
        .await;
    // An open transaction may yet commit, whereas an aborted one has changed nothing.
    for (partition, key, outcome) in [(0, "k2", "abort"), (1, "k3", "open")] {
        let records =
            json!([{"partition": partition, "key": base64(key), "value": base64("newer")}]);
        let request = json!({"topic": name, "records": records, "transaction": outcome, "transactionName": name});
        scenario.clients.request("produce", request).await;
    }
    scenario
        .create_replay("by-hand", json!({"selection": {"skipSuperseded": true}}))
        .await;
    assert_eq!(scenario.until_previewed("by-hand").await.messages, 1);
    scenario
        .clients
        .request(
            "endTransaction",
            json!({"transactionName": name, "commit": true}),
        )
        .await;

    scenario.start_consumer(accept()).await;
    apply_policy(
        &scenario,
        json!({"delay": "1s", "maxDelay": "2s", "selection": {"causes": ["Rejected"]}}),
    )
    .await;
    let status = until_status(&scenario, "the holds", |status| {
        status.state == State::Idle && status.held > 0
    })
    .await;
    assert_eq!(
        (status.parked, status.held, status.is_blocked()),
        (3, 3, false)
    );
    until(
        "the Event",
        || scenario.events("MessagesParked"),
        |events| !events.is_empty(),
    )
    .await;

    let shown = user.run(&format!("show {name}"), 0).await;
    assert_contains(&shown, &["3 messages are parked: a replay could undo"]);
    user.expect_output(
        &format!("{} --yes", suggested_command(&shown, "dismiss")),
        0,
        &["3 of 3 dismissed."],
    )
    .await;
    until_status(&scenario, "the dismissal", |status| {
        status.parked == 0 && status.holds.is_empty()
    })
    .await;
    assert_eq!(
        super::replaying::times_sent(&scenario, 4).await,
        [0, 0, 1, 0]
    );
}

#[tokio::test]
async fn accepting_a_lost_ledger_resends_nothing() {
    let scenario = Scenario::with_dead_letters("kr-auto-loss", 2).await;
    scenario.start_consumer(accept()).await;
    apply_policy(
        &scenario,
        json!({"delay": "1s", "maxDelay": "2s", "selection": {"causes": ["Rejected"]}}),
    )
    .await;
    until_status(&scenario, "the replay", |status| {
        status.state == State::Idle && status.last_run.is_some()
    })
    .await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.ledger()}))
        .await;
    let status = scenario
        .until_dlq("Degraded", "True")
        .await
        .status
        .expect("a status");
    let message = &conditions::find(&status.conditions, "Degraded")
        .expect("Degraded")
        .message;
    let command: Vec<_> = message
        .rsplit("kubectl ")
        .next()
        .expect("a command")
        .split(' ')
        .collect();
    scenario.create_replay("by-hand", json!({})).await;
    assert_eq!(
        scenario.until_previewed("by-hand").await.problems[0].name(),
        "LedgerWasLost"
    );
    // Another queue has created the next ledger by the time that the command is run.
    let ledger = LedgerSpec::new(scenario.ledger(), 1, Some(1));
    Ledger::ensure(&Admin::connect(&scenario.kafka.settings()), &ledger)
        .await
        .expect("a new ledger");
    Cluster::shared()
        .await
        .kubectl(&command)
        .await
        .expect("the loss is accepted");
    let status = until_status(&scenario, "the holds", |status| {
        status.state == State::Idle && status.held == 2
    })
    .await;
    assert_eq!(status.holds[0].problem, "LedgerWasLost");
    assert_eq!(super::replaying::times_sent(&scenario, 2).await, [1, 1]);
}

/// Returns a queue in which these values failed, all with the same key.
async fn failed_updates(name: &str, values: &[&str]) -> Scenario {
    let scenario = Scenario::with_options(
        name,
        0,
        ScenarioOptions {
            partitions: 1,
            dlq: json!({}),
        },
    )
    .await;
    let records: Vec<_> = values
        .iter()
        .map(|value| json!({"key": base64("account"), "value": base64(value)}))
        .collect();
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(values.len()).await;
    scenario
}

async fn replay_rejected(scenario: &Scenario, step_timeout: u32) {
    let policy = json!({
        "delay": "1s", "maxDelay": "2s", "maxAttempts": 20, "selection": {"causes": ["Rejected"]},
        "canary": {"initialStepSize": 1, "stepTimeoutSeconds": step_timeout},
    });
    apply_policy(scenario, policy).await;
}

async fn until_recovered(scenario: &Scenario) -> AutoReplayStatus {
    until_status(scenario, "the recovery", |status| {
        status.state == State::Idle && status.last_run.is_some()
    })
    .await
}

#[tokio::test]
async fn updates_of_one_key_stay_in_order_and_an_oversized_one_is_parked() {
    let large: String = (0..2000_u64)
        .map(|number| format!("{:x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
        .collect();
    let scenario = failed_updates("kr-auto-order", &["0", "1", "2", &large, "3", "4", "5"]).await;
    let limit =
        json!({"resource": "TOPIC", "name": scenario.name, "set": {"max.message.bytes": "4000"}});
    scenario.clients.request("alterConfigs", limit).await;
    scenario.start_consumer(json!({"default": "REJECT"})).await;
    replay_rejected(&scenario, 60).await;
    until_status(&scenario, "a run during the outage", |status| {
        status.stopped_runs > 0
    })
    .await;
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    let status = until_recovered(&scenario).await;
    assert_eq!(
        (status.parked, status.holds[0].problem.as_str()),
        (1, "TooLarge")
    );
    assert_eq!(
        scenario.clients.accepted(&scenario.name).await,
        ["0", "1", "2", "3", "4", "5"]
    );
}

#[tokio::test]
async fn manifest_without_a_token_takes_over_from_a_run() {
    let scenario = Scenario::with_dead_letters("kr-auto-manifest", 600).await;
    scenario.start_consumer(accept()).await;
    apply_policy(
        &scenario,
        json!({"delay": "1s", "messagesPerSecond": 10, "selection": {"causes": ["Rejected"]}}),
    )
    .await;
    let replayed = async || {
        let sent = super::replaying::times_sent(&scenario, 600).await;
        sent.iter().sum::<usize>()
    };
    until("the run to send", replayed, |count| *count > 0).await;

    let spec = json!({"action": "Replay", "messagesPerSecond": 1000});
    scenario.create_replay("by-hand", spec).await;
    let (reason, status) = scenario.until_finished("by-hand").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    until_recovered(&scenario).await;
    assert_eq!(super::replaying::times_sent(&scenario, 600).await, [1; 600]);
}

#[tokio::test]
async fn hung_consumer_gets_one_message() {
    let scenario = failed_updates("kr-auto-hung", &["0", "1", "2", "3"]).await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    replay_rejected(&scenario, 2).await;
    let is_waiting = |status: &AutoReplayStatus| {
        status.state == State::WaitingForConsumer && status.overdue_time.is_some()
    };
    assert_eq!(
        until_status(&scenario, "the wait", is_waiting)
            .await
            .waiting,
        3
    );
    assert_eq!(
        scenario
            .clients
            .read(&scenario.name, "read_committed")
            .await
            .len(),
        4 + 1
    );
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    until_recovered(&scenario).await;
    assert_eq!(
        scenario.clients.accepted(&scenario.name).await,
        ["0", "1", "2", "3"]
    );
}

#[tokio::test]
async fn lagging_consumer_is_drained_by_one_run() {
    let scenario = failed_updates("kr-auto-lag", &["0", "1", "2"]).await;
    scenario.clients.produce(&scenario.name, 60, 1).await;
    scenario.start_consumer(json!({"default": "HOLD"})).await;
    replay_rejected(&scenario, 6).await;
    let mut pace = tokio::time::interval(Duration::from_millis(300));
    for offset in 4..64 {
        pace.tick().await;
        scenario
            .clients
            .change_rules(
                &scenario.name,
                accept_except(&format!("{offset}-62"), "HOLD"),
            )
            .await;
    }
    let status = until_recovered(&scenario).await;
    assert_eq!(
        scenario.clients.accepted(&scenario.name).await[60..],
        ["0", "1", "2"]
    );
    assert_eq!(status.last_run.map(|run| run.number), Some(1));
}
