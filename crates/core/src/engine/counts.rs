//! The message counts that a run reports.

use super::canary::Step;
use crate::api::{ReplayPace, SettlementReport};
use crate::kafka::offset_set::PartitionSets;

/// The settlement counts and steps shown in the status.
#[derive(Clone, Debug, Default)]
pub struct StepCounts {
    pub settled: u64,
    pub expired: u64,
    /// The messages that the group's offsets passed while no consumer could have received them.
    pub skipped: u64,
    pub step: Option<Step>,
    pub steps: Vec<Step>,
    pub pace: Option<ReplayPace>,
    pub report: Option<SettlementReport>,
}

/// The sent messages that have neither settled nor returned, identified by their dead-letter
/// offsets.
#[derive(Clone, Debug, Default)]
pub struct Outstanding {
    /// Excludes the messages that the ledger lists as unconfirmed.
    pub unsettled: PartitionSets,
    pub expired: PartitionSets,
    /// Why the group's offsets cannot prove that the unsettled messages were processed.
    pub doubt: Option<String>,
    pub group_was_empty: bool,
    /// See [`idle_epoch`](super::settle::unconfirmed::idle_epoch).
    pub idle_epoch: Option<i32>,
}

impl Outstanding {
    /// Whether the group's offsets can be trusted for the messages that count as settled.
    pub(super) fn is_certain(&self) -> bool {
        self.doubt.is_none() && !self.group_was_empty
    }
}
