//! Single records by their coordinates, as many at a time as are wanted.

use super::cursor::Cursor;
use super::lane::{Lane, Manner, Outside};
use super::source::Source;
use super::{PATIENCE, ReadError};
use crate::record::Record;
use crate::settings::Settings;
use crate::{Coordinates, Isolation, Span};
use bytes::BytesMut;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// Partitions that are read at the same time.
const AT_ONCE: usize = 8;
const MANNER: Manner = Manner { outside: Outside::IsEmpty, most: 1 << 20, patience: PATIENCE };

/// Looks up records at exact coordinates, whatever their batches' codec. It knows topics by their ids: one that was made anew since
/// it was first asked for is an error.
pub struct Fetcher {
    settings: Settings,
    source: Arc<Source>,
}

/// What was found where. Many records are of few topics, so that none is kept under a name of its own.
#[derive(Clone, Debug)]
pub struct Fetched<T>(BTreeMap<String, BTreeMap<i32, Places<T>>>);

/// Offsets in ascending order, with what is there until it is taken.
type Places<T> = Vec<(i64, Option<T>)>;

impl Fetcher {
    /// Sees aborted records too: a share group that reads uncommitted records may have rejected one.
    pub fn new(settings: &Settings) -> Self {
        Self::of(settings, Isolation::ReadUncommitted)
    }

    /// Sees committed records only. To be asked for offsets below the last stable one: beyond it, it waits for the end of
    /// open transactions.
    pub fn of_committed(settings: &Settings) -> Self {
        Self::of(settings, Isolation::ReadCommitted)
    }

    fn of(settings: &Settings, isolation: Isolation) -> Self {
        Self { settings: settings.clone(), source: Arc::new(Source::new(settings, isolation)) }
    }

    /// From now on by this connection.
    pub fn reopen(&mut self, settings: &Settings) {
        if self.settings != *settings {
            (self.settings, self.source) = (settings.clone(), Arc::new(self.source.by(settings)));
        }
    }

    /// The same as long as they take no more than about `most` bytes together. None where they do: then nothing is kept of them.
    pub async fn fetch_within<'w>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
        most: usize,
    ) -> Result<Option<Fetched<Record>>, ReadError> {
        let (taken, full) = (AtomicUsize::new(0), Notify::new());
        let make = |record: Record, memory: &mut BytesMut| {
            let size = record.size();
            if taken.fetch_add(size, Ordering::Relaxed) + size > most {
                full.notify_one();
            }
            record.detached(memory)
        };
        tokio::select! {
            biased;
            () = full.notified() => Ok(None),
            found = self.fetch_as(wanted, make) => found.map(Some),
        }
    }

    /// The records at those coordinates. Where the answer has none there is none: a marker's offset, one that was compacted
    /// or deleted, or one past the end. A topic or partition that does not exist is an error.
    ///
    /// Memory: the records asked for, and a few MiB.
    pub async fn fetch<'w>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
    ) -> Result<Fetched<Record>, ReadError> {
        self.fetch_as(wanted, Record::detached).await
    }

    /// The same with what `make` takes of each record, for those who need to keep less than all of it. It may put bytes into the
    /// memory it is given.
    pub async fn fetch_as<'w, T: Send>(
        &self,
        wanted: impl IntoIterator<Item = &'w Coordinates>,
        make: impl Fn(Record, &mut BytesMut) -> T + Sync,
    ) -> Result<Fetched<T>, ReadError> {
        let make = &make;
        let lanes = by_partition(wanted).into_iter().map(|((topic, partition), cursor)| {
            let lane = Lane::new(&self.source, topic, partition, cursor, MANNER);
            async move { Ok((topic, partition, read(lane, make).await?)) }.boxed()
        });
        // The futures are made first: the compiler does not follow the lifetimes through the stream otherwise.
        let lanes: Vec<_> = lanes.collect();
        let mut found = Fetched::default();
        let mut done = stream::iter(lanes).buffer_unordered(AT_ONCE);
        while let Some((topic, partition, records)) = done.try_next().await? {
            found.0.entry(topic.to_owned()).or_default().insert(partition, records);
        }
        Ok(found)
    }
}

fn by_partition<'w>(wanted: impl IntoIterator<Item = &'w Coordinates>) -> BTreeMap<(&'w str, i32), Cursor> {
    let mut spans: BTreeMap<&str, Vec<Span>> = BTreeMap::new();
    for Coordinates { topic, partition, offset } in wanted {
        let span = Span { partition: *partition, from: *offset, until: offset + 1 };
        spans.entry(topic).or_default().push(span);
    }
    let cursors = |(topic, spans)| Cursor::by_partition(spans).into_iter().map(move |(id, of)| ((topic, id), of));
    spans.into_iter().flat_map(cursors).collect()
}

async fn read<T>(mut lane: Lane, make: &(impl Fn(Record, &mut BytesMut) -> T + Sync)) -> Result<Places<T>, ReadError> {
    let (mut found, mut memory) = (Vec::new(), BytesMut::new());
    while let Some(mut piece) = lane.next().await? {
        while let Some(records) = piece.next_records() {
            found.extend(records?.into_iter().map(|record| (record.offset, Some(make(record, &mut memory)))));
        }
    }
    Ok(found)
}

impl<T> Default for Fetched<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Fetched<T> {
    pub fn get(&self, at: &Coordinates) -> Option<&T> {
        let records = self.0.get(&at.topic)?.get(&at.partition)?;
        records[place(records, at)?].1.as_ref()
    }

    /// Takes it out.
    pub fn take(&mut self, at: &Coordinates) -> Option<T> {
        let records = self.0.get_mut(&at.topic)?.get_mut(&at.partition)?;
        let place = place(records, at)?;
        records[place].1.take()
    }

    /// In the order of topics, partitions and offsets.
    pub fn iter(&self) -> impl Iterator<Item = (Coordinates, &T)> {
        let partitions =
            self.0.iter().flat_map(|(topic, of)| of.iter().map(move |(id, records)| (topic, *id, records)));
        partitions.flat_map(|(topic, partition, records)| {
            let there = records.iter().filter_map(|(offset, record)| Some((*offset, record.as_ref()?)));
            there.map(move |(offset, record)| (Coordinates::new(topic, partition, offset), record))
        })
    }
}

fn place<T>(records: &[(i64, T)], at: &Coordinates) -> Option<usize> {
    // After an outage the offsets follow each other.
    let guess = usize::try_from(at.offset - records.first()?.0).ok()?;
    if records.get(guess).is_some_and(|(offset, _)| *offset == at.offset) {
        return Some(guess);
    }
    records.binary_search_by_key(&at.offset, |(offset, _)| *offset).ok()
}

impl<T> FromIterator<(Coordinates, T)> for Fetched<T> {
    fn from_iter<I: IntoIterator<Item = (Coordinates, T)>>(records: I) -> Self {
        let mut found = Self::default();
        for (Coordinates { topic, partition, offset }, record) in records {
            found.0.entry(topic).or_default().entry(partition).or_default().push((offset, Some(record)));
        }
        found.0.values_mut().flat_map(BTreeMap::values_mut).for_each(|of| of.sort_by_key(|(offset, _)| *offset));
        found
    }
}
