//! A dead letter that the preview left out stays out of the replay, even when the reason is no
//! longer visible.
//!
//! The preview leaves out a dead letter for a transaction marker. Once retention has passed the
//! marker, that dead letter looks like one for a deleted message, so a plain scan would select it
//! and the token would no longer match.

use crate::support::{Scenario, base64, forged_dead_letter, message, reason};
use kube::api::{Patch, PatchParams};
use redrive::api::{DLQReplayStatus, LeftOut, PartitionRanges};
use serde_json::{Value, json};

/// The source partition that holds a record at offset 0 and its commit marker at offset 1.
const MARKER_PARTITION: i32 = 1;

/// Sets up dead letters 0-3 for source partition 0, dead letter 4 for a commit marker, and an empty
/// target topic.
async fn with_marker_dead_letter(name: &str) -> Scenario {
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .create_topic(&target_topic(&scenario), 2, json!({}))
        .await;
    scenario.clients.produce(name, 4, 1).await;
    scenario.reject_until(4).await;

    let records = json!([{"partition": MARKER_PARTITION, "value": base64("v")}]);
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": name, "records": records, "transaction": "commit"}),
        )
        .await;
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    forge_delivery_limit(&scenario, 1).await;
    scenario
}

fn target_topic(scenario: &Scenario) -> String {
    format!("{}-to", scenario.name)
}

/// Only a dead letter with the cause `DeliveryLimit` can refer to a marker, because no consumer
/// receives one to reject.
async fn forge_delivery_limit(scenario: &Scenario, offset: i64) {
    let mut dead_letter = forged_dead_letter(
        &scenario.name,
        &scenario.name,
        MARKER_PARTITION,
        offset,
        json!({}),
    );
    let headers = dead_letter["headers"].as_array_mut().expect("headers");
    headers.retain(|header| header[0] != "__dlq.errors.message");
    headers.push(json!([
        "__dlq.errors.message",
        base64("Offset delivery count exceeded the threshold.")
    ]));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [dead_letter]}),
        )
        .await;
}

/// Takes a preview named `plan`, asserts that it left out the marker's dead letter, and returns its
/// token.
async fn preview_without_marker(scenario: &Scenario, expected_messages: i64) -> String {
    let spec = json!({"strategy": "AllAtOnce", "onUnsendable": "Skip", "target": {"topic": target_topic(scenario)}});
    scenario.create_replay("plan", spec).await;
    scenario
        .until_replay("plan", "AwaitingReplay", |status| {
            reason(status) == "AwaitingReplay"
        })
        .await;
    let preview = scenario.until_previewed("plan").await;
    assert_eq!(preview.messages, expected_messages, "{}", preview.summary);
    let without_record = vec![PartitionRanges {
        partition: 0,
        ranges: "4".into(),
    }];
    assert_eq!(
        preview.left_out,
        Some(LeftOut {
            without_record,
            ..LeftOut::default()
        })
    );
    preview.token
}

/// Deletes the marker as retention would, starts the replay, and asserts that it sends exactly dead
/// letters 0-3.
async fn replay_after_retention(scenario: &Scenario, token: &str) -> DLQReplayStatus {
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": MARKER_PARTITION, "before": 2}),
        )
        .await;
    scenario
        .patch_replay("plan", json!({"action": "Replay", "previewToken": token}))
        .await;
    let (reason, status) = scenario.until_finished("plan").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let expected =
        [0, 1, 2, 3].map(|offset| format!("{}-0@{offset}", scenario.dead_letter_topic()));
    assert_eq!(
        scenario
            .replayed(&target_topic(scenario), "plan", "read_uncommitted")
            .await,
        expected
    );
    status
}

#[tokio::test]
async fn replay_skips_what_the_preview_recorded() {
    let scenario = with_marker_dead_letter("left-out-recorded").await;
    // After retention this real message looks just like the marker. The fallback search cannot tell
    // them apart, so the token matches only if the replay uses `leftOut`.
    forge_delivery_limit(&scenario, 0).await;
    let token = preview_without_marker(&scenario, 5).await;

    let progress = replay_after_retention(&scenario, &token)
        .await
        .progress
        .expect("progress");
    assert_eq!(
        (progress.selected, progress.sent, progress.skipped),
        (5, 4, 1)
    );
}

#[tokio::test]
async fn replay_searches_when_the_preview_has_no_left_out_field() {
    let scenario = with_marker_dead_letter("left-out-searched").await;
    let token = preview_without_marker(&scenario, 4).await;
    // An older operator stores its previews without the field.
    let patch = Patch::Merge(json!({"status": {"preview": {"leftOut": Value::Null}}}));
    scenario
        .replays()
        .patch_status("plan", &PatchParams::default(), &patch)
        .await
        .expect("the status is accepted");

    let status = replay_after_retention(&scenario, &token).await;
    assert_eq!(
        status.preview.expect("a preview").left_out,
        None,
        "the replay must have started without the field"
    );
    let progress = status.progress.expect("progress");
    assert_eq!(
        (progress.selected, progress.sent, progress.skipped),
        (4, 4, 0)
    );
}
