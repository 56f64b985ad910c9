//! The problems that a preview can report, and which of them block a replay.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A blocking problem or a warning.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// Type of the problem.
    #[serde(rename = "type")]
    pub type_: ProblemType,

    /// A more specific name for the problem, such as EditFailed or NotCommitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub subtype: Option<String>,

    /// Whether the problem prevents the replay from starting.
    pub blocking: bool,

    /// Number of affected messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The cause and how to fix it.
    #[schemars(length(max = 4096))]
    pub message: String,
}

impl Problem {
    /// Creates a problem that blocks if its type does. A preview downgrades it to a warning if the affected messages are skipped.
    pub fn new(type_: ProblemType, messages: i64, message: impl Into<String>) -> Self {
        Self { type_, subtype: None, blocking: type_.blocks(), messages, message: message.into() }
    }

    /// Returns the subtype, or else the type.
    pub fn name(&self) -> String {
        self.subtype.clone().unwrap_or_else(|| self.type_.to_string())
    }
}

/// The type of a preview problem.
#[derive(
    JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display,
)]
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

    /// Whether this type prevents a replay from starting. The other types are warnings.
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

#[cfg(test)]
mod tests {
    use super::ProblemType;

    #[test]
    fn some_problems_block_and_others_warn() {
        let (blocking, warning): (Vec<_>, Vec<_>) = ProblemType::ALL.into_iter().partition(|problem| problem.blocks());
        assert_eq!((blocking.len(), warning.len()), (14, 15));
    }
}
