//! Transactional sends to a real broker: commits, aborts and fencing.

mod delivery;

use super::helpers::{TestTopic, offsets};
use crate::support::proxy::{END_TXN, Gate, Side};
use crate::support::{Kafka, SeededRng};
use bytes::Bytes;
use futures::FutureExt;
use redrive::kafka::Isolation::{ReadCommitted, ReadUncommitted};
use redrive::kafka::TopicPartition;
use redrive::kafka::admin::{Admin, OffsetSpec};
use redrive::kafka::record::Header;
use redrive::kafka::sender::{OutgoingRecord, Rejection, SendError, TransactionalProducer};
use redrive::kafka::settings::Settings;
use std::sync::Arc;

async fn settings() -> Settings {
    Kafka::shared().await.settings()
}

fn transactional_id() -> String {
    format!("redrive.test.{}", uuid::Uuid::new_v4())
}

fn partition_of(topic: &TestTopic, partition: i32) -> Arc<TopicPartition> {
    TopicPartition::new(&topic.name, partition).into()
}

fn outgoing(topic: &TestTopic, partition: i32, value: &str) -> OutgoingRecord {
    let value = Some(value.as_bytes().to_vec().into());
    OutgoingRecord::new(partition_of(topic, partition), None, value)
}

async fn take_over(topic: &TestTopic, id: &str) -> TransactionalProducer {
    TransactionalProducer::take_over(&topic.settings, id)
        .await
        .unwrap()
}

/// Returns a record whose value compression cannot shrink.
fn incompressible(topic: &TestTopic, partition: i32, bytes: usize) -> OutgoingRecord {
    let mut rng = SeededRng::from_seed(1);
    let value = (0..bytes).map(|_| rng.below(256) as u8).collect();
    OutgoingRecord::new(partition_of(topic, partition), None, Some(value))
}

/// Returns the indexes of the records that the error blames.
#[track_caller]
fn rejected(error: &SendError) -> &[usize] {
    match error {
        SendError::Rejected { records, .. } => records,
        other => panic!("not a rejection: {other}"),
    }
}

fn header<'h>(key: &'h [u8], value: Option<&'h [u8]>) -> Header<'h> {
    Header { key, value }
}

/// Returns records with every combination of null, empty and binary keys, values and headers.
fn edge_case_records(topic: &TestTopic) -> Vec<OutgoingRecord> {
    let every_byte: Vec<u8> = (0..=255).collect();
    let parts: [Option<&[u8]>; 4] = [None, Some(b""), Some(b"text"), Some(&every_byte)];
    let headers = vec![
        header(b"b", Some(b"2")),
        header(b"a", Some(b"1")),
        header(b"b", None),
        header(b"b", Some(b"")),
        header(b"", Some(b"no key")),
        header(b"\xff\xfe\0", Some(&every_byte)),
        header("\u{e4}".as_bytes(), Some("\u{df}".as_bytes())),
    ];
    let mut records = Vec::new();
    for (key, value) in parts
        .iter()
        .flat_map(|key| parts.iter().map(move |value| (key, value)))
    {
        for headers in [Vec::new(), headers.clone()] {
            let key = key.map(Bytes::copy_from_slice);
            let value = value.map(Bytes::copy_from_slice);
            records.push(OutgoingRecord {
                headers: headers.into_iter().collect(),
                ..OutgoingRecord::new(partition_of(topic, 2), key, value)
            });
        }
    }
    records
}

#[tokio::test]
async fn records_arrive_unchanged_and_in_order() {
    let topic = TestTopic::create(&settings().await, "exact", 3, &[]).await;
    let producer = take_over(&topic, &transactional_id()).await;
    let records = edge_case_records(&topic);
    let (_, sent) = producer.transact(records.clone()).await.unwrap();
    assert!(sent.iter().all(|ack| ack.to == partition_of(&topic, 2)));
    assert!(
        sent.iter()
            .enumerate()
            .all(|(index, ack)| ack.offset == index as i64)
    );

    let read = topic.read_all(2, ReadCommitted).await;
    assert_eq!(read.len(), records.len());
    for (record, sent) in read.into_iter().zip(records) {
        assert_eq!(
            (record.key, record.value, record.headers),
            (sent.key, sent.value, sent.headers)
        );
    }
}

#[tokio::test]
async fn partitions_of_a_transaction_commit_together() {
    let topic = TestTopic::create(&settings().await, "together", 2, &[]).await;
    let mut producer = take_over(&topic, &transactional_id()).await;
    let mut committed = [Vec::new(), Vec::new()];
    for round in 0..3 {
        let records = (0..100)
            .map(|number| outgoing(&topic, number % 2, &format!("{round}/{number}")))
            .collect();
        let open = producer.write(records).await.unwrap();
        for (partition, expected) in (0..).zip(&committed) {
            let written = topic.read_all(partition, ReadUncommitted).await;
            assert_eq!(written.len(), expected.len() + 50);
            assert!(stable_end(&topic, partition).await <= written[expected.len()].offset);
        }

        let (next_producer, sent) = open.commit().await.unwrap();
        producer = next_producer;
        for ack in sent {
            committed[ack.to.partition as usize].push(ack.offset);
        }
        for (partition, expected) in (0..).zip(&committed) {
            let read = topic.read_all(partition, ReadCommitted).await;
            assert_eq!(&offsets(&read), expected);
        }
    }
}

/// Returns the offset at which `read_committed` consumers stop.
async fn stable_end(topic: &TestTopic, partition: i32) -> i64 {
    let partitions = [TopicPartition::new(&topic.name, partition)].into();
    let ends = Admin::connect(&topic.settings)
        .offsets(&partitions, OffsetSpec::Latest, ReadCommitted)
        .await
        .unwrap();
    ends.into_values().next().unwrap().unwrap()
}

#[tokio::test]
async fn failed_transaction_commits_nothing() {
    let topic = TestTopic::create(
        &settings().await,
        "refused",
        2,
        &[("max.message.bytes", "300000")],
    )
    .await;
    let id = transactional_id();
    let producer = take_over(&topic, &id).await;
    let mut records: Vec<_> = (0..500)
        .map(|number| outgoing(&topic, number % 2, "small"))
        .collect();
    records.insert(123, incompressible(&topic, 1, 400_000));
    let error = producer.transact(records).await.err().unwrap();
    assert_eq!(rejected(&error), [123]);

    // Initializing the next producer aborts the transaction that the failed one left open.
    let producer = take_over(&topic, &id).await;
    assert!(topic.read_all(0, ReadCommitted).await.is_empty());
    assert!(topic.read_all(1, ReadCommitted).await.is_empty());
    let (_, sent) = producer
        .transact(vec![outgoing(&topic, 0, "again")])
        .await
        .unwrap();
    assert_eq!(
        offsets(&topic.read_all(0, ReadCommitted).await),
        [sent[0].offset]
    );
}

#[tokio::test]
async fn rejected_record_is_not_reported_as_fencing() {
    let topic = TestTopic::create(
        &settings().await,
        "nameless",
        2,
        &[("cleanup.policy", "compact")],
    )
    .await;
    let producer = take_over(&topic, &transactional_id()).await;
    let keyed = |partition: i32| OutgoingRecord {
        key: (partition == 0).then(|| vec![1].into()),
        ..outgoing(&topic, partition, "")
    };
    let error = producer
        .transact(vec![keyed(0), keyed(1), keyed(0), keyed(1)])
        .await
        .err()
        .unwrap();
    assert_eq!(rejected(&error), [1, 3]);
}

#[tokio::test]
async fn missing_target_is_rejected() {
    let mut topic = TestTopic::create(&settings().await, "missing", 1, &[]).await;
    let producer = take_over(&topic, &transactional_id()).await;
    let error = producer
        .transact(vec![outgoing(&topic, 5, "value")])
        .await
        .err()
        .unwrap();
    assert_eq!(error.rejection(), Some(Rejection::Topic));
    topic.name.push_str(".never");
    let producer = take_over(&topic, &transactional_id()).await;
    let error = producer
        .transact(vec![outgoing(&topic, 0, "value")])
        .await
        .err()
        .unwrap();
    assert!(!matches!(&error, SendError::Fenced { .. }), "{error}");
}

#[tokio::test]
async fn producer_is_fenced_during_transaction() {
    let topic = TestTopic::create(&settings().await, "fenced", 2, &[]).await;
    let id = transactional_id();
    let first = take_over(&topic, &id).await;
    let records = [0, 1].map(|partition| outgoing(&topic, partition, "first"));
    let open = first.write(records.into()).await.unwrap();
    assert_eq!([topic.end(0), topic.end(1)], [1, 1], "both have arrived");

    let second = take_over(&topic, &id).await;
    let error = open.commit().await.err().unwrap();
    assert!(matches!(&error, SendError::Fenced { .. }), "{error}");

    let records = vec![outgoing(&topic, 0, "second")];
    let (_, sent) = second.transact(records).await.unwrap();
    assert_eq!(
        offsets(&topic.read_all(0, ReadUncommitted).await),
        [0, sent[0].offset]
    );
    assert_eq!(
        offsets(&topic.read_all(0, ReadCommitted).await),
        [sent[0].offset]
    );
    assert!(topic.read_all(1, ReadCommitted).await.is_empty());
}

/// The proxy holds the first EndTxn request, lets its retry through, and releases it during the
/// next transaction.
#[tokio::test]
async fn late_commit_does_not_commit_next_transaction() {
    let kafka = Kafka::shared().await;
    let topic = TestTopic::create(&Settings::plaintext(kafka.proxied()), "stray", 1, &[]).await;
    let id = transactional_id();
    let gate = |side| Gate {
        api: END_TXN,
        contains: vec![id.clone()],
        nth: 1,
        side,
    };
    let request = kafka.proxy.hold(gate(Side::Request));
    let response = kafka.proxy.hold(gate(Side::Response));
    let producer = take_over(&topic, &id).await;
    let (producer, first) = producer
        .transact(vec![outgoing(&topic, 0, "first")])
        .await
        .unwrap();

    let next = vec![outgoing(&topic, 0, "next")];
    let next = producer.write(next).await.unwrap();
    request.release();
    response.reached().await;
    response.release();
    let stable = stable_end(&topic, 0).await;
    let (_, next) = next.commit().await.unwrap();
    assert_eq!(
        stable, next[0].offset,
        "the second transaction was still open"
    );
    assert_eq!(
        offsets(&topic.read_all(0, ReadCommitted).await),
        [first[0].offset, next[0].offset]
    );
}

#[tokio::test]
async fn producer_is_fenced_between_transactions() {
    let topic = TestTopic::create(&settings().await, "fenced", 1, &[]).await;
    let id = transactional_id();
    let first = take_over(&topic, &id).await;
    let (first, sent) = first
        .transact(vec![outgoing(&topic, 0, "early")])
        .await
        .unwrap();
    let _second = take_over(&topic, &id).await;
    let error = first
        .transact(vec![outgoing(&topic, 0, "late")])
        .await
        .err()
        .unwrap();
    assert!(matches!(&error, SendError::Fenced { .. }), "{error}");
    assert_eq!(
        offsets(&topic.read_all(0, ReadUncommitted).await),
        [sent[0].offset]
    );
}

#[tokio::test]
async fn dropped_transaction_is_not_committed() {
    let topic = TestTopic::create(&settings().await, "abandoned", 1, &[]).await;
    let id = transactional_id();
    let producer = take_over(&topic, &id).await;
    let records = vec![outgoing(&topic, 0, "value")];
    let open = producer.write(records).await.unwrap();
    // A task that was aborted during the write gets this far.
    assert!(open.commit().now_or_never().is_none());

    take_over(&topic, &id).await;
    assert_eq!(topic.read_all(0, ReadUncommitted).await.len(), 1);
    assert!(topic.read_all(0, ReadCommitted).await.is_empty());
}

#[tokio::test]
async fn large_batch_spans_many_partitions() {
    let topic = TestTopic::create(&settings().await, "batch", 8, &[]).await;
    let producer = take_over(&topic, &transactional_id()).await;
    let value = "v".repeat(1000);
    let records: Vec<_> = (0..32_000)
        .map(|number| outgoing(&topic, number % 8, &value))
        .collect();
    let (_, sent) = producer.transact(records).await.unwrap();
    for partition in 0..8 {
        let acknowledged: Vec<i64> = sent
            .iter()
            .filter(|ack| ack.to.partition == partition)
            .map(|ack| ack.offset)
            .collect();
        assert_eq!(
            offsets(&topic.read_all(partition, ReadCommitted).await),
            acknowledged
        );
        assert!(acknowledged.iter().copied().eq(0..4000));
    }
}
