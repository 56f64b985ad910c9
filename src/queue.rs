//! The dead-letter queue that replays and queries work on, whichever resource declared it.

pub mod corrections;
pub mod internal_topics;
pub mod location;
pub mod loss;
