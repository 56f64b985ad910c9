//! Errors from reading records.

use super::batch_error::BatchError;
use crate::admin::{AdminError, Refusal};
use crate::{Coordinates, ErrorKind};
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("could not continue reading at {at}: offset {} is out of range, so records were deleted during the read", at.offset)]
    FindOffset { at: Coordinates },
    #[error("could not continue reading at {at}: the topic or partition no longer exists or was recreated")]
    FindTopic { at: Coordinates },
    #[error("could not read at {at}: the operator is not authorized to read topic {}", at.topic)]
    Authorize { at: Coordinates },
    #[error("could not read at {at}: {refusal}")]
    ReadPartition { at: Coordinates, refusal: Refusal },
    #[error("could not read the record batch at {at}: {source}")]
    InvalidBatch { at: Coordinates, source: BatchError },
    #[error("could not get the start and end offsets of {at}: {source}")]
    AskOffsets { at: Coordinates, source: AdminError },
    #[error(
        "reading at {at} is throttled by a quota too low for one record batch; raise consumer_byte_rate or request_percentage of this user"
    )]
    Throttled { at: Coordinates },
    #[error("no records arrived from {at} for {} s{}", waited.as_secs(), cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default())]
    AwaitRecords { at: Coordinates, waited: Duration, cause: Option<String> },
}

impl ReadError {
    /// `Transient` is [`Self::is_unreachable`], except that the two overlap on authorization errors, which are
    /// `Denied`.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Authorize { .. } => ErrorKind::Denied,
            Self::AskOffsets { source, .. } if source.kind() == ErrorKind::Denied => ErrorKind::Denied,
            Self::ReadPartition { refusal, .. } if refusal.is_not_authorized() => ErrorKind::Denied,
            _ if self.is_unreachable() => ErrorKind::Transient,
            _ => ErrorKind::Terminal,
        }
    }

    /// Whether the read timed out, or failed on an offset lookup or a broker error that has no variant of its own.
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::AwaitRecords { .. } | Self::AskOffsets { .. } | Self::ReadPartition { .. })
    }
}
