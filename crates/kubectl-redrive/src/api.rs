//! All calls to Kubernetes, shared by the commands and the dashboard. Nothing here prints or renders.

pub mod check;
mod cluster;
mod permissions;
mod query;
mod queue;
mod remainder;
mod replay;
mod report;
pub mod status;
mod watch;

pub use cluster::{Cluster, OPERATOR_TIMEOUT, Object, Scope, call, object_json, qualified_name};
pub use permissions::Permission;
pub use queue::{QueueView, groups_without_dlq};
pub use replay::Control;
