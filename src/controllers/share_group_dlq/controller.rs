//! Runs the four steps for every ShareGroupDLQ: at a change of its spec, and at the latest after the resync time.

mod finalizer;
mod object_state;

use self::object_state::Memory;
use super::CONTROLLER;
use super::apply::{self, Applied};
use super::observe::object_index::{Guarded, Place, Register};
use super::observe::snapshot::{KafkaSeen, Observed};
use super::observe::{self, Shared};
use super::plan::{self, Next, Plan};
use super::status;
use crate::api::{ShareGroupDLQ, ShareGroupDLQStatus};
use crate::controllers::context::Context;
use crate::runtime::{Outcome, Shutdown, in_own_task, throttled, watch_config};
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

/// How many objects are worked on at the same time: what they ask of Kafka goes in common calls. So what few of them need at a
/// time is boxed on the way, or each would have room for it.
const CONCURRENCY: u16 = 1000;
/// How many new specs are carried out at the same time. With thousands of topics a broker takes milliseconds for each change: more
/// would only queue up there, be asked for again, and look like changes that others have undone.
const NEW_SPECS: usize = 400;
/// With more new specs in hand the runner is [`throttled`].
const CROWD: usize = 50;
/// How many statuses are written at the same time.
const WRITES: usize = 32;

/// After a change of Kafka that has to be seen before the next step.
const SOON: Duration = Duration::from_millis(300);

/// How long brokers that have many changes to carry out may take to show one.
const SHOWN_WITHIN: Duration = Duration::from_secs(8);
/// How long the API server may take for a status.
const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Debug, Error)]
pub(super) enum ReconcileError {
    #[error("the status could not be written: {0}")]
    WriteStatus(#[source] Box<kube::Error>),
    #[error("the finalizers could not be written: {0}")]
    WriteFinalizers(#[source] Box<kube::Error>),
    #[error("the DLQReplays could not be listed: {0}")]
    AskReplays(#[source] Box<kube::Error>),
    #[error("can't tell whether the object is still there: {0}")]
    AskWhetherGone(#[source] Box<kube::Error>),
    #[error("the API server did not answer in time")]
    AwaitAnswer,
    #[error("the lease was lost on the way")]
    KeepLease,
    #[error("the reconcile broke down")]
    FinishReconcile,
}

impl ReconcileError {
    /// Somebody else wrote the object, or deleted it, in the same moment.
    fn is_conflict(&self) -> bool {
        matches!(self, Self::WriteFinalizers(error) if matches!(&**error, kube::Error::Api(answer) if answer.is_conflict()))
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::WriteStatus(_) => "WriteStatus",
            Self::WriteFinalizers(_) => "WriteFinalizers",
            Self::AskReplays(_) => "AskReplays",
            Self::AskWhetherGone(_) => "AskWhetherGone",
            Self::AwaitAnswer => "AwaitAnswer",
            Self::KeepLease => "KeepLease",
            Self::FinishReconcile => "FinishReconcile",
        }
    }
}

pub(super) struct Controller {
    pub(super) context: Arc<Context>,
    shared: Shared,
    pub(super) memory: Memory,
    new_specs: Semaphore,
    writes: Semaphore,
    /// When it began: from then on all objects are looked at at the same time.
    began: Instant,
    register: Register,
    /// Where to ask for a look, of each watch.
    wakes: Vec<mpsc::UnboundedSender<ReconcileRequest<Guarded>>>,
}

/// The objects of one namespace, or of all, as they come.
struct Source {
    api: Api<Guarded>,
    store: Store<Guarded>,
    writer: Writer<Guarded>,
    woken: mpsc::UnboundedReceiver<ReconcileRequest<Guarded>>,
}

/// Runs until `shutdown`, then finishes what is in hand.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let (mut stores, mut wakes, mut sources) = (vec![], vec![], vec![]);
    for api in context.watched::<Guarded>() {
        let (store, writer) = reflector::store();
        let (wake, woken) = mpsc::unbounded_channel();
        stores.push(store.clone());
        wakes.push(wake);
        sources.push(Source { api, store, writer, woken });
    }
    let (shared, memory, writes) = (Shared::default(), Memory::default(), Semaphore::new(WRITES));
    context.metrics.watch_queues(stores.clone());
    let (began, register) = (Instant::now(), Register::new(stores));
    let controller = Arc::new(Controller {
        context,
        shared,
        memory,
        new_specs: Semaphore::new(NEW_SPECS),
        writes,
        began,
        register,
        wakes,
    });
    let works =
        sources.into_iter().enumerate().map(|(watch, source)| controller.clone().work(watch, source, shutdown.clone()));
    futures::future::join_all(works).await;
}

impl Controller {
    /// Watches and reconciles the objects of one source.
    async fn work(self: Arc<Self>, watch: usize, source: Source, shutdown: Shutdown) {
        let Source { api, store, writer, woken } = source;
        let changed = watcher(api, watch_config())
            .default_backoff()
            .modify(|object| object.meta_mut().managed_fields = None)
            .reflect(writer)
            .inspect_ok(|event| self.track(watch, event))
            .map_ok(|event| stream::iter(self.stored(watch, event)).map(Arc::unwrap_or_clone).map(Ok))
            .try_flatten()
            // Our own status writes are no reason to look again.
            .predicate_filter(predicates::generation.combine(predicates::annotations), Default::default())
            .take_until(shutdown.clone().requested())
            .map(|changed| match changed {
                Ok(object) => self.wake(&(watch, ObjectRef::from_obj(&object))),
                Err(error) => self.count(Err(controller::Error::QueueError(error))),
            });
        let woken = stream::unfold(woken, |mut woken| async { woken.recv().await.map(|request| (Ok(request), woken)) });
        let (queue, config) = (woken.take_until(shutdown.requested()), Config::default().concurrency(CONCURRENCY));
        let ends = applier(reconcile, on_error, self.clone(), store, queue, config).map(|end| self.count(end));
        let is_crowded = || NEW_SPECS - self.new_specs.available_permits() > CROWD;
        // The watch is read apart from the runner, as it gives one event at a time.
        tokio::join!(changed.collect::<()>(), throttled(ends.collect::<()>(), is_crowded));
    }

    /// What the event has put into the store. A list gets there only with its last page: looked for before that, a new object
    /// would not be found, and never be asked for again.
    fn stored(&self, watch: usize, event: Event<Guarded>) -> Vec<Arc<Guarded>> {
        match event {
            Event::Apply(object) => vec![Arc::new(object)],
            Event::InitDone => self.register.listed(watch),
            Event::Init | Event::InitApply(_) | Event::Delete(_) => vec![],
        }
    }

    /// A deleted object hands over to those that waited for it. They hear of its changes too, for its `deletionPolicy`.
    fn track(&self, watch: usize, event: &Event<Guarded>) {
        self.register.note(watch, event);
        match event {
            Event::Apply(guarded @ DeserializeGuard(Ok(object))) => {
                self.memory.arrived(object);
                if has_new_spec(object) {
                    let (own, all) = (ObjectRef::from_obj(guarded), self.register.of_group(&object.spec.group_id));
                    all.iter().filter(|place| place.1 != own).for_each(|rival| self.wake(rival));
                }
            }
            Event::Delete(finish) => {
                self.wake(&(watch, ObjectRef::from_obj(finish)));
                let Ok(finish) = &finish.0 else { return };
                self.register.of_group(&finish.spec.group_id).iter().for_each(|waiting| self.wake(waiting));
            }
            _ => {}
        }
    }

    fn wake(&self, (watch, object): &Place) {
        // A closed channel means that the work there has ended: nothing is left to wake.
        let _ = self.wakes[*watch].send(object.clone().into());
    }

    async fn reconcile(&self, object: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        self.register.complete().await;
        if object.meta().deletion_timestamp.is_some() {
            return Box::pin(self.delete(object)).await;
        }
        if !self.sync_finalizer(object).await? {
            return Ok(Action::await_change());
        }
        let newer = self.memory.newer(object);
        let told = newer.as_deref().unwrap_or(object);
        let turn = if has_new_spec(told) { self.new_specs.acquire().await.ok() } else { None };
        let (mut plan, mut applied) = self.pass(told).await?;
        let (has_made, mut made) = (applied.done > 0, None);
        if plan.next == Next::Soon && has_made && applied.failure.is_none() {
            // What was made is told together with what comes of it: where many are declared at once, the API server is what
            // they wait for.
            let made = made.insert(Box::new(told.with_status(status::status(told, &plan, &applied))));
            (plan, applied) = self.pass_after_change(made, &plan).await?;
        }
        drop(turn);
        let object = made.as_deref().unwrap_or(told);
        let written = self.report(object, told.status.as_ref(), &plan, &applied).await?;
        if has_made && !written && Box::pin(self.is_gone(object)).await? {
            let finish = object.with_status(status::status(object, &plan, &applied));
            return Box::pin(self.delete_late(finish)).await;
        }
        self.context.metrics.reconciled(CONTROLLER, outcome(&plan, &applied, written));
        Ok(Action::requeue(self.pause(object, &plan, &applied)))
    }

    /// Gives brokers time to show what was `done`, before it is told as pending or done again.
    async fn pass_after_change(&self, object: &ShareGroupDLQ, done: &Plan) -> Result<(Plan, Applied), ReconcileError> {
        let (began, mut pause) = (Instant::now(), SOON);
        loop {
            tokio::time::sleep(pause).await;
            let plan = plan::plan(object, &self.observe(object).await);
            let is_unseen = plan.next == Next::Soon && (plan.actions.is_empty() || plan.actions == done.actions);
            if !is_unseen || began.elapsed() > SHOWN_WITHIN {
                let applied = self.apply(object, &plan).await?;
                return Ok((plan, applied));
            }
            pause += SOON;
        }
    }

    async fn pass(&self, object: &ShareGroupDLQ) -> Result<(Plan, Applied), ReconcileError> {
        let observed = self.observe(object).await;
        let plan = plan::plan(object, &observed);
        let applied = self.apply(object, &plan).await?;
        Ok((plan, applied))
    }

    pub(super) async fn observe(&self, object: &ShareGroupDLQ) -> Observed {
        let (recent, began) = (self.memory.recent(object), jiff::Timestamp::now());
        let observed = observe::observe(&self.context, &self.shared, object, &self.register, recent).await;
        if matches!(observed.kafka, KafkaSeen::Seen(_)) {
            self.memory.looked(object, began.as_millisecond());
        }
        observed
    }

    pub(super) async fn apply(&self, object: &ShareGroupDLQ, plan: &Plan) -> Result<Applied, ReconcileError> {
        let applied = apply::apply(&self.context, &self.shared, object, plan).await;
        self.memory.changed(object, plan, &applied);
        if applied.stopped || !self.context.leadership.is_held() {
            return Err(ReconcileError::KeepLease);
        }
        Ok(applied)
    }

    /// Whether the status was written. `told`: the one that the API server has.
    pub(super) async fn report(
        &self,
        object: &ShareGroupDLQ,
        told: Option<&ShareGroupDLQStatus>,
        plan: &Plan,
        applied: &Applied,
    ) -> Result<bool, ReconcileError> {
        let _first = self.context.events.after_status();
        let _permit = self.writes.acquire().await;
        // A process that was stopped meanwhile is not to write over what its successor tells.
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::KeepLease);
        }
        match timeout(PATIENCE, Box::pin(status::report(&self.context, object, told, plan, applied))).await {
            Ok(Ok(Some(written))) => {
                self.memory.wrote(&written);
                Ok(true)
            }
            Ok(Ok(None)) => Ok(false),
            // Deleted, or made anew, in the meantime: the watch will tell.
            Ok(Err(kube::Error::Api(status))) if status.is_not_found() || status.is_conflict() => Ok(false),
            Ok(Err(error)) => Err(ReconcileError::WriteStatus(Box::new(error))),
            Err(_) => Err(ReconcileError::AwaitAnswer),
        }
    }

    pub(super) fn pause(&self, object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) -> Duration {
        if applied.failure.is_some() || plan.next == Next::BackOff {
            return self.memory.failed(object);
        }
        let resync = until_next(self.context.config.resync(), self.began.elapsed());
        if plan.next == Next::Await {
            return self.memory.failed(object).min(resync);
        }
        self.memory.succeeded(object);
        match plan.next {
            Next::Soon => SOON,
            _ => resync,
        }
    }

    fn count(&self, end: Result<(ObjectRef<Guarded>, Action), controller::Error<ReconcileError, watcher::Error>>) {
        match end {
            Ok(_) => {}
            Err(controller::Error::ObjectNotFound(finish)) => {
                let namespace = finish.namespace.clone().unwrap_or_default();
                self.memory.forget(&namespace, &finish.name);
            }
            Err(controller::Error::ReconcilerFailed(error, object)) => {
                tracing::warn!(%error, %object, "reconcile failed, trying again");
                self.context.metrics.failed(CONTROLLER, error.kind());
                self.context.metrics.reconciled(CONTROLLER, Outcome::Failed);
            }
            Err(error) => {
                tracing::warn!(%error, "watching ShareGroupDLQs failed, trying again");
                self.context.metrics.failed(CONTROLLER, "Watch");
            }
        }
    }
}

fn has_new_spec(object: &ShareGroupDLQ) -> bool {
    object.metadata.generation != object.status.as_ref().and_then(|status| status.observed_generation)
}

/// Objects are looked at together, so that one call asks for all: at the multiples of the resync time.
fn until_next(resync: Duration, elapsed: Duration) -> Duration {
    let past = elapsed.as_millis() % resync.as_millis().max(1);
    resync.saturating_sub(Duration::from_millis(u64::try_from(past).unwrap_or(0)))
}

fn reconcile(object: Arc<Guarded>, controller: Arc<Controller>) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    let work = async move {
        let answer = match &object.0 {
            Ok(parsed) => controller.reconcile(parsed).await,
            Err(error) => Box::pin(controller.leave_unread(&object, error)).await,
        };
        match answer {
            Err(error) if error.is_conflict() => Ok(Action::requeue(SOON)),
            answer => answer,
        }
    };
    in_own_task(work).map(|end| end.unwrap_or(Err(ReconcileError::FinishReconcile))).boxed()
}

fn on_error(object: Arc<Guarded>, _: &ReconcileError, controller: Arc<Controller>) -> Action {
    match &object.0 {
        Ok(object) => Action::requeue(controller.memory.failed(object)),
        Err(_) => Action::requeue(controller.context.config.resync()),
    }
}

fn outcome(plan: &Plan, applied: &Applied, written: bool) -> Outcome {
    if applied.failure.is_some() || plan.next == Next::BackOff {
        return Outcome::Failed;
    }
    if written || applied.done > 0 { Outcome::Changed } else { Outcome::Unchanged }
}
