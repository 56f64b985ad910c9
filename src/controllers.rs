//! One controller for each custom resource. Controllers share a [`context::Context`] and `queue_common`, and never import each other.

pub mod consumer_group_dlq;
pub mod context;
pub mod query;
mod queue_common;
pub mod replay;
pub mod replay_cache;
pub mod share_group_dlq;
