//! Sentences about a queue's open messages. They name no flags, so the commands and the dashboard share them.

use super::text::{counted, duration, number};
use crate::api::{Freshness, OpenSummary};
use jiff::Timestamp;
use redrive_api::DlqReason;

/// Counts all open messages of the queue.
pub fn total(open: &OpenSummary, queue: &str) -> String {
    let count = match (open.messages, open.freshness) {
        (0, Freshness::Live) => format!("Nothing is open in {queue}."),
        (0, _) => format!("Nothing was open in {queue} when it was last counted."),
        (count, _) => format!("{} open in {queue}.", number(count)),
    };
    freshness_note(open.freshness).map_or(count.clone(), |note| format!("{count} {note}"))
}

/// Says when retention makes the first open message impossible to replay, and which topic's retention that is.
pub fn deadline(open: &OpenSummary, now: Timestamp) -> Option<String> {
    let by_time = open.expiry_time.map(|time| {
        let when =
            if time > now { format!("in {}", duration(time.duration_since(now))) } else { "at any moment".into() };
        let topic = open.expiry_topic.as_ref().map(|topic| format!(" from {topic}")).unwrap_or_default();
        format!("Kafka may delete the first one{topic} {when}")
    });
    match (by_time, &open.size_limited_topic) {
        (Some(by_time), Some(topic)) => Some(format!("{by_time}, or sooner if {topic} reaches its retention.bytes.")),
        (Some(by_time), None) => Some(format!("{by_time}.")),
        (None, Some(topic)) => Some(format!("Kafka may delete them when {topic} reaches its retention.bytes.")),
        (None, None) => None,
    }
}

pub fn freshness_note(freshness: Freshness) -> Option<&'static str> {
    match freshness {
        Freshness::Live | Freshness::Status => None,
        Freshness::Provisional => Some("This number is provisional: the operator is still counting."),
        Freshness::Stale => Some("This is the last known number, and it may be stale."),
    }
}

pub fn lost(count: i64) -> String {
    let (verb, cause) = if count == 1 { ("is", "its original is") } else { ("are", "their originals are") };
    format!("{} {verb} lost: {cause} gone, and no payload is embedded.", counted(count, "message"))
}

/// Counts the open messages outside a preview or a replay.
pub fn others(count: i64) -> String {
    match count {
        0 => "No other messages are open.".into(),
        1 => "1 other message is still open.".into(),
        _ => format!("{} other messages are still open.", number(count)),
    }
}

/// Returns the operator's warnings without the one about lost messages, for a screen that shows [`lost`] with its remedies.
pub fn other_warnings(warnings: &str) -> Vec<&str> {
    warnings.lines().filter(|line| !line.starts_with(DlqReason::MESSAGES_LOST_PREFIX)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_warning_about_lost_messages_is_dropped() {
        let lost = format!("{}, because", DlqReason::MESSAGES_LOST_PREFIX);
        assert!(other_warnings(&lost).is_empty());
        assert_eq!(other_warnings(&format!("first\n{lost}\nlast")), ["first", "last"]);
    }

    #[test]
    fn deadline_names_the_topics_that_set_it() {
        let now = Timestamp::UNIX_EPOCH;
        let mut open = OpenSummary {
            messages: 3,
            unconfirmed: 0,
            lost: 0,
            oldest_time: None,
            expiry_time: Timestamp::from_second(3000).ok(),
            expiry_topic: Some("orders".into()),
            size_limited_topic: None,
            freshness: Freshness::Live,
        };
        assert_eq!(deadline(&open, now).as_deref(), Some("Kafka may delete the first one from orders in 50 min."));
        open.size_limited_topic = Some("dlq.orders".into());
        assert!(deadline(&open, now).is_some_and(|text| text.contains("sooner if dlq.orders reaches")));
        open.expiry_time = None;
        assert!(deadline(&open, now).is_some_and(|text| text.contains("when dlq.orders reaches")));
    }
}
