//! Measures how much of a group's live traffic fails, from offsets alone. Replayed records are not
//! live traffic.

mod intervals;

use self::intervals::{Count, Intervals, OffsetSample};
use crate::api::CommitOrder;
use crate::kafka::admin::share_groups::ShareOffsets;
use crate::kafka::admin::{AdminError, OffsetSpec};
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::{Isolation, LogRange, TopicPartition};
use crate::ledger::{Lineage, PositionSet};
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
const MAX_WINDOW: Duration = Duration::from_secs(120);
/// How long the retry topics are cached, because finding them lists all groups.
const RETRY_TOPICS_MAX_AGE: Duration = Duration::from_secs(300);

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

impl Rate {
    fn exceeds(self, percent: u64) -> bool {
        self.failed >= MIN_FAILURES && self.failed * 100 > self.records * percent
    }
}

impl Traffic {
    /// Whether the group fails most of its traffic.
    pub fn is_failing(&self) -> bool {
        self.recent.records >= MIN_RECORDS && self.recent.exceeds(FAILING_PERCENT)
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

/// Measures one queue that has automatic replay.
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
        let commit_interval = queue
            .settlement
            .commits()
            .map_or(0, |rule| rule.interval_seconds.unsigned_abs());
        let recent =
            (delay / 2).clamp(MIN_WINDOW, MAX_WINDOW) + Duration::from_secs(commit_interval.into());
        self.intervals
            .lock()
            .measure(recent, 10 * delay, Instant::now())
    }

    /// Adds a count of the dead letters. `failed` must hold the source record of every dead letter
    /// in `log`.
    pub fn add_count(
        &self,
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
            dead_letter_ends,
            failed: failed.clone(),
            replayed,
        });
    }

    /// Adds a sample of the group's offsets. The `dead_letter_ends` must have been read after the
    /// offsets that the group has `passed`.
    pub(super) async fn add_sample(
        &self,
        queue: &Queue,
        passed: &ShareOffsets,
        dead_letter_ends: BTreeMap<i32, i64>,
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
        self.intervals.lock().add_sample(OffsetSample {
            at: Instant::now(),
            grace_period: Duration::from_millis(grace_period),
            passed: live
                .filter_map(|(at, offset)| Some((at.clone(), offset.start?)))
                .collect(),
            retry_ends: retry_ends
                .into_iter()
                .filter_map(|(at, end)| Some((at, end.ok()?)))
                .collect(),
            dead_letter_ends,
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
