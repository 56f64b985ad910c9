//! The stream in which previews, counts and edits read dead letters. It waits for its share of the
//! memory budget, parses on a second core, and forms batches whose originals can be fetched without
//! reading much else.

use crate::error::ScanError;
use crate::format::{Format, ParseDeadLetterError};
use crate::kafka::Span;
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::Record;
use crate::kafka::task::{self, Task};
use crate::ledger::dead_letter::DeadLetter;
use crate::memory::{SMALL_JOB, Share};
use crate::message::resolve::Fingerprint;
use crate::queue::scope::Scope;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::mpsc;

/// The memory of a long stream and of classifying its batches.
const MAX_BYTES: usize = 48 << 20;
/// The size of a dead letter, until some have been fetched.
const ASSUMED_BYTES_PER_OFFSET: usize = 2 << 10;
/// Brokers accept record batches of this size by default, and a response holds at least one.
const RESPONSE_BYTES: usize = 1 << 20;
const MAX_SCATTERED: usize = 32_000;
const MAX_KEPT_RESPONSES: usize = 8;
/// Consumers work concurrently, so failures are always somewhat out of order. Fetches read through
/// such short distances.
const NEARBY_OFFSETS: i64 = 10_000;

pub type Parsed = Result<DeadLetter, ParseDeadLetterError>;

/// What a reader keeps of a dead letter's record.
pub trait Kept {
    /// Whether it shares memory with the record, and so keeps the whole fetch response alive.
    fn holds_response(&self) -> bool;
}

impl Kept for Record {
    fn holds_response(&self) -> bool {
        true
    }
}

impl Kept for Fingerprint {
    fn holds_response(&self) -> bool {
        false
    }
}

pub struct DeadLetterStream<'a> {
    scope: &'a Scope<'a>,
    order: Order,
    /// The spans that are read together, last first. Those of `reader` stay until it ends.
    groups: Vec<Vec<Span>>,
    reader: Option<ParsedReader>,
    /// The offset after the last record that was returned, by partition, for as long as the share
    /// can grow.
    positions: BTreeMap<i32, i64>,
    size: Size,
    share: Share,
}

/// Estimates the memory of a stream from the records that it has fetched.
#[derive(Default)]
struct Size {
    offsets: usize,
    fetched_records: usize,
    fetched_bytes: usize,
    reserved: usize,
}

impl Size {
    fn new(spans: &[Span], order: Order) -> Self {
        let offsets = length(spans) as usize;
        // A merge by time holds a response of every partition before it returns anything.
        let merged: BTreeSet<_> = if order == Order::ByTime {
            spans.iter().map(|span| span.partition).collect()
        } else {
            BTreeSet::new()
        };
        let reserved = offsets
            .saturating_mul(ASSUMED_BYTES_PER_OFFSET)
            .max(merged.len() * RESPONSE_BYTES);

        Self {
            offsets,
            reserved: reserved.clamp(SMALL_JOB, MAX_BYTES),
            ..Self::default()
        }
    }

    /// Returns whether the stream needs a larger share.
    fn add(&mut self, records: &[Record]) -> bool {
        self.fetched_records += records.len();
        self.fetched_bytes += records.iter().map(Record::size).sum::<usize>();
        let expected = self
            .offsets
            .saturating_mul(self.fetched_bytes / self.fetched_records.max(1))
            .min(MAX_BYTES);
        if expected <= self.reserved {
            return false;
        }
        self.reserved = MAX_BYTES.min(2 * expected);
        true
    }

    /// Half of the share is for responses, and the rest for classifying them.
    fn max_fetches(&self) -> usize {
        self.reserved / 2 / RESPONSE_BYTES
    }
}

impl<'a> DeadLetterStream<'a> {
    pub fn new(scope: &'a Scope<'a>, mut spans: Vec<Span>, order: Order) -> Self {
        spans.retain(|span| span.from < span.until);
        let size = Size::new(&spans, order);
        let share = scope.memory.request(size.reserved);
        let mut groups = if order == Order::ByPartition {
            read_groups(spans)
        } else {
            vec![spans]
        };
        groups.retain(|spans| !spans.is_empty());
        groups.reverse();
        Self {
            scope,
            order,
            groups,
            reader: None,
            positions: BTreeMap::new(),
            size,
            share,
        }
    }

    /// Returns the next dead letters that `keep` accepts, or `None` at the end. A batch may be
    /// empty.
    pub async fn next_batch<T: Kept>(
        &mut self,
        mut keep: impl FnMut(Record, Parsed) -> Option<(DeadLetter, T)>,
    ) -> Result<Option<Vec<(DeadLetter, T)>>, ScanError> {
        let mut batch = Vec::new();
        let mut kept_responses = 0;
        while let Some((records, parsed)) = self.read().await? {
            let first = batch.len();
            batch.reserve(records.len());
            batch.extend(
                records
                    .into_iter()
                    .zip(parsed)
                    .filter_map(|(record, parsed)| keep(record, parsed)),
            );
            kept_responses +=
                usize::from(batch[first..].iter().any(|(_, kept)| kept.holds_response()));
            // Each batch of messages that failed in random order reads most of its source topic, so
            // those are larger.
            if !is_scattered(&batch)
                || batch.len() >= MAX_SCATTERED
                || kept_responses >= MAX_KEPT_RESPONSES
            {
                return Ok(Some(batch));
            }
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    async fn read(&mut self) -> Result<Option<(Vec<Record>, Vec<Parsed>)>, ReadError> {
        loop {
            let Some(reader) = &mut self.reader else {
                let Some(spans) = self.groups.last() else {
                    return Ok(None);
                };
                self.share.granted().await;
                self.reader = Some(self.open(spans));
                continue;
            };
            let Some((records, parsed)) = reader.next_batch().await.transpose()? else {
                self.reader = None;
                self.groups.pop();
                continue;
            };

            if self.size.reserved < MAX_BYTES {
                if self.size.add(&records) {
                    self.share = self.scope.memory.request(self.size.reserved);
                    // A stream that waits must hold nothing, so it fetches these records again.
                    if !self.share.is_granted() {
                        self.reader = None;
                        continue;
                    }
                }
                self.positions.extend(
                    records
                        .iter()
                        .map(|record| (record.partition, record.offset + 1)),
                );
            }
            return Ok(Some((records, parsed)));
        }
    }

    fn open(&self, spans: &[Span]) -> ParsedReader {
        let mut unread = spans.to_vec();
        for span in &mut unread {
            span.from = span
                .from
                .max(self.positions.get(&span.partition).copied().unwrap_or(0));
        }
        let Scope {
            settings,
            dead_letter_topic,
            format,
            ..
        } = *self.scope;
        let reader = Reader::open_with_max_fetches(
            settings,
            dead_letter_topic,
            unread,
            format.isolation(),
            self.order,
            self.size.max_fetches(),
        );
        ParsedReader::start(reader, format.clone())
    }
}

pub fn length(spans: &[Span]) -> i64 {
    spans.iter().map(|span| span.until - span.from).sum()
}

/// Groups the partitions so that only a few long ones are read at once. A reader of many partitions
/// yields a few hundred dead letters of each at a time, and most of every fetch of their originals
/// would be thrown away.
fn read_groups(spans: Vec<Span>) -> Vec<Vec<Span>> {
    const LONG_PARTITION: i64 = 5000;
    const MAX_LONG_PARTITIONS: usize = 2;
    let mut partitions = BTreeMap::<i32, Vec<Span>>::new();
    for span in spans {
        partitions.entry(span.partition).or_default().push(span);
    }
    let (long, short): (Vec<_>, Vec<_>) = partitions
        .into_values()
        .partition(|spans| length(spans) >= LONG_PARTITION);
    long.chunks(MAX_LONG_PARTITIONS)
        .map(<[_]>::concat)
        .chain([short.concat()])
        .collect()
}

/// Whether most originals lie far before one that failed earlier. A sample of the first ones
/// decides.
fn is_scattered<T>(batch: &[(DeadLetter, T)]) -> bool {
    const SAMPLE: usize = 100;
    let mut highest = BTreeMap::new();
    let mut behind = 0;
    for (dead_letter, _) in batch.iter().take(SAMPLE) {
        let source = dead_letter.source.record();
        let highest = highest
            .entry((source.partition, &source.topic))
            .or_insert(source.offset);
        behind += usize::from(source.offset < *highest - NEARBY_OFFSETS);
        *highest = source.offset.max(*highest);
    }
    behind > SAMPLE / 2
}

type ParsedBatch = Result<(Vec<Record>, Vec<Parsed>), ReadError>;

/// Reads and parses in a separate task, so that a scan can use a second core. It stays at most one
/// batch ahead of its caller.
struct ParsedReader {
    batches: mpsc::Receiver<ParsedBatch>,
    task: Task<()>,
}

impl ParsedReader {
    fn start(mut reader: Reader, format: Format) -> Self {
        let (sender, batches) = mpsc::channel(1);
        let task = task::spawn(async move {
            while let Ok(slot) = sender.reserve().await
                && let Some(records) = reader.next_batch().await
            {
                slot.send(records.map(|records| {
                    let records: Vec<_> = records
                        .into_iter()
                        .map(|record| format.unwrap(record))
                        .collect();
                    let parsed = records.iter().map(|record| format.parse(record)).collect();
                    (records, parsed)
                }));
            }
        });
        Self { batches, task }
    }

    /// Returns the records and what they parse to, in the same order. Don't call it again after
    /// `None`.
    async fn next_batch(&mut self) -> Option<ParsedBatch> {
        let batch = self.batches.recv().await;
        // A task that died must not pass for the end of the topic.
        if batch.is_none() {
            (&mut self.task).await;
        }
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::dead_letter;

    fn candidates(origins: impl Iterator<Item = i64>) -> Vec<(DeadLetter, ())> {
        origins.map(|origin| (dead_letter(origin), ())).collect()
    }

    #[test]
    fn sparse_originals_in_order_are_not_scattered() {
        assert!(!is_scattered(&candidates(
            (0..1000).map(|index| index * 50_000)
        )));
        assert!(is_scattered(&candidates(
            (0..1000).map(|index| index * 618_033 % 1_000_000)
        )));
    }
}
