//! Lets other controllers read the caches of the queue controllers, so that they need no second watch.

use crate::api::{ConsumerGroupDLQ, QueueResource, ShareGroupDLQ};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::Mutex;
use redrive_core::format::Format;
use redrive_core::queue::directory::{DeclaredQueue, Directory};
use std::collections::BTreeSet;
use std::sync::Arc;

type Stores<K> = Vec<Store<DeserializeGuard<K>>>;

/// Clones share the stores. The cache can be stale, and it is empty until the first list arrives.
#[derive(Clone, Default)]
pub struct QueueCache(Arc<Mutex<(Stores<ShareGroupDLQ>, Stores<ConsumerGroupDLQ>)>>);

impl QueueCache {
    pub fn set(&self, share: Stores<ShareGroupDLQ>, consumer: Stores<ConsumerGroupDLQ>) {
        *self.0.lock() = (share, consumer);
    }

    /// Returns copies of the matching queues. They are sorted, because a store's order varies between processes.
    pub fn filter(&self, is_wanted: impl Fn(&dyn QueueResource) -> bool) -> Vec<Box<dyn QueueResource>> {
        let (share, consumer) = self.0.lock().clone();
        let mut found: Vec<Box<dyn QueueResource>> = Vec::new();
        for guarded in share.iter().flat_map(Store::state) {
            if let Ok(queue) = &guarded.0
                && is_wanted(queue)
            {
                found.push(Box::new(queue.clone()));
            }
        }
        for guarded in consumer.iter().flat_map(Store::state) {
            if let Ok(queue) = &guarded.0
                && is_wanted(queue)
            {
                found.push(Box::new(queue.clone()));
            }
        }
        found.sort_by(|a, b| (a.queue_namespace(), a.queue_name()).cmp(&(b.queue_namespace(), b.queue_name())));
        found
    }
}

impl Directory for QueueCache {
    fn find(&self, cluster_id: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue> {
        let queues = self.filter(|queue| {
            topic_on(cluster_id, queue).is_some_and(|topic| queue.group_id() == group || topics.contains(topic))
        });
        let declared = queues.iter().filter_map(|queue| {
            Some(DeclaredQueue {
                namespace: queue.queue_namespace().into(),
                reference: queue.dlq_ref(),
                group: queue.group_id().into(),
                topic: topic_on(cluster_id, queue.as_ref())?.into(),
                format: queue.application().map(Format::of_application).unwrap_or_default(),
            })
        });
        declared.collect()
    }
}

/// Returns the queue's dead-letter topic if it is on this cluster.
fn topic_on<'q>(cluster_id: &str, queue: &'q dyn QueueResource) -> Option<&'q str> {
    let status = queue.queue_status()?;
    if status.broker.as_ref()?.cluster_id.as_deref()? != cluster_id {
        return None;
    }
    status.topic.as_ref().map(|topic| topic.name.as_str()).or(queue.declared_topic())
}
