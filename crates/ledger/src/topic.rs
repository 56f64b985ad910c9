//! The topic that holds the ledger: made, found, checked and read.

mod creation;

use super::codec;
use super::error::LedgerError;
use redrive_kafka::admin::{Admin, Configs, OffsetSpec, Topic, TopicLookup};
use redrive_kafka::config;
use redrive_kafka::reader::{Order, Reader};
use redrive_kafka::settings::Settings;
use redrive_kafka::{Isolation, Span, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The largest entry: a frozen selection of tens of millions of scattered dead letters fits.
pub const MAX_ENTRY_BYTES: usize = 8 << 20;
const LEADERS_WITHIN: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// An open transaction of an owner that went silent is aborted after its time-out, at the latest on the coordinator's next
/// round (every 10 s by default). Until then committed entries behind it are not to be read.
const TRANSACTIONS_WITHIN: Duration = Duration::from_secs(45);

/// What to make the topic like, if it is not there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerSpec {
    pub topic: String,
    pub partitions: i32,
    /// None: the brokers' default.
    pub replication_factor: Option<i16>,
}

/// The topic as it was found. Its id is to be remembered: under another one it is another ledger.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ledger {
    pub topic: String,
    pub id: TopicId,
    partitions: i32,
    writable: bool,
}

/// What is left of all that was ever written to the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remains {
    All,
    /// Records were deleted, and not only replaced by later ones: compaction leaves the beginning of a log where it is.
    Part,
    /// Nothing was ever written, or what was is lost with its disk.
    Nothing,
}

impl Ledger {
    /// None if there is no such topic.
    pub async fn find(admin: &Admin, topic: &str) -> Result<Option<Self>, LedgerError> {
        Ok(look_up(admin, topic).await?.as_ref().map(Self::of))
    }

    /// Finds the topic, or makes it and waits until it can be written. Fails if it is not fit to be relied on: compacted, never
    /// led by a replica that lags behind, and with the replicas that were asked for.
    pub async fn ensure(admin: &Admin, spec: &LedgerSpec) -> Result<Self, LedgerError> {
        let topic = find_or_create(admin, spec).await?;
        check(admin, spec, &topic).await?;
        Ok(Self::of(&topic))
    }

    /// The same check of the topic as it was found; it is not made anew.
    pub async fn check_fit(&self, admin: &Admin, spec: &LedgerSpec) -> Result<(), LedgerError> {
        match look_up(admin, &self.topic).await? {
            Some(topic) if topic.id == self.id => check(admin, spec, &topic).await,
            _ => Err(LedgerError::KeepTopic { topic: self.topic.clone() }),
        }
    }

    fn of(topic: &Topic) -> Self {
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        Self { topic: topic.name.clone(), id: topic.id, partitions, writable: topic.operations.write }
    }

    /// Whether the principal may write to it.
    pub fn is_writable(&self) -> bool {
        self.writable
    }

    pub async fn remains(&self, admin: &Admin) -> Result<Remains, LedgerError> {
        let starts = self.offsets(admin, OffsetSpec::Earliest, Isolation::ReadUncommitted).await?;
        let ends = self.offsets(admin, OffsetSpec::Latest, Isolation::ReadUncommitted).await?;
        let is_beginning = |offset: &i64| *offset == 0;
        Ok(match (starts.values().all(is_beginning), ends.values().all(is_beginning)) {
            (false, _) => Remains::Part,
            (true, true) => Remains::Nothing,
            (true, false) => Remains::All,
        })
    }

    /// The one partition that takes all entries about a dead-letter topic, so that their order is that of their commits.
    pub fn partition_of(&self, dlq: TopicId) -> i32 {
        // Topic ids are random, so no hash is needed to spread them. The remainder is below an i32.
        i32::try_from(dlq.as_u128() % u128::from(self.partitions.max(1).unsigned_abs())).unwrap_or(0)
    }

    /// The dead-letter topic in whose history the replay of that uid began, whether the topic still exists or not.
    pub async fn find_start(
        &self,
        admin: &Admin,
        settings: &Settings,
        uid: &str,
    ) -> Result<Option<TopicId>, LedgerError> {
        let mut reader = self.open(settings, self.spans(admin).await?);
        let mut found = None;
        while let Some(batch) = reader.next_batch().await {
            let keys = batch?.into_iter().filter_map(|record| record.key);
            found = found.or(keys.filter_map(|key| codec::start_of(uid, &key)).next());
        }
        self.check_kept(admin).await?;
        Ok(found)
    }

    pub(super) fn open(&self, settings: &Settings, spans: Vec<Span>) -> Reader {
        let (isolation, order) = (Isolation::ReadCommitted, Order::ByTime);
        Reader::open_patiently(settings, &self.topic, spans, isolation, order, TRANSACTIONS_WITHIN)
    }

    /// What was committed behind `read_until`, up to the first open transaction of each partition.
    pub(super) async fn committed_since(
        &self,
        admin: &Admin,
        read_until: &BTreeMap<i32, i64>,
    ) -> Result<Vec<Span>, LedgerError> {
        let ends = self.offsets(admin, OffsetSpec::Latest, Isolation::ReadCommitted).await?;
        let has_more = |(partition, end): (&i32, &i64)| read_until.get(partition).is_none_or(|until| until < end);
        if !ends.iter().any(has_more) {
            return Ok(vec![]);
        }
        let starts = self.offsets(admin, OffsetSpec::Earliest, Isolation::ReadCommitted).await?;
        let span = |(partition, until): (i32, i64)| {
            let from = read_until.get(&partition).max(starts.get(&partition)).copied().unwrap_or(0);
            (from < until).then_some(Span { partition, from, until })
        };
        Ok(ends.into_iter().filter_map(span).collect())
    }

    /// All there is, in all partitions: their number may have been raised since an entry was written.
    pub(super) async fn spans(&self, admin: &Admin) -> Result<Vec<Span>, LedgerError> {
        // Tells who leads it now, too: one that led it before and was cut off may take an earlier place for the end.
        self.check_kept(admin).await?;
        // The answer for committed records would stop at the first open transaction.
        let isolation = Isolation::ReadUncommitted;
        let starts = match self.offsets(admin, OffsetSpec::Earliest, isolation).await {
            // Gone for good, rather than out of reach for now.
            Err(LedgerError::AskOffsets { at, refusal }) if refusal.is_unknown() => {
                self.check_kept(admin).await?;
                return Err(LedgerError::AskOffsets { at, refusal });
            }
            starts => starts?,
        };
        let ends = self.offsets(admin, OffsetSpec::Latest, isolation).await?;
        let span = |(partition, from): (&i32, &i64)| {
            ends.get(partition).map(|until| Span { partition: *partition, from: *from, until: *until })
        };
        Ok(starts.iter().filter_map(span).collect())
    }

    async fn offsets(
        &self,
        admin: &Admin,
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<BTreeMap<i32, i64>, LedgerError> {
        let all: BTreeSet<_> =
            (0..self.partitions).map(|partition| TopicPartition::new(&self.topic, partition)).collect();
        let answer = admin.offsets(&all, spec, isolation).await;
        let answer = answer.map_err(|source| LedgerError::AskBroker { topic: self.topic.clone(), source })?;
        let offset = |(at, offset): (TopicPartition, Result<i64, _>)| match offset {
            Ok(offset) => Ok((at.partition, offset)),
            Err(refusal) => Err(LedgerError::AskOffsets { at, refusal }),
        };
        answer.into_iter().map(offset).collect()
    }

    /// Fails if the topic is not the one it was: then what was read may be a part only.
    pub async fn check_kept(&self, admin: &Admin) -> Result<(), LedgerError> {
        match look_up(admin, &self.topic).await? {
            Some(topic) if topic.id == self.id => Ok(()),
            _ => Err(LedgerError::KeepTopic { topic: self.topic.clone() }),
        }
    }
}

async fn look_up(admin: &Admin, name: &str) -> Result<Option<Topic>, LedgerError> {
    let topic = name.to_owned();
    let found = admin.topics(&BTreeSet::from([topic.clone()])).await;
    let mut found = found.map_err(|source| LedgerError::FindTopic { topic: topic.clone(), source })?;
    match found.remove(name) {
        Some(TopicLookup::Found(topic)) => Ok(Some(topic)),
        Some(TopicLookup::NotAuthorized) => Err(LedgerError::AuthorizeTopic { topic }),
        Some(TopicLookup::Invalid) => Err(LedgerError::NameTopic { topic }),
        Some(TopicLookup::Missing) | None => Ok(None),
    }
}

/// Looks again after creating, and until every partition has a leader. A broker may still name a topic that is deleted, so one
/// that was there may be missing the next time.
async fn find_or_create(admin: &Admin, spec: &LedgerSpec) -> Result<Topic, LedgerError> {
    let since = Instant::now();
    let mut ticks = tokio::time::interval(LOOK_AGAIN);
    while since.elapsed() < LEADERS_WITHIN {
        ticks.tick().await;
        match look_up(admin, &spec.topic).await? {
            Some(topic) if is_led(&topic) => return Ok(topic),
            Some(_) => {}
            None => creation::create(admin, spec).await?,
        }
    }
    Err(LedgerError::AwaitLeaders { topic: spec.topic.clone(), waited: since.elapsed() })
}

fn is_led(topic: &Topic) -> bool {
    !topic.partitions.is_empty() && topic.partitions.iter().all(|partition| partition.leader.is_some())
}

async fn check(admin: &Admin, spec: &LedgerSpec, topic: &Topic) -> Result<(), LedgerError> {
    let failed = |reason: String| LedgerError::ReadConfig { topic: spec.topic.clone(), reason };
    let configs = admin.topic_configs(&BTreeSet::from([spec.topic.clone()])).await;
    let configs = configs.map_err(|error| failed(error.to_string()))?.remove(&spec.topic);
    let configs = configs.ok_or_else(|| failed("the broker did not answer for it".to_owned()))?;
    let configs = configs.map_err(|refusal| {
        let way_out = if refusal.is_not_authorized() { ". Grant DescribeConfigs on it" } else { "" };
        failed(format!("{refusal}{way_out}"))
    })?;
    unfit(spec, topic, &configs).map_or(Ok(()), Err)
}

fn unfit(spec: &LedgerSpec, topic: &Topic, configs: &Configs) -> Option<LedgerError> {
    let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0);
    let problem = config_problem(configs).or_else(|| replica_problem(spec, replicas))?;
    Some(LedgerError::TrustTopic { topic: spec.topic.clone(), problem })
}

fn config_problem(configs: &Configs) -> Option<String> {
    let needed = [
        (config::CLEANUP, "compact", "entries would be deleted with time"),
        (config::UNCLEAN_ELECTION, "false", "a replica that lags behind could become the leader"),
    ];
    needed.into_iter().find_map(|(name, value, otherwise)| {
        let found = configs.value(name).unwrap_or_default();
        (found != value).then(|| {
            format!("its {name} is \"{found}\" instead of \"{value}\", so {otherwise}. Set it with kafka-configs.sh")
        })
    })
}

fn replica_problem(spec: &LedgerSpec, replicas: usize) -> Option<String> {
    let asked = usize::try_from(spec.replication_factor?).unwrap_or(0);
    (replicas < asked).then(|| format!("a partition of it has {replicas} replicas instead of {asked}"))
}
