//! Remembers until when a queue's source topics had the IDs in its status. The status does not say,
//! because it is written only on a change.
//!
//! Dead letters up to that time come from those topics. A status can be older than the last
//! reconcile, so the time is stored together with the IDs that it applies to.

use crate::api::{QueueResource, SourceStatus};
use crate::cache::IdleCache;
use crate::kafka::{TopicId, parse_topic_id};
use crate::time::Millis;
use std::collections::BTreeMap;
use std::time::Duration;

/// Keyed by the queue's UID. Clones share the entries.
#[derive(Clone, Default)]
pub struct Observations(IdleCache<String, Observation>);

#[derive(Clone)]
struct Observation {
    at: Millis,
    source_ids: Box<[TopicId]>,
}

impl Observations {
    pub fn new(resync: Duration) -> Self {
        Self(IdleCache::for_interval(resync))
    }

    /// Records a reconcile that began at `at`, unless it found a source topic recreated.
    pub fn record(
        &self,
        queue: &dyn QueueResource,
        current_ids: &BTreeMap<String, TopicId>,
        at: Millis,
    ) {
        let Some(uid) = &queue.object_meta().uid else {
            return;
        };
        let is_recreated = |source: &SourceStatus| {
            current_ids
                .get(&source.topic)
                .is_some_and(|id| Some(*id) != parse_topic_id(&source.id))
        };
        if !sources(queue).iter().any(is_recreated) {
            self.0.insert(
                uid.clone(),
                Observation {
                    at,
                    source_ids: recorded_ids(queue).collect(),
                },
            );
        }
    }

    /// Returns when the last reconcile began that found the IDs in this status unchanged.
    pub fn last_unchanged_at(&self, queue: &dyn QueueResource) -> Option<Millis> {
        let observation = self.0.get(queue.object_meta().uid.as_ref()?)?;
        let recorded: Vec<_> = recorded_ids(queue).collect();
        observation
            .source_ids
            .iter()
            .all(|id| recorded.contains(id))
            .then_some(observation.at)
    }
}

fn sources(queue: &dyn QueueResource) -> &[SourceStatus] {
    queue.queue_status().map_or(&[], |status| &status.sources)
}

fn recorded_ids(queue: &dyn QueueResource) -> impl Iterator<Item = TopicId> {
    sources(queue)
        .iter()
        .filter_map(|source| parse_topic_id(&source.id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::ShareGroupDLQ;
    use crate::kafka::topic_id_text;
    use serde_json::json;

    const OLD: TopicId = TopicId::from_u128(1);
    const NEW: TopicId = TopicId::from_u128(2);

    fn queue(id: TopicId) -> ShareGroupDLQ {
        let sources =
            json!([{"topic": "orders", "id": topic_id_text(id), "since": "2026-11-01T00:00:00Z"}]);
        let spec = json!({"groupId": "billing", "kafka": {"bootstrapServers": "kafka:9092"}});
        serde_json::from_value(
            json!({"metadata": {"uid": "u"}, "spec": spec, "status": {"sources": sources}}),
        )
        .expect("a queue")
    }

    #[test]
    fn old_id_never_gets_a_time_after_its_successor_was_seen() {
        let observations = Observations::default();
        let found = |id| BTreeMap::from([("orders".to_owned(), id)]);
        let times = || [OLD, NEW].map(|id| observations.last_unchanged_at(&queue(id)));
        observations.record(&queue(OLD), &found(OLD), 10);
        assert_eq!(times(), [Some(10), None]);
        // A deleted topic has no successor yet.
        observations.record(&queue(OLD), &BTreeMap::new(), 20);
        assert_eq!(times(), [Some(20), None]);
        // The status with the new ID has not been written.
        observations.record(&queue(OLD), &found(NEW), 30);
        assert_eq!(times(), [Some(20), None]);
        // The status with the new ID has been written, but a reader may still hold the previous
        // one.
        observations.record(&queue(NEW), &found(NEW), 40);
        assert_eq!(times(), [None, Some(40)]);
    }
}
