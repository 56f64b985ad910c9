//! The operator's memory during and after large jobs.

use crate::kafka::helpers::{TIMEOUT, producer};
use crate::support::apply::merge_patch;
use crate::support::{
    GroupScenario, Operator, Scenario, forged_dead_letter, message, until, until_within,
};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;
use std::time::Duration;

const MESSAGES: i64 = 20_000;
const MIB: u64 = 1 << 20;

#[tokio::test]
async fn memory_is_released_after_a_replay() {
    let scenario = Scenario::with_one_partition("releasing", 1).await;
    let name = &scenario.name;
    let producer = producer(&scenario.kafka.settings(), &[]);
    let value = vec![b'v'; 2 << 10];
    for _ in 0..MESSAGES {
        assert!(
            producer
                .send(BaseRecord::<(), _>::to(name).payload(&value))
                .is_ok()
        );
    }
    producer.flush(TIMEOUT).expect("the records are sent");
    let allocated_before = scenario.operator.allocated_memory();
    let peak_before = scenario.operator.peak_memory();
    let records: Vec<_> = (1..=MESSAGES)
        .map(|offset| forged_dead_letter(name, name, 0, offset, json!({})))
        .collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
    scenario
        .clients
        .create_topic("releasing-to", 1, json!({}))
        .await;

    let target = json!({"topic": "releasing-to"});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 100_000, "target": target});
    scenario.create_replay("all", spec).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let peak_growth = (scenario.operator.peak_memory() - peak_before) / MIB;
    assert!(
        peak_growth > 40,
        "the replay took only {peak_growth} MiB, which is too little for this test"
    );

    let growth = async || {
        scenario
            .operator
            .allocated_memory()
            .saturating_sub(allocated_before)
            / MIB
    };
    until("the memory to be released", growth, |mebibytes| {
        *mebibytes < 20
    })
    .await;
}

/// The queues share one topic, which costs the operator as much as separate ones and the broker far
/// less.
#[tokio::test]
async fn large_dead_letters_of_many_queues_stay_within_the_budget() {
    const QUEUES: usize = 32;
    const DEAD_LETTERS: i64 = 48;
    const PARTITIONS: i32 = 24;
    let (name, topic) = ("large-letters", "large-letters.wide");
    let scenario = GroupScenario::start(name).await;
    let base = &scenario.base;
    base.operator.terminate();
    base.operator.until_exited().await;

    base.clients
        .create_topic(topic, PARTITIONS, json!({}))
        .await;
    let producer = producer(&base.kafka.settings(), &[]);
    let value = vec![b'v'; 900_000];
    for offset in 0..DEAD_LETTERS {
        let headers = OwnedHeaders::new()
            .insert(Header {
                key: "dead-letter-topic",
                value: Some(name),
            })
            .insert(Header {
                key: "dead-letter-partition",
                value: Some("0"),
            })
            .insert(Header {
                key: "dead-letter-offset",
                value: Some(&offset.to_string()),
            });
        let record = |topic, partition| {
            BaseRecord::<(), _>::to(topic)
                .partition(partition)
                .payload(&value)
        };
        assert!(producer.send(record(name, 0)).is_ok());
        assert!(
            producer
                .send(record(topic, offset as i32 % PARTITIONS).headers(headers))
                .is_ok()
        );
    }
    producer.flush(TIMEOUT).expect("the records are sent");

    let queues: Vec<_> = (0..QUEUES).map(|index| format!("{name}-{index}")).collect();
    for queue in &queues {
        let kafka = json!({"bootstrapServers": base.kafka.direct()});
        let spec = json!({"kafka": kafka, "groupId": queue, "topic": {"name": topic}, "format": "SmallRye"});
        scenario
            .apply_named_queue(queue, merge_patch(&spec, json!({"sourceTopics": [name]})))
            .await;
    }
    let operator = Operator::start(name, &[]).await;
    // The counts advance together and read several gigabytes, so the first wait can last as long as
    // all of them.
    for queue in &queues {
        let open = async || scenario.queue(queue).await.status?.backlog?.not_replayed;
        until_within(Duration::from_secs(600), "a count", open, Option::is_some).await;
        scenario.until_open_in(queue, DEAD_LETTERS as usize).await;
    }

    let peak = operator.peak_memory() / MIB;
    println!("the operator's peak was {peak} MiB");
    assert!(peak < 400);
}
