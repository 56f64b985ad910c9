//! Requests to the transaction coordinator, which tracks a transactional ID's producer and the
//! partitions of its open transaction.

use super::error::RequestError;
use super::{INITIAL_BACKOFF, TRANSACTION_TIMEOUT};
use crate::TopicPartition;
use crate::admin::BrokerError;
use crate::connection::{Backoff, Call, Connection, ConnectionError, Deadline, Route, topic_name};
use crate::record::Producer;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, FindCoordinatorRequest,
    InitProducerIdRequest, ProducerId, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeMap;

/// The FindCoordinator key type for transactional IDs.
const TRANSACTION_KEY_TYPE: i8 = 1;
/// The coordinator is still completing the previous transaction, which takes a few milliseconds.
const CONCURRENT_TRANSACTIONS: i16 = 51;
const OPERATION_NOT_ATTEMPTED: i16 = 55;

pub(super) struct Coordinator {
    connection: Connection,
    id: StrBytes,
    broker: Option<i32>,
    /// Whether a request got no response and may still reach the coordinator.
    has_lost_response: bool,
}

impl Coordinator {
    pub(super) fn new(connection: Connection, transactional_id: &str) -> Self {
        Self {
            connection,
            id: StrBytes::from_string(transactional_id.to_owned()),
            broker: None,
            has_lost_response: false,
        }
    }

    pub(super) fn id(&self) -> TransactionalId {
        self.id.clone().into()
    }

    /// Fences the ID's previous producer and aborts its open transaction.
    pub(super) async fn init_producer(
        &mut self,
        deadline: Deadline,
    ) -> Result<Producer, RequestError> {
        self.begin_epoch(Producer::NONE, deadline).await
    }

    /// Bumps the producer's epoch, which invalidates all its earlier requests. Fails if the
    /// producer was fenced.
    pub(super) async fn begin_epoch(
        &mut self,
        producer: Producer,
        deadline: Deadline,
    ) -> Result<Producer, RequestError> {
        let timeout = i32::try_from(TRANSACTION_TIMEOUT.as_millis()).unwrap_or(i32::MAX);
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(self.id()))
            .with_transaction_timeout_ms(timeout)
            .with_producer_id(ProducerId(producer.id))
            .with_producer_epoch(producer.epoch);
        let response = self
            .request(&request, deadline, |response| {
                BrokerError::from_code(response.error_code, None)
            })
            .await?;
        Ok(Producer {
            id: response.producer_id.0,
            epoch: response.producer_epoch,
            is_transactional: true,
        })
    }

    /// Registers partitions with the transaction, which must precede any write to them. An error
    /// names the rejected partition.
    pub(super) async fn add_partitions(
        &mut self,
        producer: Producer,
        partitions: &[&TopicPartition],
        deadline: Deadline,
    ) -> Result<(), (Option<TopicPartition>, RequestError)> {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for tp in partitions {
            topics.entry(&tp.topic).or_default().push(tp.partition);
        }
        let topic = |(name, partitions)| {
            AddPartitionsToTxnTopic::default()
                .with_name(topic_name(name))
                .with_partitions(partitions)
        };
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id())
            .with_v3_and_below_producer_id(ProducerId(producer.id))
            .with_v3_and_below_producer_epoch(producer.epoch)
            .with_v3_and_below_topics(topics.into_iter().map(topic).collect());
        let mut rejected = None;
        let error_of = |response: &AddPartitionsToTxnResponse| {
            let (tp, broker_error) = find_partition_error(response).unzip();
            rejected = tp;
            broker_error
        };
        let response = self.request(&request, deadline, error_of).await;
        response.map(drop).map_err(|cause| (rejected, cause))
    }

    /// Commits the transaction, which is idempotent and retried after a lost response. Returns
    /// whether an earlier attempt may still arrive, in which case it would commit the next
    /// transaction of the same epoch (KIP-890).
    pub(super) async fn commit(
        &mut self,
        producer: Producer,
        deadline: Deadline,
    ) -> Result<bool, RequestError> {
        self.has_lost_response = false;
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id())
            .with_producer_id(ProducerId(producer.id))
            .with_producer_epoch(producer.epoch)
            .with_committed(true);
        self.request(&request, deadline, |response| {
            BrokerError::from_code(response.error_code, None)
        })
        .await?;
        Ok(self.has_lost_response)
    }

    /// Retries until the request succeeds, fails with a non-retriable error, or reaches the
    /// deadline.
    async fn request<C: Call>(
        &mut self,
        call: &C,
        deadline: Deadline,
        mut error_of: impl FnMut(&C::Response) -> Option<BrokerError>,
    ) -> Result<C::Response, RequestError> {
        let mut backoff = Backoff::starting_at(INITIAL_BACKOFF);
        loop {
            let cause = match self.attempt(call, deadline).await {
                Ok(response) => match error_of(&response) {
                    None => return Ok(response),
                    Some(broker_error) => RequestError::Broker(broker_error),
                },
                Err(cause) => cause,
            };
            let is_retriable = match &cause {
                // An unknown topic may only mean that the coordinator's metadata is stale.
                RequestError::Broker(broker_error) => {
                    broker_error.is_retriable() || broker_error.is_unknown()
                }
                RequestError::Connection(error) => error.is_retriable(),
            };
            if !is_retriable || !backoff.wait(deadline).await {
                return Err(cause);
            }
            if !matches!(&cause, RequestError::Broker(broker_error) if broker_error.code == CONCURRENT_TRANSACTIONS)
            {
                self.broker = None;
                self.connection.invalidate_brokers();
            }
        }
    }

    async fn attempt<C: Call>(
        &mut self,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, RequestError> {
        let broker = match self.broker {
            Some(broker) => broker,
            None => self.find_coordinator(deadline).await?,
        };
        self.broker = Some(broker);
        let response = self
            .connection
            .attempt(Route::Broker(broker), call, deadline)
            .await;
        self.has_lost_response |= response.is_err();
        response.map_err(RequestError::Connection)
    }

    async fn find_coordinator(&self, deadline: Deadline) -> Result<i32, RequestError> {
        let request = FindCoordinatorRequest::default()
            .with_key_type(TRANSACTION_KEY_TYPE)
            .with_coordinator_keys(vec![self.id.clone()]);
        let response = self
            .connection
            .attempt(Route::Any, &request, deadline)
            .await
            .map_err(RequestError::Connection)?;
        let Some(coordinator) = response.coordinators.first() else {
            return Err(RequestError::Connection(ConnectionError::UnknownBroker {
                id: -1,
            }));
        };
        let broker_error =
            BrokerError::from_code(coordinator.error_code, coordinator.error_message.as_deref());
        broker_error.map_or(Ok(coordinator.node_id.0), |broker_error| {
            Err(RequestError::Broker(broker_error))
        })
    }
}

/// When one partition is rejected, the others report OPERATION_NOT_ATTEMPTED. This prefers the real
/// error.
fn find_partition_error(
    response: &AddPartitionsToTxnResponse,
) -> Option<(TopicPartition, BrokerError)> {
    let errors = response
        .results_by_topic_v3_and_below
        .iter()
        .flat_map(|topic| {
            topic.results_by_partition.iter().filter_map(|result| {
                let tp = TopicPartition::new(topic.name.as_str(), result.partition_index);
                Some((
                    tp,
                    BrokerError::from_code(result.partition_error_code, None)?,
                ))
            })
        });
    errors.min_by_key(|(_, broker_error)| broker_error.code == OPERATION_NOT_ATTEMPTED)
}
