//! Runs many large previews and replays at once, beside a small queue that a user is looking at.

use super::{ONE_PARTITION, TIMEOUT, env_number, fill_queue, format_seconds, queues, start_broker};
use crate::query::run_query;
use crate::support::{Cluster, Operator, Scenario, message, reason};
use bytes::Bytes;
use futures::future::join_all;
use redrive::api::dlq_query::MessagesQuestion;
use serde_json::json;
use std::time::{Duration, Instant};

const NAME: &str = "bench-load";
const PREVIEWS: usize = 16;
const REPLAYS: usize = 8;

/// Returns the slowest response to a query for the small queue, which is repeated until `work` is
/// done.
async fn slowest_query(scenario: &Scenario, work: impl Future<Output = ()>) -> Duration {
    let mut slowest = Duration::ZERO;
    let ask = async {
        let mut interval = tokio::time::interval(Duration::from_millis(500));
        loop {
            interval.tick().await;
            let start = Instant::now();
            assert_eq!(
                run_query::<MessagesQuestion>(scenario, json!({}))
                    .await
                    .messages
                    .len(),
                2
            );
            slowest = slowest.max(start.elapsed());
        }
    };
    tokio::select! {
        () = work => {}
        () = ask => {}
    }
    slowest
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn previews_and_replays() {
    let kafka = start_broker().await;
    let count = env_number("BENCH_LETTERS", 100_000);
    kafka.clients().create_topic(NAME, 1, json!({})).await;
    Cluster::shared().await.create_namespace(NAME).await;
    let operator = Operator::start(NAME, &["--resync-seconds", "10"]).await;
    let scenario = Scenario::start_with_operator(kafka, NAME, 1, operator)
        .await
        .add_dead_letters(2, json!({}))
        .await;
    let names = queues::declare(&scenario, PREVIEWS + REPLAYS, &kafka.proxied()).await;
    let value = Bytes::from(vec![b'v'; 1000]);
    for name in &names {
        queues::produce_dead_letters(&scenario, name, 1).await;
        scenario.clients.stop_share_consumer(name).await;
        scenario
            .clients
            .create_topic(&format!("{name}-to"), 1, json!({}))
            .await;
        fill_queue(kafka, name, count, |_| value.clone(), ONE_PARTITION).await;
    }
    for name in &names {
        scenario.until_open(name, count + 1).await;
    }

    let preview = async |queue: &String| {
        let topic = format!("dlq.{queue}");
        let meter = kafka.meter(&topic).await;
        scenario
            .create_replay(queue, json!({"dlqRef": {"name": queue}}))
            .await;
        scenario
            .until_replay_within(TIMEOUT, queue, "a preview", |status| {
                status.preview.is_some()
            })
            .await;
        (meter, kafka.log_bytes(&topic))
    };
    let replay = async |queue: &String| {
        let target = json!({"topic": format!("{queue}-to")});
        let spec = json!({"dlqRef": {"name": queue}, "action": "Replay", "strategy": "AllAtOnce", "target": target, "messagesPerSecond": 1_000_000});
        scenario.create_replay(queue, spec).await;
        let replay = scenario
            .until_replay_within(TIMEOUT, queue, "the end", |status| {
                status.completion_time.is_some()
            })
            .await;
        let status = replay.status.expect("a status");
        assert_eq!(reason(&status), "SentWithoutCheck", "{}", message(&status));
        assert_eq!(
            status.progress.map(|progress| progress.sent as usize),
            Some(count + 1)
        );
    };
    let mut reads = Vec::new();
    let start = Instant::now();
    let work = async {
        let (previewed, replayed) = names.split_at(PREVIEWS);
        (reads, _) = tokio::join!(
            join_all(previewed.iter().map(preview)),
            join_all(replayed.iter().map(replay))
        );
    };
    let slowest = slowest_query(&scenario, work).await;
    println!(
        "{PREVIEWS} previews and {REPLAYS} replays of {count} messages each took {}",
        format_seconds(start.elapsed())
    );
    let most = reads
        .iter()
        .map(|(meter, size)| meter.take() as f64 / *size as f64)
        .fold(0.0, f64::max);
    println!("a preview read its dead-letter topic at most {most:.2} times");
    println!(
        "the slowest query of the small queue took {} ms",
        slowest.as_millis()
    );
    let peak_mib = scenario.operator.peak_memory() >> 20;
    println!("peak memory of the operator: {peak_mib} MiB");
    assert!(
        peak_mib < 512,
        "the operator exceeded the chart's memory limit"
    );
}
