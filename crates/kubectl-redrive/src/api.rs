//! All calls to Kubernetes, shared by the commands and the dashboard. Nothing here prints or renders.

pub mod check;
mod cluster;
mod permissions;
mod query;
pub mod queue;
mod remainder;
mod replay;
mod report;
pub mod status;

pub use cluster::{Cluster, OPERATOR_TIMEOUT, Object, Scope, call};
pub use permissions::Right;
pub use replay::Steer;
