//! Classifies whether a queue needs attention, and why. No I/O.

use super::view::{self, Tone};
use crate::api::{AutoReplayView, QueueView, status};
use crate::views::{auto_replay, open, summary};
use jiff::{SignedDuration, Timestamp};
use redrive_api::DLQReplay;

const RECENT: SignedDuration = SignedDuration::from_hours(1);
pub const FAILING_NOW: SignedDuration = SignedDuration::from_secs(60);
pub const EXPIRY_WARNING: SignedDuration = SignedDuration::from_hours(24);

/// Ordered from most to least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Unhealthy,
    ReplayStalled,
    Expiring,
    AutoReplayBlocked,
    ReplayFailed,
    Unconfirmed,
    Lost,
    Parked,
    FailingNow,
    Failing,
    Replaying,
    Recovering,
    /// The dead letters do not say when their messages failed, so it may be right now.
    Undated,
    Open,
    Empty,
}

impl Health {
    /// `replay` is the queue's running replay, or else its latest one.
    pub fn assess(queue: &QueueView, replay: Option<&DLQReplay>, now: Timestamp) -> Self {
        let is_running = replay.is_some_and(status::is_running);
        let is_stuck = replay.is_some_and(|replay| Tone::for_reason(status::reason(replay)) == Tone::Attention);
        let is_open = queue.open_count() != Some(0);
        let open = queue.open(None, false);
        let has_failed_within = |period| queue.newest_time().is_some_and(|time| now.duration_since(time) < period);
        let is_automatic = replay.is_some_and(|replay| replay.auto_replay_run().is_some());
        let auto_replay = queue.auto_replay();
        let is_recovering = auto_replay.zip(queue.open_count()).is_some_and(|(view, open)| view.is_recovering(open));
        let rules = [
            (queue.problem().is_some(), Self::Unhealthy),
            (is_running && is_stuck, Self::ReplayStalled),
            (is_running && !is_automatic, Self::Replaying),
            (time_left(queue, now).is_some_and(|left| left < EXPIRY_WARNING), Self::Expiring),
            (auto_replay.is_some_and(AutoReplayView::is_blocked), Self::AutoReplayBlocked),
            (is_recovering, Self::Recovering),
            (is_open && is_stuck && !is_automatic, Self::ReplayFailed),
            (open.as_ref().is_some_and(|open| open.unconfirmed > 0), Self::Unconfirmed),
            (open.as_ref().is_some_and(|open| open.lost > 0), Self::Lost),
            (queue.parked_count() > 0, Self::Parked),
            (is_open && has_failed_within(FAILING_NOW), Self::FailingNow),
            (is_open && has_failed_within(RECENT), Self::Failing),
            (is_open && queue.has_original_timestamps(), Self::Undated),
            (is_open, Self::Open),
        ];
        rules.into_iter().find(|(applies, _)| *applies).map_or(Self::Empty, |(_, health)| health)
    }

    /// Returns the section of the queue list that the queue belongs in.
    pub fn heading(self) -> (Tone, &'static str) {
        match self {
            Self::FailingNow => (Tone::Attention, "Failing now"),
            Self::Failing => (Tone::Attention, "Failed in the last hour"),
            Self::Replaying => (Tone::Running, "Being replayed"),
            Self::Recovering => (Tone::Running, "Recovering automatically"),
            Self::Undated => (Tone::Attention, "Failed at an unknown time"),
            Self::Open => (Tone::Plain, "Failed earlier"),
            Self::Empty => (Tone::Plain, "Quiet"),
            _ => (Tone::Attention, "Needs attention"),
        }
    }

    /// Returns a headline and its explanation.
    pub fn describe(self, queue: &QueueView, replay: Option<&DLQReplay>) -> (String, String) {
        let brief = replay.map(|replay| format!("{}.", view::capitalize(&summary::brief(replay)))).unwrap_or_default();
        let sentence = |message: Option<&str>| view::sentence(message.unwrap_or_default());
        let open = queue.open(None, false);
        let (unconfirmed, lost) = open.map_or((0, 0), |open| (open.unconfirmed, open.lost));
        match self {
            Self::Unhealthy => (format!("{}.", problem_title(queue)), sentence(queue.problem())),
            Self::ReplayStalled => ("A replay is paused or waiting.".into(), brief),
            Self::Expiring => {
                ("Kafka may soon delete open messages.".into(), "Replay or dismiss them before the deadline.".into())
            }
            Self::Unconfirmed => (
                format!("{} may never have been processed.", view::messages(unconfirmed)),
                "Send or dismiss the unconfirmed messages.".into(),
            ),
            Self::Lost => ("Retention has deleted originals.".into(), open::lost(lost)),
            Self::AutoReplayBlocked => (
                "Automatic replay is blocked.".into(),
                queue.auto_replay().and_then(auto_replay::blocked).unwrap_or_default(),
            ),
            Self::ReplayFailed => ("The last replay failed.".into(), brief),
            Self::Replaying => (String::new(), brief),
            Self::Parked
            | Self::FailingNow
            | Self::Failing
            | Self::Recovering
            | Self::Undated
            | Self::Open
            | Self::Empty => (String::new(), sentence(queue.warning())),
        }
    }
}

fn time_left(queue: &QueueView, now: Timestamp) -> Option<SignedDuration> {
    Some(queue.expiry_time()?.duration_since(now))
}

pub fn problem_title(queue: &QueueView) -> &'static str {
    if queue.not_ready_message().is_some() { "Not ready" } else { "Ready, with a warning" }
}
