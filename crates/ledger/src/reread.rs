//! Gives each entry of a dead-letter topic a position, and reads entries again by that position.

use crate::{Ledger, LedgerError, ReplayHistory, codec};
use redrive_kafka::Coordinates;
use redrive_kafka::admin::Admin;
use redrive_kafka::offset_set::OffsetSet;
use redrive_kafka::reader::Fetcher;
use redrive_kafka::settings::Settings;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The low bits of a position hold the offset.
const OFFSET_BITS: u32 = 44;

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
pub struct EntrySource(Option<Arc<Connection>>);

impl EntrySource {
    pub fn new(connection: Arc<Connection>) -> Self {
        Self(Some(connection))
    }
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
        Some((earlier.len() << OFFSET_BITS) + offset as usize + 1)
    }

    pub fn switch_to(&mut self, partition: i32) {
        self.partitions.push(partition);
    }

    /// Folds the entries at these positions into their replays. An entry that compaction has
    /// removed had a successor among them.
    pub async fn read(
        &self,
        source: &EntrySource,
        positions: &OffsetSet,
    ) -> Result<Vec<ReplayHistory>, LedgerError> {
        let Some(Connection {
            ledger,
            admin,
            settings,
        }) = source.0.as_deref()
        else {
            return Ok(Vec::new());
        };

        let mut wanted = Vec::new();
        for position in positions.iter() {
            let partition = self.partitions[(position >> OFFSET_BITS) as usize];
            let offset = position % (1 << OFFSET_BITS) - 1;
            wanted.push(Coordinates::new(&ledger.topic, partition, offset));
        }
        let mut records = Fetcher::new(settings).fetch(&wanted).await?;
        ledger.check_not_recreated(admin).await?;

        let mut replays = BTreeMap::<String, ReplayHistory>::new();
        for (position, at) in positions.iter().zip(wanted) {
            let Some(record) = records.take(&at) else {
                continue;
            };
            let entry = codec::decode(
                record.key.as_deref().unwrap_or_default(),
                record.value.as_deref(),
            );
            let entry = entry.map_err(|source| LedgerError::DecodeFailed {
                at,
                source: source.into(),
            })?;
            if let Some(uid) = entry.uid() {
                replays
                    .entry(uid.into())
                    .or_default()
                    .add(entry, position as usize);
            }
        }
        Ok(replays.into_values().collect())
    }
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
