//! Transactional sends to a real broker: commits, aborts and fencing.

use super::helpers::{TestTopic, offsets};
use crate::support::Kafka;
use crate::support::proxy::{END_TXN, Gate, Side};
use bytes::Bytes;
use redrive::kafka::Isolation::{ReadCommitted, ReadUncommitted};
use redrive::kafka::TopicPartition;
use redrive::kafka::admin::{Admin, OffsetSpec};
use redrive::kafka::record::Header;
use redrive::kafka::sender::{Acknowledgment, OutgoingRecord, SendError, Sender};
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

fn no_closing_records(_: &[Acknowledgment]) -> Vec<OutgoingRecord> {
    Vec::new()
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
    let sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    let records = edge_case_records(&topic);
    let (_, sent, _) = sender
        .transact(records.clone(), no_closing_records)
        .await
        .unwrap();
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
async fn closing_records_join_the_transaction() {
    let topic = TestTopic::create(&settings().await, "closing", 2, &[]).await;
    let mut sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    for round in 0..3i64 {
        let records = (0..100)
            .map(|number| outgoing(&topic, 0, &format!("{round}/{number}")))
            .collect();
        let ledger = partition_of(&topic, 1);
        let closing = move |acks: &[Acknowledgment]| {
            let offsets: Vec<i64> = acks.iter().map(|ack| ack.offset).collect();
            let value = Some(format!("{offsets:?}").into());
            vec![OutgoingRecord::new(ledger, None, value)]
        };
        let (next_sender, sent, closed) = sender.transact(records, closing).await.unwrap();
        sender = next_sender;
        let read = topic.read_all(0, ReadCommitted).await;
        let last: Vec<i64> = offsets(&read).split_off(100 * round as usize);
        assert_eq!(last, sent.iter().map(|ack| ack.offset).collect::<Vec<_>>());
        let entries = topic.read_all(1, ReadCommitted).await;
        assert_eq!(offsets(&entries).last(), Some(&closed[0].offset));
        assert_eq!(
            entries.last().unwrap().value,
            Some(format!("{last:?}").into())
        );
    }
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
    let sender = Sender::take_over(&topic.settings, &id).await.unwrap();
    let mut records: Vec<_> = (0..500)
        .map(|number| outgoing(&topic, number % 2, "small"))
        .collect();
    records.insert(123, outgoing(&topic, 1, &"x".repeat(400_000)));
    let error = sender
        .transact(records, no_closing_records)
        .await
        .err()
        .unwrap();
    assert!(
        matches!(&error, SendError::Rejected { index: 123, .. }),
        "{error}"
    );

    // Initializing the next producer aborts the transaction that the failed one left open.
    let sender = Sender::take_over(&topic.settings, &id).await.unwrap();
    assert!(topic.read_all(0, ReadCommitted).await.is_empty());
    assert!(topic.read_all(1, ReadCommitted).await.is_empty());
    let (_, sent, _) = sender
        .transact(vec![outgoing(&topic, 0, "again")], no_closing_records)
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
    let sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    let keyed = |partition: i32| OutgoingRecord {
        key: (partition == 0).then(|| vec![1].into()),
        ..outgoing(&topic, partition, "")
    };
    let error = sender
        .transact(vec![keyed(0), keyed(0), keyed(1)], no_closing_records)
        .await
        .err()
        .unwrap();
    assert!(
        matches!(&error, SendError::Rejected { index: 2, .. }),
        "{error}"
    );
}

#[tokio::test]
async fn missing_target_is_rejected() {
    let mut topic = TestTopic::create(&settings().await, "missing", 1, &[]).await;
    let sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    let error = sender
        .transact(vec![outgoing(&topic, 5, "value")], no_closing_records)
        .await
        .err()
        .unwrap();
    assert!(
        matches!(&error, SendError::Rejected { index: 0, .. }),
        "{error}"
    );
    topic.name.push_str(".never");
    let sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    let error = sender
        .transact(vec![outgoing(&topic, 0, "value")], no_closing_records)
        .await
        .err()
        .unwrap();
    assert!(!matches!(&error, SendError::Fenced { .. }), "{error}");
}

/// Returns a callback that pauses a transaction after its records are acknowledged, until `resumed`
/// receives.
fn pause(
    paused: std::sync::mpsc::Sender<()>,
    resumed: std::sync::mpsc::Receiver<()>,
    closing: Vec<OutgoingRecord>,
) -> impl FnOnce(&[Acknowledgment]) -> Vec<OutgoingRecord> + Send + 'static {
    move |_| {
        paused.send(()).unwrap();
        tokio::task::block_in_place(|| resumed.recv().unwrap());
        closing
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_is_fenced_during_transaction() {
    let topic = TestTopic::create(&settings().await, "fenced", 2, &[]).await;
    let id = transactional_id();
    for closing in [vec![outgoing(&topic, 1, "entry")], Vec::new()] {
        let first = Sender::take_over(&topic.settings, &id).await.unwrap();
        let (paused, is_paused) = std::sync::mpsc::channel();
        let (resume, resumed) = std::sync::mpsc::channel();
        let records = vec![outgoing(&topic, 0, "from the first sender")];
        let before = topic.end(0);
        let first = tokio::spawn(first.transact(records, pause(paused, resumed, closing)));
        tokio::task::spawn_blocking(move || is_paused.recv().unwrap())
            .await
            .unwrap();
        assert_eq!(topic.end(0), before + 1, "the record has arrived");

        let second = Sender::take_over(&topic.settings, &id).await.unwrap();
        resume.send(()).unwrap();
        let error = first.await.unwrap().err().unwrap();
        assert!(matches!(&error, SendError::Fenced { .. }), "{error}");

        let (_, sent, _) = second
            .transact(
                vec![outgoing(&topic, 0, "from the second sender")],
                no_closing_records,
            )
            .await
            .unwrap();
        assert!(
            topic
                .read_all(0, ReadUncommitted)
                .await
                .iter()
                .any(|record| record.offset == before)
        );
        let committed = offsets(&topic.read_all(0, ReadCommitted).await);
        assert!(
            !committed.contains(&before) && committed.contains(&sent[0].offset),
            "{committed:?}"
        );
        assert!(topic.read_all(1, ReadCommitted).await.is_empty());
    }
}

/// The proxy holds the first EndTxn request, lets its retry through, and releases it during the
/// next transaction.
#[tokio::test(flavor = "multi_thread")]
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
    let sender = Sender::take_over(&topic.settings, &id).await.unwrap();
    let (sender, first, _) = sender
        .transact(vec![outgoing(&topic, 0, "first")], no_closing_records)
        .await
        .unwrap();

    let (paused, is_paused) = std::sync::mpsc::channel();
    let (resume, resumed) = std::sync::mpsc::channel();
    let next = vec![outgoing(&topic, 0, "next")];
    let next = tokio::spawn(sender.transact(next, pause(paused, resumed, Vec::new())));
    tokio::task::spawn_blocking(move || is_paused.recv().unwrap())
        .await
        .unwrap();
    request.release();
    response.reached().await;
    response.release();
    let partition = [TopicPartition::new(&topic.name, 0)].into();
    let stable = Admin::connect(&topic.settings)
        .offsets(&partition, OffsetSpec::Latest, ReadCommitted)
        .await
        .unwrap();
    resume.send(()).unwrap();
    let (_, next, _) = next.await.unwrap().unwrap();
    assert_eq!(
        stable.into_values().next(),
        Some(Ok(next[0].offset)),
        "the second transaction was still open"
    );
    assert_eq!(
        offsets(&topic.read_all(0, ReadCommitted).await),
        [first[0].offset, next[0].offset]
    );
}

#[tokio::test]
async fn sender_is_fenced_between_transactions() {
    let topic = TestTopic::create(&settings().await, "fenced", 1, &[]).await;
    let id = transactional_id();
    let first = Sender::take_over(&topic.settings, &id).await.unwrap();
    let (first, sent, _) = first
        .transact(vec![outgoing(&topic, 0, "early")], no_closing_records)
        .await
        .unwrap();
    let _second = Sender::take_over(&topic.settings, &id).await.unwrap();
    let error = first
        .transact(vec![outgoing(&topic, 0, "late")], no_closing_records)
        .await
        .err()
        .unwrap();
    assert!(matches!(&error, SendError::Fenced { .. }), "{error}");
    assert_eq!(
        offsets(&topic.read_all(0, ReadUncommitted).await),
        [sent[0].offset]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_transaction_is_not_committed() {
    let topic = TestTopic::create(&settings().await, "abandoned", 1, &[]).await;
    let id = transactional_id();
    let sender = Sender::take_over(&topic.settings, &id).await.unwrap();
    let (paused, is_paused) = std::sync::mpsc::channel();
    let (resume, resumed) = std::sync::mpsc::channel();
    let sending = tokio::spawn(sender.transact(
        vec![outgoing(&topic, 0, "value")],
        pause(paused, resumed, Vec::new()),
    ));
    tokio::task::spawn_blocking(move || is_paused.recv().unwrap())
        .await
        .unwrap();
    sending.abort();
    assert!(sending.await.is_err_and(|error| error.is_cancelled()));
    resume.send(()).unwrap();

    Sender::take_over(&topic.settings, &id).await.unwrap();
    assert_eq!(topic.read_all(0, ReadUncommitted).await.len(), 1);
    assert!(topic.read_all(0, ReadCommitted).await.is_empty());
}

#[tokio::test]
async fn large_batch_spans_many_partitions() {
    let topic = TestTopic::create(&settings().await, "batch", 8, &[]).await;
    let sender = Sender::take_over(&topic.settings, &transactional_id())
        .await
        .unwrap();
    let value = "v".repeat(1000);
    let records: Vec<_> = (0..32_000)
        .map(|number| outgoing(&topic, number % 8, &value))
        .collect();
    let (_, sent, _) = sender.transact(records, no_closing_records).await.unwrap();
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
