//! Finds the queues that own the other groups' dead letters in a topic.

use super::snapshot::QueueState;
use crate::api::QueueResource;
use crate::controllers::queue_cache::{QueueCache, Target};
use redrive_core::backlog::OtherOwners;
use redrive_core::format::reader_of;

/// Removes the owners that have a queue on the topic.
pub fn remove_declared(queues: &QueueCache, owners: &mut OtherOwners, kafka: &QueueState<'_>) {
    if owners.count() == 0 {
        return;
    }

    let on_topic = queues.naming(&[Target::TopicName(kafka.topic_name.into())]);
    for queue in on_topic.sorted() {
        if !reads_topic(queue, kafka) {
            continue;
        }
        let Some(spec) = queue.application() else {
            owners.remove(queue.group_id());
            continue;
        };

        let mapping = spec.mapping();
        if mapping.has_owner() {
            let alias = mapping.owner.and_then(|owner| owner.value);
            owners.remove(alias.as_ref().unwrap_or(&spec.group_id));
        }
        let recorded = queue.queue_status().into_iter();
        let recorded = recorded.flat_map(|status| &status.sources);
        for topic in recorded
            .map(|source| &source.topic)
            .chain(&spec.source_topics)
        {
            owners.remove(&reader_of(topic));
        }
    }
}

/// A queue that has no status yet counts too. Otherwise queues that are created together would
/// report each other's dead letters.
fn reads_topic(queue: &dyn QueueResource, kafka: &QueueState<'_>) -> bool {
    let Some(status) = queue
        .queue_status()
        .filter(|status| !status.conditions.is_empty())
    else {
        return queue.declared_topic() == Some(kafka.topic_name);
    };
    status
        .topic
        .as_ref()
        .is_some_and(|topic| topic.name == kafka.topic_name)
        && status
            .broker
            .as_ref()
            .is_some_and(|broker| broker.cluster_id.as_deref() == Some(kafka.cluster_id))
}
