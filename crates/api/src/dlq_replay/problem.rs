//! What a preview finds that would go wrong, and which of it keeps a replay from starting.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Something that would go wrong, or that one should know.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// What kind of problem.
    #[serde(rename = "type")]
    pub type_: ProblemType,

    /// Whether it keeps a replay from starting.
    pub blocking: bool,

    /// Messages it is about.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// What is wrong, and the way out.
    #[schemars(length(max = 4096))]
    pub message: String,
}

impl Problem {
    /// A problem that blocks, or warns, as its type does. Those about single messages only warn where they are left out.
    pub fn new(type_: ProblemType, messages: i64, message: impl Into<String>) -> Self {
        Self { type_, blocking: type_.blocks(), messages, message: message.into() }
    }
}

/// What kind of problem a preview found.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProblemType {
    TargetMissing,
    NotAuthorized,
    PayloadUnavailable,
    TooLarge,
    KeyRequired,
    OtherReaders,
    DeadLettersWouldBeLost,
    GroupNotInitialised,
    NotFenceable,
    SourceRecreated,
    UnknownSource,
    NoSettlingGroup,
    TargetIsDeadLetterTopic,
    NoLiveConsumers,
    AlreadyReplayed,
    HeadersLost,
    PayloadExpiresSoon,
    DuplicateEntries,
    StepTimeoutShort,
    PartitionsDiffer,
    TimestampsImplausible,
    NewerRecordSameKey,
    AbortedOriginal,
    Superseded,
    KeyHashDiffers,
    OriginalTimestamps,
    ClusterNotReady,
    ConsumerMayStall,
    ExclusionUnused,
}

impl ProblemType {
    pub const ALL: [Self; 29] = [
        Self::TargetMissing,
        Self::NotAuthorized,
        Self::PayloadUnavailable,
        Self::TooLarge,
        Self::KeyRequired,
        Self::OtherReaders,
        Self::DeadLettersWouldBeLost,
        Self::GroupNotInitialised,
        Self::NotFenceable,
        Self::SourceRecreated,
        Self::UnknownSource,
        Self::NoSettlingGroup,
        Self::TargetIsDeadLetterTopic,
        Self::NoLiveConsumers,
        Self::AlreadyReplayed,
        Self::HeadersLost,
        Self::PayloadExpiresSoon,
        Self::DuplicateEntries,
        Self::StepTimeoutShort,
        Self::PartitionsDiffer,
        Self::TimestampsImplausible,
        Self::NewerRecordSameKey,
        Self::AbortedOriginal,
        Self::Superseded,
        Self::KeyHashDiffers,
        Self::OriginalTimestamps,
        Self::ClusterNotReady,
        Self::ConsumerMayStall,
        Self::ExclusionUnused,
    ];

    /// Whether it keeps a replay from starting; the others warn.
    pub fn blocks(self) -> bool {
        match self {
            Self::TargetMissing
            | Self::NotAuthorized
            | Self::PayloadUnavailable
            | Self::TooLarge
            | Self::KeyRequired
            | Self::OtherReaders
            | Self::DeadLettersWouldBeLost
            | Self::GroupNotInitialised
            | Self::NotFenceable
            | Self::SourceRecreated
            | Self::UnknownSource
            | Self::NoSettlingGroup
            | Self::TargetIsDeadLetterTopic
            | Self::ClusterNotReady => true,
            Self::NoLiveConsumers
            | Self::AlreadyReplayed
            | Self::HeadersLost
            | Self::PayloadExpiresSoon
            | Self::DuplicateEntries
            | Self::StepTimeoutShort
            | Self::PartitionsDiffer
            | Self::TimestampsImplausible
            | Self::NewerRecordSameKey
            | Self::AbortedOriginal
            | Self::Superseded
            | Self::KeyHashDiffers
            | Self::OriginalTimestamps
            | Self::ConsumerMayStall
            | Self::ExclusionUnused => false,
        }
    }
}

impl fmt::Display for ProblemType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::ProblemType;

    #[test]
    fn some_problems_block_and_others_warn() {
        let (blocking, warning): (Vec<_>, Vec<_>) = ProblemType::ALL.into_iter().partition(|problem| problem.blocks());
        assert_eq!((blocking.len(), warning.len()), (14, 15));
    }
}
