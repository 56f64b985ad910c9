//! Measures how much of a group's live traffic fails, from offsets alone. Replayed records are not
//! live traffic.

mod failure_rate;
mod intervals;

pub use self::failure_rate::RecentFailures;
use self::intervals::{Count, Intervals, OffsetSample};
use super::rewind_detector::GroupSample;
use crate::api::CommitOrder;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::kafka::admin::{AdminError, OffsetSpec};
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::{Isolation, LogRange, TopicPartition};
use crate::ledger::{Lineage, PositionSet};
use crate::pace::guard::LiveTraffic;
use crate::queue::Queue;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Fewer records say too little about the consumer.
const MIN_RECORDS: u64 = 10;
const MIN_FAILURES: u64 = 5;
/// A group is failing above this share of its traffic. The share is below half because every other
/// offset can be a transaction marker, which never fails.
const FAILING_PERCENT: u64 = 45;
const ELEVATED_PERCENT: u64 = 5;
/// The bounds of the recent window, which is half of the policy's `delay`.
const MIN_WINDOW: Duration = Duration::from_secs(10);
const MAX_WINDOW: Duration = Duration::from_mins(2);
/// How long the retry topics are cached, because finding them lists all groups.
const RETRY_TOPICS_MAX_AGE: Duration = Duration::from_mins(5);

/// The live records that a group has passed in some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    pub records: u64,
    pub failed: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// A short time, which shows an outage and its end quickly.
    pub recent: Rate,
    /// A time that is long enough to measure a small rate.
    pub sustained: Rate,
}

impl std::ops::AddAssign for Rate {
    fn add_assign(&mut self, other: Self) {
        self.records += other.records;
        self.failed += other.failed;
    }
}

impl Rate {
    fn is_failing(self) -> bool {
        self.records >= MIN_RECORDS && self.exceeds(FAILING_PERCENT)
    }

    /// Whether chance cannot explain the failures, given the `usual` share. The margins are wide,
    /// because a run asks every few seconds, and because that share is the best that was seen.
    fn is_above(self, usual: f64) -> bool {
        let records = self.records as f64;
        let expected = usual * records;
        self.failed as f64 > 1.5 * expected + 3.0 * expected.sqrt() + (0.02 * records).max(4.0)
    }

    fn exceeds(self, percent: u64) -> bool {
        self.failed >= MIN_FAILURES && self.failed * 100 > self.records * percent
    }
}

impl Traffic {
    /// Whether the group fails most of its traffic.
    pub fn is_failing(&self) -> bool {
        self.recent.is_failing()
    }

    /// Whether the group processes most of its traffic. With too little traffic, a group is neither
    /// healthy nor failing.
    pub fn is_healthy(&self) -> bool {
        self.recent.records >= MIN_RECORDS && !self.is_failing()
    }

    /// Whether more of the traffic fails than on an ordinary day.
    pub fn is_elevated(&self) -> bool {
        self.sustained.exceeds(ELEVATED_PERCENT)
    }

    pub fn recent_successes(&self) -> u64 {
        if self.is_healthy() {
            self.recent.records - self.recent.failed
        } else {
            0
        }
    }
}

/// Measures one queue.
#[derive(Default)]
pub struct TrafficMeter {
    intervals: Mutex<Intervals>,
    /// The partitions of the group's retry topics, and when they were found.
    retry_partitions: Mutex<Option<(Instant, BTreeSet<TopicPartition>)>>,
}

impl TrafficMeter {
    /// Returns `None` until the group has been sampled for long enough.
    pub fn measure(&self, queue: &Queue) -> Option<Traffic> {
        let delay =
            Duration::from_millis(queue.auto_replay.as_ref()?.delay.as_millis().unsigned_abs());
        let recent = (delay / 2).clamp(MIN_WINDOW, MAX_WINDOW) + commit_interval(queue);
        self.intervals
            .lock()
            .measure(recent, 10 * delay, Instant::now())
    }

    pub fn recent_failures(&self) -> RecentFailures {
        self.intervals.lock().recent_failures(Instant::now())
    }

    /// Returns the shortest measurement that shows a change, for a run that is sending.
    pub fn latest(&self, queue: &Queue) -> Option<LiveTraffic> {
        self.intervals
            .lock()
            .latest(MIN_WINDOW + commit_interval(queue), Instant::now())
    }

    /// Adds records that a replay has just written, which would pass for live traffic until the
    /// next count.
    pub fn add_replayed(&self, at: &TopicPartition, offsets: &OffsetSet) {
        self.intervals.lock().add_replayed(at, offsets);
    }

    /// Adds a count of the dead letters. `failed` must hold the source record of every dead letter
    /// in `log`.
    pub fn add_count(
        &self,
        dead_letter_topic: &str,
        log: &BTreeMap<i32, LogRange>,
        failed: &PositionSet,
        lineage: &Lineage,
    ) {
        let mut intervals = self.intervals.lock();
        let mut replayed = BTreeMap::new();
        for (at, from) in intervals.first_unmeasured() {
            let mut offsets = OffsetSet::new();
            for written in lineage.offsets_of_any_id(&at.topic, at.partition) {
                offsets.union_with(&written.within((from - 1).max(0), i64::MAX));
            }
            replayed.insert(at.clone(), offsets);
        }
        let dead_letter_ends = log
            .iter()
            .map(|(partition, range)| (*partition, range.end))
            .collect();
        intervals.add_count(Count {
            dead_letter_topic: dead_letter_topic.into(),
            dead_letter_ends,
            failed: failed.clone(),
            replayed,
        });
    }

    /// Adds a sample of the group's offsets. Its `dead_letter_ends` must have been read after the
    /// offsets that the group has `passed`.
    pub(super) async fn add_sample(
        &self,
        queue: &Queue,
        passed: &ShareOffsets,
        sample: &GroupSample,
    ) -> Result<(), AdminError> {
        let retry_partitions = self.retry_partitions(queue, passed).await?;
        let retry_ends = queue
            .admin
            .offsets(
                &retry_partitions,
                OffsetSpec::Latest,
                Isolation::ReadUncommitted,
            )
            .await?;
        let live = passed
            .iter()
            .filter(|(at, _)| !retry_partitions.contains(at));
        let grace_period = queue
            .settlement
            .commits()
            .map_or(0, |rule| rule.grace_period.unsigned_abs());
        let at_most = sample
            .partitions
            .iter()
            .filter_map(|((id, partition), sampled)| {
                Some((
                    TopicPartition::new(sample.topic_names.get(id)?, *partition),
                    sampled.progress?.at_most,
                ))
            });
        let mut passed = live
            .filter_map(|(at, offset)| Some((at.clone(), offset.start?)))
            .collect();

        let mut intervals = self.intervals.lock();
        intervals.keep_progress(&mut passed, at_most);
        intervals.add_sample(OffsetSample {
            at: Instant::now(),
            commit_interval: commit_interval(queue),
            grace_period: Duration::from_millis(grace_period),
            passed,
            retry_ends: retry_ends
                .into_iter()
                .filter_map(|(at, end)| Some((at, end.ok()?)))
                .collect(),
            dead_letter_ends: sample.dead_letter_ends.clone(),
        });
        Ok(())
    }

    async fn retry_partitions(
        &self,
        queue: &Queue,
        passed: &ShareOffsets,
    ) -> Result<BTreeSet<TopicPartition>, AdminError> {
        let mut partitions = BTreeSet::new();
        let Some(rule) = queue
            .settlement
            .commits()
            .filter(|rule| rule.order == CommitOrder::Chained)
        else {
            return Ok(partitions);
        };
        if let Some((found_at, known)) = &*self.retry_partitions.lock()
            && found_at.elapsed() < RETRY_TOPICS_MAX_AGE
        {
            return Ok(known.clone());
        }

        let sources = passed.keys().map(|at| at.topic.clone()).collect();
        let retries = rule
            .retry_topics(&queue.admin, &queue.group, &sources)
            .await?;
        let topics = queue
            .admin
            .topics(&retries.into_iter().map(|retry| retry.name).collect())
            .await?;
        for topic in topics.values().filter_map(|lookup| lookup.found()) {
            partitions.extend(
                topic
                    .partitions
                    .iter()
                    .map(|partition| TopicPartition::new(&topic.name, partition.id)),
            );
        }
        *self.retry_partitions.lock() = Some((Instant::now(), partitions.clone()));
        Ok(partitions)
    }
}

fn commit_interval(queue: &Queue) -> Duration {
    let seconds = queue
        .settlement
        .commits()
        .map_or(0, |rule| rule.interval_seconds);
    Duration::from_secs(seconds.unsigned_abs().into())
}
