//! Sending: whole slices in one transaction each, by a producer of which there is only one at a time.
//!
//! Owning a transactional id cuts off every earlier owner: the brokers refuse whatever of it still arrives, and abort what it
//! had open. That fencing is what keeps a record from being sent twice; everything here serves it:
//!
//! - After any failure the sender is gone. It never asks for an abort (that would let the producer live on), and no record is ever
//!   handed to it again. The next owner's start aborts what is open.
//! - A batch that is sent again, as its answer was lost or its leader moved, carries the producer's epoch and the same sequence
//!   numbers, so that it can neither be there twice nor land after the fencing.
//! - Nothing leaves the process for a sender that is dropped, but a request that is half written.

mod coordinator;
mod error;
mod leaders;
mod queue;

pub use error::{Refused, SendError, Trouble};

use self::coordinator::Coordinator;
use self::error::what_refused;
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

/// A record to be sent to a partition of the sender's choice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outgoing {
    /// Shared, as many go to the same one.
    pub to: Arc<TopicPartition>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Headers,
    /// Milliseconds since the epoch. Absent: when it is sent.
    pub timestamp: Option<i64>,
    /// What is sent in place of key, value and headers. Boxed, as few have it.
    pub compressed: Option<Box<Compressed>>,
}

impl Outgoing {
    pub fn new(to: Arc<TopicPartition>, key: Option<Bytes>, value: Option<Bytes>) -> Self {
        Self { to, key, value, headers: Headers::default(), timestamp: None, compressed: None }
    }

    /// Bytes of a batch that holds this record alone.
    pub fn batch_bytes(&self) -> usize {
        BATCH_OVERHEAD + self.compressed.as_ref().map_or_else(|| self.framed_size(), |record| record.bytes.len())
    }

    fn framed_size(&self) -> usize {
        framed_size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }

    /// Bytes of key, value and headers.
    pub fn size(&self) -> usize {
        size(self.key.as_deref(), self.value.as_deref(), &self.headers)
    }
}

/// Where the broker put a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    /// Which of the records it is.
    pub place: usize,
    pub to: Arc<TopicPartition>,
    pub offset: i64,
}

/// After this long the broker aborts an open transaction of an owner that went silent.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the brokers may take to acknowledge a slice. Below the transaction's time, so that there is some left to commit.
const ACKNOWLEDGE_WITHIN: Duration = Duration::from_secs(12);
/// With less of that time left a slice is cut short.
const TIME_TO_END: Duration = Duration::from_secs(8);
/// A topic may allow less than a mebibyte, and a batch is refused as a whole: so batches stay well below.
const CAREFUL_BATCH: usize = 128 << 10;
/// Where it is known what the topics take: larger ones cost brokers less for each record.
const LARGEST_BATCH: usize = 512 << 10;
/// How long `own` and a commit may take.
const COORDINATE_WITHIN: Duration = Duration::from_secs(15);

/// Before asking again: what brokers still have to do for the transaction before takes them no longer.
const FIRST_PAUSE: Duration = Duration::from_millis(2);

type Partitions = BTreeSet<Arc<TopicPartition>>;

/// The owner of a transactional id.
pub struct Sender {
    coordinator: Coordinator,
    leaders: Leaders,
    producer: Producer,
    sequences: Sequences,
    largest_batch: usize,
    transactional_id: String,
    /// A request to commit the last transaction may still arrive.
    has_stray_commit: bool,
    /// Where the last transaction's closing records went. The next one names these partitions with its first, which saves the
    /// coordinator a write.
    closed_in: Partitions,
    /// What makes it cut slices short. None: it sends them whole.
    yields_to: Option<Arc<Throttles>>,
}

impl Sender {
    /// Takes the transactional id over: cuts off whoever had it and aborts its open transaction.
    ///
    /// # Errors
    /// [`SendError::Own`] if the coordinator does not answer in 15 s or refuses.
    pub async fn own(settings: &Settings, transactional_id: &str) -> Result<Self, SendError> {
        Ok(Self { yields_to: None, ..Self::own_for(settings, transactional_id, CAREFUL_BATCH).await? })
    }

    /// The same for topics of which it is known how large a batch they take, in bytes: a broker refuses a batch as a whole,
    /// so no batch of several records is larger than `largest_batch`.
    ///
    /// This sender cuts a slice short when brokers throttle it or are slow: it commits what is written by then, the first records
    /// of each partition. The others are not acknowledged and have not left the process. Its user waits for the throttle time.
    pub async fn own_for(settings: &Settings, transactional_id: &str, largest_batch: usize) -> Result<Self, SendError> {
        let mut coordinator = Coordinator::new(Connection::new(settings), transactional_id);
        let transactional_id = transactional_id.to_owned();
        let producer = match coordinator.own(Deadline::within(COORDINATE_WITHIN)).await {
            Ok(producer) => producer,
            Err(trouble) => return Err(SendError::Own { transactional_id, trouble }),
        };
        let (leaders, sequences) = (Leaders::new(settings), Sequences::default());
        let largest_batch = largest_batch.clamp(1, LARGEST_BATCH);
        Ok(Self {
            coordinator,
            leaders,
            producer,
            sequences,
            largest_batch,
            transactional_id,
            has_stray_commit: false,
            closed_in: Partitions::new(),
            yields_to: Some(settings.heard.throttles.clone()),
        })
    }

    /// One transaction: sends `records`, waits for every acknowledgement, gives them to `closing` in the same order, sends the
    /// records it makes of them, and commits.
    ///
    /// Gives the sender back with the acknowledgements of both. After an error it is gone: whether anything was committed is
    /// for the next owner to find out, and the records must not be sent before it has. If the future is dropped, the
    /// transaction is not committed unless the commit is already under way.
    pub async fn transact(
        mut self,
        records: Vec<Outgoing>,
        closing: impl FnOnce(&[Acknowledged]) -> Vec<Outgoing> + Send + 'static,
    ) -> Result<(Self, Vec<Acknowledged>, Vec<Acknowledged>), SendError> {
        // A task of its own, so that the caller's can make the next slice meanwhile; it ends when this future is dropped.
        let mut task = JoinSet::new();
        task.spawn(async move {
            match self.run(&records, closing).await {
                Ok((sent, closed)) => Ok((self, sent, closed)),
                Err(error) => Err(error.blamed(&self.transactional_id)),
            }
        });
        task.join_next().await.and_then(Result::ok).unwrap_or(Err(SendError::EndTask))
    }

    async fn run(
        &mut self,
        records: &[Outgoing],
        closing: impl FnOnce(&[Acknowledged]) -> Vec<Outgoing>,
    ) -> Result<(Vec<Acknowledged>, Vec<Acknowledged>), SendError> {
        // One deadline for both rounds, so that they stay within the transaction's own time.
        let (deadline, mut extent) = (Deadline::within(ACKNOWLEDGE_WITHIN), BTreeSet::new());
        if self.has_stray_commit {
            let begun = self.coordinator.begin_epoch(self.producer, deadline).await;
            self.producer = begun.map_err(|trouble| SendError::Extend { trouble })?;
            // Each epoch counts from 0.
            (self.sequences, self.has_stray_commit) = (Sequences::default(), false);
        }
        let throttles = self.yields_to.clone();
        let is_held_up = |by: &Throttles| !by.writing.remaining().is_zero() || deadline.remaining() < TIME_TO_END;
        let sent = self.send(records, &mut extent, deadline, || throttles.as_deref().is_some_and(is_held_up)).await?;
        let closed = self.send(&closing(&sent), &mut extent, deadline, || false).await?;
        self.closed_in = closed.iter().map(|record| record.to.clone()).collect();
        if !extent.is_empty() {
            // Here a task that nobody waits for any more ends; it would not before it has written the request to commit.
            tokio::task::yield_now().await;
            let committed = self.coordinator.commit(self.producer, Deadline::within(COORDINATE_WITHIN)).await;
            self.has_stray_commit = committed.map_err(|trouble| SendError::Commit { trouble })?;
        }
        Ok((sent, closed))
    }

    /// `extent`: the partitions that the open transaction has already.
    async fn send(
        &mut self,
        records: &[Outgoing],
        extent: &mut Partitions,
        deadline: Deadline,
        must_end: impl Fn() -> bool,
    ) -> Result<Vec<Acknowledged>, SendError> {
        let mut queue = Queue::new(records);
        let mut new: Partitions = queue.partitions().filter(|at| !extent.contains(*at)).cloned().collect();
        if !new.is_empty() {
            new.append(&mut self.closed_in);
            let extended = self.coordinator.extend(self.producer, &new, deadline).await;
            extended.map_err(|(at, trouble)| not_extended(&queue, at, trouble))?;
            extent.extend(new);
        }
        let (id, producer, largest) = (self.coordinator.id(), self.producer, self.largest_batch);
        let (leaders, sequences) = (&self.leaders, &mut self.sequences);
        let mut batches = queue.next_batches(producer, sequences, largest, now());
        while !batches.is_empty() {
            // The next ones are made while brokers take these.
            let prepare = async { queue.next_batches(producer, sequences, largest, now()) };
            let (outcomes, next) = tokio::join!(leaders.write(&id, &batches, deadline), prepare);
            take(&mut queue, &batches, outcomes)?;
            batches = next;
            if must_end() {
                queue.cut_short(&batches, sequences);
                batches = queue.next_batches(producer, sequences, largest, now());
            }
        }
        Ok(queue.finish())
    }
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// A partition that is refused is so for all records that should go there.
fn not_extended(queue: &Queue<'_>, at: Option<TopicPartition>, trouble: Trouble) -> SendError {
    match (at, trouble) {
        (Some(target), Trouble::Refusal(refusal)) if what_refused(&refusal).is_some() => {
            SendError::Refuse { index: queue.first_of(&target), target, refusal }
        }
        (_, trouble) => SendError::Extend { trouble },
    }
}

/// Notes where batches are, or says why one is nowhere.
fn take(queue: &mut Queue<'_>, batches: &Batches, outcomes: Result<Outcomes, Trouble>) -> Result<(), SendError> {
    let acknowledge = |target: &TopicPartition, trouble| SendError::Acknowledge { target: target.clone(), trouble };
    let first = batches.keys().next();
    let mut outcomes = outcomes.map_err(|trouble| first.map_or(SendError::EndTask, |at| acknowledge(at, trouble)))?;
    for (at, batch) in batches {
        match outcomes.remove(&**at) {
            Some(Ok(offset)) if offset >= 0 => queue.acknowledge(at, batch, offset),
            Some(Err(Rejected { refusal, record })) if what_refused(&refusal).is_some() => {
                let (index, target) = (queue.place_of(at, batch, record), TopicPartition::clone(at));
                return Err(SendError::Refuse { index, target, refusal });
            }
            Some(Err(Rejected { refusal, .. })) => return Err(acknowledge(at, Trouble::Refusal(refusal))),
            // The broker has the batch already, but does not say where; or it left it out of its answers.
            Some(Ok(_)) | None => return Err(SendError::Locate { target: TopicPartition::clone(at) }),
        }
    }
    Ok(())
}
