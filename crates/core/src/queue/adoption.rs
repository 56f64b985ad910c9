//! Judges the dead letters that are older than their queue. Pure.

use crate::api::Time;
use crate::api::dlq_query::TopicHistory;
use crate::kafka::admin::share_groups::Reader;
use crate::time::{Millis, to_second};

/// Failures within this time of declaring a queue belong to the incident for which it was declared.
const CURRENT_INCIDENT: Millis = 3_600_000;
const MAX_READERS: usize = 5;

/// Returns the other groups that read a dead-letter topic. Those of the application's own framework
/// do not count.
pub fn other_readers<'a>(
    topic: &str,
    group: &str,
    readers: &'a [Reader],
) -> impl Iterator<Item = &'a Reader> {
    readers.iter().filter(move |reader| {
        // Spring gives its dead-letter listener's group the same suffix as the topic.
        let is_own = (reader.group.strip_prefix(group))
            .is_some_and(|suffix| matches!(suffix, "-dlt" | ".DLT") || topic.ends_with(suffix));
        reader.topics.contains(topic) && !is_own
    })
}

/// Summarizes the dead letters from before a queue.
pub fn topic_history(
    topic: &str,
    group: &str,
    count: u64,
    oldest: Millis,
    readers: &[Reader],
) -> TopicHistory {
    let others = other_readers(topic, group, readers).map(|reader| &reader.group);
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
