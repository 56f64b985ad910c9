//! Compares how leaders treat the batches of an idempotent producer outside any transaction.

use super::pair::{BrokerResult, Pair, Side, base_offset, to_result};
use crate::kafka::log::PRODUCER_EXPIRY;
use crate::kafka::wire::text;
use crate::support::{Kafka, KafkaOptions};
use crate::system::EPOCH;
use kafka_protocol::ResponseError::*;
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use serde_json::json;

/// The first version of Produce that names topics by ID.
const BY_TOPIC_ID: i16 = 13;

async fn write(pair: &mut Pair, sequence: i32) -> BrokerResult<i64> {
    let request = |side: &Side| side.produce_idempotent(sequence, now());
    pair.agree(BY_TOPIC_ID, request, base_offset).await
}

/// Retries the first batch until the real broker has noticed a change, and responds like the model.
async fn retry_first(pair: &mut Pair, timestamp: i64) -> BrokerResult<i64> {
    let request = |side: &Side| side.produce_idempotent(0, timestamp);
    pair.converge(BY_TOPIC_ID, request, |_, response| base_offset(response))
        .await
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[tokio::test]
async fn last_five_plain_batches_are_recognized_and_leave_no_marker() -> BrokerResult<()> {
    let mut pair = Pair::new("model-plain-sequence").await;
    assert_eq!(pair.init_idempotent().await, Ok(0));
    for sequence in 0..6 {
        assert_eq!(write(&mut pair, sequence).await, Ok(sequence.into()));
    }
    assert_eq!(write(&mut pair, 5).await, Ok(5));
    assert_eq!(write(&mut pair, 1).await, Ok(1));
    assert_eq!(write(&mut pair, 0).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(write(&mut pair, 7).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 6, 6]);
    Ok(())
}

#[tokio::test]
async fn unknown_producer_may_begin_with_any_sequence() -> BrokerResult<()> {
    let mut pair = Pair::new("model-plain-unknown").await;
    pair.write_plain().await?;
    pair.init_idempotent().await?;
    assert_eq!(write(&mut pair, 7).await, Ok(1));
    assert_eq!(write(&mut pair, 0).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(write(&mut pair, 8).await, Ok(2));
    Ok(())
}

#[tokio::test]
async fn size_limit_rejects_the_retry_of_an_appended_batch() -> BrokerResult<()> {
    const TOPIC: i8 = 2;
    let mut pair = Pair::new("model-plain-rejected").await;
    pair.init_idempotent().await?;
    assert_eq!(write(&mut pair, 0).await, Ok(0));

    pair.model.rejection = Some(MessageTooLarge);
    let limit = AlterableConfig::default()
        .with_name(text("max.message.bytes"))
        .with_value(Some(text("20")));
    let topic = AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(pair.name()))
        .with_configs(vec![limit]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic]);
    let response = pair.send_to_real(0, 1, &request).await;
    to_result(response.responses[0].error_code, ())?;

    assert_eq!(retry_first(&mut pair, now()).await, Err(MessageTooLarge));
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 1, 1]);
    Ok(())
}

#[tokio::test]
async fn producer_expires_by_the_timestamp_of_its_last_record() -> BrokerResult<()> {
    let real = Kafka::dedicated(KafkaOptions {
        properties: "producer.id.expiration.check.interval.ms=200\n".into(),
        ..KafkaOptions::default()
    })
    .await;
    let mut pair = Pair::on(real, "model-plain-expiry", json!({"retention.ms": "-1"})).await;
    pair.init_idempotent().await?;

    // The model's clock is behind the real one, so this is old for both.
    let old = EPOCH - PRODUCER_EXPIRY;
    let request = |side: &Side| side.produce_idempotent(0, old);
    assert_eq!(pair.agree(BY_TOPIC_ID, request, base_offset).await, Ok(0));
    assert_eq!(retry_first(&mut pair, old).await, Ok(1));
    Ok(())
}

#[tokio::test]
async fn recreated_topic_rejects_a_retry_by_topic_id() -> BrokerResult<()> {
    let mut pair = Pair::new("model-plain-recreated").await;
    pair.init_idempotent().await?;
    assert_eq!(write(&mut pair, 0).await, Ok(0));

    let topic = json!({"topic": pair.name()});
    pair.real.clients().request("deleteTopic", topic).await;
    pair.create_topic(json!({})).await;
    assert_eq!(retry_first(&mut pair, now()).await, Err(UnknownTopicId));

    // By name, the same retry is a new batch.
    pair.look_up_topic().await;
    let request = |side: &Side| side.produce_idempotent(0, now());
    assert_eq!(pair.agree(11, request, base_offset).await, Ok(0));
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 1, 1]);
    Ok(())
}
