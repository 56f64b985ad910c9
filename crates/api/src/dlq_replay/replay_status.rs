//! Reads the status of a DLQReplay, whichever version of the operator wrote it.

use super::{DLQReplay, Preview, Progress, Returned, SettlementReport};
use crate::ProblemKind;
use crate::outcome::{self, Reason};
use crate::replay_topic::depends_on_source;
use crate::{Condition, conditions};

pub fn conditions(replay: &DLQReplay) -> &[Condition] {
    replay
        .status
        .as_ref()
        .map(|status| status.conditions.as_slice())
        .unwrap_or_default()
}

/// Returns `None` if the replay has not been reconciled yet, or if the reason comes from a newer
/// operator.
pub fn reason(replay: &DLQReplay) -> Option<Reason> {
    outcome::reason_of(conditions(replay))
}

/// Returns the message of the Succeeded condition.
pub fn message(replay: &DLQReplay) -> &str {
    conditions::find(conditions(replay), conditions::SUCCEEDED)
        .map_or("", |condition| &condition.message)
}

pub fn is_finished(replay: &DLQReplay) -> bool {
    outcome::is_finished(conditions(replay))
}

/// Returns whether the replay has finished with returned messages that it did not tolerate.
pub fn has_stopped_with_returns(replay: &DLQReplay) -> bool {
    is_finished(replay)
        && progress(replay).returned > 0
        && reason(replay) != Some(Reason::WithinTolerance)
}

/// Like [`has_stopped_with_returns`], but tolerated returns do not explain a stop for another
/// reason.
pub fn was_stopped_by_returns(replay: &DLQReplay) -> bool {
    let is_cause = reason(replay) == Some(Reason::MessagesReturned)
        || replay.spec.canary.max_returned.is_zero();
    is_cause && has_stopped_with_returns(replay)
}

/// Returns how many messages the replay sent that may never have been processed.
pub fn unconfirmed(replay: &DLQReplay) -> i64 {
    let progress = progress(replay);
    // A stored status may have only these two parts.
    progress
        .unconfirmed
        .unwrap_or(progress.uncertain + progress.expired)
}

pub fn preview(replay: &DLQReplay) -> Option<&Preview> {
    replay.status.as_ref()?.preview.as_ref()
}

pub fn settlement_report(replay: &DLQReplay) -> Option<&SettlementReport> {
    replay.status.as_ref()?.settlement.as_ref()
}

pub fn pace(replay: &DLQReplay) -> Option<&super::ReplayPace> {
    replay.status.as_ref()?.pace.as_ref()
}

/// Returns the step timeout for the rest, if a step timed out because the group lags.
pub fn longer_step_timeout(replay: &DLQReplay) -> Option<i32> {
    let has_timed_out = matches!(
        reason(replay),
        Some(Reason::NoneSettled | Reason::Unsettled | Reason::SettledLate)
    );
    if !has_timed_out {
        return None;
    }

    Some(settlement_report(replay)?.lag?.step_timeout_seconds)
}

/// Counts the messages that returned after a step had counted them as settled.
pub fn late_returns(replay: &DLQReplay) -> i64 {
    let steps = replay.status.iter().flat_map(|status| &status.steps);
    let settled: i64 = steps.map(|step| step.settled).sum();
    let progress = progress(replay);
    (settled - progress.settled - progress.unconfirmed.unwrap_or(0))
        .min(progress.returned)
        .max(0)
}

pub fn progress(replay: &DLQReplay) -> Progress {
    replay
        .status
        .as_ref()
        .and_then(|status| status.progress.clone())
        .unwrap_or_default()
}

/// Whether the replay sends messages whose dead letters name no position. It skips those that have
/// no target.
pub fn lacks_coordinates(replay: &DLQReplay) -> bool {
    let Some(preview) = preview(replay) else {
        return false;
    };
    let has_one_replay_topic = preview
        .replay_topic
        .as_deref()
        .is_some_and(|name| !depends_on_source(name));
    let all_have_topics = !preview
        .problems
        .iter()
        .any(|problem| problem.is(ProblemKind::NoCoordinates));
    (target_topic(replay).is_some() || has_one_replay_topic || all_have_topics)
        && preview.without_coordinates.unwrap_or(0) > 0
}

/// Whether messages have returned that may be new ones now. Without coordinates, nothing links them
/// to the replay.
pub fn has_returned_as_new(replay: &DLQReplay) -> bool {
    let is_elsewhere = replay.status.as_ref().is_some_and(|status| {
        !status.returned.is_empty() && status.returned.iter().all(|entry| entry.topic.is_some())
    });
    lacks_coordinates(replay) && progress(replay).returned > 0 && !is_elsewhere
}

/// Whether the replay closes its messages although it names a target, because its own group settles
/// them. A stored status without `byOwnGroup` closed only those without a source.
pub fn target_closes_messages(replay: &DLQReplay) -> bool {
    settlement_report(replay).is_some_and(|report| report.by_own_group)
        || preview(replay).is_some_and(|preview| {
            preview.without_coordinates == Some(preview.messages) && preview.settlement.is_some()
        })
}

/// Formats the returned messages in the replay's own queue for `--message`. The status lists only
/// the first ones.
pub fn returned_addresses(replay: &DLQReplay) -> Vec<String> {
    let entries = replay.status.iter().flat_map(|status| &status.returned);
    let here = entries.filter(|entry| is_open_here(replay, entry));
    here.map(|entry| returned_dead_letter(replay, entry))
        .map(|(partition, offset)| format!("{partition}@{offset}"))
        .collect()
}

/// Returns the partition and offset of a returned message in the replay's own queue. If the message
/// returned to another queue, this is its original dead letter.
pub fn returned_dead_letter(replay: &DLQReplay, returned: &Returned) -> (i32, i64) {
    if is_in_same_queue(replay, returned) {
        (returned.dead_letter_partition, returned.dead_letter_offset)
    } else {
        (returned.partition, returned.offset)
    }
}

/// Whether the replay's own queue lists the message as a returned one.
pub fn is_open_here(replay: &DLQReplay, returned: &Returned) -> bool {
    returned.taken_back || is_in_same_queue(replay, returned)
}

pub fn is_in_same_queue(replay: &DLQReplay, returned: &Returned) -> bool {
    // A stored status may lack `inSameQueue`.
    let went_to_source = || {
        replay
            .spec
            .target
            .as_ref()
            .is_none_or(|target| target.topic.is_none() && target.group_id.is_none())
            && preview(replay).is_some_and(|preview| preview.quotes.is_none())
    };
    returned.in_same_queue.unwrap_or_else(went_to_source)
}

/// Returns the message without advice, unless a stored status has no separate `cause`.
pub fn cause(replay: &DLQReplay) -> &str {
    replay
        .status
        .as_ref()
        .and_then(|status| status.cause.as_deref())
        .unwrap_or(message(replay))
}

pub fn target_topic(replay: &DLQReplay) -> Option<&str> {
    replay.spec.target.as_ref()?.topic.as_deref()
}

/// Formats the dead letters of the messages that were sent but not seen to settle, for `--message`.
pub fn unsettled_addresses(replay: &DLQReplay) -> String {
    let Some(status) = &replay.status else {
        return String::new();
    };
    super::addresses(&[&status.unsettled[..], &status.uncertain, &status.expired].concat())
}

/// How to select the messages that returned from a replay among those that it left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReturnedFilter {
    /// By `selection.returned`.
    Returned,
    /// By the addresses of their dead letters.
    Addresses(String),
}

/// `selection.returned` also matches messages that returned from an earlier replay and that this
/// one never sent. Returns `None` if there may be such messages, and the status does not list all
/// of this replay's.
pub fn returned_filter(replay: &DLQReplay) -> Option<ReturnedFilter> {
    let earlier = preview(replay).and_then(|preview| preview.already_replayed.as_ref());
    let progress = progress(replay);
    if earlier.is_none_or(|earlier| earlier.messages == 0)
        || progress.remaining + progress.skipped == 0
    {
        return Some(ReturnedFilter::Returned);
    }
    let addresses = returned_addresses(replay);
    (addresses.len() as i64 == progress.returned)
        .then(|| ReturnedFilter::Addresses(addresses.join(",")))
}
