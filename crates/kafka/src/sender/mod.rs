//! Writes records, in order per partition and without duplicates.
//!
//! - An [`IdempotentProducer`] writes plain record batches, which leave nothing else in a topic. It
//!   cannot be fenced, so a request that got no response may still write its records at any time.
//! - A [`TransactionalProducer`] writes all of its records or none, and fences the earlier owners of
//!   its ID. Each transaction leaves a marker, which some consumers mishandle.
//!
//! Both write through a [`Delivery`].

mod coordinator;
mod delivery;
mod error;
mod idempotent;
mod leaders;
mod queue;
mod transactional;

pub use delivery::{Delivered, Delivery, Permit};
pub use error::{Rejection, RequestError, SendError};
pub use idempotent::IdempotentProducer;
pub use transactional::{TRANSACTION_TIMEOUT, Transaction, TransactionalProducer};

use super::TopicPartition;
use super::record::{BATCH_OVERHEAD, Compressed, Headers, framed_size, size};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// The first retry delay is short, because brokers need only milliseconds to complete the previous
/// transaction.
const INITIAL_BACKOFF: Duration = Duration::from_millis(2);
/// The timeout for getting a producer ID and for a commit.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(15);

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
