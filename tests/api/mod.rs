//! Validation, defaults and RBAC, as a real API server applies them.

mod consumer_group_dlq;
mod dlq_ref;
pub mod dlq_replay;
pub mod edit;
pub mod rbac;
mod selection;
pub mod share_group_dlq;
