//! The errors of a DLQReplay reconcile.

use crate::controllers::replay::status::writer;
use thiserror::Error;

#[derive(Debug, Error)]
pub enum ReconcileError {
    #[error("a request to the API server failed: {0}")]
    ApiRequestFailed(#[source] Box<kube::Error>),
    #[error("the API server rejected the status: {0}")]
    StatusRejected(String),
    #[error("the leader lease was lost")]
    LeaseLost,
    #[error("the reconcile task panicked or was aborted")]
    TaskFailed,
}

impl From<kube::Error> for ReconcileError {
    fn from(error: kube::Error) -> Self {
        Self::ApiRequestFailed(Box::new(error))
    }
}

impl ReconcileError {
    pub fn from_status_write(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(response) if writer::is_rejection(response.code) => Self::StatusRejected(response.message),
            error => error.into(),
        }
    }

    /// Whether the object was modified or deleted during the reconcile, which should then be repeated.
    pub fn is_outdated(&self) -> bool {
        let Self::ApiRequestFailed(error) = self else { return false };
        matches!(&**error, kube::Error::Api(response) if response.is_conflict() || response.is_not_found())
    }

    /// Returns the `kind` label of the error metric. The values are released and alerts depend on them, so they stay even
    /// where they differ from the variant's name.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::ApiRequestFailed(_) => "AskApiServer",
            Self::StatusRejected(_) => "StatusRefused",
            Self::LeaseLost => "KeepLease",
            Self::TaskFailed => "FinishReconcile",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    #[test]
    fn rejection_is_distinguished_from_conflict() {
        let table = [
            (403, "Forbidden", "StatusRefused", false),
            (422, "Invalid", "StatusRefused", false),
            (409, "Conflict", "AskApiServer", true),
        ];
        for (code, reason, kind, is_outdated) in table {
            let response = Status::failure("why", reason).with_code(code);
            let error = ReconcileError::from_status_write(kube::Error::Api(response.boxed()));
            assert_eq!((error.kind(), error.is_outdated()), (kind, is_outdated), "{code}");
        }
    }
}
