//! Mistakes in a selection, which make it take messages that the user did not mean. The selection
//! of an automatic run is not typed by anyone, so these rules pass over it.

use super::rule::{Finding, RuleInput};
use crate::api::text::pluralize;
use crate::api::{MissingPath, ProblemKind};
use crate::scan::select::Filter;

const MAX_NAMED: usize = 3;

/// A mistyped exclusion would take the very message that the user meant to leave out. A mistyped
/// address among those to select only takes fewer, so it warns.
pub(super) fn address_unmatched(input: &RuleInput<'_>) -> Vec<Finding> {
    if !is_checked(input, ProblemKind::ExclusionUnused) {
        return Vec::new();
    }
    let matching = &input.observed.scan.matching;
    let records = |wanted: Filter| {
        let addresses = matching.unmatched_addresses.iter();
        let addresses = addresses.filter(|(filter, _)| *filter == wanted);
        Vec::from_iter(addresses.map(|(_, at)| at.to_string()))
    };
    let offsets = matching.unmatched_exclusions.iter();
    let offsets = Vec::from_iter(offsets.map(|id| format!("{}@{}", id.partition, id.offset)));
    let rows = [
        ("the dead-letter topic has no", offsets, true),
        (
            "no dead letter is for",
            records(Filter::ExcludeSourceOffsets),
            true,
        ),
        (
            "no dead letter is for",
            records(Filter::SourceOffsets),
            false,
        ),
    ];

    let mut findings = Vec::new();
    for (lead, addresses, excludes) in rows {
        if addresses.is_empty() {
            continue;
        }
        let verb = if excludes { "excluding" } else { "selecting" };
        let effect = format!("so {verb} <it|them> has no effect. Check the address<|es>");
        let effect = pluralize(addresses.len(), &effect);
        let cause = format!("{lead} {}, {effect}", list(addresses));
        findings.push(Finding::new(ProblemKind::ExclusionUnused, 0, cause).only_warn_if(!excludes));
    }
    findings
}

/// jq reads a mistyped path as null, so `.ibna == null` matches every message.
pub(super) fn path_unknown(input: &RuleInput<'_>) -> Vec<Finding> {
    let paths = &input.observed.scan.matching.unknown_paths;
    if paths.is_empty() || !is_checked(input, ProblemKind::FilterSuspect) {
        return Vec::new();
    }
    let describe = |MissingPath { path, nearest, .. }: &MissingPath| match nearest {
        Some(nearest) => format!("{path} (the nearest path is {nearest})"),
        None => path.clone(),
    };
    let cause = format!(
        "no dead letter, schema or sample of the source has {}, so the filter reads null there. \
         Check the spelling",
        list(paths.iter().map(describe).collect())
    );
    vec![Finding::new(ProblemKind::FilterSuspect, 0, cause)]
}

/// jq compares different types without an error, so `.id != "1"` matches every message with a number.
pub(super) fn comparison_wrong(input: &RuleInput<'_>) -> Vec<Finding> {
    if !is_checked(input, ProblemKind::FilterSuspect) {
        return Vec::new();
    }
    let causes = input.observed.scan.matching.wrong_comparisons.iter();
    Vec::from_iter(causes.map(|cause| Finding::new(ProblemKind::FilterSuspect, 0, cause.clone())))
}

/// A selection that its preview found in order stays so at the start, although retention may have
/// deleted an excluded dead letter or a sampled record since.
fn is_checked(input: &RuleInput<'_>, kind: ProblemKind) -> bool {
    let request = input.request;
    let has_passed = !request.replaces_earlier
        && (request.earlier).is_some_and(|preview| !preview.problems.iter().any(|it| it.is(kind)));
    !request.is_automatic && !has_passed
}

fn list(mut names: Vec<String>) -> String {
    if names.len() > MAX_NAMED {
        let more = names.split_off(MAX_NAMED).len();
        names.push(format!("{more} more"));
    }
    names.join(" or ")
}
