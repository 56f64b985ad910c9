//! The part of a dead-letter topic that remains to be scanned. Its text form, such as
//! `0@4688,1@220`, gives the boundary in each partition that has offsets left. Pure.

use super::error::QueryError;
use crate::api::dlq_query::Order;
use crate::kafka::Span;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub struct Cursor {
    pub order: Order,
    pub spans: Vec<Span>,
    /// For each span, the ranges to jump over, in ascending order. It is empty if there are none.
    gaps: Arc<[Vec<Range<i64>>]>,
}

impl Cursor {
    /// `full_range` has one span per partition. `text` is the cursor of the previous page, if any.
    pub fn new(
        order: Order,
        full_range: Vec<Span>,
        text: Option<&str>,
    ) -> Result<Self, QueryError> {
        let Some(text) = text else {
            return Ok(Self {
                order,
                spans: full_range,
                gaps: Arc::default(),
            });
        };
        let boundaries: BTreeMap<i32, i64> = text
            .split(',')
            .map(parse_position)
            .collect::<Result<_, _>>()?;
        let remainder = |span: Span| {
            let boundary = *boundaries
                .get(&span.partition)?
                .clamp(&span.from, &span.until);
            Some(match order {
                Order::Newest => Span {
                    until: boundary,
                    ..span
                },
                Order::Oldest => Span {
                    from: boundary,
                    ..span
                },
            })
        };
        let spans: Vec<_> = full_range.into_iter().filter_map(remainder).collect();
        if spans.len() == boundaries.len() {
            Ok(Self {
                order,
                spans,
                gaps: Arc::default(),
            })
        } else {
            Err(QueryError::InvalidCursor)
        }
    }

    /// From now on, leaves out these ranges of each span.
    pub fn skip(&mut self, gaps: Vec<Vec<Range<i64>>>) {
        self.gaps = gaps.into();
        (0..self.spans.len()).for_each(|index| self.jump(index));
    }

    /// Moves past the gap that the span's next offset is in, if any.
    fn jump(&mut self, index: usize) {
        let (span, Some(gaps)) = (&mut self.spans[index], self.gaps.get(index)) else {
            return;
        };
        let next = if self.order == Order::Newest {
            span.until - 1
        } else {
            span.from
        };
        let Some(gap) = gaps
            .get(gaps.partition_point(|gap| gap.end <= next))
            .filter(|gap| gap.start <= next)
        else {
            return;
        };
        match self.order {
            Order::Newest => span.until = gap.start.max(span.from),
            Order::Oldest => span.from = gap.end.min(span.until),
        }
    }

    /// Returns `None` once nothing remains.
    pub fn text(&self) -> Option<String> {
        let boundary = |span: &Span| {
            if self.order == Order::Newest {
                span.until
            } else {
                span.from
            }
        };
        let unfinished = self.spans.iter().filter(|span| span.from < span.until);
        let positions: Vec<_> = unfinished
            .map(|span| format!("{}@{}", span.partition, boundary(span)))
            .collect();
        (!positions.is_empty()).then(|| positions.join(","))
    }

    /// The end offset of each partition that has offsets left, in the text form of a cursor.
    pub fn ends(&self) -> String {
        Self {
            order: Order::Newest,
            ..self.clone()
        }
        .text()
        .unwrap_or_default()
    }

    /// Leaves out the offsets that were appended since `ends`.
    pub fn end_at(&mut self, ends: &str) -> Result<(), QueryError> {
        let ends: BTreeMap<i32, i64> = ends
            .split(',')
            .map(parse_position)
            .collect::<Result<_, _>>()?;
        for span in &mut self.spans {
            span.until = *ends
                .get(&span.partition)
                .ok_or(QueryError::InvalidCursor)?
                .clamp(&span.from, &span.until);
        }
        Ok(())
    }

    pub fn remaining(&self) -> i64 {
        let mut remaining = self.spans.iter().map(|span| span.until - span.from).sum();
        for (span, gaps) in self.spans.iter().zip(self.gaps.iter()) {
            remaining -= gaps
                .iter()
                .map(|gap| (gap.end.min(span.until) - gap.start.max(span.from)).max(0))
                .sum::<i64>();
        }
        remaining
    }

    pub fn is_finished(&self) -> bool {
        self.spans.iter().all(|span| span.from >= span.until)
    }

    pub fn has_more(&self, index: usize) -> bool {
        self.spans[index].from < self.spans[index].until
    }

    /// Takes the next offset from the span at `index`.
    pub fn advance(&mut self, index: usize) -> Option<i64> {
        let span = &mut self.spans[index];
        let mut remaining = span.from..span.until;
        let next = if self.order == Order::Newest {
            remaining.next_back()
        } else {
            remaining.next()
        };
        span.from = remaining.start;
        span.until = remaining.end;
        self.jump(index);
        next
    }
}

/// Parses `partition@offset`.
pub fn parse_position(text: &str) -> Result<(i32, i64), QueryError> {
    let (partition, offset) = text
        .trim()
        .split_once('@')
        .ok_or(QueryError::InvalidCursor)?;
    match (partition.parse(), offset.parse()) {
        (Ok(partition @ 0..), Ok(offset @ 0..)) => Ok((partition, offset)),
        _ => Err(QueryError::InvalidCursor),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn all_spans() -> Vec<Span> {
        [(0, 5, 9), (1, 0, 3), (2, 7, 7)]
            .map(|(partition, from, until)| Span {
                partition,
                from,
                until,
            })
            .into()
    }

    #[test]
    fn ends_exclude_later_offsets() {
        let first = Cursor::new(Order::Oldest, all_spans(), None).unwrap();
        let grown = all_spans()
            .into_iter()
            .map(|span| Span {
                until: span.until + 10,
                ..span
            })
            .collect();
        let mut next = Cursor::new(Order::Oldest, grown, first.text().as_deref()).unwrap();
        next.end_at(&first.ends()).unwrap();
        assert_eq!(next.remaining(), first.remaining());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn cursor_survives_a_round_trip(newest: bool, indexes in prop::collection::vec(0..3usize, 0..7)) {
            let order = if newest { Order::Newest } else { Order::Oldest };
            let mut cursor = Cursor::new(order, all_spans(), None).unwrap();
            for index in indexes {
                cursor.advance(index);
            }
            let restored = Cursor::new(order, all_spans(), cursor.text().as_deref()).unwrap();
            cursor.spans.retain(|span| span.from < span.until);
            prop_assert_eq!(restored, cursor);
        }

        #[test]
        fn cursor_stays_within_the_topic(text in "([0-3x]@-?[0-9]{0,20},? ?){1,3}") {
            if let Ok(cursor) = Cursor::new(Order::Newest, all_spans(), Some(&text)) {
                prop_assert!((0..=7).contains(&cursor.remaining()));
            }
        }
    }
}
