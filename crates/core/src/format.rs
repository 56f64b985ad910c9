//! How a queue's dead letters are written: by brokers for a share group, or by an application with
//! a mapping. Pure.
//!
//! Whatever reads the dead-letter topic first calls [`Format::unwrap`], or uses
//! [`Format::fetcher`].
//!
//! Any producer may write to a dead-letter topic, so all headers are untrusted.
//!
//! A *mapping* says which header holds what. For Spring, `kafka_dlt-original-offset` holds the
//! offset of the record that failed. Such *context* headers describe the failure, so no replay
//! sends them. An *envelope* is a JSON value that holds both the message and its context.

pub mod broker;
pub mod content;
mod envelope;
mod exception;
pub mod infer;
mod json;
mod knative;
pub mod likeness;
mod mapped;

use self::exception::{Exception, classes_and_frames, looks_like_class};
use self::likeness::Likeness;
use self::mapped::MappedFormat;
use crate::api::{
    ConsumerGroupDLQSpec, CopyFidelity, DeadLetterFormat, DeadLetterTime, HeaderMapping,
};
use crate::kafka::Coordinates;
use crate::kafka::Isolation;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::{Headers, Record};
use crate::ledger::dead_letter::{DeadLetter, Marks};
use crate::message::Answer;
use redrive_payload::HIDDEN;
use std::borrow::Cow;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

/// The prefix of every header that Redrive adds. Replaying a record again replaces these headers.
pub const REDRIVE_PREFIX: &[u8] = b"redrive.";
/// The endings of the topics that Kafka Streams creates for an application.
const INTERNAL_SUFFIXES: [&str; 4] = [
    "-repartition",
    "-changelog",
    "-subscription-registration-topic",
    "-subscription-response-topic",
];
/// No log is this long. A larger offset would overflow in the arithmetic on positions.
const MAX_OFFSET: i64 = (1 << 62) - 1;

const READER_OF: &str = " reader of ";
const NAMES_OWN_TOPIC: &str = "names the dead-letter topic itself";

/// Why a record in a dead-letter topic cannot be parsed as a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseDeadLetterError {
    #[error("header {0} is missing or null")]
    MissingHeader(&'static str),
    #[error("header {0} is not valid UTF-8")]
    InvalidUtf8(&'static str),
    #[error("header {0} is empty")]
    EmptyHeader(&'static str),
    #[error("header {} is not a valid topic name", broker::TOPIC)]
    InvalidTopicName,
    #[error("header {header} must be a non-negative integer, but is \"{value}\"")]
    InvalidNumber { header: &'static str, value: String },
    #[error("header {0} is too large for an offset")]
    OffsetTooLarge(String),
    /// A header does not fit the mapping. The error does not quote the header's value, because a
    /// wrong mapping can name a header with payload data.
    #[error("header {header} {problem}")]
    Mismatch {
        header: String,
        problem: &'static str,
    },
    #[error("field {path} {problem}")]
    FieldMismatch { path: String, problem: &'static str },
    #[error("the value is not a JSON object")]
    NotAnEnvelope,
}

impl ParseDeadLetterError {
    /// Whether the record is the failure of another dead letter in the same topic.
    pub fn is_cycle(&self) -> bool {
        matches!(
            self,
            Self::Mismatch { problem, .. } | Self::FieldMismatch { problem, .. }
                if *problem == NAMES_OWN_TOPIC
        )
    }
}

/// The format of a queue's dead letters, which is cheap to clone. The default is the format of
/// brokers (KIP-1191).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Format(Option<Arc<MappedFormat>>);

impl Format {
    pub fn of_application(spec: &ConsumerGroupDLQSpec) -> Self {
        Self(Some(Arc::new(MappedFormat::new(spec))))
    }

    /// Returns the format without the masking of exceptions.
    pub fn unmasked(&self) -> Self {
        Self(self.0.as_ref().map(|mapped| Arc::new(mapped.unmasked())))
    }

    /// If every copy has matched its original, a returned message can be recognized by its value
    /// too, whatever the mapping says.
    pub fn with_recognizable_copies(&self, have_all_matched: bool) -> Self {
        Self(
            self.0
                .as_ref()
                .map(|mapped| Arc::new(mapped.with_recognizable_copies(have_all_matched))),
        )
    }

    /// Returns the format with which each dead letter is held to what the queue's samples show.
    pub fn with_likeness(&self, likeness: &Likeness) -> Self {
        match &self.0 {
            Some(mapped) if mapped.likeness != *likeness => {
                Self(Some(Arc::new(mapped.with_likeness(likeness))))
            }
            _ => self.clone(),
        }
    }

    /// Returns the format as the spec alone defines it.
    pub fn declared(&self) -> Self {
        self.with_likeness(&Likeness::default())
    }

    /// The fields of an envelope appear as headers that are named after their paths.
    pub fn mapping(&self) -> Option<&HeaderMapping> {
        Some(&self.0.as_ref()?.mapping)
    }

    /// Identifies how the spec says to read a dead letter. Brokers' dead letters have no mapping.
    pub fn mapping_digest(&self) -> Option<&str> {
        Some(&self.0.as_ref()?.digest)
    }

    /// Returns the marks of a source record, to compare with [`DeadLetter::marks`].
    pub fn marks(&self, original: &Record) -> Marks {
        self.0
            .as_ref()
            .map(|mapped| mapped.likeness.identifiers.of_original(original))
            .unwrap_or_default()
    }

    /// Returns `None` for the format of brokers.
    pub fn name(&self) -> Option<DeadLetterFormat> {
        self.0.as_ref().map(|mapped| mapped.name)
    }

    /// A dead letter that names no owner gets the queue's group.
    pub fn parse(&self, record: &Record) -> Result<DeadLetter, ParseDeadLetterError> {
        match &self.0 {
            Some(mapped) if mapped.is_wrapped(record) => mapped.parse(&self.unwrap(record.clone())),
            Some(mapped) => mapped.parse(record),
            None => broker::parse(record),
        }
    }

    /// Takes the message out of its envelope, if the format has one. Doing so twice changes
    /// nothing.
    pub fn unwrap(&self, record: Record) -> Record {
        match &self.0 {
            Some(mapped) => mapped.unwrap(record),
            None => record,
        }
    }

    /// Makes a fetcher unwrap the records of the dead-letter topic. They are also the originals of
    /// messages without a position.
    pub fn fetcher(&self, fetcher: Fetcher) -> Fetcher {
        let Some(mapped) = self.0.as_ref().filter(|mapped| {
            mapped.mapping.envelope.is_some() || knative::is_mapped(&mapped.mapping)
        }) else {
            return fetcher;
        };
        let format = self.clone();
        fetcher.transforming(&mapped.topic, move |record| format.unwrap(record))
    }

    /// The topic that a message is assumed to come from if its dead letter names none, and has no
    /// position to confirm that.
    pub fn assumed_topic(&self) -> Option<&str> {
        let mapping = &self.0.as_ref()?.mapping;
        let topic = mapping.topic.as_ref()?;

        let may_lack_position = mapping.offset.is_none() || mapping.position_optional;
        match &topic.value {
            Some(value) if may_lack_position => Some(value),
            _ => topic.default.as_deref(),
        }
    }

    /// Whether a replay would send a copy without the original's headers. A broker's has none.
    pub fn sends_copies_without_headers(&self) -> bool {
        self.0.is_none() || self.loses_headers()
    }

    /// Whether copies are trusted although they may lack the original's headers.
    pub fn loses_headers(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|mapped| mapped.mapping.copy == CopyFidelity::ExactPayload)
    }

    /// Returns the positions of the group's failures that the record's headers name, newest first.
    /// There are several if a dead letter was resent with its headers and failed again.
    pub fn named_failures(&self, record: &Record) -> Vec<Coordinates> {
        self.0
            .as_ref()
            .map(|mapped| mapped.named_failures(record))
            .unwrap_or_default()
    }

    pub fn can_name_earlier_failures(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|mapped| mapped.mapping.offset.is_some())
    }

    /// Whether the record has the headers of more than one failure. This is much cheaper than
    /// parsing them.
    pub fn has_repeated_headers(&self, record: &Record) -> bool {
        let offset = self
            .0
            .as_ref()
            .and_then(|mapped| mapped.mapping.offset.as_ref());
        offset.is_some_and(|offset| {
            record
                .headers
                .iter()
                .filter(|header| header.key == offset.header.as_bytes())
                .count()
                > 1
        })
    }

    /// Whether the record names `group` as the one that failed.
    pub fn names_owner(&self, record: &Record, group: &str) -> Answer {
        match &self.0 {
            Some(mapped) => mapped.names_owner(record, group),
            None => match record.header(broker::GROUP) {
                Some(name) if name == group.as_bytes() => Answer::Yes,
                Some(_) => Answer::No,
                None => Answer::Unknown,
            },
        }
    }

    /// Returns the fidelity of the copy, if that may be all that links a dead letter to the record
    /// that failed.
    pub fn identifying_copy(&self) -> Option<CopyFidelity> {
        let mapped = self
            .0
            .as_ref()
            .filter(|mapped| mapped.mapping.offset.is_none())?;
        Some(match mapped.mapping.copy {
            CopyFidelity::Reserialized if mapped.are_copies_recognizable => {
                CopyFidelity::ExactValue
            }
            copy => copy,
        })
    }

    /// Whether the failure of a replayed record can always be told from any other.
    pub fn are_returns_recognizable(&self) -> bool {
        self.identifying_copy() != Some(CopyFidelity::Reserialized)
    }

    /// Whether the writer of the dead letter added this header.
    pub fn is_context_header(&self, key: &[u8]) -> bool {
        match &self.0 {
            Some(mapped) => mapped.is_context_header(key),
            None => key.starts_with(broker::CONTEXT_PREFIX),
        }
    }

    /// Whether a header of the original record must not be replayed. A record that was once
    /// replayed by hand still has the framework's headers, which grow with each failure and can
    /// disable its retries.
    pub fn is_stale_header(&self, key: &[u8]) -> bool {
        self.0
            .as_ref()
            .is_some_and(|mapped| mapped.is_context_header(key))
    }

    /// Returns the dead letter's copy of the message, unless it has none.
    pub fn embedded(&self, dead_letter: &Record) -> Option<Record> {
        if dead_letter.key.is_none() && dead_letter.value.is_none() {
            return None;
        }
        let own_headers = || {
            dead_letter
                .headers
                .iter()
                .filter(|header| !self.is_context_header(header.key))
                .collect()
        };
        let has_headers = self
            .0
            .as_ref()
            .is_some_and(|mapped| mapped.mapping.copy != CopyFidelity::PayloadOnly);
        let headers = if has_headers {
            own_headers()
        } else {
            Headers::default()
        };
        Some(Record {
            key: dead_letter.key.clone(),
            value: dead_letter.value.clone(),
            headers,
            ..*dead_letter
        })
    }

    /// Whether the copy includes the original's headers.
    pub fn keeps_headers(&self) -> bool {
        self.0.as_ref().is_some_and(|mapped| {
            matches!(
                mapped.mapping.copy,
                CopyFidelity::Exact | CopyFidelity::Reserialized
            )
        })
    }

    /// Whether a dead letter has the timestamp of its original record. `timestamp_type` is the
    /// dead-letter topic's `message.timestamp.type`.
    pub fn keeps_timestamp(&self, timestamp_type: Option<&str>) -> bool {
        timestamp_type != Some("LogAppendTime")
            && self
                .0
                .as_ref()
                .is_some_and(|mapped| mapped.mapping.timestamp == DeadLetterTime::Original)
    }

    /// Applications can write dead letters in transactions. After an abort they process the record
    /// again, so such a dead letter does not stand for a failed message.
    pub fn isolation(&self) -> Isolation {
        if self.0.is_some() {
            Isolation::ReadCommitted
        } else {
            Isolation::ReadUncommitted
        }
    }

    /// Returns the message of the application's root exception. It may hold payload data, so a
    /// queue with masks hides it.
    pub fn error_message<'r>(&self, dead_letter: &'r Record) -> Option<&'r [u8]> {
        let mapped = self.0.as_ref()?;
        mapped.exception(dead_letter).message.map(|text| {
            if mapped.is_masked {
                HIDDEN.as_bytes()
            } else {
                text
            }
        })
    }

    /// Returns the application's stack trace. A queue with masks shows only its classes and frames.
    pub fn trace<'r>(&self, dead_letter: &'r Record) -> Option<Cow<'r, [u8]>> {
        let mapped = self.0.as_ref()?;
        let trace = mapped.exception(dead_letter).trace?;
        Some(if mapped.is_masked {
            Vec::from_iter(classes_and_frames(trace))
                .join(&b'\n')
                .into()
        } else {
            trace.into()
        })
    }

    /// Whether a search for this text would need the part of the errors that masks hide.
    pub fn may_hide_error(&self, text: &str) -> bool {
        self.0.as_ref().is_some_and(|mapped| {
            mapped.is_masked && !(mapped.has_classes() && looks_like_class(text))
        })
    }

    /// Returns what may be searched of the headers that describe the application's error.
    pub fn error_texts<'r>(&'r self, dead_letter: &'r Record) -> impl Iterator<Item = &'r [u8]> {
        let all = self
            .0
            .iter()
            .filter(|mapped| !mapped.is_masked)
            .flat_map(|mapped| mapped.error_texts(dead_letter));
        let masked = self.0.iter().filter(|mapped| mapped.is_masked);
        all.chain(
            masked
                .filter_map(|mapped| mapped.exception(dead_letter).trace)
                .flat_map(classes_and_frames),
        )
    }
}

/// Stands in for the owner of a dead letter that names only its source topic. No group's ID starts
/// with a space.
pub fn reader_of(topic: &str) -> String {
    format!("{READER_OF}{topic}")
}

/// Whether [`reader_of`] made the name.
pub fn is_reader_of_topic(owner: &str) -> bool {
    owner.starts_with(READER_OF)
}

fn check_offset(header: &str, offset: i64) -> Result<i64, ParseDeadLetterError> {
    if offset > MAX_OFFSET {
        Err(ParseDeadLetterError::OffsetTooLarge(header.into()))
    } else {
        Ok(offset)
    }
}

fn key_hash(record: &Record) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    hasher.write(record.key.as_deref()?);
    Some(hasher.finish())
}

/// Whether the topic is named like one that Kafka Streams creates for this application, or for any:
/// `APPLICATION-NAME-SUFFIX`.
pub fn is_internal_topic(topic: &str, application: Option<&str>) -> bool {
    let stem = INTERNAL_SUFFIXES
        .iter()
        .find_map(|suffix| topic.strip_suffix(suffix));
    stem.is_some_and(|stem| application.is_none_or(|id| stem.starts_with(&format!("{id}-"))))
}
