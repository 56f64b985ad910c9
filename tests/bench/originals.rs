//! Measures a first preview that must find its originals by value, against kafka-consumer-perf-test
//! on the source.

use super::applications::commit_all;
use super::{TIMEOUT, consumer_time, env_number, print_comparison, start_broker};
use crate::support::{Filler, GroupScenario};
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::OutgoingRecord;
use redrive_core::originals::MAX_DEAD_LETTERS;
use serde_json::json;
use std::sync::Arc;
use std::time::Instant;

const BATCH_SIZE: usize = 10_000;

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn by_value() {
    let count = env_number("BENCH_LETTERS", 1_000_000).next_multiple_of(10 * BATCH_SIZE);
    // Each size has its own operator, so that the peaks show what memory follows. The last is past
    // the limit.
    for (count, failed) in [(count / 10, 1000), (count, 1000), (count, count / 8)] {
        let scenario = GroupScenario::start_on(
            start_broker().await,
            &format!("bench-originals-{count}-{failed}"),
        )
        .await;
        fill(&scenario, count, failed).await;
        measure(&scenario, count, failed).await;
        scenario.base.kafka.kill(0);
    }
}

async fn measure(scenario: &GroupScenario, count: usize, failed: usize) {
    let base = &scenario.base;
    // The first read warms up the broker.
    consumer_time(base.kafka, &base.name, count).await;
    let baseline = consumer_time(base.kafka, &base.name, count).await;
    let kafka = json!({"bootstrapServers": base.kafka.direct()});
    scenario
        .apply_queue(
            json!({"kafka": kafka, "format": "Custom", "custom": {}, "findOriginals": true}),
        )
        .await;
    scenario.until_open(failed).await;

    let start = Instant::now();
    scenario.create_replay("preview", json!({})).await;
    let replay = base
        .until_replay_within(TIMEOUT, "preview", "a preview", |status| {
            status.preview.is_some()
        })
        .await;
    let label =
        format!("finding {failed} originals among {count} records vs. kafka-consumer-perf-test");
    print_comparison(&label, start.elapsed(), baseline);
    let preview = replay
        .status
        .and_then(|status| status.preview)
        .expect("a preview");
    let found = failed.min(MAX_DEAD_LETTERS);
    assert_eq!(preview.found_originals, Some(found as i64));
    let past_limit = format!(
        "{} originals were not found, because one search covers",
        failed - found
    );
    assert_eq!(
        preview.summary.contains(&past_limit),
        failed > found,
        "{}",
        preview.summary
    );
    println!(
        "peak memory of the operator: {} MiB",
        base.operator.peak_memory() >> 20
    );
}

/// The failures are spread evenly. Their copies have another layout, and no key.
async fn fill(scenario: &GroupScenario, count: usize, failed: usize) {
    let base = &scenario.base;
    let mut filler = Filler::new(base.kafka.settings());
    let sources = [0, 1].map(|partition| Arc::new(TopicPartition::new(&base.name, partition)));
    let order = |id: usize| {
        format!(
            r#"{{"id":{id},"customer":"customer-{id}","amount":12.50,"currency":"CHF","iban":"CH9300762011623852957","items":[{{"sku":"A-{}","quantity":2}}]}}"#,
            id % 977
        )
    };
    for first in (0..count).step_by(BATCH_SIZE) {
        let records = (first..first + BATCH_SIZE).map(|id| {
            OutgoingRecord::new(
                sources[id % 2].clone(),
                Some(format!("k{id}").into()),
                Some(order(id).into()),
            )
        });
        filler.write(records.collect()).await;
    }
    let to = Arc::new(TopicPartition::new(&scenario.dead_letter_topic, 0));
    let copies =
        (0..failed).map(|index| order(index * (count / failed) + index % 2).replace(',', ", "));
    let copies = copies.map(|copy| OutgoingRecord::new(to.clone(), None, Some(copy.into())));
    filler.write(copies.collect()).await;
    commit_all(scenario).await;
}
