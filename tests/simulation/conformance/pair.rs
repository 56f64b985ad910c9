//! A real broker and the model side by side: each call goes to both, and their answers have to agree.

use crate::simulation::dice::Dice;
use crate::simulation::kafka::log::{encode, record};
use crate::simulation::kafka::transactions::Producer;
use crate::simulation::kafka::wire::{sized, text};
use crate::simulation::kafka::{Kafka as Model, SOURCE};
use crate::simulation::system::EPOCH;
use crate::support::{Kafka, until};
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError::{self, *};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use kafka_protocol::records::RecordBatchDecoder;
use serde_json::json;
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
struct Side {
    /// Of the topic, which has one partition, and of the transactional id.
    name: &'static str,
    topic_id: Uuid,
    producer_id: i64,
}

pub struct Pair {
    pub model: Model,
    pub real: &'static Kafka,
    /// Of the transactions of producers to come.
    pub timeout: i32,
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
        let (mut model, real) = (Model::new(1, Dice::new(0)), Kafka::shared().await);
        model.group.set_empty(true);
        let sides = [SOURCE, name].map(|name| Side { name, ..Side::default() });
        let mut pair = Self { model, real, timeout: 600_000, sides };
        pair.create_topic().await;
        pair.look_up_topic().await;
        // The first question makes a broker create its coordinator.
        let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![text(name)]);
        pair.agree(4, |_| find.clone(), |answer| unless(answer.coordinators[0].error_code, ()))
            .await
            .expect("a coordinator");
        pair
    }

    pub async fn create_topic(&mut self) {
        self.model.create_topic(SOURCE, 1);
        self.real.clients().create_topic(self.sides[1].name, 1, json!({})).await;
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
        let record = record(Some("m".into()), jiff::Timestamp::now().as_millisecond() - EPOCH);
        let request = |side: &Side| {
            let batch = encode(&[Producer { id: side.producer_id, epoch }.stamp(record.clone(), sequence)]);
            let data = produce_request::PartitionProduceData::default().with_records(Some(batch));
            let topic = produce_request::TopicProduceData::default().with_name(text(side.name).into());
            let request = ProduceRequest::default().with_transactional_id(Some(text(side.name).into())).with_acks(-1);
            request.with_timeout_ms(60_000).with_topic_data(vec![topic.with_partition_data(vec![data])])
        };
        let read = |answer: ProduceResponse| {
            let of = &answer.responses[0].partition_responses[0];
            unless(of.error_code, of.base_offset)
        };
        self.agree(11, request, read).await
    }

    pub async fn commit(&mut self, epoch: i16) -> Answer<()> {
        let request = |side: &Side| {
            let request = EndTxnRequest::default().with_transactional_id(text(side.name).into()).with_committed(true);
            request.with_producer_id(side.producer_id.into()).with_producer_epoch(epoch)
        };
        self.agree(4, request, |answer| unless(answer.error_code, ())).await
    }

    /// Waits for the real broker to say the same: markers take their time.
    pub async fn fetch(&mut self, from: i64, reads_committed: bool) -> Answer<Fetched> {
        let [model, real] = self.sides.each_ref().map(|side| {
            let partition =
                fetch_request::FetchPartition::default().with_fetch_offset(from).with_partition_max_bytes(1 << 20);
            let topic =
                fetch_request::FetchTopic::default().with_topic_id(side.topic_id).with_partitions(vec![partition]);
            FetchRequest::default().with_isolation_level(reads_committed.into()).with_topics(vec![topic])
        });
        let model = fetched(self.ask_model(13, &model));
        until(
            &format!("the model's {model:?}"),
            || async { fetched(self.ask_real(13, &real).await) },
            |real| *real == model,
        )
        .await
    }

    /// Time enough for the model's markers and its consumer.
    pub fn let_time_pass(&mut self) {
        (0..30).for_each(|_| self.model.advance(self.model.now + 100));
    }

    async fn agree<R: Request, T: Debug + PartialEq>(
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
        let model = (0..3).map(|_| read(self.ask_model(version, &model))).find(stays).expect("an answer that stays");
        [model, until("an answer that stays", || async { read(self.ask_real(version, &real).await) }, stays).await]
    }

    fn ask_model<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.let_time_pass();
        decode(version, self.model.answer(0, 0, &frame(version, request)).slice(4..))
    }

    async fn ask_real<R: Request>(&self, version: i16, request: &R) -> R::Response {
        let mut stream = TcpStream::connect(self.real.direct()).await.expect("the broker");
        stream.write_all(&frame(version, request)).await.expect("it listens");
        let mut answer = vec![0; stream.read_u32().await.expect("an answer") as usize];
        stream.read_exact(&mut answer).await.expect("all of it");
        decode(version, answer.into())
    }
}

fn frame<R: Request>(version: i16, request: &R) -> Bytes {
    let (mut bytes, header) = (BytesMut::new(), RequestHeader::default().with_request_api_key(R::KEY));
    header.with_request_api_version(version).encode(&mut bytes, 2).expect("a header");
    request.encode(&mut bytes, version).expect("a request");
    sized(&bytes)
}

fn decode<A: Decodable>(version: i16, mut answer: Bytes) -> A {
    ResponseHeader::decode(&mut answer, 1).expect("a header");
    A::decode(&mut answer, version).expect("an answer")
}

fn unless<T>(error: i16, value: T) -> Answer<T> {
    ResponseError::try_from_code(error).map_or(Ok(value), Err)
}

fn fetched(answer: FetchResponse) -> Answer<Fetched> {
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
