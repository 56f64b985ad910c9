//! Why an action of a plan was not carried out.

use crate::controllers::share_group_dlq::strimzi::client::KafkaTopicError;
use crate::kafka::TopicId;
use crate::kafka::admin::AdminError;
use thiserror::Error;

/// Why an action was not carried out.
#[derive(Debug, Error)]
pub enum ApplyError {
    #[error(transparent)]
    ChangeKafka(#[from] AdminError),
    #[error(transparent)]
    WriteKafkaTopic(#[from] KafkaTopicError),
}

impl ApplyError {
    /// Of a topic that was to be created.
    pub fn of_creation(&self) -> Creation {
        match self {
            Self::ChangeKafka(AdminError::AwaitCreation { .. }) => Creation::Unanswered,
            Self::ChangeKafka(AdminError::TopicExists { .. }) => Creation::AsBefore,
            Self::ChangeKafka(error) if error.is_unreachable() => Creation::AsBefore,
            _ => Creation::Refused,
        }
    }

    /// The topic that was made all the same.
    pub fn created(&self) -> Option<TopicId> {
        match self {
            Self::ChangeKafka(AdminError::AwaitLeaders { id, .. }) => Some(*id),
            _ => None,
        }
    }
}

/// What is known of a topic that was not created as far as Kafka's answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Creation {
    /// It will be seen whether it is made.
    Unanswered,
    /// No more than was known before: an earlier request may have made it, or somebody else.
    AsBefore,
    Refused,
}
