//! Sorts the offsets of a chunk into those that must be read again when something changes, and
//! those that need not be. Pure.

use super::changes::LedgerChanges;
use crate::kafka::Span;
use crate::kafka::offset_set::OffsetSet;
use crate::ledger::{Action, ActionKind};
use crate::past::closed::{ClosedDeadLetters, Closing};
use crate::time::Millis;

/// An offset in none of the sets holds no record.
#[derive(Clone, Debug, Default)]
pub struct Closed {
    /// The dead letters that a replay or a dismissal has named itself.
    sent: OffsetSet,
    dismissed: OffsetSet,
    pub of_other_groups: OffsetSet,
    /// All other records: open dead letters, duplicates, and those that cannot be parsed.
    pub unclosed: OffsetSet,
    latest: Option<LatestClosing>,
}

/// The latest action that closed a dead letter.
#[derive(Clone, Copy, Debug)]
struct LatestClosing {
    at: Millis,
    /// The first dead letter that the action closed.
    offset: i64,
}

impl Closed {
    pub fn close(&mut self, offset: i64, action: &Action) {
        if action.kind == ActionKind::Dismissed {
            self.dismissed.insert(offset);
            self.note_closing(offset, action.at);
        } else {
            self.close_as_sent(offset, action.at);
        }
    }

    pub fn close_as_sent(&mut self, offset: i64, at: Millis) {
        self.sent.insert(offset);
        self.note_closing(offset, at);
    }

    fn note_closing(&mut self, offset: i64, at: Millis) {
        if self.latest.is_none_or(|latest| latest.at < at) {
            self.latest = Some(LatestClosing { at, offset });
        }
    }

    /// Applies new ledger entries. Returns whether a closed dead letter has to be read again.
    pub fn update(
        &mut self,
        partition: i32,
        changes: &LedgerChanges<'_>,
        closed_by: impl Fn(i64) -> Option<Action>,
    ) -> bool {
        let outdated = changes.outdated(partition, &self.sent, &self.dismissed);
        self.sent.subtract(&outdated);
        self.dismissed.subtract(&outdated);
        for offset in changes.handled_among(partition, &self.unclosed).iter() {
            if let Some(action) = closed_by(offset) {
                self.unclosed.remove(offset);
                self.close(offset, &action);
            }
        }
        self.unclosed.union_with(&outdated);
        !outdated.is_empty()
    }

    pub fn append(&mut self, next: &Self) {
        self.sent.union_with(&next.sent);
        self.dismissed.union_with(&next.dismissed);
        self.of_other_groups.union_with(&next.of_other_groups);
        self.unclosed.union_with(&next.unclosed);
        if next.latest.map(|latest| latest.at) > self.latest.map(|latest| latest.at) {
            self.latest = next.latest;
        }
    }

    pub fn add_to(&self, span: Span, all: &mut ClosedDeadLetters) {
        if self.sent.is_empty() && self.dismissed.is_empty() && self.of_other_groups.is_empty() {
            return;
        }
        let partition = span.partition;
        all.sent.partition_mut(partition).union_with(&self.sent);
        all.dismissed
            .partition_mut(partition)
            .union_with(&self.dismissed);
        all.of_other_groups
            .partition_mut(partition)
            .union_with(&self.of_other_groups);
        let mut skippable = OffsetSet::new();
        skippable.insert_range(span.from..=span.until - 1);
        skippable.subtract(&self.unclosed);
        all.skippable
            .partition_mut(partition)
            .union_with(&skippable);
        if let Some(LatestClosing { at, offset }) = self.latest {
            all.latest.push(Closing {
                at,
                partition,
                offset,
            });
        }
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        [
            &self.sent,
            &self.dismissed,
            &self.of_other_groups,
            &self.unclosed,
        ]
        .map(OffsetSet::size)
        .iter()
        .sum()
    }
}
