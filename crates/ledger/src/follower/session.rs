//! One user's requests to a followed ledger, and the proof that this user may read it.

use super::ServedTopics;
use super::cursor::LedgerCursor;
use super::entry_reader::EntryReader;
use super::followed::{FollowedLedger, FollowedState};
use super::retention::{
    self, CheckSchedule, DeadLetterLog, REPLAYS_PER_CHECK, REPLAYS_PER_CHECK_WHILE_READING,
};
use super::snapshot::LedgerSnapshot;
use super::turn::FetchTurn;
use crate::LedgerError;
use crate::contents::Generation;
use crate::reread::{Connection, EntrySource};
use redrive_kafka::reader::{Order, Reader};
use redrive_kafka::{Coordinates, Isolation, Span};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A user who loses Read on the ledger can see what others fetch for at most this long.
const PROOF_LIFETIME: Duration = Duration::from_mins(5);

pub struct FollowerSession {
    connection: Arc<Connection>,
    followed: Arc<FollowedLedger>,
    /// The generation that this user has last caught up with. Another one may be only partly read.
    generation: Option<Generation>,
    proof: Option<ReadProof>,
    checks: CheckSchedule,
    served: ServedTopics,
}

/// A user's latest successful fetch from the ledger.
struct ReadProof {
    at: Instant,
    /// How far the ledger had been read by then.
    cursor: LedgerCursor,
}

impl ReadProof {
    fn new(cursor: &LedgerCursor) -> Self {
        Self {
            at: Instant::now(),
            cursor: cursor.clone(),
        }
    }

    /// A user keeps what it could have fetched itself, so a quiet ledger needs no new proof.
    fn covers(&self, cursor: &LedgerCursor) -> bool {
        self.cursor == *cursor || self.at.elapsed() < PROOF_LIFETIME
    }
}

impl FollowerSession {
    pub fn new(
        connection: Connection,
        followed: Arc<FollowedLedger>,
        served: ServedTopics,
    ) -> Self {
        Self {
            connection: Arc::new(connection),
            followed,
            generation: None,
            proof: None,
            checks: CheckSchedule::default(),
            served,
        }
    }

    /// Reads up to the ends of `wanted`, or to the first open transaction before them.
    pub async fn catch_up(&mut self, wanted: &[Span]) -> Result<LedgerSnapshot, LedgerError> {
        loop {
            let (cursor, spans) = self.check_log(wanted).await?;
            if !cursor.unread(&spans).is_empty() {
                self.read_stable(cursor.generation, &spans).await?;
                self.evict_if_due(REPLAYS_PER_CHECK).await;
            }
            self.read_replacements(cursor.generation, &spans).await?;
            self.generation = cursor.generation;

            // The log may have been cut short since the caller asked for its end.
            let clipped = |(old, new): (&Span, &Span)| Span {
                until: old.until.min(new.until),
                ..*new
            };
            let wanted: Vec<_> = wanted.iter().zip(&spans).map(clipped).collect();
            if let Some(snapshot) = self.snapshot(&wanted).await? {
                return Ok(snapshot);
            }
        }
    }

    /// While the spans were being read, compaction may have removed entries whose pack was written
    /// after their ends. That pack is before any end that is listed afterward.
    async fn read_replacements(
        &mut self,
        generation: Option<Generation>,
        spans: &[Span],
    ) -> Result<(), LedgerError> {
        let read = {
            let state = self.followed.state.lock().await;
            if state.complete == state.cursor || state.complete.unread(spans).is_empty() {
                return Ok(());
            }
            state.cursor.clone()
        };
        let unbounded = spans.iter().map(|span| Span {
            until: i64::MAX,
            ..*span
        });
        self.read_stable(generation, &Vec::from_iter(unbounded))
            .await?;

        let mut state = self.followed.state.lock().await;
        if state.cursor.generation == generation {
            state.complete = read;
        }
        Ok(())
    }

    /// Returns whether the ledger has been read up to these ends, and if so, evicts what is due.
    pub async fn evict_if_read(&mut self, ends: &BTreeMap<i32, i64>) -> bool {
        let is_read = self.followed.state.lock().await.cursor.is_at(ends);
        if is_read {
            self.evict_if_due(REPLAYS_PER_CHECK).await;
        }
        is_read
    }

    /// Returns the contents, which are provisional if they lack a part of `wanted`. Returns `None`
    /// if this user has not caught up with their generation.
    ///
    /// This is the only way for contents to leave the follower, and it checks the user's
    /// permission.
    pub async fn snapshot(
        &mut self,
        wanted: &[Span],
    ) -> Result<Option<LedgerSnapshot>, LedgerError> {
        let (contents, cursor, source) = {
            let state = &mut *self.followed.state.lock().await;
            state.retention.evict_packs(&mut state.contents);
            (
                state.contents.clone(),
                state.cursor.clone(),
                self.source(state),
            )
        };
        if self.generation.is_none() || self.generation != cursor.generation {
            return Ok(None);
        }
        self.prove_read_permission(&cursor).await?;

        let topic = &self.connection.ledger.topic;
        let held_back_at = cursor
            .unread(wanted)
            .first()
            .map(|span| Coordinates::new(topic, span.partition, span.from));
        Ok(Some(LedgerSnapshot {
            contents,
            held_back_at,
            cursor,
            source,
        }))
    }

    /// Fetches the last record that was read, unless this user's own fetches already show that it
    /// may see everything up to the cursor.
    async fn prove_read_permission(&mut self, cursor: &LedgerCursor) -> Result<(), LedgerError> {
        if self
            .proof
            .as_ref()
            .is_some_and(|proof| proof.covers(cursor))
        {
            return Ok(());
        }
        let Some(last) = cursor.last_read() else {
            return Ok(());
        };

        let mut reader = self.reader(vec![last]);
        while let Some(batch) = reader.next_batch().await {
            batch?;
        }
        self.proof = Some(ReadProof::new(cursor));
        Ok(())
    }

    /// Starts over if the ledger has lost entries. Returns the cursor, and spans that are at least
    /// as recent as `spans` and belong to the cursor's generation.
    async fn check_log(&self, spans: &[Span]) -> Result<(LedgerCursor, Vec<Span>), LedgerError> {
        let Connection { ledger, admin, .. } = &*self.connection;
        let mut spans = spans.to_vec();
        let mut state = self.followed.state.lock().await;
        if state.cursor.generation.is_none() {
            state.start_over(ledger, &spans);
        }

        while !state.cursor.is_prefix_of(&spans) {
            // Another caller has probably read further since the spans were listed. Only spans that
            // are listed after a read can show that its entries are gone.
            let read = state.cursor.clone();
            drop(state);
            spans = ledger.spans(admin).await?;
            state = self.followed.state.lock().await;

            if state.cursor.generation == read.generation {
                if !read.is_prefix_of(&spans) {
                    state.start_over(ledger, &spans);
                }
                break;
            }
        }
        state.start_over_after_miss(ledger, &spans);
        state.cursor.add_partitions(&spans);
        Ok((state.cursor.clone(), spans))
    }

    /// Returns once this user or another has read the spans up to the first open transaction, or
    /// the generation has changed.
    async fn read_stable(
        &mut self,
        generation: Option<Generation>,
        spans: &[Span],
    ) -> Result<(), LedgerError> {
        let Connection { ledger, admin, .. } = &*self.connection;
        let ends = ledger.stable_ends(admin).await?;
        let stable = |span: &Span| {
            let until = span.until.min(*ends.get(&span.partition)?);
            Some(Span { until, ..*span })
        };
        let spans: Vec<_> = spans.iter().filter_map(stable).collect();

        let followed = self.followed.clone();
        loop {
            let cursor = followed.state.lock().await.cursor.clone();
            let unread = cursor.unread(&spans);
            if cursor.generation != generation || unread.is_empty() {
                return Ok(());
            }

            let Some(turn) = followed.turns.take_or_wait().await else {
                // The user who is reading does not ask about this user's dead-letter topics.
                self.evict_while_reading().await;
                continue;
            };
            if let Err(error) = self.fetch(cursor, unread, &turn).await {
                self.proof = None;
                return Err(error);
            }
        }
    }

    /// Fetches and adds the entries that follow the cursor. Stops if another user adds them first.
    async fn fetch(
        &mut self,
        mut cursor: LedgerCursor,
        unread: Vec<Span>,
        turn: &FetchTurn<'_>,
    ) -> Result<(), LedgerError> {
        let (connection, followed) = (self.connection.clone(), self.followed.clone());
        let mut entries = EntryReader::new(self.reader(unread.clone()));
        let mut batch = entries.next_batch().await?;
        loop {
            let mut state = followed.state.lock().await;
            if state.cursor != cursor {
                return Ok(());
            }

            let mut evicted = None;
            match &mut batch {
                Some(batch) => evicted = state.add_batch(&connection.ledger, batch),
                None => state.finish_read(&connection.ledger, &unread),
            }
            let source = self.source(&state);
            cursor = state.cursor.clone();
            self.proof = Some(ReadProof::new(&cursor));
            followed.publish_usage(&mut state);
            turn.renew();
            drop(state);

            if batch.is_none() {
                return Ok(());
            }
            if let Some((history, uid)) = evicted {
                history.with_source(&source).load_named(&uid).await?;
                continue;
            }

            self.evict_while_reading().await;
            tokio::task::yield_now().await;
            batch = entries.next_batch().await?;
        }
    }

    async fn evict_while_reading(&mut self) {
        let finished = self
            .followed
            .state
            .lock()
            .await
            .retention
            .finished_replays();
        if self.checks.replays_since(finished) >= REPLAYS_PER_CHECK_WHILE_READING {
            self.evict_if_due(REPLAYS_PER_CHECK_WHILE_READING).await;
        }
    }

    /// Asks for the log starts of this user's dead-letter topics, and evicts what is past them.
    async fn evict_if_due(&mut self, max_replays: u64) {
        let evictable = {
            let state = &mut *self.followed.state.lock().await;
            let finished = state.retention.finished_replays();
            if !self.checks.start_if_due(finished, max_replays) {
                return;
            }
            // One user's look at the other topics stands for all.
            let checks_others = state
                .retention
                .other_topics
                .start_if_due(finished, max_replays);
            let served = self.served.lock();
            retention::evictable_topics(&state.contents, |dlq| {
                checks_others || served.contains(dlq)
            })
        };
        let (names, others): (BTreeMap<_, _>, BTreeMap<_, _>) = {
            let served = self.served.lock();
            let topics = evictable.into_iter();
            topics.partition(|(dlq, _)| served.contains(dlq))
        };
        let topics = Box::pin(retention::look_up(&self.connection.admin, &names)).await;

        let state = &mut *self.followed.state.lock().await;
        match topics {
            Ok(mut topics) => {
                topics.extend(others.into_keys().map(|dlq| (dlq, DeadLetterLog::Hidden)));
                state.retention.evict(&mut state.contents, topics);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot check which replays are past retention, so they stay in memory")
            }
        }

        self.followed.publish_usage(state);
    }

    fn reader(&self, spans: Vec<Span>) -> Reader {
        let Connection {
            ledger, settings, ..
        } = &*self.connection;
        // Added partitions move a topic's entries to another one, so only their times give the
        // order.
        Reader::open(
            settings,
            &ledger.topic,
            spans,
            Isolation::ReadCommitted,
            Order::ByTime,
        )
    }

    fn source(&self, state: &FollowedState) -> EntrySource {
        EntrySource {
            connection: Some(self.connection.clone()),
            has_missed: state.has_missed.clone(),
        }
    }
}
