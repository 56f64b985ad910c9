//! The histories that were read lately, so that the next reader needs only what was added.
//!
//! A preview, its start, a take-over and each page of a query all ask for the same history. What is committed never changes, and
//! every call still asks Kafka where the ledger ends now.

use super::codec::{self, DecodeEntry};
use super::error::LedgerError;
use super::history::History;
use super::topic::Ledger;
use parking_lot::Mutex;
use redrive_kafka::admin::Admin;
use redrive_kafka::record::Record;
use redrive_kafka::settings::Settings;
use redrive_kafka::{Coordinates, Span, TopicId};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// After its last use. Long enough to read a preview before starting it.
const KEPT: Duration = Duration::from_secs(300);

/// With the credentials: nobody gets what another was allowed to read.
type Key = (Settings, Ledger, TopicId);
type Slot = tokio::sync::Mutex<Reading>;

/// Clones share them.
#[derive(Clone, Default)]
pub struct Histories(Arc<Mutex<HashMap<Key, Weak<Slot>>>>);

impl Histories {
    /// Everything committed about a dead-letter topic, up to the end of the ledger as it is now. A call that is dropped leaves
    /// what it has read to the next.
    ///
    /// An owner calls it after taking over the transactional id, so that nothing can be added behind the end.
    pub async fn read(
        &self,
        ledger: &Ledger,
        admin: &Admin,
        settings: &Settings,
        dlq: TopicId,
    ) -> Result<Arc<History>, LedgerError> {
        // Before the lock: where Kafka is away, not each in turn is to wait for it.
        let mut spans = ledger.spans(admin).await?;
        let slot = self.slot((settings.clone(), ledger.clone(), dlq));
        let mut reading = slot.lock().await;
        if !reading.is_within(&spans) {
            // Most likely somebody has read further while this call waited.
            spans = ledger.spans(admin).await?;
        }
        let history = reading.read_on(ledger, settings, dlq, spans).await?;
        drop(reading);
        ledger.check_kept(admin).await?;
        Ok(history)
    }

    fn slot(&self, key: Key) -> Arc<Slot> {
        let mut slots = self.0.lock();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let slot = slots.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        slots.insert(key, Arc::downgrade(&slot));
        tokio::spawn(keep(slot.clone()));
        slot
    }
}

async fn keep(_slot: Arc<Slot>) {
    tokio::time::sleep(KEPT).await;
}

/// A history, and the part of each of the ledger's partitions that it was made from.
#[derive(Default)]
struct Reading {
    history: Arc<History>,
    read: BTreeMap<i32, Span>,
}

impl Reading {
    /// Whether the ledger still has all that was read. Compaction moves neither end of a log.
    fn is_within(&self, spans: &[Span]) -> bool {
        let fits = |read: &Span, span: &Span| read.from == span.from && read.until <= span.until;
        spans.iter().all(|span| self.read.get(&span.partition).is_none_or(|read| fits(read, span)))
    }

    async fn read_on(
        &mut self,
        ledger: &Ledger,
        settings: &Settings,
        dlq: TopicId,
        spans: Vec<Span>,
    ) -> Result<Arc<History>, LedgerError> {
        if !self.is_within(&spans) {
            *self = Self::default();
        }
        let mut reader = ledger.open(settings, spans.iter().map(|span| self.unread(*span)).collect());
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let at = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                self.add(dlq, &record).map_err(|source| LedgerError::DecodeEntry { at: at(), source })?;
            }
        }
        self.read.extend(spans.into_iter().map(|span| (span.partition, span)));
        Ok(self.history.clone())
    }

    fn unread(&mut self, span: Span) -> Span {
        let read = self.read.entry(span.partition).or_insert(Span { until: span.from, ..span });
        Span { from: read.until, ..span }
    }

    fn add(&mut self, dlq: TopicId, record: &Record) -> Result<(), DecodeEntry> {
        if let Some(entry) = codec::decode(dlq, record.key.as_deref(), record.value.as_deref())? {
            Arc::make_mut(&mut self.history).add(entry);
        }
        self.read.entry(record.partition).and_modify(|read| read.until = record.offset + 1);
        Ok(())
    }
}
