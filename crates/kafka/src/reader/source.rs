//! Asks the leaders of partitions for what is in their logs. Knows topics by their ids: one that is made anew under its name is
//! another one, and is never read in the place of the first.

use super::ReadError;
use crate::admin::{Admin, OffsetSpec, Refusal, Topic, TopicLookup};
use crate::connection::{Deadline, Route};
use crate::settings::Settings;
use crate::{Coordinates, Isolation, TopicId};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long a broker may take for an answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

const OFFSET_OUT_OF_RANGE: i16 = 1;
/// For a topic that was made anew under its name.
const INCONSISTENT_TOPIC_ID: i16 = 103;
/// There is no session to go on with, nor one to begin.
const SESSIONLESS: i32 = -1;

/// The way to the logs of a cluster. What is read through one of them is of the same topics, whatever their names.
pub(super) struct Source {
    admin: Admin,
    isolation: Isolation,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The ids that the names had at first.
    ids: BTreeMap<String, TopicId>,
    /// As they were last looked up; forgotten after trouble.
    topics: BTreeMap<String, Arc<Topic>>,
}

/// Where and how much to fetch.
#[derive(Clone, Copy)]
pub(super) struct Want {
    /// Bytes. A batch that is larger comes all the same.
    pub most: usize,
    /// How long the broker may wait for records where there are none yet.
    pub wait: Duration,
}

/// What a leader has given of a log.
pub(super) struct Given {
    /// Batches, the last of which may be cut off.
    pub log: Bytes,
    /// First offset and producer of the transactions in it that were aborted.
    pub aborted: Vec<(i64, i64)>,
    /// Up to where there was something to be had, for the isolation asked for.
    pub end: i64,
}

/// Why nothing was given.
#[derive(Debug)]
pub(super) enum Trouble {
    /// It may be over at the next try.
    Passing(String),
    /// A quota holds it back. The next request waits for the throttle time by itself.
    Throttled,
    /// The topic or partition is not there, or not known yet.
    Missing,
    /// The offset is below the log start or beyond the end.
    OutOfRange,
    Lasting(ReadError),
}

impl Source {
    pub(super) fn new(settings: &Settings, isolation: Isolation) -> Self {
        Self { admin: Admin::connect(settings), isolation, known: Mutex::default() }
    }

    /// The same logs by another connection.
    pub(super) fn by(&self, settings: &Settings) -> Self {
        let ids = self.known().ids.clone();
        let known = Mutex::new(Known { ids, topics: BTreeMap::new() });
        Self { admin: Admin::connect(settings), isolation: self.isolation, known }
    }

    pub(super) async fn fetch(&self, at: &Coordinates, want: Want) -> Result<Given, Trouble> {
        let outcome = self.attempt(at, want).await;
        if !matches!(outcome, Ok(_) | Err(Trouble::Throttled)) {
            self.known().topics.remove(&at.topic);
        }
        outcome
    }

    async fn attempt(&self, at: &Coordinates, want: Want) -> Result<Given, Trouble> {
        let topic = self.topic(at).await?;
        let partition = topic.partitions.iter().find(|partition| partition.id == at.partition);
        let leader = partition.ok_or(Trouble::Missing)?.leader;
        let leader = leader.ok_or_else(|| Trouble::Passing("the partition has no leader".into()))?;
        let (request, deadline) = (self.request(topic.id, at, want), Deadline::within(ANSWER_WITHIN));
        let answer = self.admin.connection.attempt(Route::Broker(leader), &request, deadline).await;
        let given = partition_of(answer.map_err(|error| Trouble::Passing(error.to_string()))?, at)?;
        Ok(self.given(given))
    }

    async fn topic(&self, at: &Coordinates) -> Result<Arc<Topic>, Trouble> {
        if let Some(topic) = self.known().topics.get(&at.topic) {
            return Ok(Arc::clone(topic));
        }
        let found = self.admin.topics(&BTreeSet::from([at.topic.clone()])).await;
        let topic = match found.map_err(|error| Trouble::Passing(error.to_string()))?.remove(&at.topic) {
            Some(TopicLookup::Found(topic)) => Arc::new(topic),
            Some(TopicLookup::NotAuthorized) => return Err(Trouble::Lasting(ReadError::Authorize { at: at.clone() })),
            _ => return Err(Trouble::Missing),
        };
        let mut known = self.known();
        if *known.ids.entry(at.topic.clone()).or_insert(topic.id) != topic.id {
            return Err(Trouble::Lasting(ReadError::FindTopic { at: at.clone() }));
        }
        known.topics.insert(at.topic.clone(), Arc::clone(&topic));
        Ok(topic)
    }

    fn request(&self, id: TopicId, at: &Coordinates, want: Want) -> FetchRequest {
        let most = i32::try_from(want.most).unwrap_or(i32::MAX);
        let partition = FetchPartition::default()
            .with_partition(at.partition)
            .with_fetch_offset(at.offset)
            .with_partition_max_bytes(most);
        FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(i32::try_from(want.wait.as_millis()).unwrap_or(i32::MAX))
            .with_min_bytes(1)
            .with_max_bytes(most)
            .with_isolation_level(i8::from(self.isolation == Isolation::ReadCommitted))
            .with_session_epoch(SESSIONLESS)
            .with_topics(vec![FetchTopic::default().with_topic_id(id).with_partitions(vec![partition])])
    }

    fn given(&self, of: PartitionData) -> Given {
        let aborted = of.aborted_transactions.unwrap_or_default();
        Given {
            log: of.records.unwrap_or_default(),
            aborted: aborted.iter().map(|one| (one.first_offset, one.producer_id.0)).collect(),
            end: match self.isolation {
                Isolation::ReadCommitted => of.last_stable_offset,
                Isolation::ReadUncommitted => of.high_watermark,
            },
        }
    }

    /// First offset and end of a partition, uncommitted records included. Waits for a new leader to know its end.
    pub(super) async fn ends(&self, at: &Coordinates) -> Result<(i64, i64), ReadError> {
        let partition = BTreeSet::from([at.topic_partition()]);
        // It is asked where something seems to be missing: an old leader that was cut off would confirm that.
        partition.iter().for_each(|at| self.admin.connection.forget_leader(at));
        let asked = |spec| self.admin.offsets(&partition, spec, Isolation::ReadUncommitted);
        let (start, end) = tokio::try_join!(asked(OffsetSpec::Earliest), asked(OffsetSpec::Latest))
            .map_err(|source| ReadError::AskOffsets { at: at.clone(), source })?;
        let offset = |of: BTreeMap<_, Result<i64, Refusal>>| match of.into_values().next() {
            Some(Ok(offset)) => Ok(offset),
            Some(Err(refusal)) => Err(refused(refusal, at)),
            None => Err(ReadError::FindTopic { at: at.clone() }),
        };
        Ok((offset(start)?, offset(end)?))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}

fn partition_of(answer: FetchResponse, at: &Coordinates) -> Result<PartitionData, Trouble> {
    if let Some(refusal) = Refusal::from_code(answer.error_code, None) {
        return Err(trouble(refusal, at));
    }
    let partition = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let partition = partition.ok_or_else(|| match answer.throttle_time_ms {
        1.. => Trouble::Throttled,
        _ => Trouble::Passing("the broker gives nothing for now".into()),
    })?;
    Refusal::from_code(partition.error_code, None).map_or(Ok(partition), |refusal| Err(trouble(refusal, at)))
}

fn trouble(refusal: Refusal, at: &Coordinates) -> Trouble {
    match refusal.code {
        OFFSET_OUT_OF_RANGE => Trouble::OutOfRange,
        INCONSISTENT_TOPIC_ID => Trouble::Missing,
        _ if refusal.is_unknown() => Trouble::Missing,
        _ if refusal.is_passing() => Trouble::Passing(refusal.to_string()),
        _ => Trouble::Lasting(refused(refusal, at)),
    }
}

fn refused(refusal: Refusal, at: &Coordinates) -> ReadError {
    match refusal {
        refusal if refusal.is_not_authorized() => ReadError::Authorize { at: at.clone() },
        refusal if refusal.is_unknown() => ReadError::FindTopic { at: at.clone() },
        refusal => ReadError::ReadPartition { at: at.clone(), refusal },
    }
}
