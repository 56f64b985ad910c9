//! A mapping that names other records than those that failed.

use super::service::{HeaderStyle, OrderService, all_but};
use super::{
    VERIFIED, custom_queue, replayed_keys, until_contradicted, until_held, until_verified,
    with_auto_replay,
};
use crate::frameworks::handmade::write_dead_letters;
use crate::frameworks::{assert_blockers, problem};
use crate::support::{GroupScenario, Operator, base64, message};
use redrive::api::DLQReplayStatus;
use serde_json::json;

#[tokio::test]
async fn retry_count_as_the_offset_sends_nothing_until_it_is_corrected() {
    let name = "vf-offset";
    let failed = [7, 9, 11];
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::Headers, 0..12, &failed).await;

    let correct = with_auto_replay(custom_queue());
    let mut wrong = correct.clone();
    wrong["custom"]["offset"]["header"] = json!("retry-count");
    scenario.apply_queue(wrong).await;
    let fields = ["spec.custom.offset", "source-offset"];
    until_contradicted(&scenario, "PositionMismatch", &fields).await;
    until_held(&scenario, "PositionsDisputed").await;

    let preview = scenario.preview("disputed", json!({})).await;
    assert_blockers(&preview, &["PositionsDisputed"]);
    let trusting = json!({"trustSources": [name]});
    assert_blockers(&scenario.preview("trusted", trusting).await, &[]);
    assert_eq!(replayed_keys(&scenario).await, [""; 0]);
    assert_eq!(service.processed(), all_but(0..12, &failed));

    scenario.apply_queue(correct).await;
    service.until_processed(0..12).await;
    scenario.until_open(0).await;
    until_verified(&scenario, name).await;
    assert_eq!(replayed_keys(&scenario).await.len(), failed.len());
}

#[tokio::test]
async fn preview_and_paused_replay_send_nothing_by_another_mapping() {
    let name = "vf-takeover";
    let failed = Vec::from_iter(10..30);
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::Headers, 0..30, &failed).await;
    scenario.apply_queue(custom_queue()).await;
    scenario.until_open(failed.len()).await;
    scenario.preview("reviewed", json!({})).await;

    // No sample contradicts this mapping, but it would remove a header from each record.
    let mut other = custom_queue();
    other["custom"]["strip"] = json!(["tenant"]);
    scenario.apply_queue(other.clone()).await;
    scenario.base.start_replay("reviewed", json!({})).await;
    let (reason, status) = scenario.base.until_finished("reviewed").await;
    assert_eq!(reason, "SelectionChanged");
    assert!(
        message(&status).contains("spec.custom"),
        "{}",
        message(&status)
    );
    assert_eq!(replayed_keys(&scenario).await, [""; 0]);

    scenario.apply_queue(custom_queue()).await;
    let slowly = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1});
    scenario.create_replay("all", slowly).await;
    scenario.base.until_sent("all", 2).await;
    scenario.base.pause_between_transactions("all").await;
    let sent = replayed_keys(&scenario).await;

    scenario.apply_queue(other).await;
    scenario.base.operator.terminate();
    scenario.base.operator.until_exited().await;
    let resume = json!({"suspend": false, "messagesPerSecond": 1000});
    scenario.base.patch_replay("all", resume).await;
    let _successor = Operator::start(name, &[]).await;
    let waits = |status: &DLQReplayStatus| message(status).contains("since this replay began");
    scenario.base.until_replay("all", "the wait", waits).await;
    assert_eq!(replayed_keys(&scenario).await, sent);

    scenario.apply_queue(custom_queue()).await;
    service.until_processed(0..30).await;
}

#[tokio::test]
async fn position_with_nothing_to_compare_is_sent_with_a_warning() {
    let name = "vf-bare";
    let scenario = GroupScenario::start(name).await;
    let service = OrderService::after(&scenario, HeaderStyle::Headers, 0..4, &[]).await;
    scenario.apply_queue(custom_queue()).await;
    scenario
        .until_reason(name, VERIFIED, "AwaitingEvidence")
        .await;

    let headers = [("topic", name), ("partition", "0"), ("offset", "2")]
        .map(|(part, value)| (format!("source-{part}"), base64(value)));
    let dead_letter = json!({"partition": 0, "headers": headers});
    write_dead_letters(&scenario, vec![dead_letter], "none").await;
    scenario.until_open(1).await;

    let status = scenario.replay("all", json!({}), "AllSettled").await;
    service.until_processed([0, 1, 2, 2, 3]).await;
    let preview = status.preview.expect("a preview");
    assert!(!problem(&preview, "PositionsUnverified").blocking);
}
