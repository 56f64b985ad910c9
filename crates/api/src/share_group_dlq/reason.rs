//! The condition reasons of a queue.

/// A condition reason of a queue. Users and alerts rely on these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::Display)]
pub enum DlqReason {
    // Supported
    Supported,
    ShareVersionTooLow,
    KafkaUnreachable,
    KafkaAuthFailed,
    /// Kafka responded with an error or an unexpected result.
    KafkaRefused,
    /// The brokers lack a request that Redrive needs, or refuse it for a reason other than ACLs.
    NotSupported,
    SecretMissing,
    SecretInvalid,
    /// The API server did not return a Secret or Strimzi `Kafka`, and no cached version exists.
    ApiServerUnavailable,
    ClusterChanged,
    // TopicReady
    Created,
    Exists,
    /// The topic is being created.
    Creating,
    /// The topic is being updated.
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
    /// The topic's `max.message.bytes` is too small for any dead letter.
    MessageSizeTooSmall,
    SameAsSource,
    TopicOperatorSilent,
    /// Strimzi's Topic Operator reports that the KafkaTopic is not ready.
    TopicOperatorRefused,
    /// Another client keeps reverting a dead-letter config that Redrive restores. Also a reason of
    /// GroupConfigured.
    ConfigReverted,
    // GroupConfigured
    Enforced,
    DriftCorrected,
    InvalidConfig,
    WaitingForTopic,
    NotAShareGroup,
    // ConsumerGroupDLQ only
    /// The group is a share group, and nothing writes its dead letters to the topic.
    NotAConsumerGroup,
    /// The records in the topic do not have the declared format.
    FormatMismatch,
    /// The dead letters do not say where their messages came from.
    CoordinatesMissing,
    /// The topic has dead letters that no queue owns. Also a warning of a ShareGroupDLQ.
    OtherOwner,
    // SchemasReady. The last two are also reasons of Degraded.
    SchemasAvailable,
    /// The schema registry is unreachable, slow or failing.
    SchemaRegistryUnavailable,
    /// A user has to correct `spec.payload`, or a Secret or ConfigMap that it names.
    PayloadConfigInvalid,
    // Replayable
    Replayable,
    /// The brokers offer no transactions, or would accept the writes of a fenced producer.
    TransactionsUnavailable,
    /// The group has no known source topic, so the right to write to it cannot be checked.
    TargetsUnknown,
    ReplayTopicMissing,
    /// The group is not subscribed to its replay topic.
    ReplayTopicUnread,
    // Ready
    Ready,
    ResourceConflict,
    DeletionBlocked,
    /// A bug stopped the last reconcile.
    InternalError,
    // Suspended
    Suspended,
    NotSuspended,
    // Degraded
    MessageSizeBelowSource,
    RetentionBelowSource,
    /// The dead-letter topic has under-replicated partitions. TopicReady has this reason too, if
    /// they reject dead letters.
    UnderReplicated,
    /// The brokers' own principals lack Write on the topic.
    BrokersNotAuthorized,
    /// Some of the principals that the brokers may be using lack Write on the topic.
    BrokerRightsUnclear,
    /// Kafka does not list the group, and `groupId` may be a mistake for another group.
    GroupNotSeen,
    /// Kafka cannot create an internal topic that share groups or transactions need.
    InternalTopicMissing,
    /// The ledger topic cannot be created, or the existing one is misconfigured.
    LedgerUnavailable,
    /// A password or token is sent without TLS. Supported has this reason if Redrive refuses to.
    CredentialsInClearText,
    PrefixDiffersBetweenBrokers,
    DeadLetterCycle,
    SharedTopic,
    BacklogExpiresSoon,
    /// Open messages can't be replayed, because their original records are gone and their dead
    /// letters have no payload.
    MessagesLost,
    /// A source topic has a shorter retention than the dead-letter topic, and `copyRecords` is off.
    SourceExpiresFirst,
    LedgerLost,
    /// The brokers do not reveal their configs, so some checks are skipped.
    BrokerConfigsHidden,
    /// Strimzi's Topic Operator has set a Warning condition on the KafkaTopic.
    TopicOperatorWarning,
    /// Kafka has deleted open messages.
    MessagesExpired,
    /// `status.recording` has a gap, so dead letters were lost or may have been.
    DeadLettersMissing,
    /// An open transaction hides records of the dead-letter topic.
    CountHeldBack,
    /// ACLs may hide groups that would also receive replayed messages.
    HiddenReaders,
    /// No recent message has what a mask names.
    MaskUnused,
    /// Automatic replay selects by an error text that the masks hide.
    ErrorTextMasked,
    /// Another queue for the same messages has a mask or an approval that this one lacks.
    LessProtected,
    /// The open messages could not be counted several times in a row.
    CountFailing,
    /// The queue was created for an empty topic, which now has records to detect the format from.
    FormatPending,
    NoWarnings,
    // Reconciling
    Progressing,
    UpToDate,
    // Stalled
    NotStalled,
    // Degraded
    /// A replica that lacks dead letters can become the leader of their partition.
    UncleanElection,
    /// The dead-letter topic or the ledger accepts no writes while one broker is down.
    TooFewReplicas,

    // Verified. Those that contradict the spec are also reasons of Ready and Degraded.
    Verified,
    /// Kafka has nothing yet that could confirm or contradict the spec.
    AwaitingEvidence,
    /// The dead letters come from topics that the group does not read.
    GroupMismatch,
    /// The group's failures arrive in another topic, or the declared one is a retry topic.
    TopicMismatch,
    SourceTopicMismatch,
    RetryTopicMismatch,
    /// The mapping names other records than those that failed.
    PositionMismatch,
    /// The dead letters' copies are not what the mapping says.
    CopyMismatch,
    /// The dead letters name their writer in another way than the spec expects.
    OwnerMismatch,

    // Degraded
    /// A patch owns a field, so that removing it from the manifest has no effect.
    FieldStuck,
    /// Brokers drop dead letters, and `spec.suspend` keeps Redrive from repairing that.
    DeadLettersLost,
}

impl DlqReason {
    /// Warnings that become the reason of Ready while it is True, so that `kubectl get` shows them.
    /// The topic and group match the spec, but the queue may still not work.
    pub const SEVERE_WARNINGS: [Self; 4] = [
        Self::BrokersNotAuthorized,
        Self::InternalTopicMissing,
        Self::GroupNotSeen,
        Self::LedgerUnavailable,
    ];

    /// Reasons that mean a broker drops or may drop dead letters, so a message that fails is lost.
    /// `UnderReplicated` is not listed because its effect depends on the partition and the
    /// duration; a replay checks that itself.
    const DATA_LOSS: [Self; 13] = [
        Self::ConfigReverted,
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

    /// Returns whether a condition's reason means that a broker drops or may drop dead letters.
    pub fn is_data_loss(reason: &str) -> bool {
        Self::DATA_LOSS
            .iter()
            .any(|loss| loss.to_string() == reason)
    }
}
