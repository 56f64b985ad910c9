//! Groups the selected dead letters by where their messages go.

use super::ScanResult;
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::queue::routing::Routing;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

impl ScanResult {
    /// Returns the selected dead letters that name a source, by the partition of their main source.
    pub fn by_main_source(&self) -> Cow<'_, BTreeMap<TopicPartition, PartitionSets>> {
        if self.from_replay_topics.is_empty() {
            return Cow::Borrowed(&self.selected_by_source);
        }
        let mut traced = PartitionSets::new();
        self.from_replay_topics
            .values()
            .for_each(|dead_letters| traced.add(dead_letters));
        let mut by_main_source = self.from_replay_topics.clone();
        for (source, dead_letters) in &self.selected_by_source {
            let mut others = dead_letters.clone();
            others.subtract(&traced);
            if others.count() > 0 {
                by_main_source
                    .entry(source.clone())
                    .or_default()
                    .add(&others);
            }
        }
        Cow::Owned(by_main_source)
    }

    pub fn main_topics(&self) -> BTreeSet<String> {
        self.by_main_source()
            .keys()
            .map(|source| source.topic.clone())
            .chain(self.with_topic_only.keys().cloned())
            .collect()
    }

    /// Returns the selected dead letters that do not even name a topic.
    pub fn without_topic(&self) -> PartitionSets {
        let mut dead_letters = self.without_source.clone();
        self.with_topic_only
            .values()
            .for_each(|named| dead_letters.subtract(named));
        dead_letters
    }

    /// Omits the dead letters that have no target because they name no source.
    pub fn by_target(&self, routing: Routing<'_>) -> BTreeMap<String, PartitionSets> {
        let mut by_target = BTreeMap::<String, PartitionSets>::new();
        for (source, dead_letters) in self.by_main_source().iter() {
            by_target
                .entry(routing.target_of(&source.topic).into())
                .or_default()
                .add(dead_letters);
        }
        for (topic, dead_letters) in &self.with_topic_only {
            by_target
                .entry(routing.target_of(topic).into())
                .or_default()
                .add(dead_letters);
        }
        if let Some(target) = routing.fixed_target()
            && !self.without_source.is_empty()
        {
            by_target
                .entry(target.into())
                .or_default()
                .add(&self.without_source);
        }
        by_target
    }
}
