//! One message in full: why it failed, where its payload comes from, and what has happened to it.

use super::history::{self, HistoryEvent};
use super::links::{self, MessageLink};
use super::messages::MessageLabel;
use super::open::STATES_UNKNOWN;
use super::{application, causes, pace, uncertain};
use crate::api::{QueueView, error_text};
use jiff::Timestamp;
use redrive_api::dlq_query::{Message, MessageAnswer, MessageState, Origin};
use redrive_api::{Cause, CopyFidelity, FailureReference, QueueKind, trace_id};

pub struct MessageDetails {
    pub label: MessageLabel,
    /// Where the message is now, and what happens next.
    pub now: String,
    pub is_closed: bool,
    pub is_source_known: bool,
    /// The address of the record that failed, if a replay wrote it.
    pub replayed_as: Option<String>,
    /// The broker's cause, or the class of the application's exception.
    pub cause: String,
    /// The exception's message. `None` if a broker wrote the dead letter.
    pub exception: Option<String>,
    pub trace: String,
    pub notes: Vec<String>,
    pub trace_id: Option<String>,
    pub links: Vec<MessageLink>,
    /// Why the message is unconfirmed.
    pub unconfirmed: Option<&'static str>,
    /// Where the payload comes from, or why there is none.
    pub origin: &'static str,
    /// Whether the payload is certain to be the one that failed, with all its headers.
    pub is_original: bool,
    /// Oldest first.
    pub history: Vec<HistoryEvent>,
}

impl MessageDetails {
    /// `queue` adds its links, and detail about an application's dead letter. It is `None` if the user may not get
    /// it.
    pub fn new(answer: &MessageAnswer, kind: QueueKind, queue: Option<&QueueView>) -> Self {
        let message = &answer.message;
        let has_exception = kind == QueueKind::ConsumerGroupDLQ;
        let source = message.first_source.as_ref().unwrap_or(&message.source);
        let topic = message.source_topic.as_ref().unwrap_or(&source.topic);
        let is_source_known = !queue.is_some_and(|queue| queue.is_unknown_source(topic));
        let fidelity = queue.and_then(QueueView::copy_fidelity);
        let is_copy = message.origin == Origin::Copy;
        let headers = answer.headers.iter().filter_map(|header| {
            Some((
                header.name.as_bytes(),
                header.value.as_ref()?.bytes.as_slice(),
            ))
        });
        let failure = FailureReference {
            source: message.source.clone(),
            failed_at: message.dead_lettered_at.clone(),
            trace_id: trace_id(headers),
        };
        Self {
            links: queue.map_or_else(Vec::new, |queue| links::of(&failure, queue)),
            trace_id: failure.trace_id,
            label: MessageLabel::new(message),
            now: history::latest_state(answer, Timestamp::now()),
            is_closed: matches!(
                message.state,
                MessageState::Replayed | MessageState::Dismissed
            ),
            is_source_known,
            replayed_as: message
                .first_source
                .as_ref()
                .map(|_| message.source.to_string()),
            cause: cause(message, has_exception),
            exception: has_exception.then(|| error_text(message.error_message.as_ref())),
            trace: root_cause_first(&error_text(answer.trace.as_ref())),
            notes: notes(answer, has_exception, is_source_known),
            unconfirmed: (message.state == MessageState::Uncertain)
                .then(|| uncertain::cause(message)),
            origin: if is_copy && has_exception {
                application::copy_note(fidelity)
            } else {
                origin(message.origin)
            },
            is_original: message.origin == Origin::Source
                || (is_copy && fidelity == Some(CopyFidelity::Exact)),
            history: history::events(answer, kind, is_source_known.then_some(topic)),
        }
    }
}

fn cause(message: &Message, has_exception: bool) -> String {
    match (has_exception, message.error.as_str()) {
        (true, "") if message.error_message.is_some() => format!("({})", application::NO_CLASS),
        (true, "") => format!("({})", application::NO_EXCEPTION),
        (true, class) => class.into(),
        (false, error) if message.cause == Cause::Other && !error.is_empty() => {
            format!("{} ({error})", causes::label(message.cause))
        }
        (false, _) => causes::label(message.cause).into(),
    }
}

pub fn origin(origin: Origin) -> &'static str {
    match origin {
        Origin::Source => "Read from the source topic.",
        Origin::Copy => {
            "This is the payload embedded in the dead letter, which lacks the original headers."
        }
        Origin::Gone => {
            "The original record no longer exists, and the dead letter has no embedded payload."
        }
        Origin::Forbidden => {
            "The dead letter has no embedded payload, and its source topic is not readable: the \
             queue's Kafka user lacks access, or the group is not known to consume it."
        }
    }
}

/// The application's own frames are in the last cause, which the framework's frames would push out
/// of view.
fn root_cause_first(trace: &str) -> String {
    match trace.rsplit_once("\nCaused by: ") {
        Some((wrappers, root)) => format!("{}\n\nWrapped in: {wrappers}", root.trim_end()),
        None => trace.into(),
    }
}

fn notes(answer: &MessageAnswer, has_exception: bool, is_source_known: bool) -> Vec<String> {
    let message = &answer.message;
    let mut notes = Vec::new();
    if answer.states_unknown {
        notes.push(STATES_UNKNOWN.into());
    }
    if !has_exception {
        notes.push(format!(
            "The broker records no reason. Search the consumer's log for {}.",
            message.source
        ));
    }
    notes.extend(answer.expired_locks.map(pace::expired_locks));
    if message.original_timestamp {
        notes.push("The dead letter does not record when the message failed.".into());
    }
    if !is_source_known {
        notes.push(application::UNKNOWN_SOURCE.into());
    }
    if answer
        .attempts
        .iter()
        .any(|attempt| attempt.edited && !attempt.came_back)
    {
        notes.push("The value shown is the one from before the edit.".into());
    }
    if answer.history_incomplete {
        notes.push("The history may be incomplete, because it or the queue is very long.".into());
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;

    #[test]
    fn returned_message_keeps_the_addresses_of_the_list() {
        let mut answer = fixtures::message(serde_json::json!({}));
        answer.message = fixtures::returned_message_list().messages.remove(0);
        let details = MessageDetails::new(&answer, QueueKind::ShareGroupDLQ, None);
        assert_eq!(
            [details.label.position, details.label.source],
            ["0@7", "orders-1@5"]
        );
        assert_eq!(details.replayed_as.as_deref(), Some("orders-1@81"));
        assert!(details.notes[0].ends_with("Search the consumer's log for orders-1@81."));
    }
}
