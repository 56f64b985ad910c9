//! Reads the status of a DLQReplay. No I/O.

use crate::failure::Failure;
use jiff::Timestamp;
use redrive_api::dlq_query::Activity;
use redrive_api::outcome::Reason;
use redrive_api::text::shell_quote;
use redrive_api::{
    APPROVAL_ID, APPROVED_BY, DECLINED_BY, EDITED_BY, REPLAY_REQUESTED_BY, SettlementStrength,
    conditions,
};
use redrive_api::{Condition, DLQReplay, DLQReplaySpec, DlqReason, Preview, Step, Strategy};
use std::time::Duration;

pub use redrive_api::replay_status::*;
pub use redrive_api::successor::{has_started_after, left_over, start_time};

/// Returns whether the replay has started and not finished. It may be paused or waiting.
pub fn is_running(replay: &DLQReplay) -> bool {
    replay.spec.action.handles_messages() && !is_finished(replay)
}

/// Such a replay has no counts, so only its message can explain its reason. A recreated one that
/// reports the result of its first run is an example.
pub fn has_ended_without_preview(replay: &DLQReplay) -> bool {
    let has_progress = (replay.status.as_ref()).is_some_and(|status| status.progress.is_some());
    is_finished(replay) && !has_progress
}

/// Returns whether the status reflects the current generation of the spec.
pub fn is_observed(replay: &DLQReplay) -> bool {
    is_finished(replay)
        || replay
            .status
            .as_ref()
            .is_some_and(|status| status.observed_generation == replay.metadata.generation)
}

/// Returns the time since the last write to the object.
pub fn idle_time(replay: &DLQReplay, now: Timestamp) -> Duration {
    let last = replay
        .metadata
        .managed_fields
        .iter()
        .flatten()
        .filter_map(|write| write.time.as_ref())
        .max();
    last.and_then(|time| now.duration_since(time.0).try_into().ok())
        .unwrap_or_default()
}

/// Returns whether the preview of the current spec is ready, or will never be because the replay
/// has finished.
pub fn is_previewed(replay: &DLQReplay) -> bool {
    let is_current = |condition: &Condition| {
        condition.status == "True" && condition.observed_generation == replay.metadata.generation
    };
    is_finished(replay)
        || conditions::find(conditions(replay), conditions::PREVIEWED).is_some_and(is_current)
}

/// Whether the preview cannot be taken until a user corrects the queue's schemas, so that waiting
/// for it is of no use.
pub fn lacks_schemas(replay: &DLQReplay) -> bool {
    conditions::find(conditions(replay), conditions::PREVIEWED).is_some_and(|condition| {
        condition.reason == DlqReason::PayloadConfigInvalid.to_string()
            && condition.observed_generation == replay.metadata.generation
    })
}

/// Fails on an `allowOtherReaders` entry that was meant as a list or a pattern. Group IDs may
/// contain commas and asterisks, so only the preview's groups show that it was.
pub fn ensure_readers_are_groups(entries: &[String], replay: &DLQReplay) -> Result<(), Failure> {
    let groups = || {
        preview(replay)
            .into_iter()
            .flat_map(|preview| &preview.targets)
            .flat_map(|target| &target.groups)
    };
    for entry in entries {
        let prefix = entry
            .strip_suffix(r"\*")
            .or(entry.strip_suffix('*'))
            .unwrap_or(entry);
        if prefix.contains([',', '*']) && !groups().any(|group| group.group_id.starts_with(prefix))
        {
            return Err(Failure::new(format!(
                "--allow-reader {} matches no group. Repeat the flag for each group, and use * \
                 only at the end, as in 'cache-*'.",
                shell_quote(entry)
            )));
        }
    }
    Ok(())
}

/// Stands in for the user of an automatic replay, which would otherwise be the operator's
/// ServiceAccount.
const AUTOMATIC: &str = "automatic replay";

/// Returns who started a replay that the ledger records.
pub fn recorded_requester(activity: &Activity) -> Option<&str> {
    if activity.automatic {
        Some(AUTOMATIC)
    } else {
        activity.by.as_deref()
    }
}

pub fn requested_by(replay: &DLQReplay) -> Option<&str> {
    if replay.auto_replay_run().is_some() {
        return Some(AUTOMATIC);
    }
    annotation(replay, REPLAY_REQUESTED_BY)
}

pub fn edited_by(replay: &DLQReplay) -> Option<&str> {
    annotation(replay, EDITED_BY).filter(|name| !name.is_empty())
}

pub fn approved_by(replay: &DLQReplay) -> Option<&str> {
    replay
        .status
        .as_ref()?
        .approval
        .as_ref()?
        .approved_by
        .as_deref()
}

/// Returns the ID to approve, if the replay waits for that and has no answer yet.
pub fn awaited_approval(replay: &DLQReplay) -> Option<&str> {
    let id = replay.status.as_ref()?.approval.as_ref()?.id.as_str();
    let is_waiting = reason(replay) == Some(Reason::AwaitingApproval)
        && is_observed(replay)
        && !replay.spec.cancel;
    let is_approved =
        annotation(replay, APPROVAL_ID) == Some(id) && annotation(replay, APPROVED_BY).is_some();
    (is_waiting && !is_approved && annotation(replay, DECLINED_BY).is_none()).then_some(id)
}

fn annotation<'a>(replay: &'a DLQReplay, name: &str) -> Option<&'a str> {
    replay
        .metadata
        .annotations
        .as_ref()?
        .get(name)
        .map(String::as_str)
}

pub fn is_blocked(preview: &Preview) -> bool {
    preview.problems.iter().any(|problem| problem.blocking)
}

/// Returns what it means that a message has settled, unless a share group's acknowledgments prove
/// it.
pub fn settlement(replay: &DLQReplay) -> Option<SettlementStrength> {
    match settlement_report(replay) {
        Some(report) => report.strength,
        None => preview(replay)?.settlement,
    }
}

/// Returns the finished steps that the status still lists, followed by the current step.
pub fn steps(replay: &DLQReplay) -> Vec<&Step> {
    let Some(status) = &replay.status else {
        return Vec::new();
    };
    let current_step = status.step.iter().filter(|step| {
        status
            .steps
            .last()
            .is_none_or(|last| last.number < step.number)
    });
    status.steps.iter().chain(current_step).collect()
}

/// Returns the step sizes for `messages` messages, assuming that every step succeeds.
pub fn planned_steps(spec: &DLQReplaySpec, messages: i64) -> impl Iterator<Item = i64> + use<> {
    let (size, max_size) = match spec.strategy {
        Strategy::Canary => (
            spec.canary.initial_step_size.into(),
            spec.canary.max_step_size.into(),
        ),
        Strategy::AllAtOnce => (messages, messages),
    };
    doubling_steps(size, max_size, messages)
}

/// Returns the sizes of the steps that have not begun, at the replay's current pace.
pub fn later_steps(replay: &DLQReplay) -> Box<dyn Iterator<Item = i64>> {
    let remaining = progress(replay).remaining;
    let Some(current) = steps(replay).pop() else {
        return Box::new(planned_steps(&replay.spec, remaining));
    };
    // A limit that the steps have not reached is likely to rise with them.
    let max_size = pace(replay)
        .and_then(|pace| pace.max_step_size)
        .filter(|size| *size < 2 * current.size)
        .unwrap_or(replay.spec.canary.max_step_size.into());
    Box::new(doubling_steps(
        2 * current.size,
        max_size,
        remaining - (current.size - current.sent),
    ))
}

fn doubling_steps(mut size: i64, max_size: i64, mut remaining: i64) -> impl Iterator<Item = i64> {
    std::iter::from_fn(move || {
        let step = size.min(max_size).min(remaining);
        size = step * 2;
        remaining -= step;
        (step > 0).then_some(step)
    })
}
