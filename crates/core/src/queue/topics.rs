//! Looks up the metadata, configs and offsets of source, target and dead-letter topics.

use crate::error::ScanError;
use crate::kafka::LogRange;
use crate::kafka::admin::{Admin, ConfigNames, Configs, OffsetSpec, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::{Coordinates, Isolation, Span, TopicPartition};
use crate::payload::prepare::TargetLimits;
use crate::queue::scope::Scope;
use std::collections::{BTreeMap, BTreeSet};

pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";

#[derive(Clone)]
pub struct TopicInfo {
    pub lookup: TopicLookup,
    /// `None` if the configs cannot be read.
    pub configs: Option<Configs>,
    pub log_ranges: BTreeMap<i32, LogRange>,
}

impl TopicInfo {
    pub fn found(&self) -> Option<&Topic> {
        self.lookup.found()
    }

    /// Whether Describe is denied, in which case it is unknown whether the topic exists.
    pub fn is_describe_denied(&self) -> bool {
        self.lookup == TopicLookup::NotAuthorized
    }

    /// Whether the topic exists and Read is allowed.
    pub fn is_readable(&self) -> bool {
        self.found().is_some_and(|topic| topic.operations.read)
    }

    /// Whether ACLs deny access to the records, as opposed to the topic being gone.
    pub fn is_read_denied(&self) -> bool {
        self.is_describe_denied() || self.found().is_some_and(|topic| !topic.operations.read)
    }

    pub fn is_compacted(&self) -> bool {
        self.value(config::CLEANUP).is_some_and(config::compacts)
    }

    pub fn is_dlq_enabled(&self) -> bool {
        self.value(config::DLQ_ENABLED) == Some("true")
    }

    /// The topic's `max.message.bytes`.
    pub fn max_message_bytes(&self) -> Option<u64> {
        self.number(config::MAX_MESSAGE)
            .and_then(|bytes| u64::try_from(bytes).ok())
    }

    /// The limits for records sent to this topic. A preview assumes no size limit if the topic
    /// reports none.
    pub fn target_limits(&self) -> Option<TargetLimits> {
        self.configs
            .as_ref()
            .map(|configs| TargetLimits::new(configs, usize::MAX))
    }

    /// The retention time in milliseconds, or `None` if it is unlimited.
    pub fn retention(&self) -> Option<i64> {
        let deletes = self
            .value(config::CLEANUP)
            .is_some_and(|policy| policy.contains("delete"));
        self.number(config::RETENTION)
            .filter(|millis| deletes && *millis >= 0)
    }

    /// Whether the offset is within the log, even if no record has it.
    pub fn contains(&self, at: &Coordinates) -> bool {
        self.log_ranges
            .get(&at.partition)
            .is_some_and(|range| (range.start..range.end).contains(&at.offset))
    }

    /// Whether an offset is past the end of its partition.
    pub fn ends_before(&self, at: &Coordinates) -> bool {
        self.log_ranges
            .get(&at.partition)
            .is_some_and(|range| at.offset >= range.end)
    }

    pub fn value(&self, name: &str) -> Option<&str> {
        self.configs
            .as_ref()
            .and_then(|configs| configs.value(name))
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.configs
            .as_ref()
            .and_then(|configs| configs.number(name))
    }
}

pub async fn look_up(
    admin: &Admin,
    names: &BTreeSet<String>,
) -> Result<BTreeMap<String, TopicInfo>, ScanError> {
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (topics, mut configs) = tokio::try_join!(admin.topics(names), admin.topic_configs(names))?;
    let mut infos = BTreeMap::new();
    for (name, lookup) in topics {
        let ranges = match &lookup {
            TopicLookup::Found(topic) => log_ranges(admin, topic).await?,
            _ => BTreeMap::new(),
        };
        let configs = configs.remove(&name).and_then(Result::ok);
        infos.insert(
            name,
            TopicInfo {
                lookup,
                configs,
                log_ranges: ranges,
            },
        );
    }
    Ok(infos)
}

pub async fn log_ranges(
    admin: &Admin,
    topic: &Topic,
) -> Result<BTreeMap<i32, LogRange>, ScanError> {
    let partitions = topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
        .collect();
    let (starts, ends, stable) = tokio::try_join!(
        admin.offsets(
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted
        ),
        admin.offsets(&partitions, OffsetSpec::Latest, Isolation::ReadUncommitted),
        admin.offsets(&partitions, OffsetSpec::Latest, Isolation::ReadCommitted),
    )?;
    let mut ranges = BTreeMap::new();
    for partition in &partitions {
        let offset = |offsets: &BTreeMap<_, Result<i64, _>>| match offsets.get(partition) {
            Some(Ok(offset)) => Ok(*offset),
            Some(Err(error)) => Err(ScanError::ReadOffsets {
                partition: partition.clone(),
                error: Clone::clone(error),
            }),
            None => Err(ScanError::MissingOffsets {
                partition: partition.clone(),
            }),
        };
        let range = LogRange {
            start: offset(&starts)?,
            end: offset(&ends)?,
            stable: offset(&stable)?,
        };
        ranges.insert(partition.partition, range);
    }
    Ok(ranges)
}

/// The offsets of the dead-letter topic that can be read now. An open transaction hides everything
/// after its first record.
pub async fn dead_letter_log(
    scope: &Scope<'_>,
    topic: &Topic,
) -> Result<BTreeMap<i32, LogRange>, ScanError> {
    Ok(readable(
        log_ranges(scope.admin, topic).await?,
        scope.format.isolation(),
    ))
}

pub fn readable(mut log: BTreeMap<i32, LogRange>, isolation: Isolation) -> BTreeMap<i32, LogRange> {
    if isolation == Isolation::ReadCommitted {
        for range in log.values_mut() {
            range.end = range.stable.min(range.end).max(range.start);
        }
    }
    log
}

/// Whether the dead letters' timestamps are those of their original records, and so say nothing
/// about when they failed.
pub async fn has_original_timestamps(scope: &Scope<'_>) -> Result<bool, ScanError> {
    if !scope.format.keeps_timestamp(None) {
        return Ok(false);
    }
    let configs = scope
        .admin
        .topic_config(scope.dead_letter_topic, ConfigNames::only([TIMESTAMP_TYPE]))
        .await?;
    Ok(scope.format.keeps_timestamp(
        configs
            .as_ref()
            .ok()
            .and_then(|configs| configs.value(TIMESTAMP_TYPE)),
    ))
}

/// One span per partition that covers its whole log.
pub fn full_spans(ranges: &BTreeMap<i32, LogRange>) -> Vec<Span> {
    ranges
        .iter()
        .map(|(&partition, range)| Span {
            partition,
            from: range.start,
            until: range.end,
        })
        .collect()
}

pub async fn find_dead_letter_topic(scope: &Scope<'_>) -> Result<Topic, ScanError> {
    let name = scope.dead_letter_topic;
    match scope
        .admin
        .topics(&BTreeSet::from([name.to_string()]))
        .await?
        .remove(name)
    {
        Some(TopicLookup::Found(topic)) => Ok(topic),
        lookup => Err(ScanError::DeadLetterTopicNotFound {
            topic: name.into(),
            lookup,
        }),
    }
}
