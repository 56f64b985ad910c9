//! The times that describe a queue, on its page and in the list of queues. No I/O.

use super::{health, view};
use crate::api::{OpenSummary, QueueView};
use crate::views::text;
use jiff::Timestamp;

/// A value with its explanation.
pub struct Fact {
    pub value: String,
    pub note: String,
    pub is_urgent: bool,
}

impl Fact {
    pub fn oldest_open(queue: &QueueView, now: Timestamp) -> Option<Self> {
        queue.oldest_open_time().map(|time| Self::past(queue, time, now))
    }

    pub fn last_failure(queue: &QueueView, now: Timestamp) -> Option<Self> {
        let time = queue.newest_time()?;
        Some(Self { is_urgent: now.duration_since(time) < health::FAILING_NOW, ..Self::past(queue, time, now) })
    }

    fn past(queue: &QueueView, time: Timestamp, now: Timestamp) -> Self {
        let verb = if queue.has_original_timestamps() { "produced " } else { "" };
        Self {
            value: format!("{verb}{}", text::ago(time, now)),
            note: format!("{} UTC", view::utc_time(time)),
            is_urgent: false,
        }
    }

    /// Says when retention makes the first open message impossible to replay, and which topic's retention that is.
    pub fn deadline(open: &OpenSummary, now: Timestamp) -> Option<Self> {
        let left = open.expiry_time.map(|time| time.duration_since(now));
        let when =
            left.map(|left| if left.is_positive() { format!("in {}", text::duration(left)) } else { "now".into() });
        let value = match (when, open.size_limited_topic.is_some()) {
            (Some(when), true) => format!("{when} or sooner"),
            (Some(when), false) => when,
            (None, true) => "when the topic is full".into(),
            (None, false) => return None,
        };
        let by_time = open.expiry_topic.iter().map(|topic| format!("{topic} retention"));
        let by_size = open.size_limited_topic.iter().map(|topic| format!("{topic} retention.bytes"));
        let note = by_time.chain(by_size).collect::<Vec<_>>().join(", ");
        Some(Self { value, note, is_urgent: left.is_some_and(|left| left < health::EXPIRY_WARNING) })
    }
}
