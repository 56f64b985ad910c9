//! What all users of one ledger share: its contents, and how far it has been read. Nothing here
//! makes a request.

use super::cursor::LedgerCursor;
use super::entry_reader::{Decoded, DecodedBatch};
use super::retention::Retention;
use super::turn::FetchTurns;
use crate::contents::{Contents, Generation};
use crate::{History, Ledger, codec};
use redrive_kafka::Span;
use redrive_kafka::record::Record;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Measuring visits every block, so a ledger that takes this much memory is measured only once in
/// [`MEASURE_INTERVAL`], however many users read it.
const LARGE_BYTES: usize = 8 << 20;
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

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
    /// An estimate of the uncompressed size of the finished replays and packs.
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
    /// The entries before this cursor were read, or else those that have replaced them.
    pub complete: LedgerCursor,
    pub retention: Retention,
    /// Is set by a caller that could not load evicted entries of these contents.
    pub has_missed: Arc<AtomicBool>,
    bytes_read: u64,
    full_read_time: Option<Duration>,
    /// When the read from the ledger's start began, until it is done.
    full_read_since: Option<Instant>,
    measured_at: Option<Instant>,
}

impl FollowedLedger {
    pub fn usage(&self) -> LedgerUsage {
        *self.usage.lock()
    }

    /// Updates the usage after a change of the state. The sizes of a large ledger may miss the last
    /// second of changes.
    pub fn publish_usage(&self, state: &mut FollowedState) {
        let mut usage = self.usage();
        usage.full_read_time = state.full_read_time;

        let is_recent = state
            .measured_at
            .is_some_and(|at| at.elapsed() < MEASURE_INTERVAL);
        if usage.memory_bytes < LARGE_BYTES || !is_recent {
            usage.size_bytes = state.contents.stored_bytes() as u64;
            usage.memory_bytes = state.contents.memory_bytes();
            state.measured_at = Some(Instant::now());
        }
        *self.usage.lock() = usage;
    }
}

impl FollowedState {
    /// Empties the state, for a ledger that is new to this process or has lost entries.
    pub fn start_over(&mut self, ledger: &Ledger, spans: &[Span]) {
        let earlier = self.contents.clone();
        self.reset(ledger, spans);
        if earlier.generation.is_some() {
            tracing::warn!(
                ledger.topic,
                "the ledger no longer holds all entries that were read from it"
            );
            Arc::make_mut(&mut self.contents).note_loss(&earlier, spans);
        }
    }

    /// Empties the state if compaction has removed an entry that the contents depend on.
    pub fn start_over_after_miss(&mut self, ledger: &Ledger, spans: &[Span]) {
        if !self.has_missed.load(Ordering::Relaxed) {
            return;
        }
        tracing::info!(
            ledger.topic,
            "reading the ledger again, because an evicted entry is gone"
        );
        let earlier = self.contents.clone();
        self.reset(ledger, spans);
        Arc::make_mut(&mut self.contents).keep_losses(&earlier);
    }

    fn reset(&mut self, ledger: &Ledger, spans: &[Span]) {
        let earlier = self.cursor.generation;
        let generation = Generation {
            id: ledger.id,
            deleted: spans.iter().map(|span| span.from).sum(),
            restarts: earlier.map_or(0, |earlier| earlier.restarts + 1),
        };

        let has_records = spans.iter().any(|span| span.from < span.until);
        *self = Self {
            contents: Contents::new(generation).into(),
            cursor: LedgerCursor::new(generation),
            full_read_since: has_records.then(Instant::now),
            ..Self::default()
        };
    }

    /// Moves the records of a batch into the contents. It stops before an entry of an evicted
    /// replay, and returns the history and the UID to load.
    pub fn add_batch(
        &mut self,
        ledger: &Ledger,
        batch: &mut DecodedBatch,
    ) -> Option<(Arc<History>, String)> {
        while let Some((record, entry)) = batch.pop_front() {
            if let Some(evicted) = self.evicted_replay(&record, &entry) {
                batch.push_front((record, entry));
                return Some(evicted);
            }
            self.add(ledger, &record, entry);
            self.bytes_read += record.size() as u64;
            self.cursor.advance(record.partition, record.offset + 1);
        }
        None
    }

    fn evicted_replay(&self, record: &Record, entry: &Decoded) -> Option<(Arc<History>, String)> {
        let uid = entry.as_ref().ok()?.uid()?;
        let dlq = codec::topic_of(record.key.as_deref()?)?;
        let history = self.contents.histories.get(&dlq)?;
        (!history.can_add(uid)).then(|| (history.clone(), uid.to_owned()))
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
                bytes = self.bytes_read,
                seconds = time.as_secs_f64(),
                "read the ledger from its start"
            );
        }
    }

    fn add(&mut self, ledger: &Ledger, record: &Record, entry: Decoded) {
        if let Ok(entry) = &entry
            && let Some(dlq) = record.key.as_deref().and_then(codec::topic_of)
        {
            self.retention.note(dlq, entry, &mut self.contents);
        }
        Arc::make_mut(&mut self.contents).add_record(&ledger.topic, record, entry);
    }
}
