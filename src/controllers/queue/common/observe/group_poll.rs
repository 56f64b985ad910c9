//! Samples the groups that have open messages, and records their rewinds in the ledger.

use super::CountService;
use super::ledger_poll::poll_each_cluster;
use crate::api::QueueKind;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use redrive_core::queue::Queue;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// A group has to stop for a reset, which takes longer than this.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a sample, for each of its partitions. It bounds the load on the brokers, however many queues there are.
const PAUSE_PER_PARTITION: Duration = Duration::from_millis(10);

impl CountService {
    /// Runs until it is dropped.
    pub(super) async fn poll_groups(&self, context: &Context) {
        poll_each_cluster(POLL_INTERVAL, || self.open_counts.groups_to_poll(), |_, queues| sample_all(context, queues))
            .await;
    }
}

/// Concurrent requests for a share group's offsets stall its coordinator, so the groups take turns.
async fn sample_all(context: &Context, queues: Vec<(QueueKind, TopicId, Arc<Queue>)>) {
    for (kind, dlq_id, queue) in queues {
        let tracker = context.backlogs.tracker(&queue, dlq_id);
        let partitions = match tracker.sample(&queue).await {
            Ok(offsets) => offsets.len(),
            Err(error) => {
                // The next reconcile reports the error if it persists.
                tracing::debug!(queue.group, %error, "cannot sample the group's offsets");
                0
            }
        };
        if context.leadership.is_held()
            && let Err(error) = Box::pin(tracker.record(&queue, dlq_id)).await
        {
            tracing::warn!(queue.group, %error, "cannot record a rewind in the ledger");
            context.metrics.failed(kind.singular(), "RecordRewind");
        }
        sleep(PAUSE_PER_PARTITION * partitions as u32).await;
    }
}
