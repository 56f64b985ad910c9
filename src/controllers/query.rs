//! The DLQQuery controller. It reads Kafka, changes nothing there, and keeps nothing from one page to the next.
//!
//! - `controller`: an object from its creation to its deletion; `limits`: whose turn it is; `report`: its status
//! - `messages`, `message`, `groups`, `activity`, `sent`: one question each
//! - `scan`: the selected dead letters in order, from a `cursor` on
//! - `queue`: what all questions begin with; `page`: what all end in

mod activity;
pub mod controller;
mod cursor;
mod error;
mod groups;
mod limits;
mod message;
mod messages;
mod page;
mod queue;
mod report;
mod returned;
mod scan;
mod sent;

use crate::api::Time;
use jiff::Timestamp;

/// Of milliseconds since the epoch. A record may carry any number: one that is no time becomes the epoch.
fn time(millis: i64) -> Time {
    Time(Timestamp::from_millisecond(millis.max(0)).unwrap_or_default())
}
