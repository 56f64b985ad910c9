//! Turns samples of a group's offsets into the failure rate between them. Pure.
//!
//! An interval is measured only once a count has read all its dead letters, so a failure never
//! passes for a success.

use super::failure_rate::{RateWindows, RecentFailures};
use super::{MIN_RECORDS, MIN_WINDOW, Rate, Traffic};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::OffsetSet;
use crate::ledger::PositionSet;
use crate::pace::guard::LiveTraffic;
use crate::time::Millis;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// A sample that is older than this says nothing about the present.
const MAX_SAMPLE_AGE: Duration = Duration::from_mins(2);
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Limits the samples that wait for a count after their grace period.
const MAX_SAMPLES: usize = 64;
const KEPT_FOR: Duration = Duration::from_mins(10);
/// This many records measure a rate of a few percent well enough.
const SUSTAINED_RECORDS: u64 = 1000;
/// The usual share of failures is the lowest in any stretch of this many records.
const USUAL_RECORDS: u64 = 200;
/// With little traffic, the latest measurement goes back this much further to find enough records.
const MAX_EXTENSION: Duration = Duration::from_secs(50);
/// The failure rate in a status covers at least this time, and this many records if there are any.
const SHORT_WINDOW: Duration = Duration::from_secs(30);
const SHORT_RECORDS: u64 = 100;
/// Traffic has stopped once it has paused for the short window and this many of its usual gaps.
const STOPPED_AFTER_GAPS: f64 = 5.0;

/// The offsets that a group had passed at one time, and the ends of the topics that its failures go
/// to.
pub struct OffsetSample {
    pub at: Instant,
    /// How long the dead letter of a passed record may take to appear.
    pub grace_period: Duration,
    pub commit_interval: Duration,
    pub passed: BTreeMap<TopicPartition, i64>,
    pub retry_ends: BTreeMap<TopicPartition, i64>,
    pub dead_letter_ends: BTreeMap<i32, i64>,
}

/// What a count of the dead letters has found, up to `dead_letter_ends`.
#[derive(Default)]
pub struct Count {
    pub dead_letter_topic: String,
    pub dead_letter_ends: BTreeMap<i32, i64>,
    pub failed: PositionSet,
    pub replayed: BTreeMap<TopicPartition, OffsetSet>,
}

struct Interval {
    from: Instant,
    until: Instant,
    rate: Rate,
}

#[derive(Default)]
pub struct Intervals {
    /// The measured intervals, oldest first and without gaps.
    measured: VecDeque<Interval>,
    /// The samples that await a count. The first is the end of the last measured interval.
    samples: VecDeque<OffsetSample>,
    count: Count,
}

impl Intervals {
    pub fn add_sample(&mut self, sample: OffsetSample) {
        let waiting = self
            .samples
            .partition_point(|old| old.at + old.grace_period <= sample.at);
        match self.samples.back().map(|last| sample.at - last.at) {
            Some(gap) if gap < MIN_SAMPLE_INTERVAL => return,
            Some(gap) if gap > MAX_SAMPLE_AGE || waiting >= MAX_SAMPLES => {
                self.samples.clear();
                self.measured.clear();
            }
            _ => {}
        }
        self.samples.push_back(sample);
        self.measure_counted();
    }

    /// A share group's start offset trails its progress, so a busy group can seem to be behind
    /// where it was when idle. That would count the records in between twice.
    pub fn keep_progress(
        &self,
        passed: &mut BTreeMap<TopicPartition, i64>,
        at_most: impl Iterator<Item = (TopicPartition, i64)>,
    ) {
        let Some(last) = self.samples.back() else {
            return;
        };
        for (at, at_most) in at_most {
            if let Some((offset, before)) = passed.get_mut(&at).zip(last.passed.get(&at))
                && (*offset..=at_most).contains(before)
            {
                *offset = *before;
            }
        }
    }

    pub fn add_replayed(&mut self, at: &TopicPartition, offsets: &OffsetSet) {
        if !self.samples.is_empty() {
            self.count
                .replayed
                .entry(at.clone())
                .or_default()
                .union_with(offsets);
        }
    }

    pub fn add_count(&mut self, mut count: Count) {
        // The count has read the ledger a moment ago, and may lack the latest batches.
        for (at, from) in self.first_unmeasured() {
            if let Some(known) = self.count.replayed.get(at) {
                count
                    .replayed
                    .entry(at.clone())
                    .or_default()
                    .union_with(&known.within((from - 1).max(0), i64::MAX));
            }
        }
        self.count = count;
        self.measure_counted();
    }

    /// Yields the offset in each partition from which the traffic has yet to be measured.
    pub fn first_unmeasured(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        let partitions = self
            .samples
            .back()
            .into_iter()
            .flat_map(|last| last.passed.keys());
        partitions.filter_map(|at| {
            let first = self
                .samples
                .iter()
                .find_map(|sample| sample.passed.get(at))?;
            Some((at, *first))
        })
    }

    /// Returns `None` unless the intervals are up to date and cover the `recent` window.
    pub fn measure(&self, recent: Duration, sustained: Duration, now: Instant) -> Option<Traffic> {
        let end = self.measured_until(now)?;
        if end - self.measured.front()?.from < recent {
            return None;
        }

        let mut traffic = Traffic::default();
        for Interval { until, rate, .. } in self.measured.iter().rev() {
            let age = end - *until;
            let has_enough = age >= sustained || traffic.sustained.records >= SUSTAINED_RECORDS;
            if age >= recent && has_enough {
                break;
            }

            traffic.sustained += *rate;
            if age < recent {
                traffic.recent = traffic.sustained;
            }
        }
        Some(traffic)
    }

    pub fn recent_failures(&self, now: Instant) -> RecentFailures {
        let mut recent = self
            .measured
            .iter()
            .filter(|interval| now - interval.until < KEPT_FOR);
        RecentFailures {
            has_any: recent.any(|interval| interval.rate.failed > 0),
            windows: self.windows(now),
        }
    }

    fn windows(&self, now: Instant) -> Option<RateWindows> {
        let end = self.measured_until(now)?;
        let commit_interval = self.samples.back()?.commit_interval;
        if end - self.measured.front()?.from < MIN_WINDOW + commit_interval {
            return None;
        }

        let shortest = SHORT_WINDOW + commit_interval;
        let mut windows = RateWindows::default();
        let mut busy = None;
        for Interval { from, until, rate } in self.measured.iter().rev() {
            let is_short = end - *until < shortest || windows.short.records < SHORT_RECORDS;
            if is_short || windows.long.records < SUSTAINED_RECORDS {
                windows.long += *rate;
            }
            if is_short {
                windows.short += *rate;
            }
            if is_short && rate.records > 0 {
                busy.get_or_insert(*from..*until).start = *from;
            }
        }

        let is_flowing = busy.is_some_and(|busy| {
            let gap = (busy.end - busy.start).div_f64(windows.short.records as f64);
            end - busy.end < shortest + gap.mul_f64(STOPPED_AFTER_GAPS)
        });
        Some(if is_flowing {
            windows
        } else {
            RateWindows::default()
        })
    }

    /// Compares the last `window` with the time before.
    pub fn latest(&self, window: Duration, now: Instant) -> Option<LiveTraffic> {
        let end = self.measured_until(now)?;
        let sample = self.samples.back()?;
        let (mut latest, mut total) = (Rate::default(), Rate::default());
        let mut latest_from = end;
        for Interval { from, until, rate } in self.measured.iter().rev() {
            let age = end - *until;
            if age < window || (latest.records < 2 * MIN_RECORDS && age < window + MAX_EXTENSION) {
                latest += *rate;
                latest_from = *from;
            }
            total += *rate;
        }

        // A single commit passes the records of a whole interval.
        let per_second = |rate: Rate, from: Instant| {
            rate.records as f64 / (end - from).max(sample.commit_interval).as_secs_f64()
        };
        // The lower of the two rates is not inflated by a burst, whether that is old or new.
        let lower =
            per_second(total, self.measured.front()?.from).min(per_second(latest, latest_from));
        Some(LiveTraffic {
            per_second: if latest.records < MIN_RECORDS {
                0.0
            } else {
                lower
            },
            has_enough_records: latest.records >= MIN_RECORDS,
            is_raised: latest.is_failing() || latest.is_above(self.usual_share(total)),
            age: (now - end + sample.commit_interval).as_millis() as Millis,
            usual_age: (sample.grace_period + sample.commit_interval).as_millis() as Millis,
        })
    }

    fn usual_share(&self, total: Rate) -> f64 {
        // A stretch without failures does not show that there are usually none.
        let share = |rate: Rate| (rate.failed + 2) as f64 / (rate.records + 2) as f64;
        let mut lowest = share(total);
        let mut stretch = Rate::default();
        for interval in &self.measured {
            stretch += interval.rate;
            if stretch.records >= USUAL_RECORDS {
                lowest = lowest.min(share(std::mem::take(&mut stretch)));
            }
        }
        lowest
    }

    /// Returns the end of the last interval, unless it is too old to describe the present.
    fn measured_until(&self, now: Instant) -> Option<Instant> {
        let end = self.measured.back()?.until;
        (now - end <= MAX_SAMPLE_AGE + self.samples.back()?.grace_period).then_some(end)
    }

    /// Measures the intervals whose dead letters the count has all read.
    fn measure_counted(&mut self) {
        let Some(counted_at) = self
            .samples
            .iter()
            .rfind(|sample| self.count.covers(sample))
            .map(|sample| sample.at)
        else {
            return;
        };
        while let Some((from, until)) = self.samples.front().zip(self.samples.get(1))
            && until.at + until.grace_period <= counted_at
        {
            self.measured.push_back(Interval {
                from: from.at,
                until: until.at,
                rate: self.count.rate(from, until),
            });
            self.samples.pop_front();
        }
        if let Some(oldest) = self.samples.front() {
            let kept_for = KEPT_FOR + 2 * oldest.commit_interval;
            self.measured
                .retain(|interval| oldest.at - interval.until < kept_for);
        }
    }
}

impl Count {
    fn covers(&self, sample: &OffsetSample) -> bool {
        sample
            .dead_letter_ends
            .iter()
            .all(|(partition, end)| self.dead_letter_ends.get(partition) >= Some(end))
    }

    fn rate(&self, from: &OffsetSample, until: &OffsetSample) -> Rate {
        let mut rate = Rate::default();
        let mut replays = 0;
        let none = OffsetSet::new();
        for (at, &end) in &until.passed {
            let Some(&start) = from.passed.get(at).filter(|start| **start < end) else {
                continue;
            };
            let replayed = self.replayed.get(at).unwrap_or(&none);
            let failed = self
                .failed
                .of_any_id(&at.topic, at.partition)
                .next()
                .map_or(&none, |(_, offsets)| offsets);

            rate.records += start.abs_diff(end) - replayed.len_within(start, end);
            rate.failed += failed.within(start, end).len_without(replayed);
            replays += replayed.len_within(start, end);
        }

        // A record in a retry topic has failed, although it has no dead letter yet.
        let live_retries = retried(from, until).saturating_sub(replays);
        rate.failed = rate.failed.max(live_retries).min(rate.records);
        // These may come before the commit of their records, and so can outnumber them.
        rate.failed += self.without_position(from, until).saturating_sub(replays);
        rate
    }

    /// Counts the new dead letters that name no record. Each is listed as its own source.
    fn without_position(&self, from: &OffsetSample, until: &OffsetSample) -> u64 {
        let mut count = 0;
        for (partition, &end) in &until.dead_letter_ends {
            let start = from
                .dead_letter_ends
                .get(partition)
                .map_or(end, |start| end.min(*start));
            for (_, offsets) in self.failed.of_any_id(&self.dead_letter_topic, *partition) {
                count += offsets.len_within(start, end);
            }
        }
        count
    }
}

/// Returns how many records entered the retry topics. A failing record passes through all of them,
/// so only the one that grew most counts.
fn retried(from: &OffsetSample, until: &OffsetSample) -> u64 {
    let mut by_topic = BTreeMap::<&str, i64>::new();
    for (at, end) in &until.retry_ends {
        *by_topic.entry(&at.topic).or_default() += end - from.retry_ends.get(at).unwrap_or(end);
    }
    by_topic.into_values().fold(0, i64::max).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::{Coordinates, TopicId};
    use crate::ledger::Position;
    use std::ops::Range;

    const WINDOW: Duration = Duration::from_secs(10);

    /// The group passes 100 offsets, while the dead-letter topic grows to 20.
    fn measure(
        counted: i64,
        failed: Range<i64>,
        replayed: Range<i64>,
        retried: i64,
    ) -> Option<(u64, u64)> {
        let (start, source) = (Instant::now(), TopicPartition::new("orders", 0));
        let mut intervals = Intervals::default();
        for (at, passed, retried, dead_letters) in
            [(start, 0, 0, 0), (start + WINDOW, 100, retried, 20)]
        {
            intervals.add_sample(OffsetSample {
                at,
                grace_period: Duration::ZERO,
                commit_interval: Duration::ZERO,
                passed: [(source.clone(), passed)].into(),
                retry_ends: [(TopicPartition::new("orders-retry", 0), retried)].into(),
                dead_letter_ends: [(0, dead_letters)].into(),
            });
        }
        let mut count = Count {
            dead_letter_ends: [(0, counted)].into(),
            ..Count::default()
        };
        count.replayed.insert(source, replayed.collect());
        for offset in failed {
            count.failed.insert(Position::new(
                &Coordinates::new("orders", 0, offset),
                TopicId::nil(),
            ));
        }
        intervals.add_count(count);

        assert_eq!(
            intervals.measure(WINDOW, WINDOW, start + KEPT_FOR),
            None,
            "the samples are stale"
        );
        intervals
            .measure(WINDOW, WINDOW, start + WINDOW)
            .map(|traffic| (traffic.recent.records, traffic.recent.failed))
    }

    #[test]
    fn traffic_is_unknown_once_too_many_samples_await_a_count() {
        let start = Instant::now();
        let mut intervals = Intervals::default();
        intervals.add_count(Count {
            dead_letter_ends: [(0, 1)].into(),
            ..Count::default()
        });
        for second in 0..=MAX_SAMPLES + 1 {
            let at = start + Duration::from_secs(second as u64);
            intervals.add_sample(OffsetSample {
                at,
                grace_period: Duration::ZERO,
                commit_interval: Duration::ZERO,
                passed: BTreeMap::new(),
                retry_ends: BTreeMap::new(),
                dead_letter_ends: [(0, second as i64)].into(),
            });
            let is_known = intervals.measure(MIN_SAMPLE_INTERVAL, WINDOW, at).is_some();
            assert_eq!(
                is_known,
                (1..=MAX_SAMPLES).contains(&second),
                "after {second} s"
            );
        }
    }

    #[test]
    fn failures_without_a_position_count_until_the_traffic_stops() {
        let mut count = Count {
            dead_letter_topic: "dlq".into(),
            dead_letter_ends: [(0, 60)].into(),
            ..Count::default()
        };
        for offset in 0..60 {
            count.failed.insert(Position::new(
                &Coordinates::new("dlq", 0, offset),
                TopicId::nil(),
            ));
        }
        let mut intervals = Intervals::default();
        intervals.add_count(count);

        let mut at = Instant::now();
        let failed = [0, 60, 60, 60, 60, 60].map(|end| {
            at += WINDOW;
            intervals.add_sample(OffsetSample {
                at,
                grace_period: Duration::ZERO,
                commit_interval: Duration::ZERO,
                passed: [(TopicPartition::new("orders", 0), end)].into(),
                retry_ends: BTreeMap::new(),
                dead_letter_ends: [(0, end)].into(),
            });
            intervals.windows(at).unwrap_or_default().short.failed
        });
        assert_eq!(failed, [0, 60, 60, 60, 60, 0]);
    }

    #[test]
    fn only_live_and_counted_traffic_is_measured() {
        assert_eq!(measure(20, 0..20, 0..0, 0), Some((100, 20)));
        assert_eq!(
            measure(19, 0..19, 0..0, 0),
            None,
            "a dead letter has not been read"
        );
        assert_eq!(measure(20, 0..20, 0..15, 0), Some((85, 5)), "a replay");
        assert_eq!(
            measure(20, 0..20, 0..0, 90),
            Some((100, 90)),
            "a record in a retry topic is no success"
        );
    }
}
