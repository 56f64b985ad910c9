//! Tracks which offsets of a partition are wanted and how far the read has advanced. It performs no
//! I/O.

use crate::Span;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// Sorted, non-adjacent, half-open offset ranges of one partition.
#[derive(Clone, Debug)]
pub(super) struct OffsetRanges(Arc<[Range<i64>]>);

impl OffsetRanges {
    fn new(mut spans: Vec<Range<i64>>) -> Self {
        spans.sort_unstable_by_key(|span| (span.start, span.end));
        let mut merged: Vec<Range<i64>> = Vec::new();
        for span in spans {
            match merged.last_mut() {
                Some(last) if span.start <= last.end => last.end = last.end.max(span.end),
                _ => merged.push(span),
            }
        }
        Self(merged.into())
    }

    /// The first range that ends after `offset`.
    fn after(&self, offset: i64) -> Option<&Range<i64>> {
        first_ending_after(&self.0, offset)
    }

    pub(super) fn count(&self) -> i64 {
        self.0.len() as i64
    }

    pub(super) fn offsets(&self) -> usize {
        self.0.iter().map(|range| range.clone().count()).sum()
    }

    /// The offset after the last wanted one.
    pub(super) fn end(&self) -> i64 {
        self.0.last().map_or(0, |range| range.end)
    }

    /// Returns a test of whether an offset in `first..=last` is wanted, which searches only the
    /// ranges in between.
    pub(super) fn filter(&self, first: i64, last: i64) -> impl Fn(i64) -> bool {
        let ranges = &self.0[self.0.partition_point(|range| range.end <= first)..];
        let ranges = &ranges[..ranges.partition_point(|range| range.start <= last)];
        move |offset| {
            offset >= first
                && first_ending_after(ranges, offset).is_some_and(|range| range.start <= offset)
        }
    }

    /// Whether any offset in `first..=last` is wanted.
    pub(super) fn has_any(&self, first: i64, last: i64) -> bool {
        self.after(first).is_some_and(|range| range.start <= last)
    }
}

fn first_ending_after(ranges: &[Range<i64>], offset: i64) -> Option<&Range<i64>> {
    ranges.get(ranges.partition_point(|range| range.end <= offset))
}

#[derive(Debug)]
pub(super) struct Cursor {
    wanted: OffsetRanges,
    position: i64,
}

impl Cursor {
    /// Returns a cursor for each partition with something to read, merging adjacent and overlapping
    /// spans.
    pub(super) fn by_partition(spans: impl IntoIterator<Item = Span>) -> BTreeMap<i32, Self> {
        let mut by_partition: BTreeMap<i32, Vec<Range<i64>>> = BTreeMap::new();
        for Span {
            partition,
            from,
            until,
        } in spans.into_iter().filter(|span| span.from < span.until)
        {
            by_partition
                .entry(partition)
                .or_default()
                .push(from.max(0)..until);
        }
        by_partition
            .into_iter()
            .map(|(partition, spans)| (partition, Self::new(OffsetRanges::new(spans))))
            .collect()
    }

    fn new(wanted: OffsetRanges) -> Self {
        let mut cursor = Self {
            wanted,
            position: 0,
        };
        cursor.advance_to(0);
        cursor
    }

    pub(super) fn wanted(&self) -> &OffsetRanges {
        &self.wanted
    }

    /// The next offset to fetch.
    pub(super) fn position(&self) -> i64 {
        self.position
    }

    pub(super) fn is_done(&self) -> bool {
        self.wanted.after(self.position).is_none()
    }

    /// Marks all offsets below `offset` as done and moves to the next wanted one.
    pub(super) fn advance_to(&mut self, offset: i64) {
        let reached = offset.max(self.position);
        self.position = self
            .wanted
            .after(reached)
            .map_or(reached, |range| range.start.max(reached));
    }

    /// Returns how many offsets to fetch in one request: at most `max_offsets`, and not across more
    /// than `max_gap` unwanted ones.
    pub(super) fn fetch_length(&self, max_gap: i64, max_offsets: i64) -> i64 {
        let next = self
            .wanted
            .0
            .partition_point(|range| range.end <= self.position);
        let mut until = self.position;
        for range in &self.wanted.0[next..] {
            if range.start - until > max_gap || until - self.position >= max_offsets {
                break;
            }
            until = range.end;
        }
        (until - self.position).min(max_offsets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    fn cursor(spans: &[(i64, i64)]) -> Cursor {
        let spans = spans.iter().map(|&(from, until)| Span {
            partition: 0,
            from,
            until,
        });
        Cursor::by_partition(spans).remove(&0).unwrap()
    }

    #[test]
    fn empty_spans_have_no_cursor() {
        assert!(
            Cursor::by_partition([Span {
                partition: 3,
                from: 5,
                until: 5
            }])
            .is_empty()
        );
    }

    #[test]
    fn skips_unwanted_offsets() {
        let mut cursor = cursor(&[(2, 5), (10, 12)]);
        assert_eq!(cursor.position(), 2);
        cursor.advance_to(4);
        assert_eq!(cursor.position(), 4);
        cursor.advance_to(5);
        assert_eq!((cursor.position(), cursor.is_done()), (10, false));
        cursor.advance_to(19);
        assert!(cursor.is_done());
    }

    #[test]
    fn nearby_ranges_are_fetched_together() {
        let cursor = cursor(&[(0, 2), (5, 6), (100, 2000)]);
        assert_eq!(
            [
                cursor.fetch_length(0, 50),
                cursor.fetch_length(3, 50),
                cursor.fetch_length(99, 50),
                cursor.fetch_length(99, 9999)
            ],
            [2, 6, 50, 2000]
        );
    }

    proptest! {
        /// The log has gaps, and record batches may start before the requested offset.
        #[test]
        fn reads_each_wanted_record_once(
            spans in vec((0..60i64, 0..20i64), 1..8),
            log in btree_set(0..90i64, 0..70),
            batch in 1..10i64,
        ) {
            let spans: Vec<_> = spans.into_iter().map(|(from, length)| (from, from + length)).collect();
            let expected: Vec<i64> =
                log.iter().copied().filter(|at| spans.iter().any(|&(from, until)| from <= *at && *at < until)).collect();
            let mut read = Vec::new();
            let all = spans.iter().map(|&(from, until)| Span { partition: 0, from, until });
            if let Some(mut cursor) = Cursor::by_partition(all).remove(&0) {
                while !cursor.is_done() && let Some(&next) = log.range(cursor.position()..).next() {
                    let (from, base) = (cursor.position(), next - next % batch);
                    let fetched = log.range(base..base + batch).copied();
                    let is_wanted = |offset: &i64| cursor.wanted().filter(from.max(base), base + batch - 1)(*offset);
                    read.extend(fetched.filter(is_wanted));
                    cursor.advance_to(base + batch);
                }
            }
            prop_assert_eq!(read, expected);
        }
    }
}
