//! Watches one kind of object and runs its reconciles, with the same backoff, error reporting and
//! shutdown for every controller.

mod objects;

pub use self::objects::Objects;

use super::context::Context;
use super::error::ReconcileError;
use super::supervisor::{Supervised, supervise};
use crate::api::trim_managed_fields;
use crate::kafka::task;
use crate::runtime::{ReconcileOutcome, watch_config};
use futures::future::join_all;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use kube::core::NamespaceResourceScope;
use kube::runtime::controller::{self, Action, ReconcileRequest};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::watcher::{self, Event, watcher};
use kube::runtime::{Config, Predicate, WatchStreamExt, applier, predicates};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use std::convert::Infallible;
use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::unconstrained;
use tokio_util::sync::CancellationToken;

/// The delay before repeating a reconcile that was based on a stale object.
pub const CONFLICT_DELAY: Duration = Duration::from_millis(300);
/// Each poll of kube's runner visits all running reconciles. With more than this many, as in a
/// resync, it is polled on a timer instead of on every wake.
const BUSY_RECONCILES: usize = 50;
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a controller does with its objects. An object is never reconciled twice at once.
pub trait Reconciler: Send + Sync + 'static {
    type Object: Supervised<Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned;

    /// The limit on concurrent reconciles in each watch, or 0 for none.
    const MAX_RECONCILES: u16;
    /// Whether only changes to the spec and the annotations trigger a reconcile.
    const IGNORES_STATUS: bool;

    fn reconcile(
        &self,
        object: &Self::Object,
    ) -> impl Future<Output = Result<Action, ReconcileError>> + Send;

    /// Called for each event of the watch with this number, once its store has the change.
    fn on_event(&self, _watch: usize, _event: &Event<Self::Object>) {}

    /// Returns when to retry after an error, given the object's backoff.
    fn on_error(
        &self,
        _object: &Self::Object,
        _error: &ReconcileError,
        backoff: Duration,
    ) -> Duration {
        backoff
    }

    /// Frees the state of a deleted object.
    fn forget(&self, _namespace: &str, _name: &str) {}
}

pub struct Runner<R: Reconciler> {
    context: Arc<Context>,
    objects: Arc<Objects<R::Object>>,
    watches: Vec<Watch<R::Object>>,
}

/// A watch on one namespace, or on all of them.
struct Watch<K: Supervised + Clone> {
    number: usize,
    api: Api<K>,
    writer: Writer<K>,
    requests: mpsc::UnboundedReceiver<ReconcileRequest<K>>,
}

impl<R: Reconciler> Runner<R> {
    pub fn new(context: &Arc<Context>) -> Self {
        let mut objects = Objects::default();
        let mut watches = Vec::new();
        for (number, api) in context.watched().into_iter().enumerate() {
            let (store, writer) = reflector::store();
            let (trigger, requests) = mpsc::unbounded_channel();
            objects.add_watch(store, trigger);
            watches.push(Watch {
                number,
                api,
                writer,
                requests,
            });
        }
        Self {
            context: context.clone(),
            objects: Arc::new(objects),
            watches,
        }
    }

    pub fn objects(&self) -> Arc<Objects<R::Object>> {
        self.objects.clone()
    }

    /// Runs until `shutdown`, then finishes the reconciles in flight.
    pub async fn run(self, reconciler: Arc<R>, shutdown: CancellationToken) {
        let running = Arc::new(Running {
            context: self.context,
            objects: self.objects,
            reconciler,
            shutdown,
        });
        join_all(
            self.watches
                .into_iter()
                .map(|watch| running.clone().run_watch(watch)),
        )
        .await;
    }
}

struct Running<R: Reconciler> {
    context: Arc<Context>,
    objects: Arc<Objects<R::Object>>,
    reconciler: Arc<R>,
    shutdown: CancellationToken,
}

impl<R: Reconciler> Running<R> {
    async fn run_watch(
        self: Arc<Self>,
        Watch {
            number,
            api,
            writer,
            mut requests,
        }: Watch<R::Object>,
    ) {
        let store = writer.as_reader();
        let changes = self
            .changes(number, api, writer)
            .take_until(self.shutdown.cancelled())
            .map(|changed| match changed {
                Ok(object) => self.objects.enqueue(number, ObjectRef::from_obj(&object)),
                Err(error) => self
                    .context
                    .report_watch_error(R::Object::CONTROLLER, &error),
            });
        let requests =
            stream::poll_fn(move |task| requests.poll_recv(task)).map(Ok::<_, Infallible>);
        // Each running reconcile holds a clone.
        let running_count = Arc::new(());
        let results = applier(
            // kube polls every running reconcile whenever one of them wakes, so each gets its own
            // task. Without `unconstrained`, the pending ones would use up the cooperative budget
            // before it reaches a ready one.
            |object, running: Arc<Self>| {
                let counted = running_count.clone();
                let task = task::spawn(running.reconcile(object).inspect(move |_| drop(counted)));
                unconstrained(task).map(Ok::<_, Infallible>)
            },
            |_, never, _| match *never {},
            self.clone(),
            store.clone(),
            requests.take_until(self.shutdown.cancelled()),
            Config::default().concurrency(R::MAX_RECONCILES),
        );
        let results = results.map(|result| {
            if let Err(controller::Error::ObjectNotFound(deleted)) = result {
                let namespace = deleted.namespace.as_deref().unwrap_or_default();
                self.objects.backoff.forget(namespace, &deleted.name);
                self.reconciler.forget(namespace, &deleted.name);
            }
        });
        // kube waits for the first list even after a shutdown, and it never arrives if the operator
        // may not list the namespace.
        let shutdown_before_first_list = async {
            self.shutdown.cancelled().await;
            if matches!(store.wait_until_ready().now_or_never(), Some(Ok(()))) {
                std::future::pending::<()>().await;
            }
        };
        // The watch is polled separately from the reconciles because it yields one event at a time.
        let work = async {
            tokio::join!(
                changes.collect::<()>(),
                throttled(results.collect::<()>(), || Arc::strong_count(
                    &running_count
                ) > BUSY_RECONCILES)
            )
        };
        tokio::select! {
            _ = work => {}
            () = shutdown_before_first_list => {}
        }
    }

    /// Keeps the store current, and yields the objects that need a reconcile.
    fn changes(
        &self,
        watch: usize,
        api: Api<R::Object>,
        writer: Writer<R::Object>,
    ) -> BoxStream<'_, watcher::Result<R::Object>> {
        let changes = watcher(api, watch_config())
            .default_backoff()
            .modify(|object| trim_managed_fields(object.meta_mut()))
            .reflect(writer)
            .map_ok(move |event| {
                stream::iter(self.stored_objects(watch, event))
                    .map(Arc::unwrap_or_clone)
                    .map(Ok)
            })
            .try_flatten();
        if R::IGNORES_STATUS {
            return changes
                .predicate_filter(
                    predicates::generation.combine(predicates::annotations),
                    Default::default(),
                )
                .boxed();
        }
        changes.boxed()
    }

    /// Returns the objects that the event added to the store. A list reaches the store only with
    /// its last page. A reconcile requested before that would not find a new object and would never
    /// be retried.
    fn stored_objects(&self, watch: usize, event: Event<R::Object>) -> Vec<Arc<R::Object>> {
        self.reconciler.on_event(watch, &event);
        match event {
            Event::Apply(object) => return vec![Arc::new(object)],
            Event::InitDone => {
                self.objects.mark_listed(watch);
                return self.objects.list(watch);
            }
            // This reconcile finds no object, so the state is freed after any reconcile that is
            // still running.
            Event::Delete(object) => self.objects.enqueue(watch, ObjectRef::from_obj(&object)),
            Event::Init | Event::InitApply(_) => {}
        }
        Vec::new()
    }

    async fn reconcile(self: Arc<Self>, object: Arc<R::Object>) -> Action {
        let controller = R::Object::CONTROLLER;
        let delay = match supervise(&self.context, &*object, self.reconciler.reconcile(&object))
            .await
        {
            Some(Ok(action)) => return action,
            Some(Err(error)) if error.is_outdated() => return Action::requeue(CONFLICT_DELAY),
            Some(Err(error)) => {
                tracing::warn!(%error, "reconcile failed, retrying");
                self.context.metrics.failed(controller, error.kind());
                self.reconciler
                    .on_error(&object, &error, self.objects.backoff.next_delay(&*object))
            }
            None => self.objects.backoff.next_delay(&*object),
        };
        self.context
            .metrics
            .reconciled(controller, ReconcileOutcome::Failed);
        Action::requeue(delay)
    }
}

async fn throttled(runner: impl Future<Output = ()>, is_busy: impl Fn() -> bool) {
    let mut runner = pin!(unconstrained(runner));
    while futures::poll!(&mut runner).is_pending() {
        if is_busy() {
            tokio::time::sleep(BUSY_POLL_INTERVAL).await
        } else {
            futures::pending!()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn only_a_busy_runner_is_throttled() {
        for is_busy in [false, true] {
            let (wake, woken) = oneshot::channel::<()>();
            let mut runner = pin!(throttled(woken.map(drop), || is_busy));
            assert!(futures::poll!(&mut runner).is_pending());
            drop(wake);
            assert_eq!(futures::poll!(&mut runner).is_pending(), is_busy);
            if is_busy {
                runner.await;
            }
        }
    }
}
