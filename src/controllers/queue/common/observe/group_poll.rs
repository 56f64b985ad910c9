//! Samples the groups that have open messages or recent failures, and records their evidence in
//! the ledger.

use super::CountService;
use super::ledger_poll::poll_each_cluster;
use super::open_counts::SampledQueue;
use crate::api::QueueKind;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use redrive_core::backlog::OpenMessages;
use redrive_core::queue::Queue;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::sleep;

/// A group has to stop for a reset, which takes longer than this.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a sample, for each of its partitions. It bounds the load on the brokers, however
/// many queues there are.
const PAUSE_PER_PARTITION: Duration = Duration::from_millis(10);

impl CountService {
    /// Runs until it is dropped.
    pub(super) async fn poll_groups(&self, context: &Context) {
        poll_each_cluster(
            POLL_INTERVAL,
            || self.open_counts.groups_to_poll(),
            |_, queues| sample_all(context, queues),
        )
        .await;
    }
}

async fn sample_all(context: &Context, queues: Vec<SampledQueue>) {
    for SampledQueue {
        kind,
        dlq_id,
        queue,
    } in queues
    {
        let partitions = sample(context, &queue, dlq_id).await;
        record(context, kind, &queue, dlq_id).await;
        sleep(PAUSE_PER_PARTITION * partitions as u32).await;
    }
}

/// Runs before a status shows the count, because a user may rewind the group or restart the
/// operator right after.
pub(super) async fn secure_evidence(
    context: &Context,
    kind: QueueKind,
    queue: &Queue,
    open: &OpenMessages,
    turn: &Mutex<()>,
) {
    let tracker = context.backlogs.tracker(queue, open.dlq_id);
    if !tracker.has_sampled(&open.dead_letters).await {
        let _turn = turn.lock().await;
        sample(context, queue, open.dlq_id).await;
    }
    record(context, kind, queue, open.dlq_id).await;
}

/// Returns the number of partitions. Concurrent requests for share groups' offsets stall their
/// coordinator, so callers take turns.
async fn sample(context: &Context, queue: &Queue, dlq_id: TopicId) -> usize {
    match context.backlogs.tracker(queue, dlq_id).sample(queue).await {
        Ok(offsets) => offsets.len(),
        Err(error) => {
            // The next reconcile reports the error if it persists.
            tracing::debug!(queue.group, %error, "cannot sample the group's offsets");
            0
        }
    }
}

async fn record(context: &Context, kind: QueueKind, queue: &Queue, dlq_id: TopicId) {
    if context.leadership.is_held()
        && let Err(error) = Box::pin(
            context
                .backlogs
                .tracker(queue, dlq_id)
                .record(queue, dlq_id),
        )
        .await
    {
        tracing::warn!(queue.group, %error, "cannot record in the ledger which messages the group received again");
        context.metrics.failed(kind.singular(), "RecordRewind");
    }
}
