//! Batches on their way to the leaders of their partitions.
//!
//! There is never more than one of a partition on its way, and one that has to be sent again keeps its sequence number: so it can
//! neither be there twice nor come after the next one. A topic that was made anew knows no sequence number, so its id is
//! compared before each repeat.

use super::FIRST_PAUSE;
use super::error::Trouble;
use super::queue::Batches;
use crate::admin::{ALL_IN_SYNC, Admin, Refusal};
use crate::connection::{Call, Deadline, Guarded, Pauses, Route, Step, all_failed, in_rounds_after, topic_name};
use crate::settings::Settings;
use crate::{TopicId, TopicPartition};
use bytes::BytesMut;
use futures::future::join_all;
use kafka_protocol::ResponseError::UnknownTopicId;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, ProduceRequest, ProduceResponse, TransactionalId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Connections to each broker, which works on one request of a connection at a time.
const WAYS: usize = 3;
/// An open transaction waits for no longer throttle time: it holds up readers, and brokers would abort it. What ends it goes over a
/// new connection, and the time is waited for before the next slice.
const LONGEST_THROTTLE: Duration = Duration::from_secs(1);

/// The offset of a batch's first record, or what the leader has against it.
pub(super) type Outcome = Result<i64, Rejected>;
pub(super) type Outcomes = BTreeMap<TopicPartition, Outcome>;
type Steps = Vec<(TopicPartition, Step<Outcome>)>;

#[derive(Clone, Debug)]
pub(super) struct Rejected {
    pub refusal: Refusal,
    /// The record to blame, by its place in the batch; 0 where the leader does not say.
    pub record: usize,
}

pub(super) struct Leaders {
    ways: [Admin; WAYS],
    /// Of the topics as they were first written to.
    topic_ids: Mutex<BTreeMap<String, TopicId>>,
}

impl Leaders {
    pub(super) fn new(settings: &Settings) -> Self {
        Self { ways: std::array::from_fn(|_| Admin::connect(settings)), topic_ids: Mutex::default() }
    }

    /// Sends each batch until its leader has taken or refused it, or the time is over.
    pub(super) async fn write(
        &self,
        id: &TransactionalId,
        batches: &Batches,
        deadline: Deadline,
    ) -> Result<Outcomes, Trouble> {
        let round = |open| self.round(id, batches, open, deadline);
        let all = batches.keys().map(|at| TopicPartition::clone(at)).collect();
        // A leader may still be writing down the end of the transaction before, which takes some milliseconds.
        let pauses = Pauses::beginning_with(FIRST_PAUSE);
        in_rounds_after(pauses, all, deadline, round).await.map_err(Trouble::Connection)
    }

    async fn round(
        &self,
        id: &TransactionalId,
        batches: &Batches,
        open: BTreeSet<TopicPartition>,
        deadline: Deadline,
    ) -> Steps {
        self.ways.iter().for_each(|way| way.connection.close_muted(LONGEST_THROTTLE));
        let finder = &self.ways[0];
        let (mut by_leader, without) = match finder.by_leader(&open, deadline).await {
            Ok(found) => found,
            Err(error) => return all_failed(open, &error),
        };
        let mut steps = self.refuse_replaced(&mut by_leader);
        let asked = by_way(by_leader).into_iter().map(|((leader, way), of)| async move {
            let (request, connection) = (request(id, batches, &of, deadline), &self.ways[way].connection);
            match connection.attempt(Route::Broker(leader), &request, deadline).await {
                Ok(answer) => read(&answer),
                Err(error) => {
                    connection.forget_brokers();
                    all_failed(of, &error)
                }
            }
        });
        let refused = |(at, step)| match step {
            Step::Done(Err(refusal)) | Step::Again(Err(refusal)) => Some((at, weigh(refusal, 0))),
            _ => None,
        };
        steps.extend(without.into_iter().filter_map(refused));
        steps.extend(join_all(asked).await.into_iter().flatten());
        let open = steps.iter().filter(|(_, step)| !matches!(step, Step::Done(_)));
        open.for_each(|(at, _)| finder.connection.forget_leader(at));
        steps
    }

    /// Takes out the partitions whose topic has another id by now. Leaders are looked up anew before each repeat, and ids with them.
    fn refuse_replaced(&self, by_leader: &mut BTreeMap<i32, Vec<TopicPartition>>) -> Steps {
        let mut ids = self.topic_ids.lock();
        let mut is_replaced = |at: &mut TopicPartition| {
            let now = self.ways[0].connection.topic_id_of(at);
            now.is_some_and(|now| *ids.entry(at.topic.clone()).or_insert(now) != now)
        };
        let (rejected, mut steps) =
            (Rejected { refusal: Refusal::new(UnknownTopicId.code(), None), record: 0 }, Steps::new());
        for partitions in by_leader.values_mut() {
            steps.extend(partitions.extract_if(.., &mut is_replaced).map(|at| (at, Step::Done(Err(rejected.clone())))));
        }
        steps
    }
}

fn by_way(by_leader: BTreeMap<i32, Vec<TopicPartition>>) -> BTreeMap<(i32, usize), Vec<TopicPartition>> {
    let mut by_way = BTreeMap::<_, Vec<_>>::new();
    for (leader, at) in by_leader.into_iter().flat_map(|(leader, of)| of.into_iter().map(move |at| (leader, at))) {
        by_way.entry((leader, at.partition as usize % WAYS)).or_default().push(at);
    }
    by_way
}

/// In the last version in which the coordinator is told of partitions beforehand (before KIP-890's second part): every cluster takes
/// that, whatever its transaction.version is.
struct Produce(ProduceRequest);

impl Call for Produce {
    type Answer = ProduceResponse;
    const API: ApiKey = ApiKey::Produce;
    const VERSIONS: (i16, i16) = (9, 11);
    const WRITES_BESIDE: bool = false;

    fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String> {
        self.0.write(out, version)
    }

    fn read(answer: &mut Guarded, version: i16) -> Result<Self::Answer, String> {
        ProduceRequest::read(answer, version)
    }
}

fn request(id: &TransactionalId, batches: &Batches, of: &[TopicPartition], deadline: Deadline) -> Produce {
    let mut topics: BTreeMap<&str, Vec<PartitionProduceData>> = BTreeMap::new();
    for at in of {
        let data = PartitionProduceData::default()
            .with_index(at.partition)
            .with_records(batches.get(at).map(|batch| batch.bytes.clone()));
        topics.entry(&at.topic).or_default().push(data);
    }
    let topic = |(name, data)| TopicProduceData::default().with_name(topic_name(name)).with_partition_data(data);
    let request = ProduceRequest::default().with_transactional_id(Some(id.clone())).with_acks(ALL_IN_SYNC);
    Produce(request.with_timeout_ms(deadline.milliseconds()).with_topic_data(topics.into_iter().map(topic).collect()))
}

fn read(answer: &ProduceResponse) -> Steps {
    let mut steps = Steps::new();
    for topic in &answer.responses {
        for read in &topic.partition_responses {
            let to_blame = read.record_errors.first();
            let said = to_blame.and_then(|record| record.batch_index_error_message.as_deref());
            let refusal = Refusal::from_code(read.error_code, said.or(read.error_message.as_deref()));
            let record = to_blame.and_then(|record| usize::try_from(record.batch_index).ok()).unwrap_or(0);
            let step = refusal.map_or(Step::Done(Ok(read.base_offset)), |refusal| weigh(refusal, record));
            steps.push((TopicPartition::new(topic.name.as_str(), read.index), step));
        }
    }
    steps
}

fn weigh(refusal: Refusal, record: usize) -> Step<Outcome> {
    let passes = refusal.is_passing_at_leader();
    let rejected = Err(Rejected { refusal, record });
    if passes { Step::Again(rejected) } else { Step::Done(rejected) }
}
