//! Problems with messages that could undo a newer value or a deletion of their key.

use super::history::with_dismissal;
use super::messages::dead_letters_from;
use super::rule::{Finding, RuleInput};
use crate::api::{ProblemKind, Remedy, SpecField};
use crate::scan::newer_records::MAX_MESSAGES;

pub(super) fn same_key(input: &RuleInput<'_>) -> Vec<Finding> {
    let superseded = &input.observed.superseded;
    let mut examples = Vec::from_iter(superseded.examples.iter().map(ToString::to_string));
    if superseded.dead_letters.count() > examples.len() as u64 {
        examples.push("...".into());
    }
    let examples = match superseded.examples.len() {
        0 => " in the target".into(),
        _ => format!(" ({})", examples.join(", ")),
    };

    let mut topics = superseded.examples.iter().map(|example| &example.topic);
    let effect = if skips_superseded(input) {
        "<It is|They are> left out, and stay<s|> open until you dismiss <it|them>"
    } else if topics.all(|topic| input.is_compacted(topic)) {
        "The topic is compacted, so a replayed record would overwrite the newer value, or bring \
         back a deleted key"
    } else {
        "A tombstone has deleted the key since, so a replayed record would bring it back"
    };
    let cause = |count| {
        format!(
            "{count} <message has|messages have> a newer record with the same key{examples}. {effect}"
        )
    };
    let dead_letters = &superseded.dead_letters;
    Vec::from_iter(if skips_superseded(input) {
        Finding::if_any(ProblemKind::Superseded, dead_letters, cause)
    } else {
        Finding::if_any(ProblemKind::NewerRecordSameKey, dead_letters, cause)
            .map(|found| with_remedies(input, found))
    })
}

/// Most keys name a customer or a device and always have newer values, so these only warn.
pub(super) fn updated(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.request.is_automatic {
        return Vec::new();
    }
    let updated = &input.observed.superseded.updated;
    let found = Finding::if_any(ProblemKind::NewerRecordSameKey, updated, |count| {
        format!(
            "{count} <message has|messages have> a newer record with the same key. If the \
             application keeps one row for each key, a replayed record would revert it"
        )
    });
    let skip = Remedy::set(
        "leave out superseded messages",
        [SpecField::SkipSuperseded.to(true)],
    );
    Vec::from_iter(found.map(|found| found.with_remedy(skip).only_warn_if(true)))
}

pub(super) fn compacted_away(input: &RuleInput<'_>) -> Vec<Finding> {
    let dead_letters = &input.observed.scan.payloads.compacted_away;
    let found = Finding::if_any(ProblemKind::Superseded, dead_letters, |count| {
        format!(
            "{count} <message is|messages are> superseded: compaction removed <it|them> because \
             <a newer record has the same key|newer records have the same keys>. <It is|They are> \
             skipped, and stay<s|> open until you dismiss <it|them>"
        )
    });
    Vec::from_iter(found)
}

/// Finding no newer record proves nothing without the original. A tombstone removes that and later
/// disappears itself, and a dead letter without a position does not show which records are newer.
pub(super) fn untraceable(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.is_scratch_copy() {
        return Vec::new();
    }
    let scan = &input.observed.scan;
    let mut copies = dead_letters_from(input, |source| input.is_compacted(&source.topic))
        .intersection(&scan.payloads.embedded);
    if involves_compaction(input) {
        copies.add(&scan.without_source);
    }
    copies.subtract(&input.observed.superseded.dead_letters);
    let found = Finding::if_any(ProblemKind::NewerRecordSameKey, &copies, |count| {
        format!(
            "{count} <message|messages> cannot be found in <its|their> compacted topic, so <its \
             key|their keys> may have been updated or deleted"
        )
    });
    Vec::from_iter(found.map(|found| with_remedies(input, found)))
}

pub(super) fn unknown(input: &RuleInput<'_>) -> Vec<Finding> {
    let is_incomplete = input.observed.superseded.is_incomplete;
    let is_unknown = if skips_superseded(input) && !input.request.is_automatic {
        is_incomplete || !input.observed.scan.without_source.is_empty()
    } else {
        is_incomplete && (input.request.is_automatic || involves_compaction(input))
    };
    if !is_unknown {
        return Vec::new();
    }
    let cause = format!(
        "not every message can be checked for a newer record with its key. That needs source \
         positions, Read on the topics, and at most {MAX_MESSAGES} matching messages. Grant that, \
         or narrow the selection by source partition or time"
    );
    vec![Finding::new(ProblemKind::SearchIncomplete, 0, cause)]
}

/// The row lacks these, because a mere update is no reason to dismiss a message.
fn with_remedies(input: &RuleInput<'_>, found: Finding) -> Finding {
    with_dismissal(
        input,
        found,
        "<its key has|their keys have> the right value now",
    )
    .with_exclusion()
}

fn skips_superseded(input: &RuleInput<'_>) -> bool {
    let selection = input.request.spec.selection.as_ref();
    selection.is_some_and(|selection| selection.skip_superseded)
}

/// Whether a target is compacted, or a source whose state the group keeps.
fn involves_compaction(input: &RuleInput<'_>) -> bool {
    let sources = input.observed.scan.main_topics();
    input.has_compacted_target()
        || (!input.is_scratch_copy() && sources.iter().any(|topic| input.is_compacted(topic)))
}
