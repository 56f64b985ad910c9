//! The ledger: what was sent, kept in a compacted topic of the same Kafka cluster, in the same transactions as the records.
//!
//! It is the truth. Each record is one entry about one dead-letter topic: the key names the topic, the kind of entry and what
//! tells entries of that kind apart, the value is JSON with a format version. `docs/design/ledger.md` describes both.

mod cache;
mod codec;
pub mod dead_letter;
mod done;
mod entry;
mod error;
mod history;
mod index;
mod recreated;
#[cfg(test)]
mod tests;
mod topic;

pub use crate::cache::Histories;
pub use crate::index::{Replayed, Sighting};
pub use crate::recreated::Taken;
pub use codec::{DecodeEntry, VERSION};
pub use done::Done;
pub use entry::{
    Claim, Destination, Dismissal, Dismissed, Disturbed, End, Entry, Intent, IntentTarget, Move, Outcome, Owned,
    Release, Settled, Start, TailStart, Uncertain,
};
pub use error::LedgerError;
pub use history::{History, ReplayHistory};
pub use topic::{Ledger, LedgerSpec, MAX_ENTRY_BYTES, Remains};

use redrive_kafka::admin::Append;
use redrive_kafka::sender::Outgoing;
use redrive_kafka::{TopicId, TopicPartition};

impl Entry {
    /// The record to be sent, in the same transaction as what the entry is about.
    pub fn outgoing(&self, ledger: &Ledger, dlq: TopicId) -> Outgoing {
        Outgoing::new(
            TopicPartition::new(&ledger.topic, ledger.partition_of(dlq)).into(),
            Some(self.key(dlq).into()),
            Some(codec::encode(self).into()),
        )
    }

    /// The record to be written outside of any transaction, and so without cutting off an owner that sends.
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
