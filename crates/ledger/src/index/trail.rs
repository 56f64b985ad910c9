//! Works out which of the actions on a message is in effect, given that a reopening undoes a
//! dismissal.

use super::{Action, ActionKind};

/// What is in effect for a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageStatus {
    /// The latest action that was not undone. It is never a reopening.
    pub action: Option<Action>,
    /// Whether the last thing that happened to the message is a reopening.
    pub is_reopened: bool,
}

/// The actions that are in effect, oldest first.
pub(super) struct Trail(Vec<Action>);

impl Trail {
    /// `actions` may be in any order, and may repeat.
    pub fn new(mut actions: Vec<Action>) -> Self {
        actions.sort_by_key(|action| action.order);
        actions.dedup_by_key(|action| action.order);
        let mut trail = Self(Vec::new());
        for action in actions {
            if action.kind == ActionKind::Reopened {
                trail.reopen();
            } else {
                trail.0.push(action);
            }
        }
        trail
    }

    /// Undoes the latest action only if that is a dismissal, so that a reopening never affects a
    /// message that was sent since.
    pub fn reopen(&mut self) {
        self.0.pop_if(|action| action.kind == ActionKind::Dismissed);
    }

    pub fn into_latest(mut self) -> Option<Action> {
        self.0.pop()
    }

    pub fn into_actions(self) -> Vec<Action> {
        self.0
    }
}
