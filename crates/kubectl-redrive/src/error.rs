//! What went wrong, as one reads it.

use kube::Error;
use std::fmt;

/// A sentence for the user, with the way out.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Failure(pub String);

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    /// `doing`: what the user wanted, as in "replay payments".
    pub fn of(doing: &str, error: &Error) -> Self {
        let Error::Api(answer) = error else { return unreachable(error) };
        let cause = cause(&answer.message);
        match answer.code {
            401 => Self("The cluster does not know you any more: log in again.".into()),
            403 => Self(format!("You may not {doing}: {cause}")),
            404 if answer.message.contains("could not find the requested resource") => not_installed(),
            _ => Self(format!("Could not {doing}: {cause}")),
        }
    }
}

pub fn not_installed() -> Failure {
    Failure::new(
        "Redrive is not installed in this cluster: it has no ShareGroupDLQs. Install it, or name another --context.",
    )
}

pub fn unreachable(error: &impl fmt::Display) -> Failure {
    Failure(format!("The cluster does not answer: {error}"))
}

/// What the API server says after the object's name and the policy's.
fn cause(message: &str) -> &str {
    let markers = ["denied request: ", "is forbidden: ", "is invalid: "];
    let after = |marker: &&str| message.split_once(*marker).map(|(_, rest)| rest);
    markers.iter().find_map(after).unwrap_or(message)
}

#[cfg(test)]
mod tests {
    use super::cause;

    #[test]
    fn the_cause_is_told_without_what_the_api_server_puts_before_it() {
        let policy = "dlqreplays.redrive.dev \"x\" is forbidden: ValidatingAdmissionPolicy 'redrive' with binding 'redrive' denied request: you may not replay";
        assert_eq!(cause(policy), "you may not replay");
        assert_eq!(cause("DLQReplay.redrive.dev \"x\" is invalid: spec.canary: too large"), "spec.canary: too large");
        assert_eq!(cause("something else"), "something else");
    }
}
