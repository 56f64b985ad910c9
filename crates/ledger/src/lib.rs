//! The ledger is the source of truth for what was sent. It is a compacted topic in the same Kafka cluster, written in the same
//! transactions as the replayed records.
//!
//! Each record is one entry about one dead-letter topic. The key identifies the topic and the entry, and the value is JSON with a
//! format version. `docs/design/ledger.md` describes both.

mod archive;
mod cache;
mod codec;
pub mod dead_letter;
mod entry;
mod error;
mod history;
mod index;
mod lineage;
mod moves;
mod position;
mod replay_history;
mod replay_ref;
mod summary;
#[cfg(test)]
mod tests;
mod topic;

pub use archive::Checkpoint;
pub use cache::HistoryCache;
pub use codec::{DecodeError, VERSION};
pub use entry::{
    Claim, Destination, Dismissal, Dismissed, Edit, End, Entry, Intent, IntentTarget, Invalidation, Outcome, Owned,
    Release, Settled, Start, Uncertain, Unconfirmed, WatchStart,
};
pub use error::LedgerError;
pub use history::History;
pub use index::{Action, ActionKind, ReplayIndex};
pub use lineage::{Lineage, Link};
pub use moves::{Move, Origins};
pub use position::{Origin, Partition, PartitionMap, Position, PositionSet};
pub use replay_history::{ReplayHistory, StartedReplay};
pub use replay_ref::ReplayRef;
pub use summary::LedgerSummary;
pub use topic::{Completeness, Ledger, LedgerSpec, MAX_ENTRY_BYTES};

use redrive_kafka::admin::Append;
use redrive_kafka::sender::OutgoingRecord;
use redrive_kafka::{TopicId, TopicPartition};

impl Entry {
    /// Returns the record to send in the same transaction as the messages that the entry describes.
    pub fn outgoing(&self, ledger: &Ledger, dlq: TopicId) -> OutgoingRecord {
        OutgoingRecord::new(
            TopicPartition::new(&ledger.topic, ledger.partition_of(dlq)).into(),
            Some(self.key(dlq).into()),
            Some(codec::encode(self).into()),
        )
    }

    /// Returns the record to write outside any transaction, which does not fence a running replay.
    pub fn append(&self, ledger: &Ledger, dlq: TopicId, now: i64) -> Append {
        Append {
            partition: TopicPartition::new(&ledger.topic, ledger.partition_of(dlq)),
            topic_id: ledger.id,
            key: self.key(dlq).into_bytes(),
            value: codec::encode(self),
            timestamp: now,
        }
    }
}
