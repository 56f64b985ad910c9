//! A transactional producer that sends each batch of records in one transaction.
//!
//! Taking over a transactional ID fences every earlier producer: brokers reject its late requests
//! and abort its open transaction. Fencing is what prevents duplicates, and these rules preserve
//! it:
//!
//! - Any failure consumes the sender, so it never gets another record. It never requests an abort,
//!   which would keep the producer alive. The next owner aborts the open transaction when it
//!   starts.
//! - A record batch that is retried after a lost response or a leader change keeps its epoch and
//!   sequence numbers, so it can neither be duplicated nor land after fencing.
//! - A dropped sender sends nothing more, except the rest of a partly written request.

mod coordinator;
mod error;
mod leaders;
mod queue;

pub use error::{Rejection, RequestError, SendError};

use self::coordinator::Coordinator;
use self::error::classify_rejection;
use self::leaders::{Leaders, Outcomes, Rejected};
use self::queue::{Batches, Queue, Sequences};
use super::TopicPartition;
use super::connection::{Connection, Deadline, Throttles};
use super::record::{BATCH_OVERHEAD, Compressed, Headers, Producer, framed_size, size};
use super::settings::Settings;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// A record to send to a specific partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingRecord {
    /// Shared, because many records go to the same partition.
    pub to: Arc<TopicPartition>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
    /// Milliseconds since the epoch. `None` uses the time of sending.
    pub timestamp: Option<i64>,
    /// If set, this is sent instead of the key, value and headers. It is boxed because few records
    /// have it.
    pub compressed: Option<Box<Compressed>>,
}

impl OutgoingRecord {
    pub fn new(to: Arc<TopicPartition>, key: Option<Bytes>, value: Option<Bytes>) -> Self {
        Self {
            to,
            key,
            value,
            headers: Headers::default(),
            timestamp: None,
            compressed: None,
        }
    }

    /// The size of a record batch that contains only this record.
    pub fn batch_bytes(&self) -> usize {
        BATCH_OVERHEAD
            + self
                .compressed
                .as_ref()
                .map_or_else(|| self.framed_size(), |record| record.bytes.len())
    }

    fn framed_size(&self) -> usize {
        framed_size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// The combined size of the key, value and headers.
    pub fn size(&self) -> usize {
        size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }
}

/// Where the broker wrote a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgment {
    /// The record's index in the list that was sent.
    pub index: usize,
    pub to: Arc<TopicPartition>,
    pub offset: i64,
}

/// The broker aborts a transaction that stays open for this long.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The time for brokers to acknowledge a transaction's records. It is below the transaction
/// timeout, which leaves time to commit.
const ACK_TIMEOUT: Duration = Duration::from_secs(12);
/// A transaction is cut short when less than this remains of [`ACK_TIMEOUT`].
const CUT_SHORT_MARGIN: Duration = Duration::from_secs(8);
/// The record batch size when the topic's limit is unknown. That limit may be below 1 MiB, and
/// brokers reject a batch as a whole.
const DEFAULT_BATCH_BYTES: usize = 128 << 10;
/// Caps the record batch size when the topic's limit is known. Larger batches cost brokers less per
/// record.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// The timeout for taking over the transactional ID and for a commit.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(15);

/// The first retry delay is short, because brokers need only milliseconds to complete the previous
/// transaction.
const INITIAL_BACKOFF: Duration = Duration::from_millis(2);

type Partitions = BTreeSet<Arc<TopicPartition>>;

/// The current owner of a transactional ID.
pub struct Sender {
    coordinator: Coordinator,
    leaders: Leaders,
    producer: Producer,
    sequences: Sequences,
    max_batch_bytes: usize,
    transactional_id: String,
    /// Whether an earlier attempt to commit the last transaction may still reach the coordinator.
    has_stray_commit: bool,
    /// The partitions of the last transaction's closing records. The next transaction registers
    /// them together with its first partitions, which saves the coordinator a write.
    closing_partitions: Partitions,
    /// The throttles that cut a transaction short. With `None`, all records are always sent.
    throttles: Option<Arc<Throttles>>,
}

impl Sender {
    /// Takes over the transactional ID, which fences its previous owner and aborts that owner's
    /// open transaction.
    ///
    /// # Errors
    /// Fails if the coordinator rejects the request or does not respond within 15 s.
    pub async fn take_over(settings: &Settings, transactional_id: &str) -> Result<Self, SendError> {
        Ok(Self {
            throttles: None,
            ..Self::take_over_with_limit(settings, transactional_id, DEFAULT_BATCH_BYTES).await?
        })
    }

    /// Takes over the transactional ID for topics with a known size limit. Brokers reject a record
    /// batch as a whole, so no batch of several records exceeds `max_batch_bytes`.
    ///
    /// This sender cuts a transaction short when brokers throttle it or are slow, and commits the
    /// leading records of each partition that are already written. The rest are neither sent nor
    /// acknowledged. The caller must wait out the throttle time.
    pub async fn take_over_with_limit(
        settings: &Settings,
        transactional_id: &str,
        max_batch_bytes: usize,
    ) -> Result<Self, SendError> {
        let mut coordinator = Coordinator::new(Connection::new(settings), transactional_id);
        let transactional_id = transactional_id.to_owned();
        let producer = match coordinator
            .init_producer(Deadline::within(COORDINATOR_TIMEOUT))
            .await
        {
            Ok(producer) => producer,
            Err(cause) => {
                return Err(SendError::InitFailed {
                    transactional_id,
                    cause,
                });
            }
        };
        let leaders = Leaders::new(settings);
        let sequences = Sequences::default();
        let max_batch_bytes = max_batch_bytes.clamp(1, MAX_BATCH_BYTES);
        Ok(Self {
            coordinator,
            leaders,
            producer,
            sequences,
            max_batch_bytes,
            transactional_id,
            has_stray_commit: false,
            closing_partitions: Partitions::new(),
            throttles: Some(settings.cluster_state.throttles.clone()),
        })
    }

    /// Runs one transaction: sends `records`, passes their acknowledgments in order to `closing`,
    /// sends the records that `closing` returns, and commits. Only those are compressed, because
    /// they are not for the consumers.
    ///
    /// Returns the sender and both lists of acknowledgments. An error consumes the sender, and the
    /// records must not be resent until the next owner has determined whether they were committed.
    /// Dropping the future prevents the commit unless it is already in flight.
    pub async fn transact(
        mut self,
        records: Vec<OutgoingRecord>,
        closing: impl FnOnce(&[Acknowledgment]) -> Vec<OutgoingRecord> + Send + 'static,
    ) -> Result<(Self, Vec<Acknowledgment>, Vec<Acknowledgment>), SendError> {
        // A separate task lets the caller prepare the next batch meanwhile. The JoinSet aborts it
        // if this future is dropped.
        let mut task = JoinSet::new();
        task.spawn(async move {
            match self.run(&records, closing).await {
                Ok((sent, closing_sent)) => Ok((self, sent, closing_sent)),
                Err(error) => Err(error.detect_fencing(&self.transactional_id)),
            }
        });
        task.join_next()
            .await
            .and_then(Result::ok)
            .unwrap_or(Err(SendError::TaskEnded))
    }

    async fn run(
        &mut self,
        records: &[OutgoingRecord],
        closing: impl FnOnce(&[Acknowledgment]) -> Vec<OutgoingRecord>,
    ) -> Result<(Vec<Acknowledgment>, Vec<Acknowledgment>), SendError> {
        // Both sends share one deadline, so that together they stay within the transaction timeout.
        let deadline = Deadline::within(ACK_TIMEOUT);
        let mut registered = BTreeSet::new();
        if self.has_stray_commit {
            let new_producer = self.coordinator.begin_epoch(self.producer, deadline).await;
            self.producer = new_producer.map_err(|cause| SendError::BeginFailed { cause })?;
            // Sequence numbers restart at 0 in each epoch.
            self.sequences = Sequences::default();
            self.has_stray_commit = false;
        }
        let throttles = self.throttles.clone();
        let is_delayed = |throttles: &Throttles| {
            !throttles.produce.remaining().is_zero() || deadline.remaining() < CUT_SHORT_MARGIN
        };
        let sent = self
            .send(Queue::new(records), &mut registered, deadline, || {
                throttles.as_deref().is_some_and(is_delayed)
            })
            .await?;
        let closing_records = closing(&sent);
        let closing_queue = Queue::new(&closing_records).compressed();
        let closing_sent = self
            .send(closing_queue, &mut registered, deadline, || false)
            .await?;
        self.closing_partitions = closing_sent
            .iter()
            .map(|record| record.to.clone())
            .collect();
        if !registered.is_empty() {
            // Yield so that an aborted task stops here. Its next chance would be after it has
            // written the commit request.
            tokio::task::yield_now().await;
            let committed = self
                .coordinator
                .commit(self.producer, Deadline::within(COORDINATOR_TIMEOUT))
                .await;
            self.has_stray_commit =
                committed.map_err(|cause| SendError::CommitUnknown { cause })?;
        }
        Ok((sent, closing_sent))
    }

    /// `registered` holds the partitions that are already part of the open transaction.
    async fn send(
        &mut self,
        mut queue: Queue<'_>,
        registered: &mut Partitions,
        deadline: Deadline,
        should_cut_short: impl Fn() -> bool,
    ) -> Result<Vec<Acknowledgment>, SendError> {
        let mut new: Partitions = queue
            .partitions()
            .filter(|tp| !registered.contains(*tp))
            .cloned()
            .collect();
        if !new.is_empty() {
            new.append(&mut self.closing_partitions);
            let added = self
                .coordinator
                .add_partitions(self.producer, &new, deadline)
                .await;
            added.map_err(|(tp, cause)| add_partitions_failed(&queue, tp, cause))?;
            registered.extend(new);
        }
        let id = self.coordinator.id();
        let producer = self.producer;
        let max_bytes = self.max_batch_bytes;
        let leaders = &self.leaders;
        let sequences = &mut self.sequences;
        let mut batches = queue.next_batches(producer, sequences, max_bytes, now());
        while !batches.is_empty() {
            // Encode the next record batches while brokers write the current ones. The connections'
            // tasks may be waiting for this thread to send those.
            let prepare = async {
                tokio::task::yield_now().await;
                queue.next_batches(producer, sequences, max_bytes, now())
            };
            let (outcomes, next) = tokio::join!(leaders.write(&id, &batches, deadline), prepare);
            record_outcomes(&mut queue, &batches, outcomes)?;
            batches = next;
            if should_cut_short() {
                queue.cut_short(&batches, sequences);
                batches = queue.next_batches(producer, sequences, max_bytes, now());
            }
        }
        Ok(queue.finish())
    }
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Attributes a rejected partition to the first record that is addressed to it.
fn add_partitions_failed(
    queue: &Queue<'_>,
    tp: Option<TopicPartition>,
    cause: RequestError,
) -> SendError {
    match (tp, cause) {
        (Some(target), RequestError::Broker(broker_error))
            if classify_rejection(&broker_error).is_some() =>
        {
            SendError::Rejected {
                index: queue.first_index_of(&target),
                target,
                broker_error,
            }
        }
        (_, cause) => SendError::BeginFailed { cause },
    }
}

/// Records the offsets of acknowledged record batches, or returns the first failure.
fn record_outcomes(
    queue: &mut Queue<'_>,
    batches: &Batches,
    outcomes: Result<Outcomes, RequestError>,
) -> Result<(), SendError> {
    let not_acknowledged = |target: &TopicPartition, cause| SendError::NotAcknowledged {
        target: target.clone(),
        cause,
    };
    let first = batches.keys().next();
    let mut outcomes = outcomes
        .map_err(|cause| first.map_or(SendError::TaskEnded, |tp| not_acknowledged(tp, cause)))?;
    for (tp, batch) in batches {
        match outcomes.remove(&**tp) {
            Some(Ok(offset)) if offset >= 0 => queue.acknowledge(tp, batch, offset),
            Some(Err(Rejected {
                broker_error,
                record,
            })) if classify_rejection(&broker_error).is_some() => {
                let index = queue.index_of(tp, batch, record);
                return Err(SendError::Rejected {
                    index,
                    target: TopicPartition::clone(tp),
                    broker_error,
                });
            }
            Some(Err(Rejected { broker_error, .. })) => {
                return Err(not_acknowledged(tp, RequestError::Broker(broker_error)));
            }
            // The broker either treated the batch as a duplicate without reporting its offset, or
            // omitted it from the response.
            Some(Ok(_)) | None => {
                return Err(SendError::MissingOffset {
                    target: TopicPartition::clone(tp),
                });
            }
        }
    }
    Ok(())
}
