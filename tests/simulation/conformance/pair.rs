//! A real broker and the model side by side: each call goes to both, and their answers have to agree.

use crate::simulation::rng::Dice;
use crate::simulation::kafka::log::{encode, record};
use crate::simulation::kafka::transactions::Producer;
use crate::simulation::kafka::wire::{sized, text};
use crate::simulation::kafka::{Kafka as Model, SOURCE};
use crate::simulation::system::{EPOCH, Millis};
use crate::support::{Kafka, until};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError::{self, *};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use kafka_protocol::records::RecordBatchDecoder;
use serde_json::{Value, json};
use std::cell::Cell;
use std::fmt::Debug;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use uuid::Uuid;

/// Both sides are asked again after these. How often is a matter of time, and is not compared.
const PASSING: [ResponseError; 7] = [
    ConcurrentTransactions,
    CoordinatorLoadInProgress,
    CoordinatorNotAvailable,
    NotCoordinator,
    NotEnoughReplicas,
    NotLeaderOrFollower,
    UnknownTopicOrPartition,
];

pub type Answer<T> = Result<T, ResponseError>;

/// What differs between the two.
#[derive(Default)]
pub struct Side {
    /// Of the topic, which has one partition, of the transactional id and of the client.
    pub name: &'static str,
    pub topic_id: Uuid,
    producer_id: i64,
}

impl Side {
    /// One record: in a transaction, if it has an epoch and a sequence number.
    pub fn produce(&self, stamp: Option<(i16, i32)>, clock_ahead: Millis) -> ProduceRequest {
        let mut record = record(Some("m".into()), jiff::Timestamp::now().as_millisecond() + clock_ahead - EPOCH);
        if let Some((epoch, sequence)) = stamp {
            record = Producer { id: self.producer_id, epoch }.stamp(record, sequence);
        }
        let data = produce_request::PartitionProduceData::default().with_records(Some(encode(&[record])));
        let topic = produce_request::TopicProduceData::default().with_name(text(self.name).into());
        let request = ProduceRequest::default().with_transactional_id(stamp.map(|_| text(self.name).into()));
        request.with_acks(-1).with_timeout_ms(60_000).with_topic_data(vec![topic.with_partition_data(vec![data])])
    }

    pub fn fetch(&self, from: i64, reads_committed: bool) -> FetchRequest {
        let partition =
            fetch_request::FetchPartition::default().with_fetch_offset(from).with_partition_max_bytes(1 << 20);
        let topic = fetch_request::FetchTopic::default().with_topic_id(self.topic_id).with_partitions(vec![partition]);
        FetchRequest::default().with_isolation_level(reads_committed.into()).with_topics(vec![topic])
    }
}

pub struct Pair {
    pub model: Model,
    pub real: &'static Kafka,
    /// Of the transactions of producers to come.
    pub timeout: i32,
    /// By so much the times of their records lie in the future.
    pub clock_ahead: Millis,
    /// The one that [`Self::converge`] asks.
    pub broker: usize,
    /// The model's, then the real one.
    sides: [Side; 2],
}

/// What a fetch gives.
#[derive(Debug, PartialEq)]
pub struct Fetched {
    /// Log start, last stable offset and high watermark.
    pub extent: [i64; 3],
    pub aborted_from: Vec<i64>,
    /// Offset and key, which of a marker tells its kind.
    pub records: Vec<(i64, Option<Bytes>)>,
}

impl Pair {
    pub async fn new(name: &'static str) -> Self {
        Self::on(Kafka::shared().await, name, json!({})).await
    }

    /// `configs`: of the real topic.
    pub async fn on(real: &'static Kafka, name: &'static str, configs: Value) -> Self {
        let mut model = Model::new(real.direct().split(',').count(), Dice::new(0));
        model.group.set_empty(true);
        let sides = [SOURCE, name].map(|name| Side { name, ..Side::default() });
        let mut pair = Self { model, real, timeout: 600_000, clock_ahead: 0, broker: 0, sides };
        pair.create_topic(configs).await;
        pair.look_up_topic().await;
        // The first question makes a broker create its coordinator.
        let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![text(name)]);
        pair.agree(4, |_| find.clone(), |answer| unless(answer.coordinators[0].error_code, ()))
            .await
            .expect("a coordinator");
        pair
    }

    /// On the real broker.
    pub fn name(&self) -> &'static str {
        self.sides[1].name
    }

    pub async fn create_topic(&mut self, configs: Value) {
        self.model.create_topic(SOURCE, 1);
        self.real.clients().create_topic(self.name(), 1, configs).await;
    }

    pub async fn look_up_topic(&mut self) {
        let request = |side: &Side| {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(text(side.name).into()));
            MetadataRequest::default().with_topics(Some(vec![topic]))
        };
        let ids = self.ask(12, request, |answer| unless(answer.topics[0].error_code, answer.topics[0].topic_id)).await;
        self.sides.iter_mut().zip(ids).for_each(|(side, id)| side.topic_id = id.expect("the topic"));
    }

    /// The epoch of a new producer, or the next one of a producer that has `epoch`.
    pub async fn init(&mut self, epoch: Option<i16>) -> Answer<i16> {
        let request = InitProducerIdRequest::default()
            .with_transaction_timeout_ms(self.timeout)
            .with_producer_epoch(epoch.unwrap_or(-1));
        let request = |side: &Side| {
            let id = epoch.map_or(-1, |_| side.producer_id);
            request.clone().with_transactional_id(Some(text(side.name).into())).with_producer_id(id.into())
        };
        let [model, real] =
            self.ask(4, request, |of| unless(of.error_code, (of.producer_id.0, of.producer_epoch))).await;
        assert_eq!(model.map(|(_, epoch)| epoch), real.map(|(_, epoch)| epoch), "the model, then the real broker");
        (self.sides[0].producer_id, self.sides[1].producer_id) = (model?.0, real?.0);
        Ok(real?.1)
    }

    pub async fn add(&mut self, epoch: i16) -> Answer<()> {
        let request = |side: &Side| {
            let topic =
                add_partitions_to_txn_request::AddPartitionsToTxnTopic::default().with_name(text(side.name).into());
            AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(text(side.name).into())
                .with_v3_and_below_producer_id(side.producer_id.into())
                .with_v3_and_below_producer_epoch(epoch)
                .with_v3_and_below_topics(vec![topic.with_partitions(vec![0])])
        };
        self.agree(3, request, |of| {
            unless(of.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, ())
        })
        .await
    }

    /// One record. Its offset.
    pub async fn write(&mut self, epoch: i16, sequence: i32) -> Answer<i64> {
        let ahead = self.clock_ahead;
        self.agree(11, |side| side.produce(Some((epoch, sequence)), ahead), written).await
    }

    /// The same outside of a transaction.
    pub async fn write_plain(&mut self) -> Answer<i64> {
        self.agree(11, |side| side.produce(None, 0), written).await
    }

    pub async fn commit(&mut self, epoch: i16) -> Answer<()> {
        let request = |side: &Side| {
            let request = EndTxnRequest::default().with_transactional_id(text(side.name).into()).with_committed(true);
            request.with_producer_id(side.producer_id.into()).with_producer_epoch(epoch)
        };
        self.agree(4, request, |answer| unless(answer.error_code, ())).await
    }

    pub async fn fetch(&mut self, from: i64, reads_committed: bool) -> Answer<Fetched> {
        self.converge(13, |side| side.fetch(from, reads_committed), |_, answer| fetched(answer)).await
    }

    /// Asks the real broker until it says the same: markers and metadata take their time.
    pub async fn converge<R: Request, T: Debug + PartialEq>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(&Side, R::Response) -> T,
    ) -> T {
        let [model, real] = self.sides.each_ref().map(request);
        let answer = self.ask_model(self.broker, version, &model);
        let model = read(&self.sides[0], answer);
        let look = || async { read(&self.sides[1], self.ask_real(self.broker, version, &real).await) };
        until(&format!("the model's {model:?}"), look, |real| *real == model).await
    }

    /// Time enough for the model's markers and its consumer.
    pub fn let_time_pass(&mut self) {
        (0..30).for_each(|_| self.model.advance(self.model.now + 100));
    }

    pub async fn agree<R: Request, T: Debug + PartialEq>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(R::Response) -> Answer<T>,
    ) -> Answer<T> {
        let [model, real] = self.ask(version, request, read).await;
        assert_eq!(model, real, "the model, then the real broker, on {}", std::any::type_name::<R>());
        real
    }

    async fn ask<R: Request, T: Debug>(
        &mut self,
        version: i16,
        request: impl Fn(&Side) -> R,
        read: impl Fn(R::Response) -> Answer<T>,
    ) -> [Answer<T>; 2] {
        let [model, real] = self.sides.each_ref().map(request);
        let stays = |answer: &Answer<T>| !answer.as_ref().is_err_and(|error| PASSING.contains(error));
        // By turns, to find the leader or the coordinator.
        let (brokers, turn) = (self.model.brokers.len(), Cell::new(0));
        let next = || turn.replace(turn.get() + 1) % brokers;
        let model = (0..3 * brokers).map(|_| read(self.ask_model(next(), version, &model))).find(stays);
        let look = || async { read(self.ask_real(next(), version, &real).await) };
        [model.expect("an answer that stays"), until("an answer that stays", look, stays).await]
    }

    fn ask_model<R: Request>(&mut self, broker: usize, version: i16, request: &R) -> R::Response {
        self.let_time_pass();
        decode(version, self.model.answer(broker as i32, 0, &frame(SOURCE, version, request)).slice(4..))
    }

    pub async fn ask_real<R: Request>(&self, broker: usize, version: i16, request: &R) -> R::Response {
        self.ask_over(&mut self.connect(broker).await, version, request).await
    }

    pub async fn connect(&self, broker: usize) -> TcpStream {
        TcpStream::connect(self.real.direct().split(',').nth(broker).expect("its address")).await.expect("the broker")
    }

    pub async fn ask_over<R: Request>(&self, stream: &mut TcpStream, version: i16, request: &R) -> R::Response {
        stream.write_all(&frame(self.name(), version, request)).await.expect("it listens");
        let mut answer = vec![0; stream.read_u32().await.expect("an answer") as usize];
        stream.read_exact(&mut answer).await.expect("all of it");
        decode(version, answer.into())
    }
}

fn frame<R: Request>(client: &str, version: i16, request: &R) -> Bytes {
    let (mut bytes, header) = (BytesMut::new(), RequestHeader::default().with_request_api_key(R::KEY));
    header
        .with_client_id(Some(text(client)))
        .with_request_api_version(version)
        .encode(&mut bytes, 2)
        .expect("a header");
    request.encode(&mut bytes, version).expect("a request");
    sized(&bytes)
}

fn decode<A: Decodable>(version: i16, mut answer: Bytes) -> A {
    ResponseHeader::decode(&mut answer, 1).expect("a header");
    A::decode(&mut answer, version).expect("an answer")
}

pub fn unless<T>(error: i16, value: T) -> Answer<T> {
    ResponseError::try_from_code(error).map_or(Ok(value), Err)
}

fn written(answer: ProduceResponse) -> Answer<i64> {
    let of = &answer.responses[0].partition_responses[0];
    unless(of.error_code, of.base_offset)
}

pub fn fetched(answer: FetchResponse) -> Answer<Fetched> {
    let of = &answer.responses[0].partitions[0];
    let batches = RecordBatchDecoder::decode_all(&mut of.records.clone().unwrap_or_default()).expect("batches");
    let fetched = Fetched {
        extent: [of.log_start_offset, of.last_stable_offset, of.high_watermark],
        aborted_from: of.aborted_transactions.iter().flatten().map(|aborted| aborted.first_offset).collect(),
        records: batches
            .into_iter()
            .flat_map(|batch| batch.records)
            .map(|record| (record.offset, record.key))
            .collect(),
    };
    unless(of.error_code, fetched)
}
