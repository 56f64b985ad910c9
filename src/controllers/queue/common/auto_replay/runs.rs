//! Follows a queue's automatic replays: how the last one ended, and which old ones can go. Pure.

use super::reservations::{self, Reservation};
use crate::api::outcome::{self, Reason, Stage};
use crate::api::{
    Action, Approval, AutoReplayRun, AutoReplayStatus, DLQReplay, DLQReplayStatus, Hold,
    ReplayPace, StepVerdict, Time, replay_status,
};
use crate::kafka::offset_set::PartitionSets;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_core::backlog::{Holds, parse_offsets};

/// How many finished automatic replays are kept. The ledger has the others.
const KEPT_RUNS: usize = 3;

/// A run can select nothing because the count was just out of date, but not this often in a row.
const MAX_EMPTY_RUNS: u32 = 3;

pub const QUEUE_GENERATION: &str = "redrive.dev/queue-generation";
const REJECTED: &str = "RejectedByBroker";

/// What automatic replay needs to know of a replay or dismissal.
#[derive(Clone, Debug, Default)]
pub struct ReplaySummary {
    pub name: String,
    /// The number of an automatic replay. `None` for a user's.
    pub run: Option<u32>,
    /// The generation of the queue for which an automatic replay was created.
    pub queue_generation: Option<i64>,
    pub has_started: bool,
    pub is_paused: bool,
    pub is_canceled: bool,
    pub rate_limit: i32,
    pub reservation: Option<Reservation>,
    /// The dead letters of an unfinished automatic replay, or those that are reserved.
    pub dead_letters: PartitionSets,
    pub end: Option<End>,
    pub pace: Option<ReplayPace>,
    /// Whether the operator still needs the object to find out what happened to its messages.
    pub is_watched: bool,
}

#[derive(Clone, Debug)]
pub struct End {
    pub at: Time,
    pub reason: Reason,
    pub settled: i64,
    pub returned: i64,
    /// Whether the replay stopped waiting for its last step, which may have settled since.
    pub has_timed_out: bool,
    /// The first problem that blocked the replay.
    pub problem: Option<String>,
    pub holds: Vec<Hold>,
}

impl ReplaySummary {
    /// Summarizes a replay or dismissal. Returns `None` for a preview that reserves nothing, and
    /// for a replay that is being deleted.
    pub fn new(replay: &DLQReplay, approval: Option<Approval>, now: Timestamp) -> Option<Self> {
        let is_plain_preview =
            replay.spec.action == Action::Preview && replay.reserved_until(now).is_none();
        if is_plain_preview || replay.metadata.deletion_timestamp.is_some() {
            return None;
        }
        let status = replay.status.as_ref();
        let is_watched = |status: &DLQReplayStatus| {
            !status.in_doubt.is_empty() || status.watch.as_ref().is_some_and(|watch| watch.active)
        };
        let end = status.and_then(End::new);
        let reservation = if end.is_none() {
            Reservation::of(replay, approval, now)
        } else {
            None
        };
        let dead_letters = match (replay_status::preview(replay), &replay.spec.selection) {
            (Some(preview), _) if reservation.is_some() => reservations::selected_by(preview),
            (_, Some(selection)) if replay.auto_replay_run().is_some() && end.is_none() => {
                parse_offsets(&selection.offsets)
            }
            _ => PartitionSets::new(),
        };

        Some(Self {
            name: replay.name_any(),
            run: replay.auto_replay_run(),
            queue_generation: replay
                .annotations()
                .get(QUEUE_GENERATION)
                .and_then(|text| text.parse().ok()),
            has_started: status.is_some_and(|status| status.owner.is_some()),
            is_paused: replay.spec.suspend,
            rate_limit: replay.spec.messages_per_second,
            is_canceled: replay.spec.cancel,
            reservation,
            dead_letters,
            end,
            pace: status.and_then(|status| status.pace.clone()),
            is_watched: status.is_some_and(is_watched),
        })
    }

    /// Whether the replay is running or about to. One that was paused before it started holds
    /// nothing up. A prompt's preview counts until it has been taken, because it could select any
    /// message.
    pub fn is_active(&self) -> bool {
        self.end.is_none()
            && self.reservation.is_none()
            && (self.has_started || !self.is_paused || self.run.is_some())
    }
}

impl End {
    fn new(status: &DLQReplayStatus) -> Option<Self> {
        let mut problems = status
            .problems
            .iter()
            .chain(status.preview.iter().flat_map(|preview| &preview.problems));
        let verdict = status
            .step
            .as_ref()
            .or(status.steps.last())
            .and_then(|step| step.verdict);
        Some(Self {
            at: status.completion_time.clone()?,
            reason: outcome::reason_of(&status.conditions).unwrap_or(Reason::Failed),
            settled: status
                .progress
                .as_ref()
                .map_or(0, |progress| progress.settled),
            returned: status
                .progress
                .as_ref()
                .map_or(0, |progress| progress.returned),
            has_timed_out: matches!(
                verdict,
                Some(StepVerdict::NoneSettled | StepVerdict::PartlySettled)
            ),
            problem: problems
                .find(|problem| problem.blocking)
                .map(|problem| problem.name().to_owned()),
            holds: holds(status),
        })
    }
}

/// Returns the messages that later runs must leave out: those that the preview held, and those that
/// a broker rejected.
///
/// A preview cannot foresee every rejection. Each one aborts a batch, so repeating it would leave
/// other messages unconfirmed.
fn holds(status: &DLQReplayStatus) -> Vec<Hold> {
    let mut holds = status
        .preview
        .as_ref()
        .map(|preview| preview.holds.clone())
        .unwrap_or_default();
    if !status.rejected.is_empty() {
        holds.push(Hold {
            problem: REJECTED.into(),
            offsets: status.rejected.clone(),
            ..Hold::default()
        });
    }
    holds
}

/// Whether the hold stays when the queue's spec changes. Any other may have followed from the old
/// spec, and the next run finds it again if it did not.
pub fn outlasts_spec(hold: &Hold) -> bool {
    hold.problem == REJECTED
}

pub fn unfinished(status: &AutoReplayStatus) -> Option<&AutoReplayRun> {
    status
        .last_run
        .as_ref()
        .filter(|run| run.end_time.is_none())
}

/// Brings `lastRun`, `stoppedRuns`, `holds` and `blockedBy` up to date. `replays` must be sorted by
/// run.
pub fn record(
    status: &mut AutoReplayStatus,
    replays: &[ReplaySummary],
    now: &Time,
    generation: Option<i64>,
) {
    record_last_run(status, replays, now, generation);

    // A run is missing from the status if the status write after its creation failed.
    for replay in replays {
        if let Some(number) = replay.run
            && status
                .last_run
                .as_ref()
                .is_none_or(|last| last.number < number)
        {
            status.last_run = Some(AutoReplayRun {
                name: replay.name.clone(),
                number,
                start_time: Some(now.clone()),
                end_time: None,
            });
            record_last_run(status, replays, now, generation);
        }
    }

    let Some(run) = &mut status.last_run else {
        return;
    };
    // A time that a leader with a fast clock has recorded must not postpone the next run.
    for time in run.start_time.iter_mut().chain(&mut run.end_time) {
        time.0 = time.0.min(now.0);
    }
    let end = replays
        .iter()
        .find(|replay| replay.name == run.name)
        .and_then(|replay| replay.end.as_ref());
    if end.is_some_and(|end| end.reason == Reason::SettledLate) {
        status.stopped_runs = 0;
    }
}

/// Records the end of the status's last run, once it has ended. A deleted run counts as canceled.
fn record_last_run(
    status: &mut AutoReplayStatus,
    replays: &[ReplaySummary],
    now: &Time,
    generation: Option<i64>,
) {
    let Some(run) = status
        .last_run
        .as_mut()
        .filter(|run| run.end_time.is_none())
    else {
        return;
    };
    let deleted = End {
        at: now.clone(),
        reason: Reason::Cancelled,
        settled: 0,
        returned: 0,
        has_timed_out: false,
        problem: None,
        holds: Vec::new(),
    };
    let end = match replays
        .iter()
        .find(|replay| replay.name == run.name && replay.run.is_some())
    {
        None => &deleted,
        Some(ReplaySummary { end: Some(end), .. }) => end,
        Some(running) => {
            if running.has_started {
                status.blocked_by = None;
            }
            return;
        }
    };

    run.end_time = Some(end.at.clone());
    let has_old_spec = replays.iter().any(|replay| {
        replay.name == run.name
            && replay
                .queue_generation
                .is_some_and(|old| Some(old) != generation)
    });
    let holds = end
        .holds
        .iter()
        .filter(|hold| !has_old_spec || outlasts_spec(hold));
    status.holds.extend(holds.cloned());

    // A run that only parked messages has done its work, unless the status has no room to remember
    // them.
    if end.reason == Reason::NothingSelected
        && !end.holds.is_empty()
        && Holds::have_room(&status.holds)
    {
        status.blocked_by = None;
        return;
    }

    if end.reason.stage() != Stage::Succeeded || end.reason == Reason::NothingSelected {
        status.stopped_runs += 1;
    } else if end.settled > 0 {
        // A run of under five messages succeeds even if all of them return, which says nothing good
        // about the consumer.
        status.stopped_runs = 0;
    }
    status.blocked_by = match end.reason {
        Reason::Blocked if end.problem.is_some() => end.problem.clone(),
        Reason::Blocked | Reason::LedgerLost | Reason::Failed => Some(end.reason.to_string()),
        Reason::NothingSelected if status.stopped_runs >= MAX_EMPTY_RUNS => {
            Some(end.reason.to_string())
        }
        _ => None,
    };
}

/// Returns the names of the automatic replays to delete. `replays` must be sorted by run.
pub fn outdated(replays: &[ReplaySummary]) -> Vec<String> {
    let finished = replays
        .iter()
        .rev()
        .filter(|replay| replay.run.is_some() && replay.end.is_some());
    finished
        .skip(KEPT_RUNS)
        .filter(|replay| !replay.is_watched)
        .map(|replay| replay.name.clone())
        .collect()
}
