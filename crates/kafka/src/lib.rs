//! All that speaks to Kafka, and nothing that knows Kubernetes.

pub mod admin;
pub mod config;
pub mod connection;
mod error_kind;
pub mod oauth;
pub mod offset_set;
pub mod partitioner;
pub mod reader;
pub mod record;
pub mod sender;
pub mod settings;
pub mod share_groups;

pub use error_kind::ErrorKind;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The id Kafka gives a topic at its creation: a topic made anew under the same name has another one (KIP-516).
pub type TopicId = uuid::Uuid;

/// The id as Kafka's own tools print it: base64url without padding.
pub fn topic_id_text(id: TopicId) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(id)
}

/// Reads what [`topic_id_text`] writes, and the form of other UUIDs, which earlier versions wrote.
pub fn parse_topic_id(text: &str) -> Option<TopicId> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok();
    bytes.and_then(|bytes| TopicId::from_slice(&bytes).ok()).or_else(|| TopicId::try_parse(text).ok())
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: String,
    pub partition: i32,
}

impl TopicPartition {
    pub fn new(topic: impl Into<String>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// Where one record is: the identity of a message, as a produce acknowledgement and a dead letter's headers both name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Coordinates {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
}

impl Coordinates {
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        Self { topic: topic.into(), partition, offset }
    }

    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }

    /// Reads what `Display` writes: `<topic>-<partition>@<offset>`. A topic's name may itself contain `-`.
    pub fn parse(text: &str) -> Option<Self> {
        let (place, offset) = text.rsplit_once('@')?;
        let (topic, partition) = place.rsplit_once('-')?;
        Some(Self::new(topic, partition.parse().ok()?, offset.parse().ok()?))
    }
}

impl fmt::Display for Coordinates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}@{}", self.topic, self.partition, self.offset)
    }
}

/// Which records of transactions a read sees.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_ids_are_written_as_kafka_prints_them_and_read_in_either_form() {
        // Kafka's Uuid.ONE_UUID, and one with both letters in which base64url differs.
        for (id, text) in [(1, "AAAAAAAAAAAAAAAAAAAAAQ"), (0xfbff_fbff << 96, "-__7_wAAAAAAAAAAAAAAAA")] {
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
