//! Decides which chunks are out of date. Pure.

use super::chunk::Chunk;
use crate::kafka::LogRange;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Checkpoint, History, Lineage, PositionSet, ReplayHistory, StartedReplay};
use crate::queue::topics::TopicInfo;
use crate::time::Millis;
use std::collections::BTreeMap;
use std::time::Duration;

/// Compaction removes records without moving any offset, so the only way to notice is to fetch them
/// again.
pub const COMPACTION_CHECK_INTERVAL: Duration = Duration::from_mins(10);
/// A replay can stay suspended for days, during which the oldest times would be wrong.
const MAX_ESTIMATE_AGE: Millis = 600_000;

/// Changes whenever a replay handles more messages or learns more about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Revision {
    sent: u64,
    other_entries: usize,
    unconfirmed_at: Option<i64>,
}

impl Revision {
    fn new(replay: &ReplayHistory) -> Self {
        Self {
            sent: replay.sent_moves().map(|sent| sent.dlq_offsets.len()).sum(),
            other_entries: replay.uncertain.len() + replay.dismissed.len() + replay.reopened.len(),
            unconfirmed_at: replay.unconfirmed.as_ref().map(|entry| entry.at),
        }
    }
}

/// The state of a group's replays at the time of a count.
#[derive(Debug, Default)]
pub struct Revisions {
    checkpoint: Checkpoint,
    /// The replays that the checkpoint does not cover, by UID.
    replays: BTreeMap<String, Revision>,
}

impl Revisions {
    pub fn new(history: &History, group: &str) -> Self {
        let checkpoint = history.checkpoint();
        let replays = history.candidates_since(&checkpoint).into_iter().flatten();
        let replays = replays.filter(|replay| replay.is_for_group(group) && !is_copying(replay));
        let replays = replays
            .map(|replay| (replay.start().uid.clone(), Revision::new(&replay)))
            .collect();
        Self {
            checkpoint,
            replays,
        }
    }
}

/// A copy to another topic leaves its messages open, so it takes effect only when it ends.
/// Otherwise each count would read everything that it has sent so far.
fn is_copying(replay: &StartedReplay) -> bool {
    replay.end.is_none() && !replay.start().closes_messages()
}

/// What the replays that have changed may have closed or opened again.
#[derive(Default)]
pub struct LedgerChanges<'a> {
    sent: PartitionSets,
    dismissed: PartitionSets,
    /// These include the sent and the dismissed ones.
    pub handled_dead_letters: PartitionSets,
    pub handled_messages: PositionSet,
    open_again: PartitionSets,
    /// A chunk does not know the messages of its duplicates, so a reopening may affect any.
    has_reopening: bool,
    is_copying: bool,
    /// Whether a replay of the group has not ended, changed or not.
    pub is_ongoing: bool,
    /// Set if it has grown. A dead letter can be read before the ledger entry that explains it.
    lineage: Option<&'a Lineage>,
}

impl<'a> LedgerChanges<'a> {
    /// Returns `None` if so much has happened that some of it is already evicted or packed.
    pub fn new(
        history: &History,
        group: &str,
        before: &Revisions,
        lineage: Option<&'a Lineage>,
    ) -> Option<Self> {
        let mut changes = Self {
            lineage,
            ..Self::default()
        };
        for replay in history
            .candidates_since(&before.checkpoint)?
            .filter(|replay| replay.is_for_group(group))
        {
            changes.is_ongoing |= replay.end.is_none();
            if is_copying(&replay) {
                changes.is_copying = true;
                continue;
            }

            let revision = Revision::new(&replay);
            let previous = before.replays.get(&replay.start().uid);
            if previous == Some(&revision) {
                continue;
            }
            changes.add_handled(&replay);
            changes.has_reopening |= !replay.reopened.is_empty();
            let reopened = replay.start().siblings.with_duplicates(replay.reopened());
            changes.open_again.add(&reopened);
            changes.open_again.add(&replay.uncertain_offsets());
            if let Some(entry) = &replay.unconfirmed
                && previous.and_then(|previous| previous.unconfirmed_at) != revision.unconfirmed_at
            {
                changes.open_again.add(&entry.expired);
                changes.open_again.add(&entry.skipped);
                changes.open_again.add(&entry.taken_back);
            }
        }
        Some(changes)
    }

    fn add_handled(&mut self, replay: &StartedReplay) {
        let (sent, dismissed) = (replay.sent(), replay.dismissed());
        for handled in [
            &sent,
            &dismissed,
            &replay.uncertain_offsets(),
            &replay.start().redundant,
        ] {
            self.handled_dead_letters.add(handled);
        }
        let siblings = &replay.start().siblings;
        self.handled_dead_letters
            .add(&siblings.of(&self.handled_dead_letters));
        self.sent.add(&siblings.with_duplicates(sent));
        self.dismissed.add(&siblings.with_duplicates(dismissed));
        for (partition, offsets) in replay.messages() {
            self.handled_messages.add(partition, offsets);
        }
    }

    /// Returns those of the `sent` and `dismissed` dead letters whose state may have changed.
    pub fn outdated(&self, partition: i32, sent: &OffsetSet, dismissed: &OffsetSet) -> OffsetSet {
        let mut outdated = OffsetSet::new();
        for (closed, changed) in [
            (sent, &self.open_again),
            (sent, &self.dismissed),
            (dismissed, &self.open_again),
            (dismissed, &self.sent),
        ] {
            if let Some(changed) = changed.get(&partition) {
                outdated.union_with(&closed.intersection(changed));
            }
        }
        outdated
    }

    pub fn handled_among(&self, partition: i32, offsets: &OffsetSet) -> OffsetSet {
        self.handled_dead_letters
            .get(&partition)
            .map(|handled| offsets.intersection(handled))
            .unwrap_or_default()
    }

    /// Whether it is time to replace the chunk's estimate.
    pub fn end_estimate(&self, chunk: &Chunk, now: Millis) -> bool {
        chunk.is_estimate && (!self.is_ongoing || now - chunk.scanned_at > MAX_ESTIMATE_AGE)
    }

    pub fn affect(&self, chunk: &Chunk) -> bool {
        let span = chunk.span;
        let handled = self.handled_dead_letters.get(&span.partition);
        let open_again = self.open_again.get(&span.partition);
        self.has_reopening
            || (self.is_copying && chunk.has_in_doubt)
            || handled.is_some_and(|handled| !handled.is_disjoint(&chunk.dead_letters))
            || open_again.is_some_and(|offsets| !offsets.within(span.from, span.until).is_empty())
            || chunk.open_sets().iter().any(|open| {
                open.may_include(&self.handled_messages)
                    || self
                        .lineage
                        .is_some_and(|lineage| lineage.wrote_any(open.positions()))
            })
    }
}

/// Whether Kafka may have deleted an unclosed dead letter or a needed original of the chunk since
/// it was scanned.
pub fn has_lost_records(
    chunk: &Chunk,
    dlq: &LogRange,
    topics: &BTreeMap<String, TopicInfo>,
    now: Millis,
) -> bool {
    if chunk
        .closed
        .unclosed
        .first()
        .is_some_and(|first| first < dlq.start)
    {
        return true;
    }
    let age = Duration::from_millis(u64::try_from(now - chunk.scanned_at).unwrap_or(0));
    chunk.needed_originals.iter().any(|(at, offsets)| {
        let Some(topic) = topics.get(at.topic) else {
            return true;
        };
        let start = topic
            .log_ranges
            .get(&at.partition)
            .map_or(i64::MAX, |log| log.start);
        offsets.first().is_some_and(|first| first < start)
            || (topic.is_compacted() && age > COMPACTION_CHECK_INTERVAL)
    })
}
