//! Finds the offsets around failed records that the group processed without failing. Pure.

use super::locate::Located;
use super::progress::GroupProgress;
use crate::api::dlq_query::SourcePartition;
use crate::format::content::ContentHash;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicPartition};
use crate::ledger::PositionSet;
use crate::message::Message;
use crate::scan::classifier::Sources;
use redrive_payload::explain::Position;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The replayed records within this many offsets of a message show how its replay went.
const REPLAY_REACH: i64 = 500;
const MIN_REPLAY_SUCCESSES: u64 = 20;

/// The source partitions of the chosen messages. [`Position::partition`] is an index into `logs`.
pub struct SourceLogs {
    logs: Vec<SourceLog>,
    indexes: BTreeMap<LogKey, usize>,
    located: Located,
    attempt: ComparedAttempt,
    /// The other partitions of these topics in which nothing has failed, each with the offsets that
    /// the group has finished with.
    pub without_failures: Vec<(TopicPartition, Range<i64>)>,
}

/// Where the messages are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ComparedAttempt {
    /// At their origin, with live traffic.
    First,
    /// Where they were replayed, with the replayed messages that succeeded. Those shared their
    /// first cause, which then cancels out.
    Replay,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LogKey {
    partition: TopicPartition,
    /// Whether the partition's topic has been recreated since the message failed.
    is_replaced: bool,
}

struct SourceLog {
    partition: TopicPartition,
    failed: OffsetSet,
    /// The records that replays wrote, which are old messages in a new place.
    replayed: OffsetSet,
    /// The failed records, and those of the other [`ComparedAttempt`].
    ineligible: OffsetSet,
    /// The offsets that can be read and that the group has finished with.
    processed: Range<i64>,
    lag: i64,
}

/// The nearest eligible offset on one side of a run of failures, and the direction that leads away
/// from the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Side {
    nearest: Position,
    step: i64,
}

impl SourceLogs {
    pub fn new(
        messages: &[Message],
        sources: Sources<'_>,
        failed: &PositionSet,
        located: Located,
        progress: &GroupProgress,
    ) -> Self {
        let logs_at =
            |attempt, located| Self::at(attempt, messages, sources, failed, located, progress);
        if messages.iter().any(|message| message.returns() == 0) {
            return logs_at(ComparedAttempt::First, located);
        }
        let logs = logs_at(ComparedAttempt::Replay, located);
        let singled_out = messages
            .iter()
            .filter(|message| logs.did_replay_succeed_around(logs.position(message)));
        if singled_out.count() * 2 > messages.len() {
            logs
        } else {
            logs_at(ComparedAttempt::First, logs.located)
        }
    }

    fn at(
        attempt: ComparedAttempt,
        messages: &[Message],
        sources: Sources<'_>,
        failed: &PositionSet,
        located: Located,
        progress: &GroupProgress,
    ) -> Self {
        let keys: BTreeSet<_> = messages
            .iter()
            .map(|message| attempt.key(message, &located))
            .collect();
        let logs = keys.iter().map(|key| {
            let partition = &key.partition;
            let mut log = SourceLog {
                partition: partition.clone(),
                failed: OffsetSet::new(),
                replayed: OffsetSet::new(),
                ineligible: OffsetSet::new(),
                processed: 0..0,
                lag: 0,
            };
            if !key.is_replaced {
                let TopicPartition {
                    topic,
                    partition: number,
                } = partition;
                let failures = [failed, &located.failed]
                    .into_iter()
                    .chain(&progress.retrying);
                for (_, offsets) in failures.flat_map(|failed| failed.of_any_id(topic, *number)) {
                    log.failed.union_with(offsets);
                }
                log.ineligible = log.failed.clone();
                sources
                    .past
                    .lineage
                    .offsets_of_any_id(topic, *number)
                    .for_each(|sent| log.replayed.union_with(sent));
                log.ineligible
                    .union_with(&attempt.other_records(&log.replayed));
                log.processed = processed(partition, sources, progress).unwrap_or_default();
                let range = sources
                    .topics
                    .get(topic)
                    .and_then(|topic| topic.log_ranges.get(number));
                log.lag = range.map_or(0, |range| range.stable - log.processed.end);
            }
            log
        });
        let logs = logs.collect();
        let without_failures = progress.passed.keys().filter(|at| {
            let failures = failed
                .of_any_id(&at.topic, at.partition)
                .chain(located.failed.of_any_id(&at.topic, at.partition));
            keys.iter().any(|key| key.partition.topic == at.topic) && failures.count() == 0
        });
        let without_failures = without_failures
            .filter_map(|at| Some((at.clone(), processed(at, sources, progress)?)))
            .collect();
        Self {
            logs,
            indexes: keys.into_iter().zip(0..).collect(),
            located,
            attempt,
            without_failures,
        }
    }

    fn did_replay_succeed_around(&self, Position { partition, offset }: Position) -> bool {
        let log = &self.logs[partition];
        let nearby = log.replayed.within(
            (offset - REPLAY_REACH).max(0),
            offset.saturating_add(REPLAY_REACH).min(log.processed.end),
        );
        let successes = nearby.len_without(&log.failed);
        nearby.contains(offset) && successes >= MIN_REPLAY_SUCCESSES && successes * 2 > nearby.len()
    }

    /// The message must be one of those that the logs were made for.
    pub fn position(&self, message: &Message) -> Position {
        Position {
            partition: self.indexes[&self.attempt.key(message, &self.located)],
            offset: self.attempt.record(message, &self.located).offset,
        }
    }

    /// The replayed record that the message returned from, if it is in one of these partitions.
    pub fn position_of_return(&self, message: &Message) -> Option<Position> {
        let (_, record) = message.last_return()?;
        let key = LogKey {
            partition: record.topic_partition(),
            is_replaced: message.resolution.replaced,
        };
        Some(Position {
            partition: *self.indexes.get(&key)?,
            offset: record.offset,
        })
    }

    /// The original of a message that has no position, if it was found.
    pub fn located(&self, message: &Message) -> Option<&Coordinates> {
        self.located.originals.get(&message.dead_letter.id())
    }

    pub fn coordinates(&self, position: Position) -> Coordinates {
        let partition = &self.logs[position.partition].partition;
        Coordinates::new(&partition.topic, partition.partition, position.offset)
    }

    pub fn source_partition(&self, index: usize) -> SourcePartition {
        let TopicPartition { topic, partition } = self.logs[index].partition.clone();
        SourcePartition { topic, partition }
    }

    /// Whether the group has finished with the offset, and its record is of the attempt that is
    /// compared.
    pub fn is_comparable(&self, position: Position) -> bool {
        self.logs[position.partition]
            .processed
            .contains(&position.offset)
            && self.is_replayed(position) == (self.attempt == ComparedAttempt::Replay)
    }

    pub fn lag(&self, partition: usize) -> i64 {
        self.logs[partition].lag
    }

    /// Yields each partition in which the group has finished with any offsets, with its index and
    /// those offsets.
    pub fn processed(&self) -> impl Iterator<Item = (usize, &TopicPartition, Range<i64>)> {
        let logs = self
            .logs
            .iter()
            .enumerate()
            .filter(|(_, log)| !log.processed.is_empty());
        logs.map(|(index, log)| (index, &log.partition, log.processed.clone()))
    }

    pub fn is_replayed(&self, position: Position) -> bool {
        self.logs[position.partition]
            .replayed
            .contains(position.offset)
    }

    pub fn has_failed(&self, position: Position, record: &Record) -> bool {
        let contents = &self.located.contents;
        self.logs[position.partition]
            .failed
            .contains(position.offset)
            || (!contents.is_empty()
                && ContentHash::of_copies(record).any(|content| contents.contains(&content)))
    }

    pub fn count_failures(&self, partition: usize, offsets: Range<i64>) -> u64 {
        self.logs[partition]
            .failed
            .len_within(offsets.start, offsets.end)
    }

    /// All failures of one run have the same sides.
    pub fn sides(&self, failure: Position) -> [Side; 2] {
        [-1, 1].map(|step| Side {
            nearest: self.next_eligible(failure, step),
            step,
        })
    }

    /// Yields the eligible offsets of a side, nearest first. It never ends, even where the log
    /// does.
    pub fn walk(&self, side: Side) -> impl Iterator<Item = Position> {
        std::iter::successors(Some(side.nearest), move |last| {
            Some(self.next_eligible(*last, side.step))
        })
    }

    fn next_eligible(&self, from: Position, step: i64) -> Position {
        Position {
            offset: next_outside(&self.logs[from.partition].ineligible, from.offset, step),
            ..from
        }
    }
}

impl ComparedAttempt {
    fn record<'a>(self, message: &'a Message, located: &'a Located) -> &'a Coordinates {
        match self {
            Self::First => first_failure(message, located),
            Self::Replay => {
                let record = message.returned.as_ref().map(|returned| &returned.record);
                record
                    .filter(|record| record.topic == message.main_topic())
                    .unwrap_or(message.main_source())
            }
        }
    }

    fn key(self, message: &Message, located: &Located) -> LogKey {
        LogKey {
            partition: self.record(message, located).topic_partition(),
            is_replaced: message.resolution.replaced,
        }
    }

    /// Returns the offsets of the other attempt that lie between those of this one.
    fn other_records(self, replayed: &OffsetSet) -> OffsetSet {
        let (Self::Replay, Some(first), Some(last)) = (self, replayed.first(), replayed.last())
        else {
            return replayed.clone();
        };
        let mut live = OffsetSet::new();
        live.insert_range(first..=last);
        live.subtract(replayed);
        live
    }
}

fn first_failure<'a>(message: &'a Message, located: &'a Located) -> &'a Coordinates {
    if let Some(original) = located.originals.get(&message.dead_letter.id()) {
        return original;
    }
    let source = message.dead_letter.source.record();
    match &message.replayed {
        Some(replayed)
            if replayed.returns > 0
                && replayed.origin.id == message.source_id
                && replayed.origin.at.topic == source.topic =>
        {
            &replayed.origin.at
        }
        _ => message.main_source(),
    }
}

fn processed(
    partition: &TopicPartition,
    sources: Sources<'_>,
    progress: &GroupProgress,
) -> Option<Range<i64>> {
    let topic = sources
        .topics
        .get(&partition.topic)
        .filter(|topic| topic.is_readable())?;
    let log = topic.log_ranges.get(&partition.partition)?;
    Some(log.start..log.stable.min(*progress.passed.get(partition)?))
}

/// Returns the nearest offset beyond `from` that is not in the set. `step` is 1 or -1. A run may
/// hold millions of offsets, so this doubles its stride while it stays inside one.
fn next_outside(set: &OffsetSet, from: i64, step: i64) -> i64 {
    let mut last_inside = from;
    let mut stride = 1;
    while set.contains(last_inside.saturating_add(step)) && last_inside < i64::MAX {
        let target = last_inside.saturating_add(step * stride);
        let (low, high) = if step > 0 {
            (last_inside + 1, target)
        } else {
            (target, last_inside - 1)
        };
        if stride == 1 || set.len_within(low, high.saturating_add(1)) == stride.cast_unsigned() {
            last_inside = target;
            stride *= 2;
        } else {
            stride /= 2;
        }
    }
    last_inside.saturating_add(step)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn next_outside_matches_a_linear_search(runs in prop::collection::vec((0..300i64, 0..90i64), 0..6), from in 0..400i64) {
            let mut set = OffsetSet::new();
            for (first, length) in runs {
                set.insert_range(first..=first + length);
            }
            for step in [-1, 1] {
                let expected = (1..).map(|distance| from + step * distance).find(|offset| !set.contains(*offset));
                prop_assert_eq!(Some(next_outside(&set, from, step)), expected);
            }
        }
    }
}
