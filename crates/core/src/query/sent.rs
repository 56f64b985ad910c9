//! Answers `spec.sent` from the ledger: what happened to each dead letter that a replay selected.

use super::cursor::parse_position;
use super::error::QueryError;
use super::page::{Contents, Page, fit};
use super::snapshot::Snapshot;
use crate::api::PartitionRanges;
use crate::api::dlq_query::{Recipient, SentAnswer, SentMessages, SentQuestion};
use crate::kafka::Span;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Move, ReplayHistory};

/// Limits the dead letters per page.
const MAX_PAGE_SIZE: u64 = 100_000;

/// The cursor is the `partition@offset` of the next dead letter.
pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &SentQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let replay = snapshot.replay(&request.replay).await?;
    let (partition, offset) = request
        .cursor
        .as_deref()
        .map_or(Ok((0, 0)), parse_position)?;
    let mut pending = PartitionSets::new();
    for (&next, set) in replay.start().selected.range(partition..) {
        *pending.partition_mut(next) = if next == partition {
            set.within(offset, i64::MAX)
        } else {
            set.clone()
        };
    }
    let count = pending.count();
    let uncertain = uncertain(&replay);
    let mut unsent = pending.clone();
    for handled in [
        &replay.sent(),
        &replay.dismissed(),
        &replay.reopened(),
        &uncertain,
    ] {
        unsent.subtract(handled);
    }
    fit(recipient, count.min(MAX_PAGE_SIZE) as usize, |page_size| {
        let (spans, cursor) = first_page(&pending, page_size as u64);
        let sent = spans
            .iter()
            .flat_map(|span| {
                replay
                    .sent_moves()
                    .flat_map(|entry| sent_within(entry, span))
            })
            .collect();
        let answer = SentAnswer {
            sent,
            unsent: ranges(&unsent, &spans),
            uncertain: ranges(&uncertain, &spans),
        };
        Page {
            answer,
            cursor,
            scanned: page_size as i64,
            remaining: count as i64 - page_size as i64,
            contents: Contents::default(),
        }
    })
}

/// Open dead letters count as uncertain until the replay has an end entry, which is only written
/// once their outcome is known.
fn uncertain(replay: &ReplayHistory) -> PartitionSets {
    let mut uncertain = replay.uncertain_offsets();
    if replay.end.is_none() {
        uncertain.add(&replay.unresolved());
    }
    uncertain
}

/// Returns spans that cover the first `count` dead letters, and the cursor for the rest.
fn first_page(offsets: &PartitionSets, mut count: u64) -> (Vec<Span>, Option<String>) {
    let mut spans = Vec::new();
    for (&partition, set) in offsets {
        let next = set.nth(count);
        spans.extend(set.first().map(|from| Span {
            partition,
            from,
            until: next.unwrap_or(i64::MAX),
        }));
        if let Some(next) = next {
            return (spans, Some(format!("{partition}@{next}")));
        }
        count -= set.len();
    }
    (spans, None)
}

/// Dead letters and the records that they were sent as. The two sets pair up by rank.
#[derive(Default)]
struct AscendingRun {
    offsets: OffsetSet,
    targets: OffsetSet,
}

/// In an answer, dead letters and target offsets pair up by rank. A reordered move is split into
/// ascending runs to allow that.
fn sent_within(entry: &Move, span: &Span) -> Vec<SentMessages> {
    if entry.dlq_partition != span.partition
        || entry.dlq_offsets.within(span.from, span.until).is_empty()
    {
        return Vec::new();
    }
    let mut runs: Vec<AscendingRun> = Vec::new();
    for (offset, target) in entry
        .pairs()
        .filter(|(offset, _)| (span.from..span.until).contains(offset))
    {
        // The runs' last offsets descend, so this finds the closest run that the dead letter can
        // extend.
        let index = runs.partition_point(|run| run.offsets.last() > Some(offset));
        if index == runs.len() {
            runs.push(AscendingRun::default());
        }
        runs[index].offsets.insert(offset);
        runs[index].targets.insert(target);
    }
    let to_answer = |AscendingRun { offsets, targets }| SentMessages {
        partition: span.partition,
        ranges: offsets.to_ranges(),
        target_topic: entry.target.topic.clone(),
        target_partition: entry.target.partition,
        target_ranges: targets.to_ranges(),
    };
    runs.into_iter().map(to_answer).collect()
}

fn ranges(sets: &PartitionSets, spans: &[Span]) -> Vec<PartitionRanges> {
    let clip = |&Span {
                    partition,
                    from,
                    until,
                }: &Span| {
        Some(PartitionRanges {
            partition,
            ranges: sets.get(&partition)?.within(from, until).to_ranges(),
        })
    };
    spans
        .iter()
        .filter_map(clip)
        .filter(|entry| !entry.ranges.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_contiguous() {
        let offsets = PartitionSets::from_pairs([(0, 3), (0, 9), (2, 5)]);
        for (count, shown, next) in [
            (1, "3", Some("0@9")),
            (2, "3,9", Some("2@5")),
            (3, "3,9 5", None),
        ] {
            let (spans, cursor) = first_page(&offsets, count);
            let ranges: Vec<_> = ranges(&offsets, &spans)
                .into_iter()
                .map(|entry| entry.ranges)
                .collect();
            assert_eq!(
                (ranges.join(" ").as_str(), cursor.as_deref()),
                (shown, next)
            );
        }
    }
}
