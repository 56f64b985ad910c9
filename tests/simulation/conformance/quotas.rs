//! What a throttled call gets (KIP-219). The quotas are so small that any one call exceeds them, however slow the machine is.

use super::begin;
use super::pair::{Answer, Pair, Side, unless};
use crate::simulation::kafka::wire::{Quota, text};
use crate::support::until;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::*;
use std::time::Instant;

#[tokio::test]
async fn a_throttled_write_is_taken_and_a_throttled_fetch_gets_nothing() -> Answer<()> {
    let mut pair = Pair::new("model-quota").await;
    let epoch = begin(&mut pair).await?;
    pair.limit(ApiKey::Produce, "producer_byte_rate", 1.0).await?;
    let read =
        |_: &Side, of: ProduceResponse| (of.throttle_time_ms > 0, of.responses[0].partition_responses[0].base_offset);
    // The first batch is repeated until the quota is in force, so the second one meets it.
    for sequence in 0..2 {
        let write = |side: &Side| side.produce(Some((epoch, sequence)), 0);
        assert_eq!(pair.converge(11, write, read).await, (true, sequence.into()));
    }
    pair.commit(epoch).await?;
    assert_eq!(pair.fetch(0, true).await?.extent, [0, 3, 3]);

    pair.limit(ApiKey::Fetch, "consumer_byte_rate", 1.0).await?;
    let read = |_: &Side, of: FetchResponse| (of.throttle_time_ms > 0, of.error_code, of.responses.len());
    assert_eq!(pair.converge(13, |side| side.fetch(0, true), read).await, (true, 0, 0));
    Ok(())
}

#[tokio::test]
async fn a_throttled_call_is_answered_and_mutes_its_connection() -> Answer<()> {
    let mut pair = Pair::new("model-muted").await;
    pair.limit(ApiKey::Metadata, "request_percentage", 0.000_001).await?;
    let request = MetadataRequest::default().with_topics(Some(vec![]));
    let read = |_: &Side, of: MetadataResponse| (of.throttle_time_ms > 0, of.brokers.len());
    assert_eq!(pair.converge(12, |_| request.clone(), read).await, (true, 1));

    // In the simulation it is the network that mutes.
    let ask_twice = async || {
        let (mut stream, began) = (pair.connect(0).await, Instant::now());
        let throttle = pair.ask_over(&mut stream, 12, &request).await.throttle_time_ms;
        pair.ask_over(&mut stream, 12, &request).await;
        (throttle, began.elapsed())
    };
    let (throttle, took) = until("a throttled call", ask_twice, |(throttle, _)| *throttle > 0).await;
    assert!(took.as_millis() >= throttle as u128, "throttled for {throttle} ms, and heard again within {took:?}");
    Ok(())
}

impl Pair {
    async fn limit(&mut self, api: ApiKey, quota: &str, value: f64) -> Answer<()> {
        self.model.quota = Some(Quota { api, millis: 1000 });
        let client =
            EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text(self.name())));
        let set = OpData::default().with_key(text(quota)).with_value(value);
        let entry = EntryData::default().with_entity(vec![client]).with_ops(vec![set]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        unless(self.ask_real(0, 1, &request).await.entries[0].error_code, ())
    }
}
