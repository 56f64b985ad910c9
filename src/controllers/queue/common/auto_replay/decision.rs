//! Decides what automatic replay does in one reconcile, and what it reports. Pure.

use super::manifest::{self, Run};
use super::runs::{self, ReplaySummary};
use super::schedule::{self, History, NextRun, Wait};
use super::{message, previous_status};
use crate::api::{
    AutoReplay, AutoReplayRun, AutoReplayState as State, AutoReplayStatus, DLQReplay, QueueResource, Time,
};
use crate::controllers::queue::common::observe::snapshot::{OpenCount, OpenSummary};
use crate::controllers::queue::common::plan::to_time;
use kube::ResourceExt;
use redrive_core::backlog::{Holds, Waiting};
use redrive_core::signed;
use redrive_core::time::Millis;

pub struct Inputs<'a> {
    pub object: &'a dyn QueueResource,
    /// `None` if Kafka or the ledger could not be read.
    pub count: Option<&'a OpenCount>,
    /// The queue's replays and dismissals, sorted by run. They are read only if [`has_work`].
    pub replays: &'a [ReplaySummary],
    pub is_ready: bool,
    /// `None` if it is unknown.
    pub has_consumer: Option<bool>,
    pub now: Millis,
}

#[derive(Debug, Default)]
pub struct Decision {
    /// `None` removes the status. If `create` is set, the status is completed once the creation has succeeded or failed.
    pub status: Option<AutoReplayStatus>,
    pub create: Option<DLQReplay>,
    /// The names of the DLQReplays to cancel and to delete.
    pub cancel: Vec<String>,
    pub delete: Vec<String>,
}

/// Whether a message is waiting or a run has yet to be recorded. An idle queue needs no further requests.
pub fn has_work(object: &dyn QueueResource, count: Option<&OpenCount>) -> bool {
    let has_waiting = match (&object.auto_replay(), count) {
        (Some(policy), Some(OpenCount::Counted { summary, .. })) => {
            let groups = summary.attempts.groups.iter().filter(|group| group.attempts < policy.max_attempts);
            let held =
                previous_status(object).map_or(0, |status| open_holds(status, policy, summary).dead_letters().count());
            groups.map(|group| group.messages).sum::<u64>() > held
        }
        _ => false,
    };
    has_waiting || previous_status(object).and_then(runs::unfinished).is_some()
}

pub fn decide(inputs: &Inputs<'_>) -> Decision {
    let Inputs { object, replays, now, .. } = *inputs;
    let mut status = carried_over(object);
    runs::record(&mut status, replays, &to_time(now).unwrap_or(Time(jiff::Timestamp::UNIX_EPOCH)));
    let mut decision =
        Decision { cancel: to_cancel(object, replays), delete: runs::outdated(replays), ..Decision::default() };
    let Some(policy) = &object.auto_replay() else {
        // The status stays until the last run has ended, so that a failed cancellation is retried.
        if runs::unfinished(&status).is_some() {
            let message = "spec.autoReplay was removed, and the last replay is being canceled".into();
            decision.status = Some(AutoReplayStatus { state: State::Running, message, ..status });
        }
        return decision;
    };
    let mut next = None;
    if let Some(OpenCount::Counted { summary, is_provisional }) = inputs.count {
        let mut waiting = set_counts(&mut status, policy, summary);
        status.overdue_time = overdue_time(inputs, policy, &status, summary, &waiting);
        if status.waiting == 0 && !is_provisional && runs::unfinished(&status).is_none() {
            reset_backoff(&mut status);
        }
        // The groups take turns, so that messages that block their own run do not starve those with more attempts.
        if status.blocked_by.is_some()
            && let Some(turn) = (status.stopped_runs as usize).checked_rem(waiting.groups.len())
        {
            waiting.groups.rotate_left(turn);
        }
        next = schedule::next_run(policy, history(&status, summary, &waiting), now).map(|run| (run, summary));
    }
    (status.state, status.replay) = state(inputs, &status, next.map(|(run, _)| run));
    if let Some((run, summary)) = next
        && matches!(status.state, State::Scheduled | State::StillFailing | State::BackingOff | State::Blocked)
    {
        status.next_attempt = Some(run.attempts + 1);
        if run.at > now {
            status.next_run_time = to_time(run.at);
        } else {
            let number = status.last_run.as_ref().map_or(1, |last| last.number + 1);
            let excluded = status.holds.iter().flat_map(|hold| &hold.offsets).chain(&summary.attempts.lost).collect();
            let run = Run { number, attempts: run.attempts, messages: status.waiting.unsigned_abs(), excluded };
            decision.create = Some(manifest::build(object, policy, &run, now));
        }
    }
    status.message = message::describe(&status);
    decision.status = Some(status);
    decision
}

pub fn after_creation(status: AutoReplayStatus, replay: &DLQReplay) -> AutoReplayStatus {
    let name = replay.name_any();
    let last_run = replay.auto_replay_run().map(|number| AutoReplayRun { name: name.clone(), number, end_time: None });
    let status = AutoReplayStatus { state: State::Running, replay: Some(name), next_attempt: None, last_run, ..status };
    AutoReplayStatus { message: message::describe(&status), ..status }
}

pub fn after_failed_creation(status: AutoReplayStatus, error: &str) -> AutoReplayStatus {
    let message = message::creation_failed(error);
    AutoReplayStatus { state: State::Blocked, replay: None, next_attempt: None, message, ..status }
}

/// A new spec may be the fix for whatever stopped the last runs, so it is tried without their backoff.
fn carried_over(object: &dyn QueueResource) -> AutoReplayStatus {
    let previous = previous_status(object).cloned().unwrap_or_default();
    let mut status = AutoReplayStatus { next_run_time: None, next_attempt: None, ..previous };
    if object.queue_status().and_then(|status| status.observed_generation) != object.object_meta().generation {
        reset_backoff(&mut status);
    }
    status
}

fn reset_backoff(status: &mut AutoReplayStatus) {
    status.stopped_runs = 0;
    status.blocked_by = None;
}

/// An automatic replay yields to a user's, which would otherwise wait for it and then find its messages already sent.
fn to_cancel(object: &dyn QueueResource, replays: &[ReplaySummary]) -> Vec<String> {
    let has_user_replay = replays.iter().any(|replay| replay.run.is_none() && replay.is_active());
    if object.auto_replay().is_some() && !object.is_suspended() && !has_user_replay {
        return Vec::new();
    }
    let running = replays.iter().filter(|replay| replay.run.is_some() && replay.is_active() && !replay.is_canceled);
    running.map(|replay| replay.name.clone()).collect()
}

/// Returns the holds of the status without the messages that have been closed since.
fn open_holds(status: &AutoReplayStatus, policy: &AutoReplay, summary: &OpenSummary) -> Holds {
    let mut holds = Holds::default();
    for hold in &status.holds {
        holds.add(&hold.problem, summary.attempts.waiting_among(&hold.offsets, policy.max_attempts));
    }
    holds
}

fn set_counts(status: &mut AutoReplayStatus, policy: &AutoReplay, summary: &OpenSummary) -> Waiting {
    let attempts = &summary.attempts;
    let holds = open_holds(status, policy, summary);
    let waiting = attempts.waiting(holds.dead_letters(), policy.max_attempts);
    let selected: u64 = attempts.groups.iter().map(|group| group.messages).sum();
    status.waiting = signed(waiting.messages);
    status.parked = signed(selected - waiting.messages);
    status.held = signed(holds.dead_letters().count()).min(status.parked);
    status.holds = holds.to_status();
    status.outside_selection = signed(summary.pending.saturating_sub(selected));
    let exhausted = attempts.groups.iter().filter(|group| group.attempts >= policy.max_attempts);
    let manual =
        exhausted.filter_map(|group| group.oldest_failure).chain(attempts.oldest_other).chain(waiting.oldest_held);
    status.oldest_manual_time = manual.min().and_then(to_time);
    waiting
}

/// A wait for the consumer counts from when it was first seen, because a user's replay may have begun it.
fn overdue_time(
    inputs: &Inputs<'_>,
    policy: &AutoReplay,
    status: &AutoReplayStatus,
    summary: &OpenSummary,
    waiting: &Waiting,
) -> Option<Time> {
    if inputs.object.is_suspended() {
        return None;
    }
    match waiting.since {
        Some(since) => to_time(since.saturating_add(policy.max_delay.as_millis())),
        None if summary.unsettled > 0 => {
            status.overdue_time.clone().or(to_time(inputs.now + policy.max_delay.as_millis()))
        }
        None => None,
    }
}

fn history<'a>(status: &AutoReplayStatus, summary: &OpenSummary, waiting: &'a Waiting) -> History<'a> {
    History {
        groups: &waiting.groups,
        newest_failure: summary.newest_failure,
        last_run_end: status.last_run.as_ref().and_then(|run| run.end_time.as_ref()).map(|end| end.0.as_millisecond()),
        stopped_runs: status.stopped_runs,
    }
}

/// Returns the state, and the DLQReplay that it is about. The checks are in order of precedence.
fn state(inputs: &Inputs<'_>, status: &AutoReplayStatus, next: Option<NextRun>) -> (State, Option<String>) {
    if inputs.object.is_suspended() {
        return (State::Suspended, None);
    }
    let active = inputs.replays.iter().filter(|replay| replay.is_active());
    if let Some(replay) = active.min_by_key(|replay| (replay.run.is_none(), !replay.has_started))
        && (replay.run.is_some() || next.is_some())
    {
        let state = match replay.run {
            _ if replay.is_paused => State::ReplayPaused,
            Some(_) => State::Running,
            None => State::WaitingForReplay,
        };
        return (state, Some(replay.name.clone()));
    }
    let is_provisional = match inputs.count {
        Some(OpenCount::Counted { summary, .. })
            if inputs.is_ready && summary.unsettled > 0 && inputs.has_consumer != Some(false) =>
        {
            return (State::WaitingForConsumer, None);
        }
        Some(OpenCount::Counted { is_provisional, .. }) if inputs.is_ready => *is_provisional,
        Some(OpenCount::Counting) if inputs.is_ready => return (State::Counting, None),
        _ => return (State::QueueNotReady, None),
    };
    let Some(next) = next else { return (State::Idle, None) };
    let state = match (inputs.has_consumer, next.wait) {
        (None, _) => State::QueueNotReady,
        (Some(false), _) => State::NoConsumer,
        _ if is_provisional && next.at <= inputs.now => State::Counting,
        _ if status.blocked_by.is_some() => {
            return (State::Blocked, status.last_run.as_ref().map(|run| run.name.clone()));
        }
        (_, Wait::Delay) => State::Scheduled,
        (_, Wait::NewFailures) => State::StillFailing,
        (_, Wait::Backoff) => State::BackingOff,
    };
    (state, None)
}
