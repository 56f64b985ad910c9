//! The ledger is the source of truth for what was sent. It is a compacted topic in the same Kafka cluster, written in the same
//! transactions as the replayed records.
//!
//! Each record is one entry about one dead-letter topic. The key identifies the topic and the entry, and the value is JSON with a
//! format version. `docs/design/ledger.md` describes both.

mod cache;
mod codec;
pub mod dead_letter;
mod entry;
mod error;
mod history;
mod index;
mod recreated;
mod replay_ref;
mod summary;
#[cfg(test)]
mod tests;
mod topic;

pub use cache::Histories;
pub use codec::{DecodeEntry, VERSION};
pub use entry::{
    Claim, Destination, Dismissal, Dismissed, Disturbed, End, Entry, Intent, IntentTarget, Move, Outcome, Owned,
    Release, Settled, Start, TailStart, Uncertain,
};
pub use error::LedgerError;
pub use history::{History, ReplayHistory};
pub use index::Replayed;
pub use recreated::Taken;
pub use replay_ref::Sighting;
pub use summary::Done;
pub use topic::{Ledger, LedgerSpec, MAX_ENTRY_BYTES, Remains};

use redrive_kafka::admin::Append;
use redrive_kafka::sender::Outgoing;
use redrive_kafka::{TopicId, TopicPartition};

impl Entry {
    /// Returns the record to send in the same transaction as the messages that the entry describes.
    pub fn outgoing(&self, ledger: &Ledger, dlq: TopicId) -> Outgoing {
        Outgoing::new(
            TopicPartition::new(&ledger.topic, ledger.partition_of(dlq)).into(),
            Some(self.key(dlq).into()),
            Some(codec::encode(self).into()),
        )
    }

    /// Returns the record to write outside any transaction, which does not fence a running replay.
    pub fn append(&self, ledger: &Ledger, dlq: TopicId, now: i64) -> Append {
        Append {
            at: TopicPartition::new(&ledger.topic, ledger.partition_of(dlq)),
            id: ledger.id,
            key: self.key(dlq).into_bytes(),
            value: codec::encode(self),
            timestamp: now,
        }
    }
}
