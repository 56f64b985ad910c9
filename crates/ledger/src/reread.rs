//! Gives each entry of a dead-letter topic a position, and reads entries again by that position.

use crate::archive::{Block, Storage, StoredEntries, StoredPack};
use crate::codec::{self, DecodeError};
use crate::{Ledger, LedgerEntry, LedgerError, ReplayHistory};
use redrive_kafka::Coordinates;
use redrive_kafka::admin::Admin;
use redrive_kafka::reader::Fetcher;
use redrive_kafka::record::Record;
use redrive_kafka::settings::Settings;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The low bits of a position hold the offset.
const OFFSET_BITS: u32 = 44;
/// Limits the records that are in memory while blocks are loaded.
const BLOCKS_PER_FETCH: usize = 16;

pub fn offset_of(position: usize) -> i64 {
    (position % (1 << OFFSET_BITS)) as i64 - 1
}

/// Returns the position of an offset in the same partition as `other`.
pub fn position_beside(other: usize, offset: i64) -> usize {
    (other >> OFFSET_BITS << OFFSET_BITS) + (offset + 1) as usize % (1 << OFFSET_BITS)
}

/// A ledger, and the credentials with which it is read.
pub struct Connection {
    pub ledger: Ledger,
    pub admin: Admin,
    pub settings: Settings,
}

/// The connection through which a caller reads evicted entries again, with its own credentials.
///
/// Contents that were not read from Kafka have none, and are never evicted. A source is not a part
/// of the data, so all sources compare equal.
#[derive(Clone, Default)]
pub struct EntrySource {
    pub connection: Option<Arc<Connection>>,
    /// Is set when an entry turns out to be gone, which makes the follower read the ledger again.
    pub has_missed: Arc<AtomicBool>,
}

/// Maps the entries of one dead-letter topic between positions and ledger offsets.
///
/// Positions start at 1 and rise in the order of reading, even if added partitions move a topic's
/// entries to another one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EntryLocator {
    /// The ledger partitions that have held the topic's entries, in order. The high bits of a
    /// position are an index into this list.
    partitions: Vec<i32>,
}

impl EntryLocator {
    /// Returns an entry's position, or `None` unless this is the [current](Self::switch_to)
    /// partition.
    pub fn position(&self, partition: i32, offset: i64) -> Option<usize> {
        let (current, earlier) = self.partitions.split_last()?;
        if *current != partition {
            return None;
        }
        Some(position_beside(earlier.len() << OFFSET_BITS, offset))
    }

    /// A pack is in the partition of the entries that it replaces, which need not be the current
    /// one.
    pub fn position_of_pack(&mut self, partition: i32, offset: i64) -> usize {
        let known = self
            .partitions
            .iter()
            .rposition(|other| *other == partition);
        let index = known.unwrap_or(self.partitions.len());
        if known.is_none() {
            self.switch_to(partition);
        }
        position_beside(index << OFFSET_BITS, offset)
    }

    pub fn switch_to(&mut self, partition: i32) {
        self.partitions.push(partition);
    }

    pub fn partition_of(&self, position: usize) -> i32 {
        self.partitions[position >> OFFSET_BITS]
    }

    pub fn is_current(&self, position: usize) -> bool {
        (position >> OFFSET_BITS) + 1 == self.partitions.len()
    }

    /// Fills these evicted blocks from the ledger.
    pub async fn load(&self, source: &EntrySource, blocks: &[&Block]) -> Result<(), LedgerError> {
        let Some(Connection {
            ledger,
            admin,
            settings,
        }) = source.connection.as_deref()
        else {
            return Err(LedgerError::EntryMissing);
        };
        let locate = |position| {
            Coordinates::new(
                &ledger.topic,
                self.partition_of(position),
                offset_of(position),
            )
        };

        let fetcher = Fetcher::new(settings);
        for blocks in blocks.chunks(BLOCKS_PER_FETCH) {
            let positions = blocks.iter().flat_map(|block| block.positions());
            let wanted: Vec<_> = positions.map(locate).collect();
            let records = fetcher.fetch(&wanted).await?;
            ledger.check_not_recreated(admin).await?;

            for block in blocks {
                let result = restore(block, &ledger.topic, |position| {
                    records.get(&locate(position))
                });
                if matches!(result, Err(LedgerError::EntryMissing)) {
                    source.has_missed.store(true, Ordering::Relaxed);
                }
                result?;
            }
        }
        Ok(())
    }
}

/// Fills a block from the records at its positions. It fails unless that gives every replay whole,
/// because a missing outcome would open messages that were sent.
pub fn restore<'r>(
    block: &Block,
    ledger_topic: &str,
    record_at: impl Fn(usize) -> Option<&'r Record>,
) -> Result<(), LedgerError> {
    let failed = |record: &Record, error: DecodeError| LedgerError::DecodeFailed {
        at: Coordinates::new(ledger_topic, record.partition, record.offset),
        source: error.into(),
    };
    let decode =
        |record: &Record| codec::decode_record(record).map_err(|error| failed(record, error));

    match &block.storage {
        Storage::Pack(StoredPack {
            number, position, ..
        }) => {
            let record = record_at(*position).ok_or(LedgerError::EntryMissing)?;
            match decode(record)? {
                LedgerEntry::Pack(pack) if pack.number == *number => {
                    block.restore_pack(
                        pack.compressed_runs()
                            .map_err(|error| failed(record, error))?,
                    );
                }
                _ => return Err(LedgerError::EntryMissing),
            }
        }
        Storage::Entries(stored) => {
            // Compaction may have removed an entry that has a successor among these.
            let mut entries = Vec::new();
            for position in block.positions() {
                if let Some(record) = record_at(position) {
                    entries.push((position, decode(record)?));
                }
            }
            block.restore(&fold(stored, entries)?);
        }
    }
    Ok(())
}

fn fold(
    stored: &StoredEntries,
    entries: Vec<(usize, LedgerEntry)>,
) -> Result<Vec<ReplayHistory>, LedgerError> {
    let mut by_uid = BTreeMap::<String, ReplayHistory>::new();
    for (position, entry) in entries {
        if let Some(uid) = entry.uid() {
            by_uid.entry(uid.into()).or_default().add(entry, position);
        }
    }

    let mut replays: Vec<_> = by_uid.into_values().collect();
    replays.sort_by_key(|replay| replay.start_position);
    if !stored.are_complete(&replays) {
        return Err(LedgerError::EntryMissing);
    }
    Ok(replays)
}

impl PartialEq for EntrySource {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for EntrySource {}

impl fmt::Debug for EntrySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EntrySource").finish_non_exhaustive()
    }
}
