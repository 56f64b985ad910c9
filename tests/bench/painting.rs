//! How soon the dashboard paints its largest pages, beside the API server's answer with the same objects.

use super::{PATIENCE, filled, number};
use crate::dashboard::Stage;
use crate::support::{Cluster, Kafka, Story, base64};
use redrive::api::DLQReplayStatus;
use serde_json::json;

/// The replay is paced to last so long, so that it still sends at the last load of its page.
const SENDING_SECONDS: usize = 200;

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn first_paint() {
    let replaying = replaying(number("BENCH_LETTERS", 1_000_000)).await;
    let _answering = with_large_message(replaying.kafka).await;
    Stage::on(Cluster::shared().await).play("painting").await;
}

async fn replaying(count: usize) -> Story {
    let (story, topic) = (filled("bench-painting", count, 100).await, "bench-painting-all");
    story.clients.create_topic(topic, 2, json!({})).await;
    let (target, pace) = (json!({"topic": topic}), count.div_ceil(SENDING_SECONDS));
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "messagesPerSecond": pace});
    story.create_replay("all", spec).await;
    let sends = |status: &DLQReplayStatus| status.progress.as_ref().is_some_and(|progress| progress.sent > 0);
    story.until_replay_within(PATIENCE, "all", "the first message", sends).await;
    story
}

async fn with_large_message(kafka: &'static Kafka) -> Story {
    let story = Story::begin_on(kafka, "bench-message").await;
    story.apply_dlq(json!({"kafka": {"bootstrapServers": kafka.direct()}})).await;
    story.until_dlq("Ready", "True").await;
    // Answers are compressed, which would leave nothing of a value that repeats itself.
    let value: String = (0..1_000_000 / 32).map(|_| uuid::Uuid::new_v4().simple().to_string()).collect();
    let records = json!([{"partition": 0, "value": base64(&value)}]);
    story.clients.ask("produce", json!({"topic": story.name, "records": records})).await;
    story.reject_until(1).await;
    story
}
