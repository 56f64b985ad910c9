//! One controller for each custom resource. Controllers share a [`context::Context`] and never import each other.

pub mod context;
pub mod query;
pub mod replay;
pub mod replay_cache;
pub mod share_group_dlq;
