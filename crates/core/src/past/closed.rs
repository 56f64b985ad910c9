//! The dead letters that a scan need not read, because the last count found them sent, dismissed or
//! another group's. Pure.
//!
//! This is only an optimization: a scan would drop each of them as soon as it had parsed it.

use crate::kafka::Span;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::time::Millis;
use std::ops::Range;

/// The most gaps that a scan skips in one partition. To stay below it, the scan reads short runs of
/// closed dead letters too.
const MAX_GAPS: i64 = 4096;

#[derive(Clone, Debug, Default)]
pub struct ClosedDeadLetters {
    pub sent: PartitionSets,
    pub dismissed: PartitionSets,
    pub of_other_groups: PartitionSets,
    /// The dead letters of all three sets, and the offsets between them that hold no record.
    pub skippable: PartitionSets,
    /// The dead letter that was closed last in each counted range.
    pub latest: Vec<Closing>,
}

/// When a dead letter was sent or dismissed. Closings sort by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Closing {
    pub at: Millis,
    pub partition: i32,
    pub offset: i64,
}

impl ClosedDeadLetters {
    /// Returns the ranges of the span that need not be read, in ascending order.
    pub fn gaps(&self, span: Span) -> Vec<Range<i64>> {
        let Some(skippable) = self.skippable.get(&span.partition) else {
            return Vec::new();
        };
        let skippable = skippable.within(span.from, span.until);
        let gaps = skippable
            .ranges()
            .map(|range| *range.start()..range.end() + 1);
        gaps.filter(|gap| gap.end - gap.start > (span.until - span.from) / MAX_GAPS)
            .collect()
    }

    /// Returns the offsets of the spans that need not be read.
    pub fn skipped(&self, spans: &[Span]) -> PartitionSets {
        let mut skipped = PartitionSets::new();
        for span in spans {
            for gap in self.gaps(*span) {
                skipped
                    .partition_mut(span.partition)
                    .insert_range(gap.start..=gap.end - 1);
            }
        }
        skipped
    }
}

pub fn offsets_of(spans: &[Span]) -> PartitionSets {
    let mut offsets = PartitionSets::new();
    for span in spans.iter().filter(|span| span.from < span.until) {
        offsets
            .partition_mut(span.partition)
            .insert_range(span.from..=span.until - 1);
    }
    offsets
}

/// Returns one span for each run of consecutive offsets.
pub fn runs(partition: i32, offsets: &OffsetSet) -> impl Iterator<Item = Span> {
    offsets.ranges().map(move |range| Span {
        partition,
        from: *range.start(),
        until: range.end() + 1,
    })
}

/// Returns what is left of the spans.
pub fn without(spans: &[Span], skipped: &PartitionSets) -> Vec<Span> {
    let mut left = offsets_of(spans);
    left.subtract(skipped);
    left.iter()
        .flat_map(|(partition, offsets)| runs(*partition, offsets))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_gaps_are_read_instead() {
        let skippable = PartitionSets::from_pairs((0..=MAX_GAPS).map(|index| (0, 2 * index)));
        let closed = ClosedDeadLetters {
            skippable,
            ..ClosedDeadLetters::default()
        };
        assert_eq!(
            closed.gaps(Span {
                partition: 0,
                from: 0,
                until: 4
            }),
            [0..1, 2..3]
        );
        assert_eq!(
            closed.gaps(Span {
                partition: 0,
                from: 0,
                until: 2 * MAX_GAPS + 1
            }),
            []
        );
    }
}
