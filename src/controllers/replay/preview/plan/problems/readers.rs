//! Groups that did not fail, and would get the messages too.

use super::{Case, problem, target};
use crate::api::{PreviewTarget, Problem, ProblemType, TargetGroup};
use crate::runtime::plural::counted;
use std::collections::BTreeMap;

/// More would not fit into a message together with the way out.
const MOST_TOLD: usize = 8;

pub(super) fn other_readers(case: &Case<'_>) -> Vec<Problem> {
    let is_other = |group: &&TargetGroup| group.will_receive && !is_allowed(case, &group.group_id);
    let is_read = |target: &&PreviewTarget| target.groups.iter().any(|group| is_other(&group));
    let mut families: BTreeMap<String, BTreeMap<&str, &TargetGroup>> = BTreeMap::new();
    for group in case.targets.iter().flat_map(|target| &target.groups).filter(is_other) {
        families.entry(entry_for(&group.group_id)).or_default().insert(&group.group_id, group);
    }
    if families.is_empty() {
        return Vec::new();
    }
    let tell =
        |(entry, groups): (&String, &BTreeMap<_, _>)| tell(case, entry, &groups.values().copied().collect::<Vec<_>>());
    let mut told: Vec<_> = families.iter().take(MOST_TOLD).map(tell).collect();
    told.extend((families.len() > MOST_TOLD).then(|| format!("and {} more", families.len() - MOST_TOLD)));
    // A new list takes the place of the old one.
    let entries = case.asked.spec.allow_other_readers.iter().chain(families.keys());
    let message = format!(
        "other readers would receive the messages too: {}; if they may, set spec.allowOtherReaders: [{}]. Readers without a group can't be seen",
        told.join(", "),
        entries.map(|entry| in_yaml(entry)).collect::<Vec<_>>().join(", ")
    );
    let messages = case.targets.iter().filter(is_read).map(|target| target.messages.unsigned_abs()).sum();
    vec![problem(ProblemType::OtherReaders, messages, message)]
}

fn is_allowed(case: &Case<'_>, group: &str) -> bool {
    // Where another group is to settle them on the source topic, the group that failed them gets them all the same.
    let is_own = group == case.asked.group && target(case.asked.spec).is_none();
    case.settling_group.map_or(is_own, |settling| settling == group)
        || case.asked.spec.allow_other_readers.iter().any(|entry| covers(entry, group))
}

fn covers(entry: &str, group: &str) -> bool {
    entry == group
        || match entry.strip_suffix(r"\*") {
            Some(name) => group.strip_suffix('*') == Some(name),
            None => entry.strip_suffix('*').is_some_and(|prefix| group.starts_with(prefix)),
        }
}

/// The entry that allows the group, and its successors if its name is made up anew at each start: `cache-*` for `cache-<uuid>`.
fn entry_for(group: &str) -> String {
    const SEPARATORS: [char; 4] = ['-', '_', '.', ':'];
    let is_random = |word: &str| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        digits >= 5 || (word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let named = group.split_inclusive(SEPARATORS).take_while(|word| !is_random(word.trim_end_matches(SEPARATORS)));
    match named.collect::<String>() {
        prefix if !prefix.is_empty() && prefix != group => prefix + "*",
        _ => group.strip_suffix('*').map_or(group.into(), |name| format!(r"{name}\*")),
    }
}

fn tell(case: &Case<'_>, entry: &str, groups: &[&TargetGroup]) -> String {
    let dormant = groups.iter().filter(|group| case.observed.dormant.contains(&group.group_id)).count();
    if let [group] = groups {
        let idle = if dormant > 0 { ", over a day behind" } else { "" };
        let members = counted(group.members.unsigned_abs().into(), "member");
        return format!("{} ({:?}, {members}{idle})", group.group_id, group.type_);
    }
    let live = groups.iter().filter(|group| group.members > 0).count();
    let kinds =
        [(live, "with members"), (groups.len() - live - dormant, "empty"), (dormant, "empty and over a day behind")];
    let kinds: Vec<_> =
        kinds.iter().filter(|(count, _)| *count > 0).map(|(count, kind)| format!("{count} {kind}")).collect();
    format!("{entry} ({} groups: {})", groups.len(), kinds.join(", "))
}

fn in_yaml(entry: &str) -> String {
    let is_plain =
        entry.starts_with(char::is_alphabetic) && entry.chars().all(|c| c.is_alphanumeric() || "-_.*".contains(c));
    if is_plain { entry.into() } else { serde_json::json!(entry).to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_that_is_offered_covers_the_group_and_no_stranger() {
        let rows = [
            ("cache-0004d277-9a1b-4c6e-8f00-3b1d2e4f5a6b", "cache-*"),
            ("console-consumer-48213", "console-consumer-*"),
            ("billing-v2", "billing-v2"),
            ("0004d277-9a1b", "0004d277-9a1b"),
            ("a*", r"a\*"),
        ];
        for (group, entry) in rows {
            assert_eq!(entry_for(group), entry);
            assert!(covers(entry, group) && !covers(entry, "analytics"), "{entry}");
        }
    }
}
