//! A new leader goes on with a replay, where the ledger is long and all of it is about that one dead-letter topic.

use super::{PATIENCE, compare, consumer_time, filled, number, seconds};
use crate::support::{Operator, Story, until_within};
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::OffsetSet;
use redrive::kafka::sender::Sender;
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{End, Entry, Ledger, Move, Outcome, Start};
use serde_json::json;
use std::time::Instant;

const NAME: &str = "bench-takeover";
/// Of each earlier replay.
const ENTRIES: u32 = 1000;
/// Messages of a slice at the default pace.
const SLICE: i64 = 50;

/// Of dead letters far from those that are there.
fn earlier_replay(number: usize, source_id: TopicId) -> Vec<Entry> {
    let (uid, slices) = (uuid::Uuid::new_v4().to_string(), ENTRIES - 2);
    let offset = |slice: u32| 1_000_000 + (number as i64 * i64::from(slices) + i64::from(slice)) * SLICE;
    let offsets = |from, until| OffsetSet::from_iter(offset(from)..offset(until));
    let outcome = |slice| {
        let (sent, at) = (offsets(slice, slice + 1), TopicPartition::new(NAME, 0));
        let (letters, source_offsets, source) = (sent.clone(), sent.clone(), at.clone());
        let one = Move {
            letter_partition: 0,
            letters,
            source,
            source_id,
            source_offsets,
            target: at,
            target_id: source_id,
            target_offsets: sent,
            attempt: 1,
        };
        Entry::Outcome(Outcome { uid: uid.clone(), slice, moves: vec![one], ..Outcome::default() })
    };
    let start =
        Start { uid: uid.clone(), group: NAME.into(), selected: [(0, offsets(0, slices))].into(), ..Start::default() };
    let end = End { uid: uid.clone(), reason: "AllSettled".into(), message: String::new(), counts: [].into(), at: 0 };
    [Entry::Start(start)].into_iter().chain((0..slices).map(outcome)).chain([Entry::End(end)]).collect()
}

async fn fill_ledger(story: &Story, entries: usize) {
    let (admin, dlq) = (Admin::connect(&story.kafka.settings()), story.dead_letter_topic());
    let ledger = Ledger::find(&admin, &story.ledger()).await.expect("an answer").expect("a ledger");
    let ids = admin.topic_ids(&[dlq.clone(), NAME.into()].into()).await.expect("an answer");
    let mut sender = Sender::own(&story.kafka.settings(), "filling").await.expect("a producer");
    for number in 0..entries / ENTRIES as usize {
        let records =
            earlier_replay(number, ids[NAME]).iter().map(|entry| entry.outgoing(&ledger, ids[&dlq])).collect();
        sender = sender.transact(records, |_| Vec::new()).await.expect("entries").0;
    }
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn with_a_long_ledger() {
    let (story, entries) = (filled(NAME, 10_000, 100).await, number("BENCH_ENTRIES", 1_000_000));
    fill_ledger(&story, entries).await;
    let peer = consumer_time(story.kafka, &story.ledger(), entries).await;
    story.clients.create_topic("to", 1, json!({})).await;
    let began = Instant::now();
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "to"}, "messagesPerSecond": 10});
    story.create_replay("slow", spec).await;
    story.until_sent("slow", 1).await;
    println!("a new replay is previewed and under way after {}", seconds(began.elapsed()));

    story.operator.terminate();
    story.operator.ended().await;
    let sent =
        async || story.clients.ask("offsets", json!({"topic": "to"})).await["0"]["end"].as_i64().expect("an offset");
    let (before, began) = (sent().await, Instant::now());
    let next = Operator::start(NAME, &[]).await;
    // One more may be the marker of the last transaction.
    until_within(PATIENCE, "the next slice", sent, |sent| *sent > before + 1).await;
    let what = format!(
        "from a new process to its first slice with {entries} entries, beside kafka-consumer-perf-test on the ledger"
    );
    compare(&what, began.elapsed(), peer);
    println!("peak memory of the new process: {} MiB", next.peak_memory() >> 20);
}
