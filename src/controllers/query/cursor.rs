//! What is left to look at of a dead-letter topic. As text, `0@4688,1@220`: the border in each partition that has more. Pure.

use super::error::QueryError;
use crate::api::dlq_query::Order;
use crate::kafka::Span;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq)]
pub struct Cursor {
    pub order: Order,
    pub spans: Vec<Span>,
}

impl Cursor {
    /// `there`: what is to be looked at in all, a span for each partition.
    pub fn new(order: Order, there: Vec<Span>, text: Option<&str>) -> Result<Self, QueryError> {
        let Some(text) = text else { return Ok(Self { order, spans: there }) };
        let borders: BTreeMap<i32, i64> = text.split(',').map(place).collect::<Result<_, _>>()?;
        let rest = |span: Span| {
            let border = *borders.get(&span.partition)?.clamp(&span.from, &span.until);
            Some(match order {
                Order::Newest => Span { until: border, ..span },
                Order::Oldest => Span { from: border, ..span },
            })
        };
        let spans: Vec<_> = there.into_iter().filter_map(rest).collect();
        if spans.len() == borders.len() { Ok(Self { order, spans }) } else { Err(QueryError::ParseCursor) }
    }

    /// None at the end.
    pub fn text(&self) -> Option<String> {
        let border = |span: &Span| if self.order == Order::Newest { span.until } else { span.from };
        let open = self.spans.iter().filter(|span| span.from < span.until);
        let places: Vec<_> = open.map(|span| format!("{}@{}", span.partition, border(span))).collect();
        (!places.is_empty()).then(|| places.join(","))
    }

    pub fn remaining(&self) -> i64 {
        self.spans.iter().map(|span| span.until - span.from).sum()
    }

    pub fn has_more(&self, lane: usize) -> bool {
        self.spans[lane].from < self.spans[lane].until
    }

    /// Takes the next offset of the span with that index.
    pub fn advance(&mut self, lane: usize) -> Option<i64> {
        let span = &mut self.spans[lane];
        let mut left = span.from..span.until;
        let next = if self.order == Order::Newest { left.next_back() } else { left.next() };
        (span.from, span.until) = (left.start, left.end);
        next
    }
}

/// Reads `partition@offset`.
pub fn place(text: &str) -> Result<(i32, i64), QueryError> {
    let read = |(partition, offset): (&str, &str)| Some((partition.parse().ok()?, offset.parse().ok()?));
    let place = text.trim().split_once('@').and_then(read);
    place.filter(|(partition, offset)| *partition >= 0 && *offset >= 0).ok_or(QueryError::ParseCursor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    fn there() -> Vec<Span> {
        [(0, 5, 9), (1, 0, 3), (2, 7, 7)].map(|(partition, from, until)| Span { partition, from, until }).into()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_cursor_goes_on_where_it_stood(newest: bool, lanes in prop::collection::vec(0..3usize, 0..7)) {
            let order = if newest { Order::Newest } else { Order::Oldest };
            let mut cursor = Cursor::new(order, there(), None).unwrap();
            for lane in lanes {
                cursor.advance(lane);
            }
            let again = Cursor::new(order, there(), cursor.text().as_deref()).unwrap();
            cursor.spans.retain(|span| span.from < span.until);
            prop_assert_eq!(again, cursor);
        }

        #[test]
        fn no_text_leads_out_of_the_topic(text in "([0-3x]@-?[0-9]{0,20},? ?){1,3}") {
            if let Ok(cursor) = Cursor::new(Order::Newest, there(), Some(&text)) {
                prop_assert!((0..=7).contains(&cursor.remaining()));
            }
        }
    }
}
