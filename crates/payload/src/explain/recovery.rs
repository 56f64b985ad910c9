//! Judges whether each cause is fixed, from the newest records that the group has finished.
//!
//! A cause looks fixed once so many of its kind have succeeded since its last failure that its
//! earlier failure rate would hardly have let them. Whatever is uncertain counts against that: a
//! success must be known to be later, and a failure to have another cause.

use super::causes::{Cause, Pattern};
use super::{MIN_SUPPORT, Position, Sample};
use crate::{DecodedMessage, Filter};
use std::collections::{BTreeMap, BTreeSet};

const MIN_SUCCESSES: usize = 5;
/// The accepted probability that a cause that is still there lets that many succeed.
const MAX_CHANCE: f64 = 0.002;
/// Successes that are more likely than this are no sign of a fix at all.
const ORDINARY_CHANCE: f64 = 0.05;
/// If none of the neighbors matches, this many might have in another sample of them.
const UNSEEN_MATCHES: usize = 3;
/// A cause is still failing for this many of its usual intervals after its last failure, and at
/// least for the time below.
const RECENT_INTERVALS: i64 = 3;
const MIN_RECENT_MILLIS: i64 = 30_000;

/// A source record that the group has passed.
pub struct Finished<'a> {
    pub message: DecodedMessage<'a>,
    pub position: Position,
    /// The record's timestamp, in milliseconds since the epoch.
    pub produced: i64,
    /// Whether it has a dead letter, or is waiting in a retry topic.
    pub has_failed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryState {
    LooksFixed,
    StillFailing,
    /// None of the later records that were read is of its kind.
    NoSuchMessage,
    /// In a partition where it failed, the group has not come to any later record.
    Lagging,
    Unknown,
}

#[derive(Clone, Copy, Debug)]
pub struct Recovery {
    pub state: RecoveryState,
    /// The time of the last failure that may have had this cause.
    pub since: i64,
    /// The later records that were read, and those of its kind that succeeded.
    pub checked: usize,
    pub successes: usize,
}

/// Collects the evidence for all causes. In each partition, it must be given all finished records
/// from some offset on.
pub struct RecoveryCheck {
    causes: Vec<CauseEvidence>,
    /// The sampled failures, with their errors.
    known: BTreeMap<Position, (FailureTime, Option<usize>)>,
}

struct CauseEvidence {
    error: Option<usize>,
    /// Selects the messages of its kind. Without it, all in its partitions are.
    filter: Option<Filter>,
    /// Whether the filter is a finding, so that a failure that matches it probably has this cause.
    has_condition: bool,
    /// False if most have failed twice and nothing tells their kind. They may be poison, of which
    /// other traffic proves nothing.
    is_testable: bool,
    /// The partitions of the cause in which records are waiting.
    lagging: BTreeSet<usize>,
    rate: Option<Rate>,
    recent_millis: i64,
    /// The time of the last failure that probably had this cause.
    last_seen: i64,
    /// The last failure that may have had it, and the offset of the last such in each partition.
    last: FailureTime,
    last_offsets: BTreeMap<usize, i64>,
    records: Vec<Observation>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct FailureTime {
    time: i64,
    /// The partition, if the group had not passed the failure's offset there at that time.
    partition: Option<usize>,
}

struct Observation {
    position: Position,
    produced: i64,
    is_of_kind: bool,
    has_failed: bool,
}

/// How the messages of a cause's kind fared while it was there.
#[derive(Clone, Copy)]
struct Rate {
    /// How often failures resumed. Consecutive ones count once, because they are not independent.
    relapses: f64,
    /// A high estimate of the successes in between.
    successes: f64,
}

impl RecoveryCheck {
    /// Starts a check of `causes`. Each sampled failure stands for `weight` messages.
    pub fn new(sample: &Sample<'_>, causes: &[Cause], weight: f64) -> Self {
        let failed = sample.failed.iter().enumerate();
        Self {
            causes: causes
                .iter()
                .map(|cause| CauseEvidence::new(sample, cause, weight))
                .collect(),
            known: failed
                .map(|(row, failed)| {
                    (
                        failed.position,
                        (FailureTime::of(sample, row), failed.error),
                    )
                })
                .collect(),
        }
    }

    /// Notes that records are waiting in the partition. Its consumer may be the one that does not
    /// have the fix.
    pub fn add_lag(&mut self, partition: usize) {
        for cause in self
            .causes
            .iter_mut()
            .filter(|cause| cause.last_offsets.contains_key(&partition))
        {
            cause.lagging.insert(partition);
        }
    }

    /// The lowest offset of the partition that may still change an answer.
    pub fn first_needed(&self, partition: usize) -> Option<i64> {
        let undecided = self
            .causes
            .iter()
            .filter(|cause| cause.is_testable && !cause.looks_fixed());
        undecided
            .filter_map(|cause| Some(cause.last_offsets.get(&partition)?.saturating_add(1)))
            .min()
    }

    pub fn add(&mut self, record: &Finished<'_>) {
        let Finished {
            position,
            produced,
            has_failed,
            ..
        } = *record;
        let matches = self.causes.iter().map(|cause| {
            cause
                .filter
                .as_ref()
                .is_none_or(|filter| filter.matches(&record.message))
        });
        let matches = Vec::from_iter(matches);
        let conditions = self
            .causes
            .iter()
            .zip(&matches)
            .filter(|(cause, matches)| cause.has_condition && **matches)
            .count();
        // A failure outside the sample came at some time after its record was produced.
        let unsampled = (
            FailureTime {
                time: produced,
                partition: Some(position.partition),
            },
            None,
        );
        let (failure, error) = self.known.get(&position).copied().unwrap_or(unsampled);

        for (cause, matches) in self.causes.iter_mut().zip(matches) {
            if cause
                .last_offsets
                .get(&position.partition)
                .is_none_or(|last| position.offset <= *last)
            {
                continue;
            }
            let has_other_cause = error.is_some_and(|error| Some(error) != cause.error)
                || conditions > usize::from(cause.has_condition);
            if matches && has_failed && !has_other_cause {
                cause.add_failure(position, failure);
            } else {
                cause.records.push(Observation {
                    position,
                    produced,
                    is_of_kind: matches && cause.is_testable,
                    has_failed,
                });
            }
        }
    }

    /// Returns the answer for each cause. A dead letter may appear up to `grace_millis` after its
    /// record was passed.
    pub fn judge(&self, now: i64, grace_millis: i64) -> Vec<Recovery> {
        self.causes
            .iter()
            .map(|cause| cause.judge(now, grace_millis))
            .collect()
    }
}

impl FailureTime {
    fn of(sample: &Sample<'_>, row: usize) -> Self {
        let failed = &sample.failed[row];
        Self {
            time: failed.time,
            partition: (!failed.has_returned).then_some(failed.position.partition),
        }
    }
}

impl CauseEvidence {
    fn new(sample: &Sample<'_>, cause: &Cause, weight: f64) -> Self {
        let kind = match &cause.pattern {
            Pattern::Condition(finding) => Some(finding),
            // A bad batch looks like an outage, and the end of a batch is no fix.
            Pattern::Outage(outage) => outage.hints.first(),
            _ => None,
        };
        let failures = cause
            .certain
            .iter()
            .map(|row| FailureTime::of(sample, *row));
        let (first, last) = (
            failures.clone().min().unwrap_or_default(),
            failures.max().unwrap_or_default(),
        );
        let interval = (last.time.saturating_sub(first.time) as f64
            / (cause.certain.len() as f64 * weight)) as i64;
        let returned = cause
            .members
            .iter()
            .filter(|row| sample.failed[**row].has_returned)
            .count();
        Self {
            error: cause.error,
            filter: kind.and_then(|finding| Filter::parse(&finding.expression).ok()),
            has_condition: matches!(cause.pattern, Pattern::Condition(_)),
            is_testable: kind.is_some() || returned * 2 <= cause.members.len(),
            lagging: BTreeSet::new(),
            rate: Rate::measure(sample, cause, weight),
            recent_millis: interval
                .saturating_mul(RECENT_INTERVALS)
                .max(MIN_RECENT_MILLIS),
            last_seen: last.time,
            last,
            last_offsets: cause
                .spans(sample)
                .into_iter()
                .map(|(partition, span)| (partition, *span.end()))
                .collect(),
            records: Vec::new(),
        }
    }

    fn add_failure(&mut self, position: Position, failure: FailureTime) {
        self.last_offsets
            .insert(position.partition, position.offset);
        self.last = self.last.max(failure);
        if self.has_condition {
            self.last_seen = self.last.time;
        }
    }

    /// Yields the records that were certainly consumed after the last failure, however much each
    /// partition lags.
    fn later(&self) -> impl Iterator<Item = &Observation> {
        self.records.iter().filter(|record| {
            let Position { partition, offset } = record.position;
            offset > self.last_offsets[&partition]
                && (record.produced > self.last.time || Some(partition) == self.last.partition)
        })
    }

    fn successes(&self) -> usize {
        self.later()
            .filter(|record| record.is_of_kind && !record.has_failed)
            .count()
    }

    fn chance(&self) -> f64 {
        self.rate
            .map_or(1.0, |rate| rate.chance_of(self.successes()))
    }

    fn is_lagging(&self) -> bool {
        self.is_testable
            && !self.lagging.is_subset(
                &self
                    .later()
                    .map(|record| record.position.partition)
                    .collect(),
            )
    }

    fn looks_fixed(&self) -> bool {
        self.successes() >= MIN_SUCCESSES && self.chance() < MAX_CHANCE && !self.is_lagging()
    }

    fn judge(&self, now: i64, grace_millis: i64) -> Recovery {
        let (checked, successes) = (self.later().count(), self.successes());
        let quiet_millis = now.saturating_sub(self.last_seen).max(0);
        let (state, since) = if self.looks_fixed() && quiet_millis >= grace_millis {
            (RecoveryState::LooksFixed, self.last.time)
        } else if quiet_millis <= self.recent_millis && self.chance() > ORDINARY_CHANCE {
            (RecoveryState::StillFailing, self.last_seen)
        } else if self.is_lagging() {
            (RecoveryState::Lagging, self.last.time)
        } else if checked > 0
            && self.filter.is_some()
            && !self.later().any(|record| record.is_of_kind)
        {
            (RecoveryState::NoSuchMessage, self.last.time)
        } else {
            (RecoveryState::Unknown, self.last.time)
        };
        Recovery {
            state,
            since,
            checked,
            successes,
        }
    }
}

impl Rate {
    /// Returns `None` if the failures are too few to show a rate, or if nothing tells the messages
    /// of their kind.
    fn measure(sample: &Sample<'_>, cause: &Cause, weight: f64) -> Option<Self> {
        let positions = Vec::from_iter(cause.positions(sample));
        let mut rate = Self {
            relapses: 0.0,
            successes: 0.0,
        };
        let mut consecutive = 0;
        for pair in positions
            .windows(2)
            .filter(|pair| pair[0].partition == pair[1].partition)
        {
            if sample.passed.range(pair[0]..pair[1]).next().is_none() {
                consecutive += 1;
                continue;
            }
            let failures =
                (sample.count_failures)(pair[0].partition, pair[0].offset..pair[1].offset);
            rate.relapses += 1.0;
            rate.successes += pair[1]
                .offset
                .abs_diff(pair[0].offset)
                .saturating_sub(failures) as f64;
        }

        let is_scattered = consecutive * 2 < positions.len();
        if positions.len() < MIN_SUPPORT || (is_scattered && rate.relapses == 0.0) {
            return None;
        }
        rate.relapses = if is_scattered {
            rate.relapses * weight
        } else {
            rate.relapses.max(1.0)
        };
        match &cause.pattern {
            Pattern::Duplicates(_) => return None,
            Pattern::Condition(finding) => {
                rate.successes *=
                    super::share(finding.others + UNSEEN_MATCHES, cause.neighbors).min(1.0);
            }
            _ => {}
        }
        Some(rate)
    }

    /// The probability of this many successes in a row, allowing for how little a few failures say
    /// about the rate.
    fn chance_of(self, streak: usize) -> f64 {
        let successes = (0..streak).map(|earlier| self.successes + earlier as f64);
        successes
            .map(|successes| successes / (successes + self.relapses))
            .product()
    }
}
