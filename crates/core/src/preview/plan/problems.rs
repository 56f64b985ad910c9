//! Finds what would go wrong in a replay, with one small rule per problem. A rule only names the
//! [`ProblemKind`], whose row says what the problem affects and whether it blocks.

mod applications;
mod automatic;
mod edits;
mod groups;
mod headers;
mod held_back;
mod history;
mod messages;
mod newer_records;
mod originals;
mod partitioning;
mod positions;
mod readers;
mod replay_topic;
mod rule;
mod safety;
mod selection;
mod subjects;
mod warnings;

pub use rule::{Finding, RuleInput};
pub use safety::ledger_unwritable_message;

use crate::api::text::pluralize;
use crate::api::{Action, OnUnsendable, Problem, ProblemKind, ProblemScope, Remedy, SpecField};
use crate::backlog::Holds;
use crate::kafka::offset_set::PartitionSets;

pub struct Evaluation {
    pub problems: Vec<Problem>,
    /// Dead letters to skip because their messages cannot be sent.
    pub skipped: PartitionSets,
    /// How many messages have no problem of their own.
    pub sendable: u64,
    /// The skipped messages that an automatic replay leaves to a user.
    pub holds: Holds,
}

type Rule = fn(&RuleInput<'_>) -> Vec<Finding>;

/// The rules that always run. Automatic replay holds a message under the first problem that it has.
const RULES: &[Rule] = &[
    positions::positions_disputed,
    originals::no_coordinates,
    subjects::encrypted_for_source,
    applications::internal_topic,
    applications::not_committed,
    applications::inexact_copy,
    replay_topic::unusable,
    messages::target_missing,
    messages::not_authorized,
    messages::filtered_content_unreadable,
    messages::payload_unavailable,
    messages::too_large,
    messages::oversized_error_headers,
    messages::key_required,
    messages::source_recreated,
    positions::positions_suspect,
    messages::unknown_source,
    edits::edit_failed,
    edits::edit_erases,
    edits::remainder_has_other_edit,
    edits::other_version_sent,
    newer_records::same_key,
    newer_records::compacted_away,
    newer_records::untraceable,
    newer_records::updated,
    warnings::ledger_was_lost,
    warnings::received_since,
    history::has_later_copy,
    history::predates_queue,
    history::reopened,
    originals::not_found,
    applications::null_copies,
    headers::headers_lost,
    positions::positions_differ,
    warnings::aborted_original,
    edits::edit_unfinished,
    groups::no_live_consumers,
    newer_records::unknown,
    held_back::held_back,
    history::republished,
];

/// The rules that run only if at least one message is selected.
const RULES_IF_SELECTED: &[Rule] = &[
    safety::paused,
    safety::target_is_dead_letter_topic,
    readers::other_readers,
    groups::dead_letters_would_be_lost,
    groups::group_not_initialized,
    groups::no_settling_group,
    applications::retry_topics,
    applications::still_retried,
    positions::positions_unverified,
    super::returns::returns_unrecognized,
    safety::cluster_not_ready,
    safety::not_fenceable,
    safety::ledger_unwritable,
    warnings::already_replayed,
    originals::identical_records,
    warnings::locks_expired,
    partitioning::keys_change_partition,
    selection::address_unmatched,
    selection::path_unknown,
    selection::comparison_wrong,
    warnings::original_timestamps,
    edits::edit_unused,
    edits::edited_before,
    edits::version_differs,
    edits::schema_unchecked,
    subjects::subject_missing,
];

pub fn find(input: &RuleInput<'_>) -> Evaluation {
    let mut findings = Vec::new();
    if input.observed.scan.messages > 0 {
        findings.extend(RULES_IF_SELECTED.iter().flat_map(|rule| rule(input)));
    }
    findings.extend(RULES.iter().flat_map(|rule| rule(input)));
    findings.extend(edits::new_ids(input, &findings));

    let (of_messages, of_replay) = findings
        .into_iter()
        .partition(|found| found.kind.scope() == ProblemScope::Messages);
    if input.request.is_automatic {
        automatic::evaluate(input, of_messages, of_replay)
    } else {
        evaluate(input, of_messages, of_replay)
    }
}

/// Applies the problems to a user's replay. A problem only warns if `spec.allow` lists it, or if it
/// blocks specific messages and `onUnsendable: Skip` leaves those out.
fn evaluate(
    input: &RuleInput<'_>,
    of_messages: Vec<Finding>,
    of_replay: Vec<Finding>,
) -> Evaluation {
    let messages = input.observed.scan.messages;
    let spec = input.request.spec;
    let apply_consent = |found: Finding| {
        let is_allowed = spec.allows(found.kind);
        found.only_warn_if(is_allowed)
    };
    let (blockers, warnings): (Vec<_>, Vec<_>) = of_messages
        .into_iter()
        .map(apply_consent)
        .partition(|found| found.problem.blocking);
    let always_skipped = always_skipped(input);
    let mut unsendable = always_skipped.clone();
    for found in &blockers {
        unsendable.add(&found.dead_letters);
    }
    // Skipping does not help if nothing would be left to send, and a dismissal sends nothing
    // anyway.
    let sendable = messages.saturating_sub(unsendable.count());
    let can_skip = !blockers.is_empty() && sendable > 0 && spec.action != Action::Dismiss;
    let skips = can_skip && spec.on_unsendable == OnUnsendable::Skip;
    let mut problems = Vec::new();
    for found in blockers {
        let is_payload_gone = found.kind == ProblemKind::PayloadUnavailable;
        problems.push(if skips {
            found.as_skipped()
        } else if can_skip {
            let description = pluralize(sendable, &format!("send the other <message|{sendable}>"));
            let skip = Remedy::set(description, [SpecField::OnUnsendable.to("Skip")]);
            offer_override(found.with_remedy(skip))
        } else if sendable == 0 && spec.action != Action::Dismiss && is_payload_gone {
            found.problem.with_remedy(Remedy::manual(
                "dismiss <it|them> instead, because no selected message can be sent",
            ))
        } else {
            offer_override(found)
        });
    }
    problems.extend(
        of_replay
            .into_iter()
            .map(apply_consent)
            .chain(warnings)
            .map(offer_override),
    );
    Evaluation {
        problems,
        skipped: if skips { unsendable } else { always_skipped },
        sendable,
        holds: Holds::default(),
    }
}

/// Adds `spec.allow` as the last remedy of a problem that it would keep from blocking.
fn offer_override(found: Finding) -> Problem {
    if !found.problem.blocking || !found.kind.is_allowable() {
        return found.problem;
    }
    let description = match found.kind.scope() {
        ProblemScope::Messages => "send <it|them> anyway",
        ProblemScope::Replay | ProblemScope::Selection => "go ahead anyway",
    };
    let allow = SpecField::Allow.to(found.kind.name());
    found.problem.with_remedy(Remedy::set(description, [allow]))
}

/// The dead letters that are skipped whatever `onUnsendable` says.
fn always_skipped(input: &RuleInput<'_>) -> PartitionSets {
    let (spec, scan) = (input.request.spec, &input.observed.scan);
    let mut skipped = PartitionSets::new();
    if spec.action != Action::Dismiss {
        skipped.add(&scan.payloads.compacted_away);
    }
    if let Some(edit) = &scan.edit
        && spec.edit.as_ref().is_some_and(|edit| edit.skip_unchanged)
    {
        skipped.add(&edit.unchanged);
    }
    skipped
}
