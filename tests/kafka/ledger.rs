//! The ledger on a real broker: creation, complete reads, and detection of a recreated topic.

use super::helpers::in_transaction;
use crate::support::packing::InMemory;
use crate::support::{Kafka, until};
use rdkafka::producer::{BaseRecord, Producer};
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive::kafka::sender::{OutgoingRecord, SendError, TransactionalProducer};
use redrive::kafka::settings::Settings;
use redrive::kafka::{TopicId, TopicPartition};
use redrive::ledger::{
    Claim, Follower, History, Ledger, LedgerEntry, LedgerError, LedgerSpec, Move, Outcome, Start,
    Unconfirmed,
};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

struct LedgerFixture {
    settings: Settings,
    admin: Admin,
    spec: LedgerSpec,
    follower: Follower,
}

async fn fixture(partitions: i32) -> LedgerFixture {
    let settings = Kafka::shared().await.settings();
    let admin = Admin::connect(&settings);
    let topic = format!("ledger.{}", uuid::Uuid::new_v4().simple());
    LedgerFixture {
        follower: Follower::new(&settings, &admin),
        settings,
        admin,
        spec: LedgerSpec::new(topic, partitions, Some(1)),
    }
}

impl LedgerFixture {
    async fn read(&self, ledger: &Ledger, dlq: TopicId) -> Result<Arc<History>, LedgerError> {
        self.follower.read(ledger).await?.history(dlq).await
    }

    async fn ensure(&self) -> Ledger {
        Ledger::ensure(&self.admin, &self.spec).await.unwrap()
    }

    async fn producer(&self, dlq: TopicId) -> TransactionalProducer {
        TransactionalProducer::take_over(
            &self.settings,
            &format!("redrive.{}.{dlq}", self.spec.topic),
        )
        .await
        .unwrap()
    }
}

async fn write(
    producer: TransactionalProducer,
    ledger: &Ledger,
    dlq: TopicId,
    entries: &[LedgerEntry],
) -> TransactionalProducer {
    let records: Vec<OutgoingRecord> = entries
        .iter()
        .map(|entry| entry.outgoing(ledger, dlq))
        .collect();
    producer.transact(records).await.unwrap().0
}

fn claim(term: u64) -> LedgerEntry {
    LedgerEntry::Claim(Claim {
        operator: "pod".into(),
        installation: "here".into(),
        term,
        at: 5,
        transactional_id_prefix: None,
    })
}

fn start(uid: &str) -> LedgerEntry {
    LedgerEntry::Start(Start {
        uid: uid.into(),
        namespace: "shop".into(),
        name: "again".into(),
        group: "billing".into(),
        token: "token".into(),
        spec_digest: "digest".into(),
        reason: None,
        requested_by: Some("jane".into()),
        strategy: "Canary".into(),
        selected: PartitionSets::from([(0, OffsetSet::from_iter(0..100_000))]),
        topics: BTreeMap::from([("orders".into(), TopicId::from_u128(1))]),
        settling_group: "billing".into(),
        dead_letter_ends: BTreeMap::from([(0, 100_000)]),
        at: 5,
        ..Start::default()
    })
}

fn outcome(uid: &str, step: u32) -> LedgerEntry {
    let base = i64::from(step) * 100;
    let moved = Move {
        dlq_order: Vec::new(),
        origins: None,
        dlq_partition: 0,
        dlq_offsets: OffsetSet::from_iter(base..base + 100),
        source: TopicPartition::new("orders", 1),
        source_id: TopicId::from_u128(1),
        source_offsets: OffsetSet::from_iter((base..base + 100).map(|offset| 3 * offset)),
        target: TopicPartition::new("orders", 1),
        target_id: TopicId::from_u128(1),
        target_offsets: OffsetSet::from_iter(1_000_000 + base..1_000_000 + base + 100),
        attempt: 1,
    };
    LedgerEntry::Outcome(Outcome {
        uid: uid.into(),
        step,
        moves: vec![moved],
        at: 5,
        ..Outcome::default()
    })
}

#[tokio::test]
async fn verdicts_that_are_written_at_once_all_stand() {
    let fixture = fixture(1).await;
    let (ledger, dlq) = (fixture.ensure().await, TopicId::from_u128(7));
    let entries = [start("a"), outcome("a", 0)];
    write(fixture.producer(dlq).await, &ledger, dlq, &entries).await;

    // The watch finds ten messages processed, and the verifier that the fifth was the wrong record.
    let follower = &fixture.follower;
    let record = |offset: i64, is_wrong: bool| {
        follower.revise_unconfirmed(&ledger, dlq, "a", 9, move |mut entry: Unconfirmed| {
            if is_wrong {
                entry.wrong_record.insert(0, offset);
            } else {
                entry.processed.insert(0, offset);
            }
            Some(entry)
        })
    };
    let revisions = [record(4, true)]
        .into_iter()
        .chain((0..10).map(|offset| record(offset, false)));
    futures::future::try_join_all(revisions).await.unwrap();

    let history = fixture.read(&ledger, dlq).await.unwrap();
    let replay = history.replay("a").await.unwrap().unwrap();
    let entry = replay.unconfirmed.as_ref().unwrap();
    let wrong = PartitionSets::from_pairs([(0, 4)]);
    let others = (0..10)
        .filter(|offset| *offset != 4)
        .map(|offset| (0, offset));
    assert_eq!(entry.processed, PartitionSets::from_pairs(others));
    assert_eq!([&entry.wrong_record, &entry.skipped], [&wrong; 2]);
}

#[tokio::test]
async fn ledger_is_created_once() {
    let fixture = fixture(3).await;
    assert_eq!(
        Ledger::find(&fixture.admin, &fixture.spec.topic)
            .await
            .unwrap(),
        None
    );
    let (created, concurrent) = tokio::join!(
        Ledger::ensure(&fixture.admin, &fixture.spec),
        Ledger::ensure(&fixture.admin, &fixture.spec)
    );
    let created = created.unwrap();
    assert_eq!(created, concurrent.unwrap());
    assert_eq!(
        Ledger::find(&fixture.admin, &fixture.spec.topic)
            .await
            .unwrap(),
        Some(created.clone())
    );
    assert_eq!(fixture.ensure().await, created);

    let topics = BTreeSet::from([fixture.spec.topic.clone()]);
    let configs = fixture
        .admin
        .topic_configs(&topics)
        .await
        .unwrap()
        .remove(&fixture.spec.topic)
        .unwrap()
        .unwrap();
    assert_eq!(configs.value("cleanup.policy"), Some("compact"));
    assert_eq!(
        configs.value("unclean.leader.election.enable"),
        Some("false")
    );
    assert_eq!(configs.value("min.insync.replicas"), Some("1"));
}

#[tokio::test]
async fn topic_with_delete_policy_is_rejected() {
    let fixture = fixture(1).await;
    let new = redrive::kafka::admin::NewTopic {
        name: fixture.spec.topic.clone(),
        partitions: Some(1),
        replication_factor: Some(1),
        configs: [("cleanup.policy".to_owned(), "compact,delete".to_owned())].into(),
    };
    fixture.admin.create_topic(&new).await.unwrap();
    let error = Ledger::ensure(&fixture.admin, &fixture.spec)
        .await
        .unwrap_err();
    assert!(
        matches!(&error, LedgerError::UnsafeSettings { .. }),
        "{error}"
    );
    assert!(error.to_string().contains("cleanup.policy"), "{error}");
}

#[tokio::test]
async fn history_holds_only_its_own_queues_entries() {
    let fixture = fixture(3).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(30);
    let other_dlq = TopicId::from_u128(33);
    assert!(fixture.read(&ledger, dlq).await.unwrap().is_empty());

    let producer = fixture.producer(dlq).await;
    let producer = write(producer, &ledger, dlq, &[claim(2), start("a")]).await;
    let other = write(
        fixture.producer(other_dlq).await,
        &ledger,
        other_dlq,
        &[claim(9), start("b")],
    )
    .await;
    let producer = write(producer, &ledger, dlq, &[outcome("a", 1), outcome("a", 2)]).await;
    drop((producer, other));

    let history = fixture.read(&ledger, dlq).await.unwrap();
    assert_eq!(history.claim.as_ref().map(|claim| claim.term), Some(2));
    assert_eq!(
        history
            .replays()
            .in_memory()
            .iter()
            .map(|replay| replay.start().uid.clone())
            .collect::<Vec<_>>(),
        ["a"]
    );
    let replay = history.replay("a").in_memory().expect("a replay");
    assert_eq!(
        replay
            .start
            .as_ref()
            .map(|start| LedgerEntry::Start(start.clone())),
        Some(start("a"))
    );
    assert_eq!(replay.sent()[&0].to_ranges(), "100-299");
}

#[tokio::test]
async fn cached_history_matches_a_fresh_read() {
    let fixture = fixture(1).await;
    let dlq = TopicId::from_u128(1);
    let ledger = fixture.ensure().await;
    let fresh_read = async || {
        Follower::new(&fixture.settings, &fixture.admin)
            .read(&ledger)
            .await
            .unwrap()
            .history(dlq)
            .await
            .unwrap()
    };
    let mut producer = write(
        fixture.producer(dlq).await,
        &ledger,
        dlq,
        &[claim(1), start("a")],
    )
    .await;
    for step in 1..=3 {
        producer = write(producer, &ledger, dlq, &[outcome("a", step)]).await;
        let (one, other) =
            tokio::try_join!(fixture.read(&ledger, dlq), fixture.read(&ledger, dlq)).unwrap();
        assert!(
            Arc::ptr_eq(&one, &other),
            "concurrent reads share one result"
        );
        assert_eq!((one.entries, one), (2 + step as usize, fresh_read().await));
    }

    let clients = Kafka::shared().await.clients();
    let topic = &ledger.topic;
    clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": topic, "set": {"cleanup.policy": "delete"}}),
        )
        .await;
    let delete = || {
        clients.try_request(
            "deleteRecords",
            json!({"topic": topic, "partition": 0, "before": 1}),
        )
    };
    until("the record to be deleted", delete, Result::is_ok)
        .await
        .unwrap();
    assert_eq!(fixture.read(&ledger, dlq).await.unwrap().claim, None);
}

#[tokio::test]
async fn entry_of_several_mebibytes_round_trips() {
    let fixture = fixture(1).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(1);
    let scattered = OffsetSet::from_iter(
        (0..40_000_000i64).filter(|offset| offset.wrapping_mul(0x9e37_79b9) % 7 < 3),
    );
    let LedgerEntry::Start(mut entry) = start("large") else {
        unreachable!()
    };
    entry.selected = PartitionSets::from([(0, scattered)]);
    let entry = LedgerEntry::Start(entry);
    let size = entry.outgoing(&ledger, dlq).value.unwrap().len();
    assert!(size > 5 << 20, "{size} bytes");
    write(
        fixture.producer(dlq).await,
        &ledger,
        dlq,
        std::slice::from_ref(&entry),
    )
    .await;
    let history = fixture.read(&ledger, dlq).await.unwrap();
    assert_eq!(
        history
            .replay("large")
            .in_memory()
            .expect("a replay")
            .start
            .clone()
            .map(LedgerEntry::Start),
        Some(entry)
    );
}

#[tokio::test]
async fn ten_thousand_entries_are_read() {
    let fixture = fixture(2).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(2);
    let entries: Vec<LedgerEntry> = (0..10_000).map(|step| outcome("a", step)).collect();
    let mut producer = fixture.producer(dlq).await;
    producer = write(producer, &ledger, dlq, &[start("a")]).await;
    for batch in entries.chunks(100) {
        producer = write(producer, &ledger, dlq, batch).await;
    }
    let history = fixture.read(&ledger, dlq).await.unwrap();
    assert_eq!(
        history
            .replay("a")
            .in_memory()
            .expect("a replay")
            .outcomes
            .len(),
        10_000
    );
}

#[tokio::test]
async fn successor_reads_only_committed_entries() {
    let fixture = fixture(1).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(3);
    let first = write(
        fixture.producer(dlq).await,
        &ledger,
        dlq,
        &[claim(1), start("a")],
    )
    .await;
    // The second producer's initialization aborts the first one's open transaction.
    let entries = vec![outcome("a", 1).outgoing(&ledger, dlq)];
    let open = first.write(entries).await.unwrap();
    let second = fixture.producer(dlq).await;
    let history = fixture.read(&ledger, dlq).await.unwrap();
    assert_eq!(history.claim.as_ref().map(|claim| claim.term), Some(1));
    assert!(
        history
            .replay("a")
            .in_memory()
            .expect("a replay")
            .outcomes
            .is_empty()
    );
    assert!(matches!(
        open.commit().await.err(),
        Some(SendError::Fenced { .. })
    ));
    write(second, &ledger, dlq, &[claim(2)]).await;
    assert_eq!(
        fixture
            .read(&ledger, dlq)
            .await
            .unwrap()
            .claim
            .as_ref()
            .map(|claim| claim.term),
        Some(2)
    );
}

#[tokio::test]
async fn read_waits_for_other_open_transactions() {
    let fixture = fixture(1).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(4);
    let other_dlq = TopicId::from_u128(5);
    let other = in_transaction(&fixture.settings, "ledger");
    let entry = claim(1).outgoing(&ledger, other_dlq);
    let key = entry.key.unwrap();
    let value = entry.value.unwrap();
    other
        .send(
            BaseRecord::to(&ledger.topic)
                .partition(0)
                .key(&key[..])
                .payload(&value[..]),
        )
        .unwrap();
    other.flush(Duration::from_secs(10)).unwrap();
    write(fixture.producer(dlq).await, &ledger, dlq, &[claim(7)]).await;

    let commit = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        other.commit_transaction(Duration::from_secs(10)).unwrap();
    };
    let (history, ()) = tokio::join!(fixture.read(&ledger, dlq), commit);
    assert_eq!(
        history.unwrap().claim.as_ref().map(|claim| claim.term),
        Some(7)
    );
}

#[tokio::test]
async fn recreated_ledger_is_detected() {
    let fixture = fixture(1).await;
    let ledger = fixture.ensure().await;
    fixture.admin.delete_topic_by_id(ledger.id).await.unwrap();
    // The broker's metadata may list the topic a little longer.
    let lookup = || async { fixture.admin.topic(&fixture.spec.topic).await.unwrap() };
    until("the topic to be gone", lookup, |lookup| {
        lookup.found().is_none()
    })
    .await;
    let recreated = fixture.ensure().await;
    assert_ne!(recreated.id, ledger.id);
    let error = fixture.read(&ledger, TopicId::nil()).await.unwrap_err();
    assert!(matches!(error, LedgerError::Recreated { .. }), "{error}");
}

#[tokio::test]
async fn undecodable_entry_error_has_its_offset() {
    let fixture = fixture(1).await;
    let ledger = fixture.ensure().await;
    let dlq = TopicId::from_u128(6);
    let mut unknown_version = claim(1).outgoing(&ledger, dlq);
    unknown_version.value = Some(r#"{"v":2,"kind":"claim","entry":{}}"#.into());
    let (producer, sent) = fixture
        .producer(dlq)
        .await
        .transact(vec![unknown_version])
        .await
        .unwrap();
    drop(producer);
    let error = fixture.read(&ledger, dlq).await.unwrap_err();
    assert!(
        matches!(&error, LedgerError::DecodeFailed { at, .. } if at.offset == sent[0].offset),
        "{error}"
    );
}
