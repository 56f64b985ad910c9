//! Decides which chunks are out of date. Pure.

use super::chunk::Chunk;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::ledger::{History, Lineage, PositionSet, ReplayHistory};
use crate::runtime::Millis;
use crate::scan::topics::{LogRange, TopicInfo};
use std::collections::BTreeMap;
use std::time::Duration;

/// Compaction removes records without moving any offset, so the only way to notice is to fetch them again.
pub const COMPACTION_CHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Changes whenever a replay handles more messages or learns more about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revision {
    sent: u64,
    other_entries: usize,
    unconfirmed_at: Option<i64>,
}

/// The revision of each of a group's replays, by UID.
pub type Revisions = BTreeMap<String, Revision>;

pub fn revisions(history: &History, group: &str) -> Revisions {
    let revision = |replay: &ReplayHistory| Revision {
        sent: replay.sent_moves().map(|(sent, ..)| sent.dlq_offsets.len()).sum(),
        other_entries: replay.uncertain.len() + replay.dismissed.len(),
        unconfirmed_at: replay.unconfirmed.as_ref().map(|entry| entry.at),
    };
    let replays = history.replays.iter().filter(|(_, replay)| replay.is_for_group(group));
    replays.map(|(uid, replay)| (uid.clone(), revision(replay))).collect()
}

/// What the replays that have changed may have closed or reopened.
#[derive(Default)]
pub struct LedgerChanges<'a> {
    handled_dead_letters: PartitionSets,
    handled_messages: PositionSet,
    reopened_dead_letters: PartitionSets,
    /// Set if it has grown. A dead letter can be read before the ledger entry that explains it.
    lineage: Option<&'a Lineage>,
}

impl<'a> LedgerChanges<'a> {
    pub fn new(history: &History, before: &Revisions, after: &Revisions, lineage: Option<&'a Lineage>) -> Self {
        let mut changes = Self { lineage, ..Self::default() };
        for (uid, revision) in after.iter().filter(|(uid, revision)| before.get(*uid) != Some(revision)) {
            let Some(replay) = history.replays.get(uid) else { continue };
            changes.add_handled(replay);
            if let Some(entry) = &replay.unconfirmed
                && before.get(uid).and_then(|before| before.unconfirmed_at) != revision.unconfirmed_at
            {
                by_partition::add(&mut changes.reopened_dead_letters, &entry.expired);
                by_partition::add(&mut changes.reopened_dead_letters, &entry.skipped);
            }
        }
        changes
    }

    fn add_handled(&mut self, replay: &ReplayHistory) {
        let redundant = replay.start.iter().map(|start| &start.redundant);
        for handled in [&replay.sent(), &replay.uncertain_offsets(), &replay.dismissed()].into_iter().chain(redundant) {
            by_partition::add(&mut self.handled_dead_letters, handled);
        }
        let moves = replay.sent_moves().chain(replay.uncertain_moves());
        let moves = moves.map(|(sent, ..)| (sent.source_partition(), &sent.source_offsets, &sent.origins));
        let dismissals = replay.dismissed.iter().flat_map(|entry| &entry.dismissals);
        let dismissals = dismissals.map(|entry| (entry.source_partition(), &entry.source_offsets, &entry.origins));
        for (source, offsets, origins) in moves.chain(dismissals) {
            self.handled_messages.add(source, offsets);
            if let Some(origins) = origins {
                self.handled_messages.add(origins.partition(), &origins.offsets);
            }
        }
    }

    pub fn affect(&self, chunk: &Chunk) -> bool {
        let span = chunk.span;
        let handled = self.handled_dead_letters.get(&span.partition);
        let reopened = self.reopened_dead_letters.get(&span.partition);
        handled.is_some_and(|handled| !handled.is_disjoint(&chunk.dead_letters))
            || reopened.is_some_and(|reopened| !reopened.within(span.from, span.until).is_empty())
            || chunk.open_sets().iter().any(|open| {
                open.may_include(&self.handled_messages)
                    || self.lineage.is_some_and(|lineage| lineage.wrote_any(open.positions()))
            })
    }
}

/// Whether Kafka may have deleted a dead letter or a needed original of the chunk since it was scanned.
pub fn has_lost_records(
    chunk: &Chunk,
    dlq: Option<&LogRange>,
    topics: &BTreeMap<String, TopicInfo>,
    now: Millis,
) -> bool {
    let Some(dlq) = dlq else { return true };
    if chunk.span.until > dlq.end || chunk.dead_letters.first().is_some_and(|first| first < dlq.start) {
        return true;
    }
    let age = Duration::from_millis(u64::try_from(now - chunk.scanned_at).unwrap_or(0));
    chunk.needed_originals.iter().any(|(at, offsets)| {
        let Some(topic) = topics.get(at.topic) else { return true };
        let start = topic.log_ranges.get(&at.partition).map_or(i64::MAX, |log| log.start);
        offsets.first().is_some_and(|first| first < start) || (topic.is_compacted() && age > COMPACTION_CHECK_INTERVAL)
    })
}
