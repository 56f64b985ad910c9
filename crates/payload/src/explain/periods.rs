//! Finds the period in which the messages that meet a condition failed.
//!
//! Before a bug is deployed and after it is fixed, such messages succeed, or fail for the reasons
//! that any message does. Neither says anything about the bug.

use super::rows::Rows;
use super::{Position, Sample, share};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A period grows while a condition is this many times as common among its failures as among its
/// neighbors.
const BREAK_EVEN_RATIO: f64 = 2.0;
/// Failures belong together if they are less than this many median gaps apart.
const MAX_GAP_FACTOR: f64 = 8.0;
/// A cluster also ends where successes are this many times as common as at the peak.
const MAX_SUCCESS_FACTOR: f64 = 4.0;
/// Fewer failures than this can be close together by chance.
const MIN_CLUSTER: f64 = 5.0;
/// The neighbors are a sample, so this many stray failures may precede the first sampled success.
const MAX_EARLY_STRAYS: usize = 2;
/// Among this many everyday failures, one may well meet a condition by chance.
const UNRELATED_PER_STRAY: usize = 4;

/// The rows in the order in which the group consumed them.
pub struct Chronology {
    order: Vec<usize>,
    /// The index of each row in `order`.
    ranks: Vec<usize>,
    /// For each row, about how many records of all partitions came before it.
    traffic: Vec<f64>,
}

/// The period in which a condition stands out most.
pub struct Peak {
    pub score: f64,
    pub ranks: RangeInclusive<usize>,
}

impl Chronology {
    pub fn new(sample: &Sample<'_>) -> Self {
        let failed = sample
            .failed
            .iter()
            .map(|failed| (failed.time, failed.position));
        let others = sample.others.iter().map(|other| other.position);
        let keys: Vec<_> = failed
            .chain(neighbor_times(sample).into_iter().zip(others))
            .collect();
        let mut order: Vec<_> = (0..keys.len()).collect();
        order.sort_by_key(|row| keys[*row]);

        let mut ranks = vec![0; keys.len()];
        for (rank, &row) in order.iter().enumerate() {
            ranks[row] = rank;
        }
        let traffic = records_before(&Vec::from_iter(order.iter().map(|row| keys[*row])));
        Self {
            traffic: ranks.iter().map(|rank| traffic[*rank]).collect(),
            order,
            ranks,
        }
    }

    pub fn rows(&self, ranks: RangeInclusive<usize>) -> Rows {
        Rows::new(self.order.len(), self.order[ranks].iter().copied())
    }

    /// Returns the rows from the first of these to the last.
    pub fn spanned_by(&self, rows: &[usize]) -> Rows {
        let ranks = rows.iter().map(|row| self.ranks[*row]);
        self.rows(ranks.clone().min().unwrap_or(0)..=ranks.max().unwrap_or(0))
    }

    /// The period reaches up to the nearest matching success on each side.
    pub fn peak(&self, matching: &Rows, failed: &Rows, others: &Rows) -> Peak {
        let cost = BREAK_EVEN_RATIO * share(failed.count(), others.count());
        let rows = self.sorted(&matching.and(&failed.or(others)));
        let mut best = Peak {
            score: 0.0,
            ranks: 0..=0,
        };
        let (mut score, mut start) = (0.0, 0);
        for (index, &row) in rows.iter().enumerate() {
            score += if failed.contains(row) { 1.0 } else { -cost };
            if score <= 0.0 {
                (score, start) = (0.0, self.ranks[row] + 1);
            } else if score > best.score {
                let next = rows
                    .get(index + 1)
                    .map_or(self.order.len(), |row| self.ranks[*row]);
                best = Peak {
                    score,
                    ranks: start..=next - 1,
                };
            }
        }
        best
    }

    /// Returns the rows from the start of a cause to its end. Without evidence of either, that is
    /// all of them. `isolated` holds those of the `failed` rows that are in no outage.
    pub fn lifetime(&self, matching: &Rows, failed: &Rows, isolated: &Rows, others: &Rows) -> Rows {
        let peak = self.rows(self.peak(matching, isolated, others).ranks);
        let failures = matching.and(isolated);
        let mut gaps: Vec<_> = self
            .sorted(&failures.and(&peak))
            .array_windows()
            .map(|&[before, after]| self.traffic[after] - self.traffic[before])
            .collect();
        gaps.sort_by(f64::total_cmp);
        let Some(&median) = gaps.get(gaps.len() / 2) else {
            return self.rows(0..=self.order.len() - 1);
        };

        let successes = matching.and(others);
        let search = EndSearch {
            traffic: &self.traffic,
            max_gap: MAX_GAP_FACTOR * median.max(1.0),
            success_cost: (share(gaps.len(), successes.count_in(&peak) + 1) / MAX_SUCCESS_FACTOR)
                .min(1.0),
            failures,
            successes,
            unrelated: failed.without(matching),
        };
        let reversed: Vec<_> = self.order.iter().rev().copied().collect();
        let outside = [
            search.rows_after_end(&self.order),
            search.rows_after_end(&reversed),
        ];
        Rows::new(self.order.len(), outside.concat()).complement()
    }

    fn sorted(&self, rows: &Rows) -> Vec<usize> {
        let mut rows: Vec<_> = rows.iter().collect();
        rows.sort_unstable_by_key(|row| self.ranks[*row]);
        rows
    }
}

/// Estimates the traffic up to each of these times, which ascend. Between two of its positions, a
/// partition is taken to advance evenly.
fn records_before(events: &[(i64, Position)]) -> Vec<f64> {
    // Events of the same millisecond are a moment apart.
    let millis_between = |from: usize, until: usize| {
        events[until].0.abs_diff(events[from].0) as f64 + (until - from) as f64 / 1000.0
    };
    let mut rate_changes = vec![0.0; events.len()];
    let mut furthest = BTreeMap::new();
    for (index, (_, position)) in events.iter().enumerate() {
        let (previous, offset) = *furthest
            .entry(position.partition)
            .or_insert((index, position.offset));
        if position.offset > offset {
            let rate = position.offset.abs_diff(offset) as f64 / millis_between(previous, index);
            rate_changes[previous] += rate;
            rate_changes[index] -= rate;
            furthest.insert(position.partition, (index, position.offset));
        }
    }

    let mut records = vec![0.0; events.len()];
    let mut rate = 0.0;
    for index in 1..events.len() {
        rate += rate_changes[index - 1];
        records[index] = records[index - 1] + rate * millis_between(index - 1, index);
    }
    records
}

/// Estimates when each neighbor was consumed, assuming the lag of the nearest failure.
fn neighbor_times(sample: &Sample<'_>) -> Vec<i64> {
    let failures: BTreeMap<_, _> = sample
        .failed
        .iter()
        .map(|failed| (failed.position, failed))
        .collect();
    let mut times = Vec::new();
    for other in &sample.others {
        let at = other.position;
        let [before, after] = [
            failures.range(..at).next_back(),
            failures.range(at..).next(),
        ]
        .map(|side| {
            side.map(|(_, failed)| *failed)
                .filter(|failed| failed.position.partition == at.partition)
        });
        let nearest = before
            .into_iter()
            .chain(after)
            .min_by_key(|failed| failed.position.offset.abs_diff(at.offset));
        let lag = nearest.map_or(0, |failed| failed.time.saturating_sub(failed.produced));
        let earliest = before.map_or(i64::MIN, |failed| failed.time);
        let latest = after.map_or(i64::MAX, |failed| failed.time);
        times.push(other.produced.saturating_add(lag).max(earliest).min(latest));
    }
    times
}

/// Finds the end of a cause or, in rows that are reversed, its start.
struct EndSearch<'a> {
    traffic: &'a [f64],
    /// In records.
    max_gap: f64,
    /// How many failures of a cluster one success cancels.
    success_cost: f64,
    /// The failures and the successes that meet the condition.
    failures: Rows,
    successes: Rows,
    /// The failures that do not meet it, and so show that something else fails messages too.
    unrelated: Rows,
}

impl EndSearch<'_> {
    fn rows_after_end<'r>(&self, order: &'r [usize]) -> &'r [usize] {
        let count =
            |rows: &[usize], among: &Rows| rows.iter().filter(|row| among.contains(**row)).count();
        let tail = &order[self.end_of_last_cluster(order)..];
        let first_success = tail.iter().position(|row| self.successes.contains(*row));
        let (early, late) = tail.split_at(first_success.unwrap_or(tail.len()));
        let [early_strays, late_strays] = [early, late].map(|rows| count(rows, &self.failures));
        let unrelated = count(tail, &self.unrelated);
        if unrelated == 0 || late_strays > count(late, &self.successes) {
            return &[];
        }

        let expected_strays = late_strays.max(unrelated / UNRELATED_PER_STRAY);
        let has_ended = first_success.is_some() || early_strays > 0;
        if has_ended && early_strays <= expected_strays.min(MAX_EARLY_STRAYS) {
            tail
        } else {
            late
        }
    }

    /// Returns the index after the last failure of a cluster or, without one, after the last of all.
    fn end_of_last_cluster(&self, order: &[usize]) -> usize {
        let (mut size, mut previous) = (0.0_f64, 0.0);
        let (mut cluster_end, mut end) = (None, order.len());
        for (index, &row) in order.iter().enumerate() {
            if self.successes.contains(row) {
                size = size.min(MIN_CLUSTER) - self.success_cost;
            }
            if !self.failures.contains(row) {
                continue;
            }
            let gap = (self.traffic[row] - previous).abs();
            size = (size.min(MIN_CLUSTER) - gap / self.max_gap).max(0.0) + 1.0;
            (previous, end) = (self.traffic[row], index + 1);
            if size >= MIN_CLUSTER {
                cluster_end = Some(end);
            }
        }
        cluster_end.unwrap_or(end)
    }
}
