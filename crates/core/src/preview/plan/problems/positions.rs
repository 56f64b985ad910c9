//! Problems with source positions that name another record than the one that failed.

use super::rule::{Finding, RuleInput, if_any};
use crate::api::ProblemKind;
use crate::api::text::pluralize;

/// Only a warning, because the rules for copies and for messages without one decide whether the
/// replay is blocked.
pub(super) fn positions_differ(input: &RuleInput<'_>) -> Vec<Finding> {
    let misplaced = &input.observed.scan.positions.misplaced;
    let found = Finding::if_any(ProblemKind::PositionsDiffer, misplaced, |count| {
        format!(
            "the source <position|positions> in {count} dead <letter does|letters do> not match \
             the <record|records> there, as with a wrong mapping or after a migration that shifted \
             the offsets. <That record is|Those records are> never sent. Redrive uses the dead \
             letter's own copy, if it has one"
        )
    });
    Vec::from_iter(found)
}

pub(super) fn positions_suspect(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for (topic, dead_letters) in &input.observed.scan.positions.suspected_shifts {
        let found = Finding::if_any(ProblemKind::PositionsSuspect, dead_letters, |count| {
            format!(
                "{count} dead <letter|letters> may name <a healthy record|healthy records> of \
                 {topic}: <its position|their positions> cannot be proven, and others from the \
                 same partition and period are wrong, as with a wrong mapping or after a migration"
            )
        });
        problems.extend(found.map(Finding::with_exclusion));
    }
    problems
}

/// `trustSources` overrides this, but it is not offered, because it would send healthy records.
pub(super) fn positions_disputed(input: &RuleInput<'_>) -> Vec<Finding> {
    let disputed = &input.observed.scan.positions.disputed;
    let found = Finding::if_any(ProblemKind::PositionsDisputed, disputed, |count| {
        format!(
            "the queue's mapping does not fit {count} dead <letter|letters>, so a replay could send \
             <a healthy record|healthy records>, <an altered one|altered ones>, or another \
             service's <message|messages>"
        )
    });
    Vec::from_iter(found)
}

/// Brokers never name a wrong position.
pub(super) fn positions_unverified(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.observed.application.is_none() {
        return Vec::new();
    }
    if_any(input.observed.scan.positions.unverified.count(), |count| {
        let cause = format!(
            "the source <position|positions> of {count} message<|s> <is|are> unverified, because \
             nothing in <its dead letter|their dead letters> can be compared with the \
             <record|records> there. Check that the preview lists what really failed"
        );
        Finding::new(
            ProblemKind::PositionsUnverified,
            count,
            pluralize(count, &cause),
        )
    })
}
