//! Finds what would go wrong in a replay, with one small rule per problem. The type of a problem
//! normally decides whether it blocks, but `onUnsendable: Skip` turns problems with specific
//! messages into warnings.

mod applications;
mod automatic;
mod edits;
mod groups;
mod held_back;
mod history;
mod messages;
mod originals;
mod partitioning;
mod positions;
mod readers;
mod replay_topic;
mod rule;
mod safety;
mod subjects;
mod warnings;

pub use rule::RuleInput;
pub use safety::ledger_unwritable_message;

use crate::api::{Action, OnUnsendable, Problem, ProblemType, Remedy, SpecField};
use crate::backlog::Holds;
use crate::kafka::offset_set::PartitionSets;
use rule::MessageProblem;

pub struct Evaluation {
    pub problems: Vec<Problem>,
    /// Dead letters to skip because their messages cannot be sent.
    pub skipped: PartitionSets,
    /// How many messages have no problem of their own.
    pub sendable: u64,
    /// The skipped messages that an automatic replay leaves to a user.
    pub holds: Holds,
}

type MessageRule = fn(&RuleInput<'_>) -> Vec<MessageProblem>;
type ReplayRule = fn(&RuleInput<'_>) -> Vec<Problem>;

/// Rules for problems that can be avoided by skipping the affected messages.
const MESSAGE_RULES: &[MessageRule] = &[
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
];

/// Rules for warnings about specific messages. A user may send those, but an automatic replay does
/// not.
const MESSAGE_WARNINGS: &[MessageRule] = &[
    warnings::newer_record_same_key,
    warnings::superseded,
    safety::originals_gone,
    warnings::ledger_was_lost,
    warnings::received_since,
    history::predates_queue,
    history::reopened,
    originals::not_found,
    applications::null_copies,
    warnings::headers_lost,
    positions::positions_differ,
    warnings::aborted_original,
    edits::edit_unfinished,
    groups::no_live_consumers,
];

/// Rules for problems with the replay as a whole. They run only if at least one message is
/// selected.
const REPLAY_RULES: &[ReplayRule] = &[
    safety::target_is_dead_letter_topic,
    readers::other_readers,
    groups::dead_letters_would_be_lost,
    groups::group_not_initialized,
    groups::no_settling_group,
    groups::consumer_may_stall,
    applications::retry_topics,
    applications::below_commit_interval,
    applications::repeats_effects,
    super::returns::returns_unrecognized,
    applications::copies_sent,
    safety::cluster_not_ready,
    safety::not_fenceable,
    safety::ledger_unwritable,
    safety::newer_records_unknown,
    warnings::already_replayed,
    warnings::payload_expires_soon,
    warnings::duplicate_entries,
    originals::identical_records,
    warnings::step_timeout_short,
    warnings::locks_expired,
    partitioning::keys_change_partition,
    warnings::timestamps_implausible,
    warnings::exclusion_unused,
    warnings::source_address_unmatched,
    partitioning::tolerance_reorders_keys,
    warnings::original_timestamps,
    edits::edit_unused,
    edits::edited_before,
    edits::version_differs,
    edits::schema_unchecked,
    subjects::subject_missing,
];

pub fn find(input: &RuleInput<'_>) -> Evaluation {
    let messages = input.observed.scan.messages;
    let spec = input.request.spec;
    let message_problems: Vec<MessageProblem> =
        MESSAGE_RULES.iter().flat_map(|rule| rule(input)).collect();
    let mut replay_problems = Vec::new();
    if messages > 0 {
        replay_problems.extend(REPLAY_RULES.iter().flat_map(|rule| rule(input)));
    } else {
        replay_problems.extend(safety::newer_records_unknown(input));
    }
    replay_problems.extend(held_back::held_back(input));
    replay_problems.extend(history::republished(input));
    let warnings = MESSAGE_WARNINGS.iter().flat_map(|rule| rule(input));
    if input.request.is_automatic {
        return automatic::evaluate(
            input,
            message_problems.into_iter().chain(warnings).collect(),
            replay_problems,
        );
    }
    replay_problems.extend(warnings.map(|warning| warning.problem));
    let always_skipped = always_skipped(input);
    let mut unsendable = always_skipped.clone();
    for entry in &message_problems {
        unsendable.add(&entry.dead_letters);
    }
    // Skipping does not help if nothing would be left to send, and a dismissal sends nothing
    // anyway.
    let sendable = messages.saturating_sub(unsendable.count());
    let can_skip = !message_problems.is_empty() && sendable > 0 && spec.action != Action::Dismiss;
    let skips = can_skip && spec.on_unsendable == OnUnsendable::Skip;
    let mut problems = Vec::new();
    for MessageProblem { mut problem, .. } in message_problems {
        if skips {
            problem = as_skipped(&problem);
        } else if can_skip {
            let description = format!("replay the {sendable} that can be sent");
            problem = problem.with_remedy(Remedy::set(
                description,
                [SpecField::OnUnsendable.to("Skip")],
            ));
        } else if sendable == 0 && spec.action != Action::Dismiss && is_payload_gone(&problem) {
            problem = problem.with_remedy(Remedy::manual(
                "dismiss <it|them> instead, because no selected message can be sent",
            ));
        }
        problems.push(problem);
    }
    problems.extend(replay_problems);
    Evaluation {
        problems,
        skipped: if skips { unsendable } else { always_skipped },
        sendable,
        holds: Holds::default(),
    }
}

/// Turns a problem into a warning, without the remedies that would only leave its messages out in
/// another way.
fn as_skipped(problem: &Problem) -> Problem {
    let mut warning = Problem::new(problem.type_, problem.messages, problem.cause());
    for remedy in &problem.remedies {
        if !remedy
            .settings
            .iter()
            .any(|setting| setting.field == SpecField::ExcludeOffsets)
        {
            warning = warning.with_remedy(remedy.clone());
        }
    }
    Problem {
        blocking: false,
        subtype: problem.subtype.clone(),
        ..warning
    }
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

fn is_payload_gone(problem: &Problem) -> bool {
    problem.type_ == ProblemType::PayloadUnavailable && problem.subtype.is_none()
}
