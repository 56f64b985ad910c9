//! The operator's memory after a large replay.

use crate::kafka::helpers::{TIMEOUT, producer};
use crate::support::{Scenario, forged_dead_letter, message, until};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;

const MESSAGES: i64 = 20_000;
const MIB: u64 = 1 << 20;

#[tokio::test]
async fn memory_is_released_after_a_replay() {
    let scenario = Scenario::with_one_partition("releasing", 1).await;
    let name = &scenario.name;
    let producer = producer(&scenario.kafka.settings(), &[]);
    let value = vec![b'v'; 2 << 10];
    for _ in 0..MESSAGES {
        assert!(producer.send(BaseRecord::<(), _>::to(name).payload(&value)).is_ok());
    }
    producer.flush(TIMEOUT).expect("the records are sent");
    let allocated_before = scenario.operator.allocated_memory();
    let peak_before = scenario.operator.peak_memory();
    let records: Vec<_> = (1..=MESSAGES).map(|offset| forged_dead_letter(name, name, 0, offset, json!({}))).collect();
    scenario.clients.request("produce", json!({"topic": scenario.dead_letter_topic(), "records": records})).await;
    scenario.clients.create_topic("releasing-to", 1, json!({})).await;

    let target = json!({"topic": "releasing-to"});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 100_000, "target": target});
    scenario.create_replay("all", spec).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let peak_growth = (scenario.operator.peak_memory() - peak_before) / MIB;
    assert!(peak_growth > 40, "the replay took only {peak_growth} MiB, which is too little for this test");

    let growth = async || scenario.operator.allocated_memory().saturating_sub(allocated_before) / MIB;
    until("the memory to be released", growth, |mebibytes| *mebibytes < 20).await;
}
