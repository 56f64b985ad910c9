//! Finds rewinds by comparing samples of a group's offsets. Pure.
//!
//! A commit that only lags is no evidence, and a rewind that the group catches up on between two
//! samples is invisible.

use crate::kafka::TopicId;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::Rewind;
use crate::time::Millis;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub struct GroupSample {
    pub at: Millis,
    /// The group's state in each source partition, by topic ID and partition.
    pub partitions: BTreeMap<(TopicId, i32), PartitionSample>,
    /// The end offsets of the dead-letter topic. They are read after the group's offsets, so they
    /// include every failure that the group had passed.
    pub dead_letter_ends: BTreeMap<i32, i64>,
    pub topic_names: BTreeMap<TopicId, String>,
}

#[derive(Clone, Debug, Default)]
pub struct PartitionSample {
    /// How far the group has come, or `None` if it has no offset.
    pub progress: Option<Progress>,
    /// The IDs of the members that may read the partition.
    pub members: Vec<String>,
    /// Whether the partition certainly has no owner. A classic group also hides the owners that
    /// stay through a rebalance.
    pub is_revoked: bool,
    pub highest_failure: Option<i64>,
}

impl PartitionSample {
    fn is_stopped_at(&self, offset: i64) -> bool {
        self.members.is_empty()
            && self
                .progress
                .is_some_and(|progress| progress.at_most == offset)
    }
}

/// The bounds of how far a group has come in a partition.
///
/// A share group's start offset trails, so its lag gives the bounds. For a consumer group, all
/// three fields are the committed offset.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub start: i64,
    pub at_least: i64,
    pub at_most: i64,
}

impl Progress {
    pub fn committed(offset: i64) -> Self {
        Self {
            start: offset,
            at_least: offset,
            at_most: offset,
        }
    }
}

#[derive(Debug, Default)]
pub struct RewindDetector {
    partitions: BTreeMap<(TopicId, i32), PartitionState>,
    dead_letter_ends: BTreeMap<i32, i64>,
    /// The dead-letter ends of the sample before the latest. The latest ones may include a failure
    /// that came after the group's offsets were read.
    earlier_ends: BTreeMap<i32, i64>,
}

#[derive(Debug, Default)]
struct PartitionState {
    /// The offset that the group is known to have reached.
    passed: Option<i64>,
    /// The last members that were seen. A rebalance hides them for a while.
    members: Vec<String>,
    is_unassigned: bool,
    was_deleted: bool,
    /// Since when a record has had a dead letter that the commit has not passed.
    behind_since: Option<Millis>,
}

impl RewindDetector {
    /// Whether a whole sample was taken after these dead letters were written.
    pub fn has_seen(&self, dead_letters: &PartitionSets) -> bool {
        dead_letters
            .iter()
            .all(|(partition, offsets)| offsets.last() < self.earlier_ends.get(partition).copied())
    }

    /// Returns the rewind since the previous sample, if there was one. A share group has no
    /// `commit_interval`.
    pub fn add(&mut self, sample: GroupSample, commit_interval: Option<Millis>) -> Option<Rewind> {
        self.earlier_ends = std::mem::replace(&mut self.dead_letter_ends, sample.dead_letter_ends);
        let mut rewind = Rewind::default();
        let mut may_have_resumed = false;
        for ((id, partition), current) in sample.partitions {
            let state = self.partitions.entry((id, partition)).or_default();
            let first = match commit_interval {
                Some(interval) => state
                    .moved_back(&current)
                    .or_else(|| state.restarted_below(&current, sample.at - interval))
                    .filter(|first| current.highest_failure >= Some(*first)),
                // Kafka resets a share group only while it is empty.
                None if state.has_kept_member(&current) => None,
                None => state.moved_back(&current),
            };
            if let Some(first) = first {
                rewind.insert(id, partition, first);
                may_have_resumed |= !current.is_stopped_at(first);
            }
            state.update(current, sample.at, commit_interval.is_some());
        }

        // A rewind covers the failures before it. If the group has resumed, those since the
        // previous sample may have come after it.
        rewind.dead_letter_ends = if may_have_resumed {
            self.earlier_ends.clone()
        } else {
            self.dead_letter_ends.clone()
        };
        (!rewind.offsets.is_empty()).then_some(rewind)
    }
}

impl PartitionState {
    fn has_kept_member(&self, current: &PartitionSample) -> bool {
        current
            .members
            .iter()
            .any(|member| self.members.contains(member))
    }

    fn has_restarted(&self, current: &PartitionSample) -> bool {
        !current.members.is_empty() && !self.has_kept_member(current)
    }

    /// Returns the first offset that the group receives again, if its offset has moved back.
    fn moved_back(&self, current: &PartitionSample) -> Option<i64> {
        let progress = current.progress?;

        // Without offsets, a consumer starts at its `auto.offset.reset`, which Kafka does not
        // report.
        if self.was_deleted {
            return Some(0);
        }
        if progress.at_most >= self.passed? {
            return None;
        }

        // A consumer that is already running again may have started anywhere below its current
        // offset.
        if self.has_restarted(current) {
            Some(0)
        } else {
            Some(progress.start)
        }
    }

    /// Returns the first offset that the group receives again, if a consumer restarted before it
    /// had committed past a failure.
    ///
    /// A commit that has lagged since `overdue` is not coming. A more recent one is made when the
    /// consumer stops gracefully.
    fn restarted_below(&self, current: &PartitionSample, overdue: Millis) -> Option<i64> {
        let since = self.behind_since?;
        if !self.has_restarted(current) || self.was_deleted {
            return None;
        }

        let committed = if self.is_unassigned || since <= overdue {
            self.passed
        } else {
            current.progress.map(|progress| progress.start)
        };
        Some(committed.unwrap_or(0))
    }

    fn update(&mut self, current: PartitionSample, at: Millis, commits: bool) {
        self.is_unassigned = current.members.is_empty();
        self.was_deleted = commits
            && current.progress.is_none()
            && self.passed.is_some()
            && (self.was_deleted || self.is_unassigned);

        let before = self.passed;
        if let Some(progress) = current.progress {
            self.passed = match before {
                Some(passed) if passed <= progress.at_most => Some(passed.max(progress.at_least)),
                _ => Some(progress.at_least),
            };
        }

        let is_behind = current.highest_failure >= Some(self.passed.unwrap_or(0));
        if !is_behind {
            self.behind_since = None;
        } else if self.behind_since.is_none() || self.passed != before {
            self.behind_since = Some(at);
        }

        // A member that gets a revoked partition back starts from the commit, like a new one.
        if !self.is_unassigned || current.is_revoked {
            self.members = current.members;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lowest offset that the group receives again. Record 5 has failed, and the
    /// samples are a second apart.
    fn rewound_to(
        commit_interval: Option<Millis>,
        samples: impl IntoIterator<Item = (Option<Progress>, &'static str)>,
    ) -> Option<i64> {
        let mut detector = RewindDetector::default();
        let mut offsets = Vec::new();
        for (second, (progress, member)) in (0..).zip(samples) {
            let members = member.split_whitespace().map(str::to_owned).collect();
            let partitions = [(
                (TopicId::max(), 0),
                PartitionSample {
                    progress,
                    members,
                    is_revoked: false,
                    highest_failure: Some(5),
                },
            )]
            .into();
            let rewind = detector.add(
                GroupSample {
                    at: second * 1000,
                    partitions,
                    ..GroupSample::default()
                },
                commit_interval,
            );
            offsets.extend(rewind.map(|rewind| rewind.offsets[&TopicId::max()][&0]));
        }
        offsets.into_iter().min()
    }

    #[test]
    fn consumer_group() {
        for (name, interval, samples, expected) in [
            (
                "a restart past the failure",
                0,
                vec![(9, "a"), (9, ""), (12, "b")],
                None,
            ),
            ("a reset", 0, vec![(9, "a"), (3, ""), (9, "b")], Some(3)),
            (
                "a reset that is seen late",
                0,
                vec![(9, "a"), (7, "b")],
                Some(0),
            ),
            (
                "a seek that stays past the failure",
                0,
                vec![(9, "a"), (7, "a")],
                None,
            ),
            (
                "a commit that lags",
                60_000,
                vec![(2, "a"), (2, ""), (2, "a"), (9, "a")],
                None,
            ),
            (
                "a commit on shutdown",
                60_000,
                vec![(2, "a"), (9, "b")],
                None,
            ),
            (
                "a crash before the commit",
                60_000,
                vec![(2, "a"), (2, "b")],
                Some(2),
            ),
            (
                "a listener that never commits its failure",
                0,
                vec![(5, "a"), (9, "b")],
                Some(5),
            ),
            (
                "a stopped group that is moved past it",
                0,
                vec![(5, ""), (9, ""), (9, "b")],
                None,
            ),
            (
                "a deleted group",
                0,
                vec![(9, "a"), (-1, ""), (9, "b")],
                Some(0),
            ),
            (
                "expired offsets on a quiet topic",
                0,
                vec![(9, "a"), (-1, ""), (-1, "b")],
                None,
            ),
        ] {
            let samples = samples.into_iter().map(|(offset, member)| {
                ((offset >= 0).then(|| Progress::committed(offset)), member)
            });
            assert_eq!(rewound_to(Some(interval), samples), expected, "{name}");
        }
    }

    #[test]
    fn reset_of_a_stopped_group_covers_the_failures_since_the_last_sample() {
        let sample = |offset, member: &str, end| {
            let partition = PartitionSample {
                progress: Some(Progress::committed(offset)),
                members: member.split_whitespace().map(str::to_owned).collect(),
                highest_failure: Some(5),
                ..PartitionSample::default()
            };
            let partitions = [((TopicId::max(), 0), partition)].into();
            GroupSample {
                partitions,
                dead_letter_ends: [(0, end)].into(),
                ..GroupSample::default()
            }
        };
        for commit_interval in [None, Some(5000)] {
            for (member, covered) in [("", 2), ("b", 1)] {
                let mut detector = RewindDetector::default();
                detector.add(sample(9, "a", 1), commit_interval);
                let rewind = detector.add(sample(3, member, 2), commit_interval).unwrap();
                assert_eq!(rewind.dead_letter_ends[&0], covered, "member {member:?}");
            }
        }
    }

    #[test]
    fn share_group_with_a_trailing_start_offset() {
        let trailing = |at_least, at_most| {
            Some(Progress {
                start: 0,
                at_least,
                at_most,
            })
        };
        assert_eq!(
            rewound_to(
                None,
                [
                    (trailing(9, 9), "a"),
                    (trailing(0, 9), ""),
                    (trailing(0, 9), "b")
                ]
            ),
            None
        );
        assert_eq!(
            rewound_to(
                None,
                [
                    (trailing(9, 9), "a"),
                    (trailing(0, 9), ""),
                    (trailing(0, 0), "")
                ]
            ),
            Some(0)
        );
        assert_eq!(
            rewound_to(None, [(trailing(9, 9), "a b"), (trailing(0, 8), "b")]),
            None
        );
    }
}
