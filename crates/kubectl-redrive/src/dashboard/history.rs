//! The events in the life of one message. No I/O.

use super::view;
use crate::views::text::valid_time;
use redrive_api::dlq_query::{Attempt, MessageAnswer};

/// Returns the time and description of each event, oldest first.
pub fn events(answer: &MessageAnswer, is_source_known: bool) -> Vec<(String, String)> {
    let message = &answer.message;
    let delivery = message.deliveries.map(|count| format!(", on delivery {count}")).unwrap_or_default();
    let own_timestamp = message.original_timestamp.then_some(&message.dead_lettered_at);
    let mut events = Vec::new();
    // A replayed record has the time of its replay, which the attempts show.
    if let Some(time) = answer.produced_at.as_ref().or(own_timestamp).filter(|_| message.returns == 0) {
        let topic = if is_source_known { format!(" to {}", message.source.topic) } else { String::new() };
        events.push((valid_time(time), format!("Produced{topic}")));
    }
    let first = if message.original_timestamp { "First produced" } else { "First failed" };
    events.extend(message.first_failed_at.as_ref().map(|time| (Some(time.0), first.into())));
    let (earlier, later): (Vec<_>, Vec<_>) = answer.attempts.iter().partition(|attempt| attempt.came_back);
    let event = |attempt: &Attempt| (Some(attempt.at.0), describe_attempt(attempt));
    events.extend(earlier.into_iter().map(event));
    events.push((
        (!message.original_timestamp).then_some(message.dead_lettered_at.0),
        format!("Failed{}{delivery}", if message.returns > 0 { " again" } else { "" }),
    ));
    events.extend(later.into_iter().map(event));
    events.into_iter().map(|(time, text)| (time.map_or("Unknown".into(), view::utc_time), text)).collect()
}

fn describe_attempt(attempt: &Attempt) -> String {
    let action = match &attempt.target {
        Some(target) if attempt.cut_off => format!("Interrupted replay to {}", target.topic),
        Some(target) if attempt.edited => format!("Replayed with an edit to {}", target.topic),
        Some(target) => format!("Replayed to {}", target.topic),
        None => "Dismissed".into(),
    };
    let reason = attempt.reason.as_ref().map(|reason| format!(": “{reason}”")).unwrap_or_default();
    let outcome = if attempt.came_back {
        ". It returned."
    } else if attempt.all_settled && !attempt.cut_off {
        ". That replay finished without a failure."
    } else if attempt.target.is_some() && !attempt.cut_off {
        ". If it returned, it has a newer dead letter."
    } else {
        ""
    };
    format!("{action}{}{reason}{outcome}", view::by_user(attempt.by.as_deref()))
}
