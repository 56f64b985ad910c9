//! Pairs the model with a real broker: each request goes to both, and their responses must agree.

use crate::kafka::log::{encode, record};
use crate::kafka::transactions::Producer;
use crate::kafka::wire::{text, with_size_prefix};
use crate::kafka::{Kafka as Model, SOURCE};
use crate::rng::Rng;
use crate::support::{Kafka, until};
use crate::system::{EPOCH, Millis};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError::{self, *};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use kafka_protocol::records::{Record, RecordBatchDecoder};
use serde_json::{Value, json};
use std::cell::Cell;
use std::fmt::Debug;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use uuid::Uuid;

/// Errors that are retried on both sides. The number of retries depends on timing, so it is not
/// compared.
const RETRIABLE: [ResponseError; 7] = [
    ConcurrentTransactions,
    CoordinatorLoadInProgress,
    CoordinatorNotAvailable,
    NotCoordinator,
    NotEnoughReplicas,
    NotLeaderOrFollower,
    UnknownTopicOrPartition,
];

pub type BrokerResult<T> = Result<T, ResponseError>;

/// The identifiers that differ between the model and the real broker.
#[derive(Default)]
pub struct Side {
    /// The name of the single-partition topic, which is also the transactional ID and the client
    /// ID.
    pub name: &'static str,
    pub topic_id: Uuid,
    producer_id: i64,
}

impl Side {
    /// Builds a request with one record, which is transactional if `stamp` gives an epoch and a
    /// sequence number.
    pub fn produce(&self, stamp: Option<(i16, i32)>, clock_ahead: Millis) -> ProduceRequest {
        let mut record = record(
            Some("m".into()),
            jiff::Timestamp::now().as_millisecond() + clock_ahead - EPOCH,
        );
        if let Some((epoch, sequence)) = stamp {
            record = Producer {
                id: self.producer_id,
                epoch,
            }
            .stamp(record, sequence);
        }
        let data =
            produce_request::PartitionProduceData::default().with_records(Some(encode(&[record])));
        let topic = produce_request::TopicProduceData::default().with_name(text(self.name).into());
        let request =
            ProduceRequest::default().with_transactional_id(stamp.map(|_| text(self.name).into()));
        request
            .with_acks(-1)
            .with_timeout_ms(60_000)
            .with_topic_data(vec![topic.with_partition_data(vec![data])])
    }

    /// Builds a request with one record of the idempotent producer. It has the topic's name and ID,
    /// and its version decides which is sent.
    pub fn produce_idempotent(&self, sequence: i32, timestamp: i64) -> ProduceRequest {
        let record = Record {
            producer_id: self.producer_id,
            producer_epoch: 0,
            sequence,
            ..record(Some("m".into()), timestamp - EPOCH)
        };
        let mut request = self.produce(None, 0);
        request.topic_data[0].topic_id = self.topic_id;
        request.topic_data[0].partition_data[0].records = Some(encode(&[record]));
        request
    }

    pub fn fetch(&self, from: i64, read_committed: bool) -> FetchRequest {
        let partition = fetch_request::FetchPartition::default()
            .with_fetch_offset(from)
            .with_partition_max_bytes(1 << 20);
        let topic = fetch_request::FetchTopic::default()
            .with_topic_id(self.topic_id)
            .with_partitions(vec![partition]);
        FetchRequest::default()
            .with_isolation_level(read_committed.into())
            .with_topics(vec![topic])
    }
}

pub struct Pair {
    pub model: Model,
    pub real: &'static Kafka,
    /// The transaction timeout for new producers, in milliseconds.
    pub timeout: i32,
    /// How far in the future the timestamps of transactional records are.
    pub clock_ahead: Millis,
    /// The broker that [`Self::converge`] sends to.
    pub broker: usize,
    /// The model's side, then the real broker's.
    sides: [Side; 2],
}

/// The parts of a fetch response that are compared.
#[derive(Debug, PartialEq)]
pub struct Fetched {
    /// The log start offset, last stable offset and high watermark.
    pub offsets: [i64; 3],
    pub aborted_from: Vec<i64>,
    /// The offset and key of each record. A marker's key distinguishes a commit from an abort.
    pub records: Vec<(i64, Option<Bytes>)>,
}

impl Pair {
    pub async fn new(name: &'static str) -> Self {
        Self::on(Kafka::shared().await, name, json!({})).await
    }

    /// Creates the pair on a given cluster. `configs` apply only to the real topic.
    pub async fn on(real: &'static Kafka, name: &'static str, configs: Value) -> Self {
        let mut model = Model::new(real.direct().split(',').count(), Rng::new(0));
        model.group.set_empty(true);
        let sides = [SOURCE, name].map(|name| Side {
            name,
            ..Side::default()
        });
        let mut pair = Self {
            model,
            real,
            timeout: 600_000,
            clock_ahead: 0,
            broker: 0,
            sides,
        };
        pair.create_topic(configs).await;
        pair.look_up_topic().await;
        // The first FindCoordinator request makes a real broker set up its transaction coordinator.
        let find = FindCoordinatorRequest::default()
            .with_key_type(1)
            .with_coordinator_keys(vec![text(name)]);
        pair.agree(
            4,
            |_| find.clone(),
            |response| to_result(response.coordinators[0].error_code, ()),
        )
        .await
        .expect("a coordinator");
        pair
    }

    /// Returns the name used on the real broker.
    pub fn name(&self) -> &'static str {
        self.sides[1].name
    }

    pub async fn create_topic(&mut self, configs: Value) {
        self.model.create_topic(SOURCE, 1);
        self.real
            .clients()
            .create_topic(self.name(), 1, configs)
            .await;
    }

    pub async fn look_up_topic(&mut self) {
        let request = |side: &Side| {
            let topic = metadata_request::MetadataRequestTopic::default()
                .with_name(Some(text(side.name).into()));
            MetadataRequest::default().with_topics(Some(vec![topic]))
        };
        let ids = self
            .send_to_both(12, request, |response| {
                to_result(response.topics[0].error_code, response.topics[0].topic_id)
            })
            .await;
        self.sides
            .iter_mut()
            .zip(ids)
            .for_each(|(side, id)| side.topic_id = id.expect("the topic"));
    }

    /// Initializes a new producer, or bumps the producer that has `epoch`. Returns the new epoch.
    pub async fn init(&mut self, epoch: Option<i16>) -> BrokerResult<i16> {
        let request = InitProducerIdRequest::default()
            .with_transaction_timeout_ms(self.timeout)
            .with_producer_epoch(epoch.unwrap_or(-1));
        let request = |side: &Side| {
            let id = epoch.map_or(-1, |_| side.producer_id);
            request
                .clone()
                .with_transactional_id(Some(text(side.name).into()))
                .with_producer_id(id.into())
        };
        let [model, real] = self
            .send_to_both(4, request, |response| {
                to_result(
                    response.error_code,
                    (response.producer_id.0, response.producer_epoch),
                )
            })
            .await;
        assert_eq!(
            model.map(|(_, epoch)| epoch),
            real.map(|(_, epoch)| epoch),
            "model (left) and broker (right) differ"
        );
        self.sides[0].producer_id = model?.0;
        self.sides[1].producer_id = real?.0;
        Ok(real?.1)
    }

    /// Gets a producer ID without a transactional ID. Returns its epoch.
    pub async fn init_idempotent(&mut self) -> BrokerResult<i16> {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let read = |response: InitProducerIdResponse| {
            to_result(
                response.error_code,
                (response.producer_id.0, response.producer_epoch),
            )
        };
        let [model, real] = self.send_to_both(4, |_| request.clone(), read).await;
        assert_eq!(model?.1, real?.1, "model (left) and broker (right) differ");
        self.sides[0].producer_id = model?.0;
        self.sides[1].producer_id = real?.0;
        Ok(real?.1)
    }

    pub async fn add(&mut self, epoch: i16) -> BrokerResult<()> {
        let request = |side: &Side| {
            let topic = add_partitions_to_txn_request::AddPartitionsToTxnTopic::default()
                .with_name(text(side.name).into());
            AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(text(side.name).into())
                .with_v3_and_below_producer_id(side.producer_id.into())
                .with_v3_and_below_producer_epoch(epoch)
                .with_v3_and_below_topics(vec![topic.with_partitions(vec![0])])
        };
        self.agree(3, request, |response| {
            to_result(
                response.results_by_topic_v3_and_below[0].results_by_partition[0]
                    .partition_error_code,
                (),
            )
        })
        .await
    }

    /// Writes one record in a transaction and returns its offset.
    pub async fn write(&mut self, epoch: i16, sequence: i32) -> BrokerResult<i64> {
        let ahead = self.clock_ahead;
        self.agree(
            11,
            |side| side.produce(Some((epoch, sequence)), ahead),
            base_offset,
        )
        .await
    }

    /// Writes one record outside a transaction and returns its offset.
    pub async fn write_plain(&mut self) -> BrokerResult<i64> {
        self.agree(11, |side| side.produce(None, 0), base_offset)
            .await
    }

    pub async fn commit(&mut self, epoch: i16) -> BrokerResult<()> {
        let request = |side: &Side| {
            let request = EndTxnRequest::default()
                .with_transactional_id(text(side.name).into())
                .with_committed(true);
            request
                .with_producer_id(side.producer_id.into())
                .with_producer_epoch(epoch)
        };
        self.agree(4, request, |response| to_result(response.error_code, ()))
            .await
    }

    pub async fn transaction_state(&mut self) -> Option<String> {
        let read = |side: &Side, response: ListTransactionsResponse| {
            let listed = response
                .transaction_states
                .iter()
                .find(|state| state.transactional_id.as_str() == side.name);
            listed.map(|state| state.transaction_state.to_string())
        };
        self.converge(0, |_| ListTransactionsRequest::default(), read)
            .await
    }

    pub async fn fetch(&mut self, from: i64, read_committed: bool) -> BrokerResult<Fetched> {
        self.converge(
            13,
            |side| side.fetch(from, read_committed),
            |_, response| fetched(response),
        )
        .await
    }

    /// Polls the real broker until it agrees with the model, because markers and metadata propagate
    /// asynchronously.
    pub async fn converge<R: Request, T: Debug + PartialEq>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(&Side, R::Response) -> T,
    ) -> T {
        let [model, real] = self.sides.each_ref().map(request);
        let response = self.send_to_model(self.broker, version, &model);
        let model = read(&self.sides[0], response);
        let poll = || async {
            read(
                &self.sides[1],
                self.send_to_real(self.broker, version, &real).await,
            )
        };
        until(&format!("the model's {model:?}"), poll, |real| {
            *real == model
        })
        .await
    }

    /// Advances the model's clock far enough for its markers to be written and its consumer to
    /// finish.
    pub fn advance_model(&mut self) {
        (0..30).for_each(|_| self.model.advance(self.model.now + 100));
    }

    pub async fn agree<R: Request, T: Debug + PartialEq>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(R::Response) -> BrokerResult<T>,
    ) -> BrokerResult<T> {
        let [model, real] = self.send_to_both(version, request, read).await;
        assert_eq!(
            model,
            real,
            "model (left) and broker (right) differ on {}",
            std::any::type_name::<R>()
        );
        real
    }

    async fn send_to_both<R: Request, T: Debug>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(R::Response) -> BrokerResult<T>,
    ) -> [BrokerResult<T>; 2] {
        let [model, real] = self.sides.each_ref().map(request);
        let is_final = |response: &BrokerResult<T>| {
            !response
                .as_ref()
                .is_err_and(|error| RETRIABLE.contains(error))
        };
        // Try the brokers in turn to find the leader or the coordinator.
        let brokers = self.model.brokers.len();
        let turn = Cell::new(0);
        let next = || turn.replace(turn.get() + 1) % brokers;
        let model = (0..3 * brokers)
            .map(|_| read(self.send_to_model(next(), version, &model)))
            .find(is_final);
        let poll = || async { read(self.send_to_real(next(), version, &real).await) };
        [
            model.expect("a final response from the model"),
            until("a final response", poll, is_final).await,
        ]
    }

    fn send_to_model<R: Request>(
        &mut self,
        broker: usize,
        version: i16,
        request: &R,
    ) -> R::Response {
        self.advance_model();
        decode(
            version,
            self.model
                .handle(broker as i32, 0, &frame(SOURCE, version, request))
                .slice(4..),
        )
    }

    pub async fn send_to_real<R: Request>(
        &self,
        broker: usize,
        version: i16,
        request: &R,
    ) -> R::Response {
        self.send_on(&mut self.connect(broker).await, version, request)
            .await
    }

    pub async fn connect(&self, broker: usize) -> TcpStream {
        TcpStream::connect(
            self.real
                .direct()
                .split(',')
                .nth(broker)
                .expect("its address"),
        )
        .await
        .expect("the broker")
    }

    pub async fn send_on<R: Request>(
        &self,
        stream: &mut TcpStream,
        version: i16,
        request: &R,
    ) -> R::Response {
        stream
            .write_all(&frame(self.name(), version, request))
            .await
            .expect("the request is sent");
        let mut response = vec![0; stream.read_u32().await.expect("the response size") as usize];
        stream
            .read_exact(&mut response)
            .await
            .expect("the response body");
        decode(version, response.into())
    }
}

fn frame<R: Request>(client: &str, version: i16, request: &R) -> Bytes {
    let mut bytes = BytesMut::new();
    RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_client_id(Some(text(client)))
        .with_request_api_version(version)
        .encode(&mut bytes, 2)
        .expect("a header");
    request.encode(&mut bytes, version).expect("a request");
    with_size_prefix(&bytes)
}

fn decode<A: Decodable>(version: i16, mut response: Bytes) -> A {
    ResponseHeader::decode(&mut response, 1).expect("a header");
    A::decode(&mut response, version).expect("a response")
}

pub fn to_result<T>(error: i16, value: T) -> BrokerResult<T> {
    ResponseError::try_from_code(error).map_or(Ok(value), Err)
}

pub fn base_offset(response: ProduceResponse) -> BrokerResult<i64> {
    let partition = &response.responses[0].partition_responses[0];
    to_result(partition.error_code, partition.base_offset)
}

pub fn fetched(response: FetchResponse) -> BrokerResult<Fetched> {
    let partition = &response.responses[0].partitions[0];
    let batches =
        RecordBatchDecoder::decode_all(&mut partition.records.clone().unwrap_or_default())
            .expect("batches");
    let fetched = Fetched {
        offsets: [
            partition.log_start_offset,
            partition.last_stable_offset,
            partition.high_watermark,
        ],
        aborted_from: partition
            .aborted_transactions
            .iter()
            .flatten()
            .map(|aborted| aborted.first_offset)
            .collect(),
        records: batches
            .into_iter()
            .flat_map(|batch| batch.records)
            .map(|record| (record.offset, record.key))
            .collect(),
    };
    to_result(partition.error_code, fetched)
}
