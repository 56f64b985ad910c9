//! Writes record batches to their partition leaders.
//!
//! Each partition has at most one batch in flight, and a retried batch keeps its sequence number,
//! so it can be neither duplicated nor reordered. A recreated topic has no sequence state, so the
//! topic ID is checked before each retry.

use super::INITIAL_BACKOFF;
use super::error::RequestError;
use super::queue::Batches;
use crate::admin::{ACKS_ALL, Admin, BrokerError};
use crate::connection::{
    Backoff, Call, Deadline, RetryStep, Route, all_failed, retry_pending_with, topic_name,
};
use crate::settings::Settings;
use crate::{TopicId, TopicPartition};
use bytes::{Bytes, BytesMut};
use futures::future::join_all;
use kafka_protocol::ResponseError::UnknownTopicId;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, ProduceRequest, ProduceResponse, TransactionalId};
use kafka_protocol::protocol::Encodable;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Several connections let writes overlap, because a broker handles one request per connection at a
/// time.
const CONNECTIONS_PER_BROKER: usize = 3;
/// An open transaction does not wait out a longer throttle time, because it blocks readers and
/// could time out. It finishes on a new connection instead, and the caller waits before the next
/// transaction.
const MAX_THROTTLE_WAIT: Duration = Duration::from_secs(1);

/// A record batch's base offset, or the leader's error.
pub(super) type ProduceResult = Result<i64, Rejected>;
pub(super) type Outcomes = BTreeMap<TopicPartition, ProduceResult>;
type Attempts = Vec<(TopicPartition, RetryStep<ProduceResult>)>;

#[derive(Clone, Debug)]
pub(super) struct Rejected {
    pub broker_error: BrokerError,
    /// The offending record's index in the batch, or 0 if the leader does not report it.
    pub record: usize,
}

pub(super) struct Leaders {
    clients: [Admin; CONNECTIONS_PER_BROKER],
    /// The ID that each topic had at the first write to it.
    topic_ids: Mutex<BTreeMap<String, TopicId>>,
}

impl Leaders {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            clients: std::array::from_fn(|_| Admin::connect(settings)),
            topic_ids: Mutex::default(),
        }
    }

    /// Retries each batch until its leader accepts or rejects it, or the deadline passes.
    pub(super) async fn write(
        &self,
        id: &TransactionalId,
        batches: &Batches,
        deadline: Deadline,
    ) -> Result<Outcomes, RequestError> {
        let round = |pending| self.round(id, batches, pending, deadline);
        let all = batches.keys().map(|tp| TopicPartition::clone(tp)).collect();
        // A leader may need a few milliseconds to write the previous transaction's marker.
        let backoff = Backoff::starting_at(INITIAL_BACKOFF);
        retry_pending_with(backoff, all, deadline, round)
            .await
            .map_err(RequestError::Connection)
    }

    async fn round(
        &self,
        id: &TransactionalId,
        batches: &Batches,
        pending: BTreeSet<TopicPartition>,
        deadline: Deadline,
    ) -> Attempts {
        for client in &self.clients {
            client.connection.close_throttled(MAX_THROTTLE_WAIT);
        }
        let metadata_client = &self.clients[0];
        let (mut by_leader, leaderless) = match metadata_client.by_leader(&pending, deadline).await
        {
            Ok(grouped) => grouped,
            Err(error) => return all_failed(pending, &error),
        };
        let mut attempts = self.reject_recreated(&mut by_leader);
        let requests =
            by_connection(by_leader)
                .into_iter()
                .map(|((leader, client), partitions)| async move {
                    let request = request(id, batches, &partitions, deadline);
                    let connection = &self.clients[client].connection;
                    match connection
                        .attempt(Route::Broker(leader), &request, deadline)
                        .await
                    {
                        Ok(response) => read(&response),
                        Err(error) => {
                            connection.invalidate_brokers();
                            all_failed(partitions, &error)
                        }
                    }
                });
        let rejected = |(tp, attempt)| match attempt {
            RetryStep::Done(Err(broker_error)) | RetryStep::Retry(Err(broker_error)) => {
                Some((tp, classify(broker_error, 0)))
            }
            _ => None,
        };
        attempts.extend(leaderless.into_iter().filter_map(rejected));
        attempts.extend(join_all(requests).await.into_iter().flatten());
        for (tp, attempt) in &attempts {
            if !matches!(attempt, RetryStep::Done(_)) {
                metadata_client.connection.invalidate_leader(tp);
            }
        }
        attempts
    }

    /// Removes and rejects the partitions of recreated topics. Each retry looks up leaders again,
    /// which also refreshes topic IDs.
    fn reject_recreated(&self, by_leader: &mut BTreeMap<i32, Vec<TopicPartition>>) -> Attempts {
        let mut ids = self.topic_ids.lock();
        let mut is_recreated = |tp: &mut TopicPartition| {
            let current_id = self.clients[0].connection.topic_id_of(tp);
            current_id.is_some_and(|current_id| {
                *ids.entry(tp.topic.clone()).or_insert(current_id) != current_id
            })
        };
        let rejected = Rejected {
            broker_error: BrokerError::new(UnknownTopicId.code(), None),
            record: 0,
        };
        let mut attempts = Attempts::new();
        for partitions in by_leader.values_mut() {
            attempts.extend(
                partitions
                    .extract_if(.., &mut is_recreated)
                    .map(|tp| (tp, RetryStep::Done(Err(rejected.clone())))),
            );
        }
        attempts
    }
}

fn by_connection(
    by_leader: BTreeMap<i32, Vec<TopicPartition>>,
) -> BTreeMap<(i32, usize), Vec<TopicPartition>> {
    let mut by_connection = BTreeMap::<_, Vec<_>>::new();
    for (leader, partitions) in by_leader {
        for tp in partitions {
            by_connection
                .entry((leader, tp.partition as usize % CONNECTIONS_PER_BROKER))
                .or_default()
                .push(tp);
        }
    }
    by_connection
}

/// Produce, limited to the versions in which the client registers partitions with the coordinator
/// (before part 2 of KIP-890). Every cluster accepts these, regardless of transaction.version.
struct Produce(ProduceRequest);

impl Call for Produce {
    type Response = ProduceResponse;
    const API: ApiKey = ApiKey::Produce;
    const VERSIONS: (i16, i16) = (9, 11);
    const USES_PRODUCE_CONNECTION: bool = false;

    fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String> {
        // Growing the buffer would copy the record batches again.
        out.reserve(
            self.0
                .compute_size(version)
                .map_err(|error| error.to_string())?,
        );
        self.0.write(out, version)
    }

    fn read(response: &mut Bytes, version: i16) -> Result<Self::Response, String> {
        ProduceRequest::read(response, version)
    }
}

fn request(
    id: &TransactionalId,
    batches: &Batches,
    partitions: &[TopicPartition],
    deadline: Deadline,
) -> Produce {
    let mut topics: BTreeMap<&str, Vec<PartitionProduceData>> = BTreeMap::new();
    for tp in partitions {
        let data = PartitionProduceData::default()
            .with_index(tp.partition)
            .with_records(batches.get(tp).map(|batch| batch.bytes.clone()));
        topics.entry(&tp.topic).or_default().push(data);
    }
    let topic = |(name, data)| {
        TopicProduceData::default()
            .with_name(topic_name(name))
            .with_partition_data(data)
    };
    let request = ProduceRequest::default()
        .with_transactional_id(Some(id.clone()))
        .with_acks(ACKS_ALL);
    Produce(
        request
            .with_timeout_ms(deadline.milliseconds())
            .with_topic_data(topics.into_iter().map(topic).collect()),
    )
}

fn read(response: &ProduceResponse) -> Attempts {
    let mut attempts = Attempts::new();
    for topic in &response.responses {
        for partition in &topic.partition_responses {
            let offender = partition.record_errors.first();
            let message = offender.and_then(|record| record.batch_index_error_message.as_deref());
            let broker_error = BrokerError::from_code(
                partition.error_code,
                message.or(partition.error_message.as_deref()),
            );
            let record = offender
                .and_then(|record| usize::try_from(record.batch_index).ok())
                .unwrap_or(0);
            let attempt = broker_error
                .map_or(RetryStep::Done(Ok(partition.base_offset)), |broker_error| {
                    classify(broker_error, record)
                });
            attempts.push((
                TopicPartition::new(topic.name.as_str(), partition.index),
                attempt,
            ));
        }
    }
    attempts
}

fn classify(broker_error: BrokerError, record: usize) -> RetryStep<ProduceResult> {
    let is_retriable = broker_error.is_retriable_at_leader();
    let rejected = Err(Rejected {
        broker_error,
        record,
    });
    if is_retriable {
        RetryStep::Retry(rejected)
    } else {
        RetryStep::Done(rejected)
    }
}
