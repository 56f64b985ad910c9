//! Reports an action that failed in the check that it concerns.

use super::{Check, Checks, KafkaAction, Reason};
use crate::connect::strimzi::client::KafkaTopicError;
use crate::controllers::queue::common::plan::checks::reason_for;
use crate::controllers::queue::share::apply::error::ApplyError;
use crate::kafka::admin::AdminError;
use redrive_core::verify::setup::config_validation::rejected_topic;

/// Kafka's error code for an illegal topic name, or one that differs from another only in `.` and
/// `_`.
const INVALID_TOPIC: i16 = 17;

impl Checks {
    /// Updates the checks after `action` failed.
    pub fn after_failure(self, action: &KafkaAction, error: &ApplyError) -> Self {
        match error {
            ApplyError::Kafka(error) => self.after_kafka_error(action, error),
            ApplyError::KafkaTopic(KafkaTopicError::Conflict { .. }) => self,
            ApplyError::KafkaTopic(error @ KafkaTopicError::Forbidden { .. }) => Self {
                topic: Check::stalled(Reason::NotAuthorized, error.to_string()),
                ..self
            },
            ApplyError::KafkaTopic(error @ KafkaTopicError::Unavailable { .. }) => {
                let message = format!("{error}. Redrive will retry");
                Self {
                    topic: Check::progressing(Reason::TopicOperatorSilent, message),
                    ..self
                }
            }
            ApplyError::KafkaTopic(error) => Self {
                topic: Check::stalled(Reason::InvalidConfig, error.to_string()),
                ..self
            },
        }
    }

    fn after_kafka_error(mut self, action: &KafkaAction, error: &AdminError) -> Self {
        let reason = match (reason_for(error), error) {
            // The topic exists or soon will, and the next reconcile will see it.
            (_, AdminError::TopicExists { .. } | AdminError::LeadersPending { .. }) => return self,
            (_, AdminError::CreationUnconfirmed { .. }) => {
                let message = format!("{error}. Redrive will check whether the topic appears");
                return Self {
                    topic: Check::progressing(Reason::Creating, message),
                    ..self
                };
            }
            (Reason::KafkaUnreachable | Reason::KafkaAuthFailed | Reason::SecretInvalid, _) => {
                return self.disconnected(error);
            }
            (Reason::KafkaRefused, _) => Reason::InvalidConfig,
            (reason, _) => reason,
        };
        let failed = match error.broker_error() {
            Some(broker_error) if broker_error.is_retriable() => {
                Check::progressing(Reason::KafkaRefused, format!("{error}. Redrive will retry"))
            }
            Some(broker_error) if broker_error.code == INVALID_TOPIC => Check::stalled(
                Reason::InvalidTopicName,
                format!(
                    "{error}. Delete this ShareGroupDLQ and create one with another \
                     spec.topic.name"
                ),
            ),
            _ if reason == Reason::InvalidConfig && action.concerns_topic() => {
                rejected_topic(error).into()
            }
            _ => Check::stalled(reason, error.to_string()),
        };
        if action.concerns_topic() {
            self.topic = failed;
        } else {
            self.group = failed;
        }
        self
    }

    fn disconnected(self, error: &AdminError) -> Self {
        let unknown = Self::without_kafka(Check::kafka_error(error), self.kind, self.suspended);
        Self {
            schemas: self.schemas,
            conflict: self.conflict,
            warnings: self.warnings,
            ..unknown
        }
    }
}
