//! A parsed dead letter, which is what the ledger is queried about.

use redrive_kafka::Coordinates;
use std::borrow::Cow;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// Where the dead letter itself is.
    pub partition: i32,
    pub offset: i64,
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub timestamp: i64,
    /// The share group that gave the record up.
    pub group: String,
    /// Where the record was that was given up: the identity of the message.
    pub source: Coordinates,
    pub cause: Cause,
    /// The broker's own words, truncated; empty where it gave none.
    pub message: Cow<'static, str>,
    /// How often the record was delivered; none where the broker does not say.
    pub deliveries: Option<i32>,
    /// Whether there is a key or a value. The broker leaves both out with copying off, and also, unmarked, for records too
    /// large or deleted meanwhile; so without one it cannot be told from a record whose key and value were null.
    pub has_copy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// A consumer acknowledged the record with REJECT.
    Rejected,
    /// Delivered as often as `share.delivery.count.limit` allows, never accepted.
    DeliveryLimit,
    /// A cause this version does not know.
    Other,
}
