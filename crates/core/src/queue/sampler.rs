//! Chooses and reads the dead letters that stand for a whole topic.
//!
//! The newest show what the application writes today, and are the likeliest to still have their
//! originals. The spec applies to the oldest too.

use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Span};
use bytes::BytesMut;
use std::cmp::Reverse;

/// The partitions with the most records are sampled.
const MAX_PARTITIONS: usize = 6;
/// How many offsets to take from each end of a topic, unless each costs further reads.
pub const PER_END: i64 = 24;

/// The sampled partitions share each of the two numbers, but get at least one offset.
pub fn choose(spans: &[Span], oldest: i64, newest: i64) -> PartitionSets {
    let mut spans: Vec<_> = spans.iter().filter(|span| span.from < span.until).collect();
    spans.sort_by_key(|span| Reverse(span.until - span.from));
    spans.truncate(MAX_PARTITIONS);
    let share = |total: i64| total.min((total / spans.len() as i64).max(1));

    let mut chosen = PartitionSets::new();
    for span in &spans {
        let first = (span.from..span.until).take(share(oldest) as usize);
        for offset in first.chain(span.from.max(span.until - share(newest))..span.until) {
            chosen.insert(span.partition, offset);
        }
    }
    chosen
}

/// Returns what `extract` makes of each record, oldest first within each partition.
pub async fn read<T: Send>(
    fetcher: Fetcher,
    topic: &str,
    chosen: &PartitionSets,
    extract: impl Fn(Record, &mut BytesMut) -> T + Sync,
) -> Result<Vec<T>, ReadError> {
    let mut wanted = Vec::new();
    for (&partition, offsets) in chosen {
        let at = |offset| Coordinates::new(topic, partition, offset);
        wanted.extend(offsets.iter().map(at));
    }
    let mut fetched = fetcher.fetch_as(&wanted, extract).await?;
    Ok(wanted.iter().filter_map(|at| fetched.take(at)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_share_the_ends() {
        let spans = [(0, 5, 100), (1, 0, 1), (2, 7, 7)].map(|(partition, from, until)| Span {
            partition,
            from,
            until,
        });
        let newest = [(0, 98), (0, 99), (1, 0)];
        assert_eq!(choose(&spans, 0, 4), PartitionSets::from_pairs(newest));
        let both = newest.into_iter().chain([(0, 5)]);
        assert_eq!(choose(&spans, 1, 4), PartitionSets::from_pairs(both));
        assert!(choose(&spans[2..], 1, 4).is_empty());
    }
}
