//! Evidence that Kafka would forget: a rewind or a truncation leaves no trace, and retention
//! deletes the dead letter of a copy.
//!
//! Each entry has its own key and readers take the union, so neither the order of writes nor
//! compaction changes the result.
//!
//! Say that a group is reset from offset 90 to 50, and catches up within a minute. Its offsets then
//! look as before, and only this entry shows that it has received `orders-0@70` again.

use crate::dead_letter::DeadLetterId;
use crate::{LedgerEntry, Rewind, Truncation};
use redrive_kafka::TopicId;
use redrive_kafka::offset_set::PartitionSets;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    pub id: Uuid,
    pub group: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewind: Option<Rewind>,
    #[serde(default, skip_serializing_if = "Copied::is_empty")]
    pub copied: Copied,
    /// Applies to the topic, whatever the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub truncation: Option<Truncation>,
    pub at: i64,
}

/// The dead letters whose messages a script has resent, and that failed again under another
/// position.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// The copy may be a correction, or a replay was about to send it.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub doubted: PartitionSets,
    /// The copy was sent or dismissed.
    #[serde(default, skip_serializing_if = "PartitionSets::is_empty")]
    pub closed: PartitionSets,
}

/// A dead letter that is a script's copy of an earlier one, which it stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub letter: DeadLetterId,
    pub earlier: DeadLetterId,
    /// The dead-letter topic of the earlier one.
    pub topic: TopicId,
}

impl Evidence {
    /// Returns the entries that close the earlier dead letters, each with the topic that it is about.
    pub fn closing(
        group: &str,
        handled: impl IntoIterator<Item = Replacement>,
        at: i64,
    ) -> Vec<(TopicId, LedgerEntry)> {
        let mut by_topic = BTreeMap::<TopicId, Copied>::new();
        for Replacement { earlier, topic, .. } in handled {
            earlier.add_to(&mut by_topic.entry(topic).or_default().closed);
        }
        by_topic
            .into_iter()
            .map(|(topic, copied)| (topic, Self::of_copies(group, copied, at)))
            .collect()
    }

    pub fn of_rewind(group: &str, rewind: Rewind, at: i64) -> LedgerEntry {
        LedgerEntry::Evidence(Self {
            rewind: Some(rewind),
            ..Self::new(group, at)
        })
    }

    pub fn of_copies(group: &str, copied: Copied, at: i64) -> LedgerEntry {
        LedgerEntry::Evidence(Self {
            copied,
            ..Self::new(group, at)
        })
    }

    pub fn of_truncation(group: &str, truncation: Truncation) -> LedgerEntry {
        LedgerEntry::Evidence(Self {
            truncation: Some(truncation),
            ..Self::new(group, truncation.found_at)
        })
    }

    fn new(group: &str, at: i64) -> Self {
        Self {
            id: Uuid::new_v4(),
            group: group.into(),
            rewind: None,
            copied: Copied::default(),
            truncation: None,
            at,
        }
    }
}

impl Copied {
    pub fn is_empty(&self) -> bool {
        self.doubted.is_empty() && self.closed.is_empty()
    }

    pub fn add(&mut self, more: &Self) {
        self.doubted.add(&more.doubted);
        self.closed.add(&more.closed);
    }

    pub fn subtract(&mut self, known: &Self) {
        self.doubted.subtract(&known.doubted);
        self.closed.subtract(&known.closed);
    }
}
