//! Redrive's rules and its replay engine. This crate talks to Kafka and to schema registries, but has no Kubernetes client.
//!
//! A [`queue::Queue`] is a group with its dead-letter topic. [`scan`] reads the dead letters and decides which message each belongs
//! to and whether it is open. Everything else builds on that one classification:
//!
//! - [`backlog`] counts the open messages, and [`query`] lists and explains them.
//! - [`preview`] finds what a replay would send and what stands in its way. Its token identifies exactly that set.
//! - [`engine`] sends the set in steps, and records each in the ledger so that no message is sent twice.
//!
//! The operator provides what a spec refers to by name, such as Secrets, through [`queue::resolver::Resolver`].
//!
//! ```no_run
//! # use redrive_core::{backlog::Backlogs, queue::Queue, scan::scope::ScanError};
//! # async fn example(queue: &Queue) -> Result<(), ScanError> {
//! let open = Backlogs::new("redrive-ledger").count(queue).await?;
//! println!("{} has {} open messages", queue.group, open.count);
//! # Ok(())
//! # }
//! ```

pub mod backlog;
pub mod cache;
pub mod engine;
pub mod evidence;
pub mod leadership;
pub mod masks;
pub mod memory;
pub mod preview;
pub mod query;
pub mod queue;
pub mod replayable;
pub mod scan;
pub mod schemas;
pub mod task;
pub mod time;
pub mod typos;

use redrive_api as api;
use redrive_kafka as kafka;
use redrive_ledger as ledger;

/// Converts a message count, which is always far below `i64::MAX`.
pub fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
