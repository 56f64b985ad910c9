//! Redrive's rules and its replay engine. This crate talks to Kafka and to schema registries, but
//! has no Kubernetes client.
//!
//! A [`queue::Queue`] is a group with its dead-letter topic. [`scan`] reads the dead letters,
//! [`past`] loads what is known about them, and [`message`] decides whether each is open.
//! Everything else builds on that one decision:
//!
//! - [`backlog`] counts the open messages, and [`query`] lists and explains them.
//! - [`verify`] checks a queue's spec against what Kafka shows.
//! - [`preview`] finds what a replay would send and what stands in its way. Its token identifies
//!   exactly that set.
//! - [`start`] checks that a replay would still send that set.
//! - [`engine`] sends the set in steps, and records each in the ledger so that no message is sent
//!   twice.
//! - [`packing`] removes the runs from the ledger that no message depends on any more.
//!
//! The operator provides what a spec refers to by name, such as Secrets, through
//! [`resolver::Resolver`].
//!
//! ```no_run
//! # use redrive_core::{backlog::Backlogs, error::ScanError, queue::Queue};
//! # async fn example(queue: &Queue) -> Result<(), ScanError> {
//! let open = Backlogs::new("redrive-ledger").count(queue).await?;
//! println!("{} has {} open messages", queue.group, open.count);
//! # Ok(())
//! # }
//! ```

pub mod backlog;
pub mod cache;
pub mod engine;
pub mod error;
#[cfg(test)]
mod fixtures;
pub mod format;
pub mod leadership;
pub mod memory;
pub mod message;
pub mod originals;
pub mod pace;
pub mod packing;
pub mod past;
pub mod payload;
pub mod preview;
pub mod query;
pub mod queue;
pub mod resolver;
pub mod scan;
pub mod start;
pub mod time;
pub mod typos;
pub mod verify;

use redrive_api as api;
use redrive_kafka as kafka;
use redrive_ledger as ledger;

/// Converts a message count, which is always far below `i64::MAX`.
pub fn signed(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
