//! Problems with source positions that name another record than the one that failed.

use super::rule::{MessageProblem, RuleInput, if_any_of, problem};
use crate::api::text::pluralize;
use crate::api::{ProblemSubtype, ProblemType};

/// Only a warning, because the rules for copies and for messages without one decide whether the
/// replay is blocked.
pub(super) fn positions_differ(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    if_any_of(&input.observed.scan.positions.misplaced, |count| {
        let message = format!(
            "the source <position|positions> in {count} dead <letter does|letters do> not match \
             the <record|records> there, as with a wrong mapping or after a migration that shifted \
             the offsets. <That record is|Those records are> never sent. Redrive uses the dead \
             letter's own copy, if it has one"
        );
        problem(ProblemType::HeadersLost, count, pluralize(count, &message))
            .with_subtype(ProblemSubtype::PositionsDiffer)
    })
}

pub(super) fn positions_suspect(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let mut problems = Vec::new();
    for (topic, dead_letters) in &input.observed.scan.positions.suspected_shifts {
        let found = MessageProblem::new(ProblemType::SourceRecreated, dead_letters, |count| {
            format!(
                "{count} dead <letter|letters> may name <a healthy record|healthy records> of \
                 {topic}: <its position|their positions> cannot be proven, and others from the \
                 same partition and period are wrong, as with a wrong mapping or after a migration"
            )
        });
        // `trustSources` overrides this too, but it is not offered, because other positions are
        // known to be wrong.
        problems.extend(found.map(|found| {
            found
                .with_subtype(ProblemSubtype::PositionsSuspect)
                .with_exclusion()
        }));
    }
    problems
}
