//! Why a look at a DLQReplay failed.

use crate::controllers::replay::status::writer;
use thiserror::Error;

#[derive(Debug, Error)]
pub enum ReconcileError {
    #[error("the API server refused or did not answer: {0}")]
    AskApiServer(#[source] Box<kube::Error>),
    #[error("the API server refuses the status: {0}")]
    WriteStatus(String),
    #[error("the lease was lost on the way")]
    KeepLease,
    #[error("the reconcile broke down")]
    FinishReconcile,
}

impl From<kube::Error> for ReconcileError {
    fn from(error: kube::Error) -> Self {
        Self::AskApiServer(Box::new(error))
    }
}

impl ReconcileError {
    pub fn of_status(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(answer) if writer::is_refusal(answer.code) => Self::WriteStatus(answer.message),
            error => error.into(),
        }
    }

    /// Whether the object was written to, or deleted, in the meantime: then it is looked at anew.
    pub fn is_outdated(&self) -> bool {
        let Self::AskApiServer(error) = self else { return false };
        matches!(&**error, kube::Error::Api(answer) if answer.is_conflict() || answer.is_not_found())
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Self::AskApiServer(_) => "AskApiServer",
            Self::WriteStatus(_) => "StatusRefused",
            Self::KeepLease => "KeepLease",
            Self::FinishReconcile => "FinishReconcile",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    #[test]
    fn what_is_refused_is_told_apart_from_what_was_overtaken() {
        let table = [
            (403, "Forbidden", "StatusRefused", false),
            (422, "Invalid", "StatusRefused", false),
            (409, "Conflict", "AskApiServer", true),
        ];
        for (code, reason, kind, is_outdated) in table {
            let answer = Status::failure("why", reason).with_code(code);
            let error = ReconcileError::of_status(kube::Error::Api(answer.boxed()));
            assert_eq!((error.kind(), error.is_outdated()), (kind, is_outdated), "{code}");
        }
    }
}
