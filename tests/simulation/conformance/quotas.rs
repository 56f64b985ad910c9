//! Throttling (KIP-219). The quotas are so small that a single request exceeds them, however slow
//! the machine is.

use super::begin;
use super::pair::{BrokerResult, Pair, Side, to_result};
use crate::kafka::wire::{Quota, text};
use crate::support::until;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::*;
use std::time::Instant;

#[tokio::test]
async fn throttled_write_succeeds_and_throttled_fetch_is_empty() -> BrokerResult<()> {
    let mut pair = Pair::new("model-quota").await;
    let epoch = begin(&mut pair).await?;
    pair.set_quota(ApiKey::Produce, "producer_byte_rate", 1.0)
        .await?;
    let read = |_: &Side, response: ProduceResponse| {
        (
            response.throttle_time_ms > 0,
            response.responses[0].partition_responses[0].base_offset,
        )
    };
    // The first record batch is retried until the quota takes effect, so the second is throttled on
    // its first attempt.
    for sequence in 0..2 {
        let write = |side: &Side| side.produce(Some((epoch, sequence)), 0);
        assert_eq!(
            pair.converge(11, write, read).await,
            (true, sequence.into())
        );
    }
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.offsets, [0, 3, 3]);

    pair.set_quota(ApiKey::Fetch, "consumer_byte_rate", 1.0)
        .await?;
    let read = |_: &Side, response: FetchResponse| {
        (
            response.throttle_time_ms > 0,
            response.error_code,
            response.responses.len(),
        )
    };
    assert_eq!(
        pair.converge(13, |side| side.fetch(0, true), read).await,
        (true, 0, 0)
    );
    Ok(())
}

#[tokio::test]
async fn throttled_request_succeeds_and_mutes_connection() -> BrokerResult<()> {
    let mut pair = Pair::new("model-muted").await;
    pair.set_quota(ApiKey::Metadata, "request_percentage", 0.000_001)
        .await?;
    let request = MetadataRequest::default().with_topics(Some(vec![]));
    let read = |_: &Side, response: MetadataResponse| {
        (response.throttle_time_ms > 0, response.brokers.len())
    };
    assert_eq!(
        pair.converge(12, |_| request.clone(), read).await,
        (true, 1)
    );

    // The simulated network does the muting, not the Kafka model, so only the real broker is
    // checked here.
    let send_twice = async || {
        let mut stream = pair.connect(0).await;
        let started_at = Instant::now();
        let throttle = pair
            .send_on(&mut stream, 12, &request)
            .await
            .throttle_time_ms;
        pair.send_on(&mut stream, 12, &request).await;
        (throttle, started_at.elapsed())
    };
    let (throttle, elapsed) = until("a throttled request", send_twice, |(throttle, _)| {
        *throttle > 0
    })
    .await;
    assert!(
        elapsed.as_millis() >= throttle as u128,
        "throttled for {throttle} ms, but unmuted after {elapsed:?}"
    );
    Ok(())
}

impl Pair {
    async fn set_quota(&mut self, api: ApiKey, quota: &str, value: f64) -> BrokerResult<()> {
        self.model.quota = Some(Quota { api, millis: 1000 });
        let client = EntityData::default()
            .with_entity_type(text("client-id"))
            .with_entity_name(Some(text(self.name())));
        let set = OpData::default().with_key(text(quota)).with_value(value);
        let entry = EntryData::default()
            .with_entity(vec![client])
            .with_ops(vec![set]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        to_result(
            self.send_to_real(0, 1, &request).await.entries[0].error_code,
            (),
        )
    }
}
