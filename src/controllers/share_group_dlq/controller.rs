//! Reconciles each ShareGroupDLQ when its spec changes, and at least once per resync interval.

mod finalizer;
mod object_state;

use self::object_state::ObjectStates;
use super::apply::{self, Applied};
use super::observe::object_index::{Guarded, ObjectIndex, ObjectKey};
use super::observe::snapshot::{KafkaObservation, Observed, RecentActivity};
use super::observe::{self, Caches};
use super::plan::{self, Plan, Requeue};
use super::{CONTROLLER, status};
use crate::api::{QueueKind, ShareGroupDLQ, ShareGroupDLQStatus};
use crate::controllers::context::Context;
use crate::controllers::queue_common::observe::Counter;
use crate::controllers::queue_common::observe::open_counts::QueueName;
use crate::controllers::queue_common::{auto_replay, until_next_resync};
use crate::runtime::{Outcome, Shutdown, spawn_reconcile, throttled, watch_config};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use kube::core::DeserializeGuard;
use kube::runtime::controller::{self, Action, ReconcileRequest};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::watcher::{self, Event, watcher};
use kube::runtime::{Config, Predicate, WatchStreamExt, applier, predicates};
use kube::{Api, Resource};
use std::sync::Arc;
use std::time::{Duration, Instant};
use thiserror::Error;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

/// The limit on concurrent reconciles. It is high because their Kafka requests are batched together. Rarely used futures are
/// boxed, or every reconcile would reserve memory for them.
const MAX_RECONCILES: u16 = 1000;
/// The limit on new specs being applied at once. With thousands of topics a broker takes milliseconds per change, so more
/// would only queue up there, get retried, and look like drift.
const MAX_NEW_SPECS: usize = 400;
/// The runner is [`throttled`] while more than this many new specs are in flight.
const THROTTLE_THRESHOLD: usize = 50;
const MAX_STATUS_WRITES: usize = 32;

/// The delay before checking that a change is visible in Kafka.
const SHORT_REQUEUE: Duration = Duration::from_millis(300);

/// How long busy brokers may take to make a change visible.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(8);
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Error)]
enum ReconcileError {
    #[error("cannot write the status: {0}")]
    StatusWriteFailed(#[source] Box<kube::Error>),
    #[error("cannot write the finalizers: {0}")]
    FinalizerWriteFailed(#[source] Box<kube::Error>),
    #[error("cannot list DLQReplays: {0}")]
    ReplayListFailed(#[source] Box<kube::Error>),
    #[error("cannot check whether the object still exists: {0}")]
    ExistenceCheckFailed(#[source] Box<kube::Error>),
    #[error("the API server did not respond in time")]
    ApiTimeout,
    #[error("the lease was lost during the reconcile")]
    LeaseLost,
    #[error("the reconcile task panicked or was aborted")]
    TaskFailed,
}

impl ReconcileError {
    /// Returns whether another client updated or deleted the object concurrently.
    fn is_conflict(&self) -> bool {
        matches!(self, Self::FinalizerWriteFailed(error) if matches!(&**error, kube::Error::Api(status) if status.is_conflict()))
    }

    /// Returns the `kind` label of the error metric. The values are released and alerts depend on them, so they stay even
    /// where they differ from the variant's name.
    fn kind(&self) -> &'static str {
        match self {
            Self::StatusWriteFailed(_) => "WriteStatus",
            Self::FinalizerWriteFailed(_) => "WriteFinalizers",
            Self::ReplayListFailed(_) => "AskReplays",
            Self::ExistenceCheckFailed(_) => "AskWhetherGone",
            Self::ApiTimeout => "AwaitAnswer",
            Self::LeaseLost => "KeepLease",
            Self::TaskFailed => "FinishReconcile",
        }
    }
}

struct Controller {
    context: Arc<Context>,
    caches: Caches,
    states: ObjectStates,
    new_spec_permits: Semaphore,
    status_write_permits: Semaphore,
    /// The start time, to which all resyncs are aligned.
    started_at: Instant,
    index: ObjectIndex,
    /// One channel per watch for requesting a reconcile.
    triggers: Vec<mpsc::UnboundedSender<ReconcileRequest<Guarded>>>,
}

/// A watch on one namespace, or on all of them.
struct Watch {
    api: Api<Guarded>,
    store: Store<Guarded>,
    writer: Writer<Guarded>,
    requests: mpsc::UnboundedReceiver<ReconcileRequest<Guarded>>,
}

/// Runs until `shutdown`, then finishes the reconciles in flight.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let mut stores = vec![];
    let mut triggers = vec![];
    let mut watches = vec![];
    for api in context.watched::<Guarded>() {
        let (store, writer) = reflector::store();
        let (trigger, requests) = mpsc::unbounded_channel();
        stores.push(store.clone());
        triggers.push(trigger);
        watches.push(Watch { api, store, writer, requests });
    }
    context.metrics.watch_queues(stores.clone());
    let (outdated_sender, outdated) = mpsc::unbounded_channel();
    let controller = Arc::new(Controller {
        context,
        caches: Caches::new(Counter::new(QueueKind::ShareGroupDLQ, outdated_sender)),
        states: ObjectStates::default(),
        new_spec_permits: Semaphore::new(MAX_NEW_SPECS),
        status_write_permits: Semaphore::new(MAX_STATUS_WRITES),
        started_at: Instant::now(),
        index: ObjectIndex::new(stores),
        triggers,
    });
    let tasks = watches
        .into_iter()
        .enumerate()
        .map(|(watch, input)| controller.clone().run_watch(watch, input, shutdown.clone()));
    // The triggers keep running during the last reconciles, which may be waiting for a ledger poll's lock.
    tokio::select! {
        _ = futures::future::join_all(tasks) => {}
        () = controller.caches.counter.poll(&controller.context) => {}
        () = controller.enqueue_outdated(outdated) => {}
    }
}

impl Controller {
    /// Watches and reconciles the objects of one watch.
    async fn run_watch(self: Arc<Self>, watch: usize, input: Watch, shutdown: Shutdown) {
        let Watch { api, store, writer, requests } = input;
        let changed = watcher(api, watch_config())
            .default_backoff()
            .modify(|object| object.meta_mut().managed_fields = None)
            .reflect(writer)
            .inspect_ok(|event| self.handle_event(watch, event))
            .map_ok(|event| stream::iter(self.stored_objects(watch, event)).map(Arc::unwrap_or_clone).map(Ok))
            .try_flatten()
            // The controller's own status writes must not trigger a reconcile.
            .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default())
            .take_until(shutdown.clone().requested())
            .map(|changed| match changed {
                Ok(object) => self.enqueue(&(watch, ObjectRef::from_obj(&object))),
                Err(error) => self.record_result(Err(controller::Error::QueueError(error))),
            });
        let requests = stream::unfold(requests, |mut requests| async {
            requests.recv().await.map(|request| (Ok(request), requests))
        });
        let queue = requests.take_until(shutdown.requested());
        let config = Config::default().concurrency(MAX_RECONCILES);
        let results =
            applier(reconcile, on_error, self.clone(), store, queue, config).map(|result| self.record_result(result));
        let is_busy = || MAX_NEW_SPECS - self.new_spec_permits.available_permits() > THROTTLE_THRESHOLD;
        // The watch is polled separately from the runner because it yields one event at a time.
        tokio::join!(changed.collect::<()>(), throttled(results.collect::<()>(), is_busy));
    }

    /// Returns the objects that the event added to the store. A list reaches the store only with its last page. A reconcile
    /// requested before that would not find a new object and would never be retried.
    fn stored_objects(&self, watch: usize, event: Event<Guarded>) -> Vec<Arc<Guarded>> {
        match event {
            Event::Apply(object) => vec![Arc::new(object)],
            Event::InitDone => self.index.list(watch),
            Event::Init | Event::InitApply(_) | Event::Delete(_) => vec![],
        }
    }

    /// Updates the index and enqueues other objects for the same group. They take over when this one is deleted, and they
    /// need to see changes to its `deletionPolicy`.
    fn handle_event(&self, watch: usize, event: &Event<Guarded>) {
        self.index.update(watch, event);
        match event {
            Event::Apply(guarded @ DeserializeGuard(Ok(object))) => {
                self.states.record_watch_event(object);
                if has_new_spec(object) {
                    let this = ObjectRef::from_obj(guarded);
                    let same_group = self.index.in_group(&object.spec.group_id);
                    same_group.iter().filter(|key| key.1 != this).for_each(|other| self.enqueue(other));
                }
            }
            Event::Delete(deleted) => {
                self.enqueue(&(watch, ObjectRef::from_obj(deleted)));
                let Ok(deleted) = &deleted.0 else { return };
                self.index.in_group(&deleted.spec.group_id).iter().for_each(|other| self.enqueue(other));
            }
            _ => {}
        }
    }

    fn enqueue(&self, (watch, object): &ObjectKey) {
        // A closed channel means that the watch has shut down, so there is nothing to reconcile.
        let _ = self.triggers[*watch].send(object.clone().into());
    }

    /// Reconciles each queue whose count has finished, or that has new dead letters or ledger entries.
    async fn enqueue_outdated(&self, mut outdated: mpsc::UnboundedReceiver<QueueName>) {
        while let Some(queue) = outdated.recv().await {
            for key in &self.index.in_group(&queue.group) {
                let object = &key.1;
                if object.name == queue.name && object.namespace.as_ref() == Some(&queue.namespace) {
                    self.enqueue(key);
                }
            }
        }
    }

    async fn reconcile(&self, object: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        self.index.wait_until_synced().await;
        if object.meta().deletion_timestamp.is_some() {
            return Box::pin(self.delete(object)).await;
        }
        if !self.sync_finalizer(object).await? {
            return Ok(Action::await_change());
        }
        let latest = self.states.latest(object);
        let current = latest.as_deref().unwrap_or(object);
        let permit = if has_new_spec(current) { self.new_spec_permits.acquire().await.ok() } else { None };
        let (mut plan, mut applied) = self.reconcile_once(current).await?;
        let has_changed = applied.completed > 0;
        let mut updated = None;
        if plan.requeue == Requeue::Soon && has_changed && applied.failure.is_none() {
            // Report the change and its outcome in one status write. When many objects are created at once, the API server
            // is the bottleneck.
            let updated = updated.insert(Box::new(current.with_status(status::build(current, &plan, &applied))));
            (plan, applied) = self.reconcile_after_change(updated, &plan).await?;
        }
        drop(permit);
        let mut next_run = None;
        if auto_replay::applies_to(current) {
            let is_ready = plan.checks.ready().is_true();
            (plan.auto_replay, next_run) =
                Box::pin(auto_replay::reconcile(&self.context, current, plan.count.as_deref(), is_ready)).await;
        }
        let object = updated.as_deref().unwrap_or(current);
        let written = self.report(object, current.status.as_ref(), &plan, &applied).await?;
        if has_changed && !written && Box::pin(self.is_gone(object)).await? {
            let deleted = object.with_status(status::build(object, &plan, &applied));
            return Box::pin(self.clean_up_after_deletion(deleted)).await;
        }
        self.context.metrics.reconciled(CONTROLLER, outcome(&plan, &applied, written));
        Ok(Action::requeue(self.requeue_delay(object, &plan, &applied, next_run)))
    }

    /// Waits for the `previous` plan's changes to become visible, so that they are not repeated or reported as pending.
    async fn reconcile_after_change(
        &self,
        object: &ShareGroupDLQ,
        previous: &Plan,
    ) -> Result<(Plan, Applied), ReconcileError> {
        let started_at = Instant::now();
        let mut delay = SHORT_REQUEUE;
        loop {
            tokio::time::sleep(delay).await;
            let plan = plan::plan(object, &self.observe(object).await);
            let is_propagating =
                plan.requeue == Requeue::Soon && (plan.actions.is_empty() || plan.actions == previous.actions);
            if !is_propagating || started_at.elapsed() > PROPAGATION_TIMEOUT {
                let applied = self.apply(object, &plan).await?;
                return Ok((plan, applied));
            }
            delay += SHORT_REQUEUE;
        }
    }

    /// Observes, plans and applies.
    async fn reconcile_once(&self, object: &ShareGroupDLQ) -> Result<(Plan, Applied), ReconcileError> {
        let observed = self.observe(object).await;
        let plan = plan::plan(object, &observed);
        let applied = self.apply(object, &plan).await?;
        Ok((plan, applied))
    }

    async fn observe(&self, object: &ShareGroupDLQ) -> Observed {
        let last_observed_at = self.context.observations.last_unchanged_at(object);
        let recent = RecentActivity { last_observed_at, ..self.states.recent(object) };
        let started_at = jiff::Timestamp::now();
        let observed = observe::observe(&self.context, &self.caches, object, &self.index, recent).await;
        if let KafkaObservation::Reached(kafka) = &observed.kafka {
            self.context.observations.record(object, &kafka.source_ids, started_at.as_millisecond());
        }
        observed
    }

    async fn apply(&self, object: &ShareGroupDLQ, plan: &Plan) -> Result<Applied, ReconcileError> {
        let applied = apply::apply(&self.context, &self.caches, object, plan).await;
        self.states.record_applied(object, plan, &applied);
        if applied.stopped || !self.context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }
        Ok(applied)
    }

    /// Returns whether the status was written. `current` is the status that the API server has.
    async fn report(
        &self,
        object: &ShareGroupDLQ,
        current: Option<&ShareGroupDLQStatus>,
        plan: &Plan,
        applied: &Applied,
    ) -> Result<bool, ReconcileError> {
        let _events_guard = self.context.events.delay_for_status_write();
        let _permit = self.status_write_permits.acquire().await;
        // A process that lost the lease must not overwrite the new leader's status.
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }
        match timeout(STATUS_TIMEOUT, Box::pin(status::report(&self.context, object, current, plan, applied))).await {
            Ok(Ok(Some(written))) => {
                self.states.record_status_write(&written);
                Ok(true)
            }
            Ok(Ok(None)) => Ok(false),
            // The object was deleted or recreated. The watch will deliver that event.
            Ok(Err(kube::Error::Api(status))) if status.is_not_found() || status.is_conflict() => Ok(false),
            Ok(Err(error)) => Err(ReconcileError::StatusWriteFailed(Box::new(error))),
            Err(_) => Err(ReconcileError::ApiTimeout),
        }
    }

    /// `next_run` is when automatic replay needs the next reconcile.
    fn requeue_delay(
        &self,
        object: &ShareGroupDLQ,
        plan: &Plan,
        applied: &Applied,
        next_run: Option<Duration>,
    ) -> Duration {
        if applied.failure.is_some() || plan.requeue == Requeue::BackOff {
            return self.states.failed(object);
        }
        let interval = auto_replay::resync_interval(object, self.context.config.resync());
        let resync = until_next_resync(interval, self.started_at.elapsed()).min(next_run.unwrap_or(interval));
        if plan.requeue == Requeue::AwaitExternal {
            return self.states.failed(object).min(resync);
        }
        self.states.succeeded(object);
        match plan.requeue {
            Requeue::Soon => SHORT_REQUEUE,
            _ => resync,
        }
    }

    fn record_result(
        &self,
        result: Result<(ObjectRef<Guarded>, Action), controller::Error<ReconcileError, watcher::Error>>,
    ) {
        match result {
            Ok(_) => {}
            Err(controller::Error::ObjectNotFound(deleted)) => {
                let namespace = deleted.namespace.clone().unwrap_or_default();
                self.states.forget(&namespace, &deleted.name);
                self.caches.counter.open_counts.forget(&namespace, &deleted.name);
            }
            Err(controller::Error::ReconcilerFailed(error, object)) => {
                tracing::warn!(%error, %object, "reconcile failed, retrying");
                self.context.metrics.failed(CONTROLLER, error.kind());
                self.context.metrics.reconciled(CONTROLLER, Outcome::Failed);
            }
            Err(error) => {
                tracing::warn!(%error, "watching ShareGroupDLQs failed, retrying");
                self.context.metrics.failed(CONTROLLER, "Watch");
            }
        }
    }
}

fn has_new_spec(object: &ShareGroupDLQ) -> bool {
    object.metadata.generation != object.status.as_ref().and_then(|status| status.observed_generation)
}

fn reconcile(object: Arc<Guarded>, controller: Arc<Controller>) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    let work = async move {
        let result = match &object.0 {
            Ok(parsed) => controller.reconcile(parsed).await,
            Err(error) => Box::pin(controller.handle_unparsable(&object, error)).await,
        };
        match result {
            Err(error) if error.is_conflict() => Ok(Action::requeue(SHORT_REQUEUE)),
            result => result,
        }
    };
    spawn_reconcile(work).map(|result| result.unwrap_or(Err(ReconcileError::TaskFailed))).boxed()
}

fn on_error(object: Arc<Guarded>, _: &ReconcileError, controller: Arc<Controller>) -> Action {
    match &object.0 {
        Ok(object) => Action::requeue(controller.states.failed(object)),
        Err(_) => Action::requeue(controller.context.config.resync()),
    }
}

fn outcome(plan: &Plan, applied: &Applied, written: bool) -> Outcome {
    if applied.failure.is_some() || plan.requeue == Requeue::BackOff {
        return Outcome::Failed;
    }
    if written || applied.completed > 0 { Outcome::Changed } else { Outcome::Unchanged }
}
