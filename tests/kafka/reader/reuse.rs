//! Readers of an announced topic share connections and records, but never a stale answer.

use crate::kafka::helpers::{TestTopic, collect, in_transaction, offsets, values};
use crate::support::proxy::API_VERSIONS;
use crate::support::{Kafka, KafkaOptions, Tenant, until};
use rdkafka::producer::Producer;
use redrive::kafka::Isolation::{ReadCommitted, ReadUncommitted};
use redrive::kafka::reader::{Order, ReadError, Reader, expect_rereads};
use redrive::kafka::record::Record;
use redrive::kafka::settings::Settings;
use serde_json::json;
use std::time::Duration;

async fn announced_topic(kafka: &Kafka) -> TestTopic {
    let topic = TestTopic::create(&kafka.settings(), "reread", 1, &[]).await;
    expect_rereads(&topic.settings, &topic.name);
    topic
}

async fn read_as(settings: &Settings, topic: &TestTopic) -> Result<Vec<Record>, ReadError> {
    let spans = topic.span(0, 0, topic.end(0));
    collect(Reader::open(
        settings,
        &topic.name,
        spans,
        ReadUncommitted,
        Order::ByPartition,
    ))
    .await
}

#[tokio::test]
async fn reread_needs_the_read_acl_but_no_login_or_records() {
    let kafka = Tenant::start_broker(KafkaOptions::default()).await;
    let topic = TestTopic::create(&kafka.settings(), "reread", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..500);
    let outsider = Tenant::create(kafka, "outsider", &[]).await;
    outsider.allow("TOPIC", &topic.name, "DESCRIBE").await;
    let settings = Tenant::create(kafka, "owner", &[&topic.name])
        .await
        .settings();
    expect_rereads(&settings, &topic.name);

    let meter = kafka.meter(&topic.name).await;
    let first = read_as(&settings, &topic).await.unwrap();
    let first_bytes = meter.take();
    assert!(
        kafka
            .proxy
            .take_request_counts()
            .contains_key(&API_VERSIONS)
    );

    assert_eq!(
        values(&read_as(&settings, &topic).await.unwrap()),
        values(&first)
    );
    let bytes = meter.take();
    assert!(
        bytes < first_bytes / 20,
        "{bytes} after {first_bytes} bytes"
    );
    assert_eq!(kafka.proxy.take_request_counts().get(&API_VERSIONS), None);

    let is_denied =
        |read: &Result<usize, ReadError>| matches!(read, Err(ReadError::NotAuthorized { .. }));
    let count = async |settings| Ok(read_as(settings, &topic).await?.len());
    let other_user = Settings {
        sasl: outsider.settings().sasl,
        ..settings.clone()
    };
    assert!(is_denied(&count(&other_user).await));

    assert_eq!(count(&settings).await.unwrap(), 500);
    let acl = json!({
        "resource": "TOPIC", "name": topic.name, "pattern": "LITERAL", "operation": "READ",
        "principal": "User:owner",
    });
    kafka.clients().request("deny", acl).await;
    let uncached = Settings {
        cluster_state: Default::default(),
        ..settings.clone()
    };
    let is_applied = async || {
        matches!(
            read_as(&uncached, &topic).await,
            Err(ReadError::NotAuthorized { .. })
        )
    };
    until("the ACL to apply", is_applied, |is_applied| *is_applied).await;
    assert!(is_denied(&count(&settings).await));
}

#[tokio::test]
async fn new_leader_epoch_empties_the_cache() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let topic = TestTopic::create(&kafka.settings(), "reread", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..500);
    let settings = Settings::plaintext(kafka.proxied());
    expect_rereads(&settings, &topic.name);
    read_as(&settings, &topic).await.unwrap();

    kafka.kill(0);
    kafka.restart(0).await;
    topic.send(&topic.producer(&[]), 0, 500..501);
    let meter = kafka.meter(&topic.name).await;
    assert_eq!(read_as(&settings, &topic).await.unwrap().len(), 501);
    assert!(meter.take() >= kafka.log_bytes(&topic.name));
}

#[tokio::test]
async fn reread_sees_appends_deletions_and_a_recreated_topic() {
    let topic = announced_topic(Kafka::shared().await).await;
    for end in [5, 10] {
        topic.send(&topic.producer(&[]), 0, end - 5..end);
        assert_eq!(topic.read_all(0, ReadUncommitted).await.len(), end);
    }

    topic.delete_before(0, 3).await;
    let error = read_as(&topic.settings, &topic).await.unwrap_err();
    assert!(
        matches!(error, ReadError::OffsetOutOfRange { .. }),
        "{error}"
    );

    topic.delete().await;
    topic.create_with(1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 20..30);
    assert_eq!(
        values(&topic.read_all(0, ReadUncommitted).await)[0],
        "value-20"
    );
}

#[tokio::test]
async fn committed_reread_skips_aborted_records() {
    let topic = announced_topic(Kafka::shared().await).await;
    topic.send(&topic.producer(&[]), 0, 0..2);
    let aborted = in_transaction(&topic.settings, "reread");
    topic.send(&aborted, 0, 2..4);
    topic.send(&topic.producer(&[]), 0, 4..5);
    assert_eq!(topic.read_all(0, ReadUncommitted).await.len(), 5);

    aborted.abort_transaction(Duration::from_secs(10)).unwrap();
    assert_eq!(offsets(&topic.read_all(0, ReadCommitted).await), [0, 1, 4]);
}

#[tokio::test]
async fn only_the_newest_records_are_cached() {
    let kafka = Kafka::shared().await;
    let topic = TestTopic::create(&kafka.settings(), "reread", 1, &[]).await;
    topic.send(
        &topic.producer(&[("batch.num.messages", "100")]),
        0,
        0..4000,
    );
    let settings = Settings::plaintext(kafka.proxied());
    expect_rereads(&settings, &topic.name);
    read_as(&settings, &topic).await.unwrap();

    let meter = kafka.meter(&topic.name).await;
    for (from, is_cached) in [(0, false), (3500, true)] {
        let spans = topic.span(0, from, from + 500);
        let reader = Reader::open(
            &settings,
            &topic.name,
            spans,
            ReadUncommitted,
            Order::ByTime,
        );
        assert_eq!(collect(reader).await.unwrap().len(), 500);
        assert_eq!(meter.take() < 1000, is_cached, "from {from}");
    }
}
