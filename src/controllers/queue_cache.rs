//! Lets other controllers read the caches of the queue controllers, so that they need no second
//! watch.

use super::runner::Objects;
use crate::api::{AutoReplayState, ConsumerGroupDLQ, QueueKind, QueueResource, ShareGroupDLQ};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::Mutex;
use redrive_core::format::Format;
use redrive_core::queue::directory::{DeclaredQueue, Directory};
use std::collections::BTreeSet;
use std::sync::Arc;

type Queues<K> = Arc<Objects<DeserializeGuard<K>>>;

/// Clones share the stores. The cache can be stale, and it is empty until the first list arrives.
#[derive(Clone, Default)]
pub struct QueueCache(Arc<Mutex<QueueStores>>);

#[derive(Clone, Default)]
struct QueueStores {
    share: Queues<ShareGroupDLQ>,
    consumer: Queues<ConsumerGroupDLQ>,
}

impl QueueCache {
    pub(super) fn set(&self, share: Queues<ShareGroupDLQ>, consumer: Queues<ConsumerGroupDLQ>) {
        *self.0.lock() = QueueStores { share, consumer };
    }

    /// Requests a reconcile if the queue exists.
    pub fn enqueue(&self, kind: QueueKind, namespace: &str, name: &str) {
        let QueueStores { share, consumer } = self.0.lock().clone();
        match kind {
            QueueKind::ShareGroupDLQ => share.enqueue_named(namespace, name),
            QueueKind::ConsumerGroupDLQ => consumer.enqueue_named(namespace, name),
        }
    }

    /// Returns `None` unless the queue's status reports automatic replay.
    pub fn auto_replay_state(
        &self,
        kind: QueueKind,
        namespace: &str,
        name: &str,
    ) -> Option<AutoReplayState> {
        let QueueStores { share, consumer } = self.0.lock().clone();
        let state =
            |queue: &dyn QueueResource| Some(queue.queue_status()?.auto_replay.as_ref()?.state);
        match kind {
            QueueKind::ShareGroupDLQ => state(share.get(namespace, name)?.0.as_ref().ok()?),
            QueueKind::ConsumerGroupDLQ => state(consumer.get(namespace, name)?.0.as_ref().ok()?),
        }
    }

    /// Returns copies of the matching queues. They are sorted, because a store's order varies
    /// between processes.
    pub fn filter(
        &self,
        is_wanted: impl Fn(&dyn QueueResource) -> bool,
    ) -> Vec<Box<dyn QueueResource>> {
        let QueueStores { share, consumer } = self.0.lock().clone();
        let mut found: Vec<Box<dyn QueueResource>> = Vec::new();
        for guarded in share.stores.iter().flat_map(Store::state) {
            if let Ok(queue) = &guarded.0
                && is_wanted(queue)
            {
                found.push(Box::new(queue.clone()));
            }
        }
        for guarded in consumer.stores.iter().flat_map(Store::state) {
            if let Ok(queue) = &guarded.0
                && is_wanted(queue)
            {
                found.push(Box::new(queue.clone()));
            }
        }
        found.sort_by(|a, b| {
            (a.queue_namespace(), a.queue_name()).cmp(&(b.queue_namespace(), b.queue_name()))
        });
        found
    }
}

impl Directory for QueueCache {
    fn find(&self, cluster_id: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue> {
        let queues = self.filter(|queue| {
            topic_on(cluster_id, queue)
                .is_some_and(|topic| queue.group_id() == group || topics.contains(topic))
        });
        let declared = queues.iter().filter_map(|queue| {
            Some(DeclaredQueue {
                namespace: queue.queue_namespace().into(),
                reference: queue.dlq_ref(),
                group: queue.group_id().into(),
                topic: topic_on(cluster_id, queue.as_ref())?.into(),
                format: queue
                    .application()
                    .map(Format::of_application)
                    .unwrap_or_default(),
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
    status
        .topic
        .as_ref()
        .map(|topic| topic.name.as_str())
        .or(queue.declared_topic())
}
