//! A group that Kafka does not list: its consumers have not started yet, or `spec.groupId` is mistyped.

use super::{Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::kafka::share_groups::GroupKind;
use kube::ResourceExt;

/// How long consumers that are deployed together with the object may take to join, in milliseconds.
const JOINING: i64 = 5 * 60_000;
/// As many groups, and as long a name, as the status has room for.
const MOST: usize = 20;
const LONGEST: usize = 249;

/// The other share groups that have no dead-letter topic.
pub fn without_dlq(object: &ShareGroupDLQ, seen: &Seen) -> Vec<String> {
    let is_told = |group: &&String| **group != object.spec.group_id && (1..=LONGEST).contains(&group.len());
    seen.cluster.surroundings.without_dlq.iter().filter(is_told).take(MOST).cloned().collect()
}

/// To declare a queue before its consumers start is right. So this warns only where another group may be meant.
pub fn warning(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<Warning> {
    let group = &object.spec.group_id;
    if seen.cluster.groups.contains_key(group) {
        return None;
    }
    let (near, unkept) = (quoted(&near(group, seen)), quoted(&without_dlq(object, seen)));
    let is_overdue = object.creation_timestamp().is_some_and(|made| observed.now - made.0.as_millisecond() > JOINING);
    let is_doubtful = near.is_some() || (is_overdue && unkept.is_some());
    let near = near.map(|near| format!(" Did you mean {near}?")).unwrap_or_default();
    let unkept = unkept.map(|all| format!(" Share groups without a dead-letter topic: {all}.")).unwrap_or_default();
    let message = format!(
        "Kafka lists no group {group:?}.{near}{unkept} If spec.groupId is mistyped, make a new ShareGroupDLQ with the consumers' \
         group.id. If it is right, start the consumers, or grant the operator Describe on the group"
    );
    is_doubtful.then_some(Warning { reason: Reason::GroupNotSeen, message })
}

/// A group that has its dead-letter topic counts only in another spelling: `orders-2` is rightly declared beside `orders-1`.
fn near(group: &str, seen: &Seen) -> Vec<String> {
    let is_unkept = |other: &str| seen.cluster.surroundings.without_dlq.contains(other);
    let is_near = |other: &&String| letters(group).eq(letters(other)) || (is_unkept(other) && is_slip(group, other));
    let share = seen.cluster.groups.iter().filter(|(_, kind)| **kind == GroupKind::Share).map(|(other, _)| other);
    let mut near: Vec<_> = share.filter(|other| other.len() <= LONGEST).filter(is_near).cloned().collect();
    near.sort();
    near.truncate(MOST);
    near
}

fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase)
}

/// A letter or two differ, or one name is the other with more before or after it.
fn is_slip(one: &str, other: &str) -> bool {
    let mut both = [one, other].map(|name| letters(name).collect::<String>());
    both.sort_by_key(String::len);
    let [short, long] = &both;
    let is_part = short.len() >= 3 && (long.starts_with(short) || long.ends_with(short));
    is_part || strsim::osa_distance(short, long) <= (long.len() / 4).clamp(1, 2)
}

fn quoted(groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| groups.iter().map(|group| format!("{group:?}")).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::{fixtures, time};
    use std::sync::Arc;

    #[test]
    fn an_unlisted_group_is_warned_of_where_another_may_be_meant() {
        // The group that is there in place of `orders`, whether it has a dead-letter topic, and the object's age.
        for (live, is_kept, age, expected) in [
            ("ORDERS", true, 0, true),
            ("order", false, 0, true),
            ("odrers", false, 0, true),
            ("prod.orders", false, 0, true),
            ("orders-2", true, 0, false),
            ("billing", false, 0, false),
            ("billing", false, 2 * JOINING, true),
            ("billing", true, 2 * JOINING, false),
            ("orders", false, 2 * JOINING, false),
        ] {
            let (mut object, mut seen, observed) = (fixtures::object(), fixtures::seen(), fixtures::in_order());
            object.metadata.creation_timestamp = time(observed.now - age);
            let cluster = Arc::make_mut(&mut seen.cluster);
            cluster.groups = [(live.to_owned(), GroupKind::Share)].into();
            Arc::make_mut(&mut cluster.surroundings.without_dlq).extend((!is_kept).then(|| live.to_owned()));
            let names_it = warning(&object, &observed, &seen).map(|warning| warning.message.contains(live));
            assert_eq!(names_it, expected.then_some(true), "{live} {is_kept} {age}");
        }
    }
}
