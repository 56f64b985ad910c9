//! Says what is unusual about one or two failed messages, which are too few for statistics.

use super::conditions::{Condition, Conditions, Kind};
use super::rows::Rows;
use std::cmp::Reverse;

/// With fewer others than this, too much is unusual by chance.
const MIN_OTHERS: usize = 20;
const MAX_HINTS: usize = 3;

/// Returns conditions that some of `failed` meet and none of `others`, the most telling first.
pub fn unusual(conditions: &Conditions, failed: &Rows, others: &Rows) -> Vec<Condition> {
    if others.count() < MIN_OTHERS {
        return Vec::new();
    }
    let outliers = conditions
        .scales
        .iter()
        .filter_map(|scale| scale.outlier(failed, others));
    let mut candidates: Vec<_> = conditions.fixed.iter().cloned().chain(outliers).collect();
    candidates.retain(|hint| hint.rows.count_in(failed) > 0 && hint.rows.count_in(others) == 0);
    candidates.sort_by_key(|hint| (Reverse(hint.rows.count_in(failed)), hint.kind));
    let mut hints: Vec<Condition> = Vec::new();
    for candidate in candidates {
        // A length or a broken relation is usually the effect of what an earlier hint says.
        let is_effect = candidate.kind.is_length() || candidate.kind == Kind::Relation;
        let is_repeated = hints.iter().any(|hint| {
            (is_effect || conditions.are_nested(hint, &candidate))
                && candidate.rows.without(&hint.rows).count() == 0
        });
        if !is_repeated && hints.len() < MAX_HINTS {
            hints.push(candidate);
        }
    }
    hints
}
