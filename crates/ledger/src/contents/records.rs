//! Adds a record of the ledger to its contents, whether it is an entry, a tombstone or damaged.

use super::{Contents, UncoveredTombstones, UnreadableEntry};
use crate::archive::key_hash;
use crate::codec::{self, DecodeError};
use crate::pack::TOMBSTONE_HEADER;
use crate::{LedgerEntry, Pack};
use redrive_kafka::record::Record;
use redrive_kafka::{Coordinates, TopicId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Contents {
    pub fn add_record(
        &mut self,
        ledger_topic: &str,
        record: &Record,
        entry: Result<LedgerEntry, DecodeError>,
    ) {
        let key = record.key.as_deref().unwrap_or_default();
        let Some(dlq) = codec::topic_of(key) else {
            // This record cannot have replaced an entry, because every entry has another key.
            tracing::warn!(
                record.partition,
                record.offset,
                "ignoring a record in the ledger that is not an entry"
            );
            return;
        };

        let at = || Coordinates::new(ledger_topic, record.partition, record.offset);
        let entry = entry.and_then(|entry| self.check_overwrite(dlq, entry));
        match (entry, pack_of_tombstone(record)) {
            (Ok(entry), _) => self.add(dlq, entry, record.partition, record.offset),
            (Err(_), Some(pack)) => self.add_tombstone(dlq, key, pack, at()),
            (Err(error), None) => {
                let entry = UnreadableEntry::new(at(), key, error);
                // The caller that happens to read the record may work on another queue.
                tracing::warn!(parent: None, %entry.at, entry.key, %entry.error, "cannot decode a ledger entry");
                self.add_unreadable(dlq, key, entry);
            }
        }
    }

    /// Two installations that do not fence each other can choose the same number for different
    /// runs. Compaction then keeps only the later pack.
    fn check_overwrite(
        &self,
        dlq: TopicId,
        entry: LedgerEntry,
    ) -> Result<LedgerEntry, DecodeError> {
        if let LedgerEntry::Pack(pack) = &entry
            && let Some(earlier) = self.histories.get(&dlq).and_then(|it| it.pack(pack.number))
            && !earlier.is_covered_by(pack)
        {
            let number = pack.number;
            return Err(DecodeError::OverwritesPack { number });
        }
        Ok(entry)
    }

    /// A tombstone that names a pack is valid if that pack has its run, or with a digest that covers
    /// the pack. Compaction keeps only the latest digest, so that may come later.
    fn add_tombstone(&mut self, dlq: TopicId, key: &[u8], number: u64, at: Coordinates) {
        let history = self.histories.entry(dlq).or_default();
        let uid = codec::uid_of(key);
        if let Some(uid) = uid {
            let pack = history.pack(number);
            if pack.is_some_and(|pack| pack.has_key_hash(key_hash(uid))) {
                return;
            }
            Arc::make_mut(history).forget_run(uid);
        }
        if history.has_expired(number) {
            return;
        }

        let missing_key = match uid {
            Some(_) => Pack::key(dlq, number),
            None => format!("{dlq}/digest"),
        };
        let error = match uid.and(history.pack(number)) {
            Some(_) => DecodeError::UncoveredRun { number },
            None => DecodeError::MissingPack { number },
        };
        self.summary.note_change(dlq, at.offset);
        let earlier = self.uncovered.remove(&(dlq, number));
        let mut runs = earlier.map_or_else(BTreeSet::new, |earlier| earlier.runs);
        runs.extend(uid.map(key_hash));
        let latest = UnreadableEntry::new(at, missing_key.as_bytes(), error);
        self.uncovered
            .insert((dlq, number), UncoveredTombstones { latest, runs });
    }

    /// A pack comes after its tombstones if a user has restored it, or another installation has
    /// overwritten it.
    pub(super) fn cover_tombstones(&mut self, dlq: TopicId, pack: &Pack) {
        let number = pack.number;
        let Some(mut tombstones) = self.uncovered.remove(&(dlq, number)) else {
            return;
        };
        for run in &pack.index.runs {
            tombstones.runs.remove(&key_hash(&run.uid));
        }
        if !tombstones.runs.is_empty() {
            tombstones.latest.error = DecodeError::UncoveredRun { number }.into();
            self.uncovered.insert((dlq, number), tombstones);
        }
    }
}

fn pack_of_tombstone(record: &Record) -> Option<u64> {
    if record.value.is_some() {
        return None;
    }
    let number = record.header(TOMBSTONE_HEADER)?;
    str::from_utf8(number).ok()?.parse().ok()
}
