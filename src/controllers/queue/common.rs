//! The parts of a reconcile that the ShareGroupDLQ and ConsumerGroupDLQ controllers have in common.

pub mod auto_replay;
pub mod observe;
pub mod plan;
pub mod replay_topic;
pub mod reporter;
pub mod stages;
pub mod status;
