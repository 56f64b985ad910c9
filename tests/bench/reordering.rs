//! Replays messages that failed in random order, which a replay has to put back into source order.

use super::{
    FILL_BATCH_SIZE, MAX_REPLAY_MIB, env_number, measure_full_replay, print_row, producer_rate,
    replay_rate, start_scenario,
};
use crate::support::{Filler, SeededRng, outgoing_dead_letter};
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::OutgoingRecord;
use serde_json::json;
use std::sync::Arc;

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn random_failures() {
    const SIZE: usize = 100;
    let name = "bench-reordering";
    let count = env_number("BENCH_LETTERS", 1_000_000).next_multiple_of(FILL_BATCH_SIZE);
    let scenario = start_scenario(name, 2, 1).await;
    let mut filler = Filler::new(scenario.kafka.settings());
    let value = bytes::Bytes::from(vec![b'v'; SIZE]);
    let partitions = [0, 1].map(|partition| Arc::new(TopicPartition::new(name, partition)));
    let mut sources = Vec::new();
    while sources.len() < count {
        let record = |index: usize| {
            OutgoingRecord::new(partitions[index % 2].clone(), None, Some(value.clone()))
        };
        let records = (0..FILL_BATCH_SIZE).map(record).collect();
        let positions = filler.write(records).await;
        sources.extend(
            positions
                .iter()
                .map(|position| (position.to.partition, position.offset)),
        );
    }
    let mut rng = SeededRng::from_seed(1);
    for index in 1..sources.len() {
        sources.swap(index, rng.below(index as u64 + 1) as usize);
    }
    for batch in sources.chunks(FILL_BATCH_SIZE) {
        let dead_letters = batch
            .iter()
            .map(|(partition, offset)| outgoing_dead_letter(&scenario.name, *partition, *offset, 1))
            .collect();
        filler.write(dead_letters).await;
    }

    let peer = format!("{name}-peer");
    scenario.clients.create_topic(&peer, 2, json!({})).await;
    let baseline = producer_rate(scenario.kafka, &peer, count, SIZE).await;
    measure_full_replay(&scenario, count + 2, MAX_REPLAY_MIB).await;
    let measured = replay_rate(&scenario, count).await;
    let label =
        format!("sending {count} records that failed in random order vs. kafka-producer-perf-test");
    print_row(
        &label,
        format!("{measured:.0} records/s"),
        format!("{baseline:.0} records/s"),
        measured / baseline,
    );
}
