//! Where each message goes, and what its target takes. Pure, but for asking Kafka what that is.

use super::moves::Ids;
use crate::api::Partitioning;
use crate::kafka::admin::{Admin, AdminError, Configs};
use crate::kafka::config;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::partitioner::KeyHash;
use crate::kafka::record::{BATCH_OVERHEAD, Codec, Compressed};
use crate::kafka::sender::Outgoing;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::scan::prepare::Provenance;
use crate::scan::selected::Letter;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("topic {topic} is not among the topics that were previewed")]
pub struct FindTargetError {
    topic: String,
}

/// Where messages go and what the topics were when the replay began.
#[derive(Clone, Debug)]
pub struct Route {
    pub provenance: Provenance,
    /// Another topic than each message's own, if one was asked for.
    pub target: Option<String>,
    pub partitioning: Partitioning,
    pub key_hash: KeyHash,
    /// Whether a record keeps the time of its original.
    pub keep_time: bool,
    /// Whether the dead letters' context headers are sent along.
    pub keep_error_headers: bool,
    /// Ids of all source and target topics, by name.
    pub ids: BTreeMap<String, TopicId>,
    /// The partitions of each of them.
    pub places: TargetPartitions,
    /// Dead letters of messages whose source topic was made anew since.
    pub replaced: PartitionSets,
}

impl Route {
    pub fn topic_ids(&self) -> Ids<'_> {
        Ids { topics: &self.ids, replaced: &self.replaced }
    }

    /// Whether another message is at the place of this one's.
    pub fn is_replaced(&self, letter: &Letter) -> bool {
        by_partition::contains(&self.replaced, letter.partition, letter.offset)
    }

    /// The one partition for a message of that key. Without a key it is the original's number, modulo the target's
    /// partitions: messages that shared a partition go on sharing one.
    pub fn choose(&self, letter: &Letter, key: Option<&[u8]>) -> Result<Arc<TopicPartition>, FindTargetError> {
        let places = self.target(letter)?;
        let (original, count) = (letter.source.partition, places.len() as i32);
        let partition = match key {
            _ if self.keeps_number(original, count) => original,
            Some(key) => self.key_hash.partition(key, count),
            None => original % count,
        };
        Ok(places[partition as usize].clone())
    }

    /// Every partition that the message may go to, as long as its key is not known.
    pub fn candidates(&self, letter: &Letter) -> Result<&[Arc<TopicPartition>], FindTargetError> {
        let places = self.target(letter)?;
        let original = letter.source.partition;
        let keeps_number = self.keeps_number(original, places.len() as i32);
        Ok(if keeps_number { &places[original as usize..][..1] } else { places })
    }

    fn keeps_number(&self, original: i32, partitions: i32) -> bool {
        self.partitioning == Partitioning::Source && original < partitions
    }

    fn target(&self, letter: &Letter) -> Result<&[Arc<TopicPartition>], FindTargetError> {
        let topic = self.target.as_ref().unwrap_or(&letter.source.topic);
        let places = self.places.of(topic);
        if places.is_empty() { Err(FindTargetError { topic: topic.clone() }) } else { Ok(places) }
    }

    /// Whether the source topic was there when the replay began, and has such a partition: a dead letter may name anything.
    pub fn knows_source(&self, source: &Coordinates) -> bool {
        self.ids.contains_key(&source.topic) && (source.partition as usize) < self.places.of(&source.topic).len()
    }
}

/// The partitions of topics, in the order of their numbers. Shared with every record that goes to one.
#[derive(Clone, Debug, Default)]
pub struct TargetPartitions(BTreeMap<String, Vec<Arc<TopicPartition>>>);

impl TargetPartitions {
    /// From the number of partitions of each topic.
    pub fn new(counts: BTreeMap<String, i32>) -> Self {
        let places = |(topic, count): (String, i32)| {
            let all = (0..count).map(|partition| Arc::new(TopicPartition::new(&topic, partition))).collect();
            (topic, all)
        };
        Self(counts.into_iter().map(places).collect())
    }

    /// None of a topic that is not known.
    pub fn of(&self, topic: &str) -> &[Arc<TopicPartition>] {
        self.0.get(topic).map(Vec::as_slice).unwrap_or_default()
    }
}

/// What target topics take, by name.
#[derive(Clone, Debug, Default)]
pub struct Limits(BTreeMap<String, Limit>);

#[derive(Clone, Copy, Debug)]
struct Limit {
    /// `max.message.bytes`: of a whole batch.
    batch_bytes: usize,
    /// A compacted topic refuses a record without a key.
    needs_key: bool,
    /// Not where brokers unpack what they get.
    takes_compressed: bool,
}

/// Why a target would refuse a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    #[error("it is {bytes} bytes large, and {topic} takes {limit} (max.message.bytes)")]
    TooLarge { topic: String, bytes: usize, limit: usize },
    #[error("it has no key, and {topic} is compacted")]
    Keyless { topic: String },
    #[error("it has to be compressed, which failed: {0}")]
    Compress(String),
}

/// As the brokers have it where a topic's own setting can't be read.
pub const BATCH_BYTES: usize = 1_048_588;

impl Limits {
    pub async fn ask(admin: &Admin, topics: &BTreeSet<String>) -> Result<Self, AdminError> {
        let configs = admin.topic_configs(topics).await?;
        let known = configs.into_iter().filter_map(|(topic, configs)| Some((topic, Limit::of(&configs.ok()?))));
        Ok(Self(known.collect()))
    }

    /// The largest batch that every target takes.
    pub fn smallest(&self) -> usize {
        self.0.values().map(|limit| limit.batch_bytes).min().unwrap_or(BATCH_BYTES)
    }

    /// The record as its target takes it: compressed, if it is too large otherwise. `was`: how its original was.
    pub fn fit(&self, mut record: Outgoing, was: Option<Codec>) -> Result<Outgoing, Unfit> {
        let is_tight = |limit: &&Limit| limit.takes_compressed && record.batch_bytes() > limit.batch_bytes;
        if let Some(limit) = self.0.get(&record.to.topic).filter(is_tight) {
            let room = limit.batch_bytes.saturating_sub(BATCH_OVERHEAD);
            let compressed = Compressed::of(record.key.as_deref(), record.value.as_deref(), &record.headers, was, room);
            record.compressed = Some(Box::new(compressed.map_err(|error| Unfit::Compress(error.to_string()))?));
        }
        self.check(&record).map(|()| record)
    }

    fn check(&self, record: &Outgoing) -> Result<(), Unfit> {
        let (topic, bytes) = (&record.to.topic, record.batch_bytes());
        let Some(limit) = self.0.get(topic) else { return Ok(()) };
        if bytes > limit.batch_bytes {
            Err(Unfit::TooLarge { topic: topic.clone(), bytes, limit: limit.batch_bytes })
        } else if limit.needs_key && record.key.is_none() {
            Err(Unfit::Keyless { topic: topic.clone() })
        } else {
            Ok(())
        }
    }
}

impl Limit {
    fn of(configs: &Configs) -> Self {
        let bytes = configs.number(config::MAX_MESSAGE).and_then(|bytes| usize::try_from(bytes).ok());
        let needs_key = configs.value(config::CLEANUP).is_some_and(|policy| policy.contains("compact"));
        Self {
            batch_bytes: bytes.unwrap_or(BATCH_BYTES),
            needs_key,
            takes_compressed: configs.value(config::COMPRESSION) != Some("uncompressed"),
        }
    }
}

#[cfg(test)]
pub mod samples {
    use super::*;

    /// Back to the sources, of which there is one with 6 partitions; there is another topic, too.
    pub fn route() -> Route {
        Route {
            provenance: Provenance { dead_letter_topic: "dlq".into(), replay: "r".into() },
            target: None,
            partitioning: Partitioning::Source,
            key_hash: KeyHash::Murmur2,
            keep_time: false,
            keep_error_headers: false,
            ids: BTreeMap::from([("orders".into(), TopicId::from_u128(1))]),
            places: TargetPartitions::new(BTreeMap::from([("orders".into(), 6), ("scratch".into(), 3)])),
            replaced: PartitionSets::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::dead_letter::Cause;

    fn letter(partition: i32) -> Letter {
        Letter {
            partition: 0,
            offset: 0,
            timestamp: 0,
            source: Coordinates::new("orders", partition, 7),
            cause: Cause::Rejected,
            deliveries: None,
            attempt: 1,
            has_copy: false,
            error_headers: Default::default(),
        }
    }

    fn route(partitioning: Partitioning, target: Option<&str>) -> Route {
        Route { partitioning, target: target.map(str::to_owned), ..samples::route() }
    }

    #[test]
    fn source_keeps_the_number_and_goes_by_key_where_there_is_no_such_partition() {
        let by_key = |key: &[u8], count| KeyHash::Murmur2.partition(key, count);
        let table = [
            (Partitioning::Source, None, 5, Some("k"), 5),
            (Partitioning::Source, None, 5, None, 5),
            (Partitioning::Source, Some("scratch"), 2, Some("k"), 2),
            (Partitioning::Source, Some("scratch"), 5, Some("k"), by_key(b"k", 3)),
            (Partitioning::Source, Some("scratch"), 5, Some(""), by_key(b"", 3)),
            (Partitioning::Source, Some("scratch"), 5, None, 2),
            (Partitioning::Key, None, 5, Some("k"), by_key(b"k", 6)),
            (Partitioning::Key, None, 5, None, 5),
            (Partitioning::Key, Some("scratch"), 2, Some("other"), by_key(b"other", 3)),
            (Partitioning::Key, Some("scratch"), 4, None, 1),
        ];
        for (partitioning, target, original, key, expected) in table {
            let route = route(partitioning, target);
            let chosen = route.choose(&letter(original), key.map(str::as_bytes)).expect("a known topic");
            assert_eq!(chosen.partition, expected, "{partitioning:?} {target:?} {original} {key:?}");
            let candidates = route.candidates(&letter(original)).expect("a known topic");
            assert!(candidates.contains(&chosen), "the intent covers it");
        }
    }

    #[test]
    fn what_was_not_previewed_is_no_target_and_no_source() {
        let mut letter = letter(0);
        letter.source.topic = "forged".into();
        assert!(route(Partitioning::Source, None).choose(&letter, None).is_err());
        let route = route(Partitioning::Source, None);
        assert!(route.knows_source(&Coordinates::new("orders", 5, 1)));
        assert!(!route.knows_source(&Coordinates::new("orders", 6, 1)) && !route.knows_source(&letter.source));
    }

    #[test]
    fn what_a_target_would_refuse_is_known_beforehand() {
        let limits = Limits(BTreeMap::from([(
            "small".into(),
            Limit { batch_bytes: 100, needs_key: true, takes_compressed: true },
        )]));
        let record = |topic: &str, key: Option<&str>, bytes| {
            Outgoing::new(
                Arc::new(TopicPartition::new(topic, 0)),
                key.map(|key| key.as_bytes().to_vec().into()),
                Some(vec![0; bytes].into()),
            )
        };
        assert_eq!(limits.check(&record("small", Some("k"), 10)), Ok(()));
        assert_eq!(limits.check(&record("small", None, 10)), Err(Unfit::Keyless { topic: "small".into() }));
        assert!(matches!(limits.check(&record("small", Some("k"), 60)), Err(Unfit::TooLarge { limit: 100, .. })));
        assert_eq!(limits.check(&record("unknown", None, 1 << 20)), Ok(()), "then the broker has the last word");
    }
}
