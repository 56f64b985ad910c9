//! Caches recently read histories, so that the next reader fetches only new entries.
//!
//! A preview, its start, a takeover and each page of a query all need the same history. Committed entries never change, and every
//! call still asks Kafka for the ledger's current end.

use super::codec::{self, DecodeError};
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

/// Counted from the last use. This is long enough for a user to read a preview before starting it.
const TTL: Duration = Duration::from_secs(300);

/// The key includes the credentials, so that one principal never gets what only another may read.
type Key = (Settings, Ledger, TopicId);
type Slot = tokio::sync::Mutex<CachedHistory>;

/// Clones share the cache.
#[derive(Clone, Default)]
pub struct HistoryCache(Arc<Mutex<HashMap<Key, Weak<Slot>>>>);

impl HistoryCache {
    /// Returns everything committed about a dead-letter topic, up to the ledger's current end. If the call is canceled, the next one
    /// continues from where it stopped.
    ///
    /// An owner calls this after taking over the transactional ID, so that no other owner can add entries afterward.
    pub async fn read(
        &self,
        ledger: &Ledger,
        admin: &Admin,
        settings: &Settings,
        dlq: TopicId,
    ) -> Result<Arc<History>, LedgerError> {
        // This comes before the lock, so that callers don't each wait in turn while Kafka is unreachable.
        let mut spans = ledger.spans(admin).await?;
        let slot = self.slot((settings.clone(), ledger.clone(), dlq));
        let mut cached = slot.lock().await;
        if !cached.is_prefix_of(&spans) {
            // Another caller has probably read further while this one waited for the lock.
            spans = ledger.spans(admin).await?;
        }
        let history = cached.catch_up(ledger, settings, dlq, spans).await?;
        drop(cached);
        ledger.check_not_recreated(admin).await?;
        Ok(history)
    }

    fn slot(&self, key: Key) -> Arc<Slot> {
        let mut slots = self.0.lock();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let slot = slots.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        slots.insert(key, Arc::downgrade(&slot));
        tokio::spawn(keep_alive(slot.clone()));
        slot
    }
}

async fn keep_alive(_slot: Arc<Slot>) {
    tokio::time::sleep(TTL).await;
}

/// A history, and the range of each ledger partition that it was built from.
#[derive(Default)]
struct CachedHistory {
    history: Arc<History>,
    read: BTreeMap<i32, Span>,
}

impl CachedHistory {
    /// Returns whether the ledger still holds everything that was read. Compaction moves neither end of a log.
    fn is_prefix_of(&self, spans: &[Span]) -> bool {
        let fits = |read: &Span, span: &Span| read.from == span.from && read.until <= span.until;
        spans.iter().all(|span| self.read.get(&span.partition).is_none_or(|read| fits(read, span)))
    }

    async fn catch_up(
        &mut self,
        ledger: &Ledger,
        settings: &Settings,
        dlq: TopicId,
        spans: Vec<Span>,
    ) -> Result<Arc<History>, LedgerError> {
        if !self.is_prefix_of(&spans) {
            *self = Self::default();
        }
        let mut reader = ledger.open(settings, spans.iter().map(|span| self.unread(*span)).collect());
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let position = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                self.add(dlq, &record).map_err(|source| LedgerError::DecodeFailed { at: position(), source })?;
            }
        }
        self.read.extend(spans.into_iter().map(|span| (span.partition, span)));
        Ok(self.history.clone())
    }

    fn unread(&mut self, span: Span) -> Span {
        let read = self.read.entry(span.partition).or_insert(Span { until: span.from, ..span });
        Span { from: read.until, ..span }
    }

    fn add(&mut self, dlq: TopicId, record: &Record) -> Result<(), DecodeError> {
        if let Some(entry) = codec::decode(dlq, record.key.as_deref(), record.value.as_deref())? {
            Arc::make_mut(&mut self.history).add(entry);
        }
        self.read.entry(record.partition).and_modify(|read| read.until = record.offset + 1);
        Ok(())
    }
}
