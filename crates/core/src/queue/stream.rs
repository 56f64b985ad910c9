//! The stream in which previews, counts and edits read dead letters. It waits for its share of the memory budget, parses on a second
//! core, and forms batches whose originals can be fetched without reading much else.

use crate::error::ScanError;
use crate::format::{Format, ParseDeadLetterError};
use crate::kafka::Span;
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::memory::Share;
use crate::queue::scope::Scope;
use crate::task::{self, Task};
use std::collections::BTreeMap;
use tokio::sync::mpsc;

/// The memory of a long stream and of classifying its batches.
const MAX_BYTES: usize = 48 << 20;
const ASSUMED_BYTES_PER_OFFSET: usize = 2 << 10;
const MAX_SCATTERED: usize = 32_000;
const MAX_KEPT_RESPONSES: usize = 8;
/// Consumers work concurrently, so failures are always somewhat out of order. Fetches read through such short distances.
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

pub struct DeadLetterStream<'a> {
    scope: &'a Scope<'a>,
    order: Order,
    /// The spans that are read together, last first.
    groups: Vec<Vec<Span>>,
    reader: Option<ParsedReader>,
    share: Share,
}

impl<'a> DeadLetterStream<'a> {
    pub fn new(scope: &'a Scope<'a>, mut spans: Vec<Span>, order: Order) -> Self {
        spans.retain(|span| span.from < span.until);
        let share =
            scope.memory.request((length(&spans) as usize).saturating_mul(ASSUMED_BYTES_PER_OFFSET).min(MAX_BYTES));
        let mut groups = if order == Order::ByTime { vec![spans] } else { read_groups(spans) };
        groups.retain(|spans| !spans.is_empty());
        groups.reverse();
        Self { scope, order, groups, reader: None, share }
    }

    /// Returns the next dead letters that `keep` accepts, or `None` at the end. A batch may be empty.
    pub async fn next_batch<T: Kept>(
        &mut self,
        mut keep: impl FnMut(Record, Parsed) -> Option<(DeadLetter, T)>,
    ) -> Result<Option<Vec<(DeadLetter, T)>>, ScanError> {
        self.share.granted().await;
        let mut batch = Vec::new();
        let mut kept_responses = 0;
        while let Some((records, parsed)) = self.read().await? {
            let first = batch.len();
            batch.reserve(records.len());
            batch.extend(records.into_iter().zip(parsed).filter_map(|(record, parsed)| keep(record, parsed)));
            kept_responses += usize::from(batch[first..].iter().any(|(_, kept)| kept.holds_response()));
            // Each batch of messages that failed in random order reads most of its source topic, so those are larger.
            if !is_scattered(&batch) || batch.len() >= MAX_SCATTERED || kept_responses >= MAX_KEPT_RESPONSES {
                return Ok(Some(batch));
            }
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    async fn read(&mut self) -> Result<Option<(Vec<Record>, Vec<Parsed>)>, ReadError> {
        loop {
            if let Some(reader) = &mut self.reader
                && let Some(batch) = reader.next_batch().await
            {
                return batch.map(Some);
            }
            self.reader = None;
            let Some(spans) = self.groups.pop() else { return Ok(None) };
            let Scope { settings, dead_letter_topic, format, .. } = *self.scope;
            let reader = Reader::open(settings, dead_letter_topic, spans, format.isolation(), self.order);
            self.reader = Some(ParsedReader::start(reader, format.clone()));
        }
    }
}

pub fn length(spans: &[Span]) -> i64 {
    spans.iter().map(|span| span.until - span.from).sum()
}

/// Groups the partitions so that only a few long ones are read at once. A reader of many partitions yields a few hundred dead
/// letters of each at a time, and most of every fetch of their originals would be thrown away.
fn read_groups(spans: Vec<Span>) -> Vec<Vec<Span>> {
    const LONG_PARTITION: i64 = 5000;
    const MAX_LONG_PARTITIONS: usize = 2;
    let mut partitions = BTreeMap::<i32, Vec<Span>>::new();
    for span in spans {
        partitions.entry(span.partition).or_default().push(span);
    }
    let (long, short): (Vec<_>, Vec<_>) = partitions.into_values().partition(|spans| length(spans) >= LONG_PARTITION);
    long.chunks(MAX_LONG_PARTITIONS).map(<[_]>::concat).chain([short.concat()]).collect()
}

/// Whether most originals lie far before one that failed earlier. A sample of the first ones decides.
fn is_scattered<T>(batch: &[(DeadLetter, T)]) -> bool {
    const SAMPLE: usize = 100;
    let mut highest = BTreeMap::new();
    let mut behind = 0;
    for (dead_letter, _) in batch.iter().take(SAMPLE) {
        let source = dead_letter.source.record();
        let highest = highest.entry((source.partition, &source.topic)).or_insert(source.offset);
        behind += usize::from(source.offset < *highest - NEARBY_OFFSETS);
        *highest = source.offset.max(*highest);
    }
    behind > SAMPLE / 2
}

type ParsedBatch = Result<(Vec<Record>, Vec<Parsed>), ReadError>;

/// Reads and parses in a separate task, so that a scan can use a second core. It stays at most one batch ahead of its caller.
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
                    let records: Vec<_> = records.into_iter().map(|record| format.unwrap(record)).collect();
                    let parsed = records.iter().map(|record| format.parse(record)).collect();
                    (records, parsed)
                }));
            }
        });
        Self { batches, task }
    }

    /// Returns the records and what they parse to, in the same order. Don't call it again after `None`.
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
    use crate::kafka::Coordinates;
    use crate::ledger::dead_letter::{Cause, Source};

    fn candidates(origins: impl Iterator<Item = i64>) -> Vec<(DeadLetter, ())> {
        let dead_letter = |origin| DeadLetter {
            partition: 0,
            offset: 0,
            timestamp: 0,
            group: "billing".into(),
            source: Source::Known(Coordinates::new("orders", 0, origin)),
            original_timestamp: None,
            text_key: None,
            key_hash: None,
            cause: Cause::Rejected,
            message: "".into(),
            deliveries: None,
            has_payload: false,
            is_exact: true,
            has_exact_value: true,
        };
        origins.map(|origin| (dead_letter(origin), ())).collect()
    }

    #[test]
    fn sparse_originals_in_order_are_not_scattered() {
        assert!(!is_scattered(&candidates((0..1000).map(|index| index * 50_000))));
        assert!(is_scattered(&candidates((0..1000).map(|index| index * 618_033 % 1_000_000))));
    }
}
