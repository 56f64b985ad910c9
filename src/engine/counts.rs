//! How the messages of a run stand, in figures.

use super::canary::Step;
use crate::kafka::offset_set::PartitionSets;

/// Figures for the status.
#[derive(Clone, Debug, Default)]
pub struct Figures {
    pub settled: u64,
    pub expired: u64,
    pub step: Option<Step>,
    pub steps: Vec<Step>,
}

/// What was sent and has neither settled nor come back, by dead letters.
#[derive(Clone, Debug, Default)]
pub struct Outstanding {
    pub unsettled: PartitionSets,
    pub expired: PartitionSets,
    /// Why the group's offsets can't tell whether the unsettled ones were done.
    pub doubt: Option<String>,
    pub group_was_empty: bool,
}
