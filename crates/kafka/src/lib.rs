//! A Kafka client. It knows nothing about Kubernetes.
//!
//! Each layer uses only those below it:
//!
//! 1. [`reader`] and [`sender`] fetch and produce records.
//! 2. [`admin`] reads and changes topics, configs and groups.
//! 3. [`connection`] routes, authenticates and retries requests.
//! 4. [`settings`] and [`oauth`] describe a cluster and its credentials, and [`http`] calls the
//!    services next to it.
//! 5. `transport` opens TCP and TLS streams, and [`record`] encodes records.
//!
//! The client joins no group and commits no offsets. A reader is given the exact offsets to read,
//! and ends after the last.
//!
//! ```no_run
//! # use redrive_kafka::reader::{Order, ReadError, Reader};
//! # use redrive_kafka::{Isolation, Span, settings::Settings};
//! # async fn example() -> Result<(), ReadError> {
//! let settings = Settings::plaintext("localhost:9092");
//! let spans = vec![Span { partition: 0, from: 0, until: 100 }];
//! let mut reader = Reader::open(&settings, "orders", spans, Isolation::ReadCommitted, Order::ByPartition);
//! while let Some(records) = reader.next_batch().await {
//!     println!("read {} records", records?.len());
//! }
//! # Ok(())
//! # }
//! ```

pub mod admin;
pub mod aws;
pub mod config;
pub mod connection;
mod credential_hints;
mod error_kind;
pub mod http;
pub mod identity;
pub mod oauth;
pub mod offset_set;
pub mod partitioner;
pub mod reader;
pub mod record;
mod secret;
pub mod sender;
pub mod settings;
pub mod task;
mod throttle;
mod transport;

pub use admin::share_groups;
pub use error_kind::ErrorKind;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The ID that Kafka assigns when it creates a topic. A recreated topic has a different ID
/// (KIP-516).
pub type TopicId = uuid::Uuid;

/// Formats the ID as Kafka's tools print it: base64url without padding.
pub fn topic_id_text(id: TopicId) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(id)
}

/// Parses the output of [`topic_id_text`], or the standard UUID form that a stored status may have.
pub fn parse_topic_id(text: &str) -> Option<TopicId> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok();
    bytes
        .and_then(|bytes| TopicId::from_slice(&bytes).ok())
        .or_else(|| TopicId::try_parse(text).ok())
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: String,
    pub partition: i32,
}

impl TopicPartition {
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self {
            topic: topic.into(),
            partition,
        }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The location of one record, which identifies a message in produce acknowledgments and in dead
/// letter headers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Coordinates {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

impl Coordinates {
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        Self {
            topic: topic.into(),
            partition,
            offset,
        }
    }

    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }

    /// Parses the `Display` form, `<topic>-<partition>@<offset>`. The topic name may contain `-`.
    pub fn parse(text: &str) -> Option<Self> {
        let (topic_partition, offset) = text.rsplit_once('@')?;
        let (topic, partition) = topic_partition.rsplit_once('-')?;
        Some(Self::new(
            topic,
            partition.parse().ok()?,
            offset.parse().ok()?,
        ))
    }
}

impl fmt::Display for Coordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}@{}", self.topic, self.partition, self.offset)
    }
}

/// Whether a read sees records of open and aborted transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
}

/// Offsets `from` to `until` (exclusive) of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    pub partition: i32,
    pub from: i64,
    pub until: i64,
}

/// The offsets that a partition currently holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRange {
    /// The log start offset.
    pub start: i64,
    /// The log end offset (exclusive).
    pub end: i64,
    /// The last stable offset, where the first open transaction begins.
    pub stable: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_ids_round_trip_in_both_forms() {
        // Kafka's Uuid.ONE_UUID, and an ID with both characters in which base64url differs from
        // base64.
        for (id, text) in [
            (1, "AAAAAAAAAAAAAAAAAAAAAQ"),
            (0xfbff_fbff << 96, "-__7_wAAAAAAAAAAAAAAAA"),
        ] {
            let id = TopicId::from_u128(id);
            assert_eq!(topic_id_text(id), text);
            assert_eq!(parse_topic_id(text), Some(id));
            assert_eq!(parse_topic_id(&id.to_string()), Some(id));
        }
        for garbage in ["", "none", "AAAA", "AAAAAAAAAAAAAAAAAAAAAQ=="] {
            assert_eq!(parse_topic_id(garbage), None, "{garbage}");
        }
    }
}
