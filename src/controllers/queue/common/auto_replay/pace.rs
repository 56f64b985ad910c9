//! What the next run learns from the last one, and from the group's traffic. Pure.

use super::runs::{End, ReplaySummary};
use super::schedule::Health;
use crate::api::{AutoReplay, AutoReplayStatus, PaceLimit, Time};
use redrive_core::past::traffic::Traffic;
use redrive_core::time::Millis;

/// The pause after any run, in which its last ledger entries reach the open count.
const MIN_PAUSE: Millis = 3000;
/// A blocked run sends nothing, so it backs off only enough to spare the API server.
const MAX_BLOCKED_PAUSE: Millis = 60_000;
/// After failures have ended a run, an overloaded service gets this long to work off its queue.
const RECOVERY_PAUSE: Millis = 30_000;
const MIN_PROBE_SIZE: usize = 10;

#[derive(Clone, Copy, Debug)]
pub struct Pace {
    pub health: Health,
    /// The earliest start of the next run.
    pub not_before: Millis,
    /// The most messages that a probe sends. The size doubles while most of the probes succeed,
    /// because traffic can fail for a cause that a retry overcomes.
    pub probe_size: usize,
    /// How long the last run took to settle.
    pub settling_time: Millis,
}

impl Pace {
    pub fn new(
        policy: &AutoReplay,
        status: &AutoReplayStatus,
        replays: &[ReplaySummary],
        traffic: Option<Traffic>,
        now: Millis,
    ) -> Self {
        let run = status.last_run.as_ref();
        let started_at = run.and_then(|run| run.start_time.as_ref()).map(millis);
        let ended_at = run.and_then(|run| run.end_time.as_ref()).map(millis);
        let replay = run.and_then(|run| replays.iter().find(|replay| replay.name == run.name));
        let end = replay.and_then(|replay| replay.end.as_ref());
        let limit = replay.and_then(|replay| Some(replay.pace.as_ref()?.limit));

        let next_start = started_at.map(|at| at + policy.delay.as_millis());
        let settled_at = if end.is_some_and(|end| end.has_timed_out) {
            Some(now)
        } else {
            ended_at
        };
        let successes = end
            .filter(|end| end.settled > end.returned)
            .map_or(0, |end| end.settled as usize);
        let stopped_run = if status.stopped_runs > 0 { end } else { None };
        let pause_end = ended_at.map(|at| at + pause(policy, status, limit));

        Self {
            health: health(traffic, stopped_run),
            not_before: next_start.max(pause_end).unwrap_or(0),
            probe_size: MIN_PROBE_SIZE.max(successes.saturating_mul(2)),
            settling_time: started_at
                .zip(settled_at)
                .map_or(0, |(start, end)| end - start),
        }
    }
}

fn health(traffic: Option<Traffic>, stopped_run: Option<&End>) -> Health {
    let is_returning = stopped_run.is_some_and(|end| end.returned > end.settled);
    match traffic {
        Some(traffic) if traffic.is_failing() => Health::Failing,
        _ if is_returning && traffic.is_none_or(|traffic| !traffic.is_healthy()) => {
            Health::Returning
        }
        Some(traffic) if !traffic.is_elevated() => Health::Normal,
        _ => Health::Doubtful,
    }
}

fn pause(policy: &AutoReplay, status: &AutoReplayStatus, limit: Option<PaceLimit>) -> Millis {
    if limit == Some(PaceLimit::Failures) {
        return policy.delay.as_millis().clamp(MIN_PAUSE, RECOVERY_PAUSE);
    }
    if status.blocked_by.is_none() {
        return MIN_PAUSE;
    }
    policy
        .delay_after(status.stopped_runs)
        .as_millis()
        .clamp(MIN_PAUSE, MAX_BLOCKED_PAUSE)
}

fn millis(time: &Time) -> Millis {
    time.0.as_millisecond()
}
