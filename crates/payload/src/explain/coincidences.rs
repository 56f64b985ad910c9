//! Chooses among conditions on different fields that select the same messages, which no statistic
//! can tell apart.

use super::conditions::{Condition, Conditions, Kind};
use super::rows::Rows;
use super::thresholds::Scale;

/// Two conditions coincide if they disagree on at most one in this many of their messages.
const MESSAGES_PER_DISAGREEMENT: usize = 20;

/// Returns the condition to report instead of `best`, with a coinciding one in its note.
///
/// If the messages of one sender have one defect, that is the likely cause. If they differ from the
/// others in several ways, they are another kind of message, and the value that marks that kind
/// says more.
pub fn resolve(
    best: &Condition,
    conditions: &Conditions,
    failed: &Rows,
    others: &Rows,
) -> Condition {
    let scope = &failed.or(others);
    let rows = best.rows.and(scope);
    let is_extreme = |scale: &Scale| {
        scale
            .outlier(&rows.and(failed), others)
            .filter(|twin| !twin.kind.is_length())
    };
    let outliers: Vec<_> = conditions.scales.iter().filter_map(is_extreme).collect();
    let mut twins: Vec<_> = conditions.fixed.iter().chain(&outliers).collect();
    twins.retain(|twin| {
        let shared = twin.rows.count_in(&rows);
        (twin.rows.count_in(scope) + rows.count() - 2 * shared) * MESSAGES_PER_DISAGREEMENT
            <= shared
    });
    twins.sort_by_key(|twin| twin.kind);
    let mut distinct = vec![best];
    for twin in twins {
        if !distinct
            .iter()
            .any(|known| conditions.are_nested(known, twin))
        {
            distinct.push(twin);
        }
    }
    let label = distinct
        .iter()
        .find(|twin| matches!(twin.kind, Kind::Schema | Kind::Equals));
    let mut defects: Vec<_> = distinct
        .iter()
        .filter(|twin| twin.kind.is_defect())
        .collect();
    // A malformed value outweighs the fields that its sender happens to add or leave out.
    if let Some(malformed) = defects
        .iter()
        .find(|twin| matches!(twin.kind, Kind::Spelling | Kind::Type | Kind::Form))
    {
        defects = vec![malformed];
    }
    let (first, second) = match (label.copied(), &defects[..]) {
        (Some(label), [defect]) if label.kind == Kind::Equals => (**defect, label),
        (Some(label), [defect, ..]) => (label, **defect),
        (Some(label), []) if label.field != best.field => (best, label),
        _ => match distinct.get(1) {
            Some(twin) if twin.kind != Kind::Relation => (best, *twin),
            _ => return best.clone(),
        },
    };
    let also = format!("coincides with {}", second.expression);
    let note = first
        .note
        .as_ref()
        .map_or_else(|| also.clone(), |note| format!("{note}; {also}"));
    Condition {
        note: Some(note),
        ..first.clone()
    }
}
