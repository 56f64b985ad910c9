//! Settled, or not: what the share group's offsets say of the messages that were sent. Pure.
//!
//! The rules and why each is there:
//! - The start offset is one state write behind, so `lag = 0` counts as well as `start > last offset`; the two numbers
//!   are read without one lock, so lag 0 needs two equal samples.
//! - Records below the log start were deleted, perhaps unread: expired, not settled.
//! - Any other change (another topic under the name, another isolation level, dead-letter topic or feature level)
//!   makes the answer undecided: messages may have been skipped or failures lost.
//! - Something held earlier in the partition keeps start offset and lag where they are: that is "blocked at", not
//!   "failed".
//! - A start offset that was there and is gone may begin again beyond ours: nothing that is open then is ever settled.
//! - Offsets can be altered while a group is empty. A start offset that moves then settles, with a warning.
//! - A start offset can be altered to beyond the end of the log, or the log be cut below it: what is appended before it is
//!   never read, so it is not settled.
//! - An ordinary consumer group tells its committed offset alone: it takes the place of the start offset, and there is no
//!   lag that would count what was done out of order.

mod cause;

pub use self::cause::Cause;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::{Coordinates, TopicId, TopicPartition};
use std::collections::BTreeMap;

const GONE: &str = "group's start offset (gone)";

/// One look at the settling group and the partitions that were sent to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub group: GroupSample,
    pub partitions: BTreeMap<TopicPartition, PartitionSample>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSample {
    /// An ordinary consumer group: `start` is what it has committed, and there is no lag.
    pub commits: bool,
    /// It has no member. False where that is not known.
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
    /// The last stable offset: below the high watermark while a transaction is open.
    pub stable: i64,
    pub start: Option<i64>,
    pub lag: Option<i64>,
}

/// How a set of sent messages stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    pub settled: u64,
    pub pending: u64,
    /// Deleted from the target before they were known to be settled.
    pub expired: u64,
    /// Nothing of it is done, beyond doubt: neither in order nor out of order.
    pub surely_none: bool,
    /// The group's start offset passed some of it while the group had no member: its offsets may have been altered.
    pub group_was_empty: bool,
    /// Why the pending ones are.
    pub cause: Cause,
}

/// Offsets that were sent, by partition of the target.
pub type Offsets = BTreeMap<TopicPartition, OffsetSet>;

/// Messages that are watched until each is settled or expired. What was once known to be settled stays so: later
/// retention of the target cannot undo it.
#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// What was so before the first send to each partition.
    base: Sample,
    open: Offsets,
    settled: u64,
    expired: Offsets,
    /// What happened while messages were open. For good: a failure in that time may have got lost.
    disturbed: Option<Cause>,
    group_was_empty: bool,
}

impl Watched {
    /// Messages that are judged from `base` on.
    pub fn of(open: Offsets, base: Sample) -> Self {
        Self { base, open, ..Self::default() }
    }

    /// Takes in what is so before the next messages are sent: by that they are judged, unless some are open that were sent before.
    pub fn begin(&mut self, before: Sample) {
        if self.is_empty() {
            self.base.group = before.group;
            self.base.partitions.extend(before.partitions);
        } else {
            before.partitions.into_iter().for_each(|(at, seen)| _ = self.base.partitions.entry(at).or_insert(seen));
        }
    }

    /// Whether it knows what was so before the first send to it.
    pub fn knows(&self, partition: &TopicPartition) -> bool {
        self.base.partitions.contains_key(partition)
    }

    pub fn add(&mut self, partition: TopicPartition, offsets: &OffsetSet) {
        self.open.entry(partition).or_default().union_with(offsets);
    }

    /// A message that came back is not watched any more.
    pub fn forget(&mut self, at: &Coordinates) {
        if let Some(open) = self.open.get_mut(&at.topic_partition()) {
            open.remove(at.offset);
        }
    }

    pub fn absorb(&mut self, other: Watched) {
        self.begin(other.base);
        for (partition, offsets) in &other.open {
            self.add(partition.clone(), offsets);
        }
        self.settled += other.settled;
        for (partition, offsets) in other.expired {
            self.expired.entry(partition).or_default().union_with(&offsets);
        }
        self.disturbed = self.disturbed.take().or(other.disturbed);
        self.group_was_empty |= other.group_was_empty;
    }

    /// Notes that failures may have got lost: nothing that is open now can be known to be settled any more.
    pub fn disturb(&mut self, cause: Cause) {
        if !self.is_empty() {
            self.disturbed.get_or_insert(cause);
        }
    }

    pub fn disturbance(&self) -> Option<&Cause> {
        self.disturbed.as_ref()
    }

    /// Counts messages that were known to be settled before.
    pub fn add_settled(&mut self, count: u64) {
        self.settled += count;
    }

    /// As far as it was judged.
    pub fn standing(&self) -> Standing {
        let pending = self.open.values().map(OffsetSet::len).sum();
        let (settled, expired, group_was_empty) = (self.settled, count(&self.expired), self.group_was_empty);
        Standing { settled, expired, pending, group_was_empty, ..Standing::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.open.values().all(OffsetSet::is_empty)
    }

    pub fn open(&self) -> &Offsets {
        &self.open
    }

    pub fn expired(&self) -> &Offsets {
        &self.expired
    }

    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.open.keys()
    }

    /// Judges what is still open by the last two samples.
    pub fn judge(&mut self, before: &Sample, now: &Sample) -> Standing {
        let first_look = self.settled == 0 && count(&self.expired) == 0;
        let mut standing = Standing { surely_none: first_look, ..Standing::default() };
        let changed = self.base.group.find_change(&before.group, &now.group);
        let gone = || self.has_lost_start(before, now).then_some(GONE);
        if let Some(what) = changed.or_else(gone) {
            self.disturb(Cause::Changed { what });
        }
        let disturbed = self.disturbed.clone();
        for (partition, open) in self.open.iter_mut().filter(|(_, open)| !open.is_empty()) {
            let seen = [&self.base, before, now].map(|sample| sample.partitions.get(partition));
            let someone = !before.group.empty && !now.group.empty;
            self.group_was_empty |= !someone && passes(seen[1].or(seen[0]), seen[2], open);
            let judged = match (&disturbed, seen) {
                (None, [Some(base), Some(before), Some(seen)]) => {
                    judge_partition(partition, [base, before, seen], open, &now.group)
                }
                (Some(cause), _) => Judged::undecided(cause.clone()),
                (None, _) => Judged::undecided(Cause::Waiting),
            };
            self.settled += judged.settled.len();
            self.expired.entry(partition.clone()).or_default().union_with(&judged.expired);
            open.subtract(&judged.settled);
            open.subtract(&judged.expired);
            standing.pending += open.len();
            standing.surely_none &= judged.surely_none;
            if (standing.cause == Cause::Waiting || judged.cause.is_doubt()) && !open.is_empty() {
                standing.cause = judged.cause;
            }
        }
        let group_was_empty = self.group_was_empty;
        Standing { settled: self.settled, expired: count(&self.expired), group_was_empty, ..standing }
    }

    /// Somebody has deleted the group's offsets, which can be done only while it has no member.
    fn has_lost_start(&self, before: &Sample, now: &Sample) -> bool {
        let had_members = !before.group.empty && !now.group.empty && before.group.epoch == now.group.epoch;
        if had_members {
            return false;
        }
        let seen = |sample: &Sample, at| sample.partitions.get(at).map(|seen| seen.start.is_some());
        let mut open = self.open.iter().filter(|(_, open)| !open.is_empty());
        open.any(|(at, _)| {
            seen(now, at) == Some(false) && [&self.base, before].iter().any(|was| seen(was, at) == Some(true))
        })
    }
}

/// Whether the start offset moves over some of ours from one sample to the next.
fn passes(before: Option<&PartitionSample>, now: Option<&PartitionSample>, open: &OffsetSet) -> bool {
    let (Some(before), Some(now)) = (before, now) else { return false };
    let Some(start) = now.start else { return false };
    !open.within(before.start.unwrap_or(0), start).is_empty()
}

struct Judged {
    settled: OffsetSet,
    expired: OffsetSet,
    surely_none: bool,
    cause: Cause,
}

impl Judged {
    fn undecided(cause: Cause) -> Self {
        Self { settled: OffsetSet::default(), expired: OffsetSet::default(), surely_none: false, cause }
    }
}

impl GroupSample {
    /// What of the group and cluster is not as it was, or was not at the look before, if anything that matters.
    fn find_change(&self, before: &Self, now: &Self) -> Option<&'static str> {
        let differs = |is_other: fn(&Self, &Self) -> bool| is_other(self, before) || is_other(self, now);
        let changes = [
            (differs(|was, is| was.isolation != is.isolation), "group's share.isolation.level"),
            (differs(|was, is| was.dead_letter_topic != is.dead_letter_topic), "group's dead-letter topic"),
            (differs(|was, is| was.share_version != is.share_version), "cluster's share.version"),
            // A group's epoch only grows; once an older one may be told, by a coordinator that has just begun.
            (self.epoch > before.epoch.max(now.epoch), "group (made anew)"),
        ];
        changes.into_iter().find_map(|(is_so, what)| is_so.then_some(what))
    }

    /// Whether an open transaction holds it back. What an ordinary consumer group asks for is not known.
    fn awaits_transactions(&self) -> bool {
        self.commits || self.isolation == "read_committed"
    }
}

fn judge_partition(
    partition: &TopicPartition,
    [base, before, now]: [&PartitionSample; 3],
    open: &OffsetSet,
    group: &GroupSample,
) -> Judged {
    if base.topic_id != now.topic_id {
        return Judged::undecided(Cause::Changed { what: "topic (made anew under its name)" });
    }
    let cause = why_pending(partition, now, open, group);
    let (Some(start_before), Some(start)) = (before.start, now.start) else {
        return match (base.start, now.start) {
            (Some(_), None) => Judged::undecided(Cause::Changed { what: GONE }),
            (_, start) => Judged { surely_none: start.is_none(), ..Judged::undecided(cause) },
        };
    };
    if start < start_before || base.start.is_some_and(|first| start < first) {
        return Judged::undecided(Cause::Changed { what: "group's start offset (moved back)" });
    }
    if let Some(offset) = beyond_end(base, start_before, now, open) {
        return Judged::undecided(Cause::BeyondEnd { partition: partition.clone(), offset });
    }
    // The broker moves the start offset along with the log start, so only what the earlier sample saw below the start
    // offset and still in the log was surely done rather than deleted.
    let in_order = open.within(before.log_start, start_before);
    let settled = if all_done(before, now, open) { open.clone() } else { in_order };
    let mut expired = open.within(0, now.log_start);
    expired.subtract(&settled);
    let is_held = group.isolation == "read_committed" && matches!(cause, Cause::OpenTransaction { .. });
    let surely_none = settled.is_empty() && !is_held && nothing_done(base, now, start, open, group.commits);
    Judged { settled, expired, surely_none, cause }
}

/// The start offset if it says nothing of ours, as it is, or was before they were sent, beyond the end of the log. The end
/// is taken from the later look: a consumer may be faster than one look is whole.
fn beyond_end(base: &PartitionSample, before: i64, now: &PartitionSample, open: &OffsetSet) -> Option<i64> {
    let first = open.first()?;
    let skipped = |start: &i64| base.high_watermark <= first && first < *start;
    base.start.filter(skipped).or(Some(before).filter(|start| *start > now.high_watermark))
}

/// Lag 0 twice in a row with nothing moved between, past our last offset, and nothing of ours deleted.
fn all_done(before: &PartitionSample, now: &PartitionSample, open: &OffsetSet) -> bool {
    let (Some(first), Some(last)) = (open.first(), open.last()) else { return true };
    before == now && now.lag == Some(0) && now.high_watermark > last && now.log_start <= first
}

/// The start offset has not reached ours, and nothing beyond it is done out of order: neither at all nor, as the start
/// offset is one write behind, since before our first send. High watermark less lag counts what is done. A consumer group
/// that has committed nothing has done nothing that would outlast it.
fn nothing_done(base: &PartitionSample, now: &PartitionSample, start: i64, open: &OffsetSet, commits: bool) -> bool {
    let done = |sample: &PartitionSample| Some(sample.high_watermark - sample.lag?);
    let not_reached = open.first().is_some_and(|first| start <= first);
    let none_out_of_order = || done(now).is_some_and(|count| count == start || done(base) == Some(count));
    not_reached && (commits || none_out_of_order())
}

/// Why the group has not got further.
fn why_pending(partition: &TopicPartition, now: &PartitionSample, open: &OffsetSet, group: &GroupSample) -> Cause {
    let partition = partition.clone();
    let (Some(start), Some(first)) = (now.start, open.first()) else { return Cause::Waiting };
    if now.log_start > start {
        Cause::LagUnreliable { partition }
    } else if now.stable < now.high_watermark && group.awaits_transactions() {
        Cause::OpenTransaction { partition }
    } else if start < first {
        Cause::BlockedAt { partition, offset: start }
    } else {
        Cause::Waiting
    }
}

#[cfg(test)]
mod tests;
