//! A producer that writes each list of records in one transaction.
//!
//! Taking over a transactional ID fences every earlier producer: brokers reject its late requests
//! and abort its open transaction. These rules preserve that:
//!
//! - Any failure consumes the producer, so it never gets another record. It never requests an
//!   abort, which would keep it alive. The next owner aborts the open transaction when it starts.
//! - A record batch that is retried after a lost response or a leader change keeps its epoch and
//!   sequence numbers, so it can neither be duplicated nor land after fencing.
//! - A dropped producer sends nothing more, except the rest of a partly written request.

use super::coordinator::Coordinator;
use super::delivery::{Delivery, Permit};
use super::error::{RequestError, SendError, classify_rejection};
use super::idempotent::IdempotentProducer;
use super::leaders::Leaders;
use super::queue::{Queue, Sequences};
use super::{Acknowledgment, COORDINATOR_TIMEOUT, OutgoingRecord};
use crate::TopicPartition;
use crate::connection::{Connection, Deadline};
use crate::settings::Settings;
use std::collections::BTreeMap;
use std::time::Duration;

/// The broker aborts a transaction that stays open for this long.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(20);
/// The time for brokers to acknowledge a transaction's records. It is below the transaction
/// timeout, which leaves time to commit.
const ACK_TIMEOUT: Duration = Duration::from_secs(12);
/// The topic's size limit is unknown, and may be below 1 MiB.
const BATCH_BYTES: usize = 128 << 10;

/// The current owner of a transactional ID.
pub struct TransactionalProducer {
    coordinator: Coordinator,
    producer: IdempotentProducer,
    /// Whether an earlier attempt to commit the last transaction may still reach the coordinator.
    has_stray_commit: bool,
}

/// A transaction whose records are written, but not committed.
pub struct Transaction {
    coordinator: Coordinator,
    producer: IdempotentProducer,
    written: Vec<Acknowledgment>,
}

impl TransactionalProducer {
    /// Takes over the transactional ID, which fences its previous owner and aborts that owner's
    /// open transaction.
    ///
    /// # Errors
    /// Fails if the coordinator rejects the request or does not respond within 15 s.
    pub async fn take_over(settings: &Settings, transactional_id: &str) -> Result<Self, SendError> {
        let mut coordinator = Coordinator::new(Connection::new(settings), transactional_id);
        let identity = coordinator
            .init_producer(Deadline::within(COORDINATOR_TIMEOUT))
            .await
            .map_err(|cause| SendError::InitFailed {
                transactional_id: transactional_id.to_owned(),
                cause,
            })?;
        let leaders = Leaders::new(settings, Some(coordinator.id()), BTreeMap::new());
        Ok(Self {
            coordinator,
            producer: IdempotentProducer::new(leaders, identity, BATCH_BYTES),
            has_stray_commit: false,
        })
    }

    /// Writes and commits the records. After an error, only the next owner can determine whether
    /// they were committed.
    pub async fn transact(
        self,
        records: Vec<OutgoingRecord>,
    ) -> Result<(Self, Vec<Acknowledgment>), SendError> {
        self.write(records).await?.commit().await
    }

    /// Begins a transaction, and writes the records to it in compressed batches.
    pub async fn write(self, records: Vec<OutgoingRecord>) -> Result<Transaction, SendError> {
        let id = self.coordinator.id();
        // The future is large, and many callers hold it.
        let written = Box::pin(self.write_queue(Queue::new(records).compressed())).await;
        written.map_err(|error| error.detect_fencing(&id))
    }

    async fn write_queue(self, queue: Queue) -> Result<Transaction, SendError> {
        let Self {
            mut coordinator,
            mut producer,
            has_stray_commit,
        } = self;
        let deadline = Deadline::within(ACK_TIMEOUT);
        if has_stray_commit {
            let identity = coordinator.begin_epoch(producer.identity, deadline).await;
            producer.identity = identity.map_err(|cause| SendError::BeginFailed { cause })?;
            // Sequence numbers restart at 0 in each epoch.
            producer.sequences = Sequences::default();
        }

        let partitions: Vec<_> = queue.partitions().collect();
        if !partitions.is_empty() {
            let added = coordinator
                .add_partitions(producer.identity, &partitions, deadline)
                .await;
            added.map_err(|(tp, cause)| add_partitions_failed(tp, cause))?;
        }

        let mut delivery = Delivery::new(producer, queue);
        delivery.run(deadline, || Permit::All).await?;
        let (producer, written) = delivery.into_acknowledged();
        Ok(Transaction {
            coordinator,
            producer,
            written,
        })
    }
}

impl Transaction {
    /// Dropping the future prevents the commit unless it is already in flight.
    pub async fn commit(
        mut self,
    ) -> Result<(TransactionalProducer, Vec<Acknowledgment>), SendError> {
        let mut has_stray_commit = false;
        if !self.written.is_empty() {
            // Yield so that an aborted task stops here. Its next chance would be after it has
            // written the commit request.
            tokio::task::yield_now().await;
            let deadline = Deadline::within(COORDINATOR_TIMEOUT);
            let committed = self
                .coordinator
                .commit(self.producer.identity, deadline)
                .await;
            has_stray_commit = committed.map_err(|cause| {
                SendError::CommitUnknown { cause }.detect_fencing(&self.coordinator.id())
            })?;
        }

        let producer = TransactionalProducer {
            coordinator: self.coordinator,
            producer: self.producer,
            has_stray_commit,
        };
        Ok((producer, self.written))
    }
}

fn add_partitions_failed(tp: Option<TopicPartition>, cause: RequestError) -> SendError {
    match (tp, cause) {
        (Some(target), RequestError::Broker(broker_error))
            if classify_rejection(&broker_error).is_some() =>
        {
            SendError::Rejected {
                records: Vec::new(),
                target,
                broker_error,
            }
        }
        (_, cause) => SendError::BeginFailed { cause },
    }
}
