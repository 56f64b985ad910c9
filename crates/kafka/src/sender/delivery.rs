//! Writes a list of records, and keeps track of what is known about each.
//!
//! A record ends up *acknowledged*, *unwritten* or *unclear*. Say that the request with records 0
//! to 9 of `orders-0` times out. They are unclear, because the broker may have written them, or may
//! still do so. A retry with the same sequence number clears that up: the broker writes them or
//! recognizes them, and reports their offsets either way. Until then, the later records of
//! `orders-0` stay unwritten.

use super::error::{RequestError, SendError, classify_rejection};
use super::idempotent::IdempotentProducer;
use super::leaders::{Attempt, Failure};
use super::queue::{Batches, Queue};
use super::{Acknowledgment, INITIAL_BACKOFF};
use crate::TopicPartition;
use crate::connection::{Backoff, Deadline};
use crate::settings::Settings;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A partition forgets a producer once the timestamp of its last *record* is older than
/// `producer.id.expiration.ms`, a day by default. It would then write a retried batch again.
const MAX_RETRY_AGE_MILLIS: i64 = 3_600_000;

/// What a delivery may still send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permit {
    All,
    /// Only the retries that clear up an unclear attempt.
    Retries,
    Nothing,
}

pub struct Delivery {
    producer: IdempotentProducer,
    queue: Queue,
    /// The record batches to attempt next, at most one for each partition.
    pending: Batches,
    /// Those that follow them, which are encoded while brokers write the pending ones.
    ahead: Batches,
    /// The record batches that may have been written, but were not acknowledged.
    unclear: Batches,
    /// The latest failure of each attempted record batch that is not acknowledged.
    errors: BTreeMap<Arc<TopicPartition>, SendError>,
    /// Whether any attempt has failed, even if its retry succeeded.
    has_failed: bool,
    /// Set for good once a record batch may have been left out, so that no later one overtakes it.
    is_cut_short: bool,
    /// In milliseconds since the epoch.
    retry_until: i64,
}

/// The result of a delivery. A record that neither list has was not written, and never will be.
pub struct Delivered {
    /// In the order of the records.
    pub acknowledged: Vec<Acknowledgment>,
    /// The indexes of the records that may have been written, or may still be.
    pub unclear: Vec<usize>,
    /// `None` if any attempt has failed. Its request may still arrive, so its sequence numbers must
    /// never stand for other records.
    pub producer: Option<IdempotentProducer>,
}

impl Delivery {
    pub(super) fn new(producer: IdempotentProducer, queue: Queue) -> Self {
        let now = now();
        let oldest = queue.oldest_timestamp().map_or(now, |time| time.min(now));
        // The fence of a transactional producer outlasts its sequence numbers.
        let retry_until = if producer.identity.is_transactional {
            i64::MAX
        } else {
            oldest.saturating_add(MAX_RETRY_AGE_MILLIS)
        };
        // A former leader's response is unclear, and these records get no retry.
        if retry_until <= now {
            producer.leaders.connection().invalidate_brokers();
        }

        Self {
            producer,
            queue,
            pending: Batches::new(),
            ahead: Batches::new(),
            unclear: Batches::new(),
            errors: BTreeMap::new(),
            has_failed: false,
            is_cut_short: false,
            retry_until,
        }
    }

    /// Sends and retries until nothing is left to attempt, or the deadline has passed. It asks
    /// `permit` before each attempt. After an error, another run makes only the retries, and only
    /// such a run is cancel safe.
    ///
    /// # Errors
    /// Fails if a record batch was attempted and not acknowledged.
    pub async fn run(
        &mut self,
        deadline: Deadline,
        mut permit: impl FnMut() -> Permit,
    ) -> Result<(), SendError> {
        let mut backoff = Backoff::starting_at(INITIAL_BACKOFF);
        while self.choose_pending(permit()) {
            let can_reach = self.attempt(deadline).await;
            if self.pending.is_empty() {
                backoff = Backoff::starting_at(INITIAL_BACKOFF);
            } else if !can_reach || !backoff.wait(deadline).await {
                self.is_cut_short = true;
                break;
            }
        }

        let errors = || self.errors.values();
        let rejection = errors().find(|error| error.rejection().is_some());
        rejection.or(errors().next()).cloned().map_or(Ok(()), Err)
    }

    /// Whether another run could clear up an unclear attempt.
    pub fn can_retry(&self) -> bool {
        now() < self.retry_until && self.pending.keys().any(|tp| self.unclear.contains_key(tp))
    }

    /// Makes the retries with new connections, for example with new credentials.
    pub fn reconnect(&mut self, settings: &Settings) {
        self.producer.leaders.reconnect(settings);
    }

    pub fn finish(self) -> Delivered {
        let unclear = self
            .unclear
            .iter()
            .flat_map(|(tp, batch)| &self.queue.indexes_of(tp)[batch.records.clone()])
            .copied()
            .collect();
        let has_failed = self.has_failed;
        let (producer, acknowledged) = self.into_acknowledged();
        Delivered {
            acknowledged,
            unclear,
            producer: (!has_failed).then_some(producer),
        }
    }

    pub(super) fn into_acknowledged(mut self) -> (IdempotentProducer, Vec<Acknowledgment>) {
        let acknowledged = self.queue.finish(&mut self.producer.sequences);
        (self.producer, acknowledged)
    }

    /// Returns whether there is anything to attempt.
    fn choose_pending(&mut self, permit: Permit) -> bool {
        let may_retry = permit != Permit::Nothing && now() < self.retry_until;
        self.is_cut_short |= permit != Permit::All || (!may_retry && !self.unclear.is_empty());
        if self.is_cut_short {
            self.ahead.clear();
            self.pending
                .retain(|tp, _| may_retry && self.unclear.contains_key(tp));
        } else if self.pending.is_empty() {
            self.pending = std::mem::take(&mut self.ahead);
            if self.pending.is_empty() {
                self.pending = encode(&mut self.queue, &self.producer);
            }
        }
        !self.pending.is_empty()
    }

    /// Sends each pending record batch once. Returns false if a broker cannot be reached with these
    /// settings.
    async fn attempt(&mut self, deadline: Deadline) -> bool {
        let encode_ahead = async {
            if !self.is_cut_short && self.ahead.is_empty() {
                // The connections' tasks may be waiting for this thread to send the requests.
                tokio::task::yield_now().await;
                self.ahead = encode(&mut self.queue, &self.producer);
            }
        };
        let write = self.producer.leaders.write(&self.pending, deadline);
        let (attempts, ()) = tokio::join!(write, encode_ahead);

        let mut can_reach = true;
        for (tp, attempt) in attempts {
            if let Err(Failure {
                cause: RequestError::Connection(error),
                ..
            }) = &attempt
            {
                can_reach &= error.is_retriable();
            }
            self.note_attempt(&tp, attempt);
        }
        can_reach
    }

    fn note_attempt(&mut self, tp: &TopicPartition, attempt: Attempt) {
        let Some((tp, batch)) = self.pending.remove_entry(tp) else {
            return;
        };
        let failure = match attempt {
            Ok(offset) => {
                self.queue.acknowledge(&tp, &batch, offset);
                self.unclear.remove(&tp);
                self.errors.remove(&tp);
                return;
            }
            Err(failure) => failure,
        };

        self.has_failed = true;
        if failure.may_have_written {
            self.unclear.insert(tp.clone(), batch.clone());
        }
        // Brokers check permissions, sizes and timestamps before they look for a duplicate, so a
        // rejection says nothing about an earlier attempt. A transaction is aborted either way.
        let is_definite =
            !self.unclear.contains_key(&tp) || self.producer.identity.is_transactional;
        let target = TopicPartition::clone(&tp);
        let error = match failure.cause {
            RequestError::Broker(broker_error)
                if is_definite && classify_rejection(&broker_error).is_some() =>
            {
                let indexes = &self.queue.indexes_of(&tp)[batch.records.clone()];
                let named = failure.invalid.iter().filter_map(|at| indexes.get(*at));
                SendError::Rejected {
                    records: if let [only] = indexes {
                        vec![*only]
                    } else {
                        named.copied().collect()
                    },
                    target,
                    broker_error,
                }
            }
            cause => SendError::NotAcknowledged { target, cause },
        };
        self.errors.insert(tp.clone(), error);

        if failure.is_final {
            self.is_cut_short = true;
        } else {
            self.pending.insert(tp, batch);
        }
    }
}

fn encode(queue: &mut Queue, producer: &IdempotentProducer) -> Batches {
    queue.next_batches(
        producer.identity,
        &producer.sequences,
        producer.max_batch_bytes,
        now(),
    )
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}
