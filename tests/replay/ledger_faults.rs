//! A damaged entry or an open transaction in the ledger, which all queues of a connection share.

use super::cost::empty_queue;
use super::helpers::{replay_spec, until_reason};
use crate::kafka::helpers::{TIMEOUT, producer};
use crate::plugin::user::User;
use crate::query::run_query;
use crate::queue::World;
use crate::support::{Scenario, accept, base64, message, until};
use rdkafka::producer::{BaseRecord, Producer};
use redrive::api::conditions;
use redrive::api::dlq_query::{MessageState, MessagesQuestion};
use serde_json::json;

#[tokio::test]
async fn tombstone_stops_only_its_own_queue() {
    let (name, other) = ("ledger-tombstone", "ledger-tombstone-other");
    let (scenario, mut backfill) = empty_queue(name).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    scenario.clients.create_topic(other, 1, json!({})).await;
    world
        .apply(
            other,
            &scenario.kafka.proxied(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches(other, "Ready").await;
    backfill.add_replays(name, 1, 1).await;
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 1).await;

    let dlq_id = scenario.kafka.topic_id(&scenario.dead_letter_topic()).await;
    let records = json!([{"key": base64(&format!("{dlq_id}/start/lost"))}, {"key": base64("stray"), "value": base64("?")}]);
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.ledger(), "records": records}),
        )
        .await;
    let status = scenario
        .until_dlq("Replayable", "False")
        .await
        .status
        .expect("a status");
    let condition = conditions::find(&status.conditions, "Replayable").expect("a condition");
    assert_eq!(condition.reason, "LedgerUnavailable");
    backfill.add_failures(other, 2).await;
    scenario.until_open(other, 2).await;

    scenario
        .create_replay(
            "blocked",
            replay_spec(json!({"strategy": "AllAtOnce", "allow": ["LedgerWasLost"]})),
        )
        .await;
    let blocked = until_reason(&scenario, "blocked", "DLQNotReady").await;
    assert!(
        message(&blocked).contains(&scenario.ledger()),
        "{}",
        message(&blocked)
    );
    assert_eq!(
        scenario
            .replayed(name, "blocked", "read_uncommitted")
            .await
            .len(),
        0
    );

    let command = &condition.message[condition.message.find("kubectl").expect("a command")..];
    User::in_namespace(name).await.shell(command, 0).await;
    scenario.start_consumer(accept()).await;
    scenario.until_dlq("Replayable", "True").await;
    // The waiting replay has no token, so it takes what is open now. The readable entries still
    // close the other message.
    assert_eq!(scenario.until_finished("blocked").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed(name, "blocked", "read_uncommitted")
            .await
            .len(),
        1
    );
    scenario.until_open(name, 0).await;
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
    assert!(
        producer
            .send(BaseRecord::to(&ledger).key("open").payload("open"))
            .is_ok()
    );
    producer.flush(TIMEOUT).expect("the record is sent");

    scenario
        .create_replay("held", replay_spec(json!({"strategy": "AllAtOnce"})))
        .await;
    let answer = run_query::<MessagesQuestion>(&scenario, json!({})).await;
    assert_eq!((answer.messages.len(), answer.states_unknown), (1, true));
    assert_eq!(
        scenario
            .replayed(name, "held", "read_uncommitted")
            .await
            .len(),
        0,
        "nothing is sent from a provisional view"
    );

    producer
        .abort_transaction(TIMEOUT)
        .expect("the transaction is aborted");
    let are_states_unknown = async || {
        run_query::<MessagesQuestion>(&scenario, json!({}))
            .await
            .states_unknown
    };
    until("a complete answer", are_states_unknown, |are_unknown| {
        !are_unknown
    })
    .await;
    scenario.start_consumer(accept()).await;
    scenario.until_sent("held", 1).await;
}

#[tokio::test]
async fn restored_entry_reopens_nothing() {
    let scenario = Scenario::with_one_partition("ledger-restored", 3).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "all",
            replay_spec(json!({"canary": {"initialStepSize": 1}})),
        )
        .await;
    assert_eq!(scenario.until_finished("all").await.0, "AllSettled");
    let records = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let text =
        |bytes: &Option<Vec<u8>>| String::from_utf8(bytes.clone().expect("bytes")).expect("text");
    let outcomes: Vec<_> = records
        .iter()
        .filter(|record| text(&record.key).contains("/outcome/"))
        .collect();
    assert!(outcomes.len() > 1);
    let (key, value) = outcomes
        .last()
        .map(|last| (text(&last.key), text(&last.value)))
        .expect("an outcome");
    let write = async |record| {
        scenario
            .clients
            .request(
                "produce",
                json!({"topic": scenario.ledger(), "records": [record]}),
            )
            .await
    };

    write(json!({"key": base64(&key)})).await;
    let status = scenario
        .until_dlq("Replayable", "False")
        .await
        .status
        .expect("a status");
    assert!(
        conditions::find(&status.conditions, "Replayable")
            .expect("a condition")
            .message
            .contains(&key)
    );
    write(json!({"key": base64(&key), "value": base64(&value)})).await;
    scenario.until_dlq("Replayable", "True").await;
    // Only a selection that reads closed dead letters too shows what the ledger says about each.
    let all =
        run_query::<MessagesQuestion>(&scenario, json!({"selection": {"includeReplayed": true}}))
            .await;
    assert_eq!(
        Vec::from_iter(all.messages.iter().map(|message| message.state)),
        [MessageState::Replayed; 3]
    );
}
