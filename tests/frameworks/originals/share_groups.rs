//! Share consumers that write their own dead letters.

use super::{FAILED, ORDERS, ParsingScenario, STOPPED};
use crate::frameworks::handmade::{RECOVERER, spring_dead_letter, write_dead_letters};
use crate::plugin::user::assert_contains;
use crate::support::{
    GroupScenario, Kafka, KafkaOptions, KafkaVersion, Scenario, accept, reject, until,
};
use serde_json::json;

const DEFAULT_LOCK: &str = "30000";
/// A preview may wait for one lock.
const SHORT_LOCK: &str = "3000";

/// Returns a service whose orders have failed, with the queue that `create` makes for its group.
async fn start(
    kafka: &'static Kafka,
    name: &str,
    style: &str,
    lock_millis: &str,
) -> ParsingScenario {
    let scenario = GroupScenario::start_on(kafka, name).await;
    let configs = json!({"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": lock_millis});
    scenario
        .base
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": name, "set": configs}),
        )
        .await;
    let shop = ParsingScenario::open_in(scenario, style, 1).await;
    shop.fail_orders().await;

    let create = format!("create {name} --bootstrap-server {} --yes", kafka.direct());
    shop.user
        .expect_output(&create, 0, &[&format!("{name}-dlt"), "Ready: 1 of 1."])
        .await;
    shop.scenario.until_open(FAILED).await;
    assert_eq!(
        shop.user.shell("kubectl get sgdlq -o name", 0).await.trim(),
        ""
    );
    shop
}

async fn incident(kafka: &'static Kafka, name: &str, lock_millis: &str) {
    let shop = start(kafka, name, "share", lock_millis).await;
    shop.user
        .expect_output(&format!("why {name}"), 0, &[".iban == null"])
        .await;
    assert_contains(&shop.replay("", STOPPED).await, &["1 failed again"]);

    shop.fix();
    assert_contains(&shop.replay("", 0).await, &["No failure seen"]);
    shop.assert_received_all_but(&[]);
    shop.scenario.until_open(0).await;
}

#[tokio::test]
async fn implicit_consumer_gets_every_message_once() {
    incident(Kafka::shared().await, "own-share", DEFAULT_LOCK).await;
}

#[tokio::test]
async fn create_corrects_a_mapping_that_parses_but_names_other_records() {
    let name = "own-swapped";
    let kafka = Kafka::shared().await;
    let shop = start(kafka, name, "share-position", DEFAULT_LOCK).await;
    let check = format!("create {name} --dead-letter-topic {name}-dlt");
    let correct = shop.user.run(&check, 0).await;
    assert_contains(&correct, &["which stays as it is"]);

    let swapped = json!({"partition": {"header": "offset"}, "offset": {"header": "partition"}});
    shop.patch(json!({"custom": swapped})).await;
    shop.scenario
        .until_reason(name, "Ready", "PositionMismatch")
        .await;
    let output = shop.user.run(&check, 0).await;
    shop.follow_advice(&output, " patch ", "").await;
    shop.scenario.until_reason(name, "Ready", "Ready").await;
    assert_eq!(shop.user.run(&check, 0).await, correct);

    shop.fix();
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn implicit_consumer_gets_every_message_once_on_kafka_4_2() {
    let options = KafkaOptions {
        version: KafkaVersion::V4_2,
        ..KafkaOptions::default()
    };
    incident(Kafka::dedicated(options).await, "own-old", SHORT_LOCK).await;
}

#[tokio::test]
async fn automatic_replay_retries_until_the_fix() {
    let shop = start(
        Kafka::shared().await,
        "own-auto",
        "share-position",
        SHORT_LOCK,
    )
    .await;
    shop.patch(json!({"gracePeriodSeconds": 1, "autoReplay": {"delay": "2s"}}))
        .await;
    until(
        "a failed retry",
        || shop.scenario.dead_letters(),
        |records| records.len() > FAILED,
    )
    .await;

    shop.fix();
    until(
        "the orders",
        async || shop.received().len(),
        |count| *count >= ORDERS,
    )
    .await;
    shop.scenario.until_open(0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn failure_into_the_queue_of_the_brokers_stops_the_replay() {
    let name = "own-to-brokers";
    let scenario = GroupScenario::start(name).await;
    let base = &scenario.base;
    base.apply_dlq(json!({})).await;
    base.until_dlq("Ready", "True").await;
    base.start_consumer(accept()).await;
    base.clients.produce(name, 3, 1).await;
    until(
        "the records",
        || base.clients.accepted(name),
        |accepted| accepted.len() == 3,
    )
    .await;
    let records = (0..3).map(|offset| spring_dead_letter(RECOVERER, name, offset, name));
    write_dead_letters(&scenario, records.collect(), "none").await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(3).await;

    base.clients.change_rules(name, reject()).await;
    scenario.replay("all", json!({}), "MessagesReturned").await;
    scenario.until_open(2).await;
    base.until_open(name, 1).await;
}

#[tokio::test]
async fn failure_into_the_queue_of_the_application_stops_the_replay() {
    let name = "own-from-brokers";
    let base = Scenario::start(name).await;
    base.apply_dlq(json!({})).await;
    base.until_dlq("Ready", "True").await;
    let records = [3, 10].map(|id| super::record(id, &format!("k{id}")));
    base.clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    base.reject_until(2).await;

    let shop =
        ParsingScenario::open_in(GroupScenario::extend(base).await, "share-position", 1).await;
    let custom = json!({"topic": {"header": "topic"}, "partition": {"header": "partition"}, "offset": {"header": "offset"}});
    shop.scenario
        .apply_queue(json!({"format": "Custom", "custom": custom}))
        .await;
    shop.scenario.until_open(0).await;
    let base = &shop.scenario.base;
    base.create_replay(
        "all",
        json!({"action": "Replay", "canary": {"initialStepSize": 1}}),
    )
    .await;
    assert_eq!(base.until_finished("all").await.0, "MessagesReturned");
    shop.scenario.until_open(1).await;
    base.until_open(name, 1).await;

    shop.fix();
    for kind in ["sgdlq", "cgdlq"] {
        shop.user
            .run(&format!("replay {kind}/{name} --yes"), 0)
            .await;
    }
    assert_eq!(
        Vec::from_iter(shop.received().iter().map(|seen| &seen[2])),
        ["k10", "k3"]
    );
}
