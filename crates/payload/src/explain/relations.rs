//! Learns the relations between fields that the others keep, and proposes that failed messages
//! break them.

use super::Table;
use super::columns::{Column, Columns, Domain};
use super::conditions::{Condition, Kind};
use super::rows::Rows;
use std::cmp::Ordering;
use std::ops::Range;

/// A relation must hold for this many of the others.
const MIN_WITNESSES: usize = 20;
/// One in this many of the others may break it, and two more, so that a wrong relation is dropped
/// after a few messages.
const WITNESSES_PER_EXCEPTION: usize = 50;
const MAX_RELATIONS: usize = 100;
/// The number of columns among which sums and products are tried.
const MAX_TERMS: usize = 32;

/// An operator, and whether it holds for an ordering.
type Comparison = (&'static str, fn(Ordering) -> bool);
type Operation = (&'static str, fn(f64, f64) -> f64);

/// Of two that fit equally well, the first is reported.
const COMPARISONS: [Comparison; 6] = [
    ("==", Ordering::is_eq),
    ("!=", Ordering::is_ne),
    (">", Ordering::is_gt),
    ("<", Ordering::is_lt),
    (">=", Ordering::is_ge),
    ("<=", Ordering::is_le),
];
const OPERATIONS: [Operation; 2] = [("+", |a, b| a + b), ("*", |a, b| a * b)];

pub struct Relations {
    pub conditions: Vec<Condition>,
    /// How many were considered.
    pub tests: usize,
    failed: Range<usize>,
    others: Range<usize>,
    min_support: usize,
}

impl Relations {
    pub fn new(columns: &Columns, table: &Table<'_>) -> Self {
        let (failed, rows) = (table.failed.count(), table.messages.len());
        let min_support = table.min_support();
        let mut relations = Self {
            conditions: Vec::new(),
            tests: 0,
            failed: 0..failed,
            others: failed..rows,
            min_support,
        };
        // A threshold describes a comparison with a constant, or with a field whose values are all
        // higher or lower.
        let mut varying: Vec<_> = columns
            .scalars
            .iter()
            .map(|column| (column, relations.range(column)))
            .collect();
        varying.retain(|(column, range)| relations.varies(column, range.start));
        for (index, (a, a_range)) in varying.iter().enumerate() {
            for (b, b_range) in &varying[index + 1..] {
                if a.domain == b.domain
                    && a_range.start <= b_range.end
                    && b_range.start <= a_range.end
                {
                    relations.compare(a, b);
                }
            }
        }
        let numbers = varying
            .iter()
            .map(|(column, _)| *column)
            .filter(|column| column.domain == Domain::Number);
        let numbers: Vec<_> = numbers.take(MAX_TERMS).collect();
        let sums = columns.sums(rows);
        for total in &numbers {
            relations.add_totals(total, &numbers, &sums);
        }
        relations
    }

    /// Returns the lowest and the highest value of the others.
    fn range(&self, column: &Column) -> Range<f64> {
        let values = &column.values[self.others.clone()];
        values
            .iter()
            .fold(f64::INFINITY..f64::NEG_INFINITY, |range, value| {
                range.start.min(*value)..range.end.max(*value)
            })
    }

    /// Whether a tenth of the others' values exceed the lowest. Counters that are mostly zero would
    /// keep any relation.
    fn varies(&self, column: &Column, lowest: f64) -> bool {
        let values = column.values[self.others.clone()]
            .iter()
            .filter(|value| !value.is_nan());
        values.clone().filter(|value| **value > lowest).count() * 10 > values.count()
    }

    fn compare(&mut self, a: &Column, b: &Column) {
        let (left, right) = (a.values.as_slice(), b.values.as_slice());
        let mut counts = [0; 3];
        for row in self.failed.clone() {
            if let Some(ordering) = left[row].partial_cmp(&right[row]) {
                counts[(ordering as i8 + 1) as usize] += 1;
            }
        }
        self.tests += if a.domain.is_ordered() { 3 } else { 1 };
        for (operator, holds) in &COMPARISONS[..if a.domain.is_ordered() { 6 } else { 2 }] {
            let orderings = [Ordering::Less, Ordering::Equal, Ordering::Greater]
                .into_iter()
                .zip(counts);
            let support: usize = orderings
                .filter(|(ordering, _)| holds(*ordering))
                .map(|(_, count)| count)
                .sum();
            if support >= self.min_support
                && let Some(rows) =
                    self.exceptions(|row| left[row].partial_cmp(&right[row]).map(holds))
            {
                self.add(
                    format!("{} {operator} {}", a.operand, b.operand),
                    a.field,
                    rows,
                );
            }
        }
    }

    /// Tries `total` as a sum over an array, and as the sum or the product of two terms.
    fn add_totals(&mut self, total: &Column, numbers: &[&Column], sums: &[Column]) {
        for sum in sums {
            self.tests += 1;
            if let Some(rows) = self.exceptions(|row| differs(total.values[row], sum.values[row])) {
                self.add(
                    inequality(total, &sum.operand, sum.is_rounded),
                    total.field,
                    rows,
                );
                return;
            }
        }
        let terms: Vec<_> = numbers
            .iter()
            .copied()
            .filter(|term| term.field != total.field)
            .chain(sums)
            .collect();
        for (index, a) in terms.iter().enumerate() {
            for b in &terms[index + 1..] {
                // Equations do not count as tests, because no equation holds for the others by
                // chance.
                for (operator, apply) in OPERATIONS {
                    let is_broken = |row: usize| {
                        differs(total.values[row], apply(a.values[row], b.values[row]))
                    };
                    if let Some(rows) = self.exceptions(is_broken) {
                        let expected = format!("{} {operator} {}", a.operand, b.operand);
                        self.add(
                            inequality(total, &expected, a.is_rounded || b.is_rounded),
                            total.field,
                            rows,
                        );
                    }
                }
            }
        }
    }

    /// Returns the rows that break a relation, if the others keep it. `is_broken` gives `None` if a
    /// value is missing.
    fn exceptions(&self, is_broken: impl Fn(usize) -> Option<bool>) -> Option<Rows> {
        let (mut witnesses, mut broken) = (0, 0);
        for (seen, row) in self.others.clone().enumerate() {
            match is_broken(row) {
                Some(true) => broken += 1,
                Some(false) => witnesses += 1,
                None => {}
            }
            // Fields that rarely occur together are not worth a pass over all rows.
            if broken > 2 + witnesses / WITNESSES_PER_EXCEPTION || seen > 20 * (witnesses + 2) {
                return None;
            }
        }
        let rows = (0..self.others.end).filter(|row| is_broken(*row) == Some(true));
        (witnesses >= MIN_WITNESSES).then(|| Rows::new(self.others.end, rows))
    }

    fn add(&mut self, expression: String, field: usize, rows: Rows) {
        let support = self
            .failed
            .clone()
            .filter(|row| rows.contains(*row))
            .count();
        if support >= self.min_support && self.conditions.len() < MAX_RELATIONS {
            self.conditions.push(Condition {
                expression,
                kind: Kind::Relation,
                field,
                rows,
                note: None,
            });
        }
    }
}

fn differs(a: f64, b: f64) -> Option<bool> {
    let difference = (a - b).abs();
    (!difference.is_nan()).then(|| difference > 1e-6 + a.abs() * 1e-15)
}

/// A filter calculates exactly, so it needs a tolerance where the producer did not.
fn inequality(total: &Column, expected: &str, is_rounded: bool) -> String {
    if is_rounded || total.is_rounded {
        format!("({expected} - {} | fabs) > 0.000001", total.operand)
    } else {
        format!("{} != {expected}", total.operand)
    }
}
