//! Samples the groups that have open messages or recent failures, and records their evidence in
//! the ledger.

use super::{Poller, Pollers};
use crate::api::QueueKind;
use crate::controllers::context::Context;
use crate::controllers::queue_cache::QueueKey;
use crate::kafka::TopicId;
use crate::kafka::task::{self, Task};
use futures::FutureExt;
use redrive_core::backlog::OpenMessages;
use redrive_core::queue::Queue;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::{Duration, MissedTickBehavior, interval, sleep, timeout};

/// A group has to stop for a reset, which takes longer than this.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a sample, for each of its partitions. It bounds the load on the brokers, however
/// many queues there are.
const PAUSE_PER_PARTITION: Duration = Duration::from_millis(10);
/// A slower sample goes on in the background, so that one group's coordinator or one user's quota
/// does not hold up the others.
const TURN: Duration = Duration::from_secs(1);

pub async fn poll(context: &Arc<Context>, pollers: &Pollers, poller: &Poller) -> Infallible {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut slow = HashMap::<QueueKey, Task<usize>>::new();
    loop {
        ticks.tick().await;
        slow.retain(|_, task| task.now_or_never().is_none());
        let sampled = poller.until_counted(|queues| {
            let mut sampled = Vec::new();
            for (key, it) in &queues.counted {
                sampled.extend(
                    it.sampled
                        .clone()
                        .map(|queue| (key.clone(), it.dlq_id, queue)),
                );
            }
            (!sampled.is_empty()).then_some(sampled)
        });

        for (key, dlq_id, queue) in sampled.await {
            if slow.contains_key(&key) {
                continue;
            }
            let turns = pollers.turns(&queue.cluster_id);
            let _turn = turns.sample.lock().await;
            let (context, kind) = (context.clone(), key.kind);
            let mut task = task::spawn(async move {
                let partitions = sample(&context, &queue, dlq_id).await;
                record(&context, kind, &queue, dlq_id).await;
                partitions
            });
            match timeout(TURN, &mut task).await {
                Ok(partitions) => sleep(PAUSE_PER_PARTITION * partitions as u32).await,
                Err(_) => _ = slow.insert(key, task),
            }
        }
    }
}

/// Runs before a status shows the count, because a user may rewind the group or restart the
/// operator right after.
pub async fn secure_evidence(
    context: &Context,
    kind: QueueKind,
    queue: &Queue,
    open: &OpenMessages,
    turn: &Mutex<()>,
) {
    let tracker = context.backlogs.tracker(queue, open.dlq_id);
    if !tracker.has_sampled(&open.dead_letters).await {
        let _turn = timeout(TURN, turn.lock()).await;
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
