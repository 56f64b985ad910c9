//! Folds the records of the whole ledger, for all queues at once. Pure.
//!
//! To *fold* is to apply each entry, in order, to what is known so far. After a `start` and an
//! `outcome` for the dead letter `0@12`, the contents say that `0@12` was sent.

mod records;

use crate::codec::DecodeError;
use crate::{Floors, History, LedgerEntry, LedgerError, LedgerSummary, Move, Pack};
use redrive_kafka::{Coordinates, Span, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Beyond this many for one dead-letter topic, unreadable entries can no longer be repaired one by
/// one.
const MAX_UNREADABLE: usize = 100;

/// What a follower has read from one ledger. Clones share the histories.
#[derive(Clone, Default)]
pub struct Contents {
    pub generation: Option<Generation>,
    /// The history of each dead-letter topic.
    pub histories: BTreeMap<TopicId, Arc<History>>,
    pub summary: LedgerSummary,
    /// A number that rises with the committed moves, by target topic, dead-letter topic and writer.
    pub writers: BTreeMap<String, BTreeMap<TopicId, BTreeMap<Writer, u64>>>,
    /// A number that rises with all moves.
    pub moves: u64,
    /// Every topic that has served as a replay topic.
    pub replay_topics: BTreeSet<String>,
    pub has_evicted: bool,
    pub floors: Arc<Floors>,
    /// The dead-letter topics that have a format marker.
    pub marked: Arc<BTreeSet<TopicId>>,
    /// The dead-letter topics that had entries when the follower saw the ledger lose some, until a
    /// later entry records that.
    pub unrecorded_losses: BTreeSet<TopicId>,
    /// The ledger's end offsets at that time.
    ends_at_loss: BTreeMap<i32, i64>,
    /// The entries that cannot be decoded, by dead-letter topic and key.
    unreadable: BTreeMap<TopicId, BTreeMap<Vec<u8>, UnreadableEntry>>,
    /// By dead-letter topic and the number of the pack that they name.
    uncovered: BTreeMap<(TopicId, u64), UncoveredTombstones>,
}

/// The tombstones that name one pack, and that neither a pack nor a digest accounts for.
#[derive(Clone)]
struct UncoveredTombstones {
    latest: UnreadableEntry,
    /// The hashes of the UIDs of their runs.
    runs: BTreeSet<u32>,
}

/// Changes whenever the ledger is read from its start again, as it is after losing entries. Within
/// one generation, a later snapshot only continues an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    pub(crate) id: TopicId,
    /// The sum of the log starts.
    pub(crate) deleted: i64,
    /// How often the follower has had to start over.
    pub(crate) restarts: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Writer {
    pub group: String,
    pub is_to_source: bool,
}

impl Writer {
    pub fn new(group: &str, uses_replay_topic: bool, sent: &Move) -> Self {
        Self {
            group: group.into(),
            is_to_source: sent.is_to(None) || uses_replay_topic,
        }
    }
}

/// A record that stops its dead-letter topic, because what was sent is unknown without it.
#[derive(Clone, Debug)]
pub struct UnreadableEntry {
    pub at: Coordinates,
    /// The start of the record's key, with anything but printable ASCII escaped.
    pub key: String,
    pub error: Arc<DecodeError>,
}

impl UnreadableEntry {
    pub(crate) fn new(at: Coordinates, key: &[u8], error: DecodeError) -> Self {
        const MAX_KEY_BYTES: usize = 200;
        Self {
            at,
            key: key[..key.len().min(MAX_KEY_BYTES)]
                .escape_ascii()
                .to_string(),
            error: error.into(),
        }
    }
}

impl From<&UnreadableEntry> for LedgerError {
    fn from(entry: &UnreadableEntry) -> Self {
        Self::DecodeFailed {
            at: entry.at.clone(),
            source: entry.error.clone(),
        }
    }
}

impl Contents {
    pub fn new(generation: Generation) -> Self {
        Self {
            generation: Some(generation),
            ..Self::default()
        }
    }

    /// Estimates the memory that the histories take.
    pub fn memory_bytes(&self) -> usize {
        self.histories
            .values()
            .map(|history| history.memory_bytes())
            .sum()
    }

    pub fn stored_bytes(&self) -> usize {
        self.histories
            .values()
            .map(|history| history.stored_bytes())
            .sum()
    }

    /// Keeps the losses that `earlier` has seen, which another read of the ledger may not show.
    pub fn keep_losses(&mut self, earlier: &Self) {
        self.unrecorded_losses
            .clone_from(&earlier.unrecorded_losses);
        self.ends_at_loss.clone_from(&earlier.ends_at_loss);
        self.unreadable.clone_from(&earlier.unreadable);
    }

    /// Notes that the ledger, which now has these `spans`, no longer holds everything that
    /// `earlier` was read from.
    pub fn note_loss(&mut self, earlier: &Self, spans: &[Span]) {
        self.unrecorded_losses = earlier
            .histories
            .keys()
            .chain(&earlier.unrecorded_losses)
            .copied()
            .collect();
        self.ends_at_loss = spans
            .iter()
            .map(|span| (span.partition, span.until))
            .collect();
    }

    /// Adds the entry that is at this partition and offset of the ledger.
    pub fn add(&mut self, dlq: TopicId, entry: LedgerEntry, partition: i32, offset: i64) {
        self.repair(dlq, &entry);
        self.summary.add(dlq, &entry, offset);
        match &entry {
            // Most queues of a large installation have only this entry, and need no history.
            LedgerEntry::Owned(_) => return,
            LedgerEntry::Format(_) => {
                Arc::make_mut(&mut self.marked).insert(dlq);
                return;
            }
            LedgerEntry::Pack(pack) => self.note_pack(dlq, pack),
            LedgerEntry::Digest(digest) => Arc::make_mut(&mut self.floors).add(&digest.floors),
            LedgerEntry::Start(start) => self
                .replay_topics
                .extend(start.destination.replay_topics.values().cloned()),
            LedgerEntry::Loss(_) if Some(&offset) >= self.ends_at_loss.get(&partition) => {
                self.unrecorded_losses.remove(&dlq);
            }
            _ => self.count_moves(dlq, &entry),
        }
        let history = self.histories.entry(dlq).or_default();
        Arc::make_mut(history).add_at(entry, partition, offset);
    }

    fn note_pack(&mut self, dlq: TopicId, pack: &Pack) {
        self.has_evicted = true;
        self.moves += 1;
        self.replay_topics
            .extend(pack.index.replay_topics.iter().cloned());
        for (topic, writers) in &pack.index.writers {
            let counts = self
                .writers
                .entry(topic.clone())
                .or_default()
                .entry(dlq)
                .or_default();
            for writer in writers {
                *counts.entry(writer.clone()).or_default() += 1;
            }
        }
    }

    fn count_moves(&mut self, dlq: TopicId, entry: &LedgerEntry) {
        let replay = self
            .histories
            .get(&dlq)
            .zip(entry.uid())
            .and_then(|(history, uid)| history.recent.get(uid));
        let start = replay.and_then(|replay| replay.start.as_ref());
        for sent in entry.moves() {
            self.moves += 1;
            let writers = self
                .writers
                .entry(sent.target.topic.clone())
                .or_default()
                .entry(dlq)
                .or_default();
            if matches!(entry, LedgerEntry::Outcome(_)) {
                // Compaction can put a rewritten start after its outcomes. The writer then counts
                // as another group.
                let (group, uses_replay_topic) = start.map_or(("", false), |start| {
                    (&start.group, !start.destination.replay_topics.is_empty())
                });
                *writers
                    .entry(Writer::new(group, uses_replay_topic, sent))
                    .or_default() += 1;
            }
        }
    }

    pub fn add_unreadable(&mut self, dlq: TopicId, key: &[u8], entry: UnreadableEntry) {
        self.summary.note_change(dlq, entry.at.offset);
        let entries = self.unreadable.entry(dlq).or_default();
        // The rest share one key for each kind of error, which no readable entry has.
        let key = if entries.len() < MAX_UNREADABLE {
            key.into()
        } else {
            vec![u8::from(entry.error.needs_upgrade())]
        };
        entries.insert(key, entry);
    }

    /// A readable entry replaces an unreadable one with its key, as it will when the ledger is
    /// compacted. A user can also accept the loss of damaged entries.
    fn repair(&mut self, dlq: TopicId, entry: &LedgerEntry) {
        match entry {
            LedgerEntry::Pack(pack) => self.cover_tombstones(dlq, pack),
            LedgerEntry::Digest(digest) => self
                .uncovered
                .retain(|(topic, number), _| *topic != dlq || *number >= digest.packs),
            LedgerEntry::Loss(_) => self.uncovered.retain(|(topic, _), _| *topic != dlq),
            _ => {}
        }

        let Some(entries) = self.unreadable.get_mut(&dlq) else {
            return;
        };
        entries.remove(entry.key(dlq).as_bytes());
        if matches!(entry, LedgerEntry::Loss(_)) {
            entries.retain(|_, entry| entry.error.needs_upgrade());
        }
    }

    /// Returns the latest unreadable entry, or one of a newer format if there is any.
    pub fn unreadable(&self, dlq: TopicId) -> Option<&UnreadableEntry> {
        let undecoded = self
            .unreadable
            .get(&dlq)
            .into_iter()
            .flat_map(BTreeMap::values);
        let uncovered = self.uncovered.range((dlq, 0)..=(dlq, u64::MAX));
        undecoded
            .chain(uncovered.map(|(_, tombstones)| &tombstones.latest))
            .max_by_key(|entry| (entry.error.needs_upgrade(), entry.at.offset))
    }
}

impl std::fmt::Debug for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Contents")
            .field("histories", &self.histories)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_entries_past_the_limit_block_until_their_loss_is_accepted() {
        let dlq = TopicId::from_u128(1);
        let entries = (0..=MAX_UNREADABLE).map(|index| {
            LedgerEntry::Release(crate::Release {
                uid: index.to_string(),
                at: 0,
            })
        });
        let mut contents = Contents::default();
        for key in entries.clone().map(|entry| entry.key(dlq).into_bytes()) {
            contents.add_unreadable(
                dlq,
                &key,
                UnreadableEntry::new(
                    Coordinates::new("ledger", 0, 0),
                    &key,
                    DecodeError::MissingValue,
                ),
            );
        }

        for (offset, entry) in (1..).zip(entries.take(MAX_UNREADABLE)) {
            contents.add(dlq, entry, 0, offset);
        }
        assert!(contents.unreadable(dlq).is_some());
        contents.add(
            dlq,
            LedgerEntry::Loss(crate::Loss {
                ends: BTreeMap::new(),
                accept_with: None,
                at: 0,
            }),
            0,
            999,
        );
        assert!(contents.unreadable(dlq).is_none());
    }
}
