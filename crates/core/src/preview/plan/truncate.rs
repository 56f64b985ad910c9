//! Truncates a preview's lists so that they fit in a status. Anyone with write access to the
//! dead-letter topic can forge dead letters that name any number of topics.

use crate::api::{PreviewTarget, Problem, ProblemKind, clip};
use serde::Serialize;
use std::collections::BTreeMap;

/// The limit of the schema.
const MAX_PROBLEMS: usize = 100;
/// Further problems of the same type are only counted.
const MAX_PROBLEMS_PER_TYPE: usize = 5;
/// The limit for a problem's message. The schema allows more.
const MAX_PROBLEM_CHARS: usize = 2048;
/// The JSON size budget for all targets together.
const MAX_TARGETS_BYTES: usize = 12 << 10;
/// The JSON size budget for the groups of one target.
const MAX_GROUPS_BYTES: usize = 4 << 10;

/// Keeps the largest problems of each type. The last one kept says how many were omitted, and
/// includes their message counts. Blocking problems come first, in the order of [`ProblemKind`].
pub fn problems(all: Vec<Problem>) -> Vec<Problem> {
    let mut by_type: BTreeMap<(bool, Option<ProblemKind>), Vec<Problem>> = BTreeMap::new();
    for problem in all {
        by_type
            .entry((!problem.blocking, ProblemKind::named(problem.name())))
            .or_default()
            .push(problem);
    }
    by_type
        .into_values()
        .flat_map(truncate_problems)
        .take(MAX_PROBLEMS)
        .collect()
}

fn truncate_problems(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.sort_by_key(|problem| -problem.messages);
    let omitted = problems.split_off(problems.len().min(MAX_PROBLEMS_PER_TYPE));
    for problem in &mut problems {
        problem.message = clip(&problem.message, MAX_PROBLEM_CHARS);
        problem.cause = problem
            .cause
            .as_ref()
            .map(|cause| clip(cause, MAX_PROBLEM_CHARS));
    }
    if !omitted.is_empty()
        && let Some(last) = problems.last_mut()
    {
        let more = format!(
            "; and {} more problems of this type that affect fewer messages",
            omitted.len()
        );
        last.message += &more;
        last.cause.iter_mut().for_each(|cause| *cause += &more);
        last.messages = omitted.iter().fold(last.messages, |sum, problem| {
            sum.saturating_add(problem.messages)
        });
    }
    problems
}

/// Keeps the targets with the most messages, sorted by name, and for each the groups with the most
/// members. Missing topics take priority, because verifying the token later relies on this list to
/// know that they were missing.
pub fn targets(all: Vec<PreviewTarget>) -> Vec<PreviewTarget> {
    let mut targets: Vec<_> = all.into_iter().map(truncate_groups).collect();
    targets.sort_by_key(|target| (target.exists, -target.messages));
    let mut kept = take_within(targets, MAX_TARGETS_BYTES);
    kept.sort_by(|a, b| a.topic.cmp(&b.topic));
    kept
}

fn truncate_groups(mut target: PreviewTarget) -> PreviewTarget {
    target.groups.sort_by_key(|group| -group.members);
    target.groups = take_within(target.groups, MAX_GROUPS_BYTES);
    target
}

/// Takes as many leading items as fit in `max_bytes` of JSON, but at least one.
fn take_within<T: Serialize>(items: Vec<T>, max_bytes: usize) -> Vec<T> {
    let mut bytes_left = max_bytes;
    let fits = |(index, item): &(usize, T)| {
        let size = serde_json::to_vec(item).map_or(0, |json| json.len());
        let fits = size <= bytes_left || *index == 0;
        bytes_left = bytes_left.saturating_sub(size);
        fits
    };
    items
        .into_iter()
        .enumerate()
        .take_while(fits)
        .map(|(_, item)| item)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{GroupType, TargetGroup};

    fn target(number: i64) -> PreviewTarget {
        let group = |n: i32| TargetGroup {
            group_id: format!("group-{n}-{}", "g".repeat(200)),
            type_: GroupType::Share,
            members: n,
            will_receive: true,
        };
        PreviewTarget {
            topic: format!("{}-{number:04}", "t".repeat(240)),
            exists: false,
            authorized: false,
            messages: number,
            live_consumers: 0,
            groups: (0..100).map(group).collect(),
        }
    }

    #[test]
    fn largest_and_missing_targets_are_kept() {
        let kept = targets((0..1000).map(target).collect());
        assert!(
            serde_json::to_vec(&kept).expect("JSON").len() <= MAX_TARGETS_BYTES + MAX_GROUPS_BYTES,
            "{}",
            kept.len()
        );
        assert_eq!(kept.last().map(|target| target.messages), Some(999));
        assert!(kept.iter().all(|target| target.groups[0].members == 99));
        let few: Vec<_> = (0..2)
            .map(|n| PreviewTarget {
                groups: vec![],
                ..target(n)
            })
            .collect();
        assert_eq!(targets(few.clone()), few);
        let existing = (1..1000).map(|n| PreviewTarget {
            exists: true,
            ..target(n)
        });
        let missing = target(0);
        assert!(
            targets(existing.chain([missing.clone()]).collect())
                .iter()
                .any(|kept| kept.topic == missing.topic)
        );
    }

    #[test]
    fn problems_fit_the_schema_and_blocking_ones_are_kept_first() {
        let of_kind = |kind: &ProblemKind| {
            let problem = Problem::of(*kind, 1, "cause");
            let count = if problem.blocking {
                1
            } else {
                MAX_PROBLEMS_PER_TYPE
            };
            vec![problem; count]
        };
        let all = Vec::from_iter(ProblemKind::ALL.iter().rev().flat_map(of_kind));
        let blocking = |list: &[Problem]| list.iter().filter(|it| it.blocking).count();
        let kept = problems(all.clone());
        assert_eq!(kept.len(), MAX_PROBLEMS);
        assert_eq!(blocking(&kept), blocking(&all));
    }

    #[test]
    fn omitted_problems_are_counted() {
        let missing = |n: i64| Problem::of(ProblemKind::TargetMissing, n, "m".repeat(5000));
        let warning = Problem::of(ProblemKind::HeadersLost, 3, "headers");
        let kept = problems((0..1000).map(missing).chain([warning.clone()]).collect());
        assert_eq!(
            (kept.len(), kept.last()),
            (MAX_PROBLEMS_PER_TYPE + 1, Some(&warning))
        );
        assert_eq!(
            kept.iter()
                .take(MAX_PROBLEMS_PER_TYPE)
                .map(|problem| problem.messages)
                .sum::<i64>(),
            999 * 1000 / 2
        );
        let suffix = "; and 995 more problems of this type that affect fewer messages";
        assert!(kept[MAX_PROBLEMS_PER_TYPE - 1].message.ends_with(suffix));
        assert!(
            kept.iter()
                .all(|problem| problem.message.chars().count() < 3000)
        );
        assert_eq!(problems(vec![warning.clone()]), [warning]);
    }
}
