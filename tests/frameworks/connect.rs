//! A Kafka Connect sink, with and without context headers.

use super::incident::{FAILED, FAST_COMMITS, Incident, fast_queue};
use super::{ReplayTotals, assert_blockers, counts, problem};
use crate::support::GroupScenario;
use redrive::api::SettlementStrength::NoFailureSeen;
use serde_json::json;

async fn start_scenario(name: &str) -> GroupScenario {
    GroupScenario {
        group: format!("connect-{name}"),
        ..GroupScenario::start(name).await
    }
}

#[tokio::test]
async fn with_context_headers() {
    let scenario = start_scenario("fw-connect").await;
    let incident = Incident::start(
        scenario,
        "connect",
        &[FAST_COMMITS],
        Some("__connect.errors.stage"),
    )
    .await;
    incident.resolve(fast_queue("Connect"), NoFailureSeen).await;
    let backlog = incident
        .scenario
        .queue("fw-connect")
        .await
        .status
        .and_then(|status| status.backlog);
    assert!(backlog.expect("a backlog").original_timestamps);
}

#[tokio::test]
async fn without_context_headers_needs_a_target() {
    let name = "fw-connect-bare";
    let settings = [FAST_COMMITS, ("contextHeaders", "false")];
    let incident = Incident::start(start_scenario(name).await, "connect", &settings, None).await;
    let scenario = &incident.scenario;
    scenario.apply_queue(fast_queue("Connect")).await;
    scenario.until_open(FAILED).await;
    let warning = scenario
        .until_reason(name, "Degraded", "CoordinatesMissing")
        .await;
    assert!(
        warning.contains("errors.deadletterqueue.context.headers.enable"),
        "{warning}"
    );
    let preview = scenario.preview("no-target", json!({})).await;
    assert_blockers(&preview, &["NoCoordinates"]);
    assert_eq!(problem(&preview, "NoCoordinates").messages, FAILED as i64);
    assert_eq!(preview.without_coordinates, Some(FAILED as i64));

    // Only the redrive.* headers link the new dead letter to the replayed record.
    let target = json!({"target": {"topic": name}});
    incident.stop_canary(target.clone()).await;
    incident.application.fix();
    let status = scenario.replay("after-fix", target, "AllSettled").await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: FAILED as i64,
            settled: FAILED as i64,
            returned: 0
        }
    );
    assert_eq!(
        status.preview.and_then(|preview| preview.settlement),
        Some(NoFailureSeen)
    );
    incident.assert_resolved(1 + FAILED).await;
}
