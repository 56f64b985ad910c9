//! The DLQQuery controller. It only reads from Kafka, and a page needs no state but its cursor.
//!
//! - `controller` reconciles an object, `limits` decides when it may run, and `status` builds its status.
//! - `messages`, `message`, `export`, `groups`, `why`, `activity` and `sent` each answer one type of query.
//! - `discover` describes the cluster's groups, and needs only the queue's connection.
//! - Every other query starts from a `snapshot` of the queue and returns a `page`.
//! - `ordered_scan` yields the selected dead letters in time order, starting at a `cursor`.
//! - `rows` reads and decodes the records of a page, and `view` turns each into a row. `edit` adds diffs and drafts.

mod activity;
pub mod controller;
mod cursor;
mod discover;
mod edit;
mod error;
mod export;
mod groups;
mod limits;
mod message;
mod messages;
mod ordered_scan;
mod page;
mod returned;
mod rows;
mod sent;
mod snapshot;
mod status;
mod superseded;
mod view;
mod why;

use crate::api::Time;
use jiff::Timestamp;

/// Converts milliseconds since the epoch. A record may carry any number, and an invalid one becomes the epoch, which clients show
/// as unknown.
fn time(millis: i64) -> Time {
    Time(Timestamp::from_millisecond(millis.max(0)).unwrap_or_default())
}
