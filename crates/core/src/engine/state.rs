//! The phases of a run.
//!
//! ```text
//! Starting ─┬─> Sending ────┬─> Ending
//!           ├─> Dismissing ─┤
//!           └───────────────┘
//! ```
//!
//! Ownership of the dead-letter topic is independent of the phase: a run can lose and regain its
//! producer in any of them.

use super::dismiss::ActiveDismissal;
use super::steps::ActiveSteps;
use crate::api::outcome::Reason;

#[derive(Default)]
pub(super) enum Phase {
    /// The run has not yet frozen its selection in the ledger, or restored it from there.
    #[default]
    Starting,
    Sending(Box<ActiveSteps>),
    Dismissing(Box<ActiveDismissal>),
    /// The outcome is decided and nothing more is sent. `previous` supplies the counts for the
    /// final status.
    Ending {
        ending: Ending,
        previous: Box<Phase>,
    },
}

/// The outcome of a replay.
pub(super) struct Ending {
    pub reason: Reason,
    pub message: String,
    /// False if the ledger already has the end, never had the start, or no longer exists.
    pub needs_ledger_entry: bool,
}

impl Phase {
    /// The canary steps, which remain available while the run is ending.
    pub fn steps(&self) -> Option<&ActiveSteps> {
        match self {
            Self::Sending(steps) => Some(steps),
            Self::Ending { previous, .. } => previous.steps(),
            Self::Starting | Self::Dismissing(_) => None,
        }
    }

    pub fn steps_mut(&mut self) -> Option<&mut ActiveSteps> {
        match self {
            Self::Sending(steps) => Some(steps),
            Self::Ending { previous, .. } => previous.steps_mut(),
            Self::Starting | Self::Dismissing(_) => None,
        }
    }

    pub fn dismissal_mut(&mut self) -> Option<&mut ActiveDismissal> {
        match self {
            Self::Dismissing(dismissal) => Some(dismissal),
            _ => None,
        }
    }

    pub fn ending(&self) -> Option<&Ending> {
        match self {
            Self::Ending { ending, .. } => Some(ending),
            _ => None,
        }
    }

    pub fn ending_mut(&mut self) -> Option<&mut Ending> {
        match self {
            Self::Ending { ending, .. } => Some(ending),
            _ => None,
        }
    }

    /// Whether this run ever got as far as sending or dismissing.
    pub fn has_started(&self) -> bool {
        match self {
            Self::Starting => false,
            Self::Sending(_) | Self::Dismissing(_) => true,
            Self::Ending { previous, .. } => previous.has_started(),
        }
    }

    /// Replaces the steps. A run that is ending keeps ending, and only reports the new steps.
    pub fn set_steps(&mut self, steps: ActiveSteps) {
        match self {
            Self::Ending { previous, .. } => previous.set_steps(steps),
            _ => *self = Self::Sending(Box::new(steps)),
        }
    }

    /// Enters `Ending`. The first outcome wins, so this does nothing if the run is already ending.
    pub fn end(&mut self, ending: Ending) {
        if self.ending().is_none() {
            let previous = Box::new(std::mem::take(self));
            *self = Self::Ending { ending, previous };
        }
    }

    /// Like `end`, for a replay whose end cannot or need not be written to the ledger, whichever
    /// outcome wins.
    pub fn end_without_ledger_entry(&mut self, reason: Reason, message: String) {
        match self.ending_mut() {
            Some(ending) => ending.needs_ledger_entry = false,
            None => self.end(Ending {
                reason,
                message,
                needs_ledger_entry: false,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_outcome_wins() {
        let ending = |reason| Ending {
            reason,
            message: String::new(),
            needs_ledger_entry: true,
        };
        let outcome = |phase: &Phase| {
            phase
                .ending()
                .map(|ending| (ending.reason, ending.needs_ledger_entry))
        };
        let mut phase = Phase::Starting;
        phase.end(ending(Reason::Cancelled));
        phase.end(ending(Reason::Failed));
        assert_eq!(outcome(&phase), Some((Reason::Cancelled, true)));
        phase.end_without_ledger_entry(Reason::LedgerLost, String::new());
        assert_eq!(outcome(&phase), Some((Reason::Cancelled, false)));
        assert!(!phase.has_started());
    }
}
