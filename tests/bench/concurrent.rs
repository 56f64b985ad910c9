//! Many replays at once on one cluster, with all defaults.

use super::{broker, compare, number, queues, seconds};
use crate::support::{Cluster, Operator, Story};
use futures::future::join_all;
use std::time::{Duration, Instant};

const NAME: &str = "bench-concurrent";
const MESSAGES: usize = 1000;

async fn replay(story: &Story, all: &[String]) -> Duration {
    let began = Instant::now();
    let one = async |queue: &String| {
        story.create_replay(queue, queues::of(queue, "Replay")).await;
        queues::settles(story, queue, MESSAGES).await;
    };
    join_all(all.iter().map(one)).await;
    began.elapsed()
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn replays() {
    let (kafka, count) = (broker().await, number("BENCH_REPLAYS", 100));
    Cluster::shared().await.namespace(NAME).await;
    let operator = Operator::start(NAME, &["--resync-seconds", "60"]).await;
    let story = Story::begin_with_operator(kafka, NAME, 1, operator).await;
    let all = queues::declare(&story, count + 1, &kafka.direct()).await;
    join_all(all.iter().map(|queue| queues::fail(&story, queue, MESSAGES))).await;
    let alone = replay(&story, &all[..1]).await;
    let together = replay(&story, &all[1..]).await;
    compare(&format!("{count} replays of {MESSAGES} messages at once, beside one alone"), together, alone);
    println!("processor time of the operator: {}", seconds(story.operator.cpu_time()));
    println!("peak memory of the operator: {} MiB", story.operator.peak_memory() >> 20);
    for queue in &all {
        assert_eq!(story.replayed(queue, queue, "read_uncommitted").await.len(), MESSAGES, "{queue}");
    }
}
