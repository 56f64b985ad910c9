//! Sends Fetch requests to partition leaders, or to the replicas that they prefer (KIP-392). Topics
//! are pinned by ID, so a recreated topic is never read in place of the original.

use super::ReadError;
use super::aborted::AbortedTransaction;
use super::tail::Tail;
use crate::admin::{Admin, BrokerError, OffsetSpec, Topic, TopicLookup};
use crate::connection::{Deadline, Route};
use crate::settings::Settings;
use crate::{Coordinates, Isolation, TopicId, TopicPartition};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchResponse};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::OnceCell;

const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

const OFFSET_OUT_OF_RANGE: i16 = 1;
/// The topic was recreated.
const INCONSISTENT_TOPIC_ID: i16 = 103;
/// The fetch session epoch that neither continues nor creates a session.
const SESSIONLESS: i32 = -1;
const ANY_LEADER_EPOCH: i32 = -1;
const CONFIRMATION_LIMITS: FetchLimits = FetchLimits {
    max_bytes: 1,
    wait: Duration::ZERO,
};

/// Fetches from a cluster's logs. Each topic name stays bound to the ID it had when this client
/// first looked it up.
pub(super) struct LogClient {
    settings: Settings,
    /// Taken at the first request, because many fetchers never make one.
    admin: OnceLock<Admin>,
    isolation: Isolation,
    cache: Mutex<TopicCache>,
    /// The readers of all partitions start at once, and wait for the first one's lookup.
    first_lookup: OnceCell<()>,
}

#[derive(Default)]
struct TopicCache {
    /// The ID that each topic had at its first lookup.
    ids: BTreeMap<String, TopicId>,
    /// The latest metadata of each topic, which is invalidated after a failed fetch.
    topics: BTreeMap<String, Arc<Topic>>,
    /// The replica that each partition's leader prefers, for as long as it returns records.
    read_replicas: BTreeMap<TopicPartition, i32>,
}

/// The limits of one Fetch request.
#[derive(Clone, Copy)]
pub(super) struct FetchLimits {
    /// A soft limit: a larger record batch is still returned.
    pub max_bytes: usize,
    /// How long the broker may wait for records to arrive.
    pub wait: Duration,
}

/// One partition's part of a Fetch response.
pub(super) struct LogData {
    /// Record batches, the last of which may be truncated.
    pub log: Bytes,
    /// The aborted transactions in `log`.
    pub aborted: Vec<AbortedTransaction>,
    /// The end of the readable log at the requested isolation level.
    pub end: i64,
}

/// Why a fetch returned nothing.
#[derive(Debug)]
pub(super) enum FetchError {
    /// A retry may succeed.
    Transient(String),
    /// A quota throttled the fetch. The connection delays the next request by the throttle time.
    Throttled,
    /// The topic or partition does not exist, or the broker's metadata is stale.
    Missing,
    /// The offset is below the log start or beyond the end.
    OutOfRange,
    Terminal(ReadError),
}

impl LogClient {
    pub(super) fn new(settings: &Settings, isolation: Isolation) -> Self {
        Self {
            settings: settings.clone(),
            admin: OnceLock::new(),
            isolation,
            cache: Mutex::default(),
            first_lookup: OnceCell::new(),
        }
    }

    /// Returns a client with new connection settings and the same pinned topic IDs.
    pub(super) fn with_settings(&self, settings: &Settings) -> Self {
        let mut client = Self::new(settings, self.isolation);
        client.cache.get_mut().ids = self.cache.lock().ids.clone();
        client
    }

    fn admin(&self) -> &Admin {
        let reuse = &self.settings.cluster_state.reuse;
        self.admin.get_or_init(|| reuse.take_client(&self.settings))
    }

    pub(super) async fn fetch(
        &self,
        at: &Coordinates,
        limits: FetchLimits,
    ) -> Result<LogData, FetchError> {
        let outcome = self.attempt(at, limits).await;
        if !matches!(outcome, Ok(_) | Err(FetchError::Throttled)) {
            self.cache.lock().topics.remove(&at.topic);
        }
        outcome
    }

    async fn attempt(&self, at: &Coordinates, limits: FetchLimits) -> Result<LogData, FetchError> {
        let topic = self.topic(at).await?;
        let partition = topic
            .partitions
            .iter()
            .find(|partition| partition.id == at.partition);
        let leader = partition.ok_or(FetchError::Missing)?.leader;
        let leader =
            leader.ok_or_else(|| FetchError::Transient("the partition has no leader".into()))?;
        let request = self.request(topic.id, at, limits, ANY_LEADER_EPOCH);
        let Some(tail) = self.settings.cluster_state.reuse.tail(topic.id, at) else {
            return self.attempt_at_leader(leader, &request, at).await;
        };

        if let Some(data) = Box::pin(self.read_cached(&tail, leader, topic.id, at, limits)).await {
            return Ok(data);
        }
        let data = self.attempt_at_leader(leader, &request, at).await?;
        tail.lock().add(&data.log, data.end);
        Ok(data)
    }

    /// Returns cached batches if a fetch at the end of the log confirms them. That fetch is usually
    /// empty, but fails if this user may not read the topic, if the topic was recreated, or if
    /// another leader may have truncated the log. The caller's own fetch then reports any error.
    async fn read_cached(
        &self,
        tail: &Mutex<Tail>,
        leader: i32,
        id: TopicId,
        at: &Coordinates,
        limits: FetchLimits,
    ) -> Option<LogData> {
        let hit = tail.lock().get(at.offset, limits.max_bytes)?;
        let end = Coordinates::new(&at.topic, at.partition, hit.end);
        let request = self.request(id, &end, CONFIRMATION_LIMITS, hit.leader_epoch);
        let partition = match self.fetch_from(leader, &request, &end).await {
            Ok(partition) => partition,
            Err(error) => {
                tracing::debug!(?at, ?error, "dropping unconfirmed records from the cache");
                tail.lock().remove_epoch(hit.leader_epoch);
                return None;
            }
        };

        let is_retained = (0..=at.offset).contains(&partition.log_start_offset);
        let newer = self.to_log_data(partition);
        tail.lock().add(&newer.log, newer.end);
        if !is_retained || newer.end < hit.until {
            return None;
        }
        Some(LogData {
            log: hit.log,
            aborted: Vec::new(),
            end: newer.end,
        })
    }

    /// Fetches from the leader, or from the replica that it prefers.
    async fn attempt_at_leader(
        &self,
        leader: i32,
        request: &FetchRequest,
        at: &Coordinates,
    ) -> Result<LogData, FetchError> {
        let known_replica = self
            .cache
            .lock()
            .read_replicas
            .remove(&at.topic_partition());
        let replica = match known_replica {
            Some(replica) => replica,
            None => match self.fetch_from(leader, request, at).await? {
                redirect if redirect.preferred_read_replica.0 >= 0 => {
                    redirect.preferred_read_replica.0
                }
                partition => return Ok(self.to_log_data(partition)),
            },
        };
        self.attempt_at_replica(replica, request, at).await
    }

    /// A follower may lag, so only the leader can tell that an offset or a topic does not exist.
    async fn attempt_at_replica(
        &self,
        replica: i32,
        request: &FetchRequest,
        at: &Coordinates,
    ) -> Result<LogData, FetchError> {
        let data = match self.fetch_from(replica, request, at).await {
            Err(FetchError::OutOfRange | FetchError::Missing) => {
                return Err(FetchError::Transient(format!(
                    "the preferred replica on broker {replica} lacks the offset"
                )));
            }
            partition => self.to_log_data(partition?),
        };
        if !data.log.is_empty() {
            self.cache
                .lock()
                .read_replicas
                .insert(at.topic_partition(), replica);
        }
        Ok(data)
    }

    async fn fetch_from(
        &self,
        broker: i32,
        request: &FetchRequest,
        at: &Coordinates,
    ) -> Result<PartitionData, FetchError> {
        let deadline = Deadline::patient(FETCH_TIMEOUT);
        let response = self
            .admin()
            .connection
            .attempt(Route::Broker(broker), request, deadline)
            .await;
        partition_of(
            response.map_err(|error| FetchError::Transient(error.to_string()))?,
            at,
        )
    }

    async fn topic(&self, at: &Coordinates) -> Result<Arc<Topic>, FetchError> {
        let mut first = None;
        self.first_lookup
            .get_or_init(|| async { first = Some(self.look_up(at).await) })
            .await;
        match first {
            Some(outcome) => outcome,
            None => self.look_up(at).await,
        }
    }

    async fn look_up(&self, at: &Coordinates) -> Result<Arc<Topic>, FetchError> {
        if let Some(topic) = self.cache.lock().topics.get(&at.topic) {
            return Ok(Arc::clone(topic));
        }
        let lookups = self
            .admin()
            .topics(&BTreeSet::from([at.topic.clone()]))
            .await;
        let topic = match lookups
            .map_err(|error| FetchError::Transient(error.to_string()))?
            .remove(&at.topic)
        {
            Some(TopicLookup::Found(topic)) => Arc::new(topic),
            Some(TopicLookup::NotAuthorized) => {
                return Err(FetchError::Terminal(ReadError::NotAuthorized {
                    at: at.clone(),
                }));
            }
            _ => return Err(FetchError::Missing),
        };
        let mut cache = self.cache.lock();
        if *cache.ids.entry(at.topic.clone()).or_insert(topic.id) != topic.id {
            return Err(FetchError::Terminal(ReadError::TopicGone {
                at: at.clone(),
            }));
        }
        cache.topics.insert(at.topic.clone(), Arc::clone(&topic));
        Ok(topic)
    }

    fn request(
        &self,
        id: TopicId,
        at: &Coordinates,
        limits: FetchLimits,
        leader_epoch: i32,
    ) -> FetchRequest {
        let max_bytes = i32::try_from(limits.max_bytes).unwrap_or(i32::MAX);
        let partition = FetchPartition::default()
            .with_partition(at.partition)
            .with_current_leader_epoch(leader_epoch)
            .with_fetch_offset(at.offset)
            .with_partition_max_bytes(max_bytes);
        FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(i32::try_from(limits.wait.as_millis()).unwrap_or(i32::MAX))
            .with_min_bytes(1)
            .with_max_bytes(max_bytes)
            .with_isolation_level(i8::from(self.isolation == Isolation::ReadCommitted))
            .with_session_epoch(SESSIONLESS)
            .with_topics(vec![
                FetchTopic::default()
                    .with_topic_id(id)
                    .with_partitions(vec![partition]),
            ])
    }

    fn to_log_data(&self, partition: PartitionData) -> LogData {
        let aborted = partition.aborted_transactions.unwrap_or_default();
        LogData {
            log: partition.records.unwrap_or_default(),
            aborted: aborted
                .iter()
                .map(|transaction| AbortedTransaction {
                    first_offset: transaction.first_offset,
                    producer_id: transaction.producer_id.0,
                })
                .collect(),
            end: match self.isolation {
                Isolation::ReadCommitted => partition.last_stable_offset,
                Isolation::ReadUncommitted => partition.high_watermark,
            },
        }
    }

    /// Returns a partition's start and end offsets, including uncommitted records. Waits until a
    /// new leader knows its end offset.
    pub(super) async fn log_bounds(&self, at: &Coordinates) -> Result<(i64, i64), ReadError> {
        let partition = BTreeSet::from([at.topic_partition()]);
        // Callers use this to confirm that offsets are missing, which a deposed leader could
        // confirm wrongly.
        self.admin()
            .connection
            .invalidate_leader(&at.topic_partition());
        let list_offsets = |spec| {
            self.admin()
                .offsets(&partition, spec, Isolation::ReadUncommitted)
        };
        let (start, end) = tokio::try_join!(
            list_offsets(OffsetSpec::Earliest),
            list_offsets(OffsetSpec::Latest)
        )
        .map_err(|source| ReadError::OffsetLookupFailed {
            at: at.clone(),
            source,
        })?;
        let offset =
            |offsets: BTreeMap<_, Result<i64, BrokerError>>| match offsets.into_values().next() {
                Some(Ok(offset)) => Ok(offset),
                Some(Err(broker_error)) => Err(read_error(broker_error, at)),
                None => Err(ReadError::TopicGone { at: at.clone() }),
            };
        Ok((offset(start)?, offset(end)?))
    }
}

impl Drop for LogClient {
    fn drop(&mut self) {
        if let Some(admin) = self.admin.get() {
            let reuse = &self.settings.cluster_state.reuse;
            reuse.return_client(&self.settings, admin);
        }
    }
}

fn partition_of(response: FetchResponse, at: &Coordinates) -> Result<PartitionData, FetchError> {
    if let Some(broker_error) = BrokerError::from_code(response.error_code, None) {
        return Err(fetch_error(broker_error, at));
    }
    let partition = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partitions)
        .next();
    let partition = partition.ok_or_else(|| match response.throttle_time_ms {
        1.. => FetchError::Throttled,
        _ => FetchError::Transient("the broker returned no data for the partition".into()),
    })?;
    BrokerError::from_code(partition.error_code, None).map_or(Ok(partition), |broker_error| {
        Err(fetch_error(broker_error, at))
    })
}

fn fetch_error(broker_error: BrokerError, at: &Coordinates) -> FetchError {
    match broker_error.code {
        OFFSET_OUT_OF_RANGE => FetchError::OutOfRange,
        INCONSISTENT_TOPIC_ID => FetchError::Missing,
        _ if broker_error.is_unknown() => FetchError::Missing,
        _ if broker_error.is_retriable() => FetchError::Transient(broker_error.to_string()),
        _ => FetchError::Terminal(read_error(broker_error, at)),
    }
}

fn read_error(broker_error: BrokerError, at: &Coordinates) -> ReadError {
    if broker_error.is_not_authorized() {
        ReadError::NotAuthorized { at: at.clone() }
    } else if broker_error.is_unknown() {
        ReadError::TopicGone { at: at.clone() }
    } else {
        ReadError::Rejected {
            at: at.clone(),
            broker_error,
        }
    }
}
