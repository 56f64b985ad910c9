//! Fills topics with Redrive's own producer, which is much faster than the Java clients.

use redrive_kafka::connection::Deadline;
use redrive_kafka::sender::{Acknowledgment, IdempotentProducer, OutgoingRecord, Permit};
use redrive_kafka::settings::Settings;
use std::collections::BTreeMap;

/// Writes plain, uncompressed record batches.
pub struct Filler {
    settings: Settings,
    /// `None` before the first write, and after one that needed a retry.
    producer: Option<IdempotentProducer>,
}

impl Filler {
    /// A write of up to this size to one partition is a single record batch.
    pub const BATCH_BYTES: usize = 128 << 10;

    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            producer: None,
        }
    }

    /// Returns an acknowledgment for each record, in order.
    pub async fn write(&mut self, records: Vec<OutgoingRecord>) -> Vec<Acknowledgment> {
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => IdempotentProducer::start(&self.settings, BTreeMap::new(), Self::BATCH_BYTES)
                .await
                .expect("a producer ID"),
        };
        let mut delivery = producer.deliver(records);
        delivery
            .run(Deadline::within(super::WAIT_TIMEOUT), || Permit::All)
            .await
            .expect("the records are written");

        let delivered = delivery.finish();
        self.producer = delivered.producer;
        delivered.acknowledged
    }
}
