//! What a DLQReplay does with its messages.

use super::{Action, ClosedState, DLQReplaySpec, Selection};

/// `spec.action` and `spec.reopen` together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Preview,
    Replay,
    Dismiss,
    Reopen,
}

impl Operation {
    pub fn new(action: Action, reopens: bool) -> Self {
        match action {
            // Neither does anything with a message.
            Action::Preview | Action::Pause => Self::Preview,
            Action::Replay => Self::Replay,
            Action::Dismiss if reopens => Self::Reopen,
            Action::Dismiss => Self::Dismiss,
        }
    }

    pub fn action(self) -> Action {
        match self {
            Self::Preview => Action::Preview,
            Self::Replay => Action::Replay,
            Self::Dismiss | Self::Reopen => Action::Dismiss,
        }
    }
}

impl DLQReplaySpec {
    pub fn operation(&self) -> Operation {
        Operation::new(self.action, self.reopen)
    }

    /// Whether the selection takes only dismissed messages, as a reopening requires.
    pub fn selects_dismissed(&self) -> bool {
        self.selection.as_ref().and_then(Selection::closed_state) == Some(ClosedState::Dismissed)
    }
}
