//! What automatic replay does with one open message. The queue's schedule decides when.

use super::{Message, State};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// It is sent once its backoff has passed, unless it has no attempts left.
    Send,
    /// It is lost, or only an inexact copy is left, which needs a user's consent.
    Unsendable,
    /// Only a user can find out whether the group has processed it.
    Park,
}

impl Retry {
    pub fn of(message: &Message) -> Self {
        match message.state {
            _ if message.has_only_inexact_copy() => Self::Unsendable,
            State::Pending if message.facts.is_lost => Self::Unsendable,
            State::Pending | State::InDoubt => Self::Send,
            _ => Self::Park,
        }
    }
}
