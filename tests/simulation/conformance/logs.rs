//! Compares what a partition retains after compaction and after a leader change.

use super::begin;
use super::pair::{BrokerResult, Pair, Side, fetched};
use crate::kafka::SOURCE;
use crate::support::{Kafka, KafkaOptions};
use kafka_protocol::ResponseError::*;
use serde_json::json;

const SEGMENT_MILLIS: i64 = 1_200_000;

#[tokio::test]
async fn compaction_keeps_last_committed_record_and_markers() -> BrokerResult<()> {
    let configs = json!({"cleanup.policy": "compact", "segment.ms": SEGMENT_MILLIS.to_string()});
    let mut pair = Pair::on(Kafka::shared().await, "model-compaction", configs).await;
    for _ in 0..2 {
        let epoch = begin(&mut pair).await?;
        pair.commit(epoch).await?;
    }
    begin(&mut pair).await?;
    // Only closed segments are compacted, and segments roll by record timestamp, so only this
    // record starts a new one.
    pair.clock_ahead = 2 * SEGMENT_MILLIS;
    let open = begin(&mut pair).await?;
    pair.model.logs(SOURCE)[0].compact();
    let offsets = |_: &Side, response| {
        fetched(response).map(|log| {
            log.records
                .iter()
                .map(|record| record.0)
                .collect::<Vec<_>>()
        })
    };
    assert_eq!(
        pair.converge(13, |side| side.fetch(0, true), offsets)
            .await?,
        [1, 2, 3, 5]
    );
    assert_eq!(pair.fetch(6, false).await?.records.len(), 1);
    pair.commit(open).await
}

#[tokio::test]
async fn new_leader_keeps_producer_state() -> BrokerResult<()> {
    // Single replicas and long timeouts prevent unplanned leader changes, however busy the machine
    // is.
    let properties = "default.replication.factor=1\n\
                      transaction.state.log.replication.factor=1\n\
                      broker.session.timeout.ms=60000\n\
                      controller.quorum.fetch.timeout.ms=60000\n";
    let real = Kafka::dedicated(KafkaOptions {
        nodes: 2,
        properties: properties.into(),
        ..KafkaOptions::default()
    })
    .await;
    let mut pair = Pair::on(real, "model-leader", json!({})).await;
    move_leader(&mut pair, 0).await?;
    let epoch = begin(&mut pair).await?;
    assert_eq!(move_leader(&mut pair, 1).await?, [0, 0, 1]);
    assert_eq!(pair.write(epoch, 0).await, Ok(0));
    assert_eq!(pair.write(epoch, 2).await, Err(OutOfOrderSequenceNumber));
    assert_eq!(pair.write(epoch, 1).await, Ok(1));
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 3, 3]);
    Ok(())
}

/// Moves the leader, waits until the other broker rejects fetches, and returns the new leader's
/// offsets.
async fn move_leader(pair: &mut Pair, to: usize) -> BrokerResult<[i64; 3]> {
    pair.model.logs(SOURCE)[0].leader = to as i32;
    pair.real
        .clients()
        .request(
            "reassign",
            json!({"topic": pair.name(), "partition": 0, "replicas": [to + 1]}),
        )
        .await;
    pair.broker = 1 - to;
    assert_eq!(pair.fetch(0, false).await, Err(NotLeaderOrFollower));
    pair.broker = to;
    Ok(pair.fetch(0, false).await?.offsets)
}
