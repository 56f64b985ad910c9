//! Finds other groups that would also receive the replayed messages.

use super::replay_topic;
use super::rule::{Finding, RuleInput};
use crate::api::text::counted;
use crate::api::{ProblemKind, Remedy, SpecField, TargetGroup};
use crate::message::Answer;
use crate::preview::plan::input::target_topic;
use crate::queue::readers;
use std::collections::BTreeMap;

/// Listing more `allowOtherReaders` entries would leave no room for the remedy in the message.
const MAX_LISTED: usize = 8;
/// The limit of `allowOtherReaders`.
const MAX_ENTRIES: usize = 100;

/// Groups by the `allowOtherReaders` entry that would cover them, and then by name.
type GroupsByEntry<'a> = BTreeMap<String, BTreeMap<&'a str, &'a TargetGroup>>;

pub(super) fn other_readers(input: &RuleInput<'_>) -> Vec<Finding> {
    [
        not_allowed(input),
        allowed_by_wildcard(input),
        hidden(input),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn hidden(input: &RuleInput<'_>) -> Option<Finding> {
    let evidence = readers::assess(&input.observed.group_visibility);
    if evidence.are_all_known == Answer::Yes {
        return None;
    }
    let note = Finding::new(
        ProblemKind::HiddenReaders,
        input.observed.scan.messages,
        evidence.cause,
    );
    Some(note.with_remedy(Remedy::manual(readers::REMEDY)))
}

/// A wildcard also covers groups that its author has never seen.
fn allowed_by_wildcard(input: &RuleInput<'_>) -> Option<Finding> {
    let entries = &input.request.spec.allow_other_readers;
    let (groups, messages) = receivers(input, |group| {
        is_allowed(input, group) && !entries.iter().any(|entry| names(entry, group))
    })?;
    let cause = format!(
        "other groups also receive the messages, as allowed: {}",
        list(input, &groups)
    );
    Some(Finding::new(ProblemKind::OtherReaders, messages, cause).only_warn_if(true))
}

/// Returns the matching groups besides the intended one, if there are any, and how many messages
/// they receive.
fn receivers<'a>(
    input: &RuleInput<'a>,
    matches: impl Fn(&str) -> bool,
) -> Option<(GroupsByEntry<'a>, u64)> {
    let mut groups = GroupsByEntry::new();
    let mut messages = 0;
    for target in input.targets {
        let mut is_read = false;
        for group in &target.groups {
            let id = &group.group_id;
            if group.will_receive && !is_intended(input, id) && matches(id) {
                groups.entry(entry_for(id)).or_default().insert(id, group);
                is_read = true;
            }
        }
        if is_read {
            messages += target.messages.unsigned_abs();
        }
    }
    (!groups.is_empty()).then_some((groups, messages))
}

fn list(input: &RuleInput<'_>, groups_by_entry: &GroupsByEntry<'_>) -> String {
    let mut listed = Vec::new();
    for (entry, groups) in groups_by_entry.iter().take(MAX_LISTED) {
        listed.push(describe_groups(
            input,
            entry,
            &groups.values().copied().collect::<Vec<_>>(),
        ));
    }
    if groups_by_entry.len() > MAX_LISTED {
        listed.push(format!("and {} more", groups_by_entry.len() - MAX_LISTED));
    }
    listed.join(", ")
}

fn not_allowed(input: &RuleInput<'_>) -> Option<Finding> {
    let (groups_by_entry, messages) = receivers(input, |group| !is_allowed(input, group))?;
    // The suggested list replaces the current one, so it must repeat the current entries.
    let entries = input
        .request
        .spec
        .allow_other_readers
        .iter()
        .chain(groups_by_entry.keys());
    let allow = Remedy::set(
        "accept the duplicates",
        [SpecField::AllowOtherReaders.to_all(entries.take(MAX_ENTRIES).cloned())],
    );
    let cause = format!(
        "other groups would also receive the messages: {}. They would process them again even if \
         they had not failed there. Consumers without a group cannot be detected",
        list(input, &groups_by_entry)
    );
    let remedies = replay_topic::recommendation(input)
        .into_iter()
        .chain([allow]);
    Some(remedies.fold(
        Finding::new(ProblemKind::OtherReaders, messages, cause),
        Finding::with_remedy,
    ))
}

fn is_intended(input: &RuleInput<'_>, group: &str) -> bool {
    // If another group settles the messages, the queue's own group counts as another reader.
    let is_own = group == input.request.group && target_topic(input.request.spec).is_none();
    input
        .settling_group
        .map_or(is_own, |settling| settling == group)
}

fn is_allowed(input: &RuleInput<'_>, group: &str) -> bool {
    input
        .request
        .spec
        .allow_other_readers
        .iter()
        .any(|entry| covers(entry, group))
}

/// A stray space around an entry would block the replay without a visible cause.
fn names(entry: &str, group: &str) -> bool {
    entry == group || entry.trim() == group
}

/// Whether an `allowOtherReaders` entry matches the group. A trailing `*` is a wildcard, and `\*`
/// is a literal asterisk.
fn covers(entry: &str, group: &str) -> bool {
    if names(entry, group) {
        return true;
    }
    match entry.strip_suffix(r"\*") {
        Some(name) => group.strip_suffix('*') == Some(name),
        None => entry
            .strip_suffix('*')
            .is_some_and(|prefix| group.starts_with(prefix)),
    }
}

/// Suggests an `allowOtherReaders` entry. A group ID that looks generated gets a wildcard, such as
/// `cache-*` for `cache-<uuid>`, so that the entry still matches after the consumer restarts.
fn entry_for(group: &str) -> String {
    const SEPARATORS: [char; 4] = ['-', '_', '.', ':'];
    let is_random = |word: &str| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        digits >= 5 || (word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    let stable_words = group
        .split_inclusive(SEPARATORS)
        .take_while(|word| !is_random(word.trim_end_matches(SEPARATORS)));
    match stable_words.collect::<String>() {
        prefix if !prefix.is_empty() && prefix != group => prefix + "*",
        _ => group
            .strip_suffix('*')
            .map_or(group.into(), |name| format!(r"{name}\*")),
    }
}

fn describe_groups(input: &RuleInput<'_>, entry: &str, groups: &[&TargetGroup]) -> String {
    let dormant = groups
        .iter()
        .filter(|group| input.observed.dormant.contains(&group.group_id))
        .count();
    if let [group] = groups {
        let idle = if dormant > 0 {
            ", over a day behind"
        } else {
            ""
        };
        let members = counted(group.members, "member");
        return format!("{} ({:?}, {members}{idle})", group.group_id, group.type_);
    }
    let live = groups.iter().filter(|group| group.members > 0).count();
    let kinds = [
        (live, "with members"),
        (groups.len() - live - dormant, "empty"),
        (dormant, "empty and over a day behind"),
    ];
    let kinds: Vec<_> = kinds
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, kind)| format!("{count} {kind}"))
        .collect();
    format!("{entry} ({} groups: {})", groups.len(), kinds.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_around_an_entry_are_ignored() {
        assert!(covers("audit ", "audit") && covers("audit ", "audit "));
        assert!(!covers("audit", "audit ") && !covers(" ", "audit"));
    }

    #[test]
    fn suggested_entry_covers_group_and_no_other() {
        let rows = [
            ("cache-0004d277-9a1b-4c6e-8f00-3b1d2e4f5a6b", "cache-*"),
            ("console-consumer-48213", "console-consumer-*"),
            ("billing-v2", "billing-v2"),
            ("0004d277-9a1b", "0004d277-9a1b"),
            ("a*", r"a\*"),
        ];
        for (group, entry) in rows {
            assert_eq!(entry_for(group), entry);
            assert!(
                covers(entry, group) && !covers(entry, "analytics"),
                "{entry}"
            );
        }
    }
}
