//! Reconciles each ConsumerGroupDLQ when its spec changes, and at least once per resync interval.

use super::observe::{Caches, observe};
use super::{KIND, plan};
use crate::api::{ConsumerGroupDLQ, ConsumerGroupDLQStatus, Time};
use crate::controllers::context::Context;
use crate::controllers::queue_common::observe::Counter;
use crate::controllers::queue_common::observe::open_counts::QueueName;
use crate::controllers::queue_common::status::{count_failure, publish_events};
use crate::controllers::queue_common::{auto_replay, until_next_resync};
use crate::runtime::{Outcome, Shutdown, apply_status, backoff, spawn_reconcile, watch_when_installed};
use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use kube::core::DeserializeGuard;
use kube::runtime::controller::{self, Action};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::watcher::{self, Event};
use kube::runtime::{Config, Predicate, WatchStreamExt, predicates};
use kube::{Api, Resource, ResourceExt};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use thiserror::Error;
use tokio::sync::{Semaphore, mpsc};

type Guarded = DeserializeGuard<ConsumerGroupDLQ>;

/// The limit on concurrent reconciles. It is high because their Kafka requests are batched together.
const MAX_RECONCILES: u16 = 500;
const MAX_STATUS_WRITES: usize = 32;
/// The delay before retrying a reconcile that was based on a stale object.
const CONFLICT_DELAY: Duration = Duration::from_millis(300);

#[derive(Debug, Error)]
enum ReconcileError {
    #[error("cannot write the status: {0}")]
    StatusWriteFailed(#[source] Box<kube::Error>),
    #[error("the lease was lost during the reconcile")]
    LeaseLost,
    #[error("the reconcile task panicked or was aborted")]
    TaskFailed,
}

impl ReconcileError {
    /// Returns the `kind` label of the error metric, which has the same values as for a ShareGroupDLQ.
    fn kind(&self) -> &'static str {
        match self {
            Self::StatusWriteFailed(_) => "WriteStatus",
            Self::LeaseLost => "KeepLease",
            Self::TaskFailed => "FinishReconcile",
        }
    }
}

struct Controller {
    context: Arc<Context>,
    caches: Caches,
    /// The number of consecutive failures of each object that has any, by UID.
    failures: Mutex<HashMap<String, u32>>,
    status_write_permits: Semaphore,
    /// The start time, to which all resyncs are aligned.
    started_at: Instant,
}

/// A watch on one namespace, or on all of them.
struct Watch {
    api: Api<Guarded>,
    writer: Writer<Guarded>,
    requests: mpsc::UnboundedReceiver<ObjectRef<Guarded>>,
}

type Trigger = (Store<Guarded>, mpsc::UnboundedSender<ObjectRef<Guarded>>);

/// Runs until `shutdown`, then finishes the reconciles in flight.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let mut triggers = vec![];
    let mut watches = vec![];
    for api in context.watched::<Guarded>() {
        let (store, writer) = reflector::store();
        let (sender, requests) = mpsc::unbounded_channel();
        triggers.push((store, sender));
        watches.push(Watch { api, writer, requests });
    }
    context.metrics.watch_consumer_queues(triggers.iter().map(|(store, _)| store.clone()).collect());
    let (outdated_sender, outdated) = mpsc::unbounded_channel();
    let controller = Arc::new(Controller {
        context,
        caches: Caches::new(Counter::new(KIND, outdated_sender)),
        failures: Mutex::default(),
        status_write_permits: Semaphore::new(MAX_STATUS_WRITES),
        started_at: Instant::now(),
    });
    let tasks = watches.into_iter().map(|watch| controller.clone().run_watch(watch, shutdown.clone()));
    tokio::select! {
        _ = join_all(tasks) => {}
        () = controller.caches.counter.poll(&controller.context) => {}
        () = enqueue_outdated(outdated, &triggers) => {}
    }
}

/// Reconciles each queue whose count has finished, or that has new dead letters or ledger entries.
async fn enqueue_outdated(mut outdated: mpsc::UnboundedReceiver<QueueName>, triggers: &[Trigger]) {
    while let Some(queue) = outdated.recv().await {
        let object = ObjectRef::new(&queue.name).within(&queue.namespace);
        if let Some((_, sender)) = triggers.iter().find(|(store, _)| store.get(&object).is_some()) {
            // A closed channel means that the watch has shut down, so there is nothing to reconcile.
            let _ = sender.send(object);
        }
    }
}

impl Controller {
    async fn run_watch(self: Arc<Self>, Watch { api, writer, mut requests }: Watch, shutdown: Shutdown) {
        let store = writer.as_reader();
        let listed = store.clone();
        let changed = watch_when_installed(api)
            .default_backoff()
            .modify(|object| object.meta_mut().managed_fields = None)
            .reflect(writer)
            .map_ok(move |event| stream::iter(stored_objects(&listed, event)).map(Ok))
            .try_flatten()
            // The controller's own status writes must not trigger a reconcile.
            .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default());
        let runner = kube::runtime::Controller::for_stream(changed, store.clone())
            .with_config(Config::default().concurrency(MAX_RECONCILES))
            .reconcile_on(stream::poll_fn(move |task| requests.poll_recv(task)))
            .graceful_shutdown_on(shutdown.clone().requested())
            .run(reconcile, on_error, self.clone())
            .map(|result| self.record_result(result))
            .collect::<()>();
        // The runner waits for the first list, which never arrives if the kind is not installed.
        let shutdown_before_first_list = async {
            shutdown.requested().await;
            if store.wait_until_ready().now_or_never().is_some() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = runner => {}
            () = shutdown_before_first_list => {}
        }
    }

    async fn reconcile(&self, object: &ConsumerGroupDLQ) -> Result<Action, ReconcileError> {
        if object.meta().deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        let observed = observe(&self.context, &self.caches, object).await;
        let mut plan = plan::plan(object, &observed);
        let mut next_run = None;
        if auto_replay::applies_to(object) {
            let is_ready = plan.checks.ready().is_true();
            let stage = auto_replay::reconcile(&self.context, object, plan.count.as_deref(), is_ready);
            (plan.auto_replay, next_run) = Box::pin(stage).await;
        }
        let status = plan.status(object, &Time(jiff::Timestamp::now()));
        let has_changed = object.status.as_ref() != Some(&status);
        if has_changed && !self.write_status(object, &status).await? {
            return Ok(Action::requeue(CONFLICT_DELAY));
        }
        count_failure(&self.context, &plan.checks);
        publish_events(&self.context, object, &plan.checks, object.status.as_ref(), &status, plan.is_retry);
        if plan.is_retry {
            self.context.metrics.reconciled(KIND.singular(), Outcome::Failed);
            return Ok(Action::requeue(self.failed(object)));
        }
        self.failures.lock().remove(&object.uid().unwrap_or_default());
        let outcome = if has_changed { Outcome::Changed } else { Outcome::Unchanged };
        self.context.metrics.reconciled(KIND.singular(), outcome);
        // Open messages are counted only once the stored status names the cluster, and writing it triggers no reconcile.
        if status.broker.is_some() && object.status.as_ref().is_none_or(|stored| stored.broker.is_none()) {
            return Ok(Action::requeue(CONFLICT_DELAY));
        }
        let interval = auto_replay::resync_interval(object, self.context.config.resync());
        Ok(Action::requeue(until_next_resync(interval, self.started_at.elapsed()).min(next_run.unwrap_or(interval))))
    }

    /// Returns false if the object has changed or is gone.
    async fn write_status(
        &self,
        object: &ConsumerGroupDLQ,
        status: &ConsumerGroupDLQStatus,
    ) -> Result<bool, ReconcileError> {
        let _permit = self.status_write_permits.acquire().await;
        // A process that lost the lease must not overwrite the new leader's status.
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }
        match Box::pin(apply_status(&self.context.client, object, object.resource_version(), status)).await {
            Ok(_) => Ok(true),
            Err(kube::Error::Api(response)) if response.is_not_found() || response.is_conflict() => Ok(false),
            Err(error) => Err(ReconcileError::StatusWriteFailed(Box::new(error))),
        }
    }

    /// Counts a consecutive failure and returns the backoff delay.
    fn failed(&self, object: &impl ResourceExt) -> Duration {
        let mut failures = self.failures.lock();
        let count = failures.entry(object.uid().unwrap_or_default()).or_default();
        *count = count.saturating_add(1);
        backoff(*count)
    }

    fn record_result(
        &self,
        result: Result<(ObjectRef<Guarded>, Action), controller::Error<ReconcileError, watcher::Error>>,
    ) {
        let metrics = &self.context.metrics;
        match result {
            Ok(_) => {}
            // Every object has a requeue pending, so this follows each deletion.
            Err(controller::Error::ObjectNotFound(deleted)) => {
                self.caches.counter.open_counts.forget(deleted.namespace.as_deref().unwrap_or_default(), &deleted.name);
                self.failures.lock().remove(deleted.extra.uid.as_deref().unwrap_or_default());
            }
            Err(controller::Error::ReconcilerFailed(error, object)) => {
                tracing::warn!(%error, %object, "reconcile failed, retrying");
                metrics.failed(KIND.singular(), error.kind());
                metrics.reconciled(KIND.singular(), Outcome::Failed);
            }
            Err(error) => {
                tracing::warn!(%error, "watching ConsumerGroupDLQs failed, retrying");
                metrics.failed(KIND.singular(), "Watch");
            }
        }
    }
}

/// Returns the objects that the event added to the store. A list reaches the store only with its last page.
fn stored_objects(store: &Store<Guarded>, event: Event<Guarded>) -> Vec<Guarded> {
    match event {
        Event::Apply(object) => vec![object],
        Event::InitDone => store.state().into_iter().map(Arc::unwrap_or_clone).collect(),
        Event::Init | Event::InitApply(_) | Event::Delete(_) => vec![],
    }
}

fn reconcile(object: Arc<Guarded>, controller: Arc<Controller>) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    let work = async move {
        match &object.0 {
            Ok(parsed) => controller.reconcile(parsed).await,
            Err(error) => {
                controller.context.report_invalid_object(KIND.singular(), &*object, error);
                Ok(Action::await_change())
            }
        }
    };
    spawn_reconcile(work).map(|result| result.unwrap_or(Err(ReconcileError::TaskFailed))).boxed()
}

fn on_error(object: Arc<Guarded>, _: &ReconcileError, controller: Arc<Controller>) -> Action {
    Action::requeue(controller.failed(&*object))
}
