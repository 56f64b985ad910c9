//! Judges the dead letters that are older than their queue. Pure.

use crate::api::Time;
use crate::api::dlq_query::TopicHistory;
use crate::kafka::admin::share_groups::Reader;
use crate::time::{Millis, to_second};

/// Failures within this time of declaring a queue belong to the incident for which it was declared.
const CURRENT_INCIDENT: Millis = 3_600_000;
const MAX_READERS: usize = 5;

/// Summarizes the dead letters from before a queue. The groups of the application's own framework
/// are not other readers.
pub fn topic_history(
    topic: &str,
    group: &str,
    count: u64,
    oldest: Millis,
    readers: &[Reader],
) -> TopicHistory {
    let readers = readers
        .iter()
        .filter(|reader| reader.topics.contains(topic))
        .map(|reader| &reader.group);
    let others = readers.filter(|id| {
        // Spring gives its dead-letter listener's group the same suffix as the topic.
        !id.strip_prefix(group)
            .is_some_and(|suffix| matches!(suffix, "-dlt" | ".DLT") || topic.ends_with(suffix))
    });
    TopicHistory {
        topic: topic.into(),
        count,
        oldest_time: Time(to_second(oldest)),
        readers: others.take(MAX_READERS).cloned().collect(),
    }
}

/// Whether a user or a script had the time or the means to handle these dead letters, which Redrive
/// would not have seen.
pub fn may_have_been_handled(history: &TopicHistory, declared_at: Millis) -> bool {
    !history.readers.is_empty()
        || history.oldest_time.0.as_millisecond() < declared_at - CURRENT_INCIDENT
}
