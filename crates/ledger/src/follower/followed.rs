//! What all users of one ledger share: its contents, and how far it has been read. Nothing here
//! makes a request.

use super::cursor::LedgerCursor;
use super::entry_reader::{Decoded, DecodedBatch};
use super::retention::Retention;
use super::turn::FetchTurns;
use crate::contents::{Contents, Generation, UnreadableEntry};
use crate::{History, Ledger, codec};
use redrive_kafka::record::Record;
use redrive_kafka::{Coordinates, Span};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Default)]
pub struct FollowedLedger {
    /// No request is made while this lock is held.
    pub state: tokio::sync::Mutex<FollowedState>,
    pub turns: FetchTurns,
    /// Kept apart from the state, for callers that cannot wait for its lock.
    usage: parking_lot::Mutex<LedgerUsage>,
}

/// What following a ledger costs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LedgerUsage {
    /// The uncompressed size of the records that were read.
    pub size_bytes: u64,
    /// An estimate of the memory that the contents take.
    pub memory_bytes: usize,
    /// How long it took to read the ledger from its start, once that is done.
    pub full_read_time: Option<Duration>,
}

#[derive(Default)]
pub struct FollowedState {
    pub contents: Arc<Contents>,
    pub cursor: LedgerCursor,
    pub retention: Retention,
    size_bytes: u64,
    full_read_time: Option<Duration>,
    /// When the read from the ledger's start began, until it is done.
    full_read_since: Option<Instant>,
}

impl FollowedLedger {
    pub fn usage(&self) -> LedgerUsage {
        *self.usage.lock()
    }

    /// Updates the usage after a change of the state.
    pub fn publish_usage(&self, state: &FollowedState) {
        *self.usage.lock() = LedgerUsage {
            size_bytes: state.size_bytes,
            memory_bytes: state.contents.memory_bytes(),
            full_read_time: state.full_read_time,
        };
    }
}

impl FollowedState {
    /// Empties the state, for a ledger that is new to this process or has lost entries.
    pub fn start_over(&mut self, ledger: &Ledger, spans: &[Span]) {
        let earlier = self.cursor.generation;
        let generation = Generation {
            id: ledger.id,
            deleted: spans.iter().map(|span| span.from).sum(),
            restarts: earlier.map_or(0, |earlier| earlier.restarts + 1),
        };

        let mut contents = Contents::new(generation);
        if earlier.is_some() {
            tracing::warn!(
                ledger.topic,
                "the ledger no longer holds all entries that were read from it"
            );
            contents.note_loss(&self.contents, spans);
        }

        let has_records = spans.iter().any(|span| span.from < span.until);
        *self = Self {
            contents: contents.into(),
            cursor: LedgerCursor::new(generation),
            full_read_since: has_records.then(Instant::now),
            ..Self::default()
        };
    }

    /// Returns an evicted replay that the batch has an entry for, with its history. The batch can
    /// be added only once there is none.
    pub fn evicted_replay(&self, batch: &DecodedBatch) -> Option<(Arc<History>, String)> {
        batch.iter().find_map(|(record, entry)| {
            let uid = entry.as_ref().ok()?.uid()?;
            let history = self
                .contents
                .histories
                .get(&codec::topic_of(record.key.as_deref()?)?)?;
            (!history.can_add(uid)).then(|| (history.clone(), uid.to_owned()))
        })
    }

    pub fn add_batch(&mut self, ledger: &Ledger, batch: DecodedBatch) {
        for (record, entry) in batch {
            self.add(ledger, &record, entry);
            self.size_bytes += record.size() as u64;
            self.cursor.advance(record.partition, record.offset + 1);
        }
    }

    /// Notes that the spans have been read to their ends, which may hold only transaction markers.
    pub fn finish_read(&mut self, ledger: &Ledger, spans: &[Span]) {
        for span in spans {
            self.cursor.advance(span.partition, span.until);
        }
        self.retention.compress(&mut self.contents);

        if let Some(since) = self.full_read_since.take() {
            let time = since.elapsed();
            self.full_read_time = Some(time);

            tracing::info!(
                ledger.topic,
                bytes = self.size_bytes,
                seconds = time.as_secs_f64(),
                "read the ledger from its start"
            );
        }
    }

    fn add(&mut self, ledger: &Ledger, record: &Record, entry: Decoded) {
        let key = record.key.as_deref().unwrap_or_default();
        let Some(dlq) = codec::topic_of(key) else {
            // This record cannot have replaced an entry, because every entry has another key.
            tracing::warn!(
                record.partition,
                record.offset,
                "ignoring a record in the ledger that is not an entry"
            );
            return;
        };

        match entry {
            Ok(entry) => {
                self.retention.note(dlq, &entry, &mut self.contents);
                Arc::make_mut(&mut self.contents).add(dlq, entry, record.partition, record.offset);
            }
            Err(error) => {
                tracing::warn!(record.partition, record.offset, %error, "cannot decode a ledger entry");
                let at = Coordinates::new(&ledger.topic, record.partition, record.offset);
                let entry = UnreadableEntry::new(at, key, error);
                Arc::make_mut(&mut self.contents).add_unreadable(dlq, key, entry);
            }
        }
    }
}
