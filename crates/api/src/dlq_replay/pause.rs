//! A DLQReplay with `action: Pause` stops the replays of its queue until it is canceled or deleted.
//!
//! The pause is not a field of the queue, because the person on call may not change queues, and a
//! sync from Git would undo it.

use super::{Action, DLQReplay, DLQReplaySpec, ProblemKind};
use crate::{REPLAY_REQUESTED_BY, Time, clip, schema};
use kube::ResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Annotation on a DLQReplay: the user who set `spec.cancel`, which for a pause means resuming.
pub const CANCELED_BY: &str = "redrive.dev/canceled-by";

/// Annotation on a DLQReplay: the user who set `spec.suspend`.
pub const SUSPENDED_BY: &str = "redrive.dev/suspended-by";

const MAX_USER_CHARS: usize = 256;

/// A DLQReplay with action Pause that is in effect.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Pause {
    /// Name of that DLQReplay.
    #[schemars(length(max = 253))]
    pub name: String,

    /// The user who created it, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub by: Option<String>,

    /// Its spec.reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub reason: Option<String>,

    /// When it was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub since: Option<Time>,
}

/// As in `paused by alice ("INC-42")`.
impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "paused")?;
        if let Some(user) = &self.by {
            write!(f, " by {user}")?;
        }
        if let Some(reason) = &self.reason {
            write!(f, " (\"{reason}\")")?;
        }
        Ok(())
    }
}

impl DLQReplaySpec {
    /// Returns the entries of `allow` that a follow-up replay may inherit. Overriding one pause is no
    /// consent to override the next.
    pub fn lasting_allow(&self) -> Vec<String> {
        let mut allow = self.allow.clone();
        allow.retain(|name| name != ProblemKind::Paused.name());
        allow
    }
}

impl DLQReplay {
    /// Returns the pause that this object is, unless it has ended. Its status plays no part, so it
    /// holds from the moment that it is stored.
    pub fn as_pause(&self) -> Option<Pause> {
        let has_ended = self.spec.cancel || self.metadata.deletion_timestamp.is_some();
        (self.spec.action == Action::Pause && !has_ended).then(|| Pause {
            name: self.name_any(),
            by: (self.user(REPLAY_REQUESTED_BY)).map(|user| clip(user, MAX_USER_CHARS)),
            reason: self.spec.reason.clone(),
            since: self.creation_timestamp(),
        })
    }

    /// Whether `pause` keeps this replay from sending. `allow: [Paused]` covers only the pauses at
    /// the replay's start, so a later one still stops it.
    pub fn is_held_by(&self, pause: &Self) -> bool {
        let mut allowed = self.status.iter().flat_map(|status| &status.allowed_pauses);
        self.spec.action == Action::Replay
            && pause.as_pause().is_some()
            && !allowed.any(|uid| pause.metadata.uid.as_ref() == Some(uid))
    }

    /// Returns the pause that the status reports as holding this replay.
    pub fn holding_pause(&self) -> Option<&Pause> {
        self.status.as_ref()?.pause.as_deref()
    }

    /// Whether the replay sends nothing until it or its queue is resumed.
    pub fn is_paused(&self) -> bool {
        self.spec.suspend || self.holding_pause().is_some()
    }

    /// Whether `spec.suspend` stops this for good. An automatic run gives way to any user, and the
    /// next one is not suspended, so only a pause of the queue stops those.
    pub fn can_pause_alone(&self) -> bool {
        self.spec.action != Action::Pause && self.auto_replay_run().is_none()
    }

    /// Returns the person who canceled the replay, or resumed the pause. The operator also cancels
    /// its own runs, to let a person go first.
    pub fn canceled_by(&self) -> Option<&str> {
        let user = self.user(CANCELED_BY)?;
        let is_operator =
            self.auto_replay_run().is_some() && self.user(REPLAY_REQUESTED_BY) == Some(user);
        (self.spec.cancel && !is_operator).then_some(user)
    }

    pub fn suspended_by(&self) -> Option<&str> {
        let user = self.user(SUSPENDED_BY)?;
        self.spec.suspend.then_some(user)
    }

    fn user(&self, annotation: &str) -> Option<&str> {
        let user = self.annotations().get(annotation)?;
        (!user.is_empty()).then_some(user)
    }
}
