//! The reasons a ShareGroupDLQ's conditions give.

use std::fmt;

/// Reasons of the conditions of a ShareGroupDLQ: a word that users, alerts and tests rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DlqReason {
    // Supported
    Supported,
    ShareVersionTooLow,
    KafkaUnreachable,
    KafkaAuthFailed,
    /// Kafka answers, but not as it should.
    KafkaRefused,
    SecretMissing,
    SecretInvalid,
    /// The Kubernetes API server does not tell what a Secret or a Strimzi `Kafka` says, and it was never read before.
    ApiServerUnavailable,
    ClusterChanged,
    // TopicReady
    Created,
    Exists,
    /// The topic is being created.
    Creating,
    /// The topic is being changed.
    Changing,
    PrefixMismatch,
    InvalidTopicName,
    CreationNotAllowed,
    TopicMissing,
    NotEnabledForGroups,
    AdoptionNotAllowed,
    NotAuthorized,
    PartitionDecreaseNotSupported,
    ReplicationFactorDiffers,
    CompactedTopic,
    /// No dead letter fits into the topic.
    MessageSizeTooSmall,
    SameAsSource,
    TopicOperatorSilent,
    /// The topic operator says that the KafkaTopic is not ready.
    TopicOperatorRefused,
    // GroupConfigured
    Enforced,
    DriftCorrected,
    InvalidConfig,
    WaitingForTopic,
    NotAShareGroup,
    // Ready
    Ready,
    ResourceConflict,
    DeletionBlocked,
    // Suspended
    Suspended,
    NotSuspended,
    // Degraded
    MessageSizeBelowSource,
    RetentionBelowSource,
    /// Of TopicReady too, where partitions take no dead letters for it.
    UnderReplicated,
    /// The brokers' own users lack Write on the topic.
    BrokersNotAuthorized,
    /// Some of those who may be the brokers' users do.
    BrokerRightsUnclear,
    /// Kafka lists no such group, and another may be meant.
    GroupNotSeen,
    /// Kafka can't make a topic of its own that share groups or transactions need.
    InternalTopicMissing,
    /// Kafka would not make the ledger, or the one that is there is unfit.
    LedgerUnavailable,
    CredentialsInClearText,
    PrefixDiffersBetweenBrokers,
    DeadLetterCycle,
    SharedTopic,
    BacklogExpiresSoon,
    LedgerLost,
    NoWarnings,
    // Reconciling
    Progressing,
    UpToDate,
    // Stalled
    NotStalled,
}

impl DlqReason {
    /// Warnings that Ready gives as its reason while it is True, so that `kubectl get` shows them: topic and group are as
    /// declared, and yet the queue may not do its job.
    pub const GRAVE: [Self; 4] =
        [Self::BrokersNotAuthorized, Self::InternalTopicMissing, Self::GroupNotSeen, Self::LedgerUnavailable];

    /// The reasons for which a broker drops dead letters, or may do so: a message that fails while one of them holds is lost.
    /// With `UnderReplicated` that depends on the partition, and on how long it lasts: a replay looks at that itself.
    pub const LOSING: [Self; 12] = [
        Self::ShareVersionTooLow,
        Self::PrefixMismatch,
        Self::InvalidTopicName,
        Self::CreationNotAllowed,
        Self::TopicMissing,
        Self::Creating,
        Self::NotEnabledForGroups,
        Self::CompactedTopic,
        Self::MessageSizeTooSmall,
        Self::SameAsSource,
        Self::TopicOperatorSilent,
        Self::TopicOperatorRefused,
    ];
}

impl fmt::Display for DlqReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
