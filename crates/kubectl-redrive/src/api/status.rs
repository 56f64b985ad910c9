//! Where a replay stands, in plain words. Pure.

use jiff::{SignedDuration, Timestamp};
use redrive_api::outcome::{self, Reason};
use redrive_api::{Action, Condition, DLQReplay, DLQReplaySpec, Preview, Progress, Step, Strategy};
use redrive_api::{Problem, ProblemType, REPLAY_REQUESTED_BY, Returned, conditions};
use std::time::Duration;

pub fn conditions(replay: &DLQReplay) -> &[Condition] {
    replay.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default()
}

/// None: not looked at yet, or a reason of a newer version.
pub fn reason(replay: &DLQReplay) -> Option<Reason> {
    outcome::reason_of(conditions(replay))
}

/// What the operator says of it.
pub fn message(replay: &DLQReplay) -> &str {
    conditions::find(conditions(replay), conditions::SUCCEEDED).map_or("", |told| &told.message)
}

pub fn is_over(replay: &DLQReplay) -> bool {
    outcome::is_over(conditions(replay))
}

/// Started, and not ended. It may be paused, or wait.
pub fn is_running(replay: &DLQReplay) -> bool {
    replay.spec.action != Action::Preview && !is_over(replay)
}

/// Whether the status speaks of the spec as it is now.
pub fn is_heard(replay: &DLQReplay) -> bool {
    is_over(replay) || replay.status.as_ref().is_some_and(|of| of.observed_generation == replay.metadata.generation)
}

/// For how long nobody has written to it.
pub fn quiet(replay: &DLQReplay, now: Timestamp) -> Duration {
    let last = replay.metadata.managed_fields.iter().flatten().filter_map(|write| write.time.as_ref()).max();
    last.and_then(|time| now.duration_since(time.0).try_into().ok()).unwrap_or_default()
}

/// Whether the preview of the spec as it is now is there, or never will be.
pub fn is_previewed(replay: &DLQReplay) -> bool {
    let is_current = |told: &Condition| told.status == "True" && told.observed_generation == replay.metadata.generation;
    is_over(replay) || conditions::find(conditions(replay), conditions::PREVIEWED).is_some_and(is_current)
}

pub fn preview(replay: &DLQReplay) -> Option<&Preview> {
    replay.status.as_ref()?.preview.as_ref()
}

pub fn progress(replay: &DLQReplay) -> Progress {
    replay.status.as_ref().and_then(|status| status.progress.clone()).unwrap_or_default()
}

/// When it started, or else when it was made.
pub fn began(replay: &DLQReplay) -> Option<Timestamp> {
    let started = replay.status.as_ref().and_then(|status| status.start_time.as_ref());
    started.or(replay.metadata.creation_timestamp.as_ref()).map(|time| time.0)
}

pub fn requested_by(replay: &DLQReplay) -> Option<&str> {
    replay.metadata.annotations.as_ref()?.get(REPLAY_REQUESTED_BY).map(String::as_str)
}

pub fn is_blocked(preview: &Preview) -> bool {
    preview.problems.iter().any(|problem| problem.blocking)
}

/// Whether it is about single messages, so that `onUnsendable: Skip` sends the others.
pub fn is_skippable(problem: &Problem, preview: &Preview) -> bool {
    use ProblemType::*;
    let kinds =
        [TargetMissing, NotAuthorized, PayloadUnavailable, TooLarge, KeyRequired, SourceRecreated, UnknownSource];
    kinds.contains(&problem.type_) && problem.messages < preview.messages
}

/// Partition and offset of a message that came back, in the replay's own queue. If it came back to another, it has only its old
/// dead letter here.
pub fn returned_letter(replay: &DLQReplay, one: &Returned) -> (i32, i64) {
    // An older operator does not tell.
    let went_to_source = || {
        replay.spec.target.as_ref().is_none_or(|target| target.topic.is_none() && target.group_id.is_none())
            && preview(replay).is_some_and(|preview| preview.quotes.is_none())
    };
    match one.in_same_queue.unwrap_or_else(went_to_source) {
        true => (one.dead_letter_partition, one.dead_letter_offset),
        false => (one.partition, one.offset),
    }
}

/// The steps that the status still has, and the one in hand.
pub fn steps(replay: &DLQReplay) -> Vec<&Step> {
    let Some(status) = &replay.status else { return Vec::new() };
    let in_hand = status.step.iter().filter(|step| status.steps.last().is_none_or(|last| last.number < step.number));
    status.steps.iter().chain(in_hand).collect()
}

/// The sizes of the steps in which so many messages go if all goes well.
pub fn planned_steps(spec: &DLQReplaySpec, messages: i64) -> impl Iterator<Item = i64> + use<> {
    let (mut size, most) = match spec.strategy {
        Strategy::Canary => (spec.canary.initial_step_size.into(), spec.canary.max_step_size.into()),
        Strategy::AllAtOnce => (messages, messages),
    };
    let mut left = messages;
    std::iter::from_fn(move || {
        let step = size.min(most).min(left);
        (size, left) = (step * 2, left - step);
        (step > 0).then_some(step)
    })
}

/// A guess from the last step that ended, and never less than the pace allows.
pub fn time_left(replay: &DLQReplay) -> Option<SignedDuration> {
    let [.., before, last] = steps(replay)[..] else { return None };
    let took = last.started_at.as_ref()?.0.duration_since(before.started_at.as_ref()?.0).as_secs();
    let Progress { remaining, .. } = progress(replay);
    let by_consumers = remaining.saturating_mul(took).checked_div(before.size)?;
    let seconds = by_consumers.max(remaining.checked_div(replay.spec.messages_per_second.into())?);
    let goes_on = matches!(reason(replay), Some(Reason::Sending | Reason::Settling));
    (goes_on && seconds > 0).then(|| SignedDuration::from_secs(seconds))
}
