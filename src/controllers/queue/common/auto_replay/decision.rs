//! Decides what automatic replay does in one reconcile, and what it reports. Pure.

use super::manifest::{self, PlannedRun};
use super::pace::Pace;
use super::runs::{self, ReplaySummary};
use super::schedule::{Health, NextRun, Schedule};
use super::{counts, message, previous_status, reservations};
use crate::api::{
    AutoReplay, AutoReplayRun, AutoReplayState as State, AutoReplayStatus, DLQReplay,
    QueueResource, Time,
};
use crate::controllers::queue::common::observe::snapshot::{OpenCount, OpenSummary};
use crate::controllers::queue::common::plan::to_time;
use crate::kafka::offset_set::PartitionSets;
use kube::ResourceExt;
use redrive_core::backlog::Attempts;
use redrive_core::time::Millis;

pub struct Inputs<'a> {
    pub object: &'a dyn QueueResource,
    /// The open count, or `None` if Kafka or the ledger could not be read.
    pub count: Option<&'a OpenCount>,
    /// The queue's replays and dismissals, sorted by run. They are read only if [`has_work`].
    pub replays: &'a [ReplaySummary],
    pub is_ready: bool,
    pub is_paused: bool,
    /// Whether the group has members, or `None` if that is unknown.
    pub has_consumer: Option<bool>,
    pub now: Millis,
}

#[derive(Debug, Default)]
pub struct Decision {
    /// `None` removes the status. If `create` is set, the status is completed once the creation has
    /// succeeded or failed.
    pub status: Option<AutoReplayStatus>,
    pub create: Option<DLQReplay>,
    /// The names of the DLQReplays to cancel and to delete.
    pub cancel: Vec<String>,
    pub delete: Vec<String>,
    /// The name of a run in progress, and its new `messagesPerSecond`.
    pub new_rate_limit: Option<(String, i32)>,
}

/// Whether a message is waiting or a run has yet to be recorded. An idle queue needs no further
/// requests.
pub fn has_work(object: &dyn QueueResource, count: Option<&OpenCount>) -> bool {
    let status = previous_status(object);
    if status.and_then(runs::unfinished).is_some() {
        return true;
    }
    let (Some(policy), Some(OpenCount::Counted { summary, .. })) = (&object.auto_replay(), count)
    else {
        return false;
    };

    let holds = match status {
        Some(status) if !has_new_spec(object) => summary.attempts.open_holds(policy, &status.holds),
        _ => Default::default(),
    };
    summary.attempts.split(policy, holds.dead_letters()).waiting > 0
}

pub fn decide(inputs: &Inputs<'_>) -> Decision {
    let Inputs {
        object,
        replays,
        now,
        ..
    } = *inputs;
    let mut status = carried_over(object);
    let time = to_time(now).unwrap_or(Time(jiff::Timestamp::UNIX_EPOCH));
    runs::record(&mut status, replays, &time, object.object_meta().generation);
    if may_be_newly_enabled(object) {
        status.holds.clear();
    } else if has_new_spec(object) {
        status.holds.retain(runs::outlasts_spec);
    }

    // The run that a pause has canceled says nothing about the consumer.
    if inputs.is_paused {
        reset_backoff(&mut status);
    }

    let reserved = reserved(inputs);
    let mut decision = Decision {
        cancel: to_cancel(inputs, &reserved),
        delete: runs::outdated(replays),
        ..Decision::default()
    };
    let Some(policy) = &object.auto_replay() else {
        // The status stays until the last run has ended, so that a failed cancellation is retried.
        if runs::unfinished(&status).is_some() {
            let message =
                "spec.autoReplay was removed, and the last replay is being canceled".into();
            decision.status = Some(AutoReplayStatus {
                state: State::Running,
                message,
                ..status
            });
        }
        return decision;
    };

    decision.new_rate_limit = new_rate_limit(object, policy, replays);
    match inputs.count {
        Some(OpenCount::Counted {
            summary,
            is_provisional,
        }) => {
            decision.create = plan_run(inputs, policy, summary, &reserved, &mut status);
            if status.waiting == 0 && !is_provisional && runs::unfinished(&status).is_none() {
                reset_backoff(&mut status);
            }
        }
        _ => (status.state, status.replay) = state(inputs, &status, Health::Doubtful, None),
    }
    if status.state == State::Running {
        let run = replays
            .iter()
            .find(|replay| Some(&replay.name) == status.replay.as_ref());
        status.pace = run.and_then(|run| run.pace.clone());
    }
    status.message = message::describe(&status);
    decision.status = Some(status);
    decision
}

fn reserved(inputs: &Inputs<'_>) -> PartitionSets {
    let Some(policy) = inputs.object.auto_replay() else {
        return PartitionSets::new();
    };
    let attempts = match inputs.count {
        Some(OpenCount::Counted { summary, .. }) => &summary.attempts,
        _ => &Attempts::default(),
    };
    reservations::reserved(inputs.replays, &policy, attempts, inputs.now)
}

/// Sets the counts, the state and the times. Returns the next run if it starts now.
fn plan_run(
    inputs: &Inputs<'_>,
    policy: &AutoReplay,
    summary: &OpenSummary,
    reserved: &PartitionSets,
    status: &mut AutoReplayStatus,
) -> Option<DLQReplay> {
    let now = inputs.now;
    let holds = summary.attempts.open_holds(policy, &status.holds);
    counts::set(status, policy, summary, &holds);

    let pace = Pace::new(policy, status, inputs.replays, summary.traffic, now);
    let held = holds.dead_letters();
    let schedule = Schedule {
        policy,
        attempts: &summary.attempts,
        held,
        reserved,
        health: pace.health,
        is_measured: summary.traffic.is_some(),
        now,
    };
    let next = schedule.next_run(pace.not_before);
    status.overdue_time = overdue_time(inputs, policy, status, summary, schedule.overdue_at());
    (status.state, status.replay) = state(inputs, status, pace.health, next);
    if !matches!(
        status.state,
        State::Scheduled | State::StillFailing | State::BackingOff | State::Blocked
    ) {
        return None;
    }

    let next = next?;
    status.next_attempt = Some(next.attempts + 1);
    if next.at > now {
        status.next_run_time = to_time(next.at);
        return None;
    }
    let run = PlannedRun {
        number: status.last_run.as_ref().map_or(1, |last| last.number + 1),
        dead_letters: schedule.select(pace.probe_size),
        held,
        pace,
    };
    Some(manifest::build(inputs.object, policy, &run))
}

pub fn after_creation(
    status: AutoReplayStatus,
    replay: &DLQReplay,
    now: Millis,
) -> AutoReplayStatus {
    let name = replay.name_any();
    let run = |number| AutoReplayRun {
        name: name.clone(),
        number,
        start_time: to_time(now),
        end_time: None,
    };
    let last_run = replay.auto_replay_run().map(run);
    let status = AutoReplayStatus {
        state: State::Running,
        replay: Some(name),
        next_attempt: None,
        last_run,
        ..status
    };
    AutoReplayStatus {
        message: message::describe(&status),
        ..status
    }
}

pub fn after_failed_creation(status: AutoReplayStatus, error: &str) -> AutoReplayStatus {
    let message = message::creation_failed(error);
    AutoReplayStatus {
        state: State::Blocked,
        replay: None,
        next_attempt: None,
        message,
        ..status
    }
}

/// Returns the previous status without its plan for the next run.
///
/// A new spec may be the fix for whatever stopped the last runs, so it resets their backoff.
fn carried_over(object: &dyn QueueResource) -> AutoReplayStatus {
    let previous = previous_status(object).cloned().unwrap_or_default();
    let mut status = AutoReplayStatus {
        next_run_time: None,
        pace: None,
        next_attempt: None,
        ..previous
    };

    if has_new_spec(object) {
        reset_backoff(&mut status);
    }
    status
}

/// An object that was restored from a backup starts at a lower generation, but has the same spec.
fn has_new_spec(object: &dyn QueueResource) -> bool {
    let observed = object
        .queue_status()
        .and_then(|status| status.observed_generation);
    observed < object.object_meta().generation
}

/// A run can last for hours, so it follows a new spec. Otherwise it keeps a lower rate that a user
/// may have given it.
fn new_rate_limit(
    object: &dyn QueueResource,
    policy: &AutoReplay,
    replays: &[ReplaySummary],
) -> Option<(String, i32)> {
    let run = replays
        .iter()
        .find(|replay| replay.run.is_some() && replay.is_active())?;
    let limit = policy.messages_per_second;
    let is_outdated = run.rate_limit > limit || (run.rate_limit < limit && has_new_spec(object));
    is_outdated.then(|| (run.name.clone(), limit))
}

/// Whether `autoReplay` may have been removed and added again, which asks for even the rejected
/// messages to be tried again. One reconcile can cover both changes.
fn may_be_newly_enabled(object: &dyn QueueResource) -> bool {
    let observed = object
        .queue_status()
        .and_then(|status| status.observed_generation);
    previous_status(object).is_none()
        || object.object_meta().generation > observed.map(|observed| observed + 1)
}

fn reset_backoff(status: &mut AutoReplayStatus) {
    status.stopped_runs = 0;
    status.blocked_by = None;
}

/// Returns the names of the automatic replays to cancel.
///
/// An automatic replay yields to a user's, which would otherwise wait for it and then find its
/// messages already sent.
fn to_cancel(inputs: &Inputs<'_>, reserved: &PartitionSets) -> Vec<String> {
    let Inputs {
        object, replays, ..
    } = *inputs;
    let has_user_replay = replays
        .iter()
        .any(|replay| replay.run.is_none() && replay.is_active());
    let stops_all = object.auto_replay().is_none() || is_stopped(inputs) || has_user_replay;

    let running = replays
        .iter()
        .filter(|replay| replay.run.is_some() && replay.is_active() && !replay.is_canceled);
    let in_the_way = running
        .filter(|replay| stops_all || replay.dead_letters.intersection(reserved).count() > 0);
    in_the_way.map(|replay| replay.name.clone()).collect()
}

fn is_stopped(inputs: &Inputs<'_>) -> bool {
    inputs.is_paused || inputs.object.is_suspended()
}

/// Returns when automatic replay counts as overdue, which is `maxDelay` after it began to wait.
///
/// A wait for the consumer counts from when it was first seen, because a user's replay may have
/// begun it.
fn overdue_time(
    inputs: &Inputs<'_>,
    policy: &AutoReplay,
    status: &AutoReplayStatus,
    summary: &OpenSummary,
    overdue_at: Option<Millis>,
) -> Option<Time> {
    if is_stopped(inputs) {
        return None;
    }
    match overdue_at {
        Some(at) => to_time(at),
        None if summary.unsettled > 0 => status
            .overdue_time
            .clone()
            .or(to_time(inputs.now + policy.max_delay.as_millis())),
        None => None,
    }
}

/// Returns the state, and the DLQReplay that it is about. The checks are in order of precedence.
fn state(
    inputs: &Inputs<'_>,
    status: &AutoReplayStatus,
    health: Health,
    next: Option<NextRun>,
) -> (State, Option<String>) {
    if inputs.is_paused {
        return (State::Paused, None);
    }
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
        Some(OpenCount::Counting | OpenCount::Failing(_)) if inputs.is_ready => {
            return (State::Counting, None);
        }
        _ => return (State::QueueNotReady, None),
    };
    if status.waiting == 0 {
        return (State::Idle, None);
    }

    if next.is_none()
        && let Some(request) = inputs
            .replays
            .iter()
            .find(|replay| replay.reservation.is_some())
    {
        return (State::WaitingForReplay, Some(request.name.clone()));
    }

    let state = match (inputs.has_consumer, health) {
        (None, _) => State::QueueNotReady,
        (Some(false), _) => State::NoConsumer,
        _ if is_provisional && next.is_some_and(|next| next.at <= inputs.now) => State::Counting,
        _ if status.blocked_by.is_some() => {
            return (
                State::Blocked,
                status.last_run.as_ref().map(|run| run.name.clone()),
            );
        }
        (_, Health::Normal | Health::Doubtful) => State::Scheduled,
        (_, Health::Failing) => State::StillFailing,
        (_, Health::Returning) => State::BackingOff,
    };
    (state, None)
}
