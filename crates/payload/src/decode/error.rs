//! Why a payload cannot be decoded. No error quotes payload data.

use std::fmt;

use super::{Format, MAX_BYTES, MAX_DEPTH, MAX_ITEMS, MAX_TEXT_BYTES};
use crate::{SchemaError, SchemaId};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// `position` counts from the first byte of the key or value, including any prefix, starting
    /// at 0.
    #[error("{format} {defect}, at byte {position}")]
    Malformed {
        format: Format,
        defect: Defect,
        position: usize,
    },
    /// The position would show the length of a masked value.
    #[error("{format} {defect}")]
    MalformedAndHidden { format: Format, defect: Defect },
    #[error("binary data in an unknown format")]
    Binary,
    #[error("schema {0} is not in the registry")]
    SchemaMissing(SchemaId),
    #[error("schema {0} does not define the record's message type")]
    UnknownMessageType(SchemaId),
    #[error("schema {0} cannot be used: {1}")]
    SchemaInvalid(SchemaId, SchemaError),
    #[error("schema {0} has not been loaded from the registry")]
    SchemaNotLoaded(SchemaId),
    #[error("needs schema {0}, but the queue has no schema registry")]
    NoRegistry(SchemaId),
    #[error("{0} is not supported")]
    Unsupported(&'static str),
    #[error("too large to decode: {0}")]
    Limit(Limit),
}

impl DecodeError {
    /// Whether the record is at fault, rather than the queue's configuration or a limit of Redrive.
    /// Only such records are `$malformed`, so that dismissing those never discards messages that a
    /// consumer can read.
    pub fn is_malformed(&self) -> bool {
        matches!(
            self,
            Self::Malformed { .. }
                | Self::MalformedAndHidden { .. }
                | Self::Binary
                | Self::SchemaMissing(_)
                | Self::UnknownMessageType(_)
        )
    }

    /// Translates the position, for an error in a part or a transcoded copy of the payload.
    pub(super) fn map_position(mut self, translate: impl FnOnce(usize) -> usize) -> Self {
        if let Self::Malformed { position, .. } = &mut self {
            *position = translate(*position);
        }
        self
    }
}

/// What is wrong with a malformed payload. It displays as a predicate, after the name of the
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Defect {
    #[error("ends early")]
    EndsEarly,
    #[error("has extra data after its end")]
    TrailingData,
    #[error("is malformed: expected {0}")]
    Expected(&'static str),
    #[error("has an invalid {0}")]
    Invalid(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    Bytes,
    Depth,
    Items,
    Text,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bytes => write!(f, "more than {} MiB", MAX_BYTES >> 20),
            Self::Depth => write!(f, "more than {MAX_DEPTH} levels of nesting"),
            Self::Items => write!(f, "more than {},000 fields and items", MAX_ITEMS / 1000),
            Self::Text => write!(
                f,
                "more than {} MiB of names and text",
                MAX_TEXT_BYTES >> 20
            ),
        }
    }
}
