//! Topics that were copied to a new cluster, the source without its first records. Each position in
//! a dead letter then names a healthy neighbor of the record that failed.

use super::handmade::{
    RECOVERER, commit, replayed, spring_dead_letter, start_consumer, until_left, write_dead_letters,
};
use super::incident::{fast_queue, order};
use super::{assert_blockers, problem, run_query};
use crate::support::frameworks::JavaApplication;
use crate::support::{GroupScenario, base64, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::api::dlq_query::{Content, MessagesQuestion};
use serde_json::{Value, json};

const RECORDS: i64 = 25;
const FAILED: [i64; 3] = [8, 12, 16];
/// How many records at the start of the source the migration left behind.
const SHIFT: i64 = 5;

/// Returns a timestamp for each record, a second apart and an hour old.
fn distinct_timestamps() -> Vec<i64> {
    let start = jiff::Timestamp::now().as_millisecond() - 3_600_000;
    (0..RECORDS).map(|id| start + id * 1000).collect()
}

/// Writes the records from `first` on, so that record `first` has offset 0, and commits past them.
async fn produce_from(scenario: &GroupScenario, first: i64, timestamps: &[i64]) {
    let name = &scenario.base.name;
    let mut records = Vec::new();
    for id in first..RECORDS {
        let (key, value) = (base64(&format!("k{id}")), base64(&format!("v{id}")));
        records.push(json!({"key": key, "value": value, "partition": 0, "timestamp": timestamps[id as usize]}));
    }
    scenario
        .base
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    commit(scenario, name, name, RECORDS - first).await;
    start_consumer(scenario, name, name).await;
}

/// Returns a dead letter of Spring's recoverer that records the original's timestamp.
fn timed_dead_letter(scenario: &GroupScenario, offset: i64, timestamp: i64, kind: &str) -> Value {
    let mut dead_letter =
        spring_dead_letter(RECOVERER, &scenario.base.name, offset, &scenario.group);
    // As a JSON serializer writes it, so that the key proves nothing.
    dead_letter["key"] = base64(&format!("\"k{offset}\"")).into();
    dead_letter["headers"]
        .as_array_mut()
        .expect("headers")
        .extend([
            json!([
                "kafka_dlt-original-timestamp",
                BASE64_STANDARD.encode(timestamp.to_be_bytes())
            ]),
            json!(["kafka_dlt-original-timestamp-type", base64(kind)]),
        ]);
    dead_letter
}

async fn fail_in_spring(scenario: &GroupScenario, timestamps: &[i64], kind: &str) {
    let records = FAILED.map(|id| timed_dead_letter(scenario, id, timestamps[id as usize], kind));
    write_dead_letters(scenario, records.into(), "none").await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(FAILED.len()).await;
}

/// Returns the sorted values that `messages` shows.
async fn shown(scenario: &GroupScenario) -> Vec<String> {
    let messages = run_query::<MessagesQuestion>(scenario, json!({}))
        .await
        .messages;
    let values = messages
        .iter()
        .filter_map(|message| message.value.as_ref().and_then(Content::text));
    let mut values: Vec<_> = values.map(str::to_owned).collect();
    values.sort();
    values
}

async fn sent(scenario: &GroupScenario) -> Vec<String> {
    replayed(scenario)
        .await
        .into_iter()
        .map(|(value, _)| value)
        .collect()
}

#[tokio::test]
async fn spring_processes_every_order_once_across_a_migration() {
    let name = "fw-migrated";
    let scenario = GroupScenario::start(name).await;
    let (clients, bootstrap) = (&scenario.base.clients, scenario.base.kafka.direct());
    // Only odd orders fail.
    let ids: Vec<_> = (0..RECORDS)
        .map(|index| index as usize * 2 + usize::from(FAILED.contains(&index)))
        .collect();
    let records: Vec<_> = std::iter::zip(&ids, distinct_timestamps())
        .map(|(id, timestamp)| json!({"value": base64(&order(*id)), "partition": 0, "timestamp": timestamp}))
        .collect();
    clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    let application = JavaApplication::deploy(
        "spring",
        name,
        &[("bootstrap", &bootstrap), ("topic", name), ("group", name)],
    );
    scenario.until_committed().await;
    application.stop();
    until_left(&scenario, name).await;

    clients.request("deleteTopic", json!({"topic": name})).await;
    let create = || {
        clients.try_request(
            "createTopic",
            json!({"topic": name, "partitions": 2, "configs": {}}),
        )
    };
    until("the new topic", create, Result::is_ok)
        .await
        .expect("the topic is created");
    clients
        .request(
            "produce",
            json!({"topic": name, "records": records[SHIFT as usize..]}),
        )
        .await;
    commit(&scenario, name, name, RECORDS - SHIFT).await;
    application.fix();
    application.restart();
    scenario.apply_queue(json!({})).await;
    scenario.until_open(FAILED.len()).await;

    let preview = scenario
        .replay("refused", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_blockers(&preview, &["InexactCopy"]);
    scenario
        .replay("copies", json!({"allowInexactCopies": true}), "AllSettled")
        .await;
    assert_eq!(application.processed(), ids);
}

#[tokio::test]
async fn neighbors_at_shifted_positions_are_never_shown_or_sent() {
    let scenario = GroupScenario::start("fw-shifted").await;
    let timestamps = distinct_timestamps();
    produce_from(&scenario, SHIFT, &timestamps).await;
    fail_in_spring(&scenario, &timestamps, "CreateTime").await;
    assert_eq!(
        shown(&scenario).await,
        ["copy of v12", "copy of v16", "copy of v8"]
    );

    // Vouching for the topic does not outweigh the records.
    let trusting = json!({"trustSources": ["fw-shifted"]});
    let preview = scenario
        .replay("refused", trusting, "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_blockers(&preview, &["InexactCopy"]);
    assert_eq!(problem(&preview, "PositionsDiffer").messages, 3);
    assert!(sent(&scenario).await.is_empty());

    scenario
        .replay("allowed", json!({"allowInexactCopies": true}), "AllSettled")
        .await;
    assert_eq!(
        sent(&scenario).await,
        ["copy of v8", "copy of v12", "copy of v16"]
    );
    scenario.until_open(0).await;
}

#[tokio::test]
async fn neighbor_with_the_same_timestamp_is_held_even_after_the_others_are_closed() {
    let scenario = GroupScenario::start("fw-shifted-burst").await;
    let mut timestamps = distinct_timestamps();
    timestamps[17] = timestamps[12];
    produce_from(&scenario, SHIFT, &timestamps).await;
    fail_in_spring(&scenario, &timestamps, "CreateTime").await;

    let preview = scenario
        .preview("all", json!({"allowInexactCopies": true}))
        .await;
    assert_blockers(&preview, &["PositionsSuspect"]);
    assert_eq!(problem(&preview, "PositionsSuspect").messages, 1);
    scenario
        .replay(
            "copies",
            json!({"allowInexactCopies": true, "onUnsendable": "Skip"}),
            "AllSettled",
        )
        .await;
    scenario.until_open(1).await;

    let preview = scenario
        .replay("rest", json!({}), "Blocked")
        .await
        .preview
        .expect("a preview");
    assert_blockers(&preview, &["PositionsSuspect"]);
    assert_eq!(sent(&scenario).await, ["copy of v8", "copy of v16"]);
    assert_blockers(
        &scenario
            .preview("trusted", json!({"trustSources": ["fw-shifted-burst"]}))
            .await,
        &[],
    );
}

#[tokio::test]
async fn exact_copies_are_sent_although_all_neighbors_share_a_timestamp() {
    let name = "fw-shifted-exact";
    let scenario = GroupScenario::start(name).await;
    let timestamp = distinct_timestamps()[0];
    produce_from(&scenario, SHIFT, &[timestamp; RECORDS as usize]).await;
    let mut records = Vec::new();
    for id in FAILED {
        let headers = json!([
            ["__connect.errors.topic", base64(name)],
            ["__connect.errors.partition", base64("0")],
            ["__connect.errors.offset", base64(&id.to_string())],
        ]);
        let (key, value) = (base64(&format!("k{id}")), base64(&format!("v{id}")));
        records.push(json!({"key": key, "value": value, "partition": 0, "timestamp": timestamp, "headers": headers}));
    }
    write_dead_letters(&scenario, records, "none").await;
    scenario.apply_queue(fast_queue("Connect")).await;
    scenario.until_open(3).await;

    assert_eq!(shown(&scenario).await, ["v12", "v16", "v8"]);
    let preview = scenario
        .replay("all", json!({}), "AllSettled")
        .await
        .preview
        .expect("a preview");
    assert_eq!(problem(&preview, "PositionsDiffer").messages, 3);
    assert_eq!(sent(&scenario).await, ["v8", "v12", "v16"]);
}

#[tokio::test]
async fn originals_with_the_brokers_timestamps_are_sent_without_a_warning() {
    let name = "fw-unshifted";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    let config = json!({"resource": "TOPIC", "name": name, "set": {"message.timestamp.type": "LogAppendTime"}});
    clients.request("alterConfigs", config).await;
    produce_from(&scenario, 0, &distinct_timestamps()).await;
    let records = clients
        .request(
            "readTopic",
            json!({"topic": name, "isolation": "read_committed"}),
        )
        .await;
    let records = records.as_array().expect("records");
    let timestamps: Vec<_> = records
        .iter()
        .map(|record| record["timestamp"].as_i64().expect("a timestamp"))
        .collect();
    fail_in_spring(&scenario, &timestamps, "LogAppendTime").await;

    assert_eq!(shown(&scenario).await, ["v12", "v16", "v8"]);
    let preview = scenario
        .replay("all", json!({}), "AllSettled")
        .await
        .preview
        .expect("a preview");
    assert!(
        preview
            .problems
            .iter()
            .all(|problem| !problem.name().starts_with("Positions")),
        "{:?}",
        preview.problems
    );
    assert_eq!(sent(&scenario).await, ["v8", "v12", "v16"]);
}

#[tokio::test]
async fn single_neighbor_with_the_same_timestamp_is_told_apart_by_its_key() {
    let scenario = GroupScenario::start("fw-shifted-key").await;
    let timestamps = vec![distinct_timestamps()[0]; RECORDS as usize];
    produce_from(&scenario, SHIFT, &timestamps).await;
    let mut dead_letter = timed_dead_letter(&scenario, 8, timestamps[8], "CreateTime");
    dead_letter["key"] = base64("k8").into();
    write_dead_letters(&scenario, vec![dead_letter], "none").await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(1).await;
    assert_eq!(shown(&scenario).await, ["copy of v8"]);
    scenario.replay("refused", json!({}), "Blocked").await;
    scenario
        .replay("copy", json!({"allowInexactCopies": true}), "AllSettled")
        .await;
    assert_eq!(sent(&scenario).await, ["copy of v8"]);
}
