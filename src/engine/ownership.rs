//! Makes one operator the only sender for a dead-letter topic: claim, takeover and recovery.

pub mod claim;
pub mod recovery;
pub mod registry;
pub mod takeover;
