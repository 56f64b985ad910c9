//! Counts the messages that Kafka deleted while they were open.
//!
//! A deleted dead letter leaves no trace, so each count is compared with the one in the queue's
//! status. The status holds the total together with the ranges that it was computed for, so a
//! restart or a failed write neither loses nor repeats a message.

use super::{OpenMessages, parse_offsets, ranges_within};
use crate::api::{Backlog, OpenRange, PartitionRanges, QueueResource};
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Span, TopicId, parse_topic_id};
use crate::ledger::Ledger;
use crate::past::Recorded;
use crate::past::closed::offsets_of;
use crate::past::closed_by;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use crate::time::{Millis, now};

/// The CRD's limit on `status.backlog.openRanges`.
const MAX_RANGES: usize = 256;
/// Limits `status.backlog.deletedDuringReplay`. The dead letters that do not fit count as expired
/// at once.
const MAX_LIST_BYTES: usize = 16 << 10;
/// Limits `status.backlog.openOffsets`.
const MAX_OFFSET_BYTES: usize = 4 << 10;
/// A loss is reported for this long after it last grew.
pub const REPORTED_FOR: Millis = 7 * 24 * 3_600_000;

/// The later of two totals is the greater value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expired {
    pub last_at: Millis,
    pub messages: u64,
}

impl Expired {
    pub fn in_status(backlog: &Backlog) -> Option<Self> {
        let last_at = backlog.last_expired_time.as_ref()?.0.as_millisecond();
        Some(Self {
            last_at,
            messages: backlog.expired?.unsigned_abs(),
        })
    }

    pub fn is_recent(&self, now: Millis) -> bool {
        now - self.last_at < REPORTED_FOR
    }
}

/// What became of the open dead letters that Kafka has deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deletions {
    pub expired: Option<Expired>,
    /// A replay can send a message whose dead letter it has already read, so these wait for its
    /// end.
    pub during_replay: Vec<PartitionRanges>,
}

/// The count in a queue's status.
#[derive(Clone, Debug, Default)]
pub struct LastCount {
    dlq_id: Option<TopicId>,
    messages: Option<i64>,
    ranges: Vec<OpenRange>,
    offsets: PartitionSets,
    expired: Option<Expired>,
    during_replay: PartitionSets,
}

impl LastCount {
    pub fn of(queue: &dyn QueueResource) -> Self {
        let Some(status) = queue.queue_status() else {
            return Self::default();
        };
        let Some(backlog) = &status.backlog else {
            return Self::default();
        };
        Self {
            dlq_id: status
                .topic
                .as_ref()
                .and_then(|topic| parse_topic_id(topic.id.as_deref()?)),
            messages: backlog.not_replayed,
            ranges: backlog.open_ranges.clone(),
            offsets: parse_offsets(&backlog.open_offsets),
            expired: Expired::in_status(backlog),
            during_replay: parse_offsets(&backlog.deleted_during_replay),
        }
    }

    pub fn has_open_messages(&self) -> bool {
        !self.ranges.is_empty() || !self.during_replay.is_empty()
    }

    /// Returns the deletions as of the count `open`. It calls Kafka only if a log start has passed
    /// an open dead letter.
    pub async fn deletions(
        &self,
        queue: &Queue,
        open: &OpenMessages,
    ) -> Result<Deletions, ScanError> {
        let has_new = self
            .ranges
            .iter()
            .any(|range| log_start(open, range) > range.from);
        if self.dlq_id != Some(open.dlq_id) || (!has_new && self.during_replay.is_empty()) {
            return Ok(Deletions {
                expired: self.expired,
                ..Deletions::default()
            });
        }

        let ledger = Ledger::find(&queue.admin, &queue.services().ledger.topic).await?;
        let past = Recorded::read(
            &Scope::new(queue),
            open.dlq_id,
            queue.read_ledger(ledger.as_ref()).await?,
        )
        .await?;
        let deleted = self.ranges.iter().map(|range| Span {
            partition: range.partition,
            from: range.from,
            until: log_start(open, range).min(range.until),
        });
        let mut dead_letters = offsets_of(&Vec::from_iter(deleted));
        dead_letters.add(&self.during_replay);
        let actions = past.index.load(&dead_letters).await?;

        let mut in_replay = PartitionSets::new();
        let starts = past
            .history
            .unfinished()
            .filter_map(|(_, replay)| replay.start.as_ref());
        starts
            .filter(|start| start.group == queue.group)
            .for_each(|start| in_replay.add(&start.selected));
        Ok(self.compare(open, &in_replay, |partition, offset| {
            closed_by(actions, partition, offset).is_some()
        }))
    }

    fn compare(
        &self,
        open: &OpenMessages,
        in_replay: &PartitionSets,
        is_closed: impl Fn(i32, i64) -> bool,
    ) -> Deletions {
        let mut undecided = self.during_replay.intersection(in_replay);
        for range in &self.ranges {
            let Some(selected) = in_replay.get(&range.partition) else {
                continue;
            };
            let gone = selected.within(range.from, log_start(open, range).min(range.until));
            undecided.partition_mut(range.partition).union_with(&gone);
        }
        let during_replay = ranges_within(&undecided, MAX_LIST_BYTES);

        let listed = parse_offsets(&during_replay);
        let is_spared =
            |partition, offset| listed.contains(partition, offset) || is_closed(partition, offset);
        let mut new = self.deleted_since(open, is_spared);
        for (partition, offsets) in &self.during_replay {
            new += offsets
                .iter()
                .filter(|offset| !is_spared(*partition, *offset))
                .count() as u64;
        }

        let messages = new + self.expired.map_or(0, |before| before.messages);
        let expired = if new > 0 {
            Some(Expired {
                last_at: now(),
                messages,
            })
        } else {
            self.expired
        };
        Deletions {
            expired,
            during_replay,
        }
    }

    /// A dead letter that is no longer open was either closed or deleted.
    fn deleted_since(&self, open: &OpenMessages, is_closed: impl Fn(i32, i64) -> bool) -> u64 {
        let mut deleted = 0;
        for range in &self.ranges {
            let left = open
                .dead_letters
                .get(&range.partition)
                .map_or(0, |set| set.len_within(range.from, range.until));
            let missing = range.count.unsigned_abs().saturating_sub(left);
            let gone = range.from..log_start(open, range).min(range.until);
            // The range can include the dead letters of other groups, which are never closed here.
            let listed = self.offsets.get(&range.partition);
            deleted += gone
                .filter(|offset| listed.is_none_or(|listed| listed.contains(*offset)))
                .filter(|offset| !is_closed(range.partition, *offset))
                .take(missing as usize)
                .count() as u64;
        }
        // A message can have several dead letters, and expires only with the last.
        let dead_letters: i64 = self.ranges.iter().map(|range| range.count).sum();
        let duplicates = self.messages.map_or(0, |messages| {
            (dead_letters - messages).max(0).unsigned_abs()
        });
        let duplicates_left = open.dead_letters.count().saturating_sub(open.count);
        deleted.saturating_sub(duplicates.saturating_sub(duplicates_left))
    }
}

/// Only the operator writes these lists, and a malformed one names nothing.
fn log_start(open: &OpenMessages, range: &OpenRange) -> i64 {
    open.log_starts.get(&range.partition).copied().unwrap_or(0)
}

pub fn open_ranges(open: &OpenMessages) -> Vec<OpenRange> {
    let ranges = open.dead_letters.iter().filter_map(|(&partition, set)| {
        Some(OpenRange {
            partition,
            from: set.first()?,
            until: set.last()? + 1,
            count: set.len().cast_signed(),
        })
    });
    ranges.take(MAX_RANGES).collect()
}

/// Lists the open dead letters of each partition whose range has gaps, if the whole list fits.
pub fn open_offsets(open: &OpenMessages) -> Vec<PartitionRanges> {
    let mut list = Vec::new();
    let mut bytes_left = MAX_OFFSET_BYTES;
    for (&partition, offsets) in open.dead_letters.iter().take(MAX_RANGES) {
        let (ranges, fits) = offsets.ranges_within(bytes_left);
        if fits && offsets.ranges().nth(1).is_some() {
            bytes_left -= ranges.len();
            list.push(PartitionRanges { partition, ranges });
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::offset_set::OffsetSet;

    fn count(messages: u64, dead_letters: &str, log_start: i64) -> OpenMessages {
        let dead_letters = [(0, OffsetSet::parse(dead_letters).unwrap())].into();
        OpenMessages {
            count: messages,
            dead_letters,
            log_starts: [(0, log_start)].into(),
            ..OpenMessages::default()
        }
    }

    #[test]
    fn only_open_messages_expire() {
        for (case, before, after, closed, expected) in [
            ("deleted", count(8, "0-7", 0), count(3, "5-7", 5), 0..0, 5),
            (
                "as many new ones",
                count(5, "0-4", 0),
                count(5, "5-9", 5),
                0..0,
                5,
            ),
            (
                "between markers",
                count(4, "0,2,4,6", 0),
                count(1, "6", 6),
                0..0,
                3,
            ),
            (
                "replayed just in time",
                count(8, "0-7", 0),
                count(3, "5-7", 5),
                0..5,
                0,
            ),
            (
                "others were replayed",
                count(8, "0-7", 0),
                count(1, "7", 2),
                2..7,
                2,
            ),
            (
                "among those of another group, while the others were replayed",
                count(6, "0,20-24", 0),
                count(0, "", 10),
                20..25,
                1,
            ),
            (
                "a duplicate is left",
                count(2, "0-3", 0),
                count(2, "2-3", 2),
                0..0,
                0,
            ),
            (
                "with their duplicates",
                count(3, "0-4", 0),
                count(1, "4", 4),
                0..0,
                2,
            ),
        ] {
            let messages = Some(before.count.cast_signed());
            let last = LastCount {
                messages,
                ranges: open_ranges(&before),
                offsets: parse_offsets(&open_offsets(&before)),
                ..LastCount::default()
            };
            assert_eq!(
                last.deleted_since(&after, |_, offset| closed.contains(&offset)),
                expected,
                "{case}"
            );
        }
    }

    #[test]
    fn message_in_a_running_replay_expires_only_if_it_is_not_sent() {
        let after = count(2, "8-9", 8);
        let selected = PartitionSets::from([(0, (0..5).collect())]);
        let mut last = LastCount {
            ranges: open_ranges(&count(10, "0-9", 0)),
            ..LastCount::default()
        };
        let ended = PartitionSets::new();
        for (in_replay, sent, expected) in [
            (&selected, 1, 3),
            (&selected, 2, 3),
            (&ended, 4, 4),
            (&ended, 4, 4),
        ] {
            let Deletions {
                expired,
                during_replay,
            } = last.compare(&after, in_replay, |_, offset| offset < sent);
            assert_eq!(
                expired.map(|expired| expired.messages),
                Some(expected),
                "{sent} were sent"
            );
            last = LastCount {
                ranges: open_ranges(&after),
                expired,
                during_replay: parse_offsets(&during_replay),
                ..last
            };
        }
    }

    #[test]
    fn messages_that_the_status_cannot_list_count_as_expired() {
        let dead_letters = PartitionSets::from_pairs((0..10_000).map(|index| (0, 2 * index)));
        let before = OpenMessages {
            dead_letters,
            ..OpenMessages::default()
        };
        let last = LastCount {
            ranges: open_ranges(&before),
            ..LastCount::default()
        };
        let found = last.compare(&count(0, "", 20_000), &before.dead_letters, |_, offset| {
            offset % 2 == 1
        });
        assert_eq!(
            found.expired.unwrap().messages + parse_offsets(&found.during_replay).count(),
            10_000
        );
    }

    #[test]
    fn total_is_a_lower_bound_past_the_limit_of_partitions() {
        let partitions = 0..MAX_RANGES as i32 + 1;
        let dead_letters = partitions
            .clone()
            .map(|partition| (partition, OffsetSet::from_iter([0])))
            .collect();
        let ranges = open_ranges(&OpenMessages {
            dead_letters,
            ..OpenMessages::default()
        });
        let last = LastCount {
            messages: Some(partitions.end.into()),
            ranges,
            ..LastCount::default()
        };
        let after = OpenMessages {
            log_starts: partitions.map(|partition| (partition, 1)).collect(),
            ..OpenMessages::default()
        };
        assert_eq!(last.deleted_since(&after, |_, _| false), MAX_RANGES as u64);
    }
}
