//! A replay sends the original record byte for byte, and only for its own group's dead letters.

use crate::support::{ConsumedRecord, Scenario, accept, message, until};
use redrive::api::ProblemKind;
use serde_json::{Value, json};

/// Returns the record without its offset and the headers that Redrive adds.
fn without_replay_metadata(record: &ConsumedRecord) -> ConsumedRecord {
    let original_headers = record
        .headers
        .iter()
        .filter(|(key, _)| !key.starts_with(b"redrive."));
    ConsumedRecord {
        offset: 0,
        headers: original_headers.cloned().collect(),
        ..record.clone()
    }
}

#[tokio::test]
async fn null_empty_and_binary_fields_are_preserved() {
    let scenario = Scenario::start("records-exact").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    // In base64, "YQ==" is "a" and "//79" is invalid UTF-8.
    let headers = json!([
        ["a", "MQ=="],
        ["b", null],
        ["a", "Mg=="],
        ["c", ""],
        ["d", "//79"]
    ]);
    let records = json!([
        {"partition": 0, "key": "YQ==", "value": "YQ==", "headers": headers},
        {"partition": 0, "key": null, "value": "YQ=="},
        {"partition": 0, "key": "", "value": "YQ=="},
        {"partition": 0, "key": "YQ==", "value": null},
        {"partition": 0, "key": "YQ==", "value": ""},
        {"partition": 0, "key": "//79", "value": "AAEC", "headers": [["redrive.attempt", "OTk="]]},
    ]);
    for codec in ["none", "zstd", "gzip", "lz4", "snappy"] {
        let properties = json!({"compression.type": codec});
        let arguments =
            json!({"topic": "records-exact", "records": records, "properties": properties});
        scenario.clients.request("produce", arguments).await;
    }
    scenario.reject_until(30).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "messagesPerSecond": 1000}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let records = scenario
        .clients
        .read("records-exact", "read_committed")
        .await;
    let (originals, replayed): (Vec<_>, Vec<_>) = records
        .into_iter()
        .partition(|record| record.header("redrive.replay").is_none());
    assert_eq!((originals.len(), replayed.len()), (30, 30));
    for record in &replayed {
        let from = record.header("redrive.replayed_from").unwrap_or_default();
        let original = originals
            .iter()
            .find(|candidate| from == format!("records-exact-0@{}", candidate.offset));
        let original = original.expect("the original record");
        assert_eq!(
            without_replay_metadata(record),
            without_replay_metadata(original),
            "from {from}"
        );
        assert_eq!(
            record.header("redrive.attempt").as_deref(),
            Some("1"),
            "Redrive replaces an existing header"
        );
        assert_eq!(
            record
                .headers
                .iter()
                .filter(|(key, _)| key == b"redrive.attempt")
                .count(),
            1
        );
    }
}

#[tokio::test]
async fn unavailable_payload_blocks_until_excluded() {
    let scenario = Scenario::with_dead_letters("records-gone", 10).await;
    // Delete the first two of the five messages in partition 0.
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": "records-gone", "partition": 0, "before": 2}),
        )
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("try", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    assert_eq!(
        preview
            .payload
            .map(|payload| (payload.original, payload.unavailable)),
        Some((8, 2))
    );
    let problem = preview
        .problems
        .iter()
        .find(|problem| problem.is(ProblemKind::PayloadUnavailable));
    assert_eq!(
        problem.map(|problem| problem.messages),
        Some(2),
        "{:?}",
        preview.problems
    );
    assert!(
        scenario
            .replayed("records-gone", "try", "read_uncommitted")
            .await
            .is_empty()
    );

    let dead_letters = scenario.dead_letters().await;
    let is_deleted = |dead_letter: &&ConsumedRecord| {
        dead_letter.header("__dlq.errors.partition").as_deref() == Some("0")
            && dead_letter
                .header("__dlq.errors.offset")
                .is_some_and(|offset| ["0", "1"].contains(&offset.as_str()))
    };
    let offsets: Vec<_> = dead_letters
        .iter()
        .filter(is_deleted)
        .map(|dead_letter| dead_letter.offset.to_string())
        .collect();
    let exclude = json!([{"partition": 0, "ranges": offsets.join(",")}]);
    scenario
        .create_replay(
            "rest",
            json!({"action": "Replay", "selection": {"excludeOffsets": exclude}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("rest").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        scenario
            .replayed("records-gone", "rest", "read_committed")
            .await
            .len(),
        8
    );
}

#[tokio::test]
async fn shared_topic_skips_other_groups_and_malformed_records() {
    let scenario = Scenario::with_dead_letters("records-shared", 6).await;
    let clients = &scenario.clients;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": "dlq.records-shared",
    });
    let other_group = json!({"resource": "GROUP", "name": "records-other", "set": configs});
    clients.request("alterConfigs", other_group).await;
    clients
        .start_share_consumer(
            "records-other",
            "records-other",
            "records-shared",
            crate::support::reject(),
        )
        .await;
    until(
        "the other group's dead letters",
        || scenario.dead_letters(),
        |records| records.len() == 12,
    )
    .await;
    clients.stop_share_consumer("records-other").await;
    let malformed: Vec<Value> = vec![
        json!({"value": "anVuaw=="}),
        json!({"headers": [["__dlq.errors.topic", "eA=="], ["__dlq.errors.offset", "eA=="]]}),
        json!({"headers": [["__dlq.errors.topic", "//79"], ["__dlq.errors.group", null]]}),
    ];
    clients
        .request(
            "produce",
            json!({"topic": "dlq.records-shared", "records": malformed}),
        )
        .await;
    scenario.create_replay("plan", json!({})).await;
    let preview = scenario.until_previewed("plan").await;
    assert_eq!(preview.messages, 6, "{}", preview.summary);
    assert!(
        preview
            .summary
            .contains("skipped 6 dead letters of other groups"),
        "{}",
        preview.summary
    );
    assert!(
        preview
            .summary
            .contains("skipped 3 records that are not dead letters"),
        "{}",
        preview.summary
    );
}
