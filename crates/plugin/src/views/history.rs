//! What has happened to a message, and where it is now.

use super::text::{ago, by_user, number, valid_time};
use super::{Words, auto_replay, messages};
use jiff::Timestamp;
use redrive_api::QueueKind;
use redrive_api::dlq_query::{
    Failed, HistoryEntry, Message, MessageAnswer, MessageState, Request, SendOutcome, Sent,
};

pub struct HistoryEvent {
    pub time: Option<Timestamp>,
    pub text: String,
}

/// Returns the events in order. `topic` is that of the message's origin, if it is known.
pub fn events(
    answer: &MessageAnswer,
    kind: QueueKind,
    topic: Option<&String>,
) -> Vec<HistoryEvent> {
    let message = &answer.message;
    let produced = if message.original_timestamp {
        Some(&message.dead_lettered_at)
    } else {
        answer.produced_at.as_ref()
    };
    let mut events = Vec::new();
    // A replayed record has the time of its replay, which the sends show.
    if message.first_source.is_none()
        && let Some(time) = produced.map(valid_time)
    {
        let topic = topic
            .map(|topic| format!(" to {topic}"))
            .unwrap_or_default();
        let caveat = if time.is_none() {
            " The timestamp is out of range."
        } else {
            ""
        };
        events.push(HistoryEvent {
            time,
            text: format!("Produced{topic}.{caveat}"),
        });
    }

    let entries = &answer.history;
    let failures = entries
        .iter()
        .filter(|entry| matches!(entry, HistoryEntry::Failed(_)))
        .count();
    let mut verb = if failures > 1 {
        "First failed"
    } else {
        "Failed"
    };

    // The first dead letter may have expired.
    let has_first_failure = matches!(entries.first(), Some(HistoryEntry::Failed(first)) if !is_shown(first, message) || message.first_source.is_none());
    if message.returns > 0 && !has_first_failure {
        let text = if message.original_timestamp {
            "First produced."
        } else {
            "First failed."
        };
        events.extend(message.first_failed_at.iter().map(|time| HistoryEvent {
            time: valid_time(time),
            text: text.into(),
        }));
        verb = "Failed again";
    }

    for entry in entries {
        events.push(match entry {
            HistoryEntry::Failed(failed) => failure(failed, verb, message, kind),
            HistoryEntry::Sent(sent) => send(sent),
            HistoryEntry::Dismissed(request) => requested("Dismissed", request, ""),
            HistoryEntry::Reopened(request) => requested("Reopened", request, ""),
            HistoryEntry::Other => HistoryEvent {
                time: None,
                text: "An event that this plugin is too old to show.".into(),
            },
        });
        verb = "Failed again";
    }
    events
}

fn failure(failed: &Failed, verb: &str, shown: &Message, kind: QueueKind) -> HistoryEvent {
    let detail = match failed.deliveries {
        Some(count) => format!(", on delivery {count}"),
        None if kind == QueueKind::ConsumerGroupDLQ && !failed.error.is_empty() => {
            format!(" with {}", failed.error)
        }
        None => String::new(),
    };
    let address = if is_shown(failed, shown) {
        String::new()
    } else {
        format!(" (dead letter {}@{})", failed.partition, failed.offset)
    };
    let time = if shown.original_timestamp {
        None
    } else {
        valid_time(&failed.dead_lettered_at)
    };

    HistoryEvent {
        time,
        text: format!("{verb}{detail}{address}."),
    }
}

fn is_shown(failed: &Failed, shown: &Message) -> bool {
    (failed.partition, failed.offset) == (shown.partition, shown.offset)
}

fn send(sent: &Sent) -> HistoryEvent {
    let verb = if sent.outcome == SendOutcome::Interrupted {
        "Interrupted while sending"
    } else {
        "Sent"
    };
    let target = sent
        .target
        .as_ref()
        .map(|target| format!(" to {target}"))
        .unwrap_or_default();
    let edit = sent.edit.as_ref().map(|edit| {
        format!(
            " with an edit ({}{})",
            edit.description,
            by_user(edit.by.as_deref())
        )
    });
    let outcome = match sent.outcome {
        SendOutcome::Processed => " It was processed.",
        SendOutcome::NoFailureSeen => " No failure was seen, but one could have gone unnoticed.",
        SendOutcome::Returned => " It failed again.",
        SendOutcome::Interrupted => " It may or may not have been delivered.",
        SendOutcome::Unconfirmed => " It may or may not have been processed.",
        SendOutcome::Unsettled => " It has no result yet.",
        SendOutcome::Unknown => " The ledger does not say whether the group processed it.",
    };
    requested(
        &format!("{verb}{target}{}", edit.unwrap_or_default()),
        &sent.request,
        outcome,
    )
}

fn requested(action: &str, request: &Request, outcome: &str) -> HistoryEvent {
    let by = if request.automatic {
        " by automatic replay".into()
    } else {
        by_user(request.by.as_deref())
    };
    let reason = request
        .reason
        .as_ref()
        .map(|reason| format!(", \"{reason}\""))
        .unwrap_or_default();
    // The ledger's time is that of the replay's start, which can be long before this message was
    // sent.
    let text = format!(
        "{action}{by} ({}, which started at this time{reason}).{outcome}",
        request.replay
    );
    HistoryEvent {
        time: Some(request.started_at.0),
        text,
    }
}

/// Says where the message is now, and what happens next, even if this is an old dead letter of it.
pub fn latest_state(answer: &MessageAnswer, now: Timestamp) -> String {
    let message = &answer.message;
    let is_closed = matches!(
        message.state,
        MessageState::Replayed | MessageState::Dismissed
    );
    match answer.history.last() {
        _ if answer.states_unknown => "unknown".into(),
        _ if !is_closed => current_state(message, now, Words::Screen),
        Some(HistoryEntry::Failed(failed)) if !is_shown(failed, message) => {
            format!(
                "failed again; see its dead letter {}@{}",
                failed.partition, failed.offset
            )
        }
        last => state_after(last, message, now, Words::Screen),
    }
}

/// Says in a few words where a listed message is now, and what happens next.
pub fn current_state(message: &Message, now: Timestamp, words: Words) -> String {
    let state = state_after(message.closed_by.as_deref(), message, now, words);
    match &message.next_attempt {
        Some(next) if words == Words::Screen => {
            format!("{state}; {}", auto_replay::next_attempt(next, now))
        }
        _ => state,
    }
}

fn state_after(
    closed_by: Option<&HistoryEntry>,
    message: &Message,
    now: Timestamp,
    words: Words,
) -> String {
    match (closed_by, message.state) {
        (Some(HistoryEntry::Sent(sent)), _) => after_send(sent, now, words),
        (Some(HistoryEntry::Dismissed(request)), _) => {
            let reason = request
                .reason
                .as_ref()
                .map(|reason| format!(": \"{reason}\""))
                .unwrap_or_default();
            format!(
                "dismissed {}{reason} ({})",
                ago(request.started_at.0, now),
                request.replay
            )
        }
        // Another dead letter may stand for the message, so this one does not show that it was
        // sent.
        (_, MessageState::Replayed) => "closed here; see its history".into(),
        _ => {
            let failed = words.failed_again();
            let state = messages::state(message, words)
                .filter(|state| *state != failed)
                .unwrap_or("open");
            match message.returns {
                0 => state.into(),
                1 => format!("{state}, {failed} once"),
                2 => format!("{state}, {failed} twice"),
                count => format!("{state}, {failed} {} times", number(count.into())),
            }
        }
    }
}

fn after_send(sent: &Sent, now: Timestamp, words: Words) -> String {
    let target = sent
        .target
        .as_ref()
        .map(|target| format!(", as {target}"))
        .unwrap_or_default();
    let (verb, caveat) = match sent.outcome {
        SendOutcome::Processed => ("processed", ""),
        SendOutcome::NoFailureSeen => (words.sent(), ", no failure seen"),
        SendOutcome::Returned => (words.sent(), ", and failed again"),
        SendOutcome::Interrupted | SendOutcome::Unconfirmed => (words.sent(), ", unconfirmed"),
        SendOutcome::Unsettled => (words.sent(), ", no result yet"),
        SendOutcome::Unknown => (words.sent(), ", result not recorded"),
    };
    let time = sent
        .processed_at
        .as_ref()
        .unwrap_or(&sent.request.started_at);
    format!(
        "{verb} {}{target} ({}){caveat}",
        ago(time.0, now),
        sent.request.replay
    )
}
