//! Determines which sent messages may never have been processed. The ledger lists them, which makes
//! them open again. No I/O.

use super::offsets::{Offsets, SettlementSample, SettlingKind, WatchedMessages};
use super::returns::SentIndex;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::Unconfirmed;
use crate::time::now;

/// The contents of one replay's `unconfirmed` entry, as offsets in the dead-letter topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnconfirmedMessages {
    /// Deleted from the target before they settled.
    pub expired: PartitionSets,
    /// Out of the group's reach, with nothing to show that a consumer processed them.
    pub skipped: PartitionSets,
    /// The messages in `skipped` that may have returned.
    pub ambiguous: PartitionSets,
    /// The messages in `ambiguous` for which another record was sent.
    pub wrong_record: PartitionSets,
    /// Returned where no queue shows them. These are open again, but not unconfirmed.
    pub taken_back: PartitionSets,
    /// Settled or returned after the replay had stopped, and so not unconfirmed either.
    pub resolved: PartitionSets,
    /// The messages in `resolved` that were certainly processed.
    pub processed: PartitionSets,
    /// The messages in `resolved` that returned.
    pub returned: PartitionSets,
}

impl UnconfirmedMessages {
    pub fn from_entry(entry: Unconfirmed) -> Self {
        let Unconfirmed {
            expired,
            skipped,
            ambiguous,
            wrong_record,
            taken_back,
            resolved,
            processed,
            returned,
            ..
        } = entry;
        Self {
            expired,
            skipped,
            ambiguous,
            wrong_record,
            taken_back,
            resolved,
            processed,
            returned,
        }
    }

    pub fn skipped(skipped: PartitionSets) -> Self {
        Self {
            skipped,
            ..Self::default()
        }
    }

    /// The unconfirmed ones among the `watched` messages. Returns must have been read after
    /// `sample` was taken.
    ///
    /// If the group's offsets are in doubt, a message that they have passed can never settle: it
    /// may not have been delivered, or its dead letter may have been lost.
    pub fn find(
        watched: &WatchedMessages,
        is_in_doubt: bool,
        sample: &SettlementSample,
        index: &SentIndex,
    ) -> Self {
        let mut found = Self {
            expired: index.dead_letters_at(watched.expired()),
            skipped: index.dead_letters_at(watched.skipped()),
            ..Self::default()
        };
        if is_in_doubt {
            for offsets in [watched.passed(sample), deleted(watched.unsettled(), sample)] {
                found.skipped.add(&index.dead_letters_at(&offsets));
            }
        }
        found
    }

    /// Adds the messages that are not listed yet. A listed message keeps its cause.
    pub fn add(&mut self, other: &Self) {
        self.expired.add(&other.expired);
        self.expired.subtract(&self.skipped);
        self.skipped.add(&other.skipped);
        self.skipped.subtract(&self.expired);
        self.ambiguous.add(&other.ambiguous);
        self.wrong_record.add(&other.wrong_record);
        self.taken_back.add(&other.taken_back);
        self.resolved.add(&other.resolved);
        self.processed.add(&other.processed);
        self.returned.add(&other.returned);
    }

    pub fn remove(&mut self, messages: &PartitionSets) {
        self.expired.subtract(messages);
        self.skipped.subtract(messages);
        self.ambiguous.subtract(messages);
        self.wrong_record.subtract(messages);
        self.processed.subtract(messages);
    }

    pub fn all(&self) -> PartitionSets {
        let mut all = self.expired.clone();
        all.add(&self.skipped);
        all
    }

    pub fn is_empty(&self) -> bool {
        self.expired.count() + self.skipped.count() == 0
    }

    pub fn to_entry(&self, uid: &str) -> Unconfirmed {
        let Self {
            expired,
            skipped,
            ambiguous,
            wrong_record,
            taken_back,
            resolved,
            processed,
            returned,
        } = self.clone();
        Unconfirmed {
            uid: uid.into(),
            expired,
            skipped,
            ambiguous,
            wrong_record,
            taken_back,
            resolved,
            processed,
            returned,
            at: now(),
        }
    }
}

/// The `offsets` that are no longer in their partition's log.
pub fn deleted(offsets: &Offsets, sample: &SettlementSample) -> Offsets {
    let mut deleted = Offsets::new();
    for (partition, offsets) in offsets {
        if let Some(sampled) = sample.partitions.get(partition) {
            deleted.insert(partition.clone(), offsets.within(0, sampled.log_start));
        }
    }
    deleted.retain(|_, offsets| !offsets.is_empty());
    deleted
}

/// The epoch of a group that has no members and has passed none of the `watched` messages. For as
/// long as the epoch stays the same, no consumer has joined, so a later watch can tell that any
/// message passed in between was skipped. A consumer group's epoch is always 0, so a consumer that
/// comes and goes in between leaves its messages unconfirmed.
pub fn idle_epoch(watched: &WatchedMessages, sample: &SettlementSample) -> Option<i32> {
    let is_idle =
        has_no_consumer(sample) && !watched.is_empty() && watched.passed(sample).is_empty();
    is_idle.then_some(sample.group.epoch)
}

/// The `watched` messages that the group has skipped since it was idle at `epoch`. Deleted ones are
/// expired instead.
pub fn skipped_since(epoch: i32, watched: &WatchedMessages, sample: &SettlementSample) -> Offsets {
    if !has_no_consumer(sample) || sample.group.epoch != epoch {
        return Offsets::new();
    }
    let mut passed = watched.passed(sample);
    for (partition, deleted) in deleted(&passed, sample) {
        passed.entry(partition).or_default().subtract(&deleted);
    }
    passed
}

/// Whether the group passed `watched` messages between two watches, and had no members at the start
/// or the end of that gap.
pub fn may_have_skipped(
    idle_epoch: Option<i32>,
    watched: &WatchedMessages,
    sample: &SettlementSample,
) -> bool {
    (idle_epoch.is_some() || is_empty_share_group(sample)) && !watched.passed(sample).is_empty()
}

/// The `watched` messages that the group is done with, in order or not. Deleted ones are expired
/// instead.
pub fn finished(watched: &WatchedMessages, sample: &SettlementSample) -> Offsets {
    let mut finished = Offsets::new();
    for (partition, offsets) in watched.unsettled() {
        let Some(sampled) = sample.partitions.get(partition) else {
            continue;
        };
        let until = sampled.finished_until().unwrap_or(0);
        if until > sampled.log_start {
            finished.insert(partition.clone(), offsets.within(sampled.log_start, until));
        }
    }
    finished
}

/// A consumer that assigns its own partitions is never a member.
pub fn has_no_consumer(sample: &SettlementSample) -> bool {
    sample.group.empty && sample.group.kind != SettlingKind::Consumer
}

fn is_empty_share_group(sample: &SettlementSample) -> bool {
    sample.group.empty && sample.group.kind == SettlingKind::Share
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::settle::offsets::{GroupSample, PartitionSample};
    use crate::kafka::{TopicId, TopicPartition};

    fn sets(from: i64, until: i64) -> PartitionSets {
        PartitionSets::from([(0, (from..until).collect())])
    }

    fn offsets(from: i64, until: i64) -> Offsets {
        Offsets::from([(TopicPartition::new("orders", 0), (from..until).collect())])
    }

    fn empty_group(epoch: i32, log_start: i64, start: i64) -> SettlementSample {
        let partition = PartitionSample {
            topic_id: TopicId::nil(),
            log_start,
            high_watermark: 20,
            last_stable: 20,
            start: Some(start),
            lag: Some(20 - start),
        };
        SettlementSample {
            group: GroupSample {
                empty: true,
                epoch,
                ..GroupSample::default()
            },
            partitions: [(TopicPartition::new("orders", 0), partition)].into(),
        }
    }

    #[test]
    fn listed_message_keeps_its_cause() {
        let mut messages = UnconfirmedMessages {
            expired: sets(0, 2),
            skipped: sets(2, 4),
            ..Default::default()
        };
        messages.add(&UnconfirmedMessages::default());
        messages.add(&UnconfirmedMessages {
            expired: sets(1, 3),
            skipped: sets(0, 6),
            ..Default::default()
        });
        assert_eq!(
            messages,
            UnconfirmedMessages {
                expired: sets(0, 2),
                skipped: sets(2, 6),
                ..Default::default()
            }
        );
    }

    #[test]
    fn reset_between_two_watches_is_noticed() {
        let watched = WatchedMessages::new(offsets(10, 20), SettlementSample::default());
        assert_eq!(idle_epoch(&watched, &empty_group(4, 0, 10)), Some(4));
        assert_eq!(
            idle_epoch(&watched, &empty_group(4, 0, 11)),
            None,
            "the next sample may settle the first message"
        );
        assert_eq!(
            skipped_since(4, &watched, &empty_group(4, 0, 15)),
            offsets(10, 15)
        );
        assert_eq!(
            skipped_since(4, &watched, &empty_group(4, 12, 15)),
            offsets(12, 15),
            "the others expired"
        );
        assert_eq!(
            skipped_since(4, &watched, &empty_group(6, 0, 15)),
            Offsets::new(),
            "a consumer came and went"
        );
    }

    #[test]
    fn empty_group_at_either_end_of_a_gap_may_have_skipped_messages() {
        let watched = WatchedMessages::new(offsets(10, 20), SettlementSample::default());
        let mut active = empty_group(5, 0, 20);
        active.group.empty = false;
        assert!(may_have_skipped(None, &watched, &empty_group(5, 0, 20)));
        assert!(may_have_skipped(Some(4), &watched, &active));
        assert!(!may_have_skipped(None, &watched, &active));
        assert!(!may_have_skipped(Some(5), &watched, &empty_group(5, 0, 10)));
    }
}
