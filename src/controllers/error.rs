//! Why a reconcile failed.

use crate::runtime::object::is_missing;
use thiserror::Error;

#[derive(Debug, Error)]
pub enum ReconcileError {
    #[error("a request to the API server failed: {0}")]
    ApiRequestFailed(#[source] Box<kube::Error>),
    #[error("cannot write the status: {0}")]
    StatusWriteFailed(#[source] Box<kube::Error>),
    #[error("the API server rejected the status: {0}")]
    StatusRejected(String),
    #[error("cannot write the finalizers: {0}")]
    FinalizerWriteFailed(#[source] Box<kube::Error>),
    #[error("cannot list DLQReplays: {0}")]
    ReplayListFailed(#[source] Box<kube::Error>),
    #[error("cannot check whether the object still exists: {0}")]
    ExistenceCheckFailed(#[source] Box<kube::Error>),
    #[error("the API server did not respond in time")]
    ApiTimeout,
    #[error("the lease was lost during the reconcile")]
    LeaseLost,
}

/// Whether the HTTP status code is a rejection of the request rather than a transient error.
pub fn is_rejection(code: u16) -> bool {
    matches!(code, 400 | 403 | 413 | 422)
}

impl From<kube::Error> for ReconcileError {
    fn from(error: kube::Error) -> Self {
        Self::ApiRequestFailed(Box::new(error))
    }
}

impl ReconcileError {
    pub fn from_status_write(error: kube::Error) -> Self {
        match error {
            kube::Error::Api(response) if is_rejection(response.code) => {
                Self::StatusRejected(response.message)
            }
            error => error.into(),
        }
    }

    /// Whether the object was modified or deleted during the reconcile, which should then be
    /// repeated.
    pub fn is_outdated(&self) -> bool {
        let (Self::ApiRequestFailed(error) | Self::FinalizerWriteFailed(error)) = self else {
            return false;
        };
        matches!(&**error, kube::Error::Api(response) if response.is_conflict() || is_missing(response))
    }

    /// Returns the `kind` label of the error metric. The values are released and alerts depend on
    /// them, so they stay even where they differ from the variant's name.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::ApiRequestFailed(_) => "AskApiServer",
            Self::StatusRejected(_) => "StatusRefused",
            Self::StatusWriteFailed(_) => "WriteStatus",
            Self::FinalizerWriteFailed(_) => "WriteFinalizers",
            Self::ReplayListFailed(_) => "AskReplays",
            Self::ExistenceCheckFailed(_) => "AskWhetherGone",
            Self::ApiTimeout => "AwaitAnswer",
            Self::LeaseLost => "KeepLease",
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
            assert_eq!(
                (error.kind(), error.is_outdated()),
                (kind, is_outdated),
                "{code}"
            );
        }
    }
}
