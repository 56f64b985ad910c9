//! A producer ID with its sequence numbers, by which brokers recognize a retried record batch.

use super::delivery::Delivery;
use super::error::{RequestError, SendError};
use super::leaders::Leaders;
use super::queue::{Queue, Sequences};
use super::{COORDINATOR_TIMEOUT, OutgoingRecord};
use crate::TopicId;
use crate::connection::{BrokerError, Deadline, Route, is_final_code};
use crate::record::Producer;
use crate::settings::Settings;
use kafka_protocol::messages::InitProducerIdRequest;
use std::collections::BTreeMap;

/// Caps the record batch size. Larger batches cost brokers less per record.
const MAX_BATCH_BYTES: usize = 512 << 10;

pub struct IdempotentProducer {
    pub(super) leaders: Leaders,
    pub(super) identity: Producer,
    pub(super) sequences: Sequences,
    pub(super) max_batch_bytes: usize,
}

impl IdempotentProducer {
    /// Gets a new producer ID. A topic in `topic_ids` is not written to once it has another ID.
    /// Brokers reject a record batch as a whole, so none with several records exceeds
    /// `max_batch_bytes`.
    pub async fn start(
        settings: &Settings,
        topic_ids: BTreeMap<String, TopicId>,
        max_batch_bytes: usize,
    ) -> Result<Self, SendError> {
        let leaders = Leaders::new(settings, None, topic_ids);
        let identity = new_identity(&leaders)
            .await
            .map_err(|cause| SendError::NoProducerId { cause })?;
        Ok(Self::new(leaders, identity, max_batch_bytes))
    }

    pub(super) fn new(leaders: Leaders, identity: Producer, max_batch_bytes: usize) -> Self {
        Self {
            leaders,
            identity,
            sequences: Sequences::default(),
            max_batch_bytes: max_batch_bytes.clamp(1, MAX_BATCH_BYTES),
        }
    }

    /// The ID that the records carry in the log. No other producer of the cluster has it.
    pub fn id(&self) -> i64 {
        self.identity.id
    }

    /// Nothing is written until the delivery runs.
    pub fn deliver(self, records: Vec<OutgoingRecord>) -> Delivery {
        Delivery::new(self, Queue::new(records))
    }
}

async fn new_identity(leaders: &Leaders) -> Result<Producer, RequestError> {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let deadline = Deadline::within(COORDINATOR_TIMEOUT);
    let response = leaders
        .connection()
        .request_until(Route::Any, &request, deadline, |response| {
            is_final_code(response.error_code)
        })
        .await
        .map_err(RequestError::Connection)?;
    if let Some(broker_error) = BrokerError::from_code(response.error_code, None) {
        return Err(RequestError::Broker(broker_error));
    }
    Ok(Producer {
        id: response.producer_id.0,
        epoch: response.producer_epoch,
        is_transactional: false,
    })
}
