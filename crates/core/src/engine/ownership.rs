//! Makes one operator the only sender for a dead-letter topic: claim, recovery and takeover.

pub mod claim;
pub(crate) mod decision;
mod recovery;
pub mod registry;
mod takeover;
mod target_search;
