//! What there is to know about the topics that dead letters name and that messages go to.

use super::scope::ObserveError;
use crate::kafka::admin::{Admin, Configs, OffsetSpec, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::{Coordinates, Isolation, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

pub struct TopicFacts {
    pub lookup: TopicLookup,
    /// Absent where they can't be read.
    pub configs: Option<Configs>,
    pub extents: BTreeMap<i32, Extent>,
}

/// The part of a partition that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The first offset.
    pub start: i64,
    /// The one after the last.
    pub end: i64,
    /// The last stable offset: from here on transactions are open.
    pub stable: i64,
}

impl TopicFacts {
    pub fn found(&self) -> Option<&Topic> {
        self.lookup.found()
    }

    /// Whether it may not even be looked at: then one can't tell whether it is there.
    pub fn is_hidden(&self) -> bool {
        self.lookup == TopicLookup::NotAuthorized
    }

    /// Whether its records may be read.
    pub fn is_readable(&self) -> bool {
        self.found().is_some_and(|topic| topic.operations.read)
    }

    /// Whether its records are kept from the operator, rather than gone.
    pub fn is_closed(&self) -> bool {
        self.is_hidden() || self.found().is_some_and(|topic| !topic.operations.read)
    }

    /// A compacted topic refuses records without a key.
    pub fn is_compacted(&self) -> bool {
        self.value(config::CLEANUP).is_some_and(config::compacts)
    }

    pub fn takes_dead_letters(&self) -> bool {
        self.value(config::CONSENT) == Some("true")
    }

    /// The largest batch it takes, in bytes.
    pub fn most_bytes(&self) -> Option<u64> {
        self.number(config::MAX_MESSAGE).and_then(|bytes| u64::try_from(bytes).ok())
    }

    /// How long it keeps a record, in milliseconds; absent where that is for ever.
    pub fn retention(&self) -> Option<i64> {
        let deletes = self.value(config::CLEANUP).is_some_and(|policy| policy.contains("delete"));
        self.number(config::RETENTION).filter(|millis| deletes && *millis >= 0)
    }

    /// Whether an offset lies in the log, whatever is there.
    pub fn holds(&self, at: &Coordinates) -> bool {
        self.extents.get(&at.partition).is_some_and(|extent| (extent.start..extent.end).contains(&at.offset))
    }

    /// Whether an offset is past the end of its partition.
    pub fn ends_before(&self, at: &Coordinates) -> bool {
        self.extents.get(&at.partition).is_some_and(|extent| at.offset >= extent.end)
    }

    pub fn value(&self, name: &str) -> Option<&str> {
        self.configs.as_ref().and_then(|configs| configs.value(name))
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.configs.as_ref().and_then(|configs| configs.number(name))
    }
}

pub async fn look_up(admin: &Admin, names: &BTreeSet<String>) -> Result<BTreeMap<String, TopicFacts>, ObserveError> {
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (topics, mut configs) = tokio::try_join!(admin.topics(names), admin.topic_configs(names))?;
    let mut facts = BTreeMap::new();
    for (name, lookup) in topics {
        let extents = match &lookup {
            TopicLookup::Found(topic) => extents(admin, topic).await?,
            _ => BTreeMap::new(),
        };
        let configs = configs.remove(&name).and_then(Result::ok);
        facts.insert(name, TopicFacts { lookup, configs, extents });
    }
    Ok(facts)
}

pub async fn extents(admin: &Admin, topic: &Topic) -> Result<BTreeMap<i32, Extent>, ObserveError> {
    let partitions = topic.partitions.iter().map(|p| TopicPartition::new(&topic.name, p.id)).collect();
    let (starts, ends, stable) = tokio::try_join!(
        admin.offsets(&partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted),
        admin.offsets(&partitions, OffsetSpec::Latest, Isolation::ReadUncommitted),
        admin.offsets(&partitions, OffsetSpec::Latest, Isolation::ReadCommitted),
    )?;
    let of = |partition: &TopicPartition| {
        let offset = |of: &BTreeMap<_, Result<i64, _>>| match of.get(partition) {
            Some(Ok(offset)) => Ok(*offset),
            Some(Err(refusal)) => {
                Err(ObserveError::ReadOffsets { partition: partition.clone(), refusal: Clone::clone(refusal) })
            }
            None => Err(ObserveError::MissOffsets { partition: partition.clone() }),
        };
        let extent = Extent { start: offset(&starts)?, end: offset(&ends)?, stable: offset(&stable)? };
        Ok((partition.partition, extent))
    };
    partitions.iter().map(of).collect()
}
