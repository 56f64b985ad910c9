//! Judges from a group's offsets whether the sent messages have settled. No I/O.
//!
//! The rules, with their reasons:
//! - A share group's start offset trails by one state write, so `lag = 0` counts as well as
//!   `start > last offset`. The two numbers are not read atomically, so lag 0 needs two equal
//!   samples.
//! - Records below the log start offset were deleted, possibly unread. They are expired, not
//!   settled.
//! - A recreated topic, or a changed isolation level, dead-letter topic or feature level,
//!   invalidates the offsets, because messages may have been skipped or failures lost.
//! - An unacknowledged record earlier in the partition holds back the start offset and the lag. The
//!   messages are then blocked, not failed. The same goes for an unacknowledged transaction marker
//!   (see `marker_wait`).
//! - A start offset that disappears may be reinitialized past the sent messages, so those unsettled
//!   at the time never settle.
//! - Offsets can be altered while a group is empty. Messages that the start offset passes while the
//!   group stays empty are skipped, not settled. If the group may have been empty for only part of
//!   the time between two samples, they settle, but with a warning.
//! - A start offset can be set past the end of the log, or the log can be truncated below it.
//!   Records appended below the start offset are never read, so they do not settle.
//! - A consumer group has only a committed offset, which takes the place of the start offset. It
//!   has no lag that would count records processed out of order.
//! - An application can commit a record that it will still fail on. Such messages are held back
//!   (see `hold`).

mod cause;
mod markers;
mod skipped;

pub use self::cause::UnsettledCause;
use super::hold::Hold;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const START_OFFSET_DELETED: &str = "group's start offset (deleted)";

/// The kind of the settling group, which decides what its offsets prove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SettlingKind {
    /// A share group. It has a start offset and a lag.
    #[default]
    Share,
    /// A consumer group of which only the committed offsets are known. Its consumers may assign
    /// their own partitions.
    Consumer,
    /// The consumer group of a ConsumerGroupDLQ. It writes its own dead letters, and its consumers
    /// are known to join it, so a commit while it is empty is an offset reset.
    Application,
}

/// One snapshot of the settling group and the target partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettlementSample {
    pub group: GroupSample,
    pub partitions: BTreeMap<TopicPartition, PartitionSample>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSample {
    pub kind: SettlingKind,
    /// Whether the group has no members. False if that is unknown.
    pub empty: bool,
    /// The IDs of a share group's members, or `None` if they are unknown.
    pub members: Option<BTreeSet<String>>,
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

impl PartitionSample {
    /// The offset below which the group is done with every record. The start offset of an idle
    /// share group trails behind that.
    pub fn finished_until(&self) -> Option<i64> {
        if self.lag == Some(0) {
            Some(self.high_watermark)
        } else {
            self.start
        }
    }

    /// The number of offsets that the group is done with, in order or not.
    pub fn processed(&self) -> Option<i64> {
        Some(self.high_watermark - self.lag?)
    }
}

/// The settlement state of a set of sent messages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settlement {
    pub settled: u64,
    pub pending: u64,
    /// The messages deleted from the target before they were known to have settled.
    pub expired: u64,
    /// The number of [skipped](WatchedMessages::skipped) messages.
    pub skipped: u64,
    /// The group has certainly processed none of the messages, either in order or out of order.
    pub none_processed: bool,
    /// Some messages settled although the group may have been empty, so its offsets may have been
    /// altered.
    pub group_was_empty: bool,
    /// Why the pending messages have not settled.
    pub cause: UnsettledCause,
}

/// The offsets of sent messages, by target partition.
pub type Offsets = BTreeMap<TopicPartition, OffsetSet>;

fn count(offsets: &Offsets) -> u64 {
    offsets.values().map(OffsetSet::len).sum()
}

/// Messages that are watched until each has settled, expired or been skipped. A settled message
/// stays settled, even if the target's retention deletes it later.
#[derive(Clone, Debug, Default)]
pub struct WatchedMessages {
    /// The state of each partition before the first send to it.
    baseline: SettlementSample,
    unsettled: Offsets,
    settled: u64,
    expired: Offsets,
    skipped: Offsets,
    /// An event that invalidated the offsets while messages were unsettled. It is permanent,
    /// because a failure may have been lost.
    invalidation: Option<UnsettledCause>,
    group_was_empty: bool,
}

impl WatchedMessages {
    /// Starts watching the `unsettled` offsets.
    pub fn new(unsettled: Offsets, baseline: SettlementSample) -> Self {
        Self {
            baseline,
            unsettled,
            ..Self::default()
        }
    }

    /// Sets the baseline for the messages about to be sent. While earlier messages are unsettled,
    /// their baseline is kept.
    pub fn set_baseline(&mut self, before: SettlementSample) {
        if self.is_empty() {
            self.baseline.group = before.group;
            self.baseline.partitions.extend(before.partitions);
        } else {
            for (partition, sampled) in before.partitions {
                self.baseline.partitions.entry(partition).or_insert(sampled);
            }
        }
    }

    /// The group's lag before the first send to the partition.
    pub fn baseline_lag(&self, partition: &TopicPartition) -> Option<i64> {
        self.baseline.partitions.get(partition)?.lag
    }

    pub fn has_baseline(&self, partition: &TopicPartition) -> bool {
        self.baseline.partitions.contains_key(partition)
    }

    pub fn add(&mut self, partition: TopicPartition, offsets: &OffsetSet) {
        self.unsettled
            .entry(partition)
            .or_default()
            .union_with(offsets);
    }

    /// Whether the message is unsettled, expired or skipped.
    pub fn lacks_success(&self, target: &Coordinates) -> bool {
        let partition = target.topic_partition();
        [&self.unsettled, &self.expired, &self.skipped]
            .iter()
            .filter_map(|offsets| offsets.get(&partition))
            .any(|offsets| offsets.contains(target.offset))
    }

    /// Stops watching a message that returned.
    pub fn forget(&mut self, target: &Coordinates) {
        for offsets in [&mut self.unsettled, &mut self.skipped] {
            if let Some(offsets) = offsets.get_mut(&target.topic_partition()) {
                offsets.remove(target.offset);
            }
        }
    }

    /// Stops waiting for those of the messages that are unsettled, because nothing can confirm them
    /// any more. Returns them.
    pub fn skip(&mut self, messages: &Offsets) -> Offsets {
        let mut skipped = Offsets::new();
        for (partition, offsets) in messages {
            let Some(unsettled) = self.unsettled.get_mut(partition) else {
                continue;
            };
            let mut removed = unsettled.clone();
            unsettled.subtract(offsets);
            removed.subtract(unsettled);
            self.skipped
                .entry(partition.clone())
                .or_default()
                .union_with(&removed);
            skipped.insert(partition.clone(), removed);
        }
        skipped
    }

    /// Whether [`Self::judge_with`] would settle another message.
    pub fn would_settle(
        &self,
        before: &SettlementSample,
        current: &SettlementSample,
        hold: &Hold,
    ) -> bool {
        !self.is_empty() && self.clone().judge_with(before, current, hold).settled > self.settled
    }

    /// Returns the messages that [`Self::judge_with`] would settle.
    pub fn settling(
        &self,
        before: &SettlementSample,
        current: &SettlementSample,
        hold: &Hold,
    ) -> Offsets {
        let mut judged = self.clone();
        judged.judge_with(before, current, hold);
        let mut settling = self.unsettled.clone();
        for (partition, others) in [judged.unsettled, judged.expired, judged.skipped]
            .into_iter()
            .flatten()
        {
            settling.entry(partition).or_default().subtract(&others);
        }
        settling
    }

    pub fn merge(&mut self, other: WatchedMessages) {
        self.set_baseline(other.baseline);
        for (partition, offsets) in &other.unsettled {
            self.add(partition.clone(), offsets);
        }
        self.settled += other.settled;
        for (partition, offsets) in other.expired {
            self.expired
                .entry(partition)
                .or_default()
                .union_with(&offsets);
        }
        for (partition, offsets) in other.skipped {
            self.skipped
                .entry(partition)
                .or_default()
                .union_with(&offsets);
        }
        self.invalidation = self.invalidation.take().or(other.invalidation);
        self.group_was_empty |= other.group_was_empty;
    }

    /// Notes that failures may have been lost, so the messages that are unsettled now can never be
    /// confirmed as settled.
    pub fn invalidate(&mut self, cause: UnsettledCause) {
        if !self.is_empty() {
            self.invalidation.get_or_insert(cause);
        }
    }

    pub fn invalidation(&self) -> Option<&UnsettledCause> {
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
            skipped: count(&self.skipped),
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

    /// The messages that the group's offsets passed without showing that a consumer received them.
    /// Such messages are neither settled nor pending.
    pub fn skipped(&self) -> &Offsets {
        &self.skipped
    }

    /// The unsettled messages below the group's start offset, which the group will not receive any
    /// more. Right after the start offset moves, this includes messages that the next sample will
    /// settle.
    pub fn passed(&self, current: &SettlementSample) -> Offsets {
        let mut passed = Offsets::new();
        for (partition, unsettled) in &self.unsettled {
            let Some(start) = current
                .partitions
                .get(partition)
                .and_then(|sampled| sampled.start)
            else {
                continue;
            };
            let offsets = unsettled.within(0, start);
            if !offsets.is_empty() {
                passed.insert(partition.clone(), offsets);
            }
        }
        passed
    }

    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.unsettled.keys()
    }

    /// Judges the unsettled messages against the two most recent samples.
    pub fn judge(&mut self, before: &SettlementSample, current: &SettlementSample) -> Settlement {
        self.judge_with(before, current, &Hold::default())
    }

    /// Like [`Self::judge`], but the messages that `hold` names stay pending.
    pub fn judge_with(
        &mut self,
        before: &SettlementSample,
        current: &SettlementSample,
        hold: &Hold,
    ) -> Settlement {
        let nothing_resolved =
            self.settled == 0 && count(&self.expired) == 0 && count(&self.skipped) == 0;
        let mut settlement = Settlement {
            none_processed: nothing_resolved,
            ..Settlement::default()
        };
        if let Some(subject) = self
            .baseline
            .group
            .find_change(&before.group, &current.group)
        {
            self.invalidate(UnsettledCause::Changed { subject });
        } else if self.start_was_deleted(before, current) {
            self.invalidate(UnsettledCause::Changed {
                subject: START_OFFSET_DELETED,
            });
        }
        let invalidation = self.invalidation.clone();
        let may_have_been_empty = skipped::may_have_been_empty(&before.group, &current.group);
        for (partition, unsettled) in self
            .unsettled
            .iter_mut()
            .filter(|(_, unsettled)| !unsettled.is_empty())
        {
            let [baseline, previous, latest] =
                [&self.baseline, before, current].map(|sample| sample.partitions.get(partition));
            let mut judgment = match (&invalidation, [baseline, previous, latest]) {
                (None, [Some(baseline), Some(previous), Some(latest)]) => judge_partition(
                    partition,
                    [baseline, previous, latest],
                    unsettled,
                    &current.group,
                ),
                (Some(cause), _) => Judgment::undecided(cause.clone()),
                (None, _) => Judgment::undecided(UnsettledCause::Waiting),
            };
            if let Some(cause) = hold.withhold(partition, &mut judgment.settled) {
                judgment.cause = cause;
            }
            // The first sample of a partition that was just added is compared with the baseline.
            let earlier = if previous.is_some() {
                before
            } else {
                &self.baseline
            };
            let skipped = skipped::find(partition, earlier, current, unsettled);
            if !skipped.is_empty() && !judgment.cause.invalidates_offsets() {
                unsettled.subtract(&skipped);
                self.skipped
                    .entry(partition.clone())
                    .or_default()
                    .union_with(&skipped);
            }
            self.group_was_empty |=
                may_have_been_empty && start_passes(previous.or(baseline), latest, unsettled);
            self.settled += judgment.settled.len();
            self.expired
                .entry(partition.clone())
                .or_default()
                .union_with(&judgment.expired);
            unsettled.subtract(&judgment.settled);
            unsettled.subtract(&judgment.expired);
            settlement.none_processed &= judgment.none_processed;
            if (settlement.cause == UnsettledCause::Waiting || judgment.cause.invalidates_offsets())
                && !unsettled.is_empty()
            {
                settlement.cause = judgment.cause;
            }
        }
        Settlement {
            none_processed: settlement.none_processed,
            cause: settlement.cause,
            ..self.settlement()
        }
    }

    /// Whether the group's members have left before it passed all messages, as when one of those
    /// kills the consumer.
    pub fn has_lost_members(&self, before: &SettlementSample, current: &SettlementSample) -> bool {
        let had_members = !self.baseline.group.empty || !before.group.empty;
        had_members && current.group.empty && count(&self.passed(current)) < count(&self.unsettled)
    }

    /// Whether the group's offsets were deleted, which is possible only while the group has no
    /// members.
    fn start_was_deleted(&self, before: &SettlementSample, current: &SettlementSample) -> bool {
        let had_members = !before.group.empty
            && !current.group.empty
            && before.group.epoch == current.group.epoch;
        if had_members {
            return false;
        }
        let has_start = |sample: &SettlementSample, partition| {
            sample
                .partitions
                .get(partition)
                .map(|sampled| sampled.start.is_some())
        };
        let mut unsettled = self
            .unsettled
            .iter()
            .filter(|(_, unsettled)| !unsettled.is_empty());
        unsettled.any(|(partition, _)| {
            has_start(current, partition) == Some(false)
                && [&self.baseline, before]
                    .iter()
                    .any(|earlier| has_start(earlier, partition) == Some(true))
        })
    }
}

/// Whether the start offset moved past any of the `unsettled` offsets between the two samples.
fn start_passes(
    before: Option<&PartitionSample>,
    current: Option<&PartitionSample>,
    unsettled: &OffsetSet,
) -> bool {
    let (Some(before), Some(current)) = (before, current) else {
        return false;
    };
    let Some(start) = current.start else {
        return false;
    };
    !unsettled
        .within(before.start.unwrap_or(0), start)
        .is_empty()
}

struct Judgment {
    settled: OffsetSet,
    expired: OffsetSet,
    none_processed: bool,
    cause: UnsettledCause,
}

impl Judgment {
    fn undecided(cause: UnsettledCause) -> Self {
        Self {
            settled: OffsetSet::default(),
            expired: OffsetSet::default(),
            none_processed: false,
            cause,
        }
    }
}

impl GroupSample {
    /// Names a relevant group or cluster setting that differs from this baseline in either sample.
    fn find_change(&self, before: &Self, current: &Self) -> Option<&'static str> {
        let differs =
            |differ: fn(&Self, &Self) -> bool| differ(self, before) || differ(self, current);
        let changes = [
            (
                differs(|baseline, sample| baseline.isolation != sample.isolation),
                "group's share.isolation.level",
            ),
            (
                differs(|baseline, sample| baseline.dead_letter_topic != sample.dead_letter_topic),
                "group's dead-letter topic",
            ),
            (
                differs(|baseline, sample| baseline.share_version != sample.share_version),
                "cluster's share.version",
            ),
            // A group's epoch only grows, but a coordinator that has just started may report an
            // older one once.
            (
                self.epoch > before.epoch.max(current.epoch),
                "group (recreated)",
            ),
        ];
        changes
            .into_iter()
            .find_map(|(has_changed, subject)| has_changed.then_some(subject))
    }

    /// Whether an open transaction blocks the group. A consumer group's isolation level is unknown,
    /// so it is assumed to.
    fn awaits_transactions(&self) -> bool {
        self.kind != SettlingKind::Share || self.isolation == "read_committed"
    }
}

fn judge_partition(
    partition: &TopicPartition,
    [baseline, before, current]: [&PartitionSample; 3],
    unsettled: &OffsetSet,
    group: &GroupSample,
) -> Judgment {
    if baseline.topic_id != current.topic_id {
        return Judgment::undecided(UnsettledCause::Changed {
            subject: "topic (recreated)",
        });
    }
    let cause = pending_cause(partition, current, unsettled, group);
    let (Some(previous_start), Some(start)) = (before.start, current.start) else {
        return match (baseline.start, current.start) {
            (Some(_), None) => Judgment::undecided(UnsettledCause::Changed {
                subject: START_OFFSET_DELETED,
            }),
            (_, start) => Judgment {
                none_processed: start.is_none(),
                ..Judgment::undecided(cause)
            },
        };
    };
    if start < previous_start || baseline.start.is_some_and(|first| start < first) {
        return Judgment::undecided(UnsettledCause::Changed {
            subject: "group's start offset (moved back)",
        });
    }
    if let Some(offset) = beyond_end(baseline, previous_start, current, unsettled) {
        return Judgment::undecided(UnsettledCause::BeyondEnd {
            partition: partition.clone(),
            offset,
        });
    }
    // The broker advances the start offset along with the log start offset. A record was therefore
    // processed, rather than deleted, only if the earlier sample saw it below the start offset and
    // still in the log.
    let in_order = unsettled.within(before.log_start, previous_start);
    let settled = if all_processed(before, current, unsettled) {
        unsettled.clone()
    } else {
        in_order
    };
    let mut expired = unsettled.within(0, current.log_start);
    expired.subtract(&settled);
    let is_blocked = group.isolation == "read_committed"
        && matches!(cause, UnsettledCause::OpenTransaction { .. });
    let none_processed = settled.is_empty()
        && !is_blocked
        && nothing_processed(baseline, current, start, unsettled, group.kind);
    Judgment {
        settled,
        expired,
        none_processed,
        cause,
    }
}

/// Returns the start offset if it is past the end of the log, or was before the messages were sent.
/// The end comes from the later sample, because a consumer can advance while a single sample is
/// being taken.
fn beyond_end(
    baseline: &PartitionSample,
    previous_start: i64,
    current: &PartitionSample,
    unsettled: &OffsetSet,
) -> Option<i64> {
    let first = unsettled.first()?;
    let skipped = |start: &i64| baseline.high_watermark <= first && first < *start;
    baseline
        .start
        .filter(skipped)
        .or(Some(previous_start).filter(|start| *start > current.high_watermark))
}

/// Whether two identical samples show lag 0, the log extends past the last sent offset, and no sent
/// record was deleted.
fn all_processed(
    before: &PartitionSample,
    current: &PartitionSample,
    unsettled: &OffsetSet,
) -> bool {
    let (Some(first), Some(last)) = (unsettled.first(), unsettled.last()) else {
        return true;
    };
    before == current
        && current.lag == Some(0)
        && current.high_watermark > last
        && current.log_start <= first
}

/// Whether the start offset has not reached the sent messages and no later record was processed out
/// of order. The high watermark minus the lag counts the processed records. It must equal the start
/// offset or, because the start offset trails by one write, be unchanged since the first send. For
/// a consumer group, only committed work counts.
fn nothing_processed(
    baseline: &PartitionSample,
    current: &PartitionSample,
    start: i64,
    unsettled: &OffsetSet,
    kind: SettlingKind,
) -> bool {
    let not_reached = unsettled.first().is_some_and(|first| start <= first);
    let none_out_of_order = || {
        current
            .processed()
            .is_some_and(|count| count == start || baseline.processed() == Some(count))
    };
    not_reached && (kind != SettlingKind::Share || none_out_of_order())
}

fn pending_cause(
    partition: &TopicPartition,
    current: &PartitionSample,
    unsettled: &OffsetSet,
    group: &GroupSample,
) -> UnsettledCause {
    let partition = partition.clone();
    let (Some(start), Some(first)) = (current.start, unsettled.first()) else {
        return UnsettledCause::Waiting;
    };
    if current.log_start > start {
        UnsettledCause::LagUnreliable { partition }
    } else if current.last_stable < current.high_watermark && group.awaits_transactions() {
        UnsettledCause::OpenTransaction { partition }
    } else if group.kind == SettlingKind::Application && unsettled.last() >= Some(start) {
        UnsettledCause::CommittedAt {
            partition,
            offset: start,
        }
    } else if start < first {
        UnsettledCause::BlockedAt {
            partition,
            offset: start,
        }
    } else {
        UnsettledCause::Waiting
    }
}

#[cfg(test)]
mod tests;
