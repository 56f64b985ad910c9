//! Counts the messages that Kafka deleted while they were open.
//!
//! A deleted dead letter leaves no trace, so each count is compared with the one in the queue's status. The status holds the total
//! together with the ranges that it was computed for, so a restart or a failed write neither loses nor repeats a message.

use super::OpenMessages;
use crate::api::{Backlog, OpenRange, QueueResource};
use crate::error::ScanError;
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::Ledger;
use crate::past::Recorded;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use crate::time::{Millis, now};

/// The CRD's limit on `status.backlog.openRanges`.
const MAX_RANGES: usize = 256;
/// The total is reported for this long after it last grew.
const REPORTED_FOR: Millis = 7 * 24 * 3_600_000;

/// The later of two totals is the greater value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expired {
    pub last_at: Millis,
    pub messages: u64,
}

impl Expired {
    pub fn in_status(backlog: &Backlog) -> Option<Self> {
        let last_at = backlog.last_expired_time.as_ref()?.0.as_millisecond();
        Some(Self { last_at, messages: backlog.expired?.unsigned_abs() })
    }

    pub fn is_recent(&self, now: Millis) -> bool {
        now - self.last_at < REPORTED_FOR
    }
}

/// The count in a queue's status.
#[derive(Clone, Debug, Default)]
pub struct LastCount {
    dlq_id: Option<TopicId>,
    messages: Option<i64>,
    ranges: Vec<OpenRange>,
    expired: Option<Expired>,
}

impl LastCount {
    pub fn of(queue: &dyn QueueResource) -> Self {
        let Some(status) = queue.queue_status() else { return Self::default() };
        let Some(backlog) = &status.backlog else { return Self::default() };
        Self {
            dlq_id: status.topic.as_ref().and_then(|topic| parse_topic_id(topic.id.as_deref()?)),
            messages: backlog.not_replayed,
            ranges: backlog.open_ranges.clone(),
            expired: Expired::in_status(backlog),
        }
    }

    pub fn has_open_messages(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Returns the total as of the count `open`. It calls Kafka only if a log start has passed an open dead letter.
    pub async fn expired(&self, queue: &Queue, open: &OpenMessages) -> Result<Option<Expired>, ScanError> {
        if self.dlq_id != Some(open.dlq_id) || self.ranges.iter().all(|range| log_start(open, range) <= range.from) {
            return Ok(self.expired);
        }
        let ledger = Ledger::find(&queue.admin, &queue.services().ledger.topic).await?;
        let past = Recorded::read(&Scope::new(queue), open.dlq_id, queue.read_ledger(ledger.as_ref()).await?).await?;
        let deleted = self.deleted_since(open, |partition, offset| past.closed_by(partition, offset).is_some());
        if deleted == 0 {
            return Ok(self.expired);
        }
        Ok(Some(Expired { last_at: now(), messages: deleted + self.expired.map_or(0, |before| before.messages) }))
    }

    /// A dead letter that is no longer open was either closed or deleted.
    fn deleted_since(&self, open: &OpenMessages, is_closed: impl Fn(i32, i64) -> bool) -> u64 {
        let mut deleted = 0;
        for range in &self.ranges {
            let left = open.dead_letters.get(&range.partition).map_or(0, |set| set.len_within(range.from, range.until));
            let missing = range.count.unsigned_abs().saturating_sub(left);
            let gone = range.from..log_start(open, range).min(range.until);
            deleted += gone.filter(|offset| !is_closed(range.partition, *offset)).take(missing as usize).count() as u64;
        }
        // A message can have several dead letters, and expires only with the last.
        let dead_letters: i64 = self.ranges.iter().map(|range| range.count).sum();
        let duplicates = self.messages.map_or(0, |messages| (dead_letters - messages).max(0).unsigned_abs());
        let duplicates_left = open.dead_letters.count().saturating_sub(open.count);
        deleted.saturating_sub(duplicates.saturating_sub(duplicates_left))
    }
}

fn log_start(open: &OpenMessages, range: &OpenRange) -> i64 {
    open.log_starts.get(&range.partition).copied().unwrap_or(0)
}

pub fn open_ranges(open: &OpenMessages) -> Vec<OpenRange> {
    let ranges = open.dead_letters.iter().filter_map(|(&partition, set)| {
        Some(OpenRange { partition, from: set.first()?, until: set.last()? + 1, count: set.len().cast_signed() })
    });
    ranges.take(MAX_RANGES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::offset_set::OffsetSet;

    fn count(messages: u64, dead_letters: &str, log_start: i64) -> OpenMessages {
        let dead_letters = [(0, OffsetSet::parse(dead_letters).unwrap())].into();
        OpenMessages { count: messages, dead_letters, log_starts: [(0, log_start)].into(), ..OpenMessages::default() }
    }

    #[test]
    fn only_open_messages_expire() {
        for (case, before, after, closed, expected) in [
            ("deleted", count(8, "0-7", 0), count(3, "5-7", 5), 0..0, 5),
            ("as many new ones", count(5, "0-4", 0), count(5, "5-9", 5), 0..0, 5),
            ("between markers", count(4, "0,2,4,6", 0), count(1, "6", 6), 0..0, 3),
            ("replayed just in time", count(8, "0-7", 0), count(3, "5-7", 5), 0..5, 0),
            ("others were replayed", count(8, "0-7", 0), count(1, "7", 2), 2..7, 2),
            ("a duplicate is left", count(2, "0-3", 0), count(2, "2-3", 2), 0..0, 0),
            ("with their duplicates", count(3, "0-4", 0), count(1, "4", 4), 0..0, 2),
        ] {
            let messages = Some(before.count.cast_signed());
            let last = LastCount { messages, ranges: open_ranges(&before), ..LastCount::default() };
            assert_eq!(last.deleted_since(&after, |_, offset| closed.contains(&offset)), expected, "{case}");
        }
    }

    #[test]
    fn total_is_a_lower_bound_past_the_limit_of_partitions() {
        let partitions = 0..MAX_RANGES as i32 + 1;
        let dead_letters = partitions.clone().map(|partition| (partition, OffsetSet::from_iter([0]))).collect();
        let ranges = open_ranges(&OpenMessages { dead_letters, ..OpenMessages::default() });
        let last = LastCount { messages: Some(partitions.end.into()), ranges, ..LastCount::default() };
        let after = OpenMessages {
            log_starts: partitions.map(|partition| (partition, 1)).collect(),
            ..OpenMessages::default()
        };
        assert_eq!(last.deleted_since(&after, |_, _| false), MAX_RANGES as u64);
    }
}
