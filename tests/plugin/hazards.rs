//! Messages that would do harm are not sent unasked, even by a user who reads no warning.

use super::replaying::set_up;
use super::user::{User, assert_contains};
use crate::compat::dashboard::Dashboard;
use crate::support::{Scenario, ScenarioOptions, accept, base64, message, reason, until};
use serde_json::{Value, json};

const BLOCKED: i32 = 4;

async fn compacted_queue(name: &str, count: usize) -> (Scenario, User) {
    let (scenario, user) = set_up(name, count).await;
    let compact = json!({"resource": "TOPIC", "name": name, "set": {"cleanup.policy": "compact"}});
    scenario.clients.request("alterConfigs", compact).await;
    scenario.start_consumer(accept()).await;
    (scenario, user)
}

/// Writes a record to the source, and waits until the consumer has processed it.
async fn produce(scenario: &Scenario, key: &str, value: Option<&str>, headers: Value) {
    let record = json!({"key": base64(key), "value": value.map(base64), "headers": headers});
    let request = json!({"topic": scenario.name, "records": [record]});
    scenario.clients.request("produce", request).await;
    let is_processed = |values: &Vec<String>| values.iter().any(|it| it == value.unwrap_or(""));
    until("the new record", || processed(scenario), is_processed).await;
}

async fn processed(scenario: &Scenario) -> Vec<String> {
    scenario.clients.accepted(&scenario.name).await
}

async fn expire_source(scenario: &Scenario) {
    let all = json!({"topic": scenario.name, "partition": 0, "before": -1});
    scenario.clients.request("deleteRecords", all).await;
}

/// Starts a slow replay, and pauses it once the consumer has everything that was sent.
async fn start_and_pause(scenario: &Scenario, replay: &str) {
    let spec = json!({"action": "Replay", "messagesPerSecond": 1});
    scenario.create_replay(replay, spec).await;
    scenario.until_sent(replay, 1).await;
    scenario
        .patch_replay(replay, json!({"suspend": true}))
        .await;
    scenario
        .until_replay(replay, "the pause", |status| {
            let progress = status.progress.clone().unwrap_or_default();
            reason(status) == "Suspended" && progress.settled == progress.sent
        })
        .await;
}

async fn resume(scenario: &Scenario, replay: &str) {
    let spec = json!({"suspend": false, "messagesPerSecond": 1000});
    scenario.patch_replay(replay, spec).await;
}

#[tokio::test]
async fn newer_value_and_tombstone_stand_unless_allowed() {
    let name = "kr-newer";
    let (scenario, user) = compacted_queue(name, 6).await;
    produce(&scenario, "k0", Some("newer"), json!([])).await;
    produce(&scenario, "k1", None, json!([])).await;

    let expected = [
        "Blocked: 2 messages have a newer record",
        "kubectl redrive dismiss sgdlq/kr-newer --message 0@0-1",
        "To send the other 4: add --skip-unsendable To send them anyway: add --allow NewerRecordSameKey",
    ];
    user.expect_output("replay kr-newer --yes", BLOCKED, &expected)
        .await;
    scenario
        .create_replay("manifest", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("manifest").await.0, "Blocked");
    scenario.create_replay("page", json!({})).await;
    scenario.until_previewed("page").await;
    let page = Dashboard::local(name)
        .await
        .page("/replays/kr-newer/page")
        .await;
    assert_contains(
        &page,
        &[
            "Leave 2 messages in the queue",
            "Replay 4 messages",
            "Send them anyway",
        ],
    );

    // A copy overwrites nothing, until its own compacted target has a newer value.
    let scratch = "kr-newer-scratch";
    scenario
        .clients
        .create_topic(scratch, 1, json!({"cleanup.policy": "compact"}))
        .await;
    let copy = format!("preview {name} --to {scratch} --strategy all-at-once");
    user.run(&copy, 0).await;
    let newer =
        json!({"topic": scratch, "records": [{"key": base64("k5"), "value": base64("newer")}]});
    scenario.clients.request("produce", newer).await;
    user.expect_output(&copy, BLOCKED, &["1 message has a newer record"])
        .await;

    let mut terminal = user.run_on_terminal("replay kr-newer");
    terminal
        .wait_for("Send the other 4 messages to kr-newer? [y/N]")
        .await;
    terminal.press("y\n");
    let ending = terminal.wait_for_exit(0).await;
    assert_contains(&ending, &["2 were skipped"]);
    assert!(!ending.contains("redrive rest"), "{ending}");
    assert_eq!(
        processed(&scenario).await,
        ["newer", "", "v2", "v3", "v4", "v5"]
    );

    user.run("replay kr-newer --yes --skip-unsendable", BLOCKED)
        .await;
    user.run("replay kr-newer --yes --allow NewerRecordSameKey", 0)
        .await;
    assert_eq!(processed(&scenario).await[6..], ["v0", "v1"]);
}

#[tokio::test]
async fn value_written_during_a_pause_stands() {
    let (scenario, _) = compacted_queue("kr-newer-later", 60).await;
    start_and_pause(&scenario, "slow").await;
    produce(&scenario, "k59", Some("newer"), json!([])).await;
    resume(&scenario, "slow").await;

    let (reason, status) = scenario.until_finished("slow").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let values = processed(&scenario).await;
    assert!(
        values.len() == 60 && !values.contains(&"v59".into()),
        "{values:?}"
    );
    scenario.until_open(&scenario.name, 1).await;
}

#[tokio::test]
async fn copies_without_headers_are_sent_only_if_no_consumer_needs_any() {
    let name = "kr-headers";
    let options = ScenarioOptions {
        partitions: 1,
        dlq: json!({"copyRecords": true}),
    };
    let scenario = Scenario::with_options(name, 60, options).await;
    let user = User::in_namespace(name).await;
    scenario.start_consumer(accept()).await;

    start_and_pause(&scenario, "slow").await;
    expire_source(&scenario).await;
    resume(&scenario, "slow").await;
    let (_, status) = scenario.until_finished("slow").await;
    assert_contains(&message(&status), &["copy has no headers"]);
    for record in scenario.clients.read(name, "read_committed").await {
        assert!(record.header("app.id").is_some(), "{record:?}");
    }

    expire_source(&scenario).await;
    let before = processed(&scenario).await.len();
    let replay = "replay kr-headers --yes";
    user.expect_output(
        replay,
        BLOCKED,
        &["no record left", "add --allow HeadersLost"],
    )
    .await;
    produce(
        &scenario,
        "new",
        Some("booked"),
        json!([["tenant", base64("acme")]]),
    )
    .await;
    user.expect_output(replay, BLOCKED, &["headers that consumers may need"])
        .await;
    user.run("preview kr-headers --set-header tenant=acme", 0)
        .await;
    assert_eq!(processed(&scenario).await[before..], ["booked"]);

    expire_source(&scenario).await;
    produce(
        &scenario,
        "new",
        Some("traced"),
        json!([["traceparent", base64("00-1-2-01")]]),
    )
    .await;
    user.run(replay, 0).await;
    let mut values = processed(&scenario).await;
    values.retain(|value| value.starts_with('v'));
    values.sort_by_key(|value| value[1..].parse::<usize>().expect("a number"));
    assert_eq!(
        values,
        Vec::from_iter((0..60).map(|index| format!("v{index}")))
    );
}
