//! A stranger's topic with a similar name can at most cause a warning.

use super::assert_blockers;
use super::incident::fast_queue;
use super::verifying::service::{Deployment, HeaderStyle, OrderService};
use crate::kafka::helpers::{TIMEOUT, producer};
use crate::plugin::user::User;
use crate::support::{GroupScenario, until};
use rdkafka::producer::{BaseRecord, Producer};
use serde_json::json;

/// Writes a small batch that unpacks to more than the operator accepts.
fn write_oversized_batch(scenario: &GroupScenario, topic: &str) {
    let configs = [
        ("compression.type", "zstd"),
        ("message.max.bytes", "50000000"),
    ];
    let producer = producer(&scenario.base.kafka.settings(), &configs);
    let zeros = vec![0_u8; 40 << 20];
    let record = BaseRecord::<(), _>::to(topic).payload(&zeros);
    assert!(producer.send(record).is_ok());
    producer.flush(TIMEOUT).expect("it is sent");
}

#[tokio::test]
async fn oversized_batch_in_a_similar_topic_stops_nothing() {
    let name = "st-bills";
    let stranger = "st-bills-eu-dlt";
    let scenario = GroupScenario::start(name).await;
    scenario
        .base
        .clients
        .create_topic(stranger, 1, json!({}))
        .await;
    write_oversized_batch(&scenario, stranger);
    let service = OrderService::after(&scenario, HeaderStyle::Spring, 0..12, &[2, 5, 7, 13]).await;

    let mut queue = fast_queue("Spring");
    scenario.apply_queue(queue.clone()).await;
    scenario.until_open(3).await;
    let preview = scenario.preview("all", json!({})).await;
    assert_blockers(&preview, &[]);
    let user = User::in_namespace(name).await;
    user.run(&format!("messages {name}"), 0).await;

    // Another such batch arrives while the replay watches the topic for returns.
    let slow = json!({"action": "Replay", "messagesPerSecond": 1});
    scenario.create_replay("watched", slow).await;
    scenario.base.until_sent("watched", 1).await;
    write_oversized_batch(&scenario, stranger);
    let (reason, status) = scenario.base.until_finished("watched").await;
    assert_eq!(reason, "AllSettled");
    assert!(json!(status.settlement).to_string().contains(stranger));
    service.until_processed(0..12).await;

    queue["autoReplay"] = json!({"delay": "1s", "maxDelay": "2s"});
    scenario.apply_queue(queue).await;
    service.take(&scenario, 12..15).await;
    service.until_processed(0..15).await;
    let events = async || scenario.base.events("TopicUnread").await.concat();
    until("the Event", events, |note| note.contains(stranger)).await;
}

#[tokio::test]
async fn failure_of_the_next_service_is_no_return() {
    let name = "st-jobs";
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    for topic in ["st-jobs-eu", "st-jobs-eu-dlt"] {
        clients.create_topic(topic, 1, json!({})).await;
    }
    let service = OrderService::after(&scenario, HeaderStyle::Spring, 0..6, &[2]).await;
    scenario.apply_queue(fast_queue("Spring")).await;
    scenario.until_open(1).await;

    // The next service's dead letter has the replayed record's key, value and headers. It arrives
    // before that record has settled.
    drop(service);
    let spec = json!({"action": "Replay"});
    scenario.create_replay("all", spec).await;
    scenario.base.until_sent("all", 1).await;
    let request = json!({"topic": name, "isolation": "read_committed"});
    let records = clients.request("readTopic", request).await;
    let replayed = &records[6];
    let copy =
        json!({"key": replayed["key"], "value": replayed["value"], "headers": replayed["headers"]});
    let request = json!({"topic": "st-jobs-eu-dlt", "records": [copy]});
    clients.request("produce", request).await;
    let service = Deployment::of(&scenario, HeaderStyle::Spring, &[]).start(&scenario);

    let (reason, status) = scenario.base.until_finished("all").await;
    assert_eq!(reason, "AllSettled");
    let settlement = json!(status.settlement).to_string();
    assert!(
        settlement.contains("a copy has failed into st-jobs-eu-dlt"),
        "{settlement}"
    );
    service.until_processed([2]).await;
    scenario.until_open(0).await;
}
