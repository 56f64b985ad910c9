//! Asks the operator what failed messages have in common.

use super::Cluster;
use crate::failure::Failure;
use redrive_api::Selection;
use redrive_api::dlq_query::{WhyAnswer, WhyQuestion};

/// An older CRD drops `spec.why`, and then rejects the query with this text because it has no type.
const REJECTED_BY_OLD_CRD: &str = "set exactly one of messages";
const REJECTED_BY_OLD_OPERATOR: &str = "unknown query type";

impl Cluster {
    /// Compares the selected messages with neighbors that did not fail. Returns `None` if the installed Redrive is too old
    /// for that. It requires the permission to read messages.
    pub async fn why(&self, queue: &str, selection: Option<Selection>) -> Result<Option<WhyAnswer>, Failure> {
        match self.query(queue, WhyQuestion { selection }).await {
            Err(failure) if is_unsupported(&failure) => Ok(None),
            result => result.map(Some),
        }
    }
}

fn is_unsupported(failure: &Failure) -> bool {
    [REJECTED_BY_OLD_CRD, REJECTED_BY_OLD_OPERATOR].iter().any(|text| failure.message.contains(text))
}
