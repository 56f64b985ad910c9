//! The errors from executing a plan.

use crate::connect::strimzi::client::KafkaTopicError;
use crate::kafka::TopicId;
use crate::kafka::admin::AdminError;
use thiserror::Error;

/// The reason that an action failed.
#[derive(Debug, Error)]
pub enum ApplyError {
    #[error(transparent)]
    Kafka(#[from] AdminError),
    #[error(transparent)]
    KafkaTopic(#[from] KafkaTopicError),
}

impl ApplyError {
    /// Classifies the error of a `CreateTopic` action.
    pub fn creation_outcome(&self) -> CreationOutcome {
        match self {
            Self::Kafka(AdminError::CreationUnconfirmed { .. }) => CreationOutcome::Unconfirmed,
            Self::Kafka(AdminError::TopicExists { .. }) => CreationOutcome::Inconclusive,
            Self::Kafka(error) if error.is_unreachable() => CreationOutcome::Inconclusive,
            _ => CreationOutcome::Rejected,
        }
    }

    /// Returns the ID of the topic if it was created despite the error.
    pub fn created(&self) -> Option<TopicId> {
        match self {
            Self::Kafka(AdminError::LeadersPending { id, .. }) => Some(*id),
            _ => None,
        }
    }
}

/// What a failed create request reveals about the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreationOutcome {
    /// Kafka did not confirm the request in time, so the topic may still appear.
    Unconfirmed,
    /// The error adds no information. An earlier request or another client may have created the
    /// topic.
    Inconclusive,
    Rejected,
}
