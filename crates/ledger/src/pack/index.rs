//! What a reader knows about a pack without decoding its body.

use crate::contents::Writer;
use crate::reread::offset_of;
use crate::{Origins, PositionSet, StartedReplay};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::PartitionSets;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackIndex {
    pub runs: Vec<IndexedRun>,
    /// The times of the earliest and the latest start.
    pub first_start: i64,
    pub last_start: i64,
    /// The offset of the last entry that the pack replaces.
    pub last_offset: i64,
    pub dead_letter_topic: String,
    /// For each dead-letter partition, an offset above all that the runs have seen.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    /// Every dead letter that a run mentions.
    #[serde(rename = "letters")]
    pub dead_letters: PartitionSets,
    /// The dead letters that a run closed by sending them.
    pub sent: PartitionSets,
    /// The dead letters that a verdict has opened again.
    pub unconfirmed: PartitionSets,
    /// The sources and origins of the sent messages.
    pub messages: Vec<Origins>,
    /// The records that the runs wrote.
    pub targets: Vec<Origins>,
    pub topics: Vec<TopicPeriod>,
    /// Who wrote to each target topic.
    pub writers: BTreeMap<String, BTreeSet<Writer>>,
    pub replay_topics: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexedRun {
    pub uid: String,
    pub name: String,
    pub group: String,
    /// The number of keys that the run had, which tells a reader whether it has seen them all.
    pub keys: u32,
}

/// The starts of the first and the last replay that saw a topic with this ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPeriod {
    pub topic: String,
    pub id: TopicId,
    pub first: i64,
    pub last: i64,
}

impl TopicPeriod {
    pub(crate) fn of(replay: &StartedReplay) -> impl Iterator<Item = Self> {
        let start = replay.start();
        start.topics.iter().map(|(topic, id)| Self {
            topic: topic.clone(),
            id: *id,
            first: start.at,
            last: start.at,
        })
    }

    /// Adds the period to a list that is sorted by topic and ID, and has one for each.
    pub(crate) fn add_to(self, periods: &mut Vec<Self>) {
        match periods
            .binary_search_by_key(&(&self.topic, self.id), |other| (&other.topic, other.id))
        {
            Ok(index) => {
                let known = &mut periods[index];
                known.first = known.first.min(self.first);
                known.last = known.last.max(self.last);
            }
            Err(index) => periods.insert(index, self),
        }
    }
}

impl PackIndex {
    pub(super) fn new(runs: &[StartedReplay]) -> Self {
        let mut index = Self {
            first_start: i64::MAX,
            ..Self::default()
        };
        let mut messages = PositionSet::default();
        let mut targets = PositionSet::default();
        for run in runs {
            index.add_run(run);
            index.add_dead_letters(run);
            for (partition, offsets) in run.messages() {
                messages.add(partition, offsets);
            }
            for sent in run.sent_moves() {
                targets.add(sent.target_partition(), &sent.target_offsets);
            }
        }

        index.messages = by_partition(&messages);
        index.targets = by_partition(&targets);
        index
    }

    fn add_run(&mut self, run: &StartedReplay) {
        let start = run.start();
        self.runs.push(IndexedRun {
            uid: start.uid.clone(),
            name: start.name.clone(),
            group: start.group.clone(),
            keys: run.key_count(),
        });
        self.first_start = self.first_start.min(start.at);
        self.last_start = self.last_start.max(start.at);
        self.last_offset = self.last_offset.max(offset_of(run.last_position()));
        self.dead_letter_topic.clone_from(&start.dead_letter_topic);
        for period in TopicPeriod::of(run) {
            period.add_to(&mut self.topics);
        }

        let replay_topics = &start.destination.replay_topics;
        self.replay_topics.extend(replay_topics.values().cloned());
        for sent in run.sent_moves() {
            let writers = self.writers.entry(sent.target.topic.clone()).or_default();
            writers.insert(Writer::new(&start.group, !replay_topics.is_empty(), sent));
        }
    }

    fn add_dead_letters(&mut self, run: &StartedReplay) {
        let start = run.start();
        start.raise_dead_letter_ends(&mut self.dead_letter_ends);
        for mentioned in [&start.selected, &start.redundant, &run.sent()] {
            self.dead_letters.add(mentioned);
        }
        self.sent.add(&run.sent_or_uncertain_to(None));
        if let Some(entry) = &run.unconfirmed {
            for open in [
                &entry.expired,
                &entry.skipped,
                &entry.ambiguous,
                &entry.taken_back,
            ] {
                self.unconfirmed.add(open);
            }
        }
    }
}

fn by_partition(records: &PositionSet) -> Vec<Origins> {
    let listed = records.iter().map(|(partition, offsets)| Origins {
        offsets: offsets.clone(),
        ..Origins::new(partition)
    });
    listed.collect()
}
