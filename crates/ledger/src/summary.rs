//! A summary of the whole ledger: which dead letters are closed, and which topics Redrive manages. It is updated incrementally.

use super::codec;
use super::entry::{Entry, Owned};
use super::error::LedgerError;
use super::topic::Ledger;
use redrive_kafka::admin::Admin;
use redrive_kafka::offset_set::PartitionSets;
use redrive_kafka::reader::{Order, Reader};
use redrive_kafka::settings::Settings;
use redrive_kafka::{Coordinates, Isolation, Span, TopicId};
use std::collections::{BTreeMap, HashMap};

/// A dead letter is closed once a replay committed it to its source, dismissed it or found it redundant. An uncertain one stays open.
#[derive(Clone, Debug, Default)]
pub struct LedgerSummary {
    /// The next offset to read, by ledger partition.
    read_until: BTreeMap<i32, i64>,
    closed: HashMap<TopicId, PartitionSets>,
    owned: HashMap<TopicId, Owned>,
}

impl LedgerSummary {
    /// Reads what was committed since the last call, and returns the number of records. It stops at open transactions instead of
    /// waiting. An entry only ever replaces one with the same or fewer offsets, so a union is enough.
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

    /// Returns the closed offsets of a dead-letter topic.
    pub fn closed(&self, dlq: TopicId) -> Option<&PartitionSets> {
        self.closed.get(&dlq)
    }

    /// Returns the ownership entry if Redrive manages this dead-letter topic.
    pub fn owned(&self, dlq: TopicId) -> Option<&Owned> {
        self.owned.get(&dlq)
    }

    pub fn add(&mut self, dlq: TopicId, entry: Entry) {
        let mut close = |partition, offsets| {
            self.closed.entry(dlq).or_default().entry(partition).or_default().union_with(offsets);
        };
        match entry {
            Entry::Start(start) => {
                for (partition, offsets) in &start.redundant {
                    close(*partition, offsets);
                }
            }
            Entry::Outcome(outcome) => {
                for sent in outcome.moves.iter().filter(|sent| sent.is_to(None)) {
                    close(sent.dlq_partition, &sent.dlq_offsets);
                }
            }
            Entry::Dismissed(dismissed) => {
                for dismissal in &dismissed.dismissals {
                    close(dismissal.dlq_partition, &dismissal.dlq_offsets);
                }
                for (partition, offsets) in &dismissed.gone {
                    close(*partition, offsets);
                }
            }
            Entry::Owned(owned) => {
                self.owned.insert(dlq, owned);
            }
            _ => {}
        }
    }

    async fn read(&mut self, ledger: &Ledger, settings: &Settings, spans: Vec<Span>) -> Result<usize, LedgerError> {
        let mut reader = Reader::open(settings, &ledger.topic, spans, Isolation::ReadCommitted, Order::ByPartition);
        let mut record_count = 0;
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                record_count += 1;
                let position = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                let entry = codec::decode_kinds(
                    &["start", "outcome", "dismissed", "owned"],
                    record.key.as_deref(),
                    record.value.as_deref(),
                );
                if let Some((dlq, entry)) =
                    entry.map_err(|source| LedgerError::DecodeFailed { at: position(), source })?
                {
                    self.add(dlq, entry);
                }
            }
        }
        Ok(record_count)
    }
}
