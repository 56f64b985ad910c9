//! What went wrong, as a user reads it.

use std::error::Error;

/// A sentence with the cause, and the way out.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub kind: FailureKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// What was asked for can't be done as it stands.
    Refused,
    Unauthenticated,
    Forbidden,
    NotFound,
    /// The cluster or the operator does not answer. It may later.
    Unavailable,
}

impl FailureKind {
    pub fn saying(self, message: impl Into<String>) -> Failure {
        Failure { kind: self, message: message.into() }
    }
}

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        FailureKind::Refused.saying(message)
    }

    /// `doing`: what the user wanted, as in "replay payments".
    pub fn of(doing: &str, error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(answer) => Self::of_answer(doing, answer.code, &answer.message),
            kube::Error::Auth(error) => {
                FailureKind::Unauthenticated.saying(format!("The login failed: {}", root_cause(error)))
            }
            kube::Error::SerdeError(error) => Self::new(format!(
                "Could not {doing}: the answer can't be read ({error}). Use the plugin of the operator's version."
            )),
            _ => FailureKind::Unavailable.saying(format!("The cluster does not answer: {}", root_cause(error))),
        }
    }

    fn of_answer(doing: &str, code: u16, message: &str) -> Self {
        let cause = without_preamble(message);
        let is_unknown_kind = message.contains("the requested resource") || message.contains("page not found");
        match code {
            401 => FailureKind::Unauthenticated.saying("The cluster does not accept your login. Log in again."),
            403 => FailureKind::Forbidden.saying(format!("You may not {doing}: {cause}")),
            404 if is_unknown_kind => Self::new(format!(
                "Could not {doing}: Redrive is not installed in this cluster, or is older than this plugin. \
                 Install it, or name another --context."
            )),
            404 => FailureKind::NotFound.saying(format!("Could not {doing}: {cause}")),
            429 | 500.. => FailureKind::Unavailable.saying(format!("Could not {doing}: {cause}")),
            _ => Self::new(format!("Could not {doing}: {cause}")),
        }
    }
}

/// The outer errors of an HTTP client say little more than "client error".
fn root_cause(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

/// What the API server says after the names of the object and the policy.
fn without_preamble(message: &str) -> &str {
    let after = |marker| message.split_once(marker).map(|(_, rest)| rest);
    ["denied request: ", "is forbidden: ", "is invalid: "].into_iter().find_map(after).unwrap_or(message)
}

pub fn unless_forbidden<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.kind == FailureKind::Forbidden => Ok(None),
        other => other.map(Some),
    }
}
