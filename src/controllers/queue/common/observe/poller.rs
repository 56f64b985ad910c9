//! Runs one poller for each Kafka connection. Kafka has no watch, so the poller enqueues the queues
//! whose dead letters or ledger entries have changed, and samples their groups.
//!
//! Each reconcile tells the poller what it has seen. A queue without dead letters costs only its
//! share of one request for end offsets.

mod arrivals;
mod groups;
mod ledger;

pub use self::groups::secure_evidence;

use self::arrivals::LastEnds;
use super::ledger_cache::LedgerCache;
use crate::api::LogEnd;
use crate::controllers::context::Context;
use crate::controllers::inbox::Inbox;
use crate::controllers::queue_cache::QueueKey;
use crate::kafka::TopicId;
use crate::kafka::settings::Settings;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use redrive_core::cache::IdleCache;
use redrive_core::queue::Queue;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A queue with dead letters, as its last reconcile saw it.
pub struct CountedQueue {
    pub cluster_id: String,
    pub dlq_id: TopicId,
    pub sources: Vec<String>,
    /// The newest ledger revision that has led to a reconcile.
    pub ledger_revision: i64,
    /// Set while the queue has open messages, which a rewind could deliver again, or recent
    /// failures, whose rate is measured.
    pub sampled: Option<Arc<Queue>>,
}

/// The poller of one connection.
struct Poller {
    settings: Settings,
    queues: Mutex<PolledQueues>,
    /// Signals that a reconcile has added a counted queue.
    has_counted: Notify,
}

#[derive(Default)]
struct PolledQueues {
    ends: HashMap<QueueKey, LastEnds>,
    counted: HashMap<QueueKey, CountedQueue>,
    /// Whether the ledger could not be read since the last reconcile, which reports such errors.
    is_ledger_failing: bool,
}

impl Poller {
    /// Waits until `find` has something to poll.
    async fn until_counted<T>(&self, find: impl Fn(&PolledQueues) -> Option<T>) -> T {
        loop {
            let added = self.has_counted.notified();
            if let Some(found) = find(&self.queues.lock()) {
                return found;
            }
            added.await;
        }
    }
}

/// What the pollers of one Kafka cluster share.
#[derive(Default)]
struct ClusterTurns {
    /// One poll of the ledger covers the queues of all connections.
    ledger_polled_at: Mutex<Option<Instant>>,
    /// Concurrent requests for share groups' offsets stall their coordinator.
    sample: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Registry {
    by_connection: HashMap<Settings, Arc<Poller>>,
    /// The poller of each counted queue.
    by_queue: HashMap<QueueKey, Arc<Poller>>,
}

/// Clones share the pollers.
#[derive(Clone, Default)]
pub struct Pollers {
    registry: Arc<Mutex<Registry>>,
    new: Inbox<Arc<Poller>>,
    /// By cluster ID.
    clusters: IdleCache<String, Arc<ClusterTurns>>,
}

impl Pollers {
    /// Has the queue reconciled when its dead-letter topic no longer has these ends.
    pub fn watch_ends(&self, queue: QueueKey, settings: &Settings, topic: &str, ends: &[LogEnd]) {
        let registry = &mut self.registry.lock();
        let poller = self.poller(registry, settings);
        let ends = LastEnds::new(topic, ends);
        poller.queues.lock().ends.insert(queue, ends);
    }

    pub fn watch_count(&self, queue: QueueKey, settings: &Settings, counted: CountedQueue) {
        let registry = &mut self.registry.lock();
        let poller = self.poller(registry, settings);
        if let Some(earlier) = registry.by_queue.insert(queue.clone(), poller.clone()) {
            earlier.queues.lock().counted.remove(&queue);
        }
        let mut queues = poller.queues.lock();
        queues.counted.insert(queue, counted);
        queues.is_ledger_failing = false;
        poller.has_counted.notify_waiters();
    }

    pub fn forget_count(&self, queue: &QueueKey) {
        if let Some(poller) = self.registry.lock().by_queue.remove(queue) {
            poller.queues.lock().counted.remove(queue);
        }
    }

    /// Runs each poller on its own, so that a slow or unreachable connection delays no other.
    pub async fn run(&self, context: &Arc<Context>, ledgers: &LedgerCache) -> Infallible {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = running.next() => {}
                poller = self.new.next() => running.push(self.poll(context, ledgers, poller).boxed()),
            }
        }
    }

    /// Returns once the connection has no queue.
    async fn poll(&self, context: &Arc<Context>, ledgers: &LedgerCache, poller: Arc<Poller>) {
        let until_unused = async {
            while !self.remove_if_unused(&poller) {
                arrivals::poll_once(context, &poller).await;
            }
        };
        tokio::select! {
            biased;
            () = until_unused => {}
            never = ledger::poll(context, self, ledgers, &poller) => match never {},
            never = groups::poll(context, self, &poller) => match never {},
        }
    }

    fn poller(&self, registry: &mut Registry, settings: &Settings) -> Arc<Poller> {
        if let Some(poller) = registry.by_connection.get(settings) {
            return poller.clone();
        }
        let poller = Arc::new(Poller {
            settings: settings.clone(),
            queues: Mutex::default(),
            has_counted: Notify::new(),
        });
        registry
            .by_connection
            .insert(settings.clone(), poller.clone());
        self.new.send(poller.clone());
        poller
    }

    fn remove_if_unused(&self, poller: &Poller) -> bool {
        let mut registry = self.registry.lock();
        let queues = poller.queues.lock();
        let is_unused = queues.ends.is_empty() && queues.counted.is_empty();
        if is_unused {
            registry.by_connection.remove(&poller.settings);
        }
        is_unused
    }

    fn turns(&self, cluster_id: &str) -> Arc<ClusterTurns> {
        self.clusters
            .get_or_insert_with(cluster_id.into(), Arc::default)
    }
}
