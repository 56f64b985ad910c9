//! Polls the ledgers, so that a queue is reconciled between resyncs when its entries have changed.

use super::CountService;
use crate::controllers::context::Context;
use crate::kafka::settings::Settings;
use futures::FutureExt;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::HashMap;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// A poll covers all queues of a cluster. Clusters without dead letters are not polled.
const LEDGER_POLL_INTERVAL: Duration = Duration::from_secs(2);

impl CountService {
    /// Runs until it is dropped.
    pub(super) async fn poll_ledgers(&self, context: &Context) {
        let poll = |cluster_id, settings| self.poll_ledger(context, cluster_id, settings);
        poll_each_cluster(
            LEDGER_POLL_INTERVAL,
            || self.open_counts.ledgers_to_poll(),
            poll,
        )
        .await;
    }

    async fn poll_ledger(&self, context: &Context, cluster_id: String, settings: Settings) {
        let counts = &self.open_counts;
        match self.ledgers.snapshot(context, &settings).await {
            Ok(snapshot) => counts.note_revisions(&cluster_id, snapshot.summary(), &context.queues),
            Err(error) => {
                // The next reconcile reports the error if it persists.
                tracing::debug!(cluster_id, %error, "cannot poll the ledger");
                counts.suspend_polling(&settings);
            }
        }
    }
}

/// Polls each of the `clusters` on its own, so that an unreachable one does not delay the others.
/// Runs until it is dropped.
pub(super) async fn poll_each_cluster<T, F: Future<Output = ()>>(
    period: Duration,
    clusters: impl Fn() -> HashMap<String, T>,
    poll: impl Fn(String, T) -> F,
) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut polls = FuturesUnordered::new();
    let mut in_flight = HashSet::<String>::new();
    loop {
        tokio::select! {
            Some(cluster_id) = polls.next() => {
                in_flight.remove::<String>(&cluster_id);
            }
            _ = ticks.tick() => {
                for (cluster_id, input) in clusters() {
                    if in_flight.insert(cluster_id.clone()) {
                        polls.push(poll(cluster_id.clone(), input).map(|()| cluster_id));
                    }
                }
            }
        }
    }
}
