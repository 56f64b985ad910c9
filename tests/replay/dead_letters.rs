//! Replays of a dead-letter topic that keeps growing or that holds dead letters without a message.

use super::helpers::{replay_spec, sent_count};
use crate::support::{
    ConsumedRecord, Kafka, Scenario, ScenarioOptions, accept, base64, message, until,
};
use serde_json::json;
use std::collections::BTreeSet;

#[tokio::test]
async fn selection_is_exact_while_dead_letters_keep_arriving() {
    let name = "replay-load";
    let scenario = Scenario::with_dead_letters(name, 2000).await;
    let traffic = json!([{"key": base64("traffic"), "value": base64("v")}]);
    let producer = json!({"name": name, "topic": name, "records": traffic, "everyMillis": 5});
    scenario.clients.request("startTraffic", producer).await;
    scenario
        .start_consumer(
            json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "key": base64("traffic")}]}),
        )
        .await;
    let dlq_end = || async {
        scenario
            .clients
            .request("offsets", json!({"topic": scenario.dead_letter_topic()}))
            .await["0"]["end"]
            .as_i64()
    };
    until("dead letters from the live traffic", dlq_end, |end| {
        end.is_some_and(|end| end > 2100)
    })
    .await;
    scenario
        .create_replay(
            "oldest",
            replay_spec(json!({"selection": {"limit": 2000}, "messagesPerSecond": 1_000_000})),
        )
        .await;
    let (reason, status) = scenario.until_finished("oldest").await;
    let end = dlq_end().await;
    scenario
        .clients
        .request("stopTraffic", json!({"name": name}))
        .await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(
        end.is_some_and(|end| end > 2300),
        "dead letters must keep arriving during the replay: {end:?}"
    );
    let replayed = scenario.replayed(name, "oldest", "read_uncommitted").await;
    let selected: BTreeSet<_> = (0..2000)
        .map(|offset| format!("dlq.{name}-0@{offset}"))
        .collect();
    assert_eq!(replayed.len(), 2000);
    assert_eq!(replayed.into_iter().collect::<BTreeSet<_>>(), selected);
}

#[tokio::test]
async fn dead_letter_of_transaction_marker_is_skipped() {
    replay_past_markers("replay-phantom", false).await;
}

#[tokio::test]
async fn copy_of_transaction_marker_is_skipped() {
    replay_past_markers("replay-phantom-copy", true).await;
}

async fn replay_past_markers(name: &str, copy_records: bool) {
    let kafka = Kafka::shared().await;
    let mut setting = ScenarioOptions::with_lock_millis(1000);
    setting.dlq["copyRecords"] = json!(copy_records);
    kafka
        .clients()
        .create_topic(name, setting.partitions as i32, json!({}))
        .await;
    let scenario = Scenario::start_with_topic(kafka, name, setting.partitions).await;
    scenario.apply_dlq(setting.dlq).await;
    scenario.until_dlq("Ready", "True").await;
    let five: Vec<_> = (0..5)
        .map(|i| json!({"partition": 0, "value": base64(&i.to_string())}))
        .collect();
    for _ in 0..2 {
        scenario
            .clients
            .request(
                "produce",
                json!({"topic": name, "records": five, "transaction": "commit"}),
            )
            .await;
    }
    for _ in 0..2 {
        let crashing = scenario.clients.in_separate_process();
        crashing
            .start_share_consumer("crashing", name, name, json!({"default": "CRASH"}))
            .await;
        crashing.until_crashed().await;
    }
    // The topic holds ten records, plus transaction markers at offsets 5 and 11.
    let records = until(
        "the dead letters",
        || scenario.dead_letters(),
        |records| records.len() >= 11,
    )
    .await;
    let source_offset =
        |record: &ConsumedRecord| record.header("__dlq.errors.offset").unwrap_or_default();
    assert!(
        records.iter().any(|record| source_offset(record) == "5"),
        "this Kafka version no longer dead-letters transaction markers: {records:?}"
    );
    scenario.start_consumer(accept()).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), sent_count(&status)),
        ("AllSettled", 10),
        "{}",
        message(&status)
    );
    let summary = status
        .preview
        .map(|preview| preview.summary)
        .unwrap_or_default();
    assert!(summary.contains("offsets that hold no record"), "{summary}");
    let records = scenario.clients.read(name, "read_uncommitted").await;
    let origins: BTreeSet<_> = records
        .iter()
        .filter_map(|record| record.header("redrive.replayed_from"))
        .collect();
    let expected = (0..5)
        .chain(6..11)
        .map(|offset| format!("{name}-0@{offset}"));
    assert_eq!(origins, expected.collect());
}
