//! The cached queues of both kinds, which every controller reads without a second watch.

mod index;

pub use self::index::{QueueIndex, Target};

use self::index::QueueObject;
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

/// Each kind's controller keeps its index current.
#[derive(Clone, Default)]
pub(super) struct QueueStores {
    pub share: Queues<ShareGroupDLQ>,
    pub share_index: Arc<QueueIndex<ShareGroupDLQ>>,
    pub consumer: Queues<ConsumerGroupDLQ>,
    pub consumer_index: Arc<QueueIndex<ConsumerGroupDLQ>>,
}

/// Queues that were read from the cache, without copying them.
pub struct CachedQueues {
    share: Vec<Arc<DeserializeGuard<ShareGroupDLQ>>>,
    consumer: Vec<Arc<DeserializeGuard<ConsumerGroupDLQ>>>,
}

impl CachedQueues {
    /// Returns the valid queues by namespace and name, because a store's order varies between
    /// processes.
    pub fn sorted(&self) -> Vec<&dyn QueueResource> {
        let mut queues: Vec<&dyn QueueResource> = Vec::new();
        for queue in self.share.iter().flat_map(|guarded| &guarded.0) {
            queues.push(queue);
        }
        for queue in self.consumer.iter().flat_map(|guarded| &guarded.0) {
            queues.push(queue);
        }
        queues.sort_by_key(|&queue| (queue.queue_namespace(), queue.queue_name()));
        queues
    }

    /// Returns a copy of each valid queue, in no particular order.
    pub fn cloned(&self) -> Vec<Box<dyn QueueResource>> {
        let mut queues: Vec<Box<dyn QueueResource>> = Vec::new();
        for queue in self.share.iter().flat_map(|guarded| &guarded.0) {
            queues.push(Box::new(queue.clone()));
        }
        for queue in self.consumer.iter().flat_map(|guarded| &guarded.0) {
            queues.push(Box::new(queue.clone()));
        }
        queues
    }
}

impl QueueCache {
    pub(super) fn set(&self, stores: QueueStores) {
        *self.0.lock() = stores;
    }

    fn stores(&self) -> QueueStores {
        self.0.lock().clone()
    }

    /// Requests a reconcile if the queue exists.
    pub fn enqueue(&self, kind: QueueKind, namespace: &str, name: &str) {
        let stores = self.stores();
        match kind {
            QueueKind::ShareGroupDLQ => stores.share.enqueue_named(namespace, name),
            QueueKind::ConsumerGroupDLQ => stores.consumer.enqueue_named(namespace, name),
        }
    }

    pub fn contains(&self, kind: QueueKind, namespace: &str, name: &str) -> bool {
        let QueueStores {
            share, consumer, ..
        } = self.stores();
        match kind {
            QueueKind::ShareGroupDLQ => share
                .get(namespace, name)
                .is_some_and(|queue| queue.0.is_ok()),
            QueueKind::ConsumerGroupDLQ => consumer
                .get(namespace, name)
                .is_some_and(|queue| queue.0.is_ok()),
        }
    }

    /// Returns `None` unless the queue's status reports automatic replay.
    pub fn auto_replay_state(
        &self,
        kind: QueueKind,
        namespace: &str,
        name: &str,
    ) -> Option<AutoReplayState> {
        let QueueStores {
            share, consumer, ..
        } = self.stores();
        let state =
            |queue: &dyn QueueResource| Some(queue.queue_status()?.auto_replay.as_ref()?.state);
        match kind {
            QueueKind::ShareGroupDLQ => state(share.get(namespace, name)?.0.as_ref().ok()?),
            QueueKind::ConsumerGroupDLQ => state(consumer.get(namespace, name)?.0.as_ref().ok()?),
        }
    }

    /// Returns the queues that name one of the targets, on any Kafka cluster.
    pub fn naming(&self, targets: &[Target]) -> CachedQueues {
        let stores = self.stores();
        CachedQueues {
            share: stores.share_index.find(targets),
            consumer: stores.consumer_index.find(targets),
        }
    }

    /// Scans every queue. Work that is done for each queue must use [`Self::naming`] instead, or its
    /// cost grows with the square of their number.
    pub fn filter(&self, is_wanted: impl Fn(&dyn QueueResource) -> bool) -> CachedQueues {
        let stores = self.stores();
        CachedQueues {
            share: scan(&stores.share.stores, &is_wanted),
            consumer: scan(&stores.consumer.stores, &is_wanted),
        }
    }
}

fn scan<K: QueueObject>(
    stores: &[Store<DeserializeGuard<K>>],
    is_wanted: impl Fn(&dyn QueueResource) -> bool,
) -> Vec<Arc<DeserializeGuard<K>>> {
    let matches =
        |guarded: &DeserializeGuard<K>| guarded.0.as_ref().is_ok_and(|queue| is_wanted(queue));
    stores
        .iter()
        .flat_map(|store| store.state_filter(matches))
        .collect()
}

impl Directory for QueueCache {
    fn find(&self, cluster_id: &str, group: &str, topics: &BTreeSet<String>) -> Vec<DeclaredQueue> {
        let mut targets = vec![Target::Group(group.into())];
        targets.extend(topics.iter().cloned().map(Target::TopicName));

        let mut declared = Vec::new();
        for queue in self.naming(&targets).sorted() {
            if let Some(topic) = topic_on(cluster_id, queue)
                && (queue.group_id() == group || topics.contains(topic))
            {
                declared.push(DeclaredQueue {
                    namespace: queue.queue_namespace().into(),
                    reference: queue.dlq_ref(),
                    group: queue.group_id().into(),
                    topic: topic.into(),
                    format: queue
                        .application()
                        .map(Format::of_application)
                        .unwrap_or_default(),
                });
            }
        }
        declared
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
