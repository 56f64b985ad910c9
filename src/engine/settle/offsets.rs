//! Judges from a group's offsets whether the sent messages have settled. No I/O.
//!
//! The rules, with their reasons:
//! - A share group's start offset trails by one state write, so `lag = 0` counts as well as `start > last offset`. The two
//!   numbers are not read atomically, so lag 0 needs two equal samples.
//! - Records below the log start offset were deleted, possibly unread. They are expired, not settled.
//! - A recreated topic, or a changed isolation level, dead-letter topic or feature level, invalidates the offsets, because
//!   messages may have been skipped or failures lost.
//! - An unacknowledged record earlier in the partition holds back the start offset and the lag. The messages are then
//!   blocked, not failed.
//! - A start offset that disappears may be reinitialized past the sent messages, so those unsettled at the time never settle.
//! - Offsets can be altered while a group is empty. A start offset that moves then settles messages, but with a warning.
//! - A start offset can be set past the end of the log, or the log can be truncated below it. Records appended below the
//!   start offset are never read, so they do not settle.
//! - A consumer group has only a committed offset, which takes the place of the start offset. It has no lag that would count
//!   records processed out of order.

mod cause;

pub use self::cause::Cause;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use std::collections::BTreeMap;

const START_OFFSET_DELETED: &str = "group's start offset (deleted)";

/// One snapshot of the settling group and the target partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub group: GroupSample,
    pub partitions: BTreeMap<TopicPartition, PartitionSample>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSample {
    /// Whether this is a consumer group. If so, `start` is its committed offset and there is no lag.
    pub is_consumer_group: bool,
    /// Whether the group has no members. False if that is unknown.
    pub empty: bool,
    pub epoch: i32,
    pub isolation: String,
    pub dead_letter_topic: String,
    pub share_version: i16,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSample {
    pub topic_id: TopicId,
    pub log_start: i64,
    pub high_watermark: i64,
    /// The last stable offset, which is below the high watermark while a transaction is open.
    pub last_stable: i64,
    pub start: Option<i64>,
    pub lag: Option<i64>,
}

/// The settlement state of a set of sent messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settlement {
    pub settled: u64,
    pub pending: u64,
    /// The messages deleted from the target before they were known to have settled.
    pub expired: u64,
    /// The group has certainly processed none of the messages, either in order or out of order.
    pub none_processed: bool,
    /// The start offset passed some messages while the group had no members, so its offsets may have been altered.
    pub group_was_empty: bool,
    /// Why the pending messages have not settled.
    pub cause: Cause,
}

/// The offsets of sent messages, by target partition.
pub type Offsets = BTreeMap<TopicPartition, OffsetSet>;

/// Messages that are watched until each has settled or expired. A settled message stays settled, even if the target's
/// retention deletes it later.
#[derive(Clone, Debug, Default)]
pub struct WatchedMessages {
    /// The state of each partition before the first send to it.
    baseline: Sample,
    unsettled: Offsets,
    settled: u64,
    expired: Offsets,
    /// An event that invalidated the offsets while messages were unsettled. It is permanent, because a failure may have been lost.
    invalidation: Option<Cause>,
    group_was_empty: bool,
}

impl WatchedMessages {
    /// Watches `open`, with `base` as the baseline.
    pub fn new(open: Offsets, base: Sample) -> Self {
        Self { baseline: base, unsettled: open, ..Self::default() }
    }

    /// Sets the baseline for the messages about to be sent. While earlier messages are unsettled, their baseline is kept.
    pub fn set_baseline(&mut self, before: Sample) {
        if self.is_empty() {
            self.baseline.group = before.group;
            self.baseline.partitions.extend(before.partitions);
        } else {
            for (partition, sampled) in before.partitions {
                self.baseline.partitions.entry(partition).or_insert(sampled);
            }
        }
    }

    pub fn has_baseline(&self, partition: &TopicPartition) -> bool {
        self.baseline.partitions.contains_key(partition)
    }

    pub fn add(&mut self, partition: TopicPartition, offsets: &OffsetSet) {
        self.unsettled.entry(partition).or_default().union_with(offsets);
    }

    /// Stops watching a message that returned.
    pub fn forget(&mut self, at: &Coordinates) {
        if let Some(open) = self.unsettled.get_mut(&at.topic_partition()) {
            open.remove(at.offset);
        }
    }

    pub fn merge(&mut self, other: WatchedMessages) {
        self.set_baseline(other.baseline);
        for (partition, offsets) in &other.unsettled {
            self.add(partition.clone(), offsets);
        }
        self.settled += other.settled;
        for (partition, offsets) in other.expired {
            self.expired.entry(partition).or_default().union_with(&offsets);
        }
        self.invalidation = self.invalidation.take().or(other.invalidation);
        self.group_was_empty |= other.group_was_empty;
    }

    /// Notes that failures may have been lost, so the messages that are unsettled now can never be confirmed as settled.
    pub fn invalidate(&mut self, cause: Cause) {
        if !self.is_empty() {
            self.invalidation.get_or_insert(cause);
        }
    }

    pub fn invalidation(&self) -> Option<&Cause> {
        self.invalidation.as_ref()
    }

    /// Counts messages that an earlier owner recorded as settled.
    pub fn add_settled(&mut self, count: u64) {
        self.settled += count;
    }

    /// The counts as of the last call to `judge`.
    pub fn settlement(&self) -> Settlement {
        Settlement {
            settled: self.settled,
            expired: count(&self.expired),
            pending: self.unsettled.values().map(OffsetSet::len).sum(),
            group_was_empty: self.group_was_empty,
            ..Settlement::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        self.unsettled.values().all(OffsetSet::is_empty)
    }

    pub fn unsettled(&self) -> &Offsets {
        &self.unsettled
    }

    pub fn expired(&self) -> &Offsets {
        &self.expired
    }

    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.unsettled.keys()
    }

    /// Judges the unsettled messages against the two most recent samples.
    pub fn judge(&mut self, before: &Sample, now: &Sample) -> Settlement {
        let nothing_resolved = self.settled == 0 && count(&self.expired) == 0;
        let mut settlement = Settlement { none_processed: nothing_resolved, ..Settlement::default() };
        if let Some(what) = self.baseline.group.find_change(&before.group, &now.group) {
            self.invalidate(Cause::Changed { what });
        } else if self.start_was_deleted(before, now) {
            self.invalidate(Cause::Changed { what: START_OFFSET_DELETED });
        }
        let invalidation = self.invalidation.clone();
        for (partition, open) in self.unsettled.iter_mut().filter(|(_, open)| !open.is_empty()) {
            let samples = [&self.baseline, before, now].map(|sample| sample.partitions.get(partition));
            let had_members = !before.group.empty && !now.group.empty;
            self.group_was_empty |= !had_members && start_passes(samples[1].or(samples[0]), samples[2], open);
            let judgment = match (&invalidation, samples) {
                (None, [Some(base), Some(before), Some(current)]) => {
                    judge_partition(partition, [base, before, current], open, &now.group)
                }
                (Some(cause), _) => Judgment::undecided(cause.clone()),
                (None, _) => Judgment::undecided(Cause::Waiting),
            };
            self.settled += judgment.settled.len();
            self.expired.entry(partition.clone()).or_default().union_with(&judgment.expired);
            open.subtract(&judgment.settled);
            open.subtract(&judgment.expired);
            settlement.pending += open.len();
            settlement.none_processed &= judgment.none_processed;
            if (settlement.cause == Cause::Waiting || judgment.cause.invalidates_offsets()) && !open.is_empty() {
                settlement.cause = judgment.cause;
            }
        }
        let group_was_empty = self.group_was_empty;
        Settlement { settled: self.settled, expired: count(&self.expired), group_was_empty, ..settlement }
    }

    /// Whether the group's offsets were deleted, which is possible only while the group has no members.
    fn start_was_deleted(&self, before: &Sample, now: &Sample) -> bool {
        let had_members = !before.group.empty && !now.group.empty && before.group.epoch == now.group.epoch;
        if had_members {
            return false;
        }
        let has_start =
            |sample: &Sample, partition| sample.partitions.get(partition).map(|sampled| sampled.start.is_some());
        let mut open = self.unsettled.iter().filter(|(_, open)| !open.is_empty());
        open.any(|(partition, _)| {
            has_start(now, partition) == Some(false)
                && [&self.baseline, before].iter().any(|earlier| has_start(earlier, partition) == Some(true))
        })
    }
}

/// Whether the start offset moved past any of the `open` offsets between the two samples.
fn start_passes(before: Option<&PartitionSample>, now: Option<&PartitionSample>, open: &OffsetSet) -> bool {
    let (Some(before), Some(now)) = (before, now) else { return false };
    let Some(start) = now.start else { return false };
    !open.within(before.start.unwrap_or(0), start).is_empty()
}

struct Judgment {
    settled: OffsetSet,
    expired: OffsetSet,
    none_processed: bool,
    cause: Cause,
}

impl Judgment {
    fn undecided(cause: Cause) -> Self {
        Self { settled: OffsetSet::default(), expired: OffsetSet::default(), none_processed: false, cause }
    }
}

impl GroupSample {
    /// Names a relevant group or cluster setting that differs from this baseline in either sample.
    fn find_change(&self, before: &Self, now: &Self) -> Option<&'static str> {
        let differs = |differ: fn(&Self, &Self) -> bool| differ(self, before) || differ(self, now);
        let changes = [
            (differs(|baseline, sample| baseline.isolation != sample.isolation), "group's share.isolation.level"),
            (
                differs(|baseline, sample| baseline.dead_letter_topic != sample.dead_letter_topic),
                "group's dead-letter topic",
            ),
            (differs(|baseline, sample| baseline.share_version != sample.share_version), "cluster's share.version"),
            // A group's epoch only grows, but a coordinator that has just started may report an older one once.
            (self.epoch > before.epoch.max(now.epoch), "group (recreated)"),
        ];
        changes.into_iter().find_map(|(has_changed, what)| has_changed.then_some(what))
    }

    /// Whether an open transaction blocks the group. A consumer group's isolation level is unknown, so it is assumed to.
    fn awaits_transactions(&self) -> bool {
        self.is_consumer_group || self.isolation == "read_committed"
    }
}

fn judge_partition(
    partition: &TopicPartition,
    [base, before, now]: [&PartitionSample; 3],
    open: &OffsetSet,
    group: &GroupSample,
) -> Judgment {
    if base.topic_id != now.topic_id {
        return Judgment::undecided(Cause::Changed { what: "topic (recreated)" });
    }
    let cause = pending_cause(partition, now, open, group);
    let (Some(start_before), Some(start)) = (before.start, now.start) else {
        return match (base.start, now.start) {
            (Some(_), None) => Judgment::undecided(Cause::Changed { what: START_OFFSET_DELETED }),
            (_, start) => Judgment { none_processed: start.is_none(), ..Judgment::undecided(cause) },
        };
    };
    if start < start_before || base.start.is_some_and(|first| start < first) {
        return Judgment::undecided(Cause::Changed { what: "group's start offset (moved back)" });
    }
    if let Some(offset) = beyond_end(base, start_before, now, open) {
        return Judgment::undecided(Cause::BeyondEnd { partition: partition.clone(), offset });
    }
    // The broker advances the start offset along with the log start offset. A record was therefore processed, rather than
    // deleted, only if the earlier sample saw it below the start offset and still in the log.
    let in_order = open.within(before.log_start, start_before);
    let settled = if all_processed(before, now, open) { open.clone() } else { in_order };
    let mut expired = open.within(0, now.log_start);
    expired.subtract(&settled);
    let is_blocked = group.isolation == "read_committed" && matches!(cause, Cause::OpenTransaction { .. });
    let surely_none =
        settled.is_empty() && !is_blocked && nothing_processed(base, now, start, open, group.is_consumer_group);
    Judgment { settled, expired, none_processed: surely_none, cause }
}

/// Returns the start offset if it is past the end of the log, or was before the messages were sent. The end comes from the
/// later sample, because a consumer can advance while a single sample is being taken.
fn beyond_end(base: &PartitionSample, before: i64, now: &PartitionSample, open: &OffsetSet) -> Option<i64> {
    let first = open.first()?;
    let skipped = |start: &i64| base.high_watermark <= first && first < *start;
    base.start.filter(skipped).or(Some(before).filter(|start| *start > now.high_watermark))
}

/// Whether two identical samples show lag 0, the log extends past the last sent offset, and no sent record was deleted.
fn all_processed(before: &PartitionSample, now: &PartitionSample, open: &OffsetSet) -> bool {
    let (Some(first), Some(last)) = (open.first(), open.last()) else { return true };
    before == now && now.lag == Some(0) && now.high_watermark > last && now.log_start <= first
}

/// Whether the start offset has not reached the sent messages and no later record was processed out of order. The high
/// watermark minus the lag counts the processed records. It must equal the start offset or, because the start offset trails
/// by one write, be unchanged since the first send. For a consumer group, only committed work counts.
fn nothing_processed(
    base: &PartitionSample,
    now: &PartitionSample,
    start: i64,
    open: &OffsetSet,
    is_consumer_group: bool,
) -> bool {
    let processed = |sample: &PartitionSample| Some(sample.high_watermark - sample.lag?);
    let not_reached = open.first().is_some_and(|first| start <= first);
    let none_out_of_order = || processed(now).is_some_and(|count| count == start || processed(base) == Some(count));
    not_reached && (is_consumer_group || none_out_of_order())
}

fn pending_cause(partition: &TopicPartition, now: &PartitionSample, open: &OffsetSet, group: &GroupSample) -> Cause {
    let partition = partition.clone();
    let (Some(start), Some(first)) = (now.start, open.first()) else { return Cause::Waiting };
    if now.log_start > start {
        Cause::LagUnreliable { partition }
    } else if now.last_stable < now.high_watermark && group.awaits_transactions() {
        Cause::OpenTransaction { partition }
    } else if start < first {
        Cause::BlockedAt { partition, offset: start }
    } else {
        Cause::Waiting
    }
}

#[cfg(test)]
mod tests;
