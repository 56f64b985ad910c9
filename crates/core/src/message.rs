//! The message that a dead letter stands for, and its state. Previews, queries, the open count and replays all decide with
//! [`classify`]. Pure.

pub mod identity;
pub mod original;
pub mod redeliveries;
pub mod resolve;
pub mod selected;
pub mod timeline;

use crate::api::dlq_query::UnconfirmedCause;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::{DeadLetter, Source};
use crate::ledger::{Action, ActionKind, Origin, Position, ReplayRef};
use crate::message::redeliveries::Redelivery;
use crate::message::resolve::{Fingerprint, PayloadSource, Resolution};
use crate::time::Millis;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It failed and was not handled since, or it returned from a replay.
    Pending,
    /// Like `Pending`, but the original is gone and the dead letter has no payload.
    Lost,
    /// A replay has begun to send it, and the outcome is not known yet.
    InDoubt,
    Unconfirmed(UnconfirmedCause),
    Sent,
    Dismissed,
    /// Another dead letter stands for the same message. That one has been handled, is in another queue of the group, or is a
    /// resent copy of this one.
    Duplicate,
    /// The offset holds no record. A lock that times out on a transaction marker produces such a dead letter.
    NotAMessage,
}

impl State {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Pending | Self::Lost | Self::InDoubt | Self::Unconfirmed(_))
    }

    pub fn is_selected_by_default(self) -> bool {
        matches!(self, Self::Pending | Self::Lost)
    }
}

/// Everything that the state of a dead letter depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Facts {
    pub is_in_doubt: bool,
    /// The latest action on the message, through this dead letter or another.
    pub last_action: Option<ActionKind>,
    /// The record that failed was written by that action or a later replay.
    pub has_returned_since: bool,
    /// Another queue of the group replayed the record that failed, and has taken the message back.
    pub is_open_elsewhere: bool,
    /// The source offset is within the log and was never a record.
    pub is_marker: bool,
    /// It would look like this if it were a marker that retention has deleted.
    pub may_be_marker: bool,
    /// An earlier scan found it to be a duplicate or a marker.
    pub was_redundant: bool,
    /// The source topic is unknown, and a message at the same coordinates was handled.
    pub has_collision: bool,
    /// The record that failed may be a replayed one of an unknown message, which can have other dead letters.
    pub is_untraceable: bool,
    pub is_payload_gone: bool,
}

pub fn classify(facts: Facts) -> State {
    if facts.is_in_doubt {
        return State::InDoubt;
    }
    if let Some(action) = facts.last_action
        && action != ActionKind::TakenBack
        && !facts.has_returned_since
    {
        return state_after(action);
    }
    if facts.is_open_elsewhere {
        return State::Duplicate;
    }
    if facts.is_marker || (facts.may_be_marker && facts.was_redundant) {
        return State::NotAMessage;
    }
    if facts.has_collision {
        // Sending it could duplicate a message and closing it could lose one, so without evidence the user decides.
        return if facts.was_redundant { State::Duplicate } else { State::Unconfirmed(UnconfirmedCause::Ambiguous) };
    }
    if facts.is_payload_gone {
        return State::Lost;
    }
    if facts.is_untraceable { State::Unconfirmed(UnconfirmedCause::Ambiguous) } else { State::Pending }
}

pub fn state_after(action: ActionKind) -> State {
    match action {
        ActionKind::Sent => State::Sent,
        ActionKind::Dismissed => State::Dismissed,
        ActionKind::Interrupted => State::Unconfirmed(UnconfirmedCause::Interrupted),
        ActionKind::Expired => State::Unconfirmed(UnconfirmedCause::Expired),
        ActionKind::Skipped => State::Unconfirmed(UnconfirmedCause::Skipped),
        ActionKind::Ambiguous => State::Unconfirmed(UnconfirmedCause::Ambiguous),
        ActionKind::TakenBack | ActionKind::Reopened => State::Pending,
    }
}

/// A dead letter, and what is known about its message.
#[derive(Clone, Debug)]
pub struct Message {
    pub dead_letter: DeadLetter,
    pub state: State,
    /// The ID of the topic that held the record that failed, or nil if that is unknown.
    pub source_id: TopicId,
    /// Whether that topic is the one that has the name today.
    pub is_source_current: bool,
    pub resolution: Resolution,
    /// Whether neither the original record nor an embedded payload is left, whatever the state.
    pub is_payload_gone: bool,
    /// The fingerprint of the embedded payload. It is computed only if it is needed to identify the message.
    pub embedded: Option<Fingerprint>,
    /// Set if the record that failed is a replayed one.
    pub replayed: Option<Box<Replayed>>,
    /// The action that the state comes from.
    pub action: Option<Action>,
    /// Whether the last thing that a user did with the message was to undo its dismissal.
    pub is_reopened: bool,
    /// Set if the message is unconfirmed because the group may have received it again.
    pub redelivery: Option<Box<Redelivery>>,
}

/// How a record that failed came to be written by a replay.
#[derive(Clone, Debug)]
pub struct Replayed {
    pub origin: Origin,
    /// If false, `origin` is only the earliest record that the message can be traced to.
    pub is_origin_known: bool,
    pub replay: Arc<ReplayRef>,
    /// How often this group has replayed the message and seen it return. It is 0 if another group's replay wrote the record.
    pub returns: u32,
    /// When the message first failed in this group, if that was looked up.
    pub first_failed_at: Option<Millis>,
}

impl Message {
    /// The position of the record that failed.
    pub fn source(&self) -> Position<'_> {
        Position::new(self.dead_letter.source.record(), self.source_id)
    }

    /// The position of the record that a producer first wrote.
    pub fn origin(&self) -> Position<'_> {
        self.replayed.as_ref().map_or(self.source(), |replayed| replayed.origin.position())
    }

    /// The origin if the record that failed is in a replay topic, and otherwise that record. See [`crate::queue::routing`].
    pub fn main_source(&self) -> &Coordinates {
        match &self.replayed {
            Some(replayed) if self.is_from_replay_topic() => &replayed.origin.at,
            _ => self.dead_letter.source.record(),
        }
    }

    /// The topic of the main source. It is the dead-letter topic only if the dead letter names no other.
    pub fn main_topic(&self) -> &str {
        match &self.dead_letter.source {
            Source::Unknown { topic: Some(topic), .. } => topic,
            _ => &self.main_source().topic,
        }
    }

    /// A replay knows only the current topics, so it cannot trace a record of an earlier one.
    pub fn is_from_replay_topic(&self) -> bool {
        self.is_source_current
            && self.dead_letter.source.is_known()
            && self.replayed.as_ref().is_some_and(|replayed| replayed.replay.uses_replay_topic)
    }

    /// The position that all dead letters of the message share. An origin without a topic ID may be shared by several messages,
    /// so the record that failed takes its place.
    pub fn identity(&self) -> Position<'_> {
        let origin = self.origin();
        if origin.id.is_nil() { self.source() } else { origin }
    }

    /// The origin that a replay records and sorts by. A replay knows only the current topics.
    pub fn origin_to_send(&self) -> Position<'_> {
        if self.is_source_current { self.origin() } else { Position { id: TopicId::nil(), ..self.source() } }
    }

    /// Whether all that is left of the message is a copy that may differ from the original.
    pub fn has_only_inexact_copy(&self) -> bool {
        self.resolution.payload == PayloadSource::Embedded && !self.dead_letter.is_exact
    }

    pub fn returns(&self) -> u32 {
        let returns = self.replayed.as_ref().map_or(0, |replayed| replayed.returns);
        self.taken_back_by().map_or(returns, |action| action.returns.max(returns))
    }

    /// Set if the message last failed where no queue shows it, so that this dead letter stands for it again.
    pub fn taken_back_by(&self) -> Option<&Action> {
        self.action.as_ref().filter(|action| action.kind == ActionKind::TakenBack)
    }

    /// The time of the dead letter or, if it was taken back, that of its replay.
    pub fn last_failed_at(&self) -> Millis {
        self.taken_back_by().map_or(self.dead_letter.timestamp, |action| action.at)
    }

    /// The replay of this group that the message returned from.
    pub fn returned_from(&self) -> Option<&Arc<ReplayRef>> {
        self.replayed.as_ref().filter(|replayed| replayed.returns > 0).map(|replayed| &replayed.replay)
    }

    pub fn first_failed_at(&self) -> Millis {
        self.replayed.as_ref().and_then(|replayed| replayed.first_failed_at).unwrap_or(self.dead_letter.timestamp)
    }
}

/// The answer to a question about safety. An unknown one is never reported as a good one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Yes,
    No,
    Unknown,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn facts_determine_the_state() {
        let none = Facts::default();
        let after = |action| Facts { last_action: Some(action), ..none };
        let rows = [
            (none, State::Pending),
            (Facts { is_payload_gone: true, ..none }, State::Lost),
            (Facts { is_payload_gone: true, ..after(ActionKind::Sent) }, State::Sent),
            (Facts { has_returned_since: true, ..after(ActionKind::Sent) }, State::Pending),
            (Facts { has_returned_since: true, ..after(ActionKind::Interrupted) }, State::Pending),
            (after(ActionKind::Dismissed), State::Dismissed),
            (
                Facts { was_redundant: true, ..after(ActionKind::Skipped) },
                State::Unconfirmed(UnconfirmedCause::Skipped),
            ),
            (Facts { is_in_doubt: true, ..after(ActionKind::Sent) }, State::InDoubt),
            (Facts { is_marker: true, is_payload_gone: true, ..none }, State::NotAMessage),
            (Facts { may_be_marker: true, is_payload_gone: true, ..none }, State::Lost),
            (Facts { may_be_marker: true, was_redundant: true, ..none }, State::NotAMessage),
            (Facts { was_redundant: true, ..none }, State::Pending),
            (Facts { has_collision: true, ..none }, State::Unconfirmed(UnconfirmedCause::Ambiguous)),
            (Facts { is_untraceable: true, ..none }, State::Unconfirmed(UnconfirmedCause::Ambiguous)),
            (Facts { is_untraceable: true, is_payload_gone: true, ..none }, State::Lost),
            (Facts { is_untraceable: true, ..after(ActionKind::Sent) }, State::Sent),
            (Facts { has_collision: true, was_redundant: true, ..none }, State::Duplicate),
        ];
        for (facts, state) in rows {
            assert_eq!(classify(facts), state, "{facts:?}");
        }
    }
}
