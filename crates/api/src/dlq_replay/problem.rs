//! The problems that a preview can report, and which of them block a replay.

use super::Remedy;
use crate::text::pluralize;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The subtype of the warning that `status.preview.received` has the details of.
pub const RECEIVED_SINCE: &str = "ReceivedSince";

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

    /// The message without its remedies. It is set if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub cause: Option<String>,

    /// Ways to resolve the problem, the recommended one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "atomic"))]
    pub remedies: Vec<Remedy>,
}

impl Problem {
    /// Creates a problem that blocks if its type does. A preview downgrades it to a warning if the
    /// affected messages are skipped.
    pub fn new(type_: ProblemType, messages: i64, message: impl Into<String>) -> Self {
        Self {
            type_,
            subtype: None,
            blocking: type_.blocks(),
            messages,
            message: message.into(),
            cause: None,
            remedies: Vec::new(),
        }
    }

    /// Adds a remedy to the list and to the message. Its description is [pluralized](pluralize) by
    /// the number of messages.
    ///
    /// ```
    /// use redrive_api::{Problem, ProblemType, Remedy, SpecField};
    ///
    /// let message = "2 messages have a newer record";
    /// let problem = Problem::new(ProblemType::NewerRecordSameKey, 2, message)
    ///     .with_remedy(Remedy::set("leave <it|them> out", [SpecField::SkipSuperseded.to(true)]));
    /// assert_eq!(
    ///     problem.message,
    ///     "2 messages have a newer record; to leave them out, create a DLQReplay with selection.skipSuperseded: true"
    /// );
    /// assert_eq!(problem.remedies[0].settings[0].as_flags(), "--skip-superseded");
    /// ```
    pub fn with_remedy(mut self, remedy: Remedy) -> Self {
        let remedy = Remedy {
            description: pluralize(self.messages, &remedy.description),
            ..remedy
        };
        self.cause.get_or_insert_with(|| self.message.clone());
        self.message += &format!("; {remedy}");
        self.remedies.push(remedy);
        self
    }

    /// Older plugins know no further problem types, so a new problem is a subtype of the nearest
    /// one.
    pub fn with_subtype(self, subtype: ProblemSubtype) -> Self {
        Self {
            subtype: Some(subtype.to_string()),
            ..self
        }
    }

    /// Whether the problem blocks, and every remedy for it needs another DLQReplay.
    pub fn needs_new_preview(&self) -> bool {
        // An edit cannot be corrected in place.
        let is_of_edit = self.subtype == Some(ProblemSubtype::EditFailed.to_string());
        self.blocking
            && (is_of_edit || !self.remedies.is_empty())
            && !self.remedies.iter().any(Remedy::keeps_preview)
    }

    /// Returns the text to show above the remedies. An older operator has only written the message,
    /// which includes its advice.
    pub fn cause(&self) -> &str {
        self.cause.as_deref().unwrap_or(&self.message)
    }

    /// Returns the subtype, or else the type.
    pub fn name(&self) -> String {
        self.subtype
            .clone()
            .unwrap_or_else(|| self.type_.to_string())
    }
}

/// The subtypes that this version reports. A status holds them as text, so that a plugin can read
/// those of a newer operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString)]
pub enum ProblemSubtype {
    AllowedReaders,
    BelowCommitInterval,
    EditFailed,
    EditMismatch,
    EditUnfinished,
    EditUnused,
    EditedBefore,
    ExactCopy,
    HeldBack,
    HiddenReaders,
    InexactCopy,
    InternalTopic,
    KeyOrder,
    LedgerWasLost,
    NoCoordinates,
    NotCommitted,
    OtherVersionSent,
    PositionsDiffer,
    PositionsSuspect,
    PredatesQueue,
    ReceivedSince,
    Reopened,
    RepeatsEffects,
    ReplayTopicInvalid,
    ReplayTopicMissing,
    ReplayTopicUnread,
    Republished,
    RetryTopicsUnknown,
    ReturnsUnrecognized,
    Tombstones,
    EncryptedForSource,
    OriginalNotFound,
    SameOriginal,
    SchemaUnchecked,
    SubjectMissing,
    LocksExpired,
}

/// The type of a preview problem.
#[derive(
    JsonSchema,
    Serialize,
    Deserialize,
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    strum::Display,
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
        let (blocking, warning): (Vec<_>, Vec<_>) = ProblemType::ALL
            .into_iter()
            .partition(|problem| problem.blocks());
        assert_eq!((blocking.len(), warning.len()), (14, 15));
    }
}
