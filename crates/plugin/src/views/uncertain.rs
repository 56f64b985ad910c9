//! Reports unconfirmed messages, which may or may not have been processed. They count as open, but
//! lists and replays skip them by default, so they have to be reported separately.

use super::messages::MessageLabel;
use super::text::counted;
use redrive_api::dlq_query::{Message, RedeliveryCause, Uncertain, UnconfirmedCause};
use std::collections::BTreeMap;

/// Added to the advice to check or resend unconfirmed messages.
pub const MAY_ARRIVE: &str = "Those of an interrupted replay may still arrive.";

pub fn warning(uncertain: &Uncertain) -> String {
    describe(uncertain.count.cast_signed())
}

pub fn describe(count: i64) -> String {
    let (verb, them) = if count == 1 {
        ("is", "it")
    } else {
        ("are", "them")
    };
    format!(
        "{} {verb} unconfirmed: the group may or may not have processed {them}. Lists and replays \
         skip {them} by default.",
        counted(count, "open message")
    )
}

/// Explains the unconfirmed ones among `messages`, with a line for each cause.
pub fn causes(messages: &[Message]) -> Vec<String> {
    let mut by_cause: BTreeMap<&str, Vec<&Message>> = BTreeMap::new();
    for message in messages
        .iter()
        .filter(|message| message.redelivery.is_some() || message.unconfirmed.is_some())
    {
        by_cause.entry(cause(message)).or_default().push(message);
    }
    let mut lines = Vec::new();
    for (cause, messages) in by_cause {
        let others = if messages.len() > 1 {
            format!(" and {} more", messages.len() - 1)
        } else {
            String::new()
        };
        let first = MessageLabel::new(messages[0]).address;
        lines.push(format!("{first}{others}: {cause}"));
    }
    lines
}

/// Explains the state `Uncertain` of one message.
pub fn cause(message: &Message) -> &'static str {
    if message.wrong_record_sent {
        return "The queue's mapping was wrong, so a replay sent another record in place of this \
                message. Redrive has not sent the message itself.";
    }
    if let Some(cause) = message.redelivery {
        return redelivery(cause);
    }
    match message.unconfirmed {
        None => "A replay is sending this message, or was interrupted while sending it.",
        Some(UnconfirmedCause::Interrupted) => {
            "A replay was interrupted while sending this message. It may or may not have been \
             delivered, and may still arrive."
        }
        Some(UnconfirmedCause::Expired) => {
            "Retention deleted the replayed record before the group processed it."
        }
        Some(UnconfirmedCause::Skipped) => {
            "The group's offsets passed the replayed record, but nothing shows that a consumer \
             received it."
        }
        Some(UnconfirmedCause::Ambiguous) => {
            "This may be the same message as another dead letter, so it may have been sent already. \
             That one does not identify its message, the source has identical records, or a \
             recreated source topic or retention has removed the evidence."
        }
    }
}

fn redelivery(cause: RedeliveryCause) -> &'static str {
    match cause {
        RedeliveryCause::Rewound => {
            "The group was rewound or restarted below this message, so it may have received it \
             again. It has not failed again."
        }
        RedeliveryCause::Replayed => {
            "Another replay wrote this message to a topic that the group reads. It has not failed \
             again."
        }
        RedeliveryCause::Resent => {
            "This message was resent and failed again, so it has another dead letter. Do not \
             replay this one if the other is a correction or was processed. If no queue shows the \
             other, create one for the group's other dead-letter topic."
        }
        RedeliveryCause::Cycled => {
            "The group consumes its own dead-letter topic, so it has received this message again, \
             and may have processed it."
        }
        RedeliveryCause::Other => "The group may have received this message again since it failed.",
    }
}
