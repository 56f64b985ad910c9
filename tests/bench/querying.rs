//! DLQQuery: the round trip of a page, and a search through all dead letters.

use super::{consumer_time, filled, number, row};
use crate::query::{ask, asking, round_trip};
use crate::support::Story;
use futures::future::join_all;
use redrive::api::dlq_query::{Asking, MessagesQuestion};
use serde_json::json;
use std::time::{Duration, Instant};

const ROUNDS: usize = 15;

fn told(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}

/// Of so many who each do it again and again.
async fn median(askers: usize, work: impl AsyncFn()) -> Duration {
    let asker = async || {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            let began = Instant::now();
            work().await;
            times.push(began.elapsed());
        }
        times
    };
    let mut times = join_all((0..askers).map(|_| asker())).await.concat();
    times.sort();
    times[times.len() / 2]
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn pages_and_a_search() {
    let count = number("BENCH_LETTERS", 1_000_000);
    let story = filled("bench-querying", count, 200).await;
    let page = async || assert_eq!(ask::<MessagesQuestion>(&story, json!({})).await.messages.len(), 50);
    let without_kafka = Asking::new("missing", MessagesQuestion::default()).next_query().expect("a query");
    for askers in [1, 20] {
        let peer = median(askers, async || drop(round_trip(&story, &without_kafka).await)).await;
        let ours = median(askers, page).await;
        let what = format!("a page of 50 for each of {askers} askers, beside the same round trip without Kafka");
        row(&what, told(ours), told(peer), peer.div_duration_f64(ours));
    }
    search(&story, count).await;
}

async fn search(story: &Story, count: usize) {
    let letters = consumer_time(story.kafka, &story.dead_letter_topic(), count).await;
    let peer = letters + consumer_time(story.kafka, &story.name, count).await;
    // Only one of the two oldest messages has it.
    let (mut asked, mut pages) = (asking::<MessagesQuestion>(story, json!({"contains": "ID-1"})), Vec::new());
    while let Some(query) = asked.next_query() {
        let began = Instant::now();
        asked.take(&round_trip(story, &query).await).expect("a page");
        pages.push((began.elapsed(), story.operator.peak_memory() >> 20));
    }
    assert_eq!(asked.answer.expect("rows").messages.len(), 1);
    let ours = pages.iter().map(|page| page.0).sum();
    let what = format!("searching {count} dead letters, beside kafka-consumer-perf-test on both topics");
    row(&what, told(ours), told(peer), peer.div_duration_f64(ours));
    let (slowest, last) = (pages.iter().map(|page| page.0).max().unwrap_or_default(), pages[pages.len() - 1]);
    println!("{} pages, the slowest in {}", pages.len(), told(slowest));
    println!("peak memory of the operator: {} MiB after the first, {} MiB after the last", pages[0].1, last.1);
}
