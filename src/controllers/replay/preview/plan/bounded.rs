//! Keeps a preview's lists within what a status can hold: anybody who may write to the dead-letter topic can make its dead
//! letters name any number of topics. Pure.

use crate::api::{PreviewTarget, Problem, ProblemType, clip};
use serde::Serialize;
use std::collections::BTreeMap;

/// Problems of one type, beyond which their number alone is told.
const OF_A_TYPE: usize = 5;
/// Of a problem, in characters; the schema allows more.
const LONGEST_MESSAGE: usize = 2048;
/// All targets together, in bytes of JSON.
const TARGETS: usize = 12 << 10;
/// The groups of one target, in bytes of JSON.
const GROUPS: usize = 4 << 10;

/// The first few of each type; the last of them says how many more there are, and counts their messages.
pub fn problems(all: Vec<Problem>) -> Vec<Problem> {
    let mut by_type: BTreeMap<(bool, ProblemType), Vec<Problem>> = BTreeMap::new();
    for problem in all {
        by_type.entry((!problem.blocking, problem.type_)).or_default().push(problem);
    }
    by_type.into_values().flat_map(few).collect()
}

fn few(mut problems: Vec<Problem>) -> Vec<Problem> {
    problems.sort_by_key(|problem| -problem.messages);
    let more = problems.split_off(problems.len().min(OF_A_TYPE));
    for problem in &mut problems {
        problem.message = clip(&problem.message, LONGEST_MESSAGE);
    }
    if let Some(last) = problems.last_mut().filter(|_| !more.is_empty()) {
        last.message += &format!("; and {} more problems of this type, of fewer messages", more.len());
        last.messages = more.iter().fold(last.messages, |sum, problem| sum.saturating_add(problem.messages));
    }
    problems
}

/// Those with the most messages, in their order, and of each the groups with the most members. Missing ones are kept before all
/// others: by this list it is known later that they were.
pub fn targets(all: Vec<PreviewTarget>) -> Vec<PreviewTarget> {
    let mut targets: Vec<_> = all.into_iter().map(with_few_groups).collect();
    targets.sort_by_key(|target| (target.exists, -target.messages));
    let mut kept = within(targets, TARGETS);
    kept.sort_by(|a, b| a.topic.cmp(&b.topic));
    kept
}

fn with_few_groups(mut target: PreviewTarget) -> PreviewTarget {
    target.groups.sort_by_key(|group| -group.members);
    target.groups = within(target.groups, GROUPS);
    target
}

/// As many of the first as fit, one at least.
fn within<T: Serialize>(items: Vec<T>, bytes: usize) -> Vec<T> {
    let mut left = bytes;
    let fits = |(index, item): &(usize, T)| {
        let size = serde_json::to_vec(item).map_or(0, |json| json.len());
        let fits = size <= left || *index == 0;
        left = left.saturating_sub(size);
        fits
    };
    items.into_iter().enumerate().take_while(fits).map(|(_, item)| item).collect()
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
    fn of_many_targets_those_with_the_most_messages_are_kept() {
        let kept = targets((0..1000).map(target).collect());
        assert!(serde_json::to_vec(&kept).expect("JSON").len() <= TARGETS + GROUPS, "{}", kept.len());
        assert_eq!(kept.last().map(|target| target.messages), Some(999));
        assert!(kept.iter().all(|target| target.groups[0].members == 99));
        let few: Vec<_> = (0..2).map(|n| PreviewTarget { groups: vec![], ..target(n) }).collect();
        assert_eq!(targets(few.clone()), few);
        let (there, missing) = ((1..1000).map(|n| PreviewTarget { exists: true, ..target(n) }), target(0));
        assert!(targets(there.chain([missing.clone()]).collect()).iter().any(|kept| kept.topic == missing.topic));
    }

    #[test]
    fn of_many_problems_of_a_type_the_rest_is_counted() {
        let one = |n: i64| Problem::new(ProblemType::TargetMissing, n, "m".repeat(5000));
        let warning = Problem::new(ProblemType::HeadersLost, 3, "headers");
        let kept = problems((0..1000).map(one).chain([warning.clone()]).collect());
        assert_eq!((kept.len(), kept.last()), (OF_A_TYPE + 1, Some(&warning)));
        assert_eq!(kept.iter().take(OF_A_TYPE).map(|problem| problem.messages).sum::<i64>(), 999 * 1000 / 2);
        assert!(kept[OF_A_TYPE - 1].message.ends_with("; and 995 more problems of this type, of fewer messages"));
        assert!(kept.iter().all(|problem| problem.message.chars().count() < 3000));
        assert_eq!(problems(vec![warning.clone()]), [warning]);
    }
}
