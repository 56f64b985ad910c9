//! The message that a dead letter stands for, and its state. Pure.
//!
//! Only [`decide`] produces a [`State`]. Other modules gather its [`MessageEvidence`], or act on
//! its result.
//!
//! A *message* is what a producer wrote once, however often it fails. Say that `orders-0@70` fails,
//! is replayed to `orders-0@95`, and fails again. That makes two dead letters and one message,
//! whose *origin* is `orders-0@70`. Only the newer dead letter is open.

pub mod belonging;
pub mod identity;
pub mod lookups;
pub mod original;
pub mod redeliveries;
pub mod resolve;
mod retry;
pub mod selected;
mod state;
pub mod timeline;

pub use self::retry::Retry;
pub use self::state::{Doubt, DuplicateOf, MessageEvidence, State, decide};
use self::timeline::Age;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::{DeadLetter, Source};
use crate::ledger::{Action, ActionKind, Origin, Position, ReplayRef};
use crate::message::resolve::{Fingerprint, PayloadSource, Resolution};
use crate::time::Millis;
use std::sync::Arc;

/// A dead letter, and what is known about its message.
#[derive(Clone, Debug)]
pub struct Message {
    pub dead_letter: DeadLetter,
    pub state: State,
    pub facts: Facts,
    /// What is known about the source topic without reading the record.
    pub age: Age,
    /// The ID of the topic that held the record that failed, or nil if that is unknown.
    pub source_id: TopicId,
    /// Whether that topic is the one that has the name today.
    pub is_source_current: bool,
    pub resolution: Resolution,
    /// The fingerprint of the embedded payload. It is computed only if it is needed to identify the
    /// message.
    pub embedded: Option<Fingerprint>,
    /// Set if the record that failed is a replayed one.
    pub replayed: Option<Box<Replayed>>,
    /// Set instead if the dead letter has no position, and only its value shows that.
    pub returned: Option<Box<Return>>,
    /// The action that the state comes from.
    pub action: Option<Action>,
    /// If the source topic is unknown, the replays that may have written the record that failed.
    pub possible_writers: Vec<Arc<ReplayRef>>,
}

/// What can be true of a message in any state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    /// Neither the original record nor an embedded payload is left.
    pub is_lost: bool,
    /// The last thing that a user did with the message was to undo its dismissal.
    pub is_reopened: bool,
    /// The source position that the dead letter names is certainly wrong although the topic is not
    /// known to have been recreated, as after a migration.
    pub is_misplaced: bool,
}

/// How a record that failed came to be written by a replay.
#[derive(Clone, Debug)]
pub struct Replayed {
    pub origin: Origin,
    /// If false, `origin` is only the earliest record that the message can be traced to.
    pub is_origin_known: bool,
    pub replay: Arc<ReplayRef>,
    /// How often this group has replayed the message and seen it return. It is 0 if another group's
    /// replay wrote the record.
    pub returns: u32,
    /// When the message first failed in this group, if that was looked up.
    pub first_failed_at: Option<Millis>,
    /// Since when it has failed with the error of this dead letter, if the failure before had it too.
    pub has_error_since: Option<Millis>,
}

/// The replay that a dead letter without a position has returned from.
#[derive(Clone, Debug)]
pub struct Return {
    pub replay: Arc<ReplayRef>,
    /// The record that the replay wrote.
    pub record: Coordinates,
    /// How often the message has returned.
    pub count: u32,
}

impl Message {
    /// The position of the record that failed.
    pub fn source(&self) -> Position<'_> {
        Position::new(self.dead_letter.source.record(), self.source_id)
    }

    /// The position of the record that a producer first wrote.
    pub fn origin(&self) -> Position<'_> {
        self.replayed
            .as_ref()
            .map_or(self.source(), |replayed| replayed.origin.position())
    }

    /// The origin if the record that failed is in a replay topic, and otherwise that record.
    pub fn main_source(&self) -> &Coordinates {
        match &self.replayed {
            Some(replayed) if self.is_from_replay_topic() => &replayed.origin.at,
            _ => self.dead_letter.source.stored_at(),
        }
    }

    /// The topic of the main source. It is the dead-letter topic only if the dead letter names no
    /// other.
    pub fn main_topic(&self) -> &str {
        match &self.dead_letter.source {
            Source::Unknown {
                topic: Some(topic), ..
            } => topic,
            _ => &self.main_source().topic,
        }
    }

    /// A replay knows only the current topics, so it cannot trace a record of an earlier one.
    pub fn is_from_replay_topic(&self) -> bool {
        self.is_source_current
            && self.dead_letter.source.is_known()
            && self
                .replayed
                .as_ref()
                .is_some_and(|replayed| replayed.replay.uses_replay_topic)
    }

    /// The position that all dead letters of the message share. An origin without a topic ID may be
    /// shared by several messages. Their embedded payloads tell them apart, and without one, the
    /// record that failed takes the origin's place.
    pub fn identity(&self) -> Position<'_> {
        let origin = self.origin();
        if origin.id.is_nil() && self.embedded.is_none() {
            self.source()
        } else {
            origin
        }
    }

    /// The position by which a replay sorts.
    pub fn sort_position(&self) -> Position<'_> {
        let source = &self.dead_letter.source;
        if source.is_found() {
            Position::new(source.stored_at(), self.source_id)
        } else {
            self.origin_to_send()
        }
    }

    /// The origin that a replay records. A replay knows only the current topics.
    pub fn origin_to_send(&self) -> Position<'_> {
        if self.is_source_current {
            self.origin()
        } else {
            Position {
                id: TopicId::nil(),
                ..self.source()
            }
        }
    }

    /// Whether all that is left of the message is a copy that may differ from the original.
    pub fn has_only_inexact_copy(&self) -> bool {
        self.resolution.payload == PayloadSource::Embedded && !self.dead_letter.is_exact
    }

    pub fn returns(&self) -> u32 {
        let returns = self
            .replayed
            .as_ref()
            .map_or(0, |replayed| replayed.returns);
        let returns = self
            .returned
            .as_ref()
            .map_or(returns, |returned| returned.count);
        self.taken_back_by()
            .map_or(returns, |action| action.attempt.max(returns))
    }

    /// Set if the message last failed where no queue shows it, so that this dead letter stands for
    /// it again.
    pub fn taken_back_by(&self) -> Option<&Action> {
        self.action
            .as_ref()
            .filter(|action| action.kind == ActionKind::TakenBack)
    }

    /// The time of the dead letter or, if it was taken back, that of its replay.
    pub fn last_failed_at(&self) -> Millis {
        self.taken_back_by()
            .map_or(self.dead_letter.timestamp, |action| action.at)
    }

    /// The replay of this group that the message returned from.
    pub fn returned_from(&self) -> Option<&Arc<ReplayRef>> {
        self.replayed
            .as_ref()
            .filter(|replayed| replayed.returns > 0)
            .map(|replayed| &replayed.replay)
    }

    /// Like [`Self::returned_from`], with the record that failed. It includes what only a value
    /// shows, so no state depends on it.
    pub fn last_return(&self) -> Option<(&Arc<ReplayRef>, &Coordinates)> {
        match &self.returned {
            Some(returned) => Some((&returned.replay, &returned.record)),
            None => Some((self.returned_from()?, self.dead_letter.source.record())),
        }
    }

    /// The record that the group failed on. It differs from a found original if the message has
    /// returned.
    pub fn failed_record(&self) -> &Coordinates {
        match &self.returned {
            Some(returned) => &returned.record,
            None => self.dead_letter.source.stored_at(),
        }
    }

    /// Whether the record that failed may have been written by the replay with this UID, even in a
    /// topic that is gone.
    pub fn may_have_returned_from(&self, uid: &str) -> bool {
        if let Some(action) = self.taken_back_by() {
            return action.replay.uid == uid;
        }
        if let Some(returned) = &self.returned {
            return returned.replay.uid == uid;
        }
        if self.source_id.is_nil() {
            return self.possible_writers.iter().any(|replay| replay.uid == uid);
        }
        self.replayed
            .as_ref()
            .is_some_and(|replayed| replayed.replay.uid == uid)
    }

    /// Whether the open count includes the message. A replay to another topic can be sending one
    /// that is closed.
    pub fn is_counted(&self) -> bool {
        match (&self.state, &self.action) {
            (State::InDoubt, Some(action)) => State::after(action.kind).is_open(),
            (state, _) => state.is_open(),
        }
    }

    pub fn first_failed_at(&self) -> Millis {
        self.replayed
            .as_ref()
            .and_then(|replayed| replayed.first_failed_at)
            .unwrap_or(self.dead_letter.timestamp)
    }

    /// A message that timed out at 10:00, and whose retry was refused a connection at 10:03, has
    /// had its error since 10:03.
    pub fn has_error_since(&self) -> Millis {
        self.replayed
            .as_ref()
            .and_then(|replayed| replayed.has_error_since)
            .unwrap_or(self.dead_letter.timestamp)
    }
}

/// The answer to a question about safety. An unknown one is never reported as a good one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Yes,
    No,
    Unknown,
}
