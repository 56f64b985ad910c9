//! SmallRye Reactive Messaging, which Quarkus uses.

use super::incident::{FAST_COMMITS, Incident};
use crate::support::GroupScenario;
use redrive::api::SettlementStrength::Confirmed;
use serde_json::json;

#[tokio::test]
async fn dead_letter_queue_strategy() {
    let scenario = GroupScenario::start("fw-smallrye").await;
    let incident = Incident::start(
        scenario,
        "smallrye",
        &[FAST_COMMITS],
        Some("dead-letter-reason"),
    )
    .await;
    incident
        .resolve(
            json!({"format": "SmallRye", "commitIntervalSeconds": 1}),
            Confirmed,
        )
        .await;
}
