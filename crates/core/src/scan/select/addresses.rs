//! The messages that a selection names by offset, in the dead-letter topic or in a source topic.
//! Pure.

use crate::api::{PartitionRanges, SourceRanges};
use crate::error::ParseSelectionError;
use crate::kafka::offset_set::{OffsetSet, PartitionSets, parse_ranges};
use crate::kafka::{Coordinates, Span, TopicId};
use crate::ledger::dead_letter::{DeadLetter, DeadLetterId};
use crate::ledger::{Lineage, Partition, PositionSet};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// Sorted, non-overlapping offset ranges by partition. They stay ranges, because a user's may span
/// every possible offset.
type Ranges = BTreeMap<i32, Vec<RangeInclusive<i64>>>;

#[derive(Clone, Debug, Default)]
pub struct Addresses {
    dead_letters: Ranges,
    /// By topic.
    records: BTreeMap<String, Ranges>,
}

impl Addresses {
    /// Each list comes with the name of its field, for errors.
    pub fn parse(
        (dlq_field, dead_letters): (&'static str, &[PartitionRanges]),
        (source_field, records): (&'static str, &[SourceRanges]),
    ) -> Result<Self, ParseSelectionError> {
        let mut addresses = Self::default();
        for entry in dead_letters {
            addresses.dead_letters.insert(
                entry.partition,
                parse(dlq_field, entry.partition, &entry.ranges)?,
            );
        }
        for entry in records {
            let ranges = parse(source_field, entry.partition, &entry.ranges)?;
            addresses
                .records
                .entry(entry.topic.clone())
                .or_default()
                .insert(entry.partition, ranges);
        }
        Ok(addresses)
    }

    pub fn is_empty(&self) -> bool {
        self.dead_letters.is_empty() && self.records.is_empty()
    }

    /// Whether the dead letter or the record that failed is named.
    pub fn contains(&self, dead_letter: &DeadLetter) -> bool {
        self.has_dead_letter(dead_letter) || self.has_record(dead_letter.source.stored_at())
    }

    pub fn has_dead_letter(&self, dead_letter: &DeadLetter) -> bool {
        contains(
            &self.dead_letters,
            dead_letter.partition,
            dead_letter.offset,
        )
    }

    pub fn has_record(&self, at: &Coordinates) -> bool {
        self.records
            .get(&at.topic)
            .is_some_and(|ranges| contains(ranges, at.partition, at.offset))
    }

    pub fn has_replayed_record(&self, lineage: &Lineage) -> bool {
        for (topic, partitions) in &self.records {
            for partition in partitions.keys() {
                let mut replayed = lineage
                    .offsets_of_any_id(topic, *partition)
                    .flat_map(|offsets| offsets.iter());
                if replayed.any(|offset| contains(partitions, *partition, offset)) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns the start of each source range that has none of the `seen` records.
    pub fn unmatched(&self, seen: &PositionSet) -> Vec<Coordinates> {
        let mut unmatched = Vec::new();
        for (topic, partitions) in &self.records {
            for (&partition, ranges) in partitions {
                let seen = seen.get(Partition {
                    topic,
                    id: TopicId::nil(),
                    partition,
                });
                let starts = unmatched_starts(ranges, seen);
                unmatched.extend(starts.map(|start| Coordinates::new(topic, partition, start)));
            }
        }
        unmatched
    }

    /// Returns the start of each range of the dead-letter topic that has none of the `seen` ones.
    pub fn unmatched_dead_letters(&self, seen: &PartitionSets) -> Vec<DeadLetterId> {
        let mut unmatched = Vec::new();
        for (&partition, ranges) in &self.dead_letters {
            let starts = unmatched_starts(ranges, seen.get(&partition));
            unmatched.extend(starts.map(|offset| DeadLetterId { partition, offset }));
        }
        unmatched
    }

    /// The parts of the dead-letter topic's `spans` that are named.
    pub fn clip(&self, spans: &[Span]) -> Vec<Span> {
        let mut clipped = Vec::new();
        for span in spans {
            for range in self.dead_letters.get(&span.partition).into_iter().flatten() {
                let from = span.from.max(*range.start());
                let until = span.until.min(range.end().saturating_add(1));
                if from < until {
                    clipped.push(Span {
                        partition: span.partition,
                        from,
                        until,
                    });
                }
            }
        }
        clipped
    }
}

/// An open-ended range is ignored, because it is meant for future messages.
fn unmatched_starts(
    ranges: &[RangeInclusive<i64>],
    seen: Option<&OffsetSet>,
) -> impl Iterator<Item = i64> {
    let is_unmatched = move |range: &&RangeInclusive<i64>| {
        *range.end() < i64::MAX - 1
            && seen.is_none_or(|seen| seen.len_within(*range.start(), range.end() + 1) == 0)
    };
    ranges
        .iter()
        .filter(is_unmatched)
        .map(|range| *range.start())
}

/// Merges overlapping ranges, so that one binary search finds an offset.
fn parse(
    field: &'static str,
    partition: i32,
    text: &str,
) -> Result<Vec<RangeInclusive<i64>>, ParseSelectionError> {
    let mut ranges = parse_ranges(text).map_err(|source| ParseSelectionError::InvalidRanges {
        field,
        partition,
        source,
    })?;
    ranges.sort_by_key(|range| *range.start());
    let mut merged: Vec<RangeInclusive<i64>> = Vec::new();
    for range in ranges {
        match merged.last_mut() {
            Some(last) if range.start() <= last.end() => {
                *last = *last.start()..=*last.end().max(range.end())
            }
            _ => merged.push(range),
        }
    }
    Ok(merged)
}

fn contains(by_partition: &Ranges, partition: i32, offset: i64) -> bool {
    let Some(ranges) = by_partition.get(&partition) else {
        return false;
    };
    let index = ranges.partition_point(|range| *range.end() < offset);
    ranges
        .get(index)
        .is_some_and(|range| range.contains(&offset))
}
