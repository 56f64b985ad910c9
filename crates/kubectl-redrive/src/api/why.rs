//! Asks the operator what failed messages have in common.

use super::Cluster;
use crate::failure::Failure;
use redrive_api::dlq_query::{WhyAnswer, WhyQuestion};
use redrive_api::{DlqRef, Selection};

impl Cluster {
    /// Compares the selected messages with neighbors that did not fail. Returns `None` if the installed Redrive is too old
    /// for that. It requires the permission to read messages.
    pub async fn why(&self, queue: &DlqRef, selection: Option<Selection>) -> Result<Option<WhyAnswer>, Failure> {
        match self.query(queue, WhyQuestion { selection }).await {
            Err(failure) if failure.is_unknown_query() => Ok(None),
            result => result.map(Some),
        }
    }
}
