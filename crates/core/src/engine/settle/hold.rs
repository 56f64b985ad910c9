//! Holds back messages that an application has committed but may still fail on. No I/O.

use super::offsets::SettlingKind;
use super::offsets::{Offsets, SettlementSample, UnsettledCause, WatchedMessages};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::OffsetSet;
use crate::time::Millis;
use std::collections::BTreeMap;

type Commits = BTreeMap<TopicPartition, i64>;

/// The messages that must not settle yet, although the group's offsets have passed them. The
/// default holds back none.
#[derive(Clone, Debug, Default)]
pub struct Hold {
    /// With a grace period, the offsets below which it has elapsed.
    pub elapsed: Option<Commits>,
    /// The messages that are waiting in a retry topic.
    pub retrying: Offsets,
}

impl Hold {
    /// Removes the held messages from `passed`, and returns why if there were any.
    pub fn withhold(
        &self,
        partition: &TopicPartition,
        passed: &mut OffsetSet,
    ) -> Option<UnsettledCause> {
        let mut cause = None;
        if let Some(retrying) = self
            .retrying
            .get(partition)
            .filter(|retrying| !retrying.is_disjoint(passed))
        {
            passed.subtract(retrying);
            cause = Some(UnsettledCause::Retrying);
        }
        if let Some(elapsed) = &self.elapsed {
            let old_enough = passed.within(0, elapsed.get(partition).copied().unwrap_or(0));
            if old_enough.len() < passed.len() {
                *passed = old_enough;
                cause = cause.or(Some(UnsettledCause::GracePeriod));
            }
        }
        cause
    }
}

/// Times the wait for a dead letter that is written after its record was committed. One period runs
/// at a time, so a commit made during it waits for the next.
#[derive(Debug)]
pub struct GracePeriod {
    length: Millis,
    elapsed: Commits,
    running: Option<RunningPeriod>,
}

#[derive(Debug)]
struct RunningPeriod {
    ends_at: Millis,
    /// The commits that the period covers.
    commits: Commits,
}

impl GracePeriod {
    pub fn new(length: Millis) -> Self {
        Self {
            length,
            elapsed: Commits::new(),
            running: None,
        }
    }

    /// Call this after taking the sample and before reading the dead-letter topic.
    pub fn update(&mut self, sample: &SettlementSample, watched: &[&WatchedMessages], now: Millis) {
        if self.length == 0 {
            return;
        }
        if let Some(ended) = self.running.take_if(|period| now >= period.ends_at) {
            for (partition, offset) in ended.commits {
                // A share group's start offset can trail an earlier sample without lag.
                let elapsed = self.elapsed.entry(partition).or_default();
                *elapsed = if sample.group.kind == SettlingKind::Share {
                    offset.max(*elapsed)
                } else {
                    offset
                };
            }
        }
        let commits: Commits = sample
            .partitions
            .iter()
            .filter_map(|(partition, sampled)| Some((partition.clone(), sampled.finished_until()?)))
            .collect();
        let needs_period = |(partition, offsets): (&TopicPartition, &OffsetSet)| {
            let [elapsed, committed] = [&self.elapsed, &commits]
                .map(|commits| commits.get(partition).copied().unwrap_or(0));
            elapsed < committed && offsets.len_within(elapsed, committed) > 0
        };
        if self.running.is_none()
            && watched
                .iter()
                .flat_map(|watched| watched.unsettled())
                .any(needs_period)
        {
            self.running = Some(RunningPeriod {
                ends_at: now + self.length,
                commits,
            });
        }
    }

    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub fn hold(&self, retrying: Offsets) -> Hold {
        Hold {
            elapsed: (self.length > 0).then(|| self.elapsed.clone()),
            retrying,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::offsets::{GroupSample, PartitionSample};
    use super::*;

    fn partition() -> TopicPartition {
        TopicPartition::new("orders", 0)
    }

    fn committed(offset: i64, is_empty: bool) -> SettlementSample {
        let group = GroupSample {
            kind: SettlingKind::Application,
            empty: is_empty,
            ..GroupSample::default()
        };
        let end = if offset == 0 { 0 } else { 10 };
        let sampled = PartitionSample {
            topic_id: Default::default(),
            log_start: 0,
            high_watermark: end,
            last_stable: end,
            start: Some(offset),
            lag: None,
        };
        SettlementSample {
            group,
            partitions: [(partition(), sampled)].into(),
        }
    }

    fn sent() -> WatchedMessages {
        WatchedMessages::new(
            [(partition(), (0..4).collect())].into(),
            committed(0, false),
        )
    }

    #[test]
    fn each_commit_waits_for_a_whole_grace_period() {
        let (mut watched, mut grace) = (sent(), GracePeriod::new(1000));
        let mut poll = |offset, now| {
            let sample = committed(offset, false);
            grace.update(&sample, &[&watched], now);
            (
                watched
                    .judge_with(&sample, &sample, &grace.hold(Offsets::new()))
                    .settled,
                grace.is_running(),
            )
        };
        let polls = [(2, 0), (4, 999), (4, 1000), (4, 1999), (4, 2000)]
            .map(|(offset, now)| poll(offset, now));
        assert_eq!(
            polls,
            [(0, true), (0, true), (2, true), (2, true), (4, false)]
        );
    }

    #[test]
    fn message_in_a_retry_topic_is_pending() {
        let hold = GracePeriod::new(0).hold([(partition(), (1..2).collect())].into());
        let sample = committed(4, false);
        let settlement = sent().judge_with(&sample, &sample, &hold);
        assert_eq!(
            (settlement.settled, settlement.pending, settlement.cause),
            (3, 1, UnsettledCause::Retrying)
        );
    }

    #[test]
    fn commit_of_an_empty_group_skips_messages() {
        let settlement = sent().judge(&committed(1, true), &committed(4, true));
        assert_eq!((settlement.settled, settlement.skipped), (1, 3));
    }

    #[test]
    fn members_that_leave_matter_only_before_the_commit() {
        let before = committed(1, false);
        assert!(sent().has_lost_members(&before, &committed(3, true)));
        assert!(!sent().has_lost_members(&before, &committed(4, true)));
    }
}
