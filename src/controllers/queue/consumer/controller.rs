//! Reconciles each ConsumerGroupDLQ when its spec changes, and at least once per resync interval.

use super::observe::{Caches, observe};
use super::{KIND, plan};
use crate::api::{ConsumerGroupDLQ, ConsumerGroupDLQStatus, Time};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::controllers::queue::common::observe::CountService;
use crate::controllers::queue::common::status::{
    count_failure, publish_events, write_internal_error,
};
use crate::controllers::queue::common::{auto_replay, until_next_resync};
use crate::controllers::queue_cache::{QueueIndex, QueueKey};
use crate::controllers::runner::{CONFLICT_DELAY, Objects, Reconciler};
use crate::controllers::supervisor::Supervised;
use crate::runtime::object::is_missing;
use crate::runtime::{ReconcileOutcome, apply_status};
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;

type Guarded = DeserializeGuard<ConsumerGroupDLQ>;

const MAX_STATUS_WRITES: usize = 32;

pub struct ConsumerQueueController {
    context: Arc<Context>,
    objects: Arc<Objects<Guarded>>,
    index: Arc<QueueIndex<ConsumerGroupDLQ>>,
    caches: Caches,
    status_write_permits: Semaphore,
    /// The start time, to which all resyncs are aligned.
    started_at: Instant,
}

impl Supervised for Guarded {
    const CONTROLLER: &'static str = "consumergroupdlq";

    async fn write_internal_error(&self, context: &Context) -> kube::Result<()> {
        write_internal_error::<ConsumerGroupDLQ>(context, self).await
    }
}

impl Reconciler for ConsumerQueueController {
    type Object = Guarded;

    /// The limit is high because Kafka requests are batched together.
    const MAX_RECONCILES: u16 = 500;
    const IGNORES_STATUS: bool = true;

    async fn reconcile(&self, object: &Guarded) -> Result<Action, ReconcileError> {
        match &object.0 {
            Ok(queue) => self.reconcile_queue(queue).await,
            Err(error) => {
                self.context.report_invalid_object(object, error);
                Ok(Action::await_change())
            }
        }
    }

    fn on_event(&self, watch: usize, event: &Event<Guarded>) {
        self.context
            .queues
            .update((KIND, &self.index), watch, event);
    }

    fn forget(&self, namespace: &str, name: &str) {
        self.caches
            .counts
            .forget(&QueueKey::new(KIND, namespace, name));
    }
}

impl ConsumerQueueController {
    pub fn new(
        context: Arc<Context>,
        objects: Arc<Objects<Guarded>>,
        index: Arc<QueueIndex<ConsumerGroupDLQ>>,
        counts: CountService,
    ) -> Self {
        Self {
            context,
            objects,
            index,
            caches: Caches::new(counts),
            status_write_permits: Semaphore::new(MAX_STATUS_WRITES),
            started_at: Instant::now(),
        }
    }

    async fn reconcile_queue(&self, object: &ConsumerGroupDLQ) -> Result<Action, ReconcileError> {
        if object.meta().deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        let observed = observe(&self.context, &self.caches, object).await;
        let mut plan = plan::plan(object, &observed);
        let (context, counts) = (&self.context, &self.caches.counts);
        let stages = plan.stages.run(context, counts, object, &mut plan.checks);
        stages.await;
        let status = plan.status(object, &Time(jiff::Timestamp::now()));
        let has_changed = object.status.as_ref() != Some(&status);
        if has_changed && !self.write_status(object, &status).await? {
            return Ok(Action::requeue(CONFLICT_DELAY));
        }
        count_failure(&self.context, &plan.checks);
        publish_events(
            &self.context,
            object,
            &plan.checks,
            object.status.as_ref(),
            &status,
            plan.is_retry,
        );
        if plan.is_retry {
            self.context
                .metrics
                .reconciled(KIND.singular(), ReconcileOutcome::Failed);
            return Ok(Action::requeue(self.objects.backoff.next_delay(object)));
        }
        self.objects.backoff.reset(object);
        let outcome = if has_changed {
            ReconcileOutcome::Changed
        } else {
            ReconcileOutcome::Unchanged
        };
        self.context.metrics.reconciled(KIND.singular(), outcome);
        // Open messages are counted only once the stored status names the cluster, and writing it
        // triggers no reconcile.
        if status.broker.is_some()
            && object
                .status
                .as_ref()
                .is_none_or(|stored| stored.broker.is_none())
        {
            return Ok(Action::requeue(CONFLICT_DELAY));
        }
        let interval = auto_replay::resync_interval(object, self.context.config.resync());
        Ok(Action::requeue(
            until_next_resync(interval, self.started_at.elapsed())
                .min(plan.stages.next_run.unwrap_or(interval)),
        ))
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
        match Box::pin(apply_status(
            &self.context.client,
            object,
            object.resource_version(),
            status,
        ))
        .await
        {
            Ok(_) => Ok(true),
            Err(kube::Error::Api(response)) if is_missing(&response) || response.is_conflict() => {
                Ok(false)
            }
            Err(error) => Err(ReconcileError::StatusWriteFailed(Box::new(error))),
        }
    }
}
