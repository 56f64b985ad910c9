//! What automatic replay may do with one open message. The queue's schedule decides when.

use super::{Doubt, Message, State};
use crate::api::dlq_query::RedeliveryCause::{Replayed, Rewound};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retry {
    /// The message is sent once its backoff has passed, unless it has no attempts left or the run's
    /// preview holds it.
    Send,
    /// The group may have processed the message already, so it is sent only with
    /// `retryUnconfirmed`.
    MayDuplicate,
    /// The message is never sent automatically, because it is lost, or a user may have skipped or
    /// corrected it on purpose.
    Never,
}

impl Retry {
    pub fn of(message: &Message) -> Self {
        match &message.state {
            State::InDoubt => Self::Send,
            _ if message.facts.is_lost => Self::Never,
            State::Pending => Self::Send,
            State::Unconfirmed(Doubt::Interrupted | Doubt::Expired) => Self::MayDuplicate,
            State::Unconfirmed(Doubt::Redelivered(redelivery))
                if matches!(redelivery.cause, Rewound | Replayed) =>
            {
                Self::MayDuplicate
            }
            _ => Self::Never,
        }
    }
}
