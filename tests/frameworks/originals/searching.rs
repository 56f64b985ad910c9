//! Searches in sources with transaction markers and wrong timestamps. Those with millions of
//! offsets are in `simulation::actors::histories::searches`.

use super::{ParsingScenario, record};
use crate::support::{GroupScenario, base64};
use redrive::kafka::TopicPartition;
use redrive::kafka::admin::Admin;
use redrive_core::queue::timestamps::offsets_at;
use serde_json::json;

#[tokio::test]
async fn markers_in_a_compacted_source_are_not_deletions() {
    let shop = ParsingScenario::open("og-compacted", "plain", 1).await;
    let clients = &shop.scenario.base.clients;
    let compact =
        json!({"resource": "TOPIC", "name": shop.name, "set": {"cleanup.policy": "compact"}});
    clients.request("alterConfigs", compact).await;
    for id in [3, 10, 31] {
        let records = [record(id, &format!("k{id}"))];
        clients
            .request(
                "produce",
                json!({"topic": shop.name, "records": records, "transaction": "commit"}),
            )
            .await;
    }
    shop.scenario.until_committed().await;
    shop.create().await;
    shop.shorten_grace_period().await;
    shop.fix();

    shop.replay("", 0).await;
    assert_eq!(
        Vec::from_iter(shop.received().iter().map(|seen| &seen[2])),
        ["k3", "k10", "k31"]
    );
}

#[tokio::test]
async fn timestamp_in_microseconds_does_not_move_a_time() {
    let scenario = GroupScenario::start("og-micros").await;
    let (clients, topic) = (&scenario.base.clients, "og-micros-source");
    clients
        .create_topic(
            topic,
            1,
            json!({"message.timestamp.after.max.ms": i64::MAX.to_string()}),
        )
        .await;
    let start = jiff::Timestamp::now().as_millisecond() - 60_000;
    let records = Vec::from_iter((0..1000).map(|offset| {
        let factor = if [2, 501].contains(&offset) { 1000 } else { 1 };
        json!({"value": base64("v"), "timestamp": (start + offset) * factor})
    }));
    clients
        .request("produce", json!({"topic": topic, "records": records}))
        .await;

    let settings = scenario.base.kafka.settings();
    let (admin, at) = (Admin::connect(&settings), TopicPartition::new(topic, 0));
    for offset in [1, 4, 500, 777, 1000] {
        let found = offsets_at(
            &admin,
            &settings,
            [(at.clone(), 1000)].into(),
            start + offset,
        )
        .await;
        assert_eq!(found.unwrap()[&at], offset);
    }
}
