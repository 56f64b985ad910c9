//! A replayed message that hangs or kills the application produces neither a commit nor a dead
//! letter.

use super::handmade::{RECOVERER, fail_records, replayed, until_joined};
use super::{ReplayTotals, counts};
use crate::support::{GroupScenario, message};
use serde_json::json;

pub async fn start_with_stuck_consumer(name: &str) -> GroupScenario {
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, 3).await;
    let consumer = json!({"name": name, "group": name, "topics": [name], "protocol": "classic", "stuck": true});
    scenario
        .base
        .clients
        .request("startConsumer", consumer)
        .await;
    until_joined(&scenario, name).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(3).await;
    scenario
}

#[tokio::test]
async fn replay_stops_when_the_offset_stays_at_a_message() {
    let scenario = start_with_stuck_consumer("fw-stuck").await;
    let status = scenario
        .replay(
            "stuck",
            json!({"canary": {"stepTimeoutSeconds": 2}}),
            "NoneSettled",
        )
        .await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 1,
            settled: 0,
            returned: 0
        }
    );
    assert_eq!(replayed(&scenario).await.len(), 1);
}

#[tokio::test]
async fn replay_stops_when_the_members_leave() {
    let name = "fw-left";
    let scenario = start_with_stuck_consumer(name).await;
    // The timeout outlasts the test, so only the empty group can end the replay.
    scenario
        .create_replay(
            "left",
            json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 3600}}),
        )
        .await;
    scenario.base.until_sent("left", 1).await;
    scenario
        .base
        .clients
        .request("stopConsumer", json!({"name": name}))
        .await;
    let (reason, status) = scenario.base.until_finished("left").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "Unsettled",
            ReplayTotals {
                sent: 1,
                settled: 0,
                returned: 0
            }
        ),
        "{}",
        message(&status)
    );
    assert!(
        message(&status).contains("MembersLeft"),
        "{}",
        message(&status)
    );
    assert_eq!(replayed(&scenario).await.len(), 1);
}
