//! `spec.sent`: what became of each dead letter that a replay selected, from the ledger. Pure.

use super::cursor::place;
use super::error::QueryError;
use super::page::{Page, fit};
use super::queue::Queue;
use crate::api::PartitionRanges;
use crate::api::dlq_query::{Recipient, SentAnswer, SentMessages, SentQuestion};
use crate::kafka::Span;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::ledger::{Move, ReplayHistory};

/// Dead letters of one page at most.
const LETTERS: u64 = 100_000;

/// The cursor is the place of the next dead letter.
pub fn answer(queue: &Queue<'_>, asked: &SentQuestion, to: Option<&Recipient>) -> Result<Page, QueryError> {
    let (start, replay) = queue.replay(&asked.replay)?;
    let (partition, offset) = asked.cursor.as_deref().map_or(Ok((0, 0)), place)?;
    let mut left = start.selected.clone().split_off(&partition);
    left.entry(partition).and_modify(|set| *set = set.within(offset, i64::MAX));
    let (count, uncertain) = (by_partition::count(&left), uncertain(replay));
    let mut unsent = left.clone();
    for done in [&replay.sent(), &replay.dismissed(), &uncertain] {
        by_partition::subtract(&mut unsent, done);
    }
    fit(to, count.min(LETTERS) as usize, |letters| {
        let (spans, cursor) = first(&left, letters as u64);
        let sent = spans.iter().flat_map(|span| replay.sent_moves().filter_map(|(of, ..)| within(of, span))).collect();
        let answer = SentAnswer { sent, unsent: ranges(&unsent, &spans), uncertain: ranges(&uncertain, &spans) };
        Page { answer, cursor, scanned: letters as i64, remaining: count as i64 - letters as i64 }
    })
}

/// An end is written only once it is known what became of the last step.
fn uncertain(replay: &ReplayHistory) -> PartitionSets {
    let mut uncertain = replay.uncertain_letters();
    if replay.end.is_none() {
        by_partition::add(&mut uncertain, &replay.open_letters());
    }
    uncertain
}

/// Spans around the first `count` letters, and the place of the next.
fn first(letters: &PartitionSets, mut count: u64) -> (Vec<Span>, Option<String>) {
    let mut spans = Vec::new();
    for (&partition, set) in letters {
        let next = set.nth(count);
        spans.extend(set.first().map(|from| Span { partition, from, until: next.unwrap_or(i64::MAX) }));
        if let Some(next) = next {
            return (spans, Some(format!("{partition}@{next}")));
        }
        count -= set.len();
    }
    (spans, None)
}

fn within(of: &Move, span: &Span) -> Option<SentMessages> {
    let letters = (of.letter_partition == span.partition).then(|| of.letters.within(span.from, span.until))?;
    let target = |letter| of.target_offsets.nth(of.letters.rank_of(letter)?);
    let targets = of.target_offsets.within(target(letters.first()?)?, target(letters.last()?)? + 1);
    Some(SentMessages {
        partition: span.partition,
        ranges: letters.to_ranges(),
        target_topic: of.target.topic.clone(),
        target_partition: of.target.partition,
        target_ranges: targets.to_ranges(),
    })
}

fn ranges(sets: &PartitionSets, spans: &[Span]) -> Vec<PartitionRanges> {
    let of = |&Span { partition, from, until }: &Span| {
        Some(PartitionRanges { partition, ranges: sets.get(&partition)?.within(from, until).to_ranges() })
    };
    spans.iter().filter_map(of).filter(|of| !of.ranges.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_where_the_next_begins() {
        let letters = by_partition::of([(0, 3), (0, 9), (2, 5)]);
        for (count, shown, next) in [(1, "3", Some("0@9")), (2, "3,9", Some("2@5")), (3, "3,9 5", None)] {
            let (spans, cursor) = first(&letters, count);
            let ranges: Vec<_> = ranges(&letters, &spans).into_iter().map(|of| of.ranges).collect();
            assert_eq!((ranges.join(" ").as_str(), cursor.as_deref()), (shown, next));
        }
    }
}
