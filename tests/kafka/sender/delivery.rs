//! Plain sends to a real broker: what a delivery writes, and what it claims to know afterward.

use super::{edge_case_records, outgoing, rejected};
use crate::kafka::helpers::{TestTopic, values};
use crate::support::proxy::{Gate, GateHandle, PRODUCE, Side};
use crate::support::{Kafka, KafkaOptions, KafkaVersion, WAIT_TIMEOUT, until};
use redrive::kafka::Isolation::{ReadCommitted, ReadUncommitted};
use redrive::kafka::admin::Admin;
use redrive::kafka::connection::Deadline;
use redrive::kafka::sender::{
    Delivered, IdempotentProducer, OutgoingRecord, Permit, Rejection, RequestError, SendError,
};
use redrive::kafka::settings::Settings;
use serde_json::json;
use std::time::Duration;

/// With this size limit, each record has a record batch of its own.
const SINGLE_RECORDS: usize = 1;
const FULL_BATCHES: usize = 1 << 20;

async fn proxied_topic(kafka: &Kafka, prefix: &str, partitions: i32) -> TestTopic {
    let settings = Settings::plaintext(kafka.proxied());
    TestTopic::create(&settings, prefix, partitions, &[]).await
}

async fn start(topic: &TestTopic, max_batch_bytes: usize) -> IdempotentProducer {
    IdempotentProducer::start(&topic.settings, [].into(), max_batch_bytes)
        .await
        .unwrap()
}

/// The values have the topic's name, because a request may have only its ID.
fn value(topic: &TestTopic, number: usize) -> String {
    format!("{}/{number}", topic.name)
}

fn numbered(topic: &TestTopic, numbers: std::ops::Range<usize>) -> Vec<OutgoingRecord> {
    let record = |number| outgoing(topic, 0, &value(topic, number));
    numbers.map(record).collect()
}

/// Holds the topic's next request with numbered records, or its response.
fn hold(kafka: &Kafka, topic: &TestTopic, side: Side) -> GateHandle {
    kafka.proxy.hold(Gate {
        api: PRODUCE,
        contains: vec![format!("{}/", topic.name)],
        nth: 1,
        side,
    })
}

async fn lose(held: GateHandle) {
    held.reached().await;
    held.discard();
}

/// Delivers the records, with every retry that is safe.
async fn deliver(
    producer: IdempotentProducer,
    records: Vec<OutgoingRecord>,
) -> (Result<(), SendError>, Delivered) {
    let mut delivery = producer.deliver(records);
    let deadline = Deadline::within(WAIT_TIMEOUT);
    let result = delivery.run(deadline, || Permit::All).await;
    assert!(!delivery.can_retry(), "{result:?}");
    (result, delivery.finish())
}

/// Permits one attempt, and after it only `then`.
fn once_then(then: Permit) -> impl FnMut() -> Permit {
    let mut next = Permit::All;
    move || std::mem::replace(&mut next, then)
}

/// Returns the index and offset of each acknowledged record.
fn acknowledged(delivered: &Delivered) -> Vec<(usize, i64)> {
    let acknowledgments = delivered.acknowledged.iter();
    acknowledgments.map(|ack| (ack.index, ack.offset)).collect()
}

/// Asserts that partition 0 has the first `count` numbered records, and no other offset.
async fn assert_has_exactly(topic: &TestTopic, count: usize) {
    assert_eq!(topic.end(0), count as i64);
    let expected = Vec::from_iter((0..count).map(|number| value(topic, number)));
    for isolation in [ReadCommitted, ReadUncommitted] {
        assert_eq!(values(&topic.read_all(0, isolation).await), expected);
    }
}

async fn recreate(kafka: &Kafka, topic: &TestTopic) {
    let old_id = kafka.topic_id(&topic.name).await;
    topic.delete().await;
    topic.create_with(1, &[]).await;

    let admin = Admin::connect(&kafka.settings());
    let id = async || {
        let lookup = admin.topic(&topic.name).await.unwrap();
        lookup.found().map(|topic| topic.id)
    };
    until("the new topic", id, |id| id.is_some_and(|id| id != old_id)).await;
}

async fn assert_leaves_only_records(kafka: &Kafka) {
    let topic = proxied_topic(kafka, "plain", 1).await;
    let mut producer = start(&topic, 1000).await;
    let id = producer.id();
    for first in [0, 100, 200] {
        let (result, delivered) = deliver(producer, numbered(&topic, first..first + 100)).await;
        result.unwrap();
        let expected = Vec::from_iter((0..100).zip(first as i64..));
        assert_eq!(acknowledged(&delivered), expected);
        assert!(delivered.unclear.is_empty());
        producer = delivered.producer.expect("no attempt has failed");
    }

    assert_has_exactly(&topic, 300).await;
    let read = topic.read_all(0, ReadCommitted).await;
    assert!(read.iter().all(|record| record.producer_id == id));
    assert_ne!(start(&topic, 1000).await.id(), id);
}

async fn assert_retry_writes_once(kafka: &Kafka, lost: Side) {
    let topic = proxied_topic(kafka, "retried", 1).await;
    let producer = start(&topic, SINGLE_RECORDS).await;
    let held = hold(kafka, &topic, lost);
    let ((result, delivered), ()) =
        tokio::join!(deliver(producer, numbered(&topic, 0..3)), lose(held));

    result.unwrap();
    assert_eq!(acknowledged(&delivered), [(0, 0), (1, 1), (2, 2)]);
    assert!(delivered.unclear.is_empty());
    assert!(delivered.producer.is_none(), "a failed attempt retires it");
    assert_has_exactly(&topic, 3).await;
}

async fn assert_retry_spares_recreated_topic(kafka: &Kafka) {
    let topic = proxied_topic(kafka, "replaced", 1).await;
    let producer = start(&topic, SINGLE_RECORDS).await;
    let held = hold(kafka, &topic, Side::Response);
    let recreate_meanwhile = async {
        held.reached().await;
        recreate(kafka, &topic).await;
        held.discard();
    };
    let ((result, delivered), ()) = tokio::join!(
        deliver(producer, numbered(&topic, 0..2)),
        recreate_meanwhile
    );

    // The old topic's consumers may have received the first record.
    assert_eq!(result.unwrap_err().rejection(), None);
    assert!(delivered.acknowledged.is_empty());
    assert_eq!(delivered.unclear, [0]);
    assert_eq!(topic.end(0), 0);
}

#[tokio::test]
async fn deliveries_leave_only_their_records() {
    assert_leaves_only_records(Kafka::shared().await).await;
}

#[tokio::test]
async fn records_arrive_unchanged_and_in_order() {
    let topic = proxied_topic(Kafka::shared().await, "unchanged", 3).await;
    let records = edge_case_records(&topic);
    let (result, _) = deliver(start(&topic, FULL_BATCHES).await, records.clone()).await;
    result.unwrap();

    let read = topic.read_all(2, ReadCommitted).await;
    assert_eq!(read.len(), records.len());
    for (record, sent) in read.into_iter().zip(records) {
        assert!(record.codec.is_none());
        assert_eq!(
            (record.key, record.value, record.headers),
            (sent.key, sent.value, sent.headers)
        );
    }
}

#[tokio::test]
async fn lost_response_is_retried_and_retires_the_producer() {
    assert_retry_writes_once(Kafka::shared().await, Side::Response).await;
}

#[tokio::test]
async fn lost_request_is_retried_and_retires_the_producer() {
    assert_retry_writes_once(Kafka::shared().await, Side::Request).await;
}

#[tokio::test]
async fn rejection_of_the_first_attempt_is_definite() {
    let settings = Kafka::shared().await.settings();
    let topic = TestTopic::create(&settings, "definite", 2, &[("max.message.bytes", "2000")]).await;
    let records = vec![
        outgoing(&topic, 0, "small"),
        outgoing(&topic, 1, &"x".repeat(5000)),
        outgoing(&topic, 0, "small"),
        outgoing(&topic, 1, "behind the large one"),
    ];
    let (result, delivered) = deliver(start(&topic, 2000).await, records).await;

    let error = result.unwrap_err();
    assert_eq!(rejected(&error), [1]);
    assert_eq!(error.rejection(), Some(Rejection::Record));
    assert_eq!(acknowledged(&delivered), [(0, 0), (2, 1)]);
    assert!(delivered.unclear.is_empty());
    assert!(delivered.producer.is_none(), "a failed attempt retires it");
    assert_eq!([topic.end(0), topic.end(1)], [2, 0]);
}

/// The broker checks the size before it looks for a duplicate, so it rejects what it has written.
#[tokio::test]
async fn rejection_after_an_unclear_attempt_stays_unclear() {
    const MESSAGE_TOO_LARGE: i16 = 10;
    let kafka = Kafka::shared().await;
    let topic = proxied_topic(kafka, "shrunk", 1).await;
    let padding = "x".repeat(5000);
    let large = value(&topic, 0) + &padding;
    let producer = start(&topic, FULL_BATCHES).await;

    let held = hold(kafka, &topic, Side::Response);
    let lower_the_limit = async {
        held.reached().await;
        let limit = json!({"max.message.bytes": "2000"});
        let request = json!({"resource": "TOPIC", "name": topic.name, "set": limit});
        kafka.clients().request("alterConfigs", request).await;
        let is_rejected = async || {
            let probe = vec![outgoing(&topic, 0, &padding)];
            let (result, _) = deliver(start(&topic, FULL_BATCHES).await, probe).await;
            result.is_err()
        };
        until("the new limit", is_rejected, |is_rejected| *is_rejected).await;
        held.discard();
    };
    let records = vec![outgoing(&topic, 0, &large)];
    let ((result, delivered), ()) = tokio::join!(deliver(producer, records), lower_the_limit);

    let error = result.unwrap_err();
    assert!(
        matches!(
            &error,
            SendError::NotAcknowledged { cause: RequestError::Broker(cause), .. }
                if cause.code == MESSAGE_TOO_LARGE
        ),
        "{error}"
    );
    assert!(delivered.acknowledged.is_empty());
    assert_eq!(delivered.unclear, [0]);
    let written = values(&topic.read_all(0, ReadCommitted).await);
    assert_eq!(written.iter().filter(|value| **value == large).count(), 1);
}

/// The request is lost, so only a retry can write anything.
#[tokio::test]
async fn records_older_than_an_hour_get_no_retry() {
    let kafka = Kafka::shared().await;
    for (age_minutes, written, unclear) in [(50, 2, vec![]), (70, 0, vec![0])] {
        let topic = proxied_topic(kafka, "aged", 1).await;
        let mut records = numbered(&topic, 0..2);
        let now = jiff::Timestamp::now().as_millisecond();
        records[0].timestamp = Some(now - age_minutes * 60_000);
        let producer = start(&topic, SINGLE_RECORDS).await;
        let held = hold(kafka, &topic, Side::Request);
        let ((result, delivered), ()) = tokio::join!(deliver(producer, records), lose(held));

        assert_eq!(result.is_ok(), unclear.is_empty(), "{result:?}");
        assert_eq!(delivered.acknowledged.len(), written);
        assert_eq!(delivered.unclear, unclear);
        assert_has_exactly(&topic, written).await;
    }
}

#[tokio::test]
async fn nothing_is_written_without_a_permit() {
    let topic = proxied_topic(Kafka::shared().await, "forbidden", 1).await;
    let mut producer = start(&topic, FULL_BATCHES).await;
    for permit in [Permit::Nothing, Permit::Retries] {
        let mut delivery = producer.deliver(numbered(&topic, 5..8));
        let deadline = Deadline::within(WAIT_TIMEOUT);
        delivery.run(deadline, || permit).await.unwrap();

        let delivered = delivery.finish();
        assert!(delivered.acknowledged.is_empty());
        assert!(delivered.unclear.is_empty());
        producer = delivered.producer.expect("no attempt has failed");
    }

    deliver(producer, numbered(&topic, 0..1)).await.0.unwrap();
    assert_has_exactly(&topic, 1).await;
}

/// The second record batch is already encoded when the permit ends.
#[tokio::test]
async fn producer_continues_after_a_delivery_is_cut_short() {
    let topic = proxied_topic(Kafka::shared().await, "cut", 1).await;
    let producer = start(&topic, SINGLE_RECORDS).await;
    let mut delivery = producer.deliver(numbered(&topic, 0..3));
    let deadline = Deadline::within(WAIT_TIMEOUT);
    let permit = once_then(Permit::Retries);
    delivery.run(deadline, permit).await.unwrap();
    let delivered = delivery.finish();
    assert_eq!(acknowledged(&delivered), [(0, 0)]);

    let producer = delivered.producer.expect("no attempt has failed");
    let (result, delivered) = deliver(producer, numbered(&topic, 1..3)).await;
    result.unwrap();
    assert_eq!(acknowledged(&delivered), [(0, 1), (1, 2)]);
    assert_has_exactly(&topic, 3).await;
}

#[tokio::test]
async fn permit_for_retries_clears_up_only_the_unclear_batch() {
    let kafka = Kafka::shared().await;
    let topic = proxied_topic(kafka, "paused", 1).await;
    let producer = start(&topic, SINGLE_RECORDS).await;
    let mut delivery = producer.deliver(numbered(&topic, 0..3));
    let held = hold(kafka, &topic, Side::Request);
    let run = delivery.run(Deadline::within(WAIT_TIMEOUT), once_then(Permit::Retries));
    let (result, ()) = tokio::join!(run, lose(held));

    result.unwrap();
    let delivered = delivery.finish();
    assert_eq!(acknowledged(&delivered), [(0, 0)]);
    assert!(delivered.unclear.is_empty());
    assert_has_exactly(&topic, 1).await;
}

#[tokio::test]
async fn unclear_record_can_arrive_after_its_delivery() {
    let kafka = Kafka::shared().await;
    let topic = proxied_topic(kafka, "late", 1).await;
    // This opens the connection, so that the short deadline only has to cover the held request.
    let (_, first) = deliver(start(&topic, SINGLE_RECORDS).await, numbered(&topic, 0..1)).await;
    let producer = first.producer.expect("no attempt has failed");

    let held = hold(kafka, &topic, Side::Request);
    let mut delivery = producer.deliver(numbered(&topic, 1..3));
    let deadline = Deadline::within(Duration::from_secs(4));
    let result = delivery.run(deadline, once_then(Permit::Nothing)).await;
    assert_eq!(result.unwrap_err().rejection(), None);
    assert_eq!(delivery.finish().unclear, [0]);
    assert_has_exactly(&topic, 1).await;

    held.release();
    until("the late record", async || topic.end(0), |end| *end > 1).await;
    assert_has_exactly(&topic, 2).await;
}

/// The producer still has the old topic's leader, so only the ID in its request protects the new one.
#[tokio::test]
async fn recreated_topic_is_not_written_to() {
    let kafka = Kafka::shared().await;
    let topic = proxied_topic(kafka, "recreated", 1).await;
    let ids = [(topic.name.clone(), kafka.topic_id(&topic.name).await)];
    let (_, first) = deliver(start(&topic, FULL_BATCHES).await, numbered(&topic, 0..1)).await;
    let connected = first.producer.expect("no attempt has failed");
    recreate(kafka, &topic).await;

    let fresh = IdempotentProducer::start(&topic.settings, ids.into(), FULL_BATCHES);
    for producer in [connected, fresh.await.unwrap()] {
        let (result, delivered) = deliver(producer, numbered(&topic, 1..3)).await;
        let error = result.unwrap_err();
        assert_eq!(error.rejection(), Some(Rejection::Topic));
        assert!(delivered.unclear.is_empty());
    }
    assert_eq!(topic.end(0), 0);
}

#[tokio::test]
async fn retry_does_not_write_to_a_recreated_topic() {
    assert_retry_spares_recreated_topic(Kafka::shared().await).await;
}

/// This version takes only topic names.
#[tokio::test]
async fn kafka_3_6_writes_each_record_once() {
    let kafka = Kafka::dedicated(KafkaOptions {
        version: KafkaVersion::V3_6,
        ..KafkaOptions::default()
    })
    .await;
    assert_leaves_only_records(kafka).await;
    assert_retry_writes_once(kafka, Side::Response).await;
    assert_retry_writes_once(kafka, Side::Request).await;
    assert_retry_spares_recreated_topic(kafka).await;
}
