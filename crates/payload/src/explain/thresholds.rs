//! Finds the threshold on a number or a length that best separates the failed messages from the
//! others.

use super::MIN_SUPPORT;
use super::conditions::{Condition, Kind};
use super::rows::Rows;
use std::ops::Range;

/// Beyond this, a float cannot tell neighboring integers apart.
const MAX_EXACT: f64 = 9e15;
/// Times from 2001 to 2096, in seconds since the epoch.
const EPOCH_SECONDS: Range<f64> = 1e9..4e9;
const TIME_UNITS: [(f64, &str); 4] = [
    (1.0, "seconds"),
    (1e3, "milliseconds"),
    (1e6, "microseconds"),
    (1e9, "nanoseconds"),
];

/// A quantity and a direction in which it may be extreme.
pub struct Scale {
    operand: String,
    kind: Kind,
    field: usize,
    is_below: bool,
    /// The most extreme value of each row, largest first. For `is_below`, the values are negated.
    points: Vec<(f64, usize)>,
}

impl Scale {
    /// `points` are values with their rows, in the order of the rows. Returns nothing if the values
    /// are all the same.
    pub fn both_directions(
        operand: &str,
        kind: Kind,
        field: usize,
        points: &[(f64, usize)],
    ) -> Vec<Self> {
        if points.iter().all(|(value, _)| *value == points[0].0) {
            return Vec::new();
        }
        let scale = |is_below: bool| {
            let sign = if is_below { -1.0 } else { 1.0 };
            let extreme = |same_row: &[(f64, usize)]| {
                (
                    same_row
                        .iter()
                        .fold(f64::NEG_INFINITY, |max, (value, _)| max.max(sign * value)),
                    same_row[0].1,
                )
            };
            let mut points: Vec<_> = points.chunk_by(|a, b| a.1 == b.1).map(extreme).collect();
            points.sort_unstable_by(|a, b| b.0.total_cmp(&a.0));
            Self {
                operand: operand.into(),
                kind,
                field,
                is_below,
                points,
            }
        };
        vec![scale(false), scale(true)]
    }

    /// Returns the condition that `rate` rates highest, given how many of `failed` and `others`
    /// meet it.
    pub fn best(
        &self,
        failed: &Rows,
        others: &Rows,
        rate: impl Fn(usize, usize) -> f64,
    ) -> Option<Condition> {
        let mut failed_count = 0;
        let mut others_count = 0;
        let mut best_rating = 0.0;
        let mut best_gap = None;
        let mut previous = f64::INFINITY;
        // A threshold is worth rating only if it has gained a failed message since the last one.
        let mut has_gained = false;
        for &(value, row) in &self.points {
            let is_failed = failed.contains(row);
            if !is_failed && !others.contains(row) {
                continue;
            }
            if has_gained && value < previous && failed_count >= MIN_SUPPORT {
                has_gained = false;
                let rating = rate(failed_count, others_count);
                if rating > best_rating && is_distinct(value, previous) {
                    best_rating = rating;
                    best_gap = Some((value, previous));
                }
            }
            previous = value;
            has_gained |= is_failed;
            *if is_failed {
                &mut failed_count
            } else {
                &mut others_count
            } += 1;
        }
        let (excluded, included) = best_gap?;
        Some(self.condition(excluded, included, failed.capacity()))
    }

    /// Returns the condition for the values of `failed` that lie far beyond all of `others`:
    /// further than those are spread, or at or across zero.
    pub fn outlier(&self, failed: &Rows, others: &Rows) -> Option<Condition> {
        let first_other = self
            .points
            .iter()
            .position(|(_, row)| others.contains(*row))?;
        let highest = self.points[first_other].0;
        let lowest = self
            .points
            .iter()
            .rfind(|(_, row)| others.contains(*row))?
            .0;
        // Lengths vary in steps, so one must also be twice the longest.
        let spread = if self.kind.is_length() {
            (highest - lowest).max(highest)
        } else {
            highest - lowest
        };
        let is_far = |value: f64| {
            value - highest > spread || (self.is_below && highest < 0.0 && value >= 0.0)
        };
        let beyond = &self.points[..first_other];
        let (nearest, _) = beyond
            .iter()
            .rfind(|(value, row)| failed.contains(*row) && is_far(*value))?;
        is_distinct(highest, *nearest).then(|| self.condition(highest, *nearest, failed.capacity()))
    }

    fn condition(&self, excluded: f64, included: f64, capacity: usize) -> Condition {
        let threshold = roundest(excluded, included);
        let is_inclusive = threshold == included;
        let meets = |value: f64| value > threshold || (is_inclusive && value == threshold);
        let rows = self
            .points
            .iter()
            .take_while(|(value, _)| meets(*value))
            .map(|(_, row)| *row);
        let operator = if self.is_below { "<" } else { ">" };
        let or_equal = if is_inclusive { "=" } else { "" };
        // Adding zero turns -0 into 0.
        let literal = if self.is_below { -threshold } else { threshold } + 0.0;
        Condition {
            expression: format!("{} {operator}{or_equal} {literal}", self.operand),
            kind: self.kind,
            field: self.field,
            rows: Rows::new(capacity, rows),
            note: time_unit(included)
                .zip(time_unit(excluded))
                .filter(|(unit, usual)| unit != usual)
                .map(|(unit, usual)| {
                    format!("looks like a time in {unit}, where the others have {usual}")
                }),
        }
    }
}

/// Whether a threshold between two floats also lies between the numbers that they were rounded
/// from.
fn is_distinct(low: f64, high: f64) -> bool {
    let magnitude = low.abs().max(high.abs());
    magnitude < MAX_EXACT || (magnitude.is_finite() && high - low > magnitude / 2.0)
}

/// Returns the unit in which the value is a plausible time since the epoch.
pub fn time_unit(value: f64) -> Option<&'static str> {
    TIME_UNITS
        .iter()
        .find(|(per_second, _)| EPOCH_SECONDS.contains(&(value.abs() / per_second)))
        .map(|(_, unit)| *unit)
}

/// Returns the number in `low..=high` that a programmer would most likely have written.
fn roundest(low: f64, high: f64) -> f64 {
    let steps = (-9..=16)
        .rev()
        .flat_map(|exponent| [(5.0, exponent), (1.0, exponent)]);
    let mut multiples = steps.map(|(factor, exponent): (f64, i32)| {
        let power = 10f64.powi(exponent.abs());
        // Dividing by a power of ten is exact where multiplying by its inverse is not.
        if exponent < 0 {
            (low * power / factor).ceil() * factor / power
        } else {
            (low / power / factor).ceil() * factor * power
        }
    });
    multiples
        .find(|multiple| (low..=high).contains(multiple))
        .unwrap_or(low)
}

#[cfg(test)]
mod tests {
    use super::roundest;

    #[test]
    fn thresholds_are_round() {
        for (low, high, expected) in [
            (497.3, 503.0, 500.0),
            (99.0, 100.0, 100.0),
            (-3.0, 2.0, 0.0),
            (0.29, 0.31, 0.3),
            (-104.0, -96.0, -100.0),
        ] {
            assert_eq!(roundest(low, high), expected);
        }
    }
}
