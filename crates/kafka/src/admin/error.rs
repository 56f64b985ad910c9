//! Errors from admin requests. Each message names the broker or the resource.

use thiserror::Error;

use crate::connection::{ConnectionError, Refusal};
use crate::oauth::TokenError;
use crate::{ErrorKind, TopicId};

const THROTTLING_QUOTA_EXCEEDED: i16 = 89;

#[derive(Clone, Debug, Error)]
pub enum AdminError {
    #[error("Kafka is unreachable: broker {address}: {reason}")]
    Unreachable { address: String, reason: String },
    #[error("Kafka rejected the credentials: broker {address}: {reason}")]
    Authenticate { address: String, reason: String },
    #[error("the Kafka broker is not trusted: {address}: {reason}")]
    TrustBroker { address: String, reason: String },
    #[error(transparent)]
    GetToken(#[from] TokenError),
    #[error("the connection to Kafka cannot be used: {0}")]
    UseConnection(ConnectionError),
    #[error("Kafka does not allow this principal to {action}: {refusal}. Grant it {right}")]
    NotAuthorized { action: String, right: String, refusal: Refusal },
    #[error("topic {topic} already exists")]
    TopicExists { topic: String },
    #[error("Kafka has not confirmed whether it created topic {topic}")]
    AwaitCreation { topic: String },
    #[error("topic {topic} was created, but some of its partitions still have no leader")]
    AwaitLeaders { topic: String, id: TopicId },
    #[error("Kafka refused to {action}: {refusal}")]
    Refused { action: String, refusal: Refusal },
    #[error("Kafka omitted {what} from its response to {action}")]
    IncompleteResponse { action: String, what: String },
}

impl AdminError {
    /// Wraps a broker error. `action` completes "refused to", and `right` describes the ACL that the action requires.
    pub fn refused(action: impl Into<String>, right: impl Into<String>, refusal: Refusal) -> Self {
        let action = action.into();
        if refusal.is_not_authorized() {
            Self::NotAuthorized { action, right: right.into(), refusal }
        } else {
            Self::Refused { action, refusal }
        }
    }

    /// `Transient` covers [`Self::is_unreachable`] and retriable broker errors that outlasted the deadline.
    pub fn kind(&self) -> ErrorKind {
        if self.refusal().is_some_and(Refusal::is_not_authorized) {
            ErrorKind::Denied
        } else if self.is_unreachable() || self.refusal().is_some_and(Refusal::is_passing) {
            ErrorKind::Transient
        } else {
            ErrorKind::Terminal
        }
    }

    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::NotAuthorized { refusal, .. } | Self::Refused { refusal, .. } => Some(refusal),
            _ => None,
        }
    }

    pub fn is_not_authorized(&self) -> bool {
        matches!(self, Self::NotAuthorized { .. })
    }

    /// The topic, partition or group in the request does not exist.
    pub fn is_unknown(&self) -> bool {
        self.refusal().is_some_and(Refusal::is_unknown)
    }

    /// No broker responded in time, so a requested change may or may not have been applied.
    pub fn is_unreachable(&self) -> bool {
        matches!(
            self,
            Self::Unreachable { .. }
                | Self::Authenticate { .. }
                | Self::TrustBroker { .. }
                | Self::GetToken(_)
                | Self::AwaitCreation { .. }
        )
    }
}

/// Quotes text for a shell command, because Kafka allows any character in group and user names.
pub fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// Describes an ACL on a topic or group, with the command that grants it.
pub fn right_to(operation: &str, kind: &str, name: &str) -> String {
    format!(
        "{operation} on {kind} {name} (kafka-acls.sh --bootstrap-server ... --add --allow-principal User:... --operation {operation} --{kind} {})",
        shell_word(name)
    )
}

impl From<ConnectionError> for AdminError {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::Unreachable { address, reason } => Self::Unreachable { address, reason },
            ConnectionError::AuthenticationFailed { address, reason } => Self::Authenticate { address, reason },
            ConnectionError::UntrustedBroker { address, reason } => Self::TrustBroker { address, reason },
            ConnectionError::Token(error) => Self::GetToken(error),
            ConnectionError::UnknownBroker { id } => Self::Unreachable {
                address: id.to_string(),
                reason: "it is not among the cluster's live brokers".into(),
            },
            ConnectionError::TimedOut { .. } | ConnectionError::Disconnected { .. } => {
                Self::Unreachable { address: error.address().into(), reason: error.reason() }
            }
            ConnectionError::Throttled { .. } => Self::Refused {
                action: "change topics for now".into(),
                refusal: Refusal::new(THROTTLING_QUOTA_EXCEEDED, Some(&error.to_string())),
            },
            other => Self::UseConnection(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_names_action_and_acl() {
        let error = AdminError::refused("create topic t", right_to("Create", "topic", "t"), Refusal::new(29, None));
        assert!(error.is_not_authorized());
        let expected = "Kafka does not allow this principal to create topic t: TOPIC_AUTHORIZATION_FAILED. Grant it Create on topic t (kafka-acls.sh ";
        assert!(error.to_string().starts_with(expected), "{error}");
        assert!(error.to_string().ends_with(" --operation Create --topic t)"), "{error}");
    }
}
