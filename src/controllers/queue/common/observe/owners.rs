//! Finds the queues that own the other groups' dead letters in a topic.

use super::snapshot::QueueState;
use crate::api::{ConsumerGroupDLQ, QueueResource, ShareGroupDLQ};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use redrive_core::backlog::OtherOwners;
use redrive_core::format::reader_of;

/// The watched queues of both kinds.
#[derive(Clone)]
pub struct AllQueues {
    pub share: Vec<Store<DeserializeGuard<ShareGroupDLQ>>>,
    pub consumer: Vec<Store<DeserializeGuard<ConsumerGroupDLQ>>>,
}

impl AllQueues {
    /// Removes the owners that have a queue on the topic.
    pub fn remove_declared(&self, owners: &mut OtherOwners, kafka: &QueueState<'_>) {
        if owners.count() == 0 {
            return;
        }
        for queue in self.share.iter().flat_map(Store::state) {
            if let Ok(queue) = &queue.0
                && reads_topic(queue, kafka)
            {
                owners.remove(&queue.spec.group_id);
            }
        }
        for queue in self.consumer.iter().flat_map(Store::state) {
            if let Ok(queue) = &queue.0
                && reads_topic(queue, kafka)
            {
                let mapping = queue.spec.mapping();
                if mapping.has_owner() {
                    let alias = mapping.owner.and_then(|owner| owner.value);
                    owners.remove(alias.as_ref().unwrap_or(&queue.spec.group_id));
                }
                let recorded = queue
                    .status
                    .iter()
                    .flat_map(|status| &status.sources)
                    .map(|source| &source.topic);
                queue
                    .spec
                    .source_topics
                    .iter()
                    .chain(recorded)
                    .for_each(|topic| owners.remove(&reader_of(topic)));
            }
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
