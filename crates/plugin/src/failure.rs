//! The error type of the plugin and the dashboard.

use kube::client::AuthError;
use std::error::Error;

/// An error for the user. The message gives the cause, then the remedy.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub kind: FailureKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request is invalid, or not possible in the current state.
    Rejected,
    Unauthenticated,
    Forbidden,
    NotFound,
    /// The cluster has no CRD for this kind of object.
    NotInstalled,
    /// Queues of both kinds have the name.
    Ambiguous,
    /// The operator and its connection work, but Kafka took too long.
    KafkaSlow,
    /// The cluster or the operator is not responding. A retry may succeed.
    Unavailable,
}

impl FailureKind {
    pub fn with_message(self, message: impl Into<String>) -> Failure {
        Failure {
            kind: self,
            message: message.into(),
        }
    }
}

impl Failure {
    /// The installed Redrive has ignored a part of the request.
    pub fn outdated() -> Self {
        Self::new(
            "The installed Redrive is too old for this plugin. Upgrade the operator and its CRDs.",
        )
    }

    pub fn new(message: impl Into<String>) -> Self {
        FailureKind::Rejected.with_message(message)
    }

    /// Whether the object does not exist as far as this user can see.
    pub fn is_invisible(&self) -> bool {
        matches!(
            self.kind,
            FailureKind::NotFound | FailureKind::NotInstalled | FailureKind::Forbidden
        )
    }

    /// `operation` completes the sentence "Could not ...", as in "replay payments".
    pub fn from_kube(operation: &str, error: &kube::Error) -> Self {
        // Renewing the credentials, or starting kubectl, fails inside a request. Clients are
        // nested, and so are their errors.
        if let kube::Error::Service(inner) = error {
            let nested = || {
                inner
                    .downcast_ref()
                    .map(|error| Self::from_kube(operation, error))
            };
            let from_auth = || inner.downcast_ref().map(Self::from_auth);
            if let Some(failure) = inner
                .downcast_ref()
                .cloned()
                .or_else(from_auth)
                .or_else(nested)
            {
                return failure;
            }
        }
        match error {
            kube::Error::Api(status) => Self::from_status(operation, status.code, &status.message),
            kube::Error::Auth(error) => Self::from_auth(error),
            kube::Error::SerdeError(error) => Self::new(format!(
                "Could not {operation}: invalid response ({error}). Use the plugin version that \
                 matches the operator."
            )),
            // No request was sent, because a name that the user typed is not valid in a URL.
            kube::Error::BuildRequest(error) => {
                Self::new(format!("Could not {operation}: {error}"))
            }
            _ => FailureKind::Unavailable.with_message(format!(
                "The cluster is not responding: {}. Check your network and your kubeconfig's \
                 server.",
                root_cause(error)
            )),
        }
    }

    fn from_auth(error: &AuthError) -> Self {
        let cause = match error {
            // The error itself has the command's arguments and its output.
            AuthError::AuthExecRun { out, .. } => {
                format!(
                    "the auth-provider's command failed ({}).\n{}",
                    out.status,
                    String::from_utf8_lossy(&out.stderr)
                )
            }
            _ => root_cause(error),
        };
        FailureKind::Unauthenticated.with_message(format!("Authentication failed: {cause}"))
    }

    fn from_status(operation: &str, code: u16, message: &str) -> Self {
        let cause = without_preamble(message);
        let is_unknown_kind =
            message.contains("the requested resource") || message.contains("page not found");
        match code {
            // The CRD lacks a field of a strict request.
            400 | 422 if message.contains("strict decoding error: unknown field") => {
                Self::outdated()
            }
            401 => FailureKind::Unauthenticated
                .with_message("The cluster rejected your credentials. Log in again."),
            403 => FailureKind::Forbidden
                .with_message(format!("You are not allowed to {operation}: {cause}")),
            404 if is_unknown_kind => FailureKind::NotInstalled.with_message(format!(
                "Could not {operation}: Redrive is not installed in this cluster, or is older \
                 than this plugin. Install it, or check that this is the right cluster."
            )),
            404 => FailureKind::NotFound.with_message(format!("Could not {operation}: {cause}")),
            429 | 500.. => {
                FailureKind::Unavailable.with_message(format!("Could not {operation}: {cause}"))
            }
            _ => Self::new(format!("Could not {operation}: {cause}")),
        }
    }
}

/// Returns the innermost error, because the HTTP client's outer errors say little more than "client
/// error".
fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// Strips the object and policy names from the start of an API server message.
fn without_preamble(message: &str) -> &str {
    let after = |marker| message.split_once(marker).map(|(_, rest)| rest);
    ["denied request: ", "is forbidden: ", "is invalid: "]
        .into_iter()
        .find_map(after)
        .unwrap_or(message)
}

pub fn unless_forbidden<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.kind == FailureKind::Forbidden => Ok(None),
        other => other.map(Some),
    }
}

/// Capitalizes an operator message, unless it starts with a field or object name.
pub fn sentence(message: &str) -> String {
    let is_word = message
        .split([' ', ':', ','])
        .next()
        .is_some_and(|word| word.chars().all(char::is_lowercase));
    match message.split_at_checked(1) {
        Some((first, rest)) if is_word => first.to_uppercase() + rest,
        _ => message.into(),
    }
}
