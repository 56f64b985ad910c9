//! Measures the first paint of the dashboard's largest pages, compared with fetching the same
//! objects from the API server.

use super::{TIMEOUT, env_number, filled_scenario};
use crate::dashboard::BrowserHarness;
use crate::support::{Cluster, Kafka, Scenario, base64};
use redrive::api::DLQReplayStatus;
use serde_json::json;

/// The replay is rate-limited to last this long, so that it is still sending during the last page
/// load.
const SENDING_SECONDS: usize = 200;

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn first_paint() {
    let scenario = start_long_replay(env_number("BENCH_LETTERS", 1_000_000)).await;
    let _large_message_scenario = with_large_message(scenario.kafka).await;
    BrowserHarness::new(Cluster::shared().await)
        .run("painting")
        .await;
}

async fn start_long_replay(count: usize) -> Scenario {
    let scenario = filled_scenario("bench-painting", count, 100).await;
    let topic = "bench-painting-all";
    scenario.clients.create_topic(topic, 2, json!({})).await;
    let rate = count.div_ceil(SENDING_SECONDS);
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": topic}, "messagesPerSecond": rate});
    scenario.create_replay("all", spec).await;
    let is_sending = |status: &DLQReplayStatus| {
        status
            .progress
            .as_ref()
            .is_some_and(|progress| progress.sent > 0)
    };
    scenario
        .until_replay_within(TIMEOUT, "all", "the first message", is_sending)
        .await;
    scenario
}

async fn with_large_message(kafka: &'static Kafka) -> Scenario {
    let scenario = Scenario::start_on(kafka, "bench-message").await;
    scenario
        .apply_dlq(json!({"kafka": {"bootstrapServers": kafka.direct()}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    // Query results are compressed, so the value must be random to stay large.
    let value: String = (0..1_000_000 / 32)
        .map(|_| uuid::Uuid::new_v4().simple().to_string())
        .collect();
    let records = json!([{"partition": 0, "value": base64(&value)}]);
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": records}),
        )
        .await;
    scenario.reject_until(1).await;
    scenario
}
