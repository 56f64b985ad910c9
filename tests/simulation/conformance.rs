//! Conformance tests that compare the Kafka model with a real broker. [`Pair`] fails a test
//! wherever the two differ.

mod admin;
mod consumer_group;
mod idempotence;
mod logs;
mod pair;
mod quotas;
mod share_group;

use self::pair::{BrokerResult, Pair};
use super::kafka::SOURCE;
use kafka_protocol::ResponseError::*;
use serde_json::json;

/// Starts a new producer, writes one record in an open transaction, and returns the producer's
/// epoch.
async fn begin(pair: &mut Pair) -> BrokerResult<i16> {
    let epoch = pair.init(None).await?;
    pair.add(epoch).await?;
    pair.write(epoch, 0).await?;
    Ok(epoch)
}

#[tokio::test]
async fn new_producer_aborts_open_transaction_and_fences() -> BrokerResult<()> {
    let mut pair = Pair::new("model-fence").await;
    let old = begin(&mut pair).await?;
    assert_eq!(pair.fetch(0, true).await?.records, []);
    assert_eq!(pair.fetch(0, false).await?.offsets, [0, 0, 1]);
    let new = pair.init(None).await?;
    assert_eq!(pair.fetch(0, true).await?.aborted_from, [0]);
    assert_eq!(pair.write(old, 1).await, Err(InvalidProducerEpoch));
    assert_eq!(pair.add(old).await, Err(ProducerFenced));
    assert_eq!(pair.commit(old).await, Err(ProducerFenced));
    assert_eq!(pair.init(Some(old)).await, Err(ProducerFenced));
    assert_eq!(pair.commit(new).await, Err(InvalidTxnState));
    Ok(())
}

#[tokio::test]
async fn writes_are_idempotent_ordered_and_transactional() -> BrokerResult<()> {
    let mut pair = Pair::new("model-sequence").await;
    let epoch = begin(&mut pair).await?;
    assert_eq!(pair.write(epoch, 1).await, Ok(1));
    assert_eq!(pair.write(epoch, 0).await, Ok(0));
    assert_eq!(pair.write(epoch, 3).await, Err(OutOfOrderSequenceNumber));
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 3, 3]);
    assert_eq!(pair.write(epoch, 2).await, Err(TransactionAbortable));
    pair.add(epoch).await?;
    assert_eq!(pair.write(epoch, 1).await, Ok(1));
    pair.commit(epoch).await
}

#[tokio::test]
async fn commit_is_idempotent_until_epoch_bump() -> BrokerResult<()> {
    let mut pair = Pair::new("model-bump").await;
    let old = begin(&mut pair).await?;
    pair.commit(old).await?;
    assert_eq!(pair.commit(old).await, Ok(()));
    assert_eq!(
        pair.transaction_state().await.as_deref(),
        Some("CompleteCommit")
    );
    let new = pair.init(Some(old)).await?;
    assert_eq!(pair.init(Some(old)).await, Ok(new));
    assert_eq!(pair.transaction_state().await.as_deref(), Some("Empty"));
    pair.add(new).await?;
    assert_eq!(pair.write(new, 1).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(pair.write(new, 0).await, Ok(2));
    assert_eq!(pair.commit(old).await, Err(ProducerFenced));
    pair.commit(new).await
}

#[tokio::test]
async fn fenced_epoch_bump_aborts_successor_transaction() -> BrokerResult<()> {
    let mut pair = Pair::new("model-late-bump").await;
    let old = pair.init(None).await?;
    let new = begin(&mut pair).await?;
    assert_eq!(pair.init(Some(old)).await, Err(ProducerFenced));
    assert_eq!(pair.commit(new).await, Err(ProducerFenced));
    Ok(())
}

#[tokio::test]
async fn transaction_timeout_fences_producer() -> BrokerResult<()> {
    let mut pair = Pair::new("model-timeout").await;
    pair.timeout = 100;
    let epoch = pair.init(None).await?;
    pair.add(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 1, 1]);
    assert_eq!(pair.write(epoch, 0).await, Err(InvalidProducerEpoch));
    assert_eq!(pair.commit(epoch).await, Err(ProducerFenced));
    Ok(())
}

#[tokio::test]
async fn retention_deletes_records_of_open_transaction() -> BrokerResult<()> {
    let mut pair = Pair::new("model-retention").await;
    let epoch = begin(&mut pair).await?;
    pair.write(epoch, 1).await?;
    pair.model.logs(SOURCE)[0].start = 1;
    pair.real
        .clients()
        .request(
            "deleteRecords",
            json!({"topic": "model-retention", "partition": 0, "before": 1}),
        )
        .await;
    assert_eq!(pair.fetch(0, false).await, Err(OffsetOutOfRange));
    assert_eq!(pair.fetch(1, false).await?.offsets, [1, 1, 2]);
    assert_eq!(pair.fetch(3, false).await, Err(OffsetOutOfRange));
    pair.commit(epoch).await
}

#[tokio::test]
async fn commit_succeeds_after_topic_is_recreated() -> BrokerResult<()> {
    let mut pair = Pair::new("model-recreated").await;
    let epoch = begin(&mut pair).await?;
    pair.real
        .clients()
        .request("deleteTopic", json!({"topic": "model-recreated"}))
        .await;
    pair.create_topic(json!({})).await;
    assert_eq!(pair.fetch(0, false).await, Err(UnknownTopicId));
    pair.look_up_topic().await;
    assert_eq!(pair.write(epoch, 1).await, Ok(0));
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 2, 2]);
    Ok(())
}
