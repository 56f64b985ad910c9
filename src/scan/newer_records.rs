//! Whether newer records have the keys of selected messages: replaying an older state after a newer one may undo it.
//! Only in compacted topics: elsewhere a key is mostly a customer or a device, and always has newer records.

use crate::kafka::reader::{Order, Reader};
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::scan::resolve::Key;
use crate::scan::result::Survey;
use crate::scan::scope::ObserveError;
use crate::scan::topics::TopicFacts;
use std::collections::{BTreeMap, BTreeSet};

/// More records than this are not looked through: a preview is to be had in seconds.
const MOST: i64 = 200_000;

/// How many selected keys have a newer record in their source partition that is not itself selected; none where that is
/// too much to look for. Only of messages that go back to where they came from: `targets` are the topics that all go to.
pub async fn count(
    settings: &Settings,
    topics: &BTreeMap<String, TopicFacts>,
    survey: &Survey,
    targets: &BTreeSet<String>,
) -> Result<Option<u64>, ObserveError> {
    if survey.keys.overflowed {
        return Ok(None);
    }
    let (spans, are_all) = shortest(spans(topics, survey, targets));
    let mut newer: BTreeSet<(TopicPartition, Key)> = BTreeSet::new();
    for (topic, spans) in spans {
        let mut reader = Reader::open(settings, &topic, spans, Isolation::ReadUncommitted, Order::ByPartition);
        while let Some(batch) = reader.next_batch().await {
            for record in batch? {
                let partition = TopicPartition::new(&topic, record.partition);
                let Some(key) = Key::of(&record) else { continue };
                let older = survey.keys.of(&partition).and_then(|keys| keys.get(&key));
                if older.is_some_and(|offset| *offset < record.offset) {
                    newer.insert((partition, key));
                }
            }
        }
    }
    Ok(Some(newer.len() as u64).filter(|count| are_all || *count > 0))
}

/// As many of them as can be looked through, and whether these are all: one old message is not to hide the newer records of others.
fn shortest(spans: BTreeMap<String, Vec<Span>>) -> (BTreeMap<String, Vec<Span>>, bool) {
    let length = |span: &Span| span.until - span.from;
    let mut all: Vec<_> =
        spans.into_iter().flat_map(|(topic, spans)| spans.into_iter().map(move |span| (topic.clone(), span))).collect();
    all.sort_by_key(|(_, span)| length(span));
    let (mut few, mut records, count) = (BTreeMap::<_, Vec<_>>::new(), 0, all.len());
    let fits = |(_, span): &(String, Span)| {
        records += length(span);
        records <= MOST
    };
    all.into_iter().take_while(fits).for_each(|(topic, span)| few.entry(topic).or_default().push(span));
    let are_all = few.values().map(Vec::len).sum::<usize>() == count;
    (few, are_all)
}

/// From the oldest of the keys' newest offsets to the end. The keys of copies are known also where the topic may not be read.
pub fn spans(
    topics: &BTreeMap<String, TopicFacts>,
    survey: &Survey,
    targets: &BTreeSet<String>,
) -> BTreeMap<String, Vec<Span>> {
    let mut spans: BTreeMap<String, Vec<Span>> = BTreeMap::new();
    for partition in survey.keys.partitions().filter(|partition| targets.contains(&partition.topic)) {
        let facts = topics.get(&partition.topic).filter(|facts| facts.is_readable() && facts.is_compacted());
        let extent = facts.and_then(|facts| facts.extents.get(&partition.partition));
        let oldest = survey.keys.of(partition).and_then(|keys| keys.values().min());
        if let (Some(extent), Some(oldest)) = (extent, oldest) {
            let from = (oldest + 1).max(extent.start);
            if from < extent.end {
                let span = Span { partition: partition.partition, from, until: extent.end };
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
    fn a_partition_that_is_too_long_is_left_out_and_the_others_are_not() {
        let span = |partition, until| Span { partition, from: 0, until };
        let spans =
            BTreeMap::from([("a".to_owned(), vec![span(0, MOST), span(1, 5)]), ("b".to_owned(), vec![span(0, 7)])]);
        let (few, are_all) = shortest(spans);
        assert_eq!((few["a"].as_slice(), few["b"].as_slice(), are_all), (&[span(1, 5)][..], &[span(0, 7)][..], false));
        assert!(shortest(few).1);
    }
}
