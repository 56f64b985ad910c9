//! Dead letters that come back to the group they are of, or to the topic they were in, by way of other groups: a message that
//! keeps failing never ends.

use crate::controllers::share_group_dlq::observe::dlq_routes::Route;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The groups, in order, through which what lies in `topic` comes to one of `sources`, or there again; the shortest such way.
pub fn back<'r>(topic: &str, sources: &BTreeSet<String>, routes: &'r [Route]) -> Option<Vec<&'r Route>> {
    let mut reached_by = BTreeMap::<&str, (&Route, Option<&str>)>::new();
    let mut next: VecDeque<Option<&str>> = [None].into();
    while let Some(from) = next.pop_front() {
        let here = from.unwrap_or(topic);
        for route in routes.iter().filter(|route| route.reads.contains(here)) {
            let to = route.dead_letter_topic.as_str();
            if reached_by.contains_key(to) {
                continue;
            }
            reached_by.insert(to, (route, from));
            if to == topic || sources.contains(to) {
                return Some(way(to, &reached_by));
            }
            next.push_back(Some(to));
        }
    }
    None
}

fn way<'r>(to: &str, reached_by: &BTreeMap<&'r str, (&'r Route, Option<&'r str>)>) -> Vec<&'r Route> {
    let mut way = vec![];
    let mut at = reached_by.get(to);
    while let Some((route, from)) = at {
        way.push(*route);
        at = from.and_then(|from| reached_by.get(from));
    }
    way.reverse();
    way
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(group: &str, reads: &[&str], to: &str) -> Route {
        let reads = reads.iter().map(|topic| (*topic).to_owned()).collect();
        Route { group: group.into(), reads, dead_letter_topic: to.into() }
    }

    #[test]
    fn dead_letters_are_followed_through_any_number_of_groups() {
        let rows: [(&str, Vec<Route>, &[&str]); 8] = [
            ("nobody reads them", vec![route("b", &["x"], "orders")], &[]),
            ("straight back", vec![route("b", &["dlq"], "orders")], &["b"]),
            ("elsewhere", vec![route("b", &["dlq"], "dlq.b")], &[]),
            ("two groups", vec![route("c", &["dlq.b"], "orders"), route("b", &["dlq"], "dlq.b")], &["b", "c"]),
            (
                "the shortest",
                vec![route("b", &["dlq"], "dlq.b"), route("c", &["dlq.b"], "orders"), route("d", &["dlq"], "orders")],
                &["d"],
            ),
            (
                "a round of others is none of ours",
                vec![route("b", &["dlq"], "dlq.b"), route("c", &["dlq.b"], "dlq.c"), route("d", &["dlq.c"], "dlq.b")],
                &[],
            ),
            ("a group that reads its own", vec![route("b", &["dlq"], "dlq")], &["b"]),
            (
                "and one by way of another",
                vec![route("b", &["dlq"], "dlq.b"), route("c", &["dlq.b"], "dlq")],
                &["b", "c"],
            ),
        ];
        for (name, routes, groups) in rows {
            let way = back("dlq", &["orders".to_owned()].into(), &routes).unwrap_or_default();
            assert_eq!(way.iter().map(|route| route.group.as_str()).collect::<Vec<_>>(), groups, "{name}");
        }
    }
}
