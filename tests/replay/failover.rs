//! Three brokers, of which one dies at the worst moment: what is told is what Kafka holds, for both kinds of readers.

use crate::queue::Ask;
use crate::support::proxy::{END_TXN, Gate, PRODUCE, Side};
use crate::support::{Kafka, Operator, Options, Story, accept, letters, message, reason, until};
use redrive::api::DLQReplayStatus;
use serde_json::json;
use tokio::sync::{Mutex, MutexGuard, OnceCell};

const MESSAGES: usize = 60;

static THREE: OnceCell<(&'static Kafka, Mutex<()>)> = OnceCell::const_new();

/// Three brokers, shared by these tests; who holds the guard may kill one, and starts it again.
pub async fn three_brokers() -> (&'static Kafka, MutexGuard<'static, ()>) {
    let start = || async { (in_use().await, Mutex::new(())) };
    let (kafka, turn) = THREE.get_or_init(start).await;
    let guard = turn.lock().await;
    kafka.restart_all().await;
    (kafka, guard)
}

/// Kafka makes its internal topics at their first use, and can't while a broker is missing.
async fn in_use() -> &'static Kafka {
    let kafka = Kafka::lasting(Options { nodes: 3, ..Options::default() }).await;
    let clients = kafka.clients();
    clients.create_topic("warm-up", 1, json!({})).await;
    clients.configure("GROUP", "warm-up", "share.auto.offset.reset", Some("earliest")).await;
    clients.ask("produce", json!({"topic": "warm-up", "records": [{}], "transaction": "commit"})).await;
    clients.start_share_consumer("warm-up", "warm-up", "warm-up", accept()).await;
    let seen = || clients.ask("seen", json!({"name": "warm-up"}));
    until("a delivery", seen, |seen| !seen["deliveries"][0].is_null()).await;
    clients.stop_share_consumer("warm-up").await;
    kafka
}

/// Index of the broker that leads a partition.
async fn leader(story: &Story, topic: &str, partition: &str) -> usize {
    let led =
        || async { story.clients.ask("describeTopic", json!({"topic": topic})).await["leaders"][partition].as_u64() };
    let id = until("a leader", led, Option::is_some).await;
    usize::try_from(id.unwrap_or_default()).expect("a small number") - 1
}

fn gate(story: &Story, api: i16, nth: u32, side: Side, contains: &str) -> Gate {
    let contains = [story.ledger(), contains.into()].into_iter().filter(|text| !text.is_empty()).collect();
    Gate { api, contains, nth, side }
}

/// Whatever became of a replay: every message is sent, uncertain or left, once, and Kafka holds just that.
async fn adds_up(story: &Story, replay: &str, status: &DLQReplayStatus) {
    story.is_told_truly(replay, status).await;
    let progress = status.progress.clone().unwrap_or_default();
    let sum = progress.sent + progress.uncertain + progress.remaining;
    assert_eq!((sum, progress.in_doubt), (MESSAGES as i64, 0), "{}", message(status));
    let dlq = story.dead_letter_topic();
    let mut told = letters(&dlq, &[&status.sent, &status.uncertain]);
    told.dedup();
    assert_eq!(told.len() as i64, progress.sent + progress.uncertain, "none is in both lists");
}

/// Nothing is lost with one broker of three: the replay finds its way, or tells what is uncertain.
fn went_on((reason, status): &(String, DLQReplayStatus)) {
    let progress = status.progress.clone().unwrap_or_default();
    let expected = if progress.uncertain == 0 { "AllSettled" } else { "Unsettled" };
    assert_eq!((reason.as_str(), progress.remaining), (expected, 0), "{}", message(status));
}

/// Begins a replay, waits for `gate`, kills the broker that leads partition 0 of `topic`, lets go, and waits for the end.
async fn kill_leader_at(story: &Story, replay: &str, topic: &str, at: Gate) {
    let held = story.kafka.proxy.hold(at);
    let limit = json!({"limit": MESSAGES});
    story.create_replay(replay, json!({"action": "Replay", "messagesPerSecond": 1000, "selection": limit})).await;
    held.reached().await;
    let broker = leader(story, topic, "0").await;
    story.kafka.kill(broker);
    held.release();
    let end = story.finished(replay).await;
    story.kafka.restart(broker).await;
    went_on(&end);
    adds_up(story, replay, &end.1).await;
}

#[tokio::test]
async fn whichever_broker_dies_in_mid_step_nothing_is_sent_twice_and_nothing_is_left_unlisted() {
    let (kafka, _turn) = three_brokers().await;
    let story = Story::with_dead_letters_on(kafka, "failover-kill", 4 * MESSAGES).await;
    story.start_consumer(accept()).await;
    let (target, ledger, coordinator) = (&story.name, &story.ledger(), "__transaction_state");
    // The first of these of the second step: claim, start and the first step are four transactions.
    let sent = gate(&story, PRODUCE, 2, Side::Answer, "redrive.dead_letter");
    kill_leader_at(&story, "leader-of-target", target, sent).await;
    let accounted = gate(&story, PRODUCE, 2, Side::Request, "\"kind\":\"outcome\"");
    kill_leader_at(&story, "leader-of-ledger", ledger, accounted).await;
    kill_leader_at(&story, "before-commit", coordinator, gate(&story, END_TXN, 6, Side::Request, "")).await;
    kill_leader_at(&story, "after-commit", coordinator, gate(&story, END_TXN, 6, Side::Answer, "")).await;
    let mut all = Vec::new();
    for record in story.clients.read(&story.name, "read_uncommitted").await {
        all.extend(record.header("redrive.dead_letter"));
    }
    let told = all.len();
    all.sort();
    all.dedup();
    assert_eq!(all.len(), told, "nothing is there twice");
}

/// Until it works: a broker may just have come back.
async fn create(kafka: &Kafka, topic: serde_json::Value) {
    let clients = kafka.clients();
    let make = || clients.try_ask("createTopic", topic.clone());
    until("the topic", make, Result::is_ok).await.expect("it is made");
}

/// A topic of which each partition has one replica: when its broker is gone, nobody leads it.
async fn with_single_replicas(kafka: &'static Kafka, name: &str, messages: usize) -> Story {
    let topic = json!({"topic": name, "replicas": [[1], [2]], "configs": {"min.insync.replicas": "1"}});
    create(kafka, topic).await;
    Story::begin_with_topic(kafka, name, 2).await.and_dead_letters(messages, json!({})).await
}

#[tokio::test]
async fn a_target_partition_without_a_leader_is_told_and_waited_for() {
    let (kafka, _turn) = three_brokers().await;
    let name = "failover-leaderless";
    let story = with_single_replicas(kafka, name, MESSAGES).await;
    story.start_consumer(accept()).await;
    story.create_replay("waits", json!({"action": "Replay", "messagesPerSecond": 3})).await;
    story.until_sent("waits", 12).await;
    kafka.kill(1);
    let missed = |status: &DLQReplayStatus| reason(status) == "KafkaUnreachable";
    story.until_replay("waits", "that the broker is missed", missed).await;
    let partition = format!("{name}-1");
    let named = |status: &DLQReplayStatus| ["broker 2", &partition].iter().any(|cause| message(status).contains(cause));
    story.until_replay("waits", "the cause", named).await;
    kafka.restart(1).await;
    story.patch_replay("waits", json!({"messagesPerSecond": 1000})).await;
    let end = story.finished("waits").await;
    went_on(&end);
    adds_up(&story, "waits", &end.1).await;
}

#[tokio::test]
async fn a_source_partition_without_a_leader_keeps_no_group_from_being_put_in_order() {
    let (kafka, _turn) = three_brokers().await;
    let name = "failover-source";
    let story = with_single_replicas(kafka, name, 10).await;
    story.operator.terminate();
    story.operator.ended().await;
    kafka.kill(1);
    let topic = "errors.deadletterqueue.topic.name";
    story.clients.ask("alterConfigs", json!({"resource": "GROUP", "name": name, "delete": [topic]})).await;
    let _next = Operator::start(name, &[]).await;
    let set = async || story.clients.config("GROUP", name, topic).await;
    until("that it is put back", set, |set| *set == Some(story.dead_letter_topic())).await;
    kafka.restart(1).await;
}

#[tokio::test]
async fn a_target_partition_that_moves_is_followed() {
    let (kafka, _turn) = three_brokers().await;
    let name = "failover-moves";
    let story = with_single_replicas(kafka, name, MESSAGES).await;
    story.start_consumer(accept()).await;
    story.create_replay("follows", json!({"action": "Replay", "messagesPerSecond": 20})).await;
    story.until_sent("follows", 6).await;
    for (partition, broker) in [(0, 3), (1, 1)] {
        story.clients.ask("reassign", json!({"topic": name, "partition": partition, "replicas": [broker]})).await;
    }
    let end = story.finished("follows").await;
    went_on(&end);
    adds_up(&story, "follows", &end.1).await;
    assert_eq!((leader(&story, name, "0").await, leader(&story, name, "1").await), (2, 0), "they have moved");
}

#[tokio::test]
async fn a_replay_that_can_not_be_taken_up_is_ended_by_a_cancel_and_is_in_nobodys_way() {
    let (kafka, _turn) = three_brokers().await;
    let name = "failover-cancel";
    let story = with_single_replicas(kafka, name, MESSAGES).await;
    story.start_consumer(accept()).await;
    let slow = json!({"action": "Replay", "messagesPerSecond": 10, "onInterruption": "Resume"});
    story.create_replay("first", slow).await;
    story.until_sent("first", 12).await;
    story.operator.terminate();
    story.operator.ended().await;
    kafka.kill(1);
    let _next = Operator::start(name, &[]).await;
    let missed = |status: &DLQReplayStatus| reason(status) == "KafkaUnreachable";
    story.until_replay("first", "that the broker is missed", missed).await;
    story.patch_replay("first", json!({"cancel": true})).await;
    let (ended, first) = story.finished("first").await;
    assert_eq!(ended, "Cancelled", "{}", message(&first));
    let ends = || async {
        let entries = story.clients.read(&story.ledger(), "read_committed").await;
        entries
            .into_iter()
            .filter_map(|entry| entry.key)
            .filter(|key| key.windows(5).any(|part| part == b"/end/"))
            .count()
    };
    until("the end in the ledger, with the broker still away", ends, |ends| *ends == 1).await;
    kafka.restart(1).await;
    story.create_replay("second", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let (ended, second) = story.finished("second").await;
    assert_eq!(ended, "AllSettled", "{}", message(&second));
    let sent = |status: &DLQReplayStatus| status.progress.as_ref().map_or(0, |progress| progress.sent);
    assert_eq!(sent(&first) + sent(&second), MESSAGES as i64, "{} {}", message(&first), message(&second));
}

#[tokio::test]
async fn with_one_broker_of_three_down_and_a_topic_of_others_without_a_leader_a_replay_is_begun_and_finished() {
    let (kafka, _turn) = three_brokers().await;
    // Read by a share group of its own, which makes it a possible reader of any target.
    let other = "failover-other";
    let topic = json!({"topic": other, "replicas": [[3]], "configs": {"min.insync.replicas": "1"}});
    create(kafka, topic).await;
    kafka.clients().start_share_consumer(other, other, other, accept()).await;
    let offsets = || async { kafka.clients().ask("shareOffsets", json!({"group": other})).await };
    until("the other group's offsets", offsets, |found| found.as_array().is_some_and(|list| !list.is_empty())).await;
    let story = Story::with_dead_letters_on(kafka, "failover-down", MESSAGES).await;
    story.start_consumer(accept()).await;
    kafka.kill(2);
    story.create_replay("try", json!({"action": "Replay", "messagesPerSecond": 1000})).await;
    let end = story.finished("try").await;
    kafka.restart(2).await;
    went_on(&end);
    adds_up(&story, "try", &end.1).await;
}
