//! Measures many concurrent replays on one cluster with default settings.

use super::{env_number, format_seconds, print_comparison, queues, start_broker};
use crate::support::{Cluster, Operator, Scenario};
use futures::future::join_all;
use std::time::{Duration, Instant};

const NAME: &str = "bench-concurrent";
const MESSAGES: usize = 1000;

/// Replays all queues concurrently and returns how long they take to settle.
async fn time_replays(scenario: &Scenario, names: &[String]) -> Duration {
    let start = Instant::now();
    let replay = async |queue: &String| {
        scenario
            .create_replay(queue, queues::replay_spec(queue, "Replay"))
            .await;
        queues::until_settled(scenario, queue, MESSAGES).await;
    };
    join_all(names.iter().map(replay)).await;
    start.elapsed()
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn replays() {
    let kafka = start_broker().await;
    let count = env_number("BENCH_REPLAYS", 100);
    Cluster::shared().await.create_namespace(NAME).await;
    let operator = Operator::start(NAME, &["--resync-seconds", "60"]).await;
    let scenario = Scenario::start_with_operator(kafka, NAME, 1, operator).await;
    let names = queues::declare(&scenario, count + 1, &kafka.direct()).await;
    join_all(
        names
            .iter()
            .map(|queue| queues::produce_dead_letters(&scenario, queue, MESSAGES)),
    )
    .await;
    let alone = time_replays(&scenario, &names[..1]).await;
    let together = time_replays(&scenario, &names[1..]).await;
    print_comparison(
        &format!("{count} concurrent replays of {MESSAGES} messages vs. a single replay"),
        together,
        alone,
    );
    println!(
        "CPU time of the operator: {}",
        format_seconds(scenario.operator.cpu_time())
    );
    println!(
        "peak memory of the operator: {} MiB",
        scenario.operator.peak_memory() >> 20
    );
    for queue in &names {
        assert_eq!(
            scenario
                .replayed(queue, queue, "read_uncommitted")
                .await
                .len(),
            MESSAGES,
            "{queue}"
        );
    }
}
