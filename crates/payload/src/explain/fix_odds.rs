//! Weighs whether messages now fail at the queue's usual rate, or still at that of a cause.
//!
//! This is a sequential probability ratio test, from the newest result backward. While the cause is
//! there, the odds of a fix ever reach *n* with a probability of at most 1/*n*.

use super::causes::{Cause, Pattern};
use super::{MIN_RATIO, MIN_SUPPORT, Sample, share};

const MIN_SUCCESSES: usize = 5;
const FIXED_ODDS: f64 = 500.0;
/// At these odds the test ends, so that older successes cannot hide a relapse.
const BROKEN_ODDS: f64 = 0.001;
/// Lower odds are no sign of a fix at all.
const HOPEFUL_ODDS: f64 = 20.0;
/// If none of the neighbors matches, this many might have in another sample of them.
const UNSEEN_MATCHES: usize = 3;
/// A few scattered failures do not prove that every such message fails, so half a success is added.
const PRIOR_SUCCESSES: f64 = 0.5;
/// Keeps the odds finite for an outage in which nothing succeeded.
const LEAST_SUCCESSES: f64 = 0.001;
/// An outage that came and went must stay away for twice as long as it paused, up to this many
/// records.
const MAX_QUIET_RECORDS: f64 = 1000.0;

/// What became of a record of a cause's kind.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RecordResult {
    Succeeded,
    /// The record failed, for this cause or an everyday one.
    Failed,
    FailedWithOwnError,
}

/// How the messages of a cause's kind fared while it was there.
#[derive(Clone, Copy)]
pub struct BrokenRate {
    /// How often failures resumed. Consecutive ones count once, because they are not independent.
    relapses: f64,
    /// A high estimate of the successes in between.
    successes: f64,
    /// The fewest records since the last failure that can show a fix.
    min_quiet: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FixOdds {
    /// Holds how many of the newest results came after the fix.
    Fixed(usize),
    Hopeful,
    Low,
}

impl BrokenRate {
    /// Returns `None` if the failures are too few to show a rate, or if nothing tells the messages
    /// of their kind.
    pub fn measure(sample: &Sample<'_>, cause: &Cause, weight: f64) -> Option<Self> {
        let positions = Vec::from_iter(cause.positions(sample));
        let (mut consecutive, mut relapses, mut successes) = (0, 0, 0.0);
        for &[before, after] in positions
            .array_windows()
            .filter(|[before, after]| before.partition == after.partition)
        {
            if sample.passed.range(before..after).next().is_none() {
                consecutive += 1;
                continue;
            }
            let failures = (sample.count_failures)(before.partition, before.offset..after.offset);
            relapses += 1;
            successes += after
                .offset
                .abs_diff(before.offset)
                .saturating_sub(failures) as f64;
        }

        let is_scattered = consecutive * 2 < positions.len();
        match &cause.pattern {
            Pattern::Duplicates(_) => return None,
            Pattern::Condition(finding) => {
                let unread = (successes - cause.neighbors as f64).max(0.0);
                let matching = share(finding.others + UNSEEN_MATCHES, cause.neighbors).min(1.0);
                // The neighbors of a single batch are from before and after it.
                let seen = if is_scattered || relapses > 0 {
                    finding.others
                } else {
                    0
                };
                successes = seen as f64 + unread * matching;
                if is_scattered {
                    relapses = positions.len() - consecutive;
                }
            }
            _ => {}
        }

        if positions.len() < MIN_SUPPORT || (is_scattered && relapses == 0) {
            None
        } else if is_scattered {
            Some(Self {
                relapses: relapses as f64 * weight,
                successes: successes + PRIOR_SUCCESSES,
                min_quiet: 0,
            })
        } else if matches!(cause.pattern, Pattern::Condition(_)) {
            Some(Self {
                relapses: relapses.max(1) as f64,
                successes: successes.max(LEAST_SUCCESSES),
                min_quiet: 0,
            })
        } else {
            // One relapse in a thousand records is below any usual rate, so no traffic could ever
            // outweigh it.
            Some(Self {
                relapses: 1.0,
                successes: LEAST_SUCCESSES,
                min_quiet: (2.0 * successes).min(MAX_QUIET_RECORDS) as usize,
            })
        }
    }

    fn failing(self) -> f64 {
        self.relapses / (self.relapses + self.successes)
    }

    /// Weighs the `results`, newest first. Each also corrects the rate, which allows for how little
    /// a few failures say about it.
    pub fn weigh(mut self, results: &[RecordResult], usual_rate: f64) -> FixOdds {
        // The cause may itself be what usually fails, so a fix must lower the rate clearly.
        let fixed_rate = usual_rate.min(self.failing() / MIN_RATIO);
        let dividing_rate = (fixed_rate * self.failing()).sqrt();
        let (mut odds, mut successes, mut best) = (1.0, 0, FixOdds::Low);
        for (result, seen) in results.iter().zip(1..) {
            match result {
                RecordResult::Succeeded => {
                    odds *= (1.0 - fixed_rate) / (1.0 - self.failing());
                    self.successes += 1.0;
                    successes += 1;
                }
                RecordResult::Failed => {
                    odds *= fixed_rate / self.failing();
                    self.relapses += 1.0;
                }
                RecordResult::FailedWithOwnError => break,
            }

            if odds >= FIXED_ODDS && successes >= MIN_SUCCESSES {
                let quiet = seen + healthy_length(&results[seen..], dividing_rate);
                return if quiet >= self.min_quiet {
                    FixOdds::Fixed(quiet)
                } else {
                    FixOdds::Hopeful
                };
            } else if odds >= HOPEFUL_ODDS {
                best = FixOdds::Hopeful;
            } else if odds < BROKEN_ODDS {
                break;
            }
        }
        best
    }
}

/// Returns how many results it takes until they fail at more than the `rate`.
fn healthy_length(results: &[RecordResult], rate: f64) -> usize {
    let (mut score, mut best, mut length) = (0.0, 0.0, 0);
    for (result, seen) in results.iter().zip(1..) {
        match result {
            RecordResult::Succeeded => score += rate,
            RecordResult::Failed => score -= 1.0 - rate,
            RecordResult::FailedWithOwnError => break,
        }
        if score >= best {
            (best, length) = (score, seen);
        }
    }
    length
}
