//! What can stand in the way of reading records.

use super::batch_error::BatchError;
use crate::admin::{AdminError, Refusal};
use crate::{Coordinates, ErrorKind};
use std::time::Duration;

/// Why records could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("could not read on at {at}: offset {} is not in the partition, so records were deleted meanwhile", at.offset)]
    FindOffset { at: Coordinates },
    #[error("could not read on at {at}: the topic or partition does not exist any more, or was made anew")]
    FindTopic { at: Coordinates },
    #[error("could not read at {at}: the operator may not read the topic {}", at.topic)]
    Authorize { at: Coordinates },
    #[error("could not read at {at}: {refusal}")]
    ReadPartition { at: Coordinates, refusal: Refusal },
    #[error("could not read the batch of records at {at}: {source}")]
    ReadBatch { at: Coordinates, source: BatchError },
    #[error("could not ask for the first and last offset of {at}: {source}")]
    AskOffsets { at: Coordinates, source: AdminError },
    #[error(
        "reading at {at} is throttled by a quota that lets no batch through; raise consumer_byte_rate or request_percentage of this user"
    )]
    AwaitQuota { at: Coordinates },
    #[error("nothing came from {at} on for {} s{}", waited.as_secs(), fault.as_ref().map(|fault| format!(": {fault}")).unwrap_or_default())]
    AwaitRecords { at: Coordinates, waited: Duration, fault: Option<String> },
}

impl ReadError {
    /// `Transient` is [`Self::is_unreachable`], except that the two overlap on authorization errors, which are `Denied`.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Authorize { .. } => ErrorKind::Denied,
            Self::AskOffsets { source, .. } if source.kind() == ErrorKind::Denied => ErrorKind::Denied,
            Self::ReadPartition { refusal, .. } if refusal.is_not_authorized() => ErrorKind::Denied,
            _ if self.is_unreachable() => ErrorKind::Transient,
            _ => ErrorKind::Terminal,
        }
    }

    /// Whether the brokers did not answer, or have no leader for the partition, rather than refused.
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::AwaitRecords { .. } | Self::AskOffsets { .. } | Self::ReadPartition { .. })
    }
}
