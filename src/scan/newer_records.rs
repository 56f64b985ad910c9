//! Finds selected messages whose key has a newer record, because replaying an old state after a newer one may undo it.
//!
//! Only compacted topics are checked. Elsewhere a key usually names a customer or a device and always has newer records.

use crate::kafka::reader::{Order, Reader};
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::scan::resolve::KeyDigest;
use crate::scan::result::ScanResult;
use crate::scan::scope::ScanError;
use crate::scan::topics::TopicInfo;
use std::collections::{BTreeMap, BTreeSet};

/// Limits the records that are read, so that a preview finishes in seconds.
const MAX_RECORDS: i64 = 200_000;

/// Counts the selected keys that have a newer, unselected record in their source partition. Returns `None` if there were
/// too many records or keys to check. Only messages that go back to their source topic count; `targets` lists all target topics.
pub async fn count(
    settings: &Settings,
    topics: &BTreeMap<String, TopicInfo>,
    scan: &ScanResult,
    targets: &BTreeSet<String>,
) -> Result<Option<u64>, ScanError> {
    if scan.keys.overflowed {
        return Ok(None);
    }
    let (spans, is_complete) = within_budget(spans(topics, scan, targets));
    let mut newer: BTreeSet<(TopicPartition, KeyDigest)> = BTreeSet::new();
    for (topic, spans) in spans {
        let mut reader = Reader::open(settings, &topic, spans, Isolation::ReadUncommitted, Order::ByPartition);
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let partition = TopicPartition::new(&topic, record.partition);
                let Some(key) = KeyDigest::from_record(&record) else { continue };
                let older = scan.keys.in_partition(&partition).and_then(|keys| keys.get(&key));
                if older.is_some_and(|offset| *offset < record.offset) {
                    newer.insert((partition, key));
                }
            }
        }
    }
    if newer.is_empty() && !is_complete {
        return Ok(None);
    }
    Ok(Some(newer.len() as u64))
}

/// Keeps the shortest spans that fit `MAX_RECORDS`, and returns whether that is all of them. Shortest first, so that one
/// old message cannot hide the newer records of the others.
fn within_budget(spans: BTreeMap<String, Vec<Span>>) -> (BTreeMap<String, Vec<Span>>, bool) {
    let length = |span: &Span| span.until - span.from;
    let mut by_length: Vec<_> =
        spans.into_iter().flat_map(|(topic, spans)| spans.into_iter().map(move |span| (topic.clone(), span))).collect();
    by_length.sort_by_key(|(_, span)| length(span));
    let mut kept = BTreeMap::<_, Vec<_>>::new();
    let mut records = 0;
    for (topic, span) in by_length {
        records += length(&span);
        if records > MAX_RECORDS {
            return (kept, false);
        }
        kept.entry(topic).or_default().push(span);
    }
    (kept, true)
}

/// The spans to search: in each partition, from the oldest tracked offset to the log end. Unreadable topics are skipped;
/// their keys can still be known from embedded payloads.
pub fn spans(
    topics: &BTreeMap<String, TopicInfo>,
    scan: &ScanResult,
    targets: &BTreeSet<String>,
) -> BTreeMap<String, Vec<Span>> {
    let mut spans: BTreeMap<String, Vec<Span>> = BTreeMap::new();
    for partition in scan.keys.partitions().filter(|partition| targets.contains(&partition.topic)) {
        let info = topics.get(&partition.topic).filter(|info| info.is_readable() && info.is_compacted());
        let range = info.and_then(|info| info.log_ranges.get(&partition.partition));
        let oldest = scan.keys.in_partition(partition).and_then(|keys| keys.values().min());
        if let (Some(range), Some(oldest)) = (range, oldest) {
            let from = (oldest + 1).max(range.start);
            if from < range.end {
                let span = Span { partition: partition.partition, from, until: range.end };
                spans.entry(partition.topic.clone()).or_default().push(span);
            }
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_only_the_oversized_partition() {
        let span = |partition, until| Span { partition, from: 0, until };
        let spans = BTreeMap::from([
            ("a".to_owned(), vec![span(0, MAX_RECORDS), span(1, 5)]),
            ("b".to_owned(), vec![span(0, 7)]),
        ]);
        let (kept, is_complete) = within_budget(spans);
        assert_eq!(
            (kept["a"].as_slice(), kept["b"].as_slice(), is_complete),
            (&[span(1, 5)][..], &[span(0, 7)][..], false)
        );
        assert!(within_budget(kept).1);
    }
}
