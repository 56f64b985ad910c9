//! What is told of the dead letters that are there, and of those nobody has dealt with yet.

use crate::plugin::user::User;
use crate::support::proxy::{Gate, Side};
use crate::support::{Kafka, PATIENCE, Story, accept, forged, until};
use redrive::api::{Backlog, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive::kafka::sender::Sender;
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{Dismissed, Done, Entry, Ledger, LedgerSpec, Move, Outcome};
use serde_json::json;
use std::time::Instant;

impl Story {
    async fn backlog(&self) -> Backlog {
        let dlq = self.dlqs().get(&self.name).await.expect("the ShareGroupDLQ");
        dlq.status.and_then(|status| status.backlog).unwrap_or_default()
    }

    async fn until_backlog(&self, messages: i64, not_replayed: i64) {
        let told = |backlog: &Backlog| (backlog.messages, backlog.not_replayed) == (messages, Some(not_replayed));
        until(&format!("{not_replayed} of {messages}"), || self.backlog(), told).await;
    }
}

#[tokio::test]
async fn what_was_replayed_or_dismissed_does_not_count_as_left() {
    let story = Story::with_dead_letters("dlq-left", 12).await;
    story.until_backlog(12, 12).await;
    story.create_replay("junk", json!({"action": "Dismiss", "selection": {"limit": 5}})).await;
    assert_eq!(story.finished("junk").await.0, "Dismissed");
    story.until_backlog(12, 7).await;
    story.start_consumer(accept()).await;
    story.create_replay("some", json!({"action": "Replay", "selection": {"limit": 3}})).await;
    assert_eq!(story.finished("some").await.0, "AllSettled");
    story.until_backlog(12, 4).await;
    assert_eq!(story.backlog().await.trend.last().map(|point| point.open), Some(4));
    // Forgotten by whoever reads the ledger next: an operator that begins anew reads it again.
    story.operator.kill();
    story.operator.ended().await;
    let _second = crate::support::Operator::start(&story.namespace, &["--identity", "second"]).await;
    story.create_replay("rest", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("rest").await.0, "AllSettled");
    story.until_backlog(12, 0).await;
}

#[tokio::test]
async fn the_second_dead_letter_of_a_replayed_message_is_not_open() {
    let name = "dlq-doubled";
    let story = Story::with_dead_letters(name, 4).await;
    let second = forged(name, name, 0, 0, json!({}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [&second]})).await;
    story.start_consumer(accept()).await;
    story.create_replay("all", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("all").await.1.progress.map(|progress| progress.sent), Some(4));
    story.until_backlog(5, 0).await;
    // No replay passes over one that comes later.
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [second]})).await;
    story.until_backlog(6, 1).await;
    User::of(name).await.run("dismiss dlq-doubled --include-replayed --yes", 0).await;
    story.until_backlog(6, 0).await;
}

#[tokio::test]
async fn what_retention_has_taken_counts_neither_as_left_nor_as_selected() {
    let name = "dlq-retained";
    let story =
        Story::begin(name).await.and_dead_letters(2, json!({"topic": {"create": "Always", "partitions": 1}})).await;
    let topic = story.dead_letter_topic();
    let more: Vec<_> = (0..998).map(|offset| forged(name, name, 0, offset, json!({}))).collect();
    story.clients.ask("produce", json!({"topic": topic, "records": more})).await;
    story.clients.ask("deleteRecords", json!({"topic": topic, "partition": 0, "before": 900})).await;
    story.until_backlog(100, 100).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert_eq!((preview.messages, preview.entries), (100, 100), "{}", preview.summary);
}

#[tokio::test]
async fn dead_letters_that_are_dealt_with_may_go() {
    let name = "dlq-going";
    let topic = json!({"create": "Always", "partitions": 1, "config": {"retention.ms": "3600000"}});
    let story = Story::begin(name).await;
    story.apply_dlq(json!({"topic": topic})).await;
    story.until_dlq("Ready", "True").await;
    // As old as those that the broker deletes in three minutes.
    let time = jiff::Timestamp::now().as_millisecond() - 57 * 60_000;
    let old = forged(name, name, 0, 5, json!({"timestamp": time}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [old]})).await;
    story.clients.produce(name, 2, 2).await;
    story.reject_until(3).await;
    let degraded = || async {
        let dlq = story.dlqs().get(name).await.expect("the ShareGroupDLQ");
        conditions::find(dlq.conditions(), conditions::DEGRADED).map(|told| told.reason.clone()).unwrap_or_default()
    };
    until("the warning", degraded, |reason| reason == "BacklogExpiresSoon").await;
    story.create_replay("junk", json!({"action": "Dismiss", "selection": {"limit": 1}})).await;
    assert_eq!(story.finished("junk").await.0, "Dismissed");
    // Of the younger ones nothing is to be told but that they go before their messages.
    until("no warning", degraded, |reason| reason == "RetentionBelowSource").await;
}

#[tokio::test]
async fn since_and_until_when_follow_the_oldest_open_dead_letter() {
    const HOUR: i64 = 3600;
    let (name, now) = ("dlq-since", jiff::Timestamp::now().as_second());
    let story = Story::begin(name).await;
    let topic = json!({"create": "Always", "partitions": 1, "config": {"retention.ms": 24 * HOUR * 1000}});
    story.apply_dlq(json!({"topic": topic})).await;
    story.until_dlq("Ready", "True").await;
    let old = [5, 3, 0].map(|hours| forged(name, name, 0, hours, json!({"timestamp": (now - hours * HOUR) * 1000})));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": old})).await;
    let hours = |time: Option<redrive::api::Time>| time.map(|time| (time.0.as_second() - now) / HOUR);
    let told = async || {
        let backlog = story.backlog().await;
        (hours(backlog.oldest_open_time), hours(backlog.expiry_time), backlog.last_hour)
    };
    until("the oldest", told, |told| *told == (Some(-5), Some(19), Some(1))).await;
    story.create_replay("one", json!({"action": "Dismiss", "selection": {"limit": 1}})).await;
    until("the next", told, |told| *told == (Some(-3), Some(21), Some(1))).await;
    story.create_replay("rest", json!({"action": "Dismiss"})).await;
    until("none", told, |told| *told == (None, None, Some(1))).await;
}

#[tokio::test]
async fn a_search_by_time_that_is_late_costs_a_queue_only_its_times() {
    const LIST_OFFSETS: i16 = 2;
    let story = Story::with_one_partition("dlq-late-times", 2).await;
    until("the times", || story.backlog(), |backlog| backlog.oldest_time.is_some()).await;
    // Only the search from time 0 on has so many zeros in a row.
    let contains = vec![story.dead_letter_topic(), "\0".repeat(8)];
    let gate = Gate { api: LIST_OFFSETS, contains, nth: 1, side: Side::Request };
    // Each holds one request, and those after it do not see that one.
    let held: Vec<_> = (0..50).map(|_| story.kafka.proxy.hold(gate.clone())).collect();
    let untimed = until("no times", || story.backlog(), |backlog| backlog.oldest_time.is_none()).await;
    assert_eq!((untimed.not_replayed, untimed.last_hour), (Some(2), None));
    let page = story.operator.get("/metrics").await.expect("its figures");
    assert!(page.contains(r#"redrive_errors_total{controller="sharegroupdlq",kind="SearchByTime"}"#), "{page}");
    drop(held);
    until("the times again", || story.backlog(), |backlog| backlog.last_hour == Some(2)).await;
    assert_eq!(story.events("KafkaUnreachable").await, [""; 0]);
}

fn sent(step: u32, letters: std::ops::Range<i64>) -> Entry {
    let place = TopicPartition::new("orders", 0);
    let set = || OffsetSet::from_iter(letters.clone());
    let of = Move {
        letter_partition: 1,
        letters: set(),
        source: place.clone(),
        source_id: TopicId::from_u128(1),
        source_offsets: set(),
        target: place,
        target_id: TopicId::from_u128(1),
        target_offsets: set(),
        attempt: 1,
    };
    Entry::Outcome(Outcome { uid: "a".into(), step, moves: vec![of], ..Outcome::default() })
}

#[tokio::test]
async fn the_ledger_is_read_on_from_where_it_was_read_to() {
    let settings = Kafka::shared().await.settings();
    let admin = Admin::connect(&settings);
    let spec = LedgerSpec { topic: "ledger.read-on".into(), partitions: 2, replication_factor: Some(1) };
    let ledger = Ledger::ensure(&admin, &spec).await.expect("a ledger");
    let (ours, others) = (TopicId::from_u128(2), TopicId::from_u128(3));
    let write = async |dlq: TopicId, entries: &[Entry]| {
        let sender = Sender::own(&settings, &format!("read-on.{dlq}")).await.expect("a sender");
        let records = entries.iter().map(|entry| entry.outgoing(&ledger, dlq)).collect();
        sender.transact(records, |_| Vec::new()).await.expect("they are written");
    };
    let mut done = Done::default();
    // The markers that end a transaction are written after it is committed: what is behind them comes with a later look.
    let mut read_more = async |expected: usize| {
        let (mut read, since) = (0, Instant::now());
        while read < expected && since.elapsed() < PATIENCE {
            read += done.catch_up(&ledger, &admin, &settings).await.expect("it is read");
        }
        read += done.catch_up(&ledger, &admin, &settings).await.expect("it is read");
        assert_eq!(read, expected, "each record once");
    };
    read_more(0).await;
    write(ours, &[sent(1, 0..10), sent(2, 20..25)]).await;
    read_more(2).await;
    let gone = PartitionSets::from([(0, OffsetSet::from_iter(7..9))]);
    write(others, &[Entry::Dismissed(Dismissed { uid: "b".into(), number: 0, letters: vec![], gone, at: 1 })]).await;
    write(ours, &[sent(3, 25..30)]).await;
    read_more(2).await;
    let told = |dlq, partition| done.of(dlq).and_then(|all| all.get(&partition)).map(OffsetSet::to_ranges);
    assert_eq!(told(ours, 1).as_deref(), Some("0-9,20-29"));
    assert_eq!((told(others, 0).as_deref(), told(others, 1)), (Some("7-8"), None));
}
