//! Counts the dead letters that a scan leaves out. Pure.

use crate::kafka::Coordinates;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::dead_letter::DeadLetter;
use std::collections::BTreeMap;

/// The records that were scanned but not selected, for reasons other than a filter.
#[derive(Clone, Debug, Default)]
pub struct Skipped {
    /// Dead letters skipped because a replay sent their message and it has not returned.
    pub replayed: u64,
    /// Dead letters skipped because their message was dismissed.
    pub dismissed: u64,
    /// Dead letters skipped because their message is unconfirmed.
    pub unconfirmed: u64,
    /// Dead letters for offsets that hold no record (transaction markers, compacted records).
    pub phantoms: u64,
    pub phantom_offsets: PartitionSets,
    /// Records in the dead-letter topic that cannot be parsed, and the error for the first.
    pub unreadable: u64,
    pub first_unreadable: Option<String>,
    /// Dead letters of other groups that share the topic.
    pub from_other_groups: u64,
    /// Dead letters skipped because a replay began to send them and the outcome is, or was at the
    /// preview, unknown.
    pub in_doubt: u64,
    pub in_doubt_offsets: PartitionSets,
    /// Whether the ledger still has some of them in doubt.
    pub needs_recovery: bool,
    /// Dead letters that content filters cannot be applied to, because the original record is gone.
    pub unsearchable: u64,
    /// Dead letters that content filters cannot be applied to, because Read is denied, by source
    /// topic.
    pub read_denied: BTreeMap<String, u64>,
}

impl Skipped {
    pub fn already_handled(&self) -> u64 {
        self.replayed + self.dismissed + self.unconfirmed
    }

    pub fn add_in_doubt(&mut self, dead_letter: &DeadLetter) {
        self.in_doubt += 1;
        self.in_doubt_offsets
            .insert(dead_letter.partition, dead_letter.offset);
    }

    /// Counts a dead letter that content filters cannot be applied to. `is_denied` means that ACLs
    /// are the reason.
    pub fn add_unsearchable(&mut self, source: &Coordinates, is_denied: bool) {
        let count = if is_denied {
            self.read_denied.entry(source.topic.clone()).or_default()
        } else {
            &mut self.unsearchable
        };
        *count += 1;
    }

    pub fn add_unreadable(&mut self, error: impl ToString) {
        self.unreadable += 1;
        self.first_unreadable
            .get_or_insert_with(|| error.to_string());
    }
}
