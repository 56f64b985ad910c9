//! Measures `why` on a large queue, in which half of all orders fail for a combination of two
//! fields.

use super::{FILL_BATCH_SIZE, TIMEOUT, env_number, format_seconds, start_scenario};
use crate::query::run_query;
use crate::support::{Filler, Scenario, outgoing_dead_letter, until_within};
use redrive::api::dlq_query::WhyQuestion;
use redrive::kafka::TopicPartition;
use redrive::kafka::sender::OutgoingRecord;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub const PARTITIONS: usize = 2;
const ROUNDS: usize = 5;
pub const CAUSE: &str = r#".total.currency == "CHF" and .payment.iban == null"#;

fn is_chf(id: usize) -> bool {
    !id.is_multiple_of(3)
}

fn lacks_iban(id: usize) -> bool {
    !(id / PARTITIONS).is_multiple_of(4)
}

fn has_cause(id: usize) -> bool {
    is_chf(id) && lacks_iban(id)
}

/// Returns about 1 KiB of JSON.
fn order(id: usize) -> Vec<u8> {
    let item = |index: usize| {
        let (sku, quantity) = ((id * 31 + index) % 997, 1 + index);
        format!(
            r#"{{"sku":"sku-{sku}","qty":{quantity},"title":"An item with a name of an ordinary length"}}"#
        )
    };
    let items = Vec::from_iter((0..11).map(item)).join(",");
    let (currency, cents) = (if is_chf(id) { "CHF" } else { "EUR" }, id * 7919 % 100_003);
    let total = format!(r#"{{"currency":"{currency}","cents":{cents}}}"#);
    let iban = if lacks_iban(id) {
        "null".into()
    } else {
        format!(r#""CH{id:019}""#)
    };
    format!(
        r#"{{"orderId":"o-{id}","total":{total},"payment":{{"iban":{iban}}},"items":[{items}]}}"#
    )
    .into_bytes()
}

/// Produces twice `count` orders and the dead letters of those that fail, and moves the group past
/// all of them.
pub async fn fill(scenario: &Scenario, count: usize, has_copies: bool) {
    let mut filler = Filler::new(scenario.kafka.settings());
    let partitions: Vec<_> = (0..PARTITIONS)
        .map(|partition| Arc::new(TopicPartition::new(&scenario.name, partition as i32)))
        .collect();
    let mut ends = [0; PARTITIONS];
    for first in (0..2 * count).step_by(FILL_BATCH_SIZE) {
        let ids = first..first + FILL_BATCH_SIZE;
        let record = |id: usize| {
            OutgoingRecord::new(
                partitions[id % PARTITIONS].clone(),
                None,
                Some(order(id).into()),
            )
        };
        let records = ids.clone().map(record).collect();
        let positions = filler.write(records).await;
        let mut dead_letters = Vec::new();
        for (id, position) in ids.zip(&positions) {
            ends[id % PARTITIONS] = position.offset + 1;
            if has_cause(id) {
                let (partition, offset) = (position.to.partition, position.offset);
                dead_letters.push(OutgoingRecord {
                    value: has_copies.then(|| order(id).into()),
                    ..outgoing_dead_letter(&scenario.name, partition, offset, 1)
                });
            }
        }
        filler.write(dead_letters).await;
    }
    for (partition, end) in ends.into_iter().enumerate() {
        let offset = json!({"group": scenario.name, "topic": scenario.name, "partition": partition, "offset": end});
        scenario.clients.request("alterShareOffsets", offset).await;
    }
}

#[tokio::test]
#[ignore = "benchmark: run with make bench"]
async fn why_on_a_large_queue() {
    let count = env_number("BENCH_LETTERS", 1_000_000);
    let scenario = start_scenario("bench-explaining", PARTITIONS, 1).await;
    fill(&scenario, count, false).await;
    // The operator counts new dead letters as they arrive, and `why` builds on that count.
    let counted = || async {
        let dlq = scenario
            .dlqs()
            .get(&scenario.name)
            .await
            .expect("the queue");
        json!(dlq.status)["backlog"]["notReplayed"]
            .as_u64()
            .unwrap_or_default()
    };
    until_within(TIMEOUT, "the open count", counted, |open| {
        *open >= count as u64
    })
    .await;

    for (label, question) in [
        ("why", json!({})),
        (
            "why --where",
            json!({"selection": {"where": [".total.cents > 50000"]}}),
        ),
    ] {
        let mut slowest = Duration::ZERO;
        for _ in 0..ROUNDS {
            let start = Instant::now();
            let answer = run_query::<WhyQuestion>(&scenario, question.clone()).await;
            slowest = slowest.max(start.elapsed());
            assert_eq!(answer.findings[0].expression, CAUSE);
            assert_eq!(
                answer
                    .causes
                    .iter()
                    .map(|cause| cause.messages)
                    .sum::<u64>(),
                answer.messages
            );
        }
        println!(
            "{label} on {count} dead letters, slowest of {ROUNDS}: {}",
            format_seconds(slowest)
        );
    }
    println!(
        "peak memory of the operator: {} MiB",
        scenario.operator.peak_memory() >> 20
    );
}
