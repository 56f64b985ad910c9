//! Dead letters that must not be replayed, or not without the user's consent.

use super::handmade::{
    RECOVERER, RETRY_TOPICS, commit, fail_records, replayed, spring_dead_letter, start_consumer,
    write_dead_letters,
};
use super::{ReplayTotals, assert_blockers, counts, problem, run_query};
use crate::support::{GroupScenario, base64, until};
use redrive::api::SettlementStrength;
use redrive::api::dlq_query::{Content, MessagesQuestion};
use serde_json::json;

#[tokio::test]
async fn uncommitted_messages_block_but_a_short_timeout_does_not() {
    let name = "fw-uncommitted";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 3).await;
    commit(&scenario, name, name, 2).await;
    scenario
        .apply_queue(json!({"commitIntervalSeconds": 45}))
        .await;
    scenario.until_open(3).await;
    let preview = scenario
        .replay("early", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_blockers(&preview, &["NotCommitted"]);
    assert_eq!(problem(&preview, "NotCommitted").messages, 1);

    commit(&scenario, name, name, 3).await;
    let preview = scenario
        .preview("short", json!({"canary": {"stepTimeoutSeconds": 44}}))
        .await;
    assert_blockers(&preview, &[]);
    assert_eq!(replayed(&scenario).await, []);
}

#[tokio::test]
async fn preview_waits_for_a_pending_commit() {
    let name = "fw-pending";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 3).await;
    commit(&scenario, name, name, 2).await;
    scenario
        .apply_queue(json!({"commitIntervalSeconds": 45}))
        .await;
    scenario.until_open(3).await;
    scenario.create_replay("fresh", json!({})).await;
    until(
        "the wait",
        async || scenario.base.operator.log(),
        |log| log.contains("waits for a commit"),
    )
    .await;

    // A failure during the wait is not committed either, and must not block in turn.
    let record = json!({"key": base64("k3"), "value": base64("v3"), "partition": 0});
    let request = json!({"topic": name, "records": [record]});
    scenario.base.clients.request("produce", request).await;
    write_dead_letters(
        &scenario,
        vec![spring_dead_letter(RECOVERER, name, 3, name)],
        "none",
    )
    .await;
    commit(&scenario, name, name, 3).await;
    let preview = scenario.base.until_previewed("fresh").await;
    assert_blockers(&preview, &[]);
    assert_eq!(preview.messages, 3);
}

#[tokio::test]
async fn inexact_copy_needs_consent() {
    let name = "fw-inexact";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 2).await;
    scenario
        .base
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 1}),
        )
        .await;
    start_consumer(&scenario, name, name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(2).await;
    let preview = scenario
        .replay("refused", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_blockers(&preview, &["InexactCopy"]);
    assert_eq!(problem(&preview, "InexactCopy").messages, 1);

    scenario
        .replay("allowed", json!({"allowInexactCopies": true}), "AllSettled")
        .await;
    let copy = ("copy of v0".into(), vec!["app.id".into()]);
    let original = ("v1".into(), vec!["app.id".into(), "app.null".into()]);
    assert_eq!(replayed(&scenario).await, [copy, original]);
}

#[tokio::test]
async fn unknown_retry_topics_block_until_declared() {
    let name = "fw-hops";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RETRY_TOPICS, 1).await;
    scenario
        .apply_queue(json!({"format": "SpringRetryTopics"}))
        .await;
    scenario.until_open(1).await;
    let preview = scenario.preview("unknown", json!({})).await;
    assert_blockers(&preview, &["RetryTopicMismatch"]);

    scenario
        .base
        .clients
        .create_topic("fw-hops.again", 1, json!({}))
        .await;
    commit(&scenario, "fw-hops.again", "fw-hops.again", 0).await;
    let hops = json!([{"name": "fw-hops.again", "groupId": "fw-hops.again"}]);
    scenario
        .apply_queue(json!({"format": "SpringRetryTopics", "retryTopics": hops}))
        .await;
    scenario.until_reason(name, "Ready", "Ready").await;
    let preview = scenario.preview("declared", json!({})).await;
    assert_blockers(&preview, &[]);
    assert_eq!(preview.settlement, Some(SettlementStrength::Confirmed));
}

#[tokio::test]
async fn aborted_dead_letters_and_those_of_another_group_are_no_messages() {
    let name = "fw-shared";
    let other = "fw-shared-audit";
    let scenario = GroupScenario::start(name).await;
    scenario.base.clients.produce(name, 4, 1).await;
    let dead_letter = |offset, group| spring_dead_letter(RECOVERER, name, offset, group);
    write_dead_letters(&scenario, vec![dead_letter(0, name)], "abort").await;
    write_dead_letters(
        &scenario,
        vec![
            dead_letter(1, other),
            dead_letter(2, other),
            dead_letter(2, name),
        ],
        "commit",
    )
    .await;
    write_dead_letters(&scenario, vec![dead_letter(3, name)], "none").await;
    for group in [name, other] {
        start_consumer(&scenario, group, name).await;
    }
    scenario.until_committed().await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(2).await;
    scenario
        .apply_named_queue("audit", json!({"groupId": other}))
        .await;
    scenario.until_open_in("audit", 2).await;

    assert_blockers(
        &scenario.preview("alone", json!({})).await,
        &["OtherReaders"],
    );
    let status = scenario
        .replay("both", json!({"allowOtherReaders": [other]}), "AllSettled")
        .await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 2,
            settled: 2,
            returned: 0
        }
    );
    let values: Vec<_> = replayed(&scenario)
        .await
        .into_iter()
        .map(|(value, _)| value)
        .collect();
    assert_eq!(values, ["v2", "v3"]);
    scenario.until_open(0).await;
}

#[tokio::test]
async fn topics_outside_the_sources_are_not_read_or_written() {
    let name = "fw-outside";
    let foreign = "fw-outside-payroll";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    clients.create_topic(foreign, 1, json!({})).await;
    clients.produce(foreign, 8, 1).await;
    fail_records(&scenario, RECOVERER, 1).await;
    write_dead_letters(
        &scenario,
        vec![spring_dead_letter(RECOVERER, foreign, 7, name)],
        "none",
    )
    .await;
    scenario.apply_queue(json!({})).await;
    scenario.until_reason(name, "Ready", "Ready").await;

    let preview = scenario
        .replay("all", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_eq!(problem(&preview, "UnknownSource").messages, 1);
    let messages = run_query::<MessagesQuestion>(&scenario, json!({}))
        .await
        .messages;
    let values: Vec<_> = messages
        .iter()
        .filter_map(|message| message.value.as_ref().and_then(Content::text))
        .collect();
    assert!(
        values.contains(&"v0") && !values.contains(&"v7"),
        "{values:?}"
    );
    assert_eq!(clients.read(foreign, "read_uncommitted").await.len(), 8);
}
