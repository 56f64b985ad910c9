//! A workload identity: short-lived tokens that someone else issues, and that a login exchanges for
//! its own credentials.

use crate::oauth::TokenError;
use crate::secret::Redacted;
use futures::future::BoxFuture;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

type Issue = dyn Fn() -> BoxFuture<'static, Result<Redacted, TokenError>> + Send + Sync;

/// Identities are equal if their names are, so a name must cover everything that a token depends
/// on.
#[derive(Clone)]
pub struct WorkloadIdentity {
    name: String,
    issue: Arc<Issue>,
}

impl WorkloadIdentity {
    pub fn new(
        name: String,
        issue: impl Fn() -> BoxFuture<'static, Result<Redacted, TokenError>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            name,
            issue: Arc::new(issue),
        }
    }

    /// Returns a new token each time, because some servers accept an assertion only once.
    pub async fn token(&self) -> Result<Redacted, TokenError> {
        (self.issue)().await
    }
}

impl PartialEq for WorkloadIdentity {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for WorkloadIdentity {}

impl Hash for WorkloadIdentity {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl fmt::Debug for WorkloadIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
