//! A summary of the whole ledger: which topics have new entries, and which Redrive manages. Pure.

use super::entry::{LedgerEntry, Owned};
use redrive_kafka::TopicId;
use std::collections::HashMap;

#[derive(Clone, Debug, Default)]
pub struct LedgerSummary {
    revisions: HashMap<TopicId, i64>,
    /// The ledger offset after the last outcome that wrote to each topic.
    writes: HashMap<String, i64>,
    owned: HashMap<TopicId, Owned>,
}

impl LedgerSummary {
    pub(super) fn add(&mut self, dlq: TopicId, entry: &LedgerEntry, offset: i64) {
        match entry {
            LedgerEntry::Owned(owned) => _ = self.owned.insert(dlq, owned.clone()),
            LedgerEntry::Claim(_) | LedgerEntry::Release(_) | LedgerEntry::Format(_) => {}
            // An outcome follows such an intent.
            LedgerEntry::Intent(intent) if !intent.dlq_offsets.is_empty() => {}
            LedgerEntry::Outcome(outcome) => {
                for sent in &outcome.moves {
                    self.note_write(&sent.target.topic, offset);
                }
                self.note_change(dlq, offset);
            }
            LedgerEntry::Pack(pack) => {
                for topic in pack.index.writers.keys() {
                    self.note_write(topic, offset);
                }
                self.note_change(dlq, offset);
            }
            _ => self.note_change(dlq, offset),
        }
    }

    fn note_write(&mut self, topic: &str, offset: i64) {
        let latest = self.writes.entry(topic.into()).or_default();
        *latest = (offset + 1).max(*latest);
    }

    pub(super) fn owned_topics(&self) -> impl Iterator<Item = TopicId> {
        self.owned.keys().copied()
    }

    pub(super) fn note_change(&mut self, dlq: TopicId, offset: i64) {
        self.revisions.insert(dlq, offset + 1);
    }

    /// Returns a number that rises with each entry that can close or reopen a message of this
    /// dead-letter topic. It is the ledger offset after the last such entry, so all summaries of
    /// one ledger agree on it.
    pub fn revision(&self, dlq: TopicId) -> i64 {
        self.revisions.get(&dlq).copied().unwrap_or(0)
    }

    /// Like [`Self::revision`], but it also rises when any queue's replay writes to one of the
    /// `sources`, which reaches the group.
    pub fn revision_with<'s>(
        &self,
        dlq: TopicId,
        sources: impl Iterator<Item = &'s String>,
    ) -> i64 {
        self.revision(dlq)
            + sources
                .filter_map(|topic| self.writes.get(topic))
                .sum::<i64>()
    }

    /// Returns the ownership entry if Redrive manages this dead-letter topic.
    pub fn owned(&self, dlq: TopicId) -> Option<&Owned> {
        self.owned.get(&dlq)
    }
}
