//! A queue's automatic replay, on its page and in the list of queues. No I/O.

use super::params::Params;
use super::view::{self, Tone};
use crate::api::{AutoReplayView, QueueView};
use crate::views::auto_replay;
use jiff::Timestamp;
use redrive_api::AutoReplayState as State;

pub struct AutoReplayFact {
    pub value: String,
    pub note: String,
    pub tone: Tone,
    /// The cause and the remedy, if it is blocked.
    pub problem: Option<String>,
    /// The page of the replay that is running, paused or blocked.
    pub link: Option<String>,
}

impl AutoReplayFact {
    pub fn new(queue: &QueueView, now: Timestamp) -> Self {
        let Some(view) = queue.auto_replay() else {
            return Self { value: "Off".into(), note: String::new(), tone: Tone::Plain, problem: None, link: None };
        };
        let (value, note) = auto_replay::brief(view, now);
        let tone = match view.status.map(|status| status.state) {
            _ if view.is_blocked() => Tone::Attention,
            Some(State::Idle) if view.parked() > 0 => Tone::Attention,
            Some(State::Running | State::Scheduled | State::StillFailing | State::BackingOff) => Tone::Running,
            _ => Tone::Plain,
        };
        let replay = view.status.and_then(|status| status.replay.as_ref());
        Self {
            value: view::capitalize(&value),
            note,
            tone,
            problem: auto_replay::blocked(view),
            link: replay.map(|name| view::replay_path_by_name(queue.namespace(), name)),
        }
    }
}

/// Returns the parameters of the view that lists the parked messages.
pub fn parked_params(view: AutoReplayView<'_>) -> Params {
    view.parked_filters().iter().fold(Params::default(), |params, (name, value)| params.and(name, value))
}

/// Explains the parked messages, on the view that lists them.
pub fn parked_note(queue: &QueueView, params: &Params) -> Option<String> {
    let view = queue.auto_replay().filter(|view| view.parked() > 0)?;
    let is_listed = parked_params(view).pairs().iter().all(|pair| params.pairs().contains(pair));
    is_listed.then(|| auto_replay::parked(view.parked(), view))
}
