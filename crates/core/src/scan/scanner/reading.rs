//! Reads dead letters, and groups them so that fetching their originals reads little else.

use super::Candidate;
use crate::kafka::Span;
use crate::kafka::reader::{ReadError, Reader};
use crate::kafka::record::Record;
use crate::ledger::dead_letter::DeadLetter;
use crate::queue::format::{Format, ParseDeadLetterError};
use crate::task::{self, Task};
use std::collections::BTreeMap;
use tokio::sync::mpsc;

const MAX_SCATTERED: usize = 32_000;
const MAX_KEPT_RESPONSES: usize = 8;
/// Consumers work concurrently, so failures are always somewhat out of order. Fetches read through such short distances.
const NEARBY_OFFSETS: i64 = 10_000;

/// Splits the spans so that only a few long ones are read at once. A reader of many partitions yields a few hundred dead letters
/// of each at a time, and most of every fetch of their originals would be thrown away.
pub fn read_groups(spans: Vec<Span>) -> Vec<Vec<Span>> {
    const LONG_SPAN: i64 = 5000;
    const MAX_LONG_SPANS: usize = 2;
    let (long, short): (Vec<_>, Vec<_>) = spans.into_iter().partition(|span| span.until - span.from >= LONG_SPAN);
    long.chunks(MAX_LONG_SPANS).map(<[Span]>::to_vec).chain([short]).collect()
}

/// Collects larger batches of messages that failed in random order, because each such batch reads most of its source topic.
#[derive(Default)]
pub struct Batcher {
    held: Vec<Candidate>,
    kept_responses: usize,
}

impl Batcher {
    /// Returns the next batch, or `None` to collect more.
    pub fn push(&mut self, mut candidates: Vec<Candidate>) -> Option<Vec<Candidate>> {
        if self.held.is_empty() && !is_scattered(&candidates) {
            return Some(candidates);
        }
        // An embedded payload keeps the whole fetch response that it came in alive.
        self.kept_responses += usize::from(candidates.iter().any(|(_, content)| content.embedded.is_some()));
        self.held.append(&mut candidates);
        let is_full = self.held.len() >= MAX_SCATTERED || self.kept_responses >= MAX_KEPT_RESPONSES;
        is_full.then(|| std::mem::take(self).held)
    }

    pub fn finish(self) -> Vec<Candidate> {
        self.held
    }
}

/// Whether most originals lie far before one that failed earlier. A sample of the first ones decides.
fn is_scattered(candidates: &[Candidate]) -> bool {
    const SAMPLE: usize = 100;
    let mut highest = BTreeMap::new();
    let mut behind = 0;
    for (dead_letter, _) in candidates.iter().take(SAMPLE) {
        let source = dead_letter.source.record();
        let highest = highest.entry((source.partition, &source.topic)).or_insert(source.offset);
        behind += usize::from(source.offset < *highest - NEARBY_OFFSETS);
        *highest = source.offset.max(*highest);
    }
    behind > SAMPLE / 2
}

pub type Parsed = Result<DeadLetter, ParseDeadLetterError>;
type ParsedBatch = Result<(Vec<Record>, Vec<Parsed>), ReadError>;

/// Reads and parses in a separate task, so that a scan can use a second core. It stays at most one batch ahead of its caller.
pub struct ParsedReader {
    batches: mpsc::Receiver<ParsedBatch>,
    task: Task<()>,
}

impl ParsedReader {
    pub fn start(mut reader: Reader, format: Format) -> Self {
        let (sender, batches) = mpsc::channel(1);
        let task = task::spawn(async move {
            while let Ok(slot) = sender.reserve().await
                && let Some(records) = reader.next_batch().await
            {
                slot.send(records.map(|records| {
                    let parsed = records.iter().map(|record| format.parse(record)).collect();
                    (records, parsed)
                }));
            }
        });
        Self { batches, task }
    }

    /// Returns the records and what they parse to, in the same order. Don't call it again after `None`.
    pub async fn next_batch(&mut self) -> Option<ParsedBatch> {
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

    fn candidates(origins: impl Iterator<Item = i64>) -> Vec<Candidate> {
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
        };
        origins.map(|origin| (dead_letter(origin), Default::default())).collect()
    }

    #[test]
    fn only_scattered_originals_are_collected() {
        let mut batcher = Batcher::default();
        let sparse = candidates((0..1000).map(|index| index * 50_000));
        assert_eq!(batcher.push(sparse).map(|batch| batch.len()), Some(1000));

        let scattered = || candidates((0..20_000).map(|index| index * 618_033 % 1_000_000));
        assert!(batcher.push(scattered()).is_none());
        assert_eq!(batcher.push(scattered()).map(|batch| batch.len()), Some(40_000));
        assert!(batcher.push(scattered()).is_none());
        assert_eq!(batcher.finish().len(), 20_000);
    }
}
