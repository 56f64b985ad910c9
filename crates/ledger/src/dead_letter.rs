//! A parsed dead letter, which is the input to ledger lookups.

use redrive_kafka::Coordinates;
use redrive_kafka::offset_set::PartitionSets;
use std::borrow::Cow;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// The dead letter's own partition in the dead-letter topic.
    pub partition: i32,
    pub offset: i64,
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub timestamp: i64,
    /// The group that failed to process the record.
    pub group: String,
    pub source: Source,
    /// The original record's timestamp, if the writer of the dead letter recorded it.
    pub original_timestamp: Option<i64>,
    /// A hash of the original's key, if the copy is not exact but its key is text that serializing
    /// again leaves as it is.
    pub text_key: Option<u64>,
    /// A hash of the key of an application's dead letter, unless that is null.
    pub key_hash: Option<u64>,
    pub cause: Cause,
    /// The broker's error message, truncated, or the class of the application's exception. It holds
    /// no payload data. Empty if there is none.
    pub message: Cow<'static, str>,
    /// The delivery count, if the broker reported it.
    pub deliveries: Option<i32>,
    /// Whether the dead letter embeds a key or a value. The broker omits both when copying is off,
    /// and also, without saying so, for records that are too large or already deleted. Such a dead
    /// letter looks the same as one for a record with a null key and value.
    pub has_payload: bool,
    /// Whether that key and value are the original's byte for byte. Some applications serialize
    /// them again.
    pub is_exact: bool,
    /// Whether at least the value is.
    pub has_exact_value: bool,
    /// What the copy has in the places that identify the queue's records.
    pub marks: Marks,
    pub suspicion: Suspicion,
}

/// Hashes of what tells a record from its neighbors, such as its `.id`. The queue's samples decide
/// what that is, so only marks of one queue can be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    pub fields: [Mark; 3],
    pub key: Mark,
    pub timestamp: Mark,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mark {
    /// Nothing can be read there, or it identifies no record.
    #[default]
    Unknown,
    /// The value is a JSON object without the field.
    Missing,
    Decoded(u32),
    /// A serializer may write the same content as other bytes, so only equal ones prove anything.
    Binary(u32),
}

/// What the queue's samples hold against a dead letter, before its record is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Suspicion {
    #[default]
    None,
    /// Other dead letters from that time name the wrong records.
    NeedsProof,
    /// The mapping reads the position from the wrong place, or another service wrote the dead
    /// letter.
    Wrong,
}

/// The place of a dead letter in its own topic.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub struct DeadLetterId {
    pub partition: i32,
    pub offset: i64,
}

impl DeadLetterId {
    pub fn is_in(self, dead_letters: &PartitionSets) -> bool {
        dead_letters.contains(self.partition, self.offset)
    }

    pub fn add_to(self, dead_letters: &mut PartitionSets) {
        dead_letters.insert(self.partition, self.offset);
    }
}

impl DeadLetter {
    pub fn id(&self) -> DeadLetterId {
        DeadLetterId {
            partition: self.partition,
            offset: self.offset,
        }
    }

    /// Whether the message can be sent unchanged without its original record.
    pub fn has_exact_payload(&self) -> bool {
        self.has_payload && self.is_exact
    }
}

/// Where the record that failed came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The position that the dead letter names.
    Known(Coordinates),
    /// The dead letter names none, so it stands for the record itself.
    Unknown {
        dead_letter: Coordinates,
        /// The source topic, if the dead letter names that much.
        topic: Option<Box<str>>,
    },
    /// The dead letter names none, and a search has found the original. The dead letter still
    /// identifies the message.
    Found {
        dead_letter: Coordinates,
        original: Box<Coordinates>,
    },
}

impl Source {
    /// Returns the source topic of a dead letter that names no position in it.
    pub fn topic_alone(&self) -> Option<&str> {
        if self.is_known() { None } else { self.topic() }
    }

    /// The inverse of [`Self::record`].
    pub fn from_record(record: Coordinates, dead_letter: &Coordinates) -> Self {
        if record == *dead_letter {
            Self::Unknown {
                dead_letter: record,
                topic: None,
            }
        } else {
            Self::Known(record)
        }
    }

    /// The position in a topic that the group reads.
    pub fn position(&self) -> Option<&Coordinates> {
        match self {
            Self::Known(position) => Some(position),
            Self::Found { original, .. } => Some(original),
            Self::Unknown { .. } => None,
        }
    }

    /// The topic that the group read the record from.
    pub fn topic(&self) -> Option<&str> {
        match self {
            Self::Known(position) => Some(&position.topic),
            Self::Found { original, .. } => Some(&original.topic),
            Self::Unknown { topic, .. } => topic.as_deref(),
        }
    }

    pub fn is_known(&self) -> bool {
        self.position().is_some()
    }

    pub fn is_found(&self) -> bool {
        matches!(self, Self::Found { .. })
    }

    /// Gives a dead letter without a position that of its original.
    pub fn set_original(&mut self, original: Coordinates) {
        if let Self::Unknown { dead_letter, .. } = self {
            *self = Self::Found {
                dead_letter: dead_letter.clone(),
                original: original.into(),
            };
        }
    }

    /// The record that identifies the message in the ledger and in headers.
    pub fn record(&self) -> &Coordinates {
        match self {
            Self::Known(record) => record,
            Self::Unknown { dead_letter, .. } | Self::Found { dead_letter, .. } => dead_letter,
        }
    }

    /// The record that the message is read from.
    pub fn stored_at(&self) -> &Coordinates {
        self.position().unwrap_or(self.record())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Cause {
    /// A consumer acknowledged the record with REJECT.
    Rejected,
    /// The record reached `share.delivery.count.limit` without being accepted.
    DeliveryLimit,
    /// A cause this version does not know, or a failure that an application reported.
    Other,
}
