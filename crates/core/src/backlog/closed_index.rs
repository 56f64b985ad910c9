//! Lets scans use what the last count has found closed, without waiting for a new one. Pure.

use super::changes::{LedgerChanges, Revisions};
use crate::kafka::TopicId;
use crate::ledger::Generation;
use crate::past::Past;
use crate::past::closed::ClosedDeadLetters;
use std::sync::Arc;

#[derive(Default)]
pub struct ClosedIndex {
    pub dlq_id: TopicId,
    pub ledger: Option<Generation>,
    pub revisions: Arc<Revisions>,
    pub closed: ClosedDeadLetters,
}

impl ClosedIndex {
    /// Returns the dead letters that are still closed in `past`, in the same way as they were.
    pub fn as_of(&self, past: &Past, group: &str) -> ClosedDeadLetters {
        let is_same_ledger = self.ledger.is_none() || self.ledger == past.ledger;
        if self.dlq_id != past.dlq_id || !is_same_ledger || self.closed.skippable.is_empty() {
            return ClosedDeadLetters::default();
        }
        let Some(changes) = LedgerChanges::new(&past.history, group, &self.revisions, None) else {
            return ClosedDeadLetters::default();
        };
        let mut closed = self.closed.clone();
        for (partition, skippable) in &mut closed.skippable {
            skippable.subtract(&changes.outdated(
                *partition,
                &closed.sent[partition],
                &closed.dismissed[partition],
            ));
        }
        closed.skippable.subtract(&past.history.in_doubt(group));
        closed
    }
}
