//! A summary of the whole ledger: which topics have new entries, and which Redrive manages. It is updated incrementally.

use super::codec;
use super::entry::{LedgerEntry, Owned};
use super::error::LedgerError;
use super::topic::Ledger;
use redrive_kafka::admin::Admin;
use redrive_kafka::reader::{Order, Reader};
use redrive_kafka::settings::Settings;
use redrive_kafka::{Coordinates, Isolation, Span, TopicId};
use std::collections::{BTreeMap, HashMap};

/// The kinds of entry that can close, settle or reopen a message, and `owned`.
const KINDS: [&str; 11] = [
    "start",
    "intent",
    "outcome",
    "uncertain",
    "unconfirmed",
    "dismissed",
    "reopened",
    "end",
    "loss",
    "rewinds",
    "owned",
];

#[derive(Clone, Debug, Default)]
pub struct LedgerSummary {
    /// The next offset to read, by ledger partition.
    read_until: BTreeMap<i32, i64>,
    revisions: HashMap<TopicId, i64>,
    /// The ledger offset after the last outcome that wrote to each topic.
    writes: HashMap<String, i64>,
    owned: HashMap<TopicId, Owned>,
}

impl LedgerSummary {
    /// Reads what was committed since the last call, and returns the number of records. It stops at open transactions instead of
    /// waiting.
    pub async fn catch_up(
        &mut self,
        ledger: &Ledger,
        admin: &Admin,
        settings: &Settings,
    ) -> Result<usize, LedgerError> {
        let spans = ledger.committed_since(admin, &self.read_until).await?;
        let mut record_count = 0;
        if !spans.is_empty() {
            let until: Vec<_> = spans.iter().map(|span| (span.partition, span.until)).collect();
            record_count = self.read(ledger, settings, spans).await?;
            ledger.check_not_recreated(admin).await?;
            self.read_until.extend(until);
        }
        Ok(record_count)
    }

    /// Returns a number that rises with each entry that can close or reopen a message of this dead-letter topic. It is the ledger
    /// offset after the last such entry, so all summaries of one ledger agree on it.
    pub fn revision(&self, dlq: TopicId) -> i64 {
        self.revisions.get(&dlq).copied().unwrap_or(0)
    }

    /// Like [`Self::revision`], but it also rises when any queue's replay writes to one of the `sources`, which reaches the group.
    pub fn revision_with<'s>(&self, dlq: TopicId, sources: impl Iterator<Item = &'s String>) -> i64 {
        self.revision(dlq) + sources.filter_map(|topic| self.writes.get(topic)).sum::<i64>()
    }

    /// Returns the ownership entry if Redrive manages this dead-letter topic.
    pub fn owned(&self, dlq: TopicId) -> Option<&Owned> {
        self.owned.get(&dlq)
    }

    pub fn set_owned(&mut self, dlq: TopicId, owned: Owned) {
        self.owned.insert(dlq, owned);
    }

    async fn read(&mut self, ledger: &Ledger, settings: &Settings, spans: Vec<Span>) -> Result<usize, LedgerError> {
        let mut reader = Reader::open(settings, &ledger.topic, spans, Isolation::ReadCommitted, Order::ByPartition);
        let mut record_count = 0;
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                record_count += 1;
                let position = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                let entry = codec::decode_kinds(&KINDS, record.key.as_deref(), record.value.as_deref());
                match entry.map_err(|source| LedgerError::DecodeFailed { at: position(), source })? {
                    Some((dlq, LedgerEntry::Owned(owned))) => self.set_owned(dlq, owned),
                    // An outcome follows such an intent.
                    Some((_, LedgerEntry::Intent(intent))) if !intent.dlq_offsets.is_empty() => {}
                    Some((dlq, entry)) => {
                        if let LedgerEntry::Outcome(outcome) = entry {
                            for sent in outcome.moves {
                                let latest = self.writes.entry(sent.target.topic).or_default();
                                *latest = (record.offset + 1).max(*latest);
                            }
                        }
                        self.revisions.insert(dlq, record.offset + 1);
                    }
                    None => {}
                }
            }
        }
        Ok(record_count)
    }
}
