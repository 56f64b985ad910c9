//! The transaction coordinator: states, epochs and fencing (KIP-98, KIP-360), and the verification
//! of KIP-890.

use super::Kafka;
use super::wire::text;
use crate::system::Millis;
use kafka_protocol::ResponseError::{
    self, ConcurrentTransactions, InvalidTxnState, ProducerFenced,
};
use kafka_protocol::messages::list_transactions_response::TransactionState;
use kafka_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use kafka_protocol::records::Record;
use redrive::kafka::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

impl Producer {
    pub const NONE: Self = Self { id: -1, epoch: -1 };

    pub fn stamp(self, record: Record, sequence: i32) -> Record {
        Record {
            transactional: true,
            producer_id: self.id,
            producer_epoch: self.epoch,
            sequence,
            ..record
        }
    }
}

#[derive(Default)]
pub struct Coordinator {
    sessions: BTreeMap<String, Session>,
    transaction_count: usize,
    plain_producer_count: i64,
    /// The topics that have been part of a transaction. This is for the oracle.
    pub topics: BTreeSet<String>,
    /// The numbers of committed transactions. A transaction counts from the commit decision, before
    /// its markers.
    pub committed: BTreeSet<usize>,
    /// No marker is written until this time.
    pub stalled_until: Millis,
}

/// The state of one transactional ID.
struct Session {
    producer: Producer,
    /// The producer that last bumped its own epoch, which may retry that request.
    bumped_from: Option<Producer>,
    timeout: Millis,
    state: TransactionPhase,
    /// The partitions of the current transaction that have no marker yet.
    partitions: BTreeSet<TopicPartition>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TransactionPhase {
    Empty,
    Ongoing { number: usize, since: Millis },
    Prepare { is_commit: bool },
    Complete { is_commit: bool },
}

impl TransactionPhase {
    fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing { .. } => "Ongoing",
            Self::Prepare { is_commit: true } => "PrepareCommit",
            Self::Prepare { is_commit: false } => "PrepareAbort",
            Self::Complete { is_commit: true } => "CompleteCommit",
            Self::Complete { is_commit: false } => "CompleteAbort",
        }
    }
}

impl Session {
    fn fence(&mut self) {
        self.producer.epoch += 1;
        self.state = TransactionPhase::Prepare { is_commit: false };
        self.bumped_from = None;
    }

    fn bump(&mut self, current: Producer) -> Result<Producer, ResponseError> {
        if current == Producer::NONE || current == self.producer {
            self.producer.epoch += 1;
            self.bumped_from = Some(current);
        } else if Some(current) != self.bumped_from {
            return Err(ProducerFenced);
        }
        self.state = TransactionPhase::Empty;
        Ok(self.producer)
    }
}

impl Coordinator {
    /// Returns a producer without a transactional ID. Its ID is above those of all other producers.
    pub fn init_plain(&mut self) -> Producer {
        self.plain_producer_count += 1;
        Producer {
            id: 1_000_000 + self.plain_producer_count,
            epoch: 0,
        }
    }

    pub fn init(
        &mut self,
        id: &str,
        current: Producer,
        timeout: Millis,
    ) -> Result<Producer, ResponseError> {
        let producer = Producer {
            id: self.sessions.len() as i64,
            epoch: -1,
        };
        let new = Session {
            producer,
            bumped_from: None,
            timeout,
            state: TransactionPhase::Empty,
            partitions: BTreeSet::new(),
        };
        let session = self.sessions.entry(id.into()).or_insert(new);
        session.timeout = timeout;
        match session.state {
            TransactionPhase::Empty | TransactionPhase::Complete { .. } => {
                return session.bump(current);
            }
            // Any InitProducerId aborts the open transaction, even one from a producer that is
            // already fenced.
            TransactionPhase::Ongoing { .. } => session.fence(),
            TransactionPhase::Prepare { .. } => {}
        }
        Err(ConcurrentTransactions)
    }

    pub fn add(
        &mut self,
        id: &str,
        producer: Producer,
        partition: TopicPartition,
        now: Millis,
    ) -> Result<(), ResponseError> {
        let number = self.transaction_count + 1;
        let session = self.session(id, producer)?;
        session.partitions.insert(partition.clone());
        if !matches!(session.state, TransactionPhase::Ongoing { .. }) {
            session.state = TransactionPhase::Ongoing { number, since: now };
            self.transaction_count = number;
        }
        self.topics.insert(partition.topic);
        Ok(())
    }

    pub fn commit(&mut self, id: &str, producer: Producer) -> Result<(), ResponseError> {
        let session = self.session(id, producer)?;
        match session.state {
            TransactionPhase::Ongoing { number, .. } => {
                session.state = TransactionPhase::Prepare { is_commit: true };
                self.committed.insert(number);
                Ok(())
            }
            TransactionPhase::Complete { is_commit: true } => Ok(()),
            _ => Err(InvalidTxnState),
        }
    }

    /// Verifies a producer's first record batch for a partition (KIP-890). Returns the transaction
    /// number, or the error that the partition leader would return.
    pub fn verify(
        &mut self,
        id: &str,
        producer: Producer,
        partition: &TopicPartition,
    ) -> Result<usize, ResponseError> {
        match self.session(id, producer) {
            Ok(Session {
                state: TransactionPhase::Ongoing { number, .. },
                partitions,
                ..
            }) if partitions.contains(partition) => Ok(*number),
            Ok(_) => Err(ResponseError::TransactionAbortable),
            Err(ProducerFenced) => Err(ResponseError::InvalidProducerEpoch),
            Err(ConcurrentTransactions) => Err(ResponseError::NotEnoughReplicas),
            Err(other) => Err(other),
        }
    }

    fn session(&mut self, id: &str, producer: Producer) -> Result<&mut Session, ResponseError> {
        let session = self
            .sessions
            .get_mut(id)
            .ok_or(ResponseError::InvalidProducerIdMapping)?;
        match session.state {
            _ if session.producer != producer => Err(ProducerFenced),
            TransactionPhase::Prepare { .. } => Err(ConcurrentTransactions),
            _ => Ok(session),
        }
    }
}

impl Kafka {
    pub(super) fn list_transactions(
        &self,
        broker: i32,
        request: &ListTransactionsRequest,
    ) -> ListTransactionsResponse {
        let mut response = ListTransactionsResponse::default();
        if broker != self.coordinator {
            return response;
        }
        for (id, session) in &self.transactions.sessions {
            let state = text(session.state.name());
            if request.state_filters.is_empty() || request.state_filters.contains(&state) {
                let listed = TransactionState::default().with_transactional_id(text(id).into());
                response
                    .transaction_states
                    .push(listed.with_transaction_state(state));
            }
        }
        response
    }

    /// Aborts timed-out transactions and writes markers, which reach each partition at a random
    /// time.
    pub(super) fn advance_transactions(&mut self) {
        for session in self.transactions.sessions.values_mut() {
            match session.state {
                TransactionPhase::Ongoing { number, since }
                    if self.now > since + session.timeout =>
                {
                    self.events.push(format!("transaction {number} times out"));
                    session.fence();
                }
                TransactionPhase::Prepare { is_commit }
                    if self.now >= self.transactions.stalled_until =>
                {
                    session.partitions.retain(|partition| {
                        let topic = self.topics.get_mut(&partition.topic);
                        let log = topic.and_then(|topic| {
                            topic.partitions.get_mut(partition.partition as usize)
                        });
                        // The coordinator drops the marker of a deleted partition.
                        let Some(log) = log else { return false };
                        let is_pending = !self.brokers[log.leader as usize] || self.rng.one_in(4);
                        if !is_pending {
                            log.append_marker(session.producer, is_commit, self.now);
                        }
                        is_pending
                    });
                    if session.partitions.is_empty() {
                        session.state = TransactionPhase::Complete { is_commit };
                    }
                }
                _ => {}
            }
        }
    }
}
