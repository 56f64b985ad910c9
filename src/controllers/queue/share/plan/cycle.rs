//! Detects dead letters that return through other groups to a source topic or to the same
//! dead-letter topic. A message that keeps failing would loop forever.

use crate::controllers::queue::share::observe::dlq_routes::Route;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Returns the shortest chain of groups that leads from `topic` to one of `sources` or back to
/// `topic`.
pub fn find<'r>(
    topic: &str,
    sources: &BTreeSet<String>,
    routes: &'r [Route],
) -> Option<Vec<&'r Route>> {
    let mut reached_by = BTreeMap::<&str, (&Route, Option<&str>)>::new();
    let mut queue: VecDeque<Option<&str>> = [None].into();
    while let Some(from) = queue.pop_front() {
        let current = from.unwrap_or(topic);
        for route in routes.iter().filter(|route| route.reads.contains(current)) {
            let to = route.dead_letter_topic.as_str();
            if reached_by.contains_key(to) {
                continue;
            }
            reached_by.insert(to, (route, from));
            if to == topic || sources.contains(to) {
                return Some(path(to, &reached_by));
            }
            queue.push_back(Some(to));
        }
    }
    None
}

fn path<'r>(
    to: &str,
    reached_by: &BTreeMap<&'r str, (&'r Route, Option<&'r str>)>,
) -> Vec<&'r Route> {
    let mut path = vec![];
    let mut step = reached_by.get(to);
    while let Some((route, from)) = step {
        path.push(*route);
        step = from.and_then(|from| reached_by.get(from));
    }
    path.reverse();
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(group: &str, reads: &[&str], to: &str) -> Route {
        let reads = reads.iter().map(|topic| (*topic).to_owned()).collect();
        Route {
            group: group.into(),
            reads,
            dead_letter_topic: to.into(),
        }
    }

    #[test]
    fn finds_shortest_cycle_of_any_length() {
        let rows: [(_, _, &[&str]); 8] = [
            ("nobody reads them", vec![route("b", &["x"], "orders")], &[]),
            (
                "straight back",
                vec![route("b", &["dlq"], "orders")],
                &["b"],
            ),
            ("elsewhere", vec![route("b", &["dlq"], "dlq.b")], &[]),
            (
                "two groups",
                vec![
                    route("c", &["dlq.b"], "orders"),
                    route("b", &["dlq"], "dlq.b"),
                ],
                &["b", "c"],
            ),
            (
                "the shortest",
                vec![
                    route("b", &["dlq"], "dlq.b"),
                    route("c", &["dlq.b"], "orders"),
                    route("d", &["dlq"], "orders"),
                ],
                &["d"],
            ),
            (
                "a cycle among other groups is ignored",
                vec![
                    route("b", &["dlq"], "dlq.b"),
                    route("c", &["dlq.b"], "dlq.c"),
                    route("d", &["dlq.c"], "dlq.b"),
                ],
                &[],
            ),
            (
                "a group reads its own dead letters",
                vec![route("b", &["dlq"], "dlq")],
                &["b"],
            ),
            (
                "back to the dead-letter topic through two groups",
                vec![route("b", &["dlq"], "dlq.b"), route("c", &["dlq.b"], "dlq")],
                &["b", "c"],
            ),
        ];
        for (name, routes, groups) in rows {
            let path = find("dlq", &["orders".to_owned()].into(), &routes).unwrap_or_default();
            assert_eq!(
                path.iter()
                    .map(|route| route.group.as_str())
                    .collect::<Vec<_>>(),
                groups,
                "{name}"
            );
        }
    }
}
