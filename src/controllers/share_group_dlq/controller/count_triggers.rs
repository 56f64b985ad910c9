//! Reconciles a queue between resyncs when its count of open messages has finished or its ledger entries have changed.

use super::Controller;
use crate::controllers::share_group_dlq::observe::open_counts::QueueName;
use crate::kafka::settings::Settings;
use crate::ledger::LedgerSummary;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::HashSet;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

/// A poll covers all queues of a cluster. Clusters without dead letters are not polled.
const LEDGER_POLL_INTERVAL: Duration = Duration::from_secs(2);

impl Controller {
    /// Runs until it is dropped.
    pub(super) async fn run_count_triggers(&self, mut outdated: mpsc::UnboundedReceiver<QueueName>) {
        let mut ticks = interval(LEDGER_POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Each cluster has its own poll, so that an unreachable one does not delay the others.
        let mut polls = FuturesUnordered::new();
        let mut in_flight = HashSet::<String>::new();
        loop {
            tokio::select! {
                Some(queue) = outdated.recv() => self.enqueue_by_name(&queue),
                Some(cluster_id) = polls.next() => {
                    in_flight.remove::<String>(&cluster_id);
                }
                _ = ticks.tick() => {
                    for (cluster_id, settings) in self.caches.open_counts.ledgers_to_poll() {
                        if in_flight.insert(cluster_id.clone()) {
                            polls.push(self.poll_ledger(cluster_id, settings));
                        }
                    }
                }
            }
        }
    }

    /// Returns `cluster_id` when it is done.
    async fn poll_ledger(&self, cluster_id: String, settings: Settings) -> String {
        let counts = &self.caches.open_counts;
        let admin = self.context.clusters.admin(&settings);
        let note = |summary: &LedgerSummary| counts.note_revisions(&cluster_id, |dlq| summary.revision(dlq));
        if let Err(error) =
            self.caches.ledgers.inspect(&settings, &admin, &self.context.config.ledger_topic, note).await
        {
            // The next reconcile reports the error if it persists.
            tracing::debug!(cluster_id, %error, "cannot poll the ledger");
            counts.suspend_polling(&cluster_id);
        }
        cluster_id
    }

    fn enqueue_by_name(&self, queue: &QueueName) {
        for key in &self.index.in_group(&queue.group) {
            let object = &key.1;
            if object.name == queue.name && object.namespace.as_ref() == Some(&queue.namespace) {
                self.enqueue(key);
            }
        }
    }
}
