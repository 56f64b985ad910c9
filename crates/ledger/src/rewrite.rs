//! The records of a transaction that packs runs, or expires packs.

use crate::pack::TOMBSTONE_HEADER;
use crate::{Digest, LedgerEntry, Pack, StartedReplay};
use redrive_kafka::record::{Header, Headers};
use redrive_kafka::sender::OutgoingRecord;
use redrive_kafka::{TopicId, TopicPartition};
use std::sync::Arc;

/// Entries, and the tombstones of those that they replace. All go to the partition of the replaced
/// entries, and must commit together.
pub struct Rewrite {
    partition: i32,
    pub entries: Vec<LedgerEntry>,
    tombstones: Vec<PlannedTombstone>,
}

struct PlannedTombstone {
    /// The key, without the dead-letter topic's ID.
    key: String,
    pack: u64,
}

impl Rewrite {
    pub(crate) fn new(partition: i32) -> Self {
        Self {
            partition,
            entries: Vec::new(),
            tombstones: Vec::new(),
        }
    }

    pub(crate) fn add_pack(&mut self, pack: Pack, runs: &[StartedReplay]) {
        for run in runs {
            let keys = run.keys(&run.start().uid).into_iter();
            self.tombstones.extend(keys.map(|key| PlannedTombstone {
                key,
                pack: pack.number,
            }));
        }
        self.entries.push(LedgerEntry::Pack(pack));
    }

    pub(crate) fn add_digest(&mut self, digest: Digest, expired: &[u64]) {
        self.tombstones
            .extend(expired.iter().map(|&pack| PlannedTombstone {
                key: format!("pack/{pack}"),
                pack,
            }));
        self.entries.push(LedgerEntry::Digest(digest));
    }

    pub fn replaced_entries(&self) -> usize {
        self.tombstones.len()
    }

    /// The tombstones come last, so that a reader that stops between two records misses nothing.
    pub fn records(&self, ledger_topic: &str, dlq: TopicId) -> Vec<OutgoingRecord> {
        let to = Arc::new(TopicPartition::new(ledger_topic, self.partition));
        let entries = self
            .entries
            .iter()
            .map(|entry| entry.record(to.clone(), dlq));
        let tombstones = self
            .tombstones
            .iter()
            .map(|PlannedTombstone { key, pack }| {
                let number = pack.to_string();
                OutgoingRecord {
                    headers: Headers::from_iter([Header::new(
                        TOMBSTONE_HEADER,
                        Some(number.as_bytes()),
                    )]),
                    ..OutgoingRecord::new(to.clone(), Some(format!("{dlq}/{key}").into()), None)
                }
            });
        entries.chain(tombstones).collect()
    }
}
