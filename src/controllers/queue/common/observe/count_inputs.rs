//! What a queue's count of open messages depends on. Counting is expensive, so it is repeated only
//! when one of these changes.

use crate::api::{AutoReplaySelection, SourceStatus, Time};
use crate::kafka::admin::{Admin, AdminError, ConfigNames, Configs, OffsetSpec};
use crate::kafka::{Span, TopicId, TopicPartition, config};
use futures::future::try_join_all;
use redrive_core::format::Format;
use std::collections::{BTreeMap, BTreeSet};

const RETENTION_CONFIGS: [&str; 3] = [config::CLEANUP, config::RETENTION, config::RETENTION_BYTES];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct CountInputs {
    /// The offset range of each dead-letter partition.
    pub spans: Vec<Span>,
    pub ledger_id: Option<TopicId>,
    pub ledger_revision: i64,
    pub auto_replay: Option<AutoReplaySelection>,
    pub format: Format,
    pub retention: Retention,
    pub recorded_sources: Vec<SourceStatus>,
    pub source_ids: BTreeMap<String, TopicId>,
    /// The source topics that open messages depend on. `None` stands for one that is deleted or
    /// hidden.
    pub needed_sources: BTreeMap<String, Option<SourceLog>>,
    /// The backlogs of the group's other queues. A change there needs a new count, because their
    /// dead letters may stand for this queue's messages.
    pub other_queues: Vec<OtherQueueBacklog>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OtherQueueBacklog {
    pub messages: i64,
    pub newest_time: Option<Time>,
}

impl CountInputs {
    /// Whether there are the same dead letters, ledger entries and selection. Other changes rarely
    /// affect the numbers.
    pub fn has_same_records(&self, other: &Self) -> bool {
        self.spans == other.spans
            && self.ledger_id == other.ledger_id
            && self.ledger_revision == other.ledger_revision
            && self.auto_replay == other.auto_replay
            && self.format == other.format
    }

    /// Whether a count that was made from these inputs still holds. A source that is no longer
    /// needed makes no difference.
    pub fn covers(&self, current: &Self) -> bool {
        self.spans == current.spans
            && self.other_queues == current.other_queues
            && self.matches_ignoring_offsets(current)
            && current
                .needed_sources
                .iter()
                .all(|(name, log)| self.needed_sources.get(name) == Some(log))
    }

    /// Offsets move all the time on a busy queue. The other inputs change only when a user or a
    /// replay acts.
    pub fn matches_ignoring_offsets(&self, other: &Self) -> bool {
        self.ledger_id == other.ledger_id
            && self.ledger_revision == other.ledger_revision
            && self.auto_replay == other.auto_replay
            && self.format == other.format
            && self.retention == other.retention
            && self.recorded_sources == other.recorded_sources
            && self.source_ids == other.source_ids
    }

    pub fn needs_compacted_source(&self) -> bool {
        self.needed_sources
            .values()
            .flatten()
            .any(|log| log.is_compacted)
    }
}

/// The values of [`RETENTION_CONFIGS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention([Option<String>; 3]);

impl Retention {
    pub fn new(configs: Option<&Configs>) -> Self {
        Self(RETENTION_CONFIGS.map(|name| configs?.value(name).map(str::to_owned)))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceLog {
    pub id: TopicId,
    pub retention: Retention,
    pub is_compacted: bool,
    /// The log start of each partition, or `None` if it is unavailable.
    pub starts: Vec<Option<i64>>,
}

/// All requests are batched with those of other queues.
pub async fn read_sources(
    admin: &Admin,
    names: &BTreeSet<String>,
) -> Result<BTreeMap<String, Option<SourceLog>>, AdminError> {
    let logs = try_join_all(names.iter().map(|name| read_source(admin, name))).await?;
    Ok(names.iter().cloned().zip(logs).collect())
}

async fn read_source(admin: &Admin, name: &str) -> Result<Option<SourceLog>, AdminError> {
    let (lookup, configs) = tokio::try_join!(
        admin.topic(name),
        admin.topic_config(name, ConfigNames::only(RETENTION_CONFIGS))
    )?;
    let Some(topic) = lookup.found() else {
        return Ok(None);
    };
    let partitions = topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(name, partition.id))
        .collect();
    let starts = admin
        .batched_positions(partitions, OffsetSpec::Earliest)
        .await?;
    let configs = configs.as_ref().ok();
    Ok(Some(SourceLog {
        id: topic.id,
        retention: Retention::new(configs),
        is_compacted: configs
            .and_then(|configs| configs.value(config::CLEANUP))
            .is_some_and(config::compacts),
        starts: starts
            .into_values()
            .map(|start| start.ok().map(|start| start.offset))
            .collect(),
    }))
}
