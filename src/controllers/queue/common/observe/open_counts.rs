//! Counts each queue's open messages in the background, and keeps the last result.

use super::count_inputs::{self, CountInputs};
use super::count_state::CountState;
use super::poller::secure_evidence;
use super::snapshot::{OpenCount, OpenSummary};
use super::wrong_sends;
use crate::controllers::context::Context;
use crate::controllers::queue_cache::QueueKey;
use crate::kafka::TopicId;
use crate::kafka::task::{self, Task};
use futures::FutureExt;
use parking_lot::Mutex;
use redrive_core::backlog::{BacklogKey, Backlogs, LastCount, OpenMessages};
use redrive_core::cache::IdleCache;
use redrive_core::error::ScanError;
use redrive_core::queue::Queue;
use redrive_core::queue::related::describe_unread;
use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Duration, Instant, sleep_until, timeout};

/// Large counts wait for memory while they hold one of these permits, so there are enough for the
/// small ones too.
const MAX_COUNTS: usize = 32;
/// How long a reconcile waits for a count that it started. A small queue then needs only one status
/// write.
const COUNT_WAIT: Duration = Duration::from_secs(1);
/// How long a count may run before other queues get a turn. It doubles with each turn, so that a
/// slow read can finish.
const FIRST_TURN: Duration = Duration::from_secs(30);
/// How long a finished count waits for a sample of its group, whose coordinator may be down.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for reading the sources' log starts. Corrections wait for this read.
const SOURCES_TIMEOUT: Duration = Duration::from_secs(5);

/// Dropping it cancels the count.
struct RunningCount {
    _task: Task<()>,
    /// Delivers the summary, the error, or the count's panic.
    result: oneshot::Receiver<std::thread::Result<Result<OpenSummary, String>>>,
}

struct QueueCount {
    group: String,
    dlq_id: TopicId,
    state: CountState,
    running: Option<RunningCount>,
    /// Requests a reconcile when a failed count is due again.
    retry: Option<Task<()>>,
    memory: Option<CountMemory>,
}

/// Frees what has been counted when the queue is deleted or changes.
struct CountMemory {
    backlogs: Backlogs,
    key: BacklogKey,
}

impl Drop for CountMemory {
    fn drop(&mut self) {
        self.backlogs.forget(&self.key);
    }
}

impl QueueCount {
    fn new(group: &str, dlq_id: TopicId) -> Self {
        Self {
            group: group.into(),
            dlq_id,
            state: CountState::default(),
            running: None,
            retry: None,
            memory: None,
        }
    }

    /// A panic of the count resumes here, so that the queue's reconcile reports it.
    fn collect_result(&mut self) {
        let Some(Ok(result)) = self
            .running
            .as_mut()
            .map(|running| running.result.try_recv())
        else {
            return;
        };
        self.running = None;
        match result {
            Ok(summary) => self.state.finish(summary, Instant::now()),
            Err(panic) => {
                self.state
                    .finish(Err("the count has panicked".into()), Instant::now());
                resume_unwind(panic);
            }
        }
    }
}

/// Has an entry for each queue with dead letters. Clones share them.
#[derive(Clone)]
pub struct OpenCounts {
    entries: Arc<Mutex<HashMap<QueueKey, QueueCount>>>,
    permits: Arc<Semaphore>,
    /// By cluster ID.
    sample_turns: IdleCache<String, Arc<tokio::sync::Mutex<()>>>,
}

impl Default for OpenCounts {
    fn default() -> Self {
        Self {
            entries: Arc::default(),
            permits: Arc::new(Semaphore::new(MAX_COUNTS)),
            sample_turns: IdleCache::default(),
        }
    }
}

impl OpenCounts {
    /// Returns the queue's latest count, and starts a new one if that may be out of date. The queue
    /// is enqueued when that count has finished, or is due for a retry.
    pub async fn get(
        &self,
        context: &Context,
        name: QueueKey,
        queue: Queue,
        dlq_id: TopicId,
        mut inputs: CountInputs,
        last_count: LastCount,
    ) -> OpenCount {
        let group = queue.group.clone();
        let key = context.backlogs.keep_alive(&queue, dlq_id);
        let needed_sources = self.with_entry(&name, &group, dlq_id, |entry| {
            if entry.memory.as_ref().is_none_or(|memory| memory.key != key) {
                entry.memory = Some(CountMemory {
                    backlogs: context.backlogs.clone(),
                    key,
                });
            }
            entry.state.needed_sources()
        });
        let sources = timeout(
            SOURCES_TIMEOUT,
            count_inputs::read_sources(&queue.admin, &needed_sources),
        )
        .await;
        let sources = sources.map_err(|elapsed| elapsed.to_string());
        let sources = sources.and_then(|read| read.map_err(|error| error.to_string()));
        let are_sources_unknown = sources.is_err();
        match sources {
            Ok(sources) => inputs.needed_sources = sources,
            Err(error) => {
                tracing::warn!(
                    queue.group,
                    error,
                    "cannot check whether the original records still exist"
                );
                context
                    .metrics
                    .failed(name.kind.singular(), "ReadDeadLetter");
            }
        }

        let can_start_at_once = self.permits.available_permits() > 0;
        let done = self.with_entry(&name, &group, dlq_id, |entry| {
            let is_due = entry.state.is_due(&inputs, Instant::now());
            is_due.then(|| self.start(context, &name, entry, queue, inputs.clone(), last_count))
        });
        if let Some(done) = done
            && can_start_at_once
        {
            // After a timeout, the count requests another reconcile when it finishes.
            let _ = timeout(COUNT_WAIT, done).await;
        }
        let mut count = self.with_entry(&name, &group, dlq_id, |entry| {
            entry.retry = entry
                .state
                .retry_at()
                .map(|at| reconcile_at(context, name.clone(), at));
            entry.state.report(&inputs, Instant::now())
        });
        if let OpenCount::Counted { is_provisional, .. } = &mut count {
            *is_provisional |= are_sources_unknown;
        }
        count
    }

    pub fn forget(&self, queue: &QueueKey) {
        self.entries.lock().remove(queue);
    }

    /// Runs `update` on the queue's entry. The entry is reset if the queue has another topic or
    /// group now.
    fn with_entry<T>(
        &self,
        name: &QueueKey,
        group: &str,
        dlq_id: TopicId,
        update: impl FnOnce(&mut QueueCount) -> T,
    ) -> T {
        let mut entries = self.entries.lock();
        let entry = entries
            .entry(name.clone())
            .or_insert_with(|| QueueCount::new(group, dlq_id));
        if entry.dlq_id != dlq_id || entry.group != group {
            *entry = QueueCount::new(group, dlq_id);
        }
        entry.collect_result();
        update(entry)
    }

    /// Returns a receiver that completes with the count. If it has been dropped by then, the queue
    /// is reconciled again.
    fn start(
        &self,
        context: &Context,
        name: &QueueKey,
        entry: &mut QueueCount,
        queue: Queue,
        inputs: CountInputs,
        last_count: LastCount,
    ) -> oneshot::Receiver<()> {
        let (result_sender, result) = oneshot::channel();
        let (done_sender, done) = oneshot::channel();
        let start_at = entry.state.start(inputs, Instant::now());
        let name = name.clone();
        let context = Box::new(context.clone());
        let turn = self
            .sample_turns
            .get_or_insert_with(queue.cluster_id.clone(), Arc::default);
        let controller = name.kind.singular();
        let permits = self.permits.clone();
        let task = task::spawn(async move {
            sleep_until(start_at).await;
            let count = async {
                let (open, summary) =
                    count_in_turns(&context.backlogs, &queue, &last_count, &permits).await?;
                report_unread_topics(&context, &name, &queue, open.dlq_id);
                Box::pin(wrong_sends::reopen(&context, &name, &queue, open.dlq_id)).await?;
                if timeout(
                    EVIDENCE_TIMEOUT,
                    Box::pin(secure_evidence(&context, name.kind, &queue, &open, &turn)),
                )
                .await
                .is_err()
                {
                    tracing::debug!(
                        queue.group,
                        "the count is shown before the group was sampled, because that is slow"
                    );
                }
                Ok::<_, ScanError>(summary)
            };
            let counted = AssertUnwindSafe(count).catch_unwind().await;
            if let Ok(Err(error)) = &counted {
                tracing::warn!(queue.group, %error, "cannot count the open messages");
                context.metrics.failed(controller, "ReadDeadLetter");
            }
            if result_sender
                .send(counted.map(|result| result.map_err(|error| error.to_string())))
                .is_ok()
                && done_sender.send(()).is_err()
            {
                context.queues.enqueue(&name);
            }
        });
        entry.running = Some(RunningCount {
            _task: task,
            result,
        });
        done
    }
}

fn reconcile_at(context: &Context, queue: QueueKey, at: Instant) -> Task<()> {
    let queues = context.queues.clone();
    task::spawn(async move {
        sleep_until(at).await;
        queues.enqueue(&queue);
    })
}

/// Nobody reads the previews of automatic replay, so the queue gets an Event.
fn report_unread_topics(context: &Context, name: &QueueKey, queue: &Queue, dlq_id: TopicId) {
    for topic in context.backlogs.tracker(queue, dlq_id).take_newly_unread() {
        if let Some(object) = context.queues.read(name, |it| it.object_reference()) {
            context
                .events
                .warning(&object, "TopicUnread", "Count", describe_unread(&topic));
        }
    }
}

async fn count_in_turns(
    backlogs: &Backlogs,
    queue: &Queue,
    last_count: &LastCount,
    permits: &Semaphore,
) -> Result<(Arc<OpenMessages>, OpenSummary), ScanError> {
    let mut turn = FIRST_TURN;
    loop {
        let _permit = permits.acquire().await;
        // The future is boxed so that the counts that wait for a permit stay small.
        if let Ok(counted) = timeout(turn, Box::pin(backlogs.count(queue))).await {
            let open = counted?;
            let summary =
                OpenSummary::new(&open, Box::pin(last_count.deletions(queue, &open)).await?);
            return Ok((open, summary));
        }
        turn = turn.saturating_mul(2);
    }
}
