//! Finds, creates and checks the ledger topic.

mod creation;

pub use self::creation::LedgerProblem;
use super::entry::Claim;
use super::error::LedgerError;
use redrive_kafka::admin::{Admin, Configs, OffsetSpec, Topic, TopicLookup};
use redrive_kafka::config;
use redrive_kafka::{Isolation, Span, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// This is enough for a selection of tens of millions of scattered dead letters.
pub const MAX_ENTRY_BYTES: usize = 8 << 20;
pub const DEFAULT_TRANSACTIONAL_ID_PREFIX: &str = "redrive.";
/// Ends the message about an unsafe config.
pub const CONFIG_REMEDY: &str =
    "Change that config of the topic, in the tool that manages it if there is one";
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub const DEFAULT_TOPIC: &str = "redrive.ledger";

/// The settings for creating the ledger topic if it doesn't exist, and for writing to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerSpec {
    pub topic: String,
    pub partitions: i32,
    /// `None` uses the brokers' default, raised by [`redrive_kafka::admin::more_replicas`].
    pub replication_factor: Option<i16>,
    pub transactional_id_prefix: String,
}

impl LedgerSpec {
    /// Returns the spec of a reader that has no ledger. [`Ledger::find`] finds none for it.
    pub fn none() -> Self {
        Self::new(String::new(), 1, None)
    }

    /// Returns a spec with the default prefix.
    pub fn new(topic: String, partitions: i32, replication_factor: Option<i16>) -> Self {
        Self {
            topic,
            partitions,
            replication_factor,
            transactional_id_prefix: DEFAULT_TRANSACTIONAL_ID_PREFIX.into(),
        }
    }

    /// All replays of a dead-letter topic share this ID, so that each fences the ones before it.
    pub fn transactional_id(&self, dlq: TopicId) -> String {
        format!("{}{}.{dlq}", self.transactional_id_prefix, self.topic)
    }

    /// Packing has its own ID, so that it neither fences a replay nor waits for one.
    pub fn packing_transactional_id(&self, dlq: TopicId) -> String {
        format!("{}.pack", self.transactional_id(dlq))
    }

    /// A producer with another ID would not fence the one that made the claim.
    pub fn prefix_conflict(&self, claim: &Claim) -> Option<String> {
        let recorded = claim
            .transactional_id_prefix
            .as_deref()
            .unwrap_or(DEFAULT_TRANSACTIONAL_ID_PREFIX);
        (recorded != self.transactional_id_prefix).then(|| {
            format!(
                "earlier replays of this queue used the transactional ID prefix {recorded:?}, and \
                 one with {:?} would not fence them. Set the operator's --transactional-id-prefix \
                 back",
                self.transactional_id_prefix
            )
        })
    }
}

/// An existing ledger topic. Callers remember its ID, because a recreated topic is a different
/// ledger.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ledger {
    pub topic: String,
    pub id: TopicId,
    partitions: i32,
    writable: bool,
}

/// How much of what was written to the ledger is still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completeness {
    Complete,
    /// Records were deleted. Compaction can't be the cause, because it doesn't move the log start
    /// offset.
    Truncated,
    /// Nothing was ever written, or it was lost with a disk.
    Empty,
}

impl Ledger {
    /// Returns `None` if the topic doesn't exist.
    pub async fn find(admin: &Admin, topic: &str) -> Result<Option<Self>, LedgerError> {
        if topic.is_empty() {
            return Ok(None);
        }
        Ok(look_up(admin, topic).await?.as_ref().map(Self::from_topic))
    }

    /// Finds the topic, or creates it and waits for its leaders. Fails unless the topic is
    /// compacted, has unclean leader election turned off, and has the required replicas.
    pub async fn ensure(admin: &Admin, spec: &LedgerSpec) -> Result<Self, LedgerError> {
        let topic = find_or_create(admin, spec).await?;
        check(admin, spec, &topic).await?;
        Ok(Self::from_topic(&topic))
    }

    /// Checks the topic's settings as [`Self::ensure`] does, but never creates it.
    pub async fn check_settings(
        &self,
        admin: &Admin,
        spec: &LedgerSpec,
    ) -> Result<(), LedgerError> {
        match look_up(admin, &self.topic).await? {
            Some(topic) if topic.id == self.id => check(admin, spec, &topic).await,
            _ => Err(LedgerError::Recreated {
                topic: self.topic.clone(),
            }),
        }
    }

    fn from_topic(topic: &Topic) -> Self {
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        Self {
            topic: topic.name.clone(),
            id: topic.id,
            partitions,
            writable: topic.operations.write,
        }
    }

    /// Returns whether the principal may write to the topic.
    pub fn is_writable(&self) -> bool {
        self.writable
    }

    pub async fn completeness(&self, admin: &Admin) -> Result<Completeness, LedgerError> {
        let starts = self
            .offsets(admin, OffsetSpec::Earliest, Isolation::ReadUncommitted)
            .await?;
        let ends = self
            .offsets(admin, OffsetSpec::Latest, Isolation::ReadUncommitted)
            .await?;
        if starts.values().any(|offset| *offset != 0) {
            return Ok(Completeness::Truncated);
        }
        if ends.values().all(|offset| *offset == 0) {
            return Ok(Completeness::Empty);
        }
        Ok(Completeness::Complete)
    }

    /// All entries about one dead-letter topic go to one partition, so that they are read in commit
    /// order.
    pub fn partition_of(&self, dlq: TopicId) -> i32 {
        // Topic IDs are random, so they need no hashing. The remainder always fits an i32.
        i32::try_from(dlq.as_u128() % u128::from(self.partitions.max(1).unsigned_abs()))
            .unwrap_or(0)
    }

    /// Returns the offset of each partition's first open transaction, or else its end.
    pub(super) async fn stable_ends(
        &self,
        admin: &Admin,
    ) -> Result<BTreeMap<i32, i64>, LedgerError> {
        self.offsets(admin, OffsetSpec::Latest, Isolation::ReadCommitted)
            .await
    }

    /// Returns the full range of every partition, because the partition count may have grown since
    /// an entry was written.
    pub(super) async fn spans(&self, admin: &Admin) -> Result<Vec<Span>, LedgerError> {
        // This also refreshes the leaders. A former leader that is partitioned off could report a
        // stale end offset.
        self.check_not_recreated(admin).await?;
        // With `ReadCommitted`, the end would be the first open transaction.
        let isolation = Isolation::ReadUncommitted;
        let starts = match self.offsets(admin, OffsetSpec::Earliest, isolation).await {
            // Distinguish a deleted topic from one that is temporarily unavailable.
            Err(LedgerError::OffsetsRejected { at, broker_error }) if broker_error.is_unknown() => {
                self.check_not_recreated(admin).await?;
                return Err(LedgerError::OffsetsRejected { at, broker_error });
            }
            starts => starts?,
        };
        let ends = self.offsets(admin, OffsetSpec::Latest, isolation).await?;
        let span = |(partition, from): (&i32, &i64)| {
            ends.get(partition).map(|until| Span {
                partition: *partition,
                from: *from,
                until: *until,
            })
        };
        Ok(starts.iter().filter_map(span).collect())
    }

    async fn offsets(
        &self,
        admin: &Admin,
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<BTreeMap<i32, i64>, LedgerError> {
        let partitions: BTreeSet<_> = (0..self.partitions)
            .map(|partition| TopicPartition::new(&self.topic, partition))
            .collect();
        let response = admin.offsets(&partitions, spec, isolation).await;
        let response = response.map_err(|source| LedgerError::ListOffsetsFailed {
            topic: self.topic.clone(),
            source,
        })?;
        let offset = |(at, offset): (TopicPartition, Result<i64, _>)| match offset {
            Ok(offset) => Ok((at.partition, offset)),
            Err(broker_error) => Err(LedgerError::OffsetsRejected { at, broker_error }),
        };
        response.into_iter().map(offset).collect()
    }

    /// Fails if the topic was deleted or recreated, in which case a read may have been incomplete.
    pub async fn check_not_recreated(&self, admin: &Admin) -> Result<(), LedgerError> {
        match look_up(admin, &self.topic).await? {
            Some(topic) if topic.id == self.id => Ok(()),
            _ => Err(LedgerError::Recreated {
                topic: self.topic.clone(),
            }),
        }
    }
}

async fn look_up(admin: &Admin, name: &str) -> Result<Option<Topic>, LedgerError> {
    let topic = name.to_owned();
    let lookups = admin.topics(&BTreeSet::from([topic.clone()])).await;
    let mut lookups = lookups.map_err(|source| LedgerError::LookupFailed {
        topic: topic.clone(),
        source,
    })?;
    match lookups.remove(name) {
        Some(TopicLookup::Found(topic)) => Ok(Some(topic)),
        Some(TopicLookup::NotAuthorized) => Err(LedgerError::NotAuthorized { topic }),
        Some(TopicLookup::Invalid) => Err(LedgerError::InvalidName { topic }),
        Some(TopicLookup::Missing) | None => Ok(None),
    }
}

/// Polls until every partition has a leader. A broker may still list a deleted topic, so a topic
/// that was found may be missing on the next poll.
async fn find_or_create(admin: &Admin, spec: &LedgerSpec) -> Result<Topic, LedgerError> {
    let started = Instant::now();
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    while started.elapsed() < LEADER_TIMEOUT {
        ticks.tick().await;
        match look_up(admin, &spec.topic).await? {
            Some(topic) if has_leaders(&topic) => return Ok(topic),
            Some(_) => {}
            None => creation::create(admin, spec).await?,
        }
    }
    Err(LedgerError::NoLeader {
        topic: spec.topic.clone(),
        waited: started.elapsed(),
    })
}

fn has_leaders(topic: &Topic) -> bool {
    !topic.partitions.is_empty()
        && topic
            .partitions
            .iter()
            .all(|partition| partition.leader.is_some())
}

async fn check(admin: &Admin, spec: &LedgerSpec, topic: &Topic) -> Result<(), LedgerError> {
    let failed = |reason: String| LedgerError::DescribeConfigsFailed {
        topic: spec.topic.clone(),
        reason,
    };
    let configs = admin
        .topic_configs(&BTreeSet::from([spec.topic.clone()]))
        .await;
    let configs = configs
        .map_err(|error| failed(error.to_string()))?
        .remove(&spec.topic);
    let configs = configs.ok_or_else(|| failed("the broker's response omitted it".to_owned()))?;
    let configs = configs.map_err(|broker_error| {
        let hint = if broker_error.is_not_authorized() {
            ". Grant DescribeConfigs on it"
        } else {
            ""
        };
        failed(format!("{broker_error}{hint}"))
    })?;
    match unsafe_settings(spec, topic, &configs) {
        Some(error) => Err(error),
        None => Ok(()),
    }
}

fn unsafe_settings(spec: &LedgerSpec, topic: &Topic, configs: &Configs) -> Option<LedgerError> {
    let replicas = topic.replicas().unwrap_or(0);
    let problem = config_problem(configs).or_else(|| replica_problem(spec, replicas))?;
    Some(LedgerError::UnsafeSettings {
        topic: spec.topic.clone(),
        problem,
    })
}

fn config_problem(configs: &Configs) -> Option<String> {
    let required = [
        (config::CLEANUP, "compact", "retention would delete entries"),
        (
            config::UNCLEAN_ELECTION,
            "false",
            "an out-of-sync replica could become the leader",
        ),
    ];
    required.into_iter().find_map(|(name, value, risk)| {
        // Some services have no unclean elections, and do not report the config. A preview warns of
        // that.
        let actual = match configs.value(name) {
            Some(actual) => actual,
            None if name == config::CLEANUP => "",
            None => return None,
        };
        (actual != value).then(|| {
            format!("its {name} is \"{actual}\" instead of \"{value}\", so {risk}. {CONFIG_REMEDY}")
        })
    })
}

fn replica_problem(spec: &LedgerSpec, replicas: usize) -> Option<String> {
    let required = usize::try_from(spec.replication_factor?).unwrap_or(0);
    (replicas < required)
        .then(|| format!("one of its partitions has {replicas} replicas instead of {required}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use redrive_kafka::admin::ConfigChange;

    #[test]
    fn only_the_election_setting_may_be_unreported() {
        let configs = |values: &[(&str, &str)]| {
            let changes: Vec<_> = values
                .iter()
                .map(|(name, value)| ConfigChange::set(*name, *value))
                .collect();
            Configs::default().with_changes(&changes)
        };
        assert_eq!(
            config_problem(&configs(&[(config::CLEANUP, "compact")])),
            None
        );
        assert!(
            config_problem(&configs(&[
                (config::CLEANUP, "compact"),
                (config::UNCLEAN_ELECTION, "true")
            ]))
            .is_some()
        );
        assert!(config_problem(&configs(&[(config::UNCLEAN_ELECTION, "false")])).is_some());
    }
}
