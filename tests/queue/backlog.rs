//! The backlog in a ShareGroupDLQ's status: how many dead letters exist, and how many are still
//! open.

use super::world::World;
use crate::support::proxy::{Gate, Side};
use crate::support::{
    Cluster, Kafka, Operator, Scenario, WAIT_TIMEOUT, accept, base64, forged_dead_letter, reject,
    resync_often, until,
};
use redrive::api::{Backlog, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive::kafka::sender::TransactionalProducer;
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{Dismissed, Follower, Ledger, LedgerEntry, LedgerSpec, Move, Outcome};
use serde_json::json;

trait BacklogScenario {
    async fn backlog(&self) -> Backlog;
    async fn until_backlog(&self, messages: i64, not_replayed: i64);
    async fn world(&self) -> World;
}

impl BacklogScenario for Scenario {
    async fn backlog(&self) -> Backlog {
        let dlq = self
            .dlqs()
            .get(&self.name)
            .await
            .expect("the ShareGroupDLQ");
        dlq.status
            .and_then(|status| status.backlog)
            .unwrap_or_default()
    }

    async fn until_backlog(&self, messages: i64, not_replayed: i64) {
        let matches = |backlog: &Backlog| {
            (backlog.messages, backlog.not_replayed, backlog.provisional)
                == (messages, Some(not_replayed), false)
        };
        until(
            &format!("{not_replayed} of {messages}"),
            || self.backlog(),
            matches,
        )
        .await;
    }

    async fn world(&self) -> World {
        World {
            client: Cluster::shared().await.client().await,
            namespace: self.namespace.clone(),
        }
    }
}

#[tokio::test]
async fn replayed_and_dismissed_dead_letters_are_not_open() {
    let scenario = Scenario::with_dead_letters("dlq-left", 12).await;
    scenario.until_backlog(12, 12).await;
    scenario
        .create_replay(
            "junk",
            json!({"action": "Dismiss", "selection": {"limit": 5}}),
        )
        .await;
    assert_eq!(scenario.until_finished("junk").await.0, "Dismissed");
    scenario.until_backlog(12, 7).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "some",
            json!({"action": "Replay", "selection": {"limit": 3}}),
        )
        .await;
    assert_eq!(scenario.until_finished("some").await.0, "AllSettled");
    scenario.until_backlog(12, 4).await;
    assert_eq!(
        scenario
            .backlog()
            .await
            .trend
            .last()
            .map(|point| point.open),
        Some(4)
    );
    // A restarted operator must rebuild the counts from the ledger.
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    // The new operator must also notice the replay without a resync.
    let _second = Operator::start(
        &scenario.namespace,
        &["--identity", "second", "--resync-seconds", "3600"],
    )
    .await;
    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    scenario.until_backlog(12, 0).await;
}

#[tokio::test]
async fn new_dead_letters_show_before_the_next_resync() {
    let name = "dlq-arrivals";
    let kafka = Kafka::shared().await;
    Cluster::shared().await.create_namespace(name).await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let resync = WAIT_TIMEOUT.as_secs() + 30;
    let operator = Operator::start(name, &["--resync-seconds", &resync.to_string()]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 1, operator)
        .await
        .add_dead_letters(3, json!({}))
        .await;
    scenario.until_backlog(3, 3).await;
    scenario.clients.produce(name, 2, 1).await;
    scenario.reject_until(5).await;
    scenario.until_backlog(5, 5).await;
}

#[tokio::test]
async fn duplicate_dead_letters_count_once() {
    let name = "dlq-doubled";
    let scenario = Scenario::with_dead_letters(name, 4).await;
    let second = forged_dead_letter(name, name, 0, 0, json!({}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [&second]}),
        )
        .await;
    scenario.until_backlog(5, 4).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("all", json!({"action": "Replay"}))
        .await;
    assert_eq!(
        scenario
            .until_finished("all")
            .await
            .1
            .progress
            .map(|progress| progress.sent),
        Some(4)
    );
    scenario.until_backlog(5, 0).await;
    // Sending a message also covers a duplicate that arrives later.
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [second]}),
        )
        .await;
    scenario.until_backlog(6, 0).await;
}

#[tokio::test]
async fn groups_that_share_a_topic_count_their_own_messages() {
    let name = "dlq-ours";
    let other = "dlq-theirs";
    let scenario = Scenario::with_one_partition(name, 4).await;
    let topic = scenario.dead_letter_topic();
    let world = scenario.world().await;
    world
        .apply(
            other,
            &scenario.kafka.direct(),
            json!({"topic": {"name": topic}}),
        )
        .await;
    let records = [0, 1].map(|offset| forged_dead_letter(other, name, 0, offset, json!({})));
    scenario
        .clients
        .request("produce", json!({"topic": topic, "records": records}))
        .await;
    scenario.until_backlog(6, 4).await;
    let open = async || world.get(other).await.status?.backlog?.not_replayed;
    until("the other group's count", open, |open| *open == Some(2)).await;
}

#[tokio::test]
async fn source_retention_sets_the_deadline_unless_the_payload_is_embedded() {
    resync_often();
    const HOUR: i64 = 3600;
    let name = "dlq-brief";
    let kafka = Kafka::shared().await;
    kafka
        .clients()
        .create_topic(
            name,
            1,
            json!({"retention.ms": "3600000", "retention.bytes": "900000000"}),
        )
        .await;
    let scenario = Scenario::start_with_topic(kafka, name, 1)
        .await
        .add_dead_letters(3, json!({}))
        .await;
    let world = scenario.world().await;
    let seconds_left = |backlog: &Backlog| {
        backlog
            .expiry_time
            .as_ref()
            .expect("a deadline")
            .0
            .as_second()
            - jiff::Timestamp::now().as_second()
    };
    scenario.until_backlog(3, 3).await;
    let backlog = scenario.backlog().await;
    assert_eq!(
        (
            backlog.expiry_topic.as_deref(),
            backlog.size_limited_topic.as_deref()
        ),
        (Some(name), Some(name))
    );
    assert!(
        (HOUR / 2..=HOUR).contains(&seconds_left(&backlog)),
        "{backlog:?}"
    );
    world
        .wait_for_warning(name, "SourceExpiresFirst", &["copyRecords"])
        .await;

    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 3}),
        )
        .await;
    let backlog = until(
        "lost messages",
        || scenario.backlog(),
        |backlog| backlog.lost == Some(3),
    )
    .await;
    assert_eq!((backlog.not_replayed, backlog.expiry_time), (Some(3), None));
    world
        .wait_for_warning(name, "MessagesLost", &["copyRecords"])
        .await;
    let lost = format!(
        r#"redrive_lost_messages{{queue_namespace="{name}",namespace="{name}",name="{name}"}} 3"#
    );
    let metrics = async || {
        scenario
            .operator
            .get("/metrics")
            .await
            .expect("the metrics page")
    };
    until("the metric", metrics, |page| page.contains(&lost)).await;

    scenario.apply_dlq(json!({"copyRecords": true})).await;
    world.reaches(name, "Ready").await;
    scenario.clients.produce(name, 1, 1).await;
    scenario.reject_until(4).await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 4}),
        )
        .await;
    scenario.until_backlog(4, 4).await;
    let backlog = scenario.backlog().await;
    assert!(seconds_left(&backlog) > 24 * HOUR, "{backlog:?}");
    assert_eq!(
        (backlog.lost, backlog.expiry_topic),
        (Some(3), Some(scenario.dead_letter_topic()))
    );
}

#[tokio::test]
async fn expired_dead_letters_are_not_open_or_selected() {
    let name = "dlq-retained";
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(2, json!({"topic": {"create": "Always", "partitions": 1}}))
        .await;
    let topic = scenario.dead_letter_topic();
    let records: Vec<_> = (0..998)
        .map(|offset| forged_dead_letter(name, name, 0, offset, json!({})))
        .collect();
    scenario
        .clients
        .request("produce", json!({"topic": topic, "records": records}))
        .await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": topic, "partition": 0, "before": 900}),
        )
        .await;
    scenario.until_backlog(100, 100).await;
    scenario.create_replay("preview", json!({})).await;
    let preview = scenario.until_previewed("preview").await;
    assert_eq!(
        (preview.messages, preview.entries),
        (100, 100),
        "{}",
        preview.summary
    );
}

#[tokio::test]
async fn dismissal_clears_expiry_warning() {
    let name = "dlq-going";
    let topic = json!({"create": "Always", "partitions": 1, "config": {"retention.ms": "3600000"}});
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({"topic": topic})).await;
    scenario.until_dlq("Ready", "True").await;
    // This dead letter expires in three minutes.
    let time = jiff::Timestamp::now().as_millisecond() - 57 * 60_000;
    let old = forged_dead_letter(
        name,
        name,
        0,
        5,
        json!({"timestamp": time, "value": base64("payload")}),
    );
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [old]}),
        )
        .await;
    scenario.clients.produce(name, 2, 2).await;
    scenario.reject_until(3).await;
    let degraded = || async {
        let dlq = scenario.dlqs().get(name).await.expect("the ShareGroupDLQ");
        conditions::find(dlq.conditions(), conditions::DEGRADED)
            .map(|condition| condition.reason.clone())
            .unwrap_or_default()
    };
    until("the warning", degraded, |reason| {
        reason == "BacklogExpiresSoon"
    })
    .await;
    scenario
        .create_replay(
            "junk",
            json!({"action": "Dismiss", "selection": {"limit": 1}}),
        )
        .await;
    assert_eq!(scenario.until_finished("junk").await.0, "Dismissed");
    // The newer dead letters only warrant the warning that they expire before their source records.
    until("the expiry warning to clear", degraded, |reason| {
        reason == "RetentionBelowSource"
    })
    .await;
}

#[tokio::test]
async fn backlog_times_follow_oldest_open_dead_letter() {
    const HOUR: i64 = 3600;
    let name = "dlq-since";
    let now = jiff::Timestamp::now().as_second();
    let scenario = Scenario::start(name).await;
    let topic =
        json!({"create": "Always", "partitions": 1, "config": {"retention.ms": 24 * HOUR * 1000}});
    scenario.apply_dlq(json!({"topic": topic})).await;
    scenario.until_dlq("Ready", "True").await;
    let old = [5, 3, 0].map(|hours| {
        forged_dead_letter(
            name,
            name,
            0,
            5 - hours,
            json!({"timestamp": (now - hours * HOUR) * 1000, "value": base64("payload")}),
        )
    });
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": old}),
        )
        .await;
    let hours =
        |time: Option<redrive::api::Time>| time.map(|time| (time.0.as_second() - now) / HOUR);
    let times = async || {
        let backlog = scenario.backlog().await;
        (
            hours(backlog.oldest_open_time),
            hours(backlog.expiry_time),
            backlog.last_hour,
        )
    };
    until("the oldest dead letter's times", times, |times| {
        *times == (Some(-5), Some(19), Some(1))
    })
    .await;
    scenario
        .create_replay(
            "one",
            json!({"action": "Dismiss", "selection": {"limit": 1}}),
        )
        .await;
    until("the next dead letter's times", times, |times| {
        *times == (Some(-3), Some(21), Some(1))
    })
    .await;
    scenario
        .create_replay("rest", json!({"action": "Dismiss"}))
        .await;
    until("the times to clear", times, |times| {
        *times == (None, None, Some(1))
    })
    .await;
}

#[tokio::test]
async fn returned_message_keeps_the_age_of_its_first_failure() {
    let scenario = Scenario::with_one_partition("dlq-aged", 1).await;
    scenario.until_backlog(1, 1).await;
    let first = scenario
        .backlog()
        .await
        .oldest_open_time
        .expect("the first failure");
    // The status has whole seconds.
    until(
        "a later second",
        async || jiff::Timestamp::now().as_second(),
        |now| *now > first.0.as_second(),
    )
    .await;
    scenario.start_consumer(reject()).await;
    for (replay, dead_letters) in [("once", 2), ("twice", 3)] {
        scenario
            .create_replay(replay, json!({"action": "Replay"}))
            .await;
        assert_eq!(scenario.until_finished(replay).await.0, "MessagesReturned");
        scenario.until_backlog(dead_letters, 1).await;
        assert_eq!(
            scenario.backlog().await.oldest_open_time.as_ref(),
            Some(&first),
            "{replay}"
        );
    }
}

#[tokio::test]
async fn timestamp_lookup_timeout_only_drops_backlog_times() {
    resync_often();
    const LIST_OFFSETS: i16 = 2;
    let scenario = Scenario::with_one_partition("dlq-late-times", 2).await;
    until(
        "the times",
        || scenario.backlog(),
        |backlog| backlog.oldest_time.is_some(),
    )
    .await;
    // Only the lookup of timestamp 0 contains eight zero bytes in a row.
    let contains = vec![scenario.dead_letter_topic(), "\0".repeat(8)];
    let gate = Gate {
        api: LIST_OFFSETS,
        contains,
        nth: 1,
        side: Side::Request,
    };
    // Each gate holds one request and hides it from the later gates.
    let held: Vec<_> = (0..50)
        .map(|_| scenario.kafka.proxy.hold(gate.clone()))
        .collect();
    let untimed = until(
        "no times",
        || scenario.backlog(),
        |backlog| backlog.oldest_time.is_none(),
    )
    .await;
    assert_eq!((untimed.not_replayed, untimed.last_hour), (Some(2), None));
    let page = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics page");
    assert!(
        page.contains(r#"redrive_errors_total{controller="sharegroupdlq",kind="SearchByTime"}"#),
        "{page}"
    );
    drop(held);
    until(
        "the times again",
        || scenario.backlog(),
        |backlog| backlog.last_hour == Some(2),
    )
    .await;
    assert_eq!(scenario.events("KafkaUnreachable").await, [""; 0]);
}

fn sent(step: u32, offsets: std::ops::Range<i64>) -> LedgerEntry {
    let partition = TopicPartition::new("orders", 0);
    let set = || OffsetSet::from_iter(offsets.clone());
    let moved = Move {
        dlq_order: Vec::new(),
        origins: None,
        dlq_partition: 1,
        dlq_offsets: set(),
        source: partition.clone(),
        source_id: TopicId::from_u128(1),
        source_offsets: set(),
        target: partition,
        target_id: TopicId::from_u128(1),
        target_offsets: set(),
        attempt: 1,
    };
    LedgerEntry::Outcome(Outcome {
        uid: "a".into(),
        step,
        moves: vec![moved],
        ..Outcome::default()
    })
}

#[tokio::test]
async fn follower_reads_incrementally() {
    let settings = Kafka::shared().await.settings();
    let admin = Admin::connect(&settings);
    let spec = LedgerSpec::new("ledger.read-on".into(), 2, Some(1));
    let ledger = Ledger::ensure(&admin, &spec).await.expect("a ledger");
    let first_dlq = TopicId::from_u128(2);
    let second_dlq = TopicId::from_u128(3);
    let write = async |dlq: TopicId, entries: &[LedgerEntry]| {
        let producer = TransactionalProducer::take_over(&settings, &format!("read-on.{dlq}"))
            .await
            .expect("a producer");
        let records = entries
            .iter()
            .map(|entry| entry.outgoing(&ledger, dlq))
            .collect();
        producer.transact(records).await.expect("they are written");
    };
    let follower = Follower::new(&settings, &admin);
    let read = async || follower.read(&ledger).await.expect("the ledger is read");
    assert_eq!(read().await.summary().revision(first_dlq), 0);
    write(first_dlq, &[sent(1, 0..10), sent(2, 20..25)]).await;
    let earlier = read().await;
    let gone = PartitionSets::from([(0, OffsetSet::from_iter(7..9))]);
    write(
        second_dlq,
        &[LedgerEntry::Dismissed(Dismissed {
            uid: "b".into(),
            number: 0,
            dismissals: vec![],
            gone,
            at: 1,
        })],
    )
    .await;
    write(first_dlq, &[sent(3, 25..30)]).await;
    let snapshot = read().await;
    let done = snapshot.summary();
    assert_eq!(
        earlier.summary().revision(first_dlq),
        2,
        "a snapshot does not change"
    );
    assert!(
        done.revision(first_dlq) > 3,
        "three entries and a transaction marker precede it"
    );
    assert!(done.revision(second_dlq) > 0);
    assert_eq!(done.revision(TopicId::from_u128(4)), 0);
}
