//! Adds a record of the ledger to its contents, whether it is an entry, a tombstone or damaged.

use super::{Contents, UnreadableEntry};
use crate::codec::{self, DecodeError, READER_HEADER};
use crate::pack::TOMBSTONE_HEADER;
use crate::{LedgerEntry, Pack};
use redrive_kafka::record::Record;
use redrive_kafka::{Coordinates, TopicId};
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
        match (entry, pack_of_tombstone(record)) {
            (Ok(entry), _) => {
                self.has_older_writer |= record.header(READER_HEADER).is_none();
                self.add(dlq, entry, record.partition, record.offset);
            }
            (Err(_), Some(pack)) => self.add_tombstone(dlq, key, pack, at()),
            (Err(error), None) => {
                let entry = UnreadableEntry::new(at(), key, error);
                // The caller that happens to read the record may work on another queue.
                tracing::warn!(parent: None, %entry.at, entry.key, %entry.error, "cannot decode a ledger entry");
                self.add_unreadable(dlq, key, entry);
            }
        }
    }

    /// A tombstone that names a pack is valid with that pack, or with a digest that covers it.
    /// Compaction keeps only the latest digest, so that may come later.
    fn add_tombstone(&mut self, dlq: TopicId, key: &[u8], pack: u64, at: Coordinates) {
        let history = self.histories.entry(dlq).or_default();
        let uid = codec::uid_of(key);
        if let Some(uid) = uid {
            if history.has_pack(pack) {
                return;
            }
            Arc::make_mut(history).forget_run(uid);
        }
        if history.has_expired(pack) {
            return;
        }

        let missing_key = match uid {
            Some(_) => Pack::key(dlq, pack),
            None => format!("{dlq}/digest"),
        };
        self.summary.note_change(dlq, at.offset);
        let error = DecodeError::MissingPack { number: pack };
        self.missing_packs.insert(
            (dlq, pack),
            UnreadableEntry::new(at, missing_key.as_bytes(), error),
        );
    }
}

fn pack_of_tombstone(record: &Record) -> Option<u64> {
    if record.value.is_some() {
        return None;
    }
    let number = record.header(TOMBSTONE_HEADER)?;
    str::from_utf8(number).ok()?.parse().ok()
}
