//! Reads the ledger once, and from then on only its new entries. One follower serves all queues of
//! a connection.
//!
//! It reads only up to the first open transaction, so no caller holds up another by waiting for
//! one.

mod entry_reader;
mod retention;
mod snapshot;

pub use self::snapshot::LedgerSnapshot;

use self::entry_reader::{Decoded, EntryReader};
use self::retention::Retention;
use crate::contents::{Contents, Generation, UnreadableEntry};
use crate::reread::Connection;
use crate::{Ledger, LedgerError, codec};
use redrive_kafka::admin::Admin;
use redrive_kafka::reader::{Order, ReadError, Reader};
use redrive_kafka::record::Record;
use redrive_kafka::settings::Settings;
use redrive_kafka::{Coordinates, Isolation, Span};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// The coordinator aborts a dead owner's transaction on its first check after the timeout, which
/// runs every 10 s by default. Until then, committed entries after that transaction can't be read.
const OPEN_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(45);
/// Most transactions end within milliseconds, so the delay between two checks starts small and
/// doubles.
const FIRST_DELAY: Duration = Duration::from_millis(10);
const MAX_DELAY: Duration = Duration::from_millis(250);

/// Follows the ledger with one set of credentials, so that a principal never gets what only another
/// may read.
pub struct Follower {
    admin: Admin,
    settings: Settings,
    state: Mutex<FollowerState>,
}

#[derive(Default)]
struct FollowerState {
    contents: Arc<Contents>,
    /// The range of each ledger partition that has been read.
    read: BTreeMap<i32, Span>,
    retention: Retention,
}

impl Follower {
    pub fn new(settings: &Settings, admin: &Admin) -> Self {
        Self {
            admin: admin.clone(),
            settings: settings.clone(),
            state: Mutex::default(),
        }
    }

    /// Returns everything that is committed up to the ledger's current end, and waits for open
    /// transactions before that. If the call is canceled, the next one continues from where it
    /// stopped.
    ///
    /// An owner calls this after taking over the transactional ID, so that no other owner can add
    /// entries afterward.
    pub async fn read(&self, ledger: &Ledger) -> Result<LedgerSnapshot, LedgerError> {
        let snapshot = self.read_within(ledger, OPEN_TRANSACTION_TIMEOUT).await?;
        let Some(at) = snapshot.held_back_at else {
            return Ok(snapshot);
        };
        let cause = Some("a transaction is still open".into());
        Err(ReadError::TimedOut {
            at,
            waited: OPEN_TRANSACTION_TIMEOUT,
            cause,
        }
        .into())
    }

    /// Like [`Self::read`], but returns a [provisional](LedgerSnapshot::is_provisional) snapshot if
    /// a transaction stays open for `wait`.
    pub async fn read_within(
        &self,
        ledger: &Ledger,
        wait: Duration,
    ) -> Result<LedgerSnapshot, LedgerError> {
        // This comes before the lock, so that callers don't each wait in turn while Kafka is
        // unreachable.
        let spans = ledger.spans(&self.admin).await?;
        let deadline = Instant::now() + wait;
        let mut delay = FIRST_DELAY;
        loop {
            let snapshot = Box::pin(self.catch_up(ledger, &spans)).await?;
            if !snapshot.is_provisional() || Instant::now() >= deadline {
                ledger.check_not_recreated(&self.admin).await?;
                return Ok(snapshot);
            }
            drop(snapshot);
            sleep(delay).await;
            delay = MAX_DELAY.min(2 * delay);
        }
    }

    /// Reads what was committed since the last call. If there is nothing, that takes one request.
    pub async fn poll(&self, ledger: &Ledger) -> Result<(), LedgerError> {
        let ends = ledger.stable_ends(&self.admin).await?;
        {
            let mut state = self.state.lock().await;
            let is_read = |(partition, end): (&i32, &i64)| {
                state
                    .read
                    .get(partition)
                    .is_some_and(|read| read.until == *end)
            };
            if state.is_of(ledger) && ends.iter().all(is_read) {
                let FollowerState {
                    contents,
                    retention,
                    ..
                } = &mut *state;
                retention.evict_if_due(contents, &self.admin).await;
                return Ok(());
            }
        }
        self.read_within(ledger, Duration::ZERO).await.map(drop)
    }

    /// Returns what has been read so far, without a request.
    pub async fn latest(&self, ledger: &Ledger) -> LedgerSnapshot {
        let state = self.state.lock().await;
        let contents = if state.is_of(ledger) {
            state.contents.clone()
        } else {
            Arc::default()
        };
        LedgerSnapshot {
            contents,
            held_back_at: None,
        }
    }

    async fn catch_up(
        &self,
        ledger: &Ledger,
        wanted: &[Span],
    ) -> Result<LedgerSnapshot, LedgerError> {
        let mut state = self.state.lock().await;
        let mut spans = wanted.to_vec();
        if !state.is_prefix_of(ledger, &spans) {
            // Another caller has probably read further while this one waited for the lock.
            spans = ledger.spans(&self.admin).await?;
        }
        if !state.is_prefix_of(ledger, &spans) {
            *state = self.start_over(&state, ledger, &spans);
        }

        for span in &spans {
            state.read.entry(span.partition).or_insert(Span {
                until: span.from,
                ..*span
            });
        }
        if state.first_unread(&spans).is_some() {
            self.read_stable(&mut state, ledger, &spans).await?;
        }

        // The log may have been cut short since the caller asked for its end.
        let wanted: Vec<_> = wanted
            .iter()
            .zip(&spans)
            .map(|(old, new)| Span {
                until: old.until.min(new.until),
                ..*new
            })
            .collect();
        let held_back_at = state
            .first_unread(&wanted)
            .map(|(partition, offset)| Coordinates::new(&ledger.topic, partition, offset));
        Ok(LedgerSnapshot {
            contents: state.contents.clone(),
            held_back_at,
        })
    }

    /// Returns an empty state for a ledger that is new to this follower, or has lost entries.
    fn start_over(
        &self,
        earlier: &FollowerState,
        ledger: &Ledger,
        spans: &[Span],
    ) -> FollowerState {
        let generation = Generation {
            id: ledger.id,
            deleted: spans.iter().map(|span| span.from).sum(),
            restarts: earlier
                .contents
                .generation
                .map_or(0, |generation| generation.restarts + 1),
        };
        let connection = Connection {
            ledger: ledger.clone(),
            admin: self.admin.clone(),
            settings: self.settings.clone(),
        };

        let mut contents = Contents::new(connection, generation);
        if earlier.is_of(ledger) {
            tracing::warn!(
                ledger.topic,
                "the ledger no longer holds all entries that were read from it"
            );
            contents.note_loss(&earlier.contents, spans);
        }
        FollowerState {
            contents: contents.into(),
            ..FollowerState::default()
        }
    }

    /// Reads the unread parts of the spans, up to the first open transaction.
    async fn read_stable(
        &self,
        state: &mut FollowerState,
        ledger: &Ledger,
        spans: &[Span],
    ) -> Result<(), LedgerError> {
        let ends = ledger.stable_ends(&self.admin).await?;
        let mut unread = Vec::new();
        for span in spans {
            let from = state.read[&span.partition].until;
            let until = ends
                .get(&span.partition)
                .map_or(from, |end| span.until.min(*end));
            if from < until {
                unread.push(Span {
                    from,
                    until,
                    ..*span
                });
            }
        }

        // Added partitions move a topic's entries to another one, so only their times give the
        // order.
        let reader = Reader::open(
            &self.settings,
            &ledger.topic,
            unread.clone(),
            Isolation::ReadCommitted,
            Order::ByTime,
        );
        let mut entries = EntryReader::new(reader);
        while let Some(batch) = entries.next_batch().await? {
            for (record, entry) in batch {
                state.add(&ledger.topic, &record, entry).await?;
                state
                    .read
                    .entry(record.partition)
                    .and_modify(|read| read.until = record.offset + 1);
            }
            state
                .retention
                .evict_while_reading(&mut state.contents, &self.admin)
                .await;
            tokio::task::yield_now().await;
        }

        for span in unread {
            state
                .read
                .entry(span.partition)
                .and_modify(|read| read.until = span.until);
        }
        state.retention.compress(&mut state.contents);
        state
            .retention
            .evict_if_due(&mut state.contents, &self.admin)
            .await;
        Ok(())
    }
}

impl FollowerState {
    fn is_of(&self, ledger: &Ledger) -> bool {
        self.contents
            .generation
            .is_some_and(|generation| generation.id == ledger.id)
    }

    /// Returns whether the ledger still holds everything that was read. Compaction moves neither
    /// end of a log.
    fn is_prefix_of(&self, ledger: &Ledger, spans: &[Span]) -> bool {
        let fits = |read: &Span, span: &Span| read.from == span.from && read.until <= span.until;
        self.is_of(ledger)
            && spans.iter().all(|span| {
                self.read
                    .get(&span.partition)
                    .is_none_or(|read| fits(read, span))
            })
    }

    fn first_unread(&self, spans: &[Span]) -> Option<(i32, i64)> {
        spans.iter().find_map(|span| {
            let read = self
                .read
                .get(&span.partition)
                .map_or(span.from, |read| read.until);
            (read < span.until).then_some((span.partition, read))
        })
    }

    async fn add(
        &mut self,
        topic: &str,
        record: &Record,
        entry: Decoded,
    ) -> Result<(), LedgerError> {
        let key = record.key.as_deref().unwrap_or_default();
        let Some(dlq) = codec::topic_of(key) else {
            // This record cannot have replaced an entry, because every entry has another key.
            tracing::warn!(
                record.partition,
                record.offset,
                "ignoring a record in the ledger that is not an entry"
            );
            return Ok(());
        };
        let entry = match entry {
            Ok(entry) => entry,
            Err(error) => {
                tracing::warn!(record.partition, record.offset, %error, "cannot decode a ledger entry");
                let at = Coordinates::new(topic, record.partition, record.offset);
                Arc::make_mut(&mut self.contents).add_unreadable(
                    dlq,
                    key,
                    UnreadableEntry::new(at, key, error),
                );
                return Ok(());
            }
        };
        if let Some((history, uid)) = self.contents.histories.get(&dlq).zip(entry.uid())
            && !history.can_add(uid)
        {
            history.load_named(uid).await?;
        }
        self.retention.note(dlq, &entry, &mut self.contents);
        Arc::make_mut(&mut self.contents).add(dlq, entry, record.partition, record.offset);
        Ok(())
    }
}
