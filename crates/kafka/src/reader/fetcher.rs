//! Fetches any number of individual records by their coordinates.

use super::cursor::Cursor;
use super::log_client::LogClient;
use super::partition::{LastFetch, OutOfRangePolicy, PartitionReader, ReadOptions};
use super::{IDLE_TIMEOUT, ReadError};
use crate::record::Record;
use crate::settings::Settings;
use crate::task::Turn;
use crate::{Coordinates, Isolation, Span, TopicPartition};
use bytes::BytesMut;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

const MAX_CONCURRENT_PARTITIONS: usize = 8;
const MIN_BULK_RECORDS: usize = 32;
const MAX_REMEMBERED_PARTITIONS: usize = 256;
const MAX_SURPLUS_BYTES: usize = 8 << 20;
/// Kafka may have deleted older records since.
const MAX_SURPLUS_AGE: Duration = Duration::from_secs(2);
const OPTIONS: ReadOptions = ReadOptions {
    out_of_range: OutOfRangePolicy::Skip,
    max_bytes: 1 << 20,
    idle_timeout: IDLE_TIMEOUT,
};

/// Looks up records at exact coordinates, in any compression codec. Topics are pinned by ID, so
/// reading one that was recreated since its first lookup is an error.
pub struct Fetcher {
    settings: Settings,
    client: Arc<LogClient>,
    /// Consecutive calls mostly want consecutive records, which would otherwise be fetched several
    /// times.
    last_fetches: Mutex<LastFetches>,
    transform: Option<(String, Transform)>,
}

type Transform = Box<dyn Fn(Record) -> Record + Send + Sync>;

#[derive(Default)]
struct LastFetches(BTreeMap<TopicPartition, LastFetch>);

impl LastFetches {
    fn take(&mut self, at: &TopicPartition) -> LastFetch {
        let mut last = self.0.remove(at).unwrap_or_default();
        last.surplus
            .take_if(|surplus| surplus.fetched_at.elapsed() > MAX_SURPLUS_AGE);
        last
    }

    /// Only a bulk read keeps its surplus, and only if there is room.
    fn keep(&mut self, at: TopicPartition, mut last: LastFetch, records: usize) {
        if records < MIN_BULK_RECORDS {
            return;
        }
        for other in self.0.values_mut() {
            other
                .surplus
                .take_if(|surplus| surplus.fetched_at.elapsed() > MAX_SURPLUS_AGE);
        }
        let kept: usize = self
            .0
            .values()
            .filter_map(|other| other.surplus.as_ref())
            .map(|surplus| surplus.bytes)
            .sum();
        last.surplus
            .take_if(|surplus| kept + surplus.bytes > MAX_SURPLUS_BYTES);
        if self.0.len() < MAX_REMEMBERED_PARTITIONS {
            self.0.insert(at, last);
        }
    }
}

/// Fetched records by coordinates. They are grouped by topic, so that each topic name is stored
/// only once.
#[derive(Clone, Debug)]
pub struct Fetched<T>(BTreeMap<String, BTreeMap<i32, Slots<T>>>);

#[derive(Clone, Debug)]
struct Slots<T> {
    /// In ascending order. They are apart from the records, so that a search touches little memory.
    offsets: Vec<i64>,
    /// The record of each offset, until it is taken.
    records: Vec<Option<T>>,
}

impl Fetcher {
    /// Creates a fetcher that also sees aborted records, because a share group with
    /// read_uncommitted may have rejected one.
    pub fn new(settings: &Settings) -> Self {
        Self::with_isolation(settings, Isolation::ReadUncommitted)
    }

    /// Creates a fetcher that sees only committed records. Offsets at or above the last stable
    /// offset wait for open transactions.
    pub fn read_committed(settings: &Settings) -> Self {
        Self::with_isolation(settings, Isolation::ReadCommitted)
    }

    fn with_isolation(settings: &Settings, isolation: Isolation) -> Self {
        Self {
            settings: settings.clone(),
            client: Arc::new(LogClient::new(settings, isolation)),
            last_fetches: Mutex::default(),
            transform: None,
        }
    }

    /// Passes each record of `topic` through `transform` before the caller sees it.
    pub fn transforming(
        self,
        topic: &str,
        transform: impl Fn(Record) -> Record + Send + Sync + 'static,
    ) -> Self {
        Self {
            transform: Some((topic.into(), Box::new(transform))),
            ..self
        }
    }

    /// Switches to new connection settings, keeping the pinned topic IDs.
    pub fn reopen(&mut self, settings: &Settings) {
        if self.settings != *settings {
            self.client = Arc::new(self.client.with_settings(settings));
            self.settings = settings.clone();
        }
    }

    /// Like [`Self::fetch`], but discards everything and returns `None` once the records exceed
    /// about `max_bytes` in total.
    pub async fn fetch_within<'w>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
        max_bytes: usize,
    ) -> Result<Option<Fetched<Record>>, ReadError> {
        let total_bytes = AtomicUsize::new(0);
        let full = Notify::new();
        let extract = |record: Record, buffer: &mut BytesMut| {
            let size = record.size();
            if total_bytes.fetch_add(size, Ordering::Relaxed) + size > max_bytes {
                full.notify_one();
            }
            record.detached(buffer)
        };
        tokio::select! {
            biased;
            () = full.notified() => Ok(None),
            fetched = self.fetch_as(wanted, extract) => fetched.map(Some),
        }
    }

    /// Fetches the records at the given coordinates. The result has no entry for a transaction
    /// marker or for an offset that was compacted, deleted or is past the end. A missing topic or
    /// partition is an error.
    ///
    /// Uses a few MiB of memory in addition to the requested records.
    pub async fn fetch<'w>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
    ) -> Result<Fetched<Record>, ReadError> {
        self.fetch_as(wanted, Record::detached).await
    }

    /// Like [`Self::fetch`], but keeps only what `extract` returns for each record. `extract` may
    /// copy bytes into the shared buffer.
    pub async fn fetch_as<'w, T: Send>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
        extract: impl Fn(Record, &mut BytesMut) -> T + Sync,
    ) -> Result<Fetched<T>, ReadError> {
        let extract = &extract;
        let readers = by_partition(wanted)
            .into_iter()
            .map(|((topic, partition), cursor)| {
                let wanted = cursor.wanted().offsets();
                let mut reader =
                    PartitionReader::new(&self.client, topic, partition, cursor, OPTIONS);
                async move {
                    let at = TopicPartition::new(topic, partition);
                    reader.last_fetch = self.last_fetches.lock().take(&at);
                    let transform = self.transform.as_ref().filter(|(name, _)| name == topic);
                    let extract = |record, buffer: &mut BytesMut| match transform {
                        Some((_, transform)) => extract(transform(record), buffer),
                        None => extract(record, buffer),
                    };
                    let records = read(&mut reader, wanted, &extract).await?;
                    self.last_fetches
                        .lock()
                        .keep(at, reader.last_fetch, records.offsets.len());
                    Ok((topic, partition, records))
                }
                .boxed()
            });
        // Collect the futures first, because the compiler cannot infer their lifetimes through the
        // stream.
        let readers: Vec<_> = readers.collect();
        let mut fetched = Fetched::default();
        let mut done = stream::iter(readers).buffer_unordered(MAX_CONCURRENT_PARTITIONS);
        while let Some((topic, partition, records)) = done.try_next().await? {
            fetched
                .0
                .entry(topic.to_owned())
                .or_default()
                .insert(partition, records);
        }
        Ok(fetched)
    }
}

fn by_partition<'w>(
    wanted: impl IntoIterator<Item = &'w Coordinates>,
) -> BTreeMap<(&'w str, i32), Cursor> {
    let mut spans: BTreeMap<&str, Vec<Span>> = BTreeMap::new();
    for Coordinates {
        topic,
        partition,
        offset,
    } in wanted
    {
        let spans = spans.entry(topic).or_default();
        match spans.last_mut() {
            Some(last) if last.partition == *partition && last.until == *offset => last.until += 1,
            _ => spans.push(Span {
                partition: *partition,
                from: *offset,
                until: offset + 1,
            }),
        }
    }
    let cursors = |(topic, spans)| {
        Cursor::by_partition(spans)
            .into_iter()
            .map(move |(id, cursor)| ((topic, id), cursor))
    };
    spans.into_iter().flat_map(cursors).collect()
}

async fn read<T>(
    reader: &mut PartitionReader,
    wanted: usize,
    extract: &(impl Fn(Record, &mut BytesMut) -> T + Sync),
) -> Result<Slots<T>, ReadError> {
    let mut fetched = Slots {
        offsets: Vec::with_capacity(wanted),
        records: Vec::with_capacity(wanted),
    };
    let mut buffer = BytesMut::new();
    let mut turn = Turn::start();
    while let Some(mut chunk) = reader.next().await? {
        while let Some(records) = chunk.next_records() {
            for record in records? {
                fetched.push(record.offset, extract(record, &mut buffer));
                turn.yield_if_over().await;
            }
        }
    }
    Ok(fetched)
}

impl<T> Default for Fetched<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Fetched<T> {
    pub fn get(&self, at: &Coordinates) -> Option<&T> {
        self.in_partition(&at.topic, at.partition)(at.offset)
    }

    /// Returns a lookup by offset in one partition, which saves finding that for every record.
    pub fn in_partition<'a>(
        &'a self,
        topic: &str,
        partition: i32,
    ) -> impl Fn(i64) -> Option<&'a T> + use<'a, T> {
        let slots = self.0.get(topic).and_then(|topic| topic.get(&partition));
        move |offset| slots?.records[slots?.index_of(offset)?].as_ref()
    }

    /// The number of records that were fetched, including those that have been taken.
    pub fn count(&self) -> usize {
        self.0
            .values()
            .flat_map(BTreeMap::values)
            .map(|slots| slots.offsets.len())
            .sum()
    }

    /// Removes and returns the record.
    pub fn take(&mut self, at: &Coordinates) -> Option<T> {
        let slots = self.0.get_mut(&at.topic)?.get_mut(&at.partition)?;
        let index = slots.index_of(at.offset)?;
        slots.records[index].take()
    }

    /// Iterates in order of topic, partition and offset.
    pub fn iter(&self) -> impl Iterator<Item = (Coordinates, &T)> {
        let partitions = self.0.iter().flat_map(|(topic, partitions)| {
            partitions
                .iter()
                .map(move |(id, slots)| (topic, *id, slots))
        });
        partitions.flat_map(|(topic, partition, slots)| {
            let all = slots.offsets.iter().zip(&slots.records);
            all.filter_map(move |(offset, record)| {
                Some((
                    Coordinates::new(topic, partition, *offset),
                    record.as_ref()?,
                ))
            })
        })
    }
}

impl<T> Default for Slots<T> {
    fn default() -> Self {
        Self {
            offsets: Vec::new(),
            records: Vec::new(),
        }
    }
}

impl<T> Slots<T> {
    fn push(&mut self, offset: i64, record: T) {
        self.offsets.push(offset);
        self.records.push(Some(record));
    }

    /// Offsets ascend by at least one, so the distances to the first and the last one bound the
    /// index. After an outage, when offsets are nearly consecutive, that leaves few to search.
    fn index_of(&self, offset: i64) -> Option<usize> {
        let after_first = usize::try_from(offset - self.offsets.first()?).ok()?;
        let before_last = usize::try_from(self.offsets.last()? - offset).ok()?;
        let last = self.offsets.len() - 1;
        let lowest = last.saturating_sub(before_last);
        Some(
            lowest
                + self
                    .offsets
                    .get(lowest..=last.min(after_first))?
                    .binary_search(&offset)
                    .ok()?,
        )
    }
}

impl<T> FromIterator<(Coordinates, T)> for Fetched<T> {
    fn from_iter<I: IntoIterator<Item = (Coordinates, T)>>(records: I) -> Self {
        let mut records = Vec::from_iter(records);
        records.sort_by_key(|(at, _)| at.offset);
        let mut fetched = Self::default();
        for (
            Coordinates {
                topic,
                partition,
                offset,
            },
            record,
        ) in records
        {
            fetched
                .0
                .entry(topic)
                .or_default()
                .entry(partition)
                .or_default()
                .push(offset, record);
        }
        fetched
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::btree_set;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_exactly_the_fetched_offsets(offsets in btree_set(0..40i64, 0..40)) {
            let at = |offset| Coordinates::new("orders", 0, offset);
            let fetched: Fetched<i64> = offsets.iter().map(|offset| (at(*offset), *offset)).collect();
            for offset in 0..41 {
                prop_assert_eq!(fetched.get(&at(offset)), offsets.get(&offset));
            }
        }
    }
}
