//! Reconciles each ShareGroupDLQ when its spec changes, and at least once per resync interval.

mod finalizer;
mod object_state;

use self::object_state::ObjectStates;
use super::apply::{self, Applied};
use super::observe::snapshot::{KafkaObservation, RecentActivity, ShareQueueObservation};
use super::observe::{self, Caches};
use super::plan::{self, Plan, Requeue};
use super::{CONTROLLER, status};
use crate::api::{QueueKind, ShareGroupDLQ, ShareGroupDLQStatus};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::controllers::queue::common::observe::CountService;
use crate::controllers::queue::common::reporter::{Report, Reported, Reporter};
use crate::controllers::queue::common::status::write_internal_error;
use crate::controllers::queue_cache::{QueueIndex, QueueKey, Target};
use crate::controllers::runner::{Objects, Reconciler};
use crate::controllers::supervisor::Supervised;
use crate::runtime::ReconcileOutcome;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::timeout;

/// A watched object. One that fails to parse is still delivered, so it does not break the watch.
type Guarded = DeserializeGuard<ShareGroupDLQ>;

/// The limit on new specs being applied at once. With thousands of topics a broker takes
/// milliseconds per change, so more would only queue up there, get retried, and look like drift.
const MAX_NEW_SPECS: usize = 400;

/// The delay before checking that a change is visible in Kafka.
const SHORT_REQUEUE: Duration = Duration::from_millis(300);

/// How long busy brokers may take to make a change visible.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(8);
/// How long to wait for the initial lists.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

pub struct ShareQueueController {
    context: Arc<Context>,
    objects: Arc<Objects<Guarded>>,
    caches: Caches,
    states: ObjectStates,
    new_spec_permits: Semaphore,
    reporter: Reporter,
    index: Arc<QueueIndex<ShareGroupDLQ>>,
    synced: OnceCell<()>,
}

impl Supervised for Guarded {
    const CONTROLLER: &'static str = CONTROLLER;

    async fn write_internal_error(&self, context: &Context) -> kube::Result<()> {
        write_internal_error::<ShareGroupDLQ>(context, self).await
    }
}

impl Reconciler for ShareQueueController {
    type Object = Guarded;

    /// The limit is high because Kafka requests are batched together. Rarely used futures are
    /// boxed, or every reconcile would reserve memory for them.
    const MAX_RECONCILES: u16 = 1000;
    const IGNORES_STATUS: bool = true;

    async fn reconcile(&self, object: &Guarded) -> Result<Action, ReconcileError> {
        match &object.0 {
            Ok(queue) => self.reconcile_queue(queue).await,
            Err(error) => Box::pin(self.handle_unparsable(object, error)).await,
        }
    }

    /// Updates the index and enqueues other objects for the same group. They take over when this
    /// one is deleted, and they need to see changes to its `deletionPolicy`.
    fn on_event(&self, watch: usize, event: &Event<Guarded>) {
        let index = (QueueKind::ShareGroupDLQ, &*self.index);
        self.context.queues.update(index, watch, event);
        match event {
            Event::Apply(guarded @ DeserializeGuard(Ok(queue))) => {
                self.states.record_watch_event(queue);
                if has_new_spec(queue) {
                    self.enqueue_others(guarded, &queue.spec.group_id);
                }
            }
            Event::Delete(guarded @ DeserializeGuard(Ok(queue))) => {
                self.enqueue_others(guarded, &queue.spec.group_id)
            }
            _ => {}
        }
    }

    fn forget(&self, namespace: &str, name: &str) {
        self.states.forget(namespace, name);
        self.caches
            .counts
            .forget(&QueueKey::new(QueueKind::ShareGroupDLQ, namespace, name));
    }
}

impl ShareQueueController {
    pub fn new(
        context: Arc<Context>,
        objects: Arc<Objects<Guarded>>,
        index: Arc<QueueIndex<ShareGroupDLQ>>,
        counts: CountService,
    ) -> Self {
        Self {
            reporter: Reporter::new(context.clone()),
            context,
            caches: Caches::new(counts),
            states: ObjectStates::default(),
            new_spec_permits: Semaphore::new(MAX_NEW_SPECS),
            index,
            synced: OnceCell::new(),
            objects,
        }
    }

    fn enqueue_others(&self, object: &Guarded, group: &str) {
        let this = ObjectRef::from_obj(object);
        for other in self.index.find(&[Target::Group(group.into())]) {
            if ObjectRef::from_obj(&*other) != this {
                let namespace = other.namespace().unwrap_or_default();
                self.objects.enqueue_named(&namespace, &other.name_any());
            }
        }
    }

    /// Waits for every watch's initial list. Until then, a group that another object holds would
    /// appear free. A namespace that cannot be listed delays the others by at most
    /// [`SYNC_TIMEOUT`].
    async fn wait_until_synced(&self) {
        let wait = async {
            if timeout(SYNC_TIMEOUT, self.objects.until_listed())
                .await
                .is_err()
            {
                tracing::warn!(
                    "cannot list the ShareGroupDLQs of some namespaces; continuing without them"
                );
            }
        };
        self.synced.get_or_init(|| wait).await;
    }

    async fn reconcile_queue(&self, object: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        self.wait_until_synced().await;
        if object.meta().deletion_timestamp.is_some() {
            return Box::pin(self.delete(object)).await;
        }
        if !self.sync_finalizer(object).await? {
            return Ok(Action::await_change());
        }
        if let Some(wait) = self.states.wait_for_older_spec(object) {
            return Ok(Action::requeue(wait));
        }

        let latest = self.states.latest(object);
        let current = latest.as_deref().unwrap_or(object);
        let permit = if has_new_spec(current) {
            self.new_spec_permits.acquire().await.ok()
        } else {
            None
        };
        let (mut plan, mut applied) = self.reconcile_once(current).await?;
        let has_changed = applied.completed > 0;
        let mut updated = None;
        if plan.requeue == Requeue::Soon && has_changed && applied.failure.is_none() {
            // Report the change and its outcome in one status write. When many objects are created
            // at once, the API server is the bottleneck.
            let updated = updated.insert(Box::new(
                current.with_status(status::build(current, &plan, &applied)),
            ));
            (plan, applied) = self.reconcile_after_change(updated, &plan).await?;
        }
        drop(permit);
        let (context, counts) = (&self.context, &self.caches.counts);
        let stages = plan.stages.run(context, counts, current, &mut plan.checks);
        stages.await;
        let object = updated.as_deref().unwrap_or(current);
        let written = self
            .report(object, current.status.as_ref(), &plan, &applied)
            .await?;
        if has_changed && !written && Box::pin(self.is_gone(object)).await? {
            let deleted = object.with_status(status::build(object, &plan, &applied));
            return Box::pin(self.clean_up_after_deletion(deleted)).await;
        }
        self.context
            .metrics
            .reconciled(CONTROLLER, outcome(&plan, &applied, written));
        Ok(Action::requeue(self.requeue_delay(object, &plan, &applied)))
    }

    /// Waits for the `previous` plan's changes to become visible, so that they are not repeated or
    /// reported as pending.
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
            let is_propagating = plan.requeue == Requeue::Soon
                && (plan.actions.is_empty() || plan.actions == previous.actions);
            if !is_propagating || started_at.elapsed() > PROPAGATION_TIMEOUT {
                let applied = self.apply(object, &plan).await?;
                return Ok((plan, applied));
            }
            delay += SHORT_REQUEUE;
        }
    }

    /// Observes, plans and applies.
    async fn reconcile_once(
        &self,
        object: &ShareGroupDLQ,
    ) -> Result<(Plan, Applied), ReconcileError> {
        let observed = self.observe(object).await;
        let plan = plan::plan(object, &observed);
        let applied = self.apply(object, &plan).await?;
        Ok((plan, applied))
    }

    async fn observe(&self, object: &ShareGroupDLQ) -> ShareQueueObservation {
        let last_observed_at = self.context.observations.last_unchanged_at(object);
        let recent = RecentActivity {
            last_observed_at,
            ..self.states.recent(object)
        };
        let started_at = jiff::Timestamp::now();
        let observed =
            observe::observe(&self.context, &self.caches, object, &self.index, recent).await;
        // A group loses its offsets with a deleted source. Until it reads the successor, no source
        // is looked up, so the reconcile does not show that any is unchanged.
        if let KafkaObservation::Reached(kafka) = &observed.kafka
            && !kafka.sources.is_empty()
        {
            self.context.observations.record(
                object,
                &kafka.source_ids,
                started_at.as_millisecond(),
            );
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
        let status = &status::build(object, plan, applied);
        let report = Report {
            current,
            status,
            checks: &status::final_checks(plan, applied),
            is_retry: plan.requeue == Requeue::BackOff,
        };
        let write = Box::pin(status::write(&self.context, object, status));
        // The watch reports whatever has made the object outdated.
        let Reported::Written(written) = self.reporter.report(object, report, write).await? else {
            return Ok(false);
        };
        self.states.record_status_write(&written);
        Ok(true)
    }

    fn requeue_delay(&self, object: &ShareGroupDLQ, plan: &Plan, applied: &Applied) -> Duration {
        if applied.failure.is_some() || plan.requeue == Requeue::BackOff {
            return self.objects.backoff.next_delay(object);
        }
        let resync = self.reporter.resync_delay(object, &plan.stages);
        if plan.requeue == Requeue::AwaitExternal {
            return self.objects.backoff.next_delay(object).min(resync);
        }
        self.objects.backoff.reset(object);
        match plan.requeue {
            Requeue::Soon => SHORT_REQUEUE,
            _ => resync,
        }
    }
}

fn has_new_spec(object: &ShareGroupDLQ) -> bool {
    object.metadata.generation
        != object
            .status
            .as_ref()
            .and_then(|status| status.observed_generation)
}

fn outcome(plan: &Plan, applied: &Applied, written: bool) -> ReconcileOutcome {
    if applied.failure.is_some() || plan.requeue == Requeue::BackOff {
        return ReconcileOutcome::Failed;
    }
    if written || applied.completed > 0 {
        ReconcileOutcome::Changed
    } else {
        ReconcileOutcome::Unchanged
    }
}
