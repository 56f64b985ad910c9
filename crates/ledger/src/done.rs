//! Which dead letters are done with, and which topics are Redrive's own, of all dead-letter topics: followed as the ledger grows, never read twice.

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

/// The dead letters that some replay sent back to their source, with its transaction committed, or dismissed, or found
/// redundant. Uncertain ones are not among them.
#[derive(Clone, Debug, Default)]
pub struct Done {
    /// Offsets in the ledger, by its partition.
    read_until: BTreeMap<i32, i64>,
    letters: HashMap<TopicId, PartitionSets>,
    owned: HashMap<TopicId, Owned>,
}

impl Done {
    /// Takes in what was committed since the last time; how many records were read for it. Open transactions are not waited
    /// for: what is behind them comes the next time. An entry replaces an earlier one with the same or with more, so it is
    /// enough to add up.
    pub async fn catch_up(
        &mut self,
        ledger: &Ledger,
        admin: &Admin,
        settings: &Settings,
    ) -> Result<usize, LedgerError> {
        let spans = ledger.committed_since(admin, &self.read_until).await?;
        let mut read = 0;
        if !spans.is_empty() {
            let until: Vec<_> = spans.iter().map(|span| (span.partition, span.until)).collect();
            read = self.read(ledger, settings, spans).await?;
            ledger.check_kept(admin).await?;
            self.read_until.extend(until);
        }
        Ok(read)
    }

    /// Offsets by partition of that dead-letter topic.
    pub fn of(&self, dlq: TopicId) -> Option<&PartitionSets> {
        self.letters.get(&dlq)
    }

    /// How that dead-letter topic came to be Redrive's, if it is.
    pub fn owned(&self, dlq: TopicId) -> Option<&Owned> {
        self.owned.get(&dlq)
    }

    /// Takes in one entry.
    pub fn add(&mut self, dlq: TopicId, entry: Entry) {
        let mut add = |partition, more| {
            self.letters.entry(dlq).or_default().entry(partition).or_default().union_with(more);
        };
        match entry {
            Entry::Start(start) => start.redundant.iter().for_each(|(partition, letters)| add(*partition, letters)),
            Entry::Outcome(outcome) => {
                let back = outcome.moves.iter().filter(|of| of.is_to(None));
                back.for_each(|of| add(of.letter_partition, &of.letters));
            }
            Entry::Dismissed(dismissed) => {
                dismissed.letters.iter().for_each(|of| add(of.letter_partition, &of.letters));
                dismissed.gone.iter().for_each(|(partition, gone)| add(*partition, gone));
            }
            Entry::Owned(owned) => {
                self.owned.insert(dlq, owned);
            }
            _ => {}
        }
    }

    async fn read(&mut self, ledger: &Ledger, settings: &Settings, spans: Vec<Span>) -> Result<usize, LedgerError> {
        let mut reader = Reader::open(settings, &ledger.topic, spans, Isolation::ReadCommitted, Order::ByPartition);
        let mut read = 0;
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                read += 1;
                let at = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                let entry = codec::decode_done(record.key.as_deref(), record.value.as_deref());
                if let Some((dlq, entry)) = entry.map_err(|source| LedgerError::DecodeEntry { at: at(), source })? {
                    self.add(dlq, entry);
                }
            }
        }
        Ok(read)
    }
}
