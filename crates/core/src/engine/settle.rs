//! Decides whether the consumer has settled each replayed message, or whether it returned.
//!
//! `poll` does so while the replay is sending and `post_run` afterward. Both apply the rules in
//! `offsets`.

pub(super) mod checkpoint;
mod compaction;
pub mod hold;
pub(super) mod lag;
pub(super) mod loss_detection;
pub mod marker_wait;
pub mod offsets;
pub(super) mod poll;
pub mod post_run;
pub(crate) mod retries;
pub mod returns;
pub mod sampler;
pub(super) mod targets;
pub mod unconfirmed;
