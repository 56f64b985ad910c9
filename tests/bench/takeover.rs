//! Measures how fast a new leader resumes a replay when the ledger is long and every entry belongs
//! to the same queue.

use super::{
    TIMEOUT, consumer_time, env_number, filled_scenario, format_seconds, print_comparison,
};
use crate::support::{Filler, Operator, Scenario, until_within};
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::OffsetSet;
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{End, Ledger, LedgerEntry, Move, Outcome, Start};
use serde_json::json;
use std::time::Instant;

const NAME: &str = "bench-takeover";
const ENTRIES_PER_REPLAY: u32 = 1000;
/// The number of messages in a batch at the default rate.
const BATCH_SIZE: i64 = 50;

/// Returns the ledger entries of a finished replay, at offsets far beyond the real dead letters.
fn earlier_replay(index: usize, source_id: TopicId) -> Vec<LedgerEntry> {
    let uid = uuid::Uuid::new_v4().to_string();
    // Every entry is a batch outcome, except for the start and the end.
    let batches = ENTRIES_PER_REPLAY - 2;
    let offset = |batch: u32| {
        1_000_000 + (index as i64 * i64::from(batches) + i64::from(batch)) * BATCH_SIZE
    };
    let offsets = |from, until| OffsetSet::from_iter(offset(from)..offset(until));
    let outcome = |batch| {
        let sent = offsets(batch, batch + 1);
        let partition = TopicPartition::new(NAME, 0);
        let moved = Move {
            dlq_order: Vec::new(),
            origins: None,
            dlq_partition: 0,
            dlq_offsets: sent.clone(),
            source: partition.clone(),
            source_id,
            source_offsets: sent.clone(),
            target: partition,
            target_id: source_id,
            target_offsets: sent,
            attempt: 1,
        };
        LedgerEntry::Outcome(Outcome {
            uid: uid.clone(),
            batch,
            moves: vec![moved],
            ..Outcome::default()
        })
    };
    let start = Start {
        uid: uid.clone(),
        group: NAME.into(),
        selected: [(0, offsets(0, batches))].into(),
        ..Start::default()
    };
    let end = End {
        uid: uid.clone(),
        reason: "AllSettled".into(),
        ..End::default()
    };
    [LedgerEntry::Start(start)]
        .into_iter()
        .chain((0..batches).map(outcome))
        .chain([LedgerEntry::End(end)])
        .collect()
}

async fn fill_ledger(scenario: &Scenario, entries: usize) {
    let admin = Admin::connect(&scenario.kafka.settings());
    let dlq = scenario.dead_letter_topic();
    let ledger = Ledger::find(&admin, &scenario.ledger())
        .await
        .expect("a response")
        .expect("a ledger");
    let ids = admin
        .topic_ids(&[dlq.clone(), NAME.into()].into())
        .await
        .expect("the topic IDs");
    let mut filler = Filler::new(scenario.kafka.settings());
    for index in 0..entries / ENTRIES_PER_REPLAY as usize {
        let records = earlier_replay(index, ids[NAME])
            .iter()
            .map(|entry| entry.outgoing(&ledger, ids[&dlq]))
            .collect();
        filler.write(records).await;
    }
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn with_a_long_ledger() {
    let scenario = filled_scenario(NAME, 10_000, 100).await;
    let entries = env_number("BENCH_ENTRIES", 1_000_000);
    fill_ledger(&scenario, entries).await;
    let baseline = consumer_time(scenario.kafka, &scenario.ledger(), entries).await;
    scenario.clients.create_topic("to", 1, json!({})).await;
    let start = Instant::now();
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "to"}, "messagesPerSecond": 10});
    scenario.create_replay("slow", spec).await;
    scenario.until_sent("slow", 1).await;
    println!(
        "a new replay is previewed and sending after {}",
        format_seconds(start.elapsed())
    );

    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let end_offset = async || {
        scenario
            .clients
            .request("offsets", json!({"topic": "to"}))
            .await["0"]["end"]
            .as_i64()
            .expect("an offset")
    };
    let before = end_offset().await;
    let start = Instant::now();
    let new_leader = Operator::start(NAME, &[]).await;
    until_within(TIMEOUT, "the next batch", end_offset, |offset| {
        *offset > before
    })
    .await;
    let label = format!(
        "from process start to the first batch with {entries} ledger entries vs. \
         kafka-consumer-perf-test on the ledger"
    );
    print_comparison(&label, start.elapsed(), baseline);
    println!(
        "peak memory of the new process: {} MiB",
        new_leader.peak_memory() >> 20
    );
}
