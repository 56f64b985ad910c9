//! What can go wrong when a Kafka cluster is asked or changed, in sentences that name the broker or the resource.

use thiserror::Error;

use crate::connection::{ConnectionError, Refusal};
use crate::oauth::TokenError;
use crate::{ErrorKind, TopicId};

const THROTTLING_QUOTA_EXCEEDED: i16 = 89;

#[derive(Clone, Debug, Error)]
pub enum AdminError {
    #[error("Kafka does not answer: broker {address}: {reason}")]
    Unreachable { address: String, reason: String },
    #[error("Kafka does not take the credentials: broker {address}: {reason}")]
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
    #[error("Kafka has not answered whether it created topic {topic}")]
    AwaitCreation { topic: String },
    #[error("topic {topic} was created, but some of its partitions still have no leader")]
    AwaitLeaders { topic: String, id: TopicId },
    #[error("Kafka refuses to {action}: {refusal}")]
    Refused { action: String, refusal: Refusal },
    #[error("Kafka left {what} out of its answer to {action}")]
    LeftOut { action: String, what: String },
}

impl AdminError {
    /// The error for a refusal of `action`, a phrase that follows "refuses to". `right`: what it takes; see [`right_to`].
    pub fn refused(action: impl Into<String>, right: impl Into<String>, refusal: Refusal) -> Self {
        let action = action.into();
        if refusal.is_not_authorized() {
            Self::NotAuthorized { action, right: right.into(), refusal }
        } else {
            Self::Refused { action, refusal }
        }
    }

    /// `Transient` covers [`Self::is_unreachable`] and retriable broker errors that outlasted the request's own retries.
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

    /// The topic, partition or group that was named does not exist.
    pub fn is_unknown(&self) -> bool {
        self.refusal().is_some_and(Refusal::is_unknown)
    }

    /// No broker answered in time: nothing is known about what was asked, and a change may or may not have been made.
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

/// The text as one word of a command: Kafka allows anything in the names of groups and users.
pub fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// An operation of Kafka's ACLs on a topic or group, with the command that grants it.
pub fn right_to(operation: &str, kind: &str, name: &str) -> String {
    format!(
        "{operation} on {kind} {name} (kafka-acls.sh --bootstrap-server ... --add --allow-principal User:... --operation {operation} --{kind} {})",
        shell_word(name)
    )
}

impl From<ConnectionError> for AdminError {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::ReachBroker { address, reason } => Self::Unreachable { address, reason },
            ConnectionError::Authenticate { address, reason } => Self::Authenticate { address, reason },
            ConnectionError::TrustBroker { address, reason } => Self::TrustBroker { address, reason },
            ConnectionError::GetToken(error) => Self::GetToken(error),
            ConnectionError::FindBroker { id } => Self::Unreachable {
                address: id.to_string(),
                reason: "it is not among the cluster's live brokers".into(),
            },
            ConnectionError::AwaitAnswer { .. } | ConnectionError::KeepConnection { .. } => {
                Self::Unreachable { address: error.address().into(), reason: error.reason() }
            }
            ConnectionError::AwaitQuota { .. } => Self::Refused {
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
    fn errors_say_what_was_refused() {
        let error = AdminError::refused("create topic t", right_to("Create", "topic", "t"), Refusal::new(29, None));
        assert!(error.is_not_authorized());
        let told = "Kafka does not allow this principal to create topic t: TOPIC_AUTHORIZATION_FAILED. Grant it Create on topic t (kafka-acls.sh ";
        assert!(error.to_string().starts_with(told), "{error}");
        assert!(error.to_string().ends_with(" --operation Create --topic t)"), "{error}");
    }
}
