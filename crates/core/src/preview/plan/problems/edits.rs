//! Problems with an edit, or with the lack of one.

use super::rule::{Finding, RuleInput, if_any, intersection};
use crate::api::text::pluralize;
use crate::api::{Action, MAX_FILTER_REPORT_CHARS, ProblemKind, clip};
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Start, StartedReplay};
use crate::preview::plan::input::target_topic;
use redrive_payload::edit::{Typo, TypoEffect};
use std::collections::BTreeMap;

const MAX_TYPOS: usize = 3;

pub(super) fn edit_failed(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(edit) = &input.observed.scan.edit else {
        return Vec::new();
    };
    let count = edit.failed.count();
    if count == 0 {
        return Vec::new();
    }
    let message = format!(
        "{count} message<|s> cannot be edited, and <is|are> never sent unedited. Depending on the \
         cause, correct the edit, replace <its|each> whole value, or replay <it|them> without an \
         edit"
    );
    let mut message = pluralize(count, &message);
    // The cause is added separately, because it may contain the markup of plurals.
    if let Some((cause, _)) = edit.causes_by_count().first() {
        let label = if edit.causes.len() > 1 {
            "One cause"
        } else {
            "The cause"
        };
        message += &format!(". {label}: {}", cause.replace("; ", ", "));
    }
    vec![
        Finding::of_messages(ProblemKind::EditFailed, edit.failed.clone(), message)
            .with_exclusion(),
    ]
}

/// jq reads a mistyped path as null, so copying it erases the field that it was meant to set.
pub(super) fn edit_erases(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(edit) = &input.observed.scan.edit else {
        return Vec::new();
    };
    let Some(typo) = edit
        .typos
        .iter()
        .find(|typo| typo.effect == TypoEffect::Erases)
    else {
        return Vec::new();
    };
    if_any(edit.changed.count(), |_| {
        Finding::of_messages(
            ProblemKind::EditFailed,
            edit.changed.clone(),
            describe(typo),
        )
    })
}

fn describe(
    Typo {
        path,
        nearest,
        effect,
        ..
    }: &Typo,
) -> String {
    let short = |path: &str| clip(path, MAX_FILTER_REPORT_CHARS);
    let nearest = nearest
        .as_deref()
        .map(|nearest| format!(" (the nearest path is {})", short(nearest)));
    let effect = match effect {
        TypoEffect::Erases => {
            "would replace a value with null. Correct the path, or assign null if that is meant"
        }
        TypoEffect::ReadsNull => "finds nothing there",
        TypoEffect::AddsField => "adds it as a new field",
    };
    format!(
        "no message has {}{}, so the edit {effect}",
        short(path),
        nearest.unwrap_or_default()
    )
}

/// An edit that changes nothing usually has a mistyped path or header name. The problem blocks only
/// if the messages show what was meant.
pub(super) fn edit_unused(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(edit) = &input.observed.scan.edit else {
        return Vec::new();
    };
    let typos = edit
        .typos
        .iter()
        .filter(|typo| typo.effect != TypoEffect::Erases)
        .take(MAX_TYPOS);
    let found = |cause, is_slip: bool| {
        Finding::new(
            ProblemKind::EditSuspect,
            input.observed.scan.messages,
            cause,
        )
        .only_warn_if(!is_slip)
    };
    let of_rules = typos.map(|typo| found(describe(typo), typo.is_misspelled));
    let of_headers = (edit.header_doubts.iter()).map(|it| found(it.cause.clone(), it.is_slip));
    let findings = Vec::from_iter(of_rules.chain(of_headers));
    if !findings.is_empty() {
        return findings;
    }
    let unchanged = edit.unchanged.count();
    if unchanged == 0
        || edit.changed.count() + edit.already_edited.count() > 0
        || (may_change_version(input) && !other_versions(input).is_empty())
    {
        return Vec::new();
    }
    let message = "the edit changes none of the messages; check its paths and header names".into();
    vec![doubt(unchanged, message)]
}

pub(super) fn schema_unchecked(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(edit) = &input.observed.scan.edit else {
        return Vec::new();
    };
    let causes = edit.schema_warnings.iter().cloned();
    causes
        .map(|cause| doubt(edit.changed.count(), cause))
        .collect()
}

fn doubt(messages: u64, cause: String) -> Finding {
    Finding::new(ProblemKind::EditSuspect, messages, cause).only_warn_if(true)
}

/// A new ID defeats the consumer's check for duplicates, which matters if the `others` show that
/// someone may have processed a message.
pub(super) fn new_ids(input: &RuleInput<'_>, others: &[Finding]) -> Option<Finding> {
    use ProblemKind::*;
    let edit = input.request.spec.edit.as_ref()?;
    let header = edit.set_headers.iter().find(|it| it.has_new_id())?;
    let has_any = |kinds: &[ProblemKind]| others.iter().any(|it| kinds.contains(&it.kind));
    let earlier = &input.observed.scan.earlier;
    let doubts = [
        LocksExpired,
        ReceivedSince,
        Republished,
        PredatesQueue,
        SearchIncomplete,
        Reopened,
        LedgerWasLost,
    ];
    let risk = if has_any(&[OtherReaders, HiddenReaders]) {
        "other readers of the topic would process the messages again"
    } else if earlier.repeated + earlier.unconfirmed > 0 || has_any(&doubts) {
        "a message that was processed already would be processed again"
    } else {
        return None;
    };
    let cause = format!(
        "a new ID in {} defeats checks for duplicates, so {risk}",
        header.name
    );
    Some(doubt(input.observed.scan.messages, cause))
}

/// A rule such as one that adds a prefix corrupts a message that already has it.
pub(super) fn edited_before(input: &RuleInput<'_>) -> Vec<Finding> {
    let count = input
        .observed
        .scan
        .edit
        .as_ref()
        .map_or(0, |edit| edit.changed_again.count());
    let message = format!(
        "{count} <message|messages> returned from a replay with another edit, and this edit \
         changes the edited <version|versions>; check the differences"
    );
    sent_with_other_edit(count, &message)
}

/// Stops a user who replays, without any edit, what an edited replay left unsent.
pub(super) fn edit_unfinished(input: &RuleInput<'_>) -> Vec<Finding> {
    let spec = input.request.spec;
    let is_remainder = spec
        .selection
        .as_ref()
        .is_some_and(|selection| selection.remainder_of.is_some());
    if spec.edit.is_some() || is_remainder || spec.action == Action::Dismiss {
        return Vec::new();
    }
    let mut problems = Vec::new();
    for replay in earlier_replays(input)
        .values()
        .filter(|replay| replay.start().edit.is_some())
    {
        let start = replay.start();
        let unsent = intersection(&input.observed.scan.selected, &start.selected);
        let mut unsent = input
            .observed
            .history
            .truncations
            .surviving(start.at, unsent);
        unsent.subtract(&start.skipped);
        unsent.subtract(&replay.sent_or_uncertain_to(start.destination.topic.as_deref()));
        unsent.add(&returned_unedited(input, start));
        let found = Finding::if_any(ProblemKind::EditUnfinished, &unsent, |count| {
            format!(
                "{} was to send {count} of these messages with an edit, and this replay sends \
                 <it|them> unedited",
                start.name
            )
        });
        problems.extend(found.map(|found| found.only_warn_if(input.is_scratch_copy())));
    }
    problems
}

fn sent_with_other_edit(count: u64, message: &str) -> Vec<Finding> {
    if_any(count, |count| doubt(count, pluralize(count, message)))
}

/// A remainder inherits no edit, so it would otherwise send the rest of an edited replay
/// differently from its beginning.
pub(super) fn remainder_has_other_edit(input: &RuleInput<'_>) -> Vec<Finding> {
    let earlier = &input.observed.remainder_of;
    let start = earlier.as_ref().map(StartedReplay::start);
    let Some(start) = start.filter(|start| start.edit.is_some() && !has_same_edit(input, start))
    else {
        return Vec::new();
    };
    let mut unsent = intersection(&input.observed.scan.selected, &start.selected);
    unsent.add(&returned_unedited(input, start));
    let found = Finding::if_any(ProblemKind::EditMismatch, &unsent, |count| {
        format!(
            "{} was to send {count} of these messages with an edit, which a remainder does not \
             inherit. State the same edit, or select <it|them> from the whole queue instead of as \
             a remainder",
            start.name
        )
    });
    Vec::from_iter(found)
}

/// A message without a position that returns is read from its original again, and so loses the
/// replay's edit.
fn returned_unedited(input: &RuleInput<'_>, start: &Start) -> PartitionSets {
    let mut returned = PartitionSets::new();
    let Some(lookups) = &input.observed.lookups else {
        return returned;
    };
    for (id, _) in input.observed.scan.originals.iter() {
        if lookups
            .returned(id)
            .is_some_and(|from| from.replay.uid == start.uid)
        {
            id.add_to(&mut returned);
        }
    }
    returned
}

/// Another version needs an edit, even one that changes nothing, because that is what the verb
/// `edit` and approvals guard.
fn may_change_version(input: &RuleInput<'_>) -> bool {
    let spec = input.request.spec;
    spec.edit.is_some()
        && spec
            .selection
            .as_ref()
            .is_some_and(|selection| selection.include_replayed)
}

pub(super) fn other_version_sent(input: &RuleInput<'_>) -> Vec<Finding> {
    if may_change_version(input) {
        return Vec::new();
    }
    let found = Finding::if_any(ProblemKind::EditMismatch, &other_versions(input), |count| {
        format!(
            "{count} <message was|messages were> sent before with a different edit or none. \
                 State the same edit as then. To send another version, include replayed messages \
                 and give an edit. One that only sets a header sends the original value"
        )
    });
    Vec::from_iter(found)
}

/// Says how the version to send relates to the last one that the consumer has received.
pub(super) fn version_differs(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(edit) = &input.observed.scan.edit else {
        return Vec::new();
    };
    if !may_change_version(input) {
        return Vec::new();
    }

    let mut remaining = other_versions(input);
    let mut problems = Vec::new();
    for replay in earlier_replays(input).values().rev() {
        let start = replay.start();
        let resent = intersection(&remaining, &sent_by(input, replay));
        remaining.subtract(&resent);
        if has_same_edit(input, start) {
            continue;
        }
        let last = start.edit.as_ref().map_or("unedited".into(), |edit| {
            format!("with another edit ({})", edit.description)
        });
        for (dead_letters, next) in [
            (&edit.changed, "the original with this edit"),
            (&edit.unchanged, "the original"),
        ] {
            let count = intersection(&resent, dead_letters).count();
            let message = format!(
                "{count} <message was|messages were> sent before {last}, last by {}. The consumer \
                 receives <it|them> AGAIN, as {next}, and nothing undoes what the earlier version \
                 did",
                start.name
            );
            problems.extend(sent_with_other_edit(count, &message));
        }
    }
    problems
}

/// The selected dead letters of which another version was sent.
fn other_versions(input: &RuleInput<'_>) -> PartitionSets {
    let mut found = PartitionSets::new();
    if input
        .request
        .spec
        .selection
        .as_ref()
        .is_some_and(|selection| selection.may_resend())
    {
        for replay in earlier_replays(input)
            .values()
            .filter(|replay| !has_same_edit(input, replay.start()))
        {
            found.add(&sent_differently(input, replay));
        }
    }
    found
}

/// The group's replays that may have handled a selected message, by their start time and UID.
fn earlier_replays(input: &RuleInput<'_>) -> BTreeMap<(i64, String), StartedReplay> {
    let replays = input.observed.earlier.iter();
    let own = replays.filter(|replay| replay.is_for_group(input.request.group));
    own.map(|replay| ((replay.start().at, replay.start().uid.clone()), replay))
        .collect()
}

/// The selected dead letters whose messages the replay has sent to this one's target.
fn sent_by(input: &RuleInput<'_>, replay: &StartedReplay) -> PartitionSets {
    let start = replay.start();
    let scan = &input.observed.scan;
    let target = target_topic(input.request.spec).map(String::as_str);
    let sent = intersection(&scan.selected, &replay.sent_or_uncertain_to(target));
    let mut sent = input.observed.history.truncations.surviving(start.at, sent);
    if start.edit.is_some() && start.destination.topic.as_deref() == target {
        // Other dead letters of those messages hold the original too, unless they are newer than
        // the replay.
        for (partition, offsets) in scan
            .earlier
            .replayed_by
            .get(&start.uid)
            .into_iter()
            .flatten()
        {
            let end = start.dead_letter_ends.get(partition).copied().unwrap_or(0);
            sent.partition_mut(*partition)
                .union_with(&offsets.within(0, end));
        }
    }
    sent
}

/// The selected dead letters that conflict with what a replay with another edit, or with none, has
/// sent for them.
fn sent_differently(input: &RuleInput<'_>, replay: &StartedReplay) -> PartitionSets {
    let (start, sent) = (replay.start(), sent_by(input, replay));
    let changed = input
        .observed
        .scan
        .edit
        .as_ref()
        .map(|edit| intersection(&sent, &edit.changed))
        .unwrap_or_default();
    let mut unconfirmed = replay.uncertain_offsets();
    for offsets in replay
        .unconfirmed
        .iter()
        .flat_map(|entry| [&entry.expired, &entry.skipped])
    {
        unconfirmed.add(offsets);
    }
    // A user who resends an unconfirmed message has found that it was not processed, and may edit
    // it again.
    let edited_again = intersection(&changed, &unconfirmed);
    let mut conflicts = if start.edit.is_some() { sent } else { changed };
    conflicts.subtract(&edited_again);
    conflicts
}

fn has_same_edit(input: &RuleInput<'_>, start: &Start) -> bool {
    start.edit.as_ref().map(|edit| &edit.digest)
        == input.observed.scan.edit.as_ref().map(|edit| &edit.digest)
}
