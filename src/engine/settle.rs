//! Decides whether the consumer has settled each replayed message, or whether it returned.

pub mod loss_detection;
pub mod offsets;
pub mod post_run;
pub mod returns;
pub mod sampler;
