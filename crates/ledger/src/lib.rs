//! The ledger is the source of truth for what was sent. It is a compacted topic in the same Kafka
//! cluster, in which an intent precedes every replayed record.
//!
//! Each record is one entry about one dead-letter topic. The key identifies the topic and the
//! entry, and the value is JSON with a format version. `docs/design/ledger.md` describes both.
//!
//! A replay writes a [`Start`] with its selection, an [`Intent`] before it sends, an [`Outcome`]
//! with each batch, and an [`End`]. An outcome commits together with its records, so the ledger
//! never lists a send that did not happen. Each Kafka user has a [`Follower`], and those of one
//! ledger share its folded entries:
//!
//! - A [`History`] holds the replays of one dead-letter topic.
//! - A [`ReplayIndex`] says what one group's replays last did with a dead letter or a message.
//! - The [`Lineage`] links each replayed record to the record that a producer first wrote.
//!
//! Finished automatic runs are later replaced with a [`Pack`]. Once Kafka has deleted their
//! records, only a [`Digest`] remains, with the [`Floors`] below which a send may be forgotten.
//!
//! ```no_run
//! # use redrive_kafka::{TopicId, admin::Admin};
//! # use redrive_ledger::{Follower, Ledger, LedgerError, ReplayIndex};
//! # async fn example(follower: &Follower, admin: &Admin, dlq: TopicId) -> Result<(), LedgerError> {
//! let Some(ledger) = Ledger::find(admin, "redrive-ledger").await? else { return Ok(()) };
//! let history = follower.read(&ledger).await?.history(dlq).await?;
//! let index = ReplayIndex::new(&history, dlq, "billing", None);
//! if let Some(action) = index.load_retained().await?.of_dead_letter(0, 3) {
//!     println!("dead letter 0@3: {:?} by {}", action.kind, action.replay.name);
//! }
//! # Ok(())
//! # }
//! ```

mod archive;
mod codec;
mod contents;
pub mod dead_letter;
mod digest;
mod entry;
mod error;
mod evidence;
mod floors;
mod follower;
mod history;
mod index;
mod lineage;
mod mentions;
mod moves;
mod originals;
mod pack;
mod position;
mod replay_history;
mod replay_ref;
mod reread;
mod rewinds;
mod rewrite;
mod siblings;
mod summary;
#[cfg(test)]
mod tests;
mod topic;
mod truncations;
mod verdict;

pub use codec::{DecodeError, VERSION};
pub use contents::{Generation, UnreadableEntry};
pub use digest::{Digest, RunTotals};
pub use entry::{
    Claim, Declined, Destination, Dismissal, Dismissed, Edit, End, Intent, IntentTarget,
    Invalidation, LedgerEntry, Loss, Outcome, Owned, Release, Settled, Start, Uncertain,
    Unconfirmed, WatchStart,
};
pub use error::LedgerError;
pub use evidence::{Copied, Evidence, Replacement};
pub use floors::{Floors, LowestRecords};
pub use follower::{FollowedLedgers, Follower, LedgerSnapshot, LedgerUsage};
pub use history::{Candidates, Checkpoint, ExpiryCandidate, History, PackRequest};
pub use index::{
    Action, ActionKind, ActionOrder, DeadLetterActions, MessageActions, MessageStatus, ReplayIndex,
};
pub use lineage::{Delivery, DeliveryCache, Lineage, Link, Links, Recipient};
pub use mentions::{Mentions, RangeMentions};
pub use moves::{Move, Origins};
pub use originals::{FoundOriginal, FoundOriginals};
pub use pack::{FormatMarker, Pack};
pub use position::{Origin, Partition, PartitionMap, Position, PositionSet};
pub use replay_history::{ReplayHistory, StartedReplay};
pub use replay_ref::ReplayRef;
pub use rewinds::{Rewind, RewindSet, Rewinds};
pub use rewrite::Rewrite;
pub use siblings::{Sibling, Siblings};
pub use summary::LedgerSummary;
pub use topic::{
    CONFIG_REMEDY, Completeness, DEFAULT_TOPIC, DEFAULT_TRANSACTIONAL_ID_PREFIX, Ledger,
    LedgerProblem, LedgerSpec, MAX_ENTRY_BYTES,
};
pub use truncations::{Truncation, Truncations};
pub use verdict::Verdict;

use redrive_kafka::admin::{Admin, Append};
use redrive_kafka::sender::OutgoingRecord;
use redrive_kafka::{TopicId, TopicPartition};
use std::sync::Arc;

impl LedgerEntry {
    /// Returns the record to write in a transaction.
    pub fn outgoing(&self, ledger: &Ledger, dlq: TopicId) -> OutgoingRecord {
        let to = TopicPartition::new(&ledger.topic, ledger.partition_of(dlq));
        self.record(to.into(), dlq)
    }

    fn record(&self, to: Arc<TopicPartition>, dlq: TopicId) -> OutgoingRecord {
        OutgoingRecord::new(
            to,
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

impl Ledger {
    /// Writes an entry about the dead-letter topic `dlq` outside any transaction.
    pub async fn append(
        &self,
        admin: &Admin,
        dlq: TopicId,
        entry: &LedgerEntry,
        now: i64,
    ) -> Result<(), LedgerError> {
        match admin.append(entry.append(self, dlq, now)).await {
            Ok(_) => Ok(()),
            Err(source) => Err(LedgerError::WriteFailed {
                topic: self.topic.clone(),
                source,
            }),
        }
    }
}
