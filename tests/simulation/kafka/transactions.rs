//! The transaction coordinator: states, epochs and fencing (KIP-98, KIP-360), and the verification of KIP-890.

use super::Kafka;
use crate::simulation::system::Millis;
use kafka_protocol::ResponseError::{self, ConcurrentTransactions, InvalidTxnState, ProducerFenced};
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
        Record { transactional: true, producer_id: self.id, producer_epoch: self.epoch, sequence, ..record }
    }
}

#[derive(Default)]
pub struct Coordinator {
    sessions: BTreeMap<String, Session>,
    begun: usize,
    /// Transactions by number, from the moment of the decision: their markers follow.
    pub committed: BTreeSet<usize>,
    /// No marker is written before.
    pub stalled_until: Millis,
}

/// What is known of one transactional id.
struct Session {
    producer: Producer,
    /// Whoever has bumped its own epoch may ask for that again.
    bumped_from: Option<Producer>,
    timeout: Millis,
    state: State,
    /// Those of the transaction that have no marker yet.
    partitions: BTreeSet<TopicPartition>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Empty,
    Ongoing { number: usize, since: Millis },
    Prepare { commits: bool },
    Complete { commits: bool },
}

impl Session {
    fn fence(&mut self) {
        self.producer.epoch += 1;
        (self.state, self.bumped_from) = (State::Prepare { commits: false }, None);
    }

    fn bump(&mut self, from: Producer) -> Result<Producer, ResponseError> {
        if from == Producer::NONE || from == self.producer {
            self.producer.epoch += 1;
            self.bumped_from = Some(from);
        } else if Some(from) != self.bumped_from {
            return Err(ProducerFenced);
        }
        self.state = State::Empty;
        Ok(self.producer)
    }
}

impl Coordinator {
    pub fn init(&mut self, id: &str, from: Producer, timeout: Millis) -> Result<Producer, ResponseError> {
        let producer = Producer { id: self.sessions.len() as i64, epoch: -1 };
        let new = Session { producer, bumped_from: None, timeout, state: State::Empty, partitions: BTreeSet::new() };
        let session = self.sessions.entry(id.into()).or_insert(new);
        session.timeout = timeout;
        match session.state {
            State::Empty | State::Complete { .. } => return session.bump(from),
            // Whoever asks: even a producer that is fenced itself.
            State::Ongoing { .. } => session.fence(),
            State::Prepare { .. } => {}
        }
        Err(ConcurrentTransactions)
    }

    pub fn add(&mut self, id: &str, by: Producer, at: TopicPartition, now: Millis) -> Result<(), ResponseError> {
        let number = self.begun + 1;
        let session = self.session(id, by)?;
        session.partitions.insert(at);
        if !matches!(session.state, State::Ongoing { .. }) {
            session.state = State::Ongoing { number, since: now };
            self.begun = number;
        }
        Ok(())
    }

    pub fn commit(&mut self, id: &str, by: Producer) -> Result<(), ResponseError> {
        let session = self.session(id, by)?;
        match session.state {
            State::Ongoing { number, .. } => {
                session.state = State::Prepare { commits: true };
                self.committed.insert(number);
                Ok(())
            }
            State::Complete { commits: true } => Ok(()),
            _ => Err(InvalidTxnState),
        }
    }

    /// The transaction that a leader's first batch is of, or the error as the leader hands it on.
    pub fn verify(&mut self, id: &str, by: Producer, at: &TopicPartition) -> Result<usize, ResponseError> {
        match self.session(id, by) {
            Ok(Session { state: State::Ongoing { number, .. }, partitions, .. }) if partitions.contains(at) => {
                Ok(*number)
            }
            Ok(_) => Err(ResponseError::TransactionAbortable),
            Err(ProducerFenced) => Err(ResponseError::InvalidProducerEpoch),
            Err(ConcurrentTransactions) => Err(ResponseError::NotEnoughReplicas),
            Err(other) => Err(other),
        }
    }

    fn session(&mut self, id: &str, by: Producer) -> Result<&mut Session, ResponseError> {
        let session = self.sessions.get_mut(id).ok_or(ResponseError::InvalidProducerIdMapping)?;
        match session.state {
            _ if session.producer != by => Err(ProducerFenced),
            State::Prepare { .. } => Err(ConcurrentTransactions),
            _ => Ok(session),
        }
    }
}

impl Kafka {
    /// Aborts what has timed out, and writes markers: each partition gets its own in its own time.
    pub(super) fn tend_transactions(&mut self) {
        for session in self.transactions.sessions.values_mut() {
            match session.state {
                State::Ongoing { number, since } if self.now > since + session.timeout => {
                    self.news.push(format!("transaction {number} times out"));
                    session.fence();
                }
                State::Prepare { commits } if self.now >= self.transactions.stalled_until => {
                    session.partitions.retain(|at| {
                        let topic = self.topics.get_mut(&at.topic).expect("topics are only ever replaced");
                        let log = &mut topic.partitions[at.partition as usize];
                        let waits = !self.brokers[log.leader as usize] || self.dice.one_in(4);
                        if !waits {
                            log.append_marker(session.producer, commits, self.now);
                        }
                        waits
                    });
                    if session.partitions.is_empty() {
                        session.state = State::Complete { commits };
                    }
                }
                _ => {}
            }
        }
    }
}
