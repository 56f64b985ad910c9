//! Chooses the target partition of each message, and holds the limits of the target topics.

use super::moves::TopicIds;
use crate::api::Partitioning;
use crate::kafka::admin::{Admin, AdminError};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::partitioner::KeyHash;
use crate::kafka::record::Codec;
use crate::kafka::sender::OutgoingRecord;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use crate::message::selected::SelectedDeadLetter;
use crate::payload::prepare::{LimitViolation, Provenance, TargetLimits};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("topic {topic} is not among the topics that were previewed")]
pub struct UnknownTargetError {
    topic: String,
}

/// Where messages are sent, with the topics as they were when the replay started.
#[derive(Clone, Debug)]
pub struct Route {
    pub provenance: Provenance,
    /// Without this or `replay_topics`, each message goes back to its main source.
    pub target: Option<String>,
    /// The replay topic for each topic of a main source.
    pub replay_topics: BTreeMap<String, String>,
    pub partitioning: Partitioning,
    pub key_hash: KeyHash,
    /// Whether a replayed record keeps the timestamp of its original.
    pub keep_timestamp: bool,
    /// Whether the dead letters' context headers are forwarded.
    pub keep_error_headers: bool,
    /// Whether a copy that the application serialized again may stand in for a deleted original.
    pub allows_inexact_copies: bool,
    /// Whether no copy may stand in, because it would lack headers that no preview has checked.
    pub needs_headers: bool,
    /// The IDs of all source and target topics, by name.
    pub ids: BTreeMap<String, TopicId>,
    /// The partitions of those topics.
    pub partitions: TargetPartitions,
    /// The dead letters whose source topic has been recreated.
    pub replaced: PartitionSets,
}

impl Route {
    pub fn topic_ids(&self) -> TopicIds<'_> {
        TopicIds {
            topics: &self.ids,
            source_recreated: &self.replaced,
        }
    }

    /// Whether the dead letter's source coordinates no longer refer to its message.
    pub fn is_replaced(&self, dead_letter: &SelectedDeadLetter) -> bool {
        self.replaced
            .contains(dead_letter.partition, dead_letter.offset)
    }

    /// Chooses the target partition. A message without a key that cannot keep its partition number
    /// goes to that number modulo the partition count, so that messages that shared a partition
    /// still share one.
    pub fn choose(
        &self,
        dead_letter: &SelectedDeadLetter,
        key: Option<&[u8]>,
    ) -> Result<Arc<TopicPartition>, UnknownTargetError> {
        let partitions = self.target(dead_letter)?;
        let original = dead_letter.main_source().partition;
        let count = partitions.len() as i32;
        let partition = if self.keeps_partition(dead_letter, count) {
            original
        } else if let Some(key) = key {
            self.key_hash.partition(key, count)
        } else {
            original % count
        };
        Ok(partitions[partition as usize].clone())
    }

    fn keeps_partition(&self, dead_letter: &SelectedDeadLetter, partition_count: i32) -> bool {
        self.partitioning == Partitioning::Source
            && dead_letter.source.is_known()
            && dead_letter.main_source().partition < partition_count
    }

    /// Returns `None` if the preview had no target for the message.
    pub fn target_topic<'a>(&'a self, dead_letter: &'a SelectedDeadLetter) -> Option<&'a str> {
        let main_topic = dead_letter.main_topic();
        match &self.target {
            Some(target) => Some(target),
            None if self.replay_topics.is_empty() => {
                dead_letter.source.topic().and(Some(main_topic))
            }
            None => self.replay_topics.get(main_topic).map(String::as_str),
        }
    }

    fn target(
        &self,
        dead_letter: &SelectedDeadLetter,
    ) -> Result<&[Arc<TopicPartition>], UnknownTargetError> {
        let topic = self.target_topic(dead_letter);
        match topic.map(|topic| self.partitions.get(topic)) {
            Some(partitions @ [_, ..]) => Ok(partitions),
            _ => Err(UnknownTargetError {
                topic: topic.unwrap_or(dead_letter.main_topic()).into(),
            }),
        }
    }

    /// Whether the source partition existed when the replay started. A forged dead letter may name
    /// any partition.
    pub fn knows_source(&self, source: &Coordinates) -> bool {
        self.ids.contains_key(&source.topic)
            && (source.partition as usize) < self.partitions.get(&source.topic).len()
    }
}

/// The partitions of each topic, in order. Records share these values instead of allocating their
/// own.
#[derive(Clone, Debug, Default)]
pub struct TargetPartitions(BTreeMap<String, Vec<Arc<TopicPartition>>>);

impl TargetPartitions {
    /// `counts` holds the number of partitions of each topic.
    pub fn new(counts: BTreeMap<String, i32>) -> Self {
        let partitions = |(topic, count): (String, i32)| {
            let partitions = (0..count)
                .map(|partition| Arc::new(TopicPartition::new(&topic, partition)))
                .collect();
            (topic, partitions)
        };
        Self(counts.into_iter().map(partitions).collect())
    }

    /// Empty for an unknown topic.
    pub fn get(&self, topic: &str) -> &[Arc<TopicPartition>] {
        self.0.get(topic).map(Vec::as_slice).unwrap_or_default()
    }
}

/// The limits of the target topics, by name.
#[derive(Clone, Debug, Default)]
pub struct LimitsByTopic(BTreeMap<String, TargetLimits>);

/// Kafka's default `max.message.bytes`, used if a topic's own setting cannot be read.
pub const DEFAULT_MAX_MESSAGE_BYTES: usize = 1_048_588;

impl LimitsByTopic {
    pub async fn fetch(admin: &Admin, topics: &BTreeSet<String>) -> Result<Self, AdminError> {
        let mut limits = BTreeMap::new();
        for (topic, configs) in admin.topic_configs(topics).await? {
            if let Ok(configs) = configs {
                limits.insert(
                    topic,
                    TargetLimits::new(&configs, DEFAULT_MAX_MESSAGE_BYTES),
                );
            }
        }
        Ok(Self(limits))
    }

    /// The size of the largest record batch that every target accepts.
    pub fn smallest(&self) -> usize {
        self.0
            .values()
            .map(|limits| limits.max_batch_bytes)
            .min()
            .unwrap_or(DEFAULT_MAX_MESSAGE_BYTES)
    }

    /// Fits the record to its target's limits. If those are unknown, the broker decides.
    pub fn fit(
        &self,
        record: OutgoingRecord,
        original_codec: Option<Codec>,
    ) -> Result<OutgoingRecord, LimitViolation> {
        match self.0.get(&record.to.topic) {
            Some(limits) => limits.fit(record, original_codec),
            None => Ok(record),
        }
    }
}

#[cfg(test)]
pub mod samples {
    use super::*;

    /// A route back to the source topic `orders`, which has 6 partitions. A second topic,
    /// `scratch`, has 3.
    pub fn route() -> Route {
        Route {
            provenance: Provenance {
                dead_letter_topic: "dlq".into(),
                replay: "r".into(),
                group: "g".into(),
                format: Default::default(),
            },
            target: None,
            replay_topics: BTreeMap::new(),
            partitioning: Partitioning::Source,
            key_hash: KeyHash::Murmur2,
            keep_timestamp: false,
            keep_error_headers: false,
            allows_inexact_copies: false,
            needs_headers: false,
            ids: BTreeMap::from([("orders".into(), TopicId::from_u128(1))]),
            partitions: TargetPartitions::new(BTreeMap::from([
                ("orders".into(), 6),
                ("scratch".into(), 3),
            ])),
            replaced: PartitionSets::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::dead_letter::Source;

    fn dead_letter(partition: i32) -> SelectedDeadLetter {
        SelectedDeadLetter::new(
            0,
            0,
            Source::Known(Coordinates::new("orders", partition, 7)),
            TopicId::nil(),
        )
    }

    fn route(partitioning: Partitioning, target: Option<&str>) -> Route {
        Route {
            partitioning,
            target: target.map(str::to_owned),
            ..samples::route()
        }
    }

    #[test]
    fn keeps_source_partition_or_falls_back_to_key() {
        let by_key = |key: &[u8], count| KeyHash::Murmur2.partition(key, count);
        let table = [
            (Partitioning::Source, None, 5, Some("k"), 5),
            (Partitioning::Source, None, 5, None, 5),
            (Partitioning::Source, Some("scratch"), 2, Some("k"), 2),
            (
                Partitioning::Source,
                Some("scratch"),
                5,
                Some("k"),
                by_key(b"k", 3),
            ),
            (
                Partitioning::Source,
                Some("scratch"),
                5,
                Some(""),
                by_key(b"", 3),
            ),
            (Partitioning::Source, Some("scratch"), 5, None, 2),
            (Partitioning::Key, None, 5, Some("k"), by_key(b"k", 6)),
            (Partitioning::Key, None, 5, None, 5),
            (
                Partitioning::Key,
                Some("scratch"),
                2,
                Some("other"),
                by_key(b"other", 3),
            ),
            (Partitioning::Key, Some("scratch"), 4, None, 1),
        ];
        for (partitioning, target, original, key, expected) in table {
            let route = route(partitioning, target);
            let chosen = route
                .choose(&dead_letter(original), key.map(str::as_bytes))
                .expect("a known topic");
            assert_eq!(
                chosen.partition, expected,
                "{partitioning:?} {target:?} {original} {key:?}"
            );
        }
    }

    #[test]
    fn unpreviewed_topic_is_neither_target_nor_source() {
        let mut dead_letter = dead_letter(0);
        dead_letter.source = Source::Known(Coordinates {
            topic: "forged".into(),
            ..dead_letter.source.record().clone()
        });
        assert!(
            route(Partitioning::Source, None)
                .choose(&dead_letter, None)
                .is_err()
        );
        let route = route(Partitioning::Source, None);
        assert!(route.knows_source(&Coordinates::new("orders", 5, 1)));
        assert!(
            !route.knows_source(&Coordinates::new("orders", 6, 1))
                && !route.knows_source(dead_letter.source.record())
        );
    }

    #[test]
    fn limits_apply_only_to_their_topic() {
        let small = TargetLimits {
            max_batch_bytes: 100,
            requires_key: true,
            keeps_compression: true,
        };
        let limits = LimitsByTopic(BTreeMap::from([("small".into(), small)]));
        let fit = |topic: &str, bytes| {
            let record = OutgoingRecord::new(
                Arc::new(TopicPartition::new(topic, 0)),
                None,
                Some(vec![0; bytes].into()),
            );
            limits.fit(record, None).map(drop)
        };
        assert_eq!(
            fit("small", 10),
            Err(LimitViolation::MissingKey {
                topic: "small".into()
            })
        );
        assert_eq!(fit("unknown", 1 << 20), Ok(()), "the broker decides");
    }
}
