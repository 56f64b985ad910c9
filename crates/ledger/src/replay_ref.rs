//! What lookups report about a replay.

use super::entry::Start;
use super::truncations::Truncations;
use redrive_kafka::TopicId;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplayRef {
    pub uid: String,
    /// `namespace/name` of the DLQReplay.
    pub name: String,
    pub group: String,
    /// Empty in entries from older versions.
    pub dlq_topic: String,
    pub dlq_id: TopicId,
    /// The end offsets of the dead-letter topic before the first send, if the replay watched that
    /// topic. Every dead letter from there on was written later.
    pub dlq_ends: BTreeMap<i32, i64>,
    /// Set if the replay had an edit.
    pub edit_digest: Option<String>,
    /// Whether the messages went to the queue's replay topic.
    pub uses_replay_topic: bool,
    /// Milliseconds since the epoch.
    pub started_at: i64,
}

impl ReplayRef {
    pub(super) fn new(dlq_id: TopicId, start: &Start, truncations: &Truncations) -> Self {
        let mut dlq_ends = start.dead_letter_ends.clone();
        for truncation in truncations.since(start.at) {
            truncation.lower(&mut dlq_ends);
        }
        Self {
            uid: start.uid.clone(),
            name: format!("{}/{}", start.namespace, start.name),
            group: start.group.clone(),
            dlq_topic: start.dead_letter_topic.clone(),
            dlq_id,
            dlq_ends,
            edit_digest: start.edit.as_ref().map(|edit| edit.digest.clone()),
            uses_replay_topic: !start.destination.replay_topics.is_empty(),
            started_at: start.at,
        }
    }
}
