//! Groups dead letters so that fetching their originals reads little else. Pure.

use super::Candidate;
use crate::kafka::Span;
use std::collections::BTreeMap;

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
        let source = &dead_letter.source;
        let highest = highest.entry((source.partition, &source.topic)).or_insert(source.offset);
        behind += usize::from(source.offset < *highest - NEARBY_OFFSETS);
        *highest = source.offset.max(*highest);
    }
    behind > SAMPLE / 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::ledger::dead_letter::{Cause, DeadLetter};

    fn candidates(origins: impl Iterator<Item = i64>) -> Vec<Candidate> {
        let dead_letter = |origin| DeadLetter {
            partition: 0,
            offset: 0,
            timestamp: 0,
            group: "billing".into(),
            source: Coordinates::new("orders", 0, origin),
            original_timestamp: None,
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
