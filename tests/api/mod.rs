//! Validation, defaults and RBAC, as a real API server applies them.

pub mod dlq_replay;
pub mod edit;
pub mod rbac;
mod selection;
pub mod share_group_dlq;
