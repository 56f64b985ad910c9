//! Decides the state of a dead letter, and converts it to its public names. See
//! docs/design/messages.md.

use super::redeliveries::{CopyId, Need, Redelivery};
use crate::api::ClosedState;
use crate::api::dlq_query::{MessageState, RedeliveryCause, UnconfirmedCause};
use crate::ledger::ActionKind;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The message failed and was not handled since, or it returned from a replay.
    Pending,
    /// A replay has begun to send the message, and the outcome is not known yet.
    InDoubt,
    /// The group may or may not have processed the message.
    Unconfirmed(Doubt),
    Sent,
    Dismissed,
    /// Another dead letter stands for the same message.
    Duplicate(DuplicateOf),
    /// The offset holds no record. A lock that times out on a transaction marker produces such a
    /// dead letter.
    NotAMessage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The transaction that was sending the message was aborted.
    Interrupted,
    /// The replayed record was deleted before the group processed it.
    Expired,
    /// The group's offsets passed the replayed record without showing that a consumer received it.
    Skipped,
    /// Another dead letter may or may not be about the same message.
    Ambiguous,
    /// A wrong mapping made a replay send another record in its place.
    WrongRecord,
    Redelivered(Box<Redelivery>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DuplicateOf {
    /// A dead letter that was sent or dismissed.
    Closed,
    /// A dead letter that is open in another queue of the group.
    OtherQueue,
    /// The dead letter of a copy that a script has resent.
    Copy(CopyId),
}

/// Everything that the state of a dead letter depends on.
#[derive(Clone, Debug, Default)]
pub struct MessageEvidence {
    pub is_in_doubt: bool,
    /// The latest action on the message, through this dead letter or another, unless the message
    /// has returned since.
    pub action: Option<ActionKind>,
    /// Another queue of the group replayed the record that failed, and has taken the message back.
    pub is_open_elsewhere: bool,
    /// The source offset is within the log and was never a record.
    pub is_marker: bool,
    /// The source offset looks as it would if it held a marker that retention has deleted.
    pub may_be_marker: bool,
    /// An earlier scan found the dead letter to be a duplicate or a marker.
    pub was_redundant: bool,
    /// If the source topic is unknown, the latest action on a message at the same coordinates.
    pub collision: Option<ActionKind>,
    /// The record that failed may be a replayed one of an unknown message, which can have other
    /// dead letters.
    pub is_untraceable: bool,
    /// The message is below a floor, so the ledger may have forgotten that it was sent.
    pub may_be_forgotten: bool,
    /// The dead letter has no position, and a replay has sent its original for another one.
    pub is_original_sent: bool,
    pub is_lost: bool,
    pub need: Need,
}

/// Counts, lists, previews, automatic replay and the check before each batch all decide with this
/// function. What the ledger has recorded comes first, so that nothing that retention deletes can
/// open a closed message.
pub fn decide(evidence: MessageEvidence) -> State {
    if evidence.is_in_doubt {
        return State::InDoubt;
    }
    if let Some(state) = evidence
        .action
        .map(State::after)
        .filter(|state| *state != State::Pending)
    {
        return state;
    }
    if evidence.need == Need::No(DuplicateOf::Closed) {
        return State::Duplicate(DuplicateOf::Closed);
    }
    if evidence.is_open_elsewhere {
        return State::Duplicate(DuplicateOf::OtherQueue);
    }

    // A duplicate of an unconfirmed message must stay open, because it may outlive the message's
    // other dead letter.
    let is_redundant = evidence.was_redundant
        && evidence
            .collision
            .is_none_or(|action| !State::after(action).is_open());
    if evidence.is_marker || (evidence.may_be_marker && is_redundant) {
        return State::NotAMessage;
    }
    if evidence.collision.is_some() {
        // Sending it could duplicate a message and closing it could lose one, so without evidence
        // the user decides.
        return if is_redundant {
            State::Duplicate(DuplicateOf::Closed)
        } else {
            State::Unconfirmed(Doubt::Ambiguous)
        };
    }

    // The remaining doubts prevent a second send, and a lost message cannot be sent at all.
    if evidence.is_lost {
        return State::Pending;
    }
    if evidence.is_untraceable || evidence.may_be_forgotten || evidence.is_original_sent {
        return State::Unconfirmed(Doubt::Ambiguous);
    }
    match evidence.need {
        Need::Yes => State::Pending,
        Need::No(other) => State::Duplicate(other),
        Need::Unknown(redelivery) => State::Unconfirmed(Doubt::Redelivered(redelivery.into())),
    }
}

impl State {
    /// Converts from the ledger's name.
    pub fn after(action: ActionKind) -> Self {
        match action {
            ActionKind::Sent => Self::Sent,
            ActionKind::Dismissed => Self::Dismissed,
            ActionKind::Interrupted => Self::Unconfirmed(Doubt::Interrupted),
            ActionKind::Expired => Self::Unconfirmed(Doubt::Expired),
            ActionKind::Skipped => Self::Unconfirmed(Doubt::Skipped),
            ActionKind::Ambiguous => Self::Unconfirmed(Doubt::Ambiguous),
            ActionKind::WrongRecord => Self::Unconfirmed(Doubt::WrongRecord),
            ActionKind::TakenBack | ActionKind::Reopened => Self::Pending,
        }
    }

    pub fn is_open(&self) -> bool {
        matches!(self, Self::Pending | Self::InDoubt | Self::Unconfirmed(_))
    }

    pub fn is_selected_by_default(&self) -> bool {
        matches!(self, Self::Pending)
    }

    pub fn redelivery(&self) -> Option<&Redelivery> {
        match self {
            Self::Unconfirmed(Doubt::Redelivered(redelivery)) => Some(redelivery),
            _ => None,
        }
    }

    /// Whether it is unconfirmed because of a copy that may differ.
    pub fn may_be_corrected(&self) -> bool {
        self.redelivery()
            .is_some_and(|redelivery| redelivery.cause == RedeliveryCause::Resent)
    }

    /// Converts to the names in a query's answer.
    pub fn to_answer(&self) -> (MessageState, Option<UnconfirmedCause>) {
        match self {
            Self::Pending => (MessageState::Open, None),
            Self::InDoubt => (MessageState::Uncertain, None),
            Self::Unconfirmed(doubt) => (MessageState::Uncertain, Some(doubt.to_answer())),
            Self::Sent | Self::Duplicate(_) => (MessageState::Replayed, None),
            // The API has no state for an offset without a record, which needs no more attention
            // than a dismissed message.
            Self::Dismissed | Self::NotAMessage => (MessageState::Dismissed, None),
        }
    }

    /// Converts to the name in `selection.state`.
    pub fn to_selection(&self) -> Option<ClosedState> {
        match self {
            Self::Sent => Some(ClosedState::Replayed),
            Self::Dismissed => Some(ClosedState::Dismissed),
            _ => None,
        }
    }
}

impl Doubt {
    /// The answer tells the kinds of ambiguity apart by `redelivery` and `wrongRecordSent`.
    fn to_answer(&self) -> UnconfirmedCause {
        match self {
            Self::Interrupted => UnconfirmedCause::Interrupted,
            Self::Expired => UnconfirmedCause::Expired,
            Self::Skipped => UnconfirmedCause::Skipped,
            Self::Ambiguous | Self::WrongRecord | Self::Redelivered(_) => {
                UnconfirmedCause::Ambiguous
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ActionKind::{Dismissed, Sent, Skipped, TakenBack};

    #[test]
    fn evidence_determines_the_state() {
        const AMBIGUOUS: State = State::Unconfirmed(Doubt::Ambiguous);
        const DUPLICATE: State = State::Duplicate(DuplicateOf::Closed);
        let none = MessageEvidence::default;
        let after = |action| MessageEvidence {
            action: Some(action),
            ..none()
        };
        let rows = [
            (none(), State::Pending),
            (
                MessageEvidence {
                    is_lost: true,
                    ..none()
                },
                State::Pending,
            ),
            (
                MessageEvidence {
                    is_lost: true,
                    ..after(Sent)
                },
                State::Sent,
            ),
            (after(TakenBack), State::Pending),
            (after(Dismissed), State::Dismissed),
            (
                MessageEvidence {
                    was_redundant: true,
                    ..after(Skipped)
                },
                State::Unconfirmed(Doubt::Skipped),
            ),
            (
                MessageEvidence {
                    is_in_doubt: true,
                    ..after(Sent)
                },
                State::InDoubt,
            ),
            (
                MessageEvidence {
                    is_marker: true,
                    is_lost: true,
                    ..none()
                },
                State::NotAMessage,
            ),
            (
                MessageEvidence {
                    may_be_marker: true,
                    is_lost: true,
                    ..none()
                },
                State::Pending,
            ),
            (
                MessageEvidence {
                    may_be_marker: true,
                    was_redundant: true,
                    ..none()
                },
                State::NotAMessage,
            ),
            (
                MessageEvidence {
                    was_redundant: true,
                    ..none()
                },
                State::Pending,
            ),
            (
                MessageEvidence {
                    collision: Some(Sent),
                    ..none()
                },
                AMBIGUOUS,
            ),
            (
                MessageEvidence {
                    collision: Some(Sent),
                    was_redundant: true,
                    ..none()
                },
                DUPLICATE,
            ),
            (
                MessageEvidence {
                    collision: Some(Skipped),
                    was_redundant: true,
                    ..none()
                },
                AMBIGUOUS,
            ),
            (
                MessageEvidence {
                    is_untraceable: true,
                    ..none()
                },
                AMBIGUOUS,
            ),
            (
                MessageEvidence {
                    is_untraceable: true,
                    is_lost: true,
                    ..none()
                },
                State::Pending,
            ),
            (
                MessageEvidence {
                    is_untraceable: true,
                    ..after(Sent)
                },
                State::Sent,
            ),
            (
                MessageEvidence {
                    need: Need::No(DuplicateOf::Closed),
                    is_lost: true,
                    collision: Some(Sent),
                    ..none()
                },
                DUPLICATE,
            ),
        ];
        for (evidence, state) in rows {
            assert_eq!(decide(evidence.clone()), state, "{evidence:?}");
        }
    }
}
