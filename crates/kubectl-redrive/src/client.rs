//! What the commands and the dashboard share: all that is asked of a cluster, and the plain words for its answers.
//! Nothing here prints, or knows of a terminal or a page.

mod access;
mod ask;
pub mod check;
mod cluster;
mod failure;
mod filters;
mod options;
pub mod payload;
pub mod queue;
mod replays;
mod report;
mod rest;
mod rights;
pub mod state;
pub mod uncertain;
pub mod words;

pub use access::Access;
pub use cluster::{Cluster, OPERATOR_TIMEOUT, Object, Scope, call};
pub use failure::{Failure, FailureKind, unless_forbidden};
pub use filters::{Filters, Letters};
pub use options::{Decisions, Destination, Steps, seconds};
pub use replays::Steer;
pub use rights::Right;
