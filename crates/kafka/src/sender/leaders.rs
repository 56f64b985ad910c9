//! Sends record batches to their partition leaders, once, and says what each response proves.
//!
//! A recreated topic has no sequence state, and would take a retry for a new batch. So a request
//! names the topic by its ID where it can, and the ID is also checked whenever a leader is looked
//! up, as it is before each retry.

use super::error::{Rejection, RequestError, classify_rejection};
use super::queue::Batches;
use crate::admin::{ACKS_ALL, Admin, BrokerError};
use crate::connection::{
    Call, Connection, ConnectionError, Deadline, RetryStep, Route, topic_name,
};
use crate::settings::Settings;
use crate::{TopicId, TopicPartition};
use bytes::{Bytes, BytesMut};
use futures::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{ApiKey, ProduceRequest, ProduceResponse, TransactionalId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// Several connections let writes overlap, because a broker handles one request per connection at a
/// time.
const CONNECTIONS_PER_BROKER: usize = 3;
/// A write does not wait out a longer throttle time, because an open transaction blocks readers and
/// could time out. It uses a new connection instead, and the caller waits before its next records.
const MAX_THROTTLE_WAIT: Duration = Duration::from_secs(1);

/// In later versions a transactional request registers its own partitions, which only some clusters
/// support (KIP-890).
const LAST_TRANSACTIONAL_VERSION: i16 = 11;
/// This version names topics by ID (Kafka 4.1).
const LAST_VERSION: i16 = 13;

/// A record batch's base offset, or why it has none.
pub(super) type Attempt = Result<i64, Failure>;
type Attempts = Vec<(TopicPartition, Attempt)>;

#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub cause: RequestError,
    pub may_have_written: bool,
    /// Whether the leader would respond to a retry in the same way.
    pub is_final: bool,
    /// The records that the leader names as invalid, by their index in the batch.
    pub invalid: Vec<usize>,
}

impl Failure {
    /// The request was not made, but a later one may be.
    fn not_sent(cause: RequestError) -> Self {
        Self {
            cause,
            may_have_written: false,
            is_final: false,
            invalid: Vec::new(),
        }
    }

    fn no_response(error: ConnectionError) -> Self {
        Self {
            may_have_written: error.may_have_executed(),
            ..Self::not_sent(RequestError::Connection(error))
        }
    }

    fn responded(broker_error: BrokerError) -> Self {
        Self {
            may_have_written: !precedes_append(&broker_error),
            is_final: !broker_error.is_retriable_at_leader(),
            cause: RequestError::Broker(broker_error),
            invalid: Vec::new(),
        }
    }
}

/// Whether leaders return this error only before they append. Most others, such as
/// NOT_LEADER_OR_FOLLOWER, can also end the wait for the replicas.
fn precedes_append(broker_error: &BrokerError) -> bool {
    use ResponseError::*;
    let early = [
        InvalidTopicException,
        UnknownTopicId,
        NotEnoughReplicas,
        OutOfOrderSequenceNumber,
        UnknownProducerId,
        InvalidProducerEpoch,
    ];
    early.iter().any(|error| error.code() == broker_error.code)
        || classify_rejection(broker_error).is_some_and(|rejection| rejection != Rejection::Topic)
}

pub(super) struct Leaders {
    clients: [Admin; CONNECTIONS_PER_BROKER],
    transactional_id: Option<TransactionalId>,
    /// The ID that each topic must have. Any other topic is added at the first write to it.
    topic_ids: Mutex<BTreeMap<String, TopicId>>,
}

impl Leaders {
    pub(super) fn new(
        settings: &Settings,
        transactional_id: Option<TransactionalId>,
        topic_ids: BTreeMap<String, TopicId>,
    ) -> Self {
        Self {
            clients: connect(settings),
            transactional_id,
            topic_ids: Mutex::new(topic_ids),
        }
    }

    pub(super) fn reconnect(&mut self, settings: &Settings) {
        self.clients = connect(settings);
    }

    /// The connection that looks up the leaders.
    pub(super) fn connection(&self) -> &Connection {
        &self.clients[0].connection
    }

    /// Returns one attempt for each batch.
    pub(super) async fn write(&self, batches: &Batches, deadline: Deadline) -> Attempts {
        for client in &self.clients {
            client.connection.close_throttled(MAX_THROTTLE_WAIT);
        }
        let (by_leader, mut attempts) = self.find_leaders(batches, deadline).await;
        let requests =
            by_connection(by_leader)
                .into_iter()
                .map(|((leader, client), partitions)| {
                    self.request(leader, client, partitions, batches, deadline)
                });
        attempts.extend(join_all(requests).await.into_iter().flatten());

        for (tp, _) in attempts.iter().filter(|(_, attempt)| attempt.is_err()) {
            self.connection().invalidate_leader(tp);
        }
        attempts
    }

    /// Also returns the failures of the partitions that cannot be written to.
    async fn find_leaders(
        &self,
        batches: &Batches,
        deadline: Deadline,
    ) -> (BTreeMap<i32, Vec<TopicPartition>>, Attempts) {
        let partitions = batches.keys().map(|tp| TopicPartition::clone(tp)).collect();
        let (mut by_leader, leaderless) =
            match self.clients[0].by_leader(&partitions, deadline).await {
                Ok(grouped) => grouped,
                Err(error) => {
                    let failure = Failure::not_sent(RequestError::Connection(error));
                    return (BTreeMap::new(), all_failed(partitions, &failure));
                }
            };

        let mut attempts = self.reject_recreated(&mut by_leader);
        for (tp, step) in leaderless {
            if let RetryStep::Done(Err(broker_error)) | RetryStep::Retry(Err(broker_error)) = step {
                let failure = Failure {
                    may_have_written: false,
                    ..Failure::responded(broker_error)
                };
                attempts.push((tp, Err(failure)));
            }
        }
        (by_leader, attempts)
    }

    /// Removes and rejects the partitions of recreated topics.
    fn reject_recreated(&self, by_leader: &mut BTreeMap<i32, Vec<TopicPartition>>) -> Attempts {
        let mut ids = self.topic_ids.lock();
        let mut is_recreated = |tp: &mut TopicPartition| {
            self.connection().topic_id_of(tp).is_some_and(|current_id| {
                *ids.entry(tp.topic.clone()).or_insert(current_id) != current_id
            })
        };
        let failure = Failure {
            is_final: true,
            ..Failure::responded(BrokerError::new(ResponseError::UnknownTopicId.code(), None))
        };

        let mut attempts = Attempts::new();
        for partitions in by_leader.values_mut() {
            let recreated = partitions.extract_if(.., &mut is_recreated);
            attempts.extend(all_failed(recreated, &failure));
        }
        attempts
    }

    async fn request(
        &self,
        leader: i32,
        client: usize,
        partitions: Vec<TopicPartition>,
        batches: &Batches,
        deadline: Deadline,
    ) -> Attempts {
        let ids = self.topic_ids.lock().clone();
        let request = produce_request(&ids, batches, &partitions)
            .with_transactional_id(self.transactional_id.clone())
            .with_timeout_ms(deadline.milliseconds());
        let (connection, route) = (&self.clients[client].connection, Route::Broker(leader));
        let response = if self.transactional_id.is_some() {
            let call = Produce::<LAST_TRANSACTIONAL_VERSION>(request);
            connection.attempt(route, &call, deadline).await
        } else {
            let call = Produce::<LAST_VERSION>(request);
            connection.attempt(route, &call, deadline).await
        };

        match response {
            Ok(response) => read(&response, &ids, partitions),
            Err(error) => {
                connection.invalidate_brokers();
                all_failed(partitions, &Failure::no_response(error))
            }
        }
    }
}

fn connect(settings: &Settings) -> [Admin; CONNECTIONS_PER_BROKER] {
    std::array::from_fn(|_| Admin::connect(settings))
}

fn all_failed(partitions: impl IntoIterator<Item = TopicPartition>, failure: &Failure) -> Attempts {
    partitions
        .into_iter()
        .map(|tp| (tp, Err(failure.clone())))
        .collect()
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

/// Produce, up to version `LAST`.
struct Produce<const LAST: i16>(ProduceRequest);

impl<const LAST: i16> Call for Produce<LAST> {
    type Response = ProduceResponse;
    const API: ApiKey = ApiKey::Produce;
    const VERSIONS: (i16, i16) = (9, LAST);
    const USES_PRODUCE_CONNECTION: bool = false;

    fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String> {
        self.0.write(out, version)
    }

    fn read(response: &mut Bytes, version: i16) -> Result<Self::Response, String> {
        ProduceRequest::read(response, version)
    }
}

fn produce_request(
    ids: &BTreeMap<String, TopicId>,
    batches: &Batches,
    partitions: &[TopicPartition],
) -> ProduceRequest {
    let mut topics: BTreeMap<&str, Vec<PartitionProduceData>> = BTreeMap::new();
    for tp in partitions {
        let data = PartitionProduceData::default()
            .with_index(tp.partition)
            .with_records(batches.get(tp).map(|batch| batch.bytes.clone()));
        topics.entry(&tp.topic).or_default().push(data);
    }
    let topic = |(name, data): (&str, _)| {
        TopicProduceData::default()
            .with_name(topic_name(name))
            .with_topic_id(ids.get(name).copied().unwrap_or_default())
            .with_partition_data(data)
    };
    ProduceRequest::default()
        .with_acks(ACKS_ALL)
        .with_topic_data(topics.into_iter().map(topic).collect())
}

fn read(
    response: &ProduceResponse,
    ids: &BTreeMap<String, TopicId>,
    partitions: Vec<TopicPartition>,
) -> Attempts {
    let attempt = |tp: &TopicPartition| {
        let result = response
            .responses
            .iter()
            .filter(|topic| {
                topic.name.as_str() == tp.topic || ids.get(&tp.topic) == Some(&topic.topic_id)
            })
            .flat_map(|topic| &topic.partition_responses)
            .find(|result| result.index == tp.partition);
        result.map_or_else(|| Err(without_offset()), read_partition)
    };
    partitions
        .into_iter()
        .map(|tp| {
            let attempt = attempt(&tp);
            (tp, attempt)
        })
        .collect()
}

fn read_partition(result: &PartitionProduceResponse) -> Attempt {
    let offender = result.record_errors.first();
    let message = offender.and_then(|record| record.batch_index_error_message.as_deref());
    let message = message.or(result.error_message.as_deref());
    match BrokerError::from_code(result.error_code, message) {
        Some(broker_error) => Err(Failure {
            invalid: result
                .record_errors
                .iter()
                .filter_map(|record| record.batch_index.try_into().ok())
                .collect(),
            ..Failure::responded(broker_error)
        }),
        None if result.base_offset < 0 => Err(without_offset()),
        None => Ok(result.base_offset),
    }
}

/// The broker has treated the batch as a duplicate without reporting its offset, or has omitted it.
fn without_offset() -> Failure {
    let code = ResponseError::UnknownServerError.code();
    Failure::responded(BrokerError::new(code, Some("the response has no offset")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_from_before_the_append_prove_that_nothing_was_written() {
        use ResponseError::*;
        let rows = [
            (MessageTooLarge, false),
            (InvalidTimestamp, false),
            (TopicAuthorizationFailed, false),
            (NotEnoughReplicas, false),
            (UnknownTopicId, false),
            (NotEnoughReplicasAfterAppend, true),
            (NotLeaderOrFollower, true),
            (UnknownTopicOrPartition, true),
            (RequestTimedOut, true),
            (KafkaStorageError, true),
            (DuplicateSequenceNumber, true),
            (Unknown(4711), true),
        ];
        for (error, may_have_written) in rows {
            let failure = Failure::responded(BrokerError::new(error.code(), None));
            assert_eq!(failure.may_have_written, may_have_written, "{error}");
        }
    }
}
