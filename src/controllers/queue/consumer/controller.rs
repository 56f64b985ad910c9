//! Reconciles each ConsumerGroupDLQ when its spec changes, and at least once per resync interval.

use super::observe::{Caches, observe};
use super::{KIND, plan};
use crate::api::{ConsumerGroupDLQ, Time};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::controllers::queue::common::observe::CountService;
use crate::controllers::queue::common::reporter::{Report, Reported, Reporter};
use crate::controllers::queue::common::status::write_internal_error;
use crate::controllers::queue_cache::{QueueIndex, QueueKey};
use crate::controllers::runner::{CONFLICT_DELAY, Objects, Reconciler};
use crate::controllers::supervisor::Supervised;
use crate::runtime::{ReconcileOutcome, apply_status};
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::runtime::watcher::Event;
use kube::{Resource, ResourceExt};
use std::sync::Arc;

type Guarded = DeserializeGuard<ConsumerGroupDLQ>;

pub struct ConsumerQueueController {
    context: Arc<Context>,
    objects: Arc<Objects<Guarded>>,
    index: Arc<QueueIndex<ConsumerGroupDLQ>>,
    caches: Caches,
    reporter: Reporter,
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
            reporter: Reporter::new(context.clone()),
            context,
            objects,
            index,
            caches: Caches::new(counts),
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
        let report = Report {
            current: object.status.as_ref(),
            status: &status,
            checks: &plan.checks,
            is_retry: plan.is_retry,
        };
        let write = apply_status(&context.client, object, object.resource_version(), &status);
        let outcome = match self
            .reporter
            .report(object, report, Box::pin(write))
            .await?
        {
            Reported::Written(_) => ReconcileOutcome::Changed,
            Reported::Unchanged => ReconcileOutcome::Unchanged,
            Reported::Outdated => return Ok(Action::requeue(CONFLICT_DELAY)),
        };

        if plan.is_retry {
            self.context
                .metrics
                .reconciled(KIND.singular(), ReconcileOutcome::Failed);
            return Ok(Action::requeue(self.objects.backoff.next_delay(object)));
        }
        self.objects.backoff.reset(object);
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
        Ok(Action::requeue(
            self.reporter.resync_delay(object, &plan.stages),
        ))
    }
}
