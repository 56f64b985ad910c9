//! Caches what was recently read from the ledger, so that the next reader fetches only new entries.
//!
//! A preview, its start, a takeover and each page of a query all need the same history. Committed entries never change, and every
//! call still asks Kafka for the ledger's current end.

use super::codec::{self, DecodeError};
use super::error::LedgerError;
use super::history::History;
use super::lineage::Lineage;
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

/// Clones share the cache.
#[derive(Clone, Default)]
pub struct HistoryCache {
    histories: Arc<Views<History>>,
    lineages: Arc<Views<Lineage>>,
}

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
        let add = |history: &mut Arc<History>, record: &Record| {
            if let Some(entry) = codec::decode(dlq, record.key.as_deref(), record.value.as_deref())? {
                Arc::make_mut(history).add(entry);
            }
            Ok(())
        };
        self.histories.read((settings.clone(), ledger.clone(), Some(dlq)), admin, add).await
    }

    /// Returns the replayed records of all dead-letter topics, up to the ledger's current end.
    ///
    /// An invalid entry fails the history of its own topic. It is only logged here, so that it does not block every other queue.
    pub async fn lineage(
        &self,
        ledger: &Ledger,
        admin: &Admin,
        settings: &Settings,
    ) -> Result<Arc<Lineage>, LedgerError> {
        let add = |lineage: &mut Arc<Lineage>, record: &Record| {
            match codec::decode_kinds(&Lineage::KINDS, record.key.as_deref(), record.value.as_deref()) {
                Ok(Some((dlq, entry))) => Arc::make_mut(lineage).add(dlq, &entry),
                Ok(None) => {}
                Err(error) => tracing::warn!(record.partition, record.offset, %error, "cannot decode a ledger entry"),
            }
            Ok(())
        };
        let shared = self.lineages.read((settings.clone(), ledger.clone(), None), admin, add).await?;
        // Each caller gets a clone, so that the blocks it decodes are freed when it is done.
        Ok(Arc::new(Lineage::clone(&shared)))
    }
}

/// The key includes the credentials, so that one principal never gets what only another may read.
type Key = (Settings, Ledger, Option<TopicId>);
type Slot<T> = tokio::sync::Mutex<View<T>>;

#[derive(Default)]
struct Views<T>(Mutex<HashMap<Key, Weak<Slot<T>>>>);

impl<T: Default + Send + Sync + 'static> Views<T> {
    async fn read(
        &self,
        key: Key,
        admin: &Admin,
        add: impl Fn(&mut Arc<T>, &Record) -> Result<(), DecodeError>,
    ) -> Result<Arc<T>, LedgerError> {
        let (settings, ledger, _) = &key;
        // This comes before the lock, so that callers don't each wait in turn while Kafka is unreachable.
        let mut spans = ledger.spans(admin).await?;
        let slot = self.slot(key.clone());
        let mut view = slot.lock().await;
        if !view.is_prefix_of(&spans) {
            // Another caller has probably read further while this one waited for the lock.
            spans = ledger.spans(admin).await?;
        }
        let value = view.catch_up(ledger, settings, spans, add).await?;
        drop(view);
        ledger.check_not_recreated(admin).await?;
        Ok(value)
    }

    fn slot(&self, key: Key) -> Arc<Slot<T>> {
        let mut slots = self.0.lock();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let slot = slots.get(&key).and_then(Weak::upgrade).unwrap_or_default();
        slots.insert(key, Arc::downgrade(&slot));
        tokio::spawn(keep_alive(slot.clone()));
        slot
    }
}

async fn keep_alive<T>(_slot: Arc<Slot<T>>) {
    tokio::time::sleep(TTL).await;
}

/// A value, and the range of each ledger partition that it was built from.
#[derive(Default)]
struct View<T> {
    value: Arc<T>,
    read: BTreeMap<i32, Span>,
}

impl<T: Default> View<T> {
    /// Returns whether the ledger still holds everything that was read. Compaction moves neither end of a log.
    fn is_prefix_of(&self, spans: &[Span]) -> bool {
        let fits = |read: &Span, span: &Span| read.from == span.from && read.until <= span.until;
        spans.iter().all(|span| self.read.get(&span.partition).is_none_or(|read| fits(read, span)))
    }

    async fn catch_up(
        &mut self,
        ledger: &Ledger,
        settings: &Settings,
        spans: Vec<Span>,
        add: impl Fn(&mut Arc<T>, &Record) -> Result<(), DecodeError>,
    ) -> Result<Arc<T>, LedgerError> {
        if !self.is_prefix_of(&spans) {
            *self = Self::default();
        }
        let mut reader = ledger.open(settings, spans.iter().map(|span| self.unread(*span)).collect());
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let position = || Coordinates::new(&ledger.topic, record.partition, record.offset);
                add(&mut self.value, &record).map_err(|source| LedgerError::DecodeFailed { at: position(), source })?;
                self.read.entry(record.partition).and_modify(|read| read.until = record.offset + 1);
            }
        }
        self.read.extend(spans.into_iter().map(|span| (span.partition, span)));
        Ok(self.value.clone())
    }

    fn unread(&mut self, span: Span) -> Span {
        let read = self.read.entry(span.partition).or_insert(Span { until: span.from, ..span });
        Span { from: read.until, ..span }
    }
}
