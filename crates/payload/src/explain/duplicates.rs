//! Finds failed messages that repeat the ID of an earlier message that succeeded.

use super::columns::Column;
use super::conditions::Conditions;
use super::rows::Rows;
use super::runs::{Runs, Tally};
use super::statistics::{ContingencyTable, SIGNIFICANCE};
use super::{Duplicates, MIN_SUPPORT, Position, Sample};
use crate::filter::{Path, Step};
use std::cmp::Reverse;
use std::collections::HashMap;

/// A field is an ID if at most one in this many of the others repeats a value.
const OTHERS_PER_REPEAT: usize = 100;

/// Looks among the rows in `failed`.
pub fn find(
    sample: &Sample<'_>,
    conditions: &Conditions,
    runs: &Runs,
    failed: &Rows,
) -> Option<Duplicates> {
    if failed.count() < MIN_SUPPORT {
        return None;
    }
    let columns = &conditions.columns.scalars;
    let mut found = Vec::new();
    for column in columns {
        let Some(Repeats {
            rows,
            others,
            all_others,
        }) = repeated(sample, column, failed)
        else {
            continue;
        };
        let Tally { matching, all } = runs.count(failed, &rows);
        let counts = ContingencyTable {
            failed: matching,
            all_failed: all,
            others,
            all_others,
        };
        if matching >= MIN_SUPPORT && counts.p_value() * (columns.len() as f64) < SIGNIFICANCE {
            found.push((&conditions.paths[column.field], rows));
        }
    }
    // A copy of a whole message repeats many fields.
    let (path, rows) = found
        .into_iter()
        .min_by_key(|(path, rows)| (Reverse(rows.count()), !is_named_id(path)))?;
    Some(Duplicates {
        path: path.to_string(),
        failed: rows.iter().collect(),
    })
}

/// The messages that repeat a value of a column.
struct Repeats {
    /// The failed rows that repeat a value.
    rows: Rows,
    /// How many of the other messages repeat a value.
    others: usize,
    /// How many of the other messages have a value.
    all_others: usize,
}

/// Returns `None` if the column is no ID.
fn repeated(sample: &Sample<'_>, column: &Column, failed: &Rows) -> Option<Repeats> {
    let mut positions = HashMap::<u64, Position>::new();
    let mut repeats = 0;
    for (other, value) in sample
        .others
        .iter()
        .zip(&column.values[sample.failed.len()..])
    {
        if !value.is_nan() && positions.insert(value.to_bits(), other.position).is_some() {
            repeats += 1;
            if repeats > 1 + positions.len() / OTHERS_PER_REPEAT {
                return None;
            }
        }
    }
    // A later success may be the failed message, sent again. Only within a partition is the order
    // known.
    let is_repeat = |row: &usize| {
        let Position { partition, offset } = sample.failed[*row].position;
        let first = positions.get(&column.values[*row].to_bits());
        first.is_some_and(|first| first.partition == partition && first.offset < offset)
    };
    Some(Repeats {
        rows: Rows::new(failed.capacity(), failed.iter().filter(is_repeat)),
        others: repeats,
        all_others: positions.len() + repeats,
    })
}

fn is_named_id(path: &Path) -> bool {
    matches!(path.steps.last(), Some(Step::Field(name)) if name.to_ascii_lowercase().ends_with("id"))
}
