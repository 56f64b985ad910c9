//! A damaged entry or an open transaction in the ledger, which all queues of a connection share.

use super::cost::empty_queue;
use super::helpers::{replay_spec, until_reason};
use crate::kafka::helpers::{TIMEOUT, producer};
use crate::plugin::user::User;
use crate::query::run_query;
use crate::queue::World;
use crate::support::{accept, base64, message, until};
use rdkafka::producer::{BaseRecord, Producer};
use redrive::api::conditions;
use redrive::api::dlq_query::MessagesQuestion;
use serde_json::json;

#[tokio::test]
async fn tombstone_stops_only_its_own_queue() {
    let (name, other) = ("ledger-tombstone", "ledger-tombstone-other");
    let (scenario, mut backfill) = empty_queue(name).await;
    let world = World { client: scenario.dlqs().into_client(), namespace: name.into() };
    scenario.clients.create_topic(other, 1, json!({})).await;
    world.apply(other, &scenario.kafka.proxied(), json!({"topic": {"create": "Always"}})).await;
    world.reaches(other, "Ready").await;
    backfill.add_replays(name, 1, 1).await;
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 1).await;

    let dlq_id = scenario.kafka.topic_id(&scenario.dead_letter_topic()).await;
    let records =
        json!([{"key": base64(&format!("{dlq_id}/start/lost"))}, {"key": base64("stray"), "value": base64("?")}]);
    scenario.clients.request("produce", json!({"topic": scenario.ledger(), "records": records})).await;
    let status = scenario.until_dlq("Replayable", "False").await.status.expect("a status");
    let condition = conditions::find(&status.conditions, "Replayable").expect("a condition");
    assert_eq!(condition.reason, "LedgerUnavailable");
    backfill.add_failures(other, 2).await;
    scenario.until_open(other, 2).await;

    scenario.create_replay("blocked", replay_spec(json!({"strategy": "AllAtOnce"}))).await;
    let blocked = until_reason(&scenario, "blocked", "DLQNotReady").await;
    assert!(message(&blocked).contains(&scenario.ledger()), "{}", message(&blocked));
    assert_eq!(scenario.replayed(name, "blocked", "read_uncommitted").await.len(), 0);

    let command = &condition.message[condition.message.find("kubectl").expect("a command")..];
    User::in_namespace(name).await.shell(command, 0).await;
    scenario.until_dlq("Replayable", "True").await;
    scenario.until_open(name, 1).await;
}

#[tokio::test]
async fn query_does_not_wait_for_an_open_transaction() {
    let name = "ledger-open";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 1).await;
    let ledger = scenario.ledger();
    let producer = producer(&scenario.kafka.settings(), &[("transactional.id", name)]);
    producer.init_transactions(TIMEOUT).expect("a producer ID");
    producer.begin_transaction().expect("a transaction");
    assert!(producer.send(BaseRecord::to(&ledger).key("open").payload("open")).is_ok());
    producer.flush(TIMEOUT).expect("the record is sent");

    scenario.create_replay("held", replay_spec(json!({"strategy": "AllAtOnce"}))).await;
    let answer = run_query::<MessagesQuestion>(&scenario, json!({})).await;
    assert_eq!((answer.messages.len(), answer.states_unknown), (1, true));
    assert_eq!(
        scenario.replayed(name, "held", "read_uncommitted").await.len(),
        0,
        "nothing is sent from a provisional view"
    );

    producer.abort_transaction(TIMEOUT).expect("the transaction is aborted");
    let are_states_unknown = async || run_query::<MessagesQuestion>(&scenario, json!({})).await.states_unknown;
    until("a complete answer", are_states_unknown, |are_unknown| !are_unknown).await;
    scenario.start_consumer(accept()).await;
    scenario.until_sent("held", 1).await;
}
