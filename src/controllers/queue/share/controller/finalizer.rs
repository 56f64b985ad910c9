//! Handles deletion of a ShareGroupDLQ. With `deletionPolicy: Delete`, a finalizer keeps the object
//! until its topic and group configs are removed.

use super::{Guarded, ReconcileError, ShareQueueController};
use crate::api::QueueResource;
use crate::api::{DLQReplay, DeletionPolicy, ShareGroupDLQ, Time};
use crate::controllers::queue::share::CONTROLLER;
use crate::controllers::queue::share::apply::Applied;
use crate::controllers::queue::share::apply::error::ApplyError;
use crate::controllers::queue::share::observe::related_objects::is_orphaned;
use crate::controllers::queue::share::observe::snapshot::ShareQueueObservation;
use crate::controllers::queue::share::plan::deletion::{self, DeletionStep};
use crate::controllers::queue::share::plan::{
    self, Check, KafkaAction, Requeue, format_changes, handover,
};
use crate::runtime::object::{if_exists, is_missing};
use crate::runtime::{ReconcileOutcome, set_finalizers};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::ListParams;
use kube::core::error_boundary::InvalidObject;
use kube::core::{DeserializeGuard, NamespaceResourceScope};
use kube::runtime::controller::Action;
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::time::Duration;

/// Set on objects that have something to remove from Kafka when they are deleted.
const FINALIZER: &str = "redrive.dev/dead-letter-topic";
/// How long a blocked deletion is retried in a terminating namespace before the cleanup is skipped.
const NAMESPACE_GRACE_PERIOD: Duration = Duration::from_secs(60);
/// How often a deletion checks whether it still has to wait for a replay or a successor.
const WAIT_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Kafka's code for brokers with `delete.topic.enable=false`.
const TOPIC_DELETION_DISABLED: i16 = 73;

/// A ShareGroupDLQ, whether or not it could be parsed.
trait Finalizable:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned
{
}

impl Finalizable for ShareGroupDLQ {}
impl Finalizable for Guarded {}

impl ShareQueueController {
    /// Adds or removes the finalizer to match the deletion policy. Returns false if the object no
    /// longer exists, in which case nothing may be created for it.
    pub(super) async fn sync_finalizer(
        &self,
        object: &ShareGroupDLQ,
    ) -> Result<bool, ReconcileError> {
        match object.spec.deletion_policy {
            DeletionPolicy::Delete if !has_finalizer(object) => {
                let finalizers = object
                    .finalizers()
                    .iter()
                    .cloned()
                    .chain([FINALIZER.into()])
                    .collect();
                self.set_finalizers(object, finalizers).await
            }
            DeletionPolicy::Delete => Ok(true),
            DeletionPolicy::Retain => self.remove_finalizer(object).await,
        }
    }

    /// Reconciles a deleted object: cleans up in Kafka if the policy requires it, then removes the
    /// finalizer.
    pub(super) async fn delete(&self, object: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        if !has_finalizer(object) {
            return Ok(Action::await_change());
        }
        let latest = self.states.latest(object);
        let object = latest.as_deref().unwrap_or(object);
        if object.spec.deletion_policy == DeletionPolicy::Retain || is_orphaned(object) {
            return self.finish_deletion(object).await;
        }
        let observed = self.observe(object).await;
        let running = self.running_replays(object).await?;
        if !running.is_empty() {
            let plan = deletion::wait_for_replays(plan::plan(object, &observed), &running);
            return self.wait(object, &plan).await;
        }
        match deletion::next_step(object, &observed) {
            DeletionStep::Proceed { actions, kept } => {
                if let Some(plan) = handover::wait_for_successor(object, &observed, &actions)
                    && !self.is_namespace_terminating(object).await
                {
                    return self.wait(object, &plan).await;
                }
                self.clean_up(object, &observed, actions, kept).await
            }
            DeletionStep::Blocked(check) => self.report_blocked(object, &observed, check).await,
        }
    }

    /// Reports an object that cannot be parsed. If it is deleted, it is released only when no
    /// cleanup is required.
    pub(super) async fn handle_unparsable(
        &self,
        object: &Guarded,
        error: &InvalidObject,
    ) -> Result<Action, ReconcileError> {
        if object.meta().deletion_timestamp.is_none() || !has_finalizer(object) {
            // Only an edit can fix the object, so report it once per change.
            self.context.report_invalid_object(object, error);
            return Ok(Action::await_change());
        }
        if is_orphaned(object) || self.should_give_up(object).await {
            return self.finish_deletion(object).await;
        }
        let namespace = object.namespace().unwrap_or_default();
        let name = object.name_any();
        let note = format!(
            "this object is being deleted but cannot be parsed, so Redrive does not know what to \
             clean up. Fix it: kubectl -n {namespace} edit {CONTROLLER} {name}{}. {error}",
            deletion::orphan_hint(object)
        );
        tracing::error!(%name, namespace, "{note}");
        self.context.metrics.failed(CONTROLLER, "InvalidObject");
        self.context
            .events
            .warning(&object.object_ref(&()), "InvalidObject", "Parse", note);
        // Requeue, because the namespace may start terminating in the meantime.
        Ok(Action::requeue(self.context.config.resync()))
    }

    /// Returns whether the object was deleted or replaced by another with the same name.
    pub(super) async fn is_gone(&self, object: &ShareGroupDLQ) -> Result<bool, ReconcileError> {
        let api = self
            .context
            .namespaced::<ShareGroupDLQ>(&object.namespace().unwrap_or_default());
        match if_exists(api.get_metadata(&object.name_any())).await {
            Ok(live) => Ok(live.is_none_or(|live| live.uid() != object.uid())),
            Err(error) => Err(ReconcileError::ExistenceCheckFailed(Box::new(error))),
        }
    }

    /// Cleans up after an object that is already gone. The API server can delete an object just as
    /// its finalizer is being added.
    pub(super) async fn clean_up_after_deletion(
        &self,
        mut object: ShareGroupDLQ,
    ) -> Result<Action, ReconcileError> {
        if object.spec.deletion_policy != DeletionPolicy::Delete {
            return Ok(Action::await_change());
        }
        object.metadata.deletion_timestamp = Some(Time(Timestamp::now()));
        object.metadata.finalizers = Some(vec![FINALIZER.into()]);
        self.delete(&object).await
    }

    /// Keeps a deleted object working while its cleanup waits.
    async fn wait(
        &self,
        object: &ShareGroupDLQ,
        plan: &plan::Plan,
    ) -> Result<Action, ReconcileError> {
        let applied = self.apply(object, plan).await?;
        self.report(object, object.status.as_ref(), plan, &applied)
            .await?;
        let delay = self.requeue_delay(object, plan, &applied);
        let has_failed = applied.failure.is_some() || plan.requeue == Requeue::BackOff;
        Ok(Action::requeue(if has_failed {
            delay
        } else {
            delay.min(WAIT_POLL_INTERVAL)
        }))
    }

    async fn clean_up(
        &self,
        object: &ShareGroupDLQ,
        observed: &ShareQueueObservation,
        actions: Vec<KafkaAction>,
        kept: Option<String>,
    ) -> Result<Action, ReconcileError> {
        let plan = plan::Plan {
            actions,
            ..plan::plan(object, observed)
        };
        let applied = self.apply(object, &plan).await?;
        let kept = match &applied.failure {
            None => kept,
            Some((KafkaAction::DeleteTopic { topic, .. }, error))
                if is_deletion_disabled(error) =>
            {
                Some(format!(
                    "topic {topic} is kept: topic deletion is disabled on the brokers \
                     (delete.topic.enable is false)"
                ))
            }
            Some((_, error)) => {
                return self
                    .report_blocked(object, observed, deletion::cleanup_failed(object, error))
                    .await;
            }
        };
        if let Some(kept) = kept {
            tracing::warn!("{kept}");
            self.context
                .events
                .warning(&object.object_ref(&()), "TopicKept", "Delete", kept);
        }
        tracing::info!(object = %object.name_any(), removed = %describe_removals(&plan.actions), "cleanup finished");
        self.finish_deletion(object).await
    }

    async fn report_blocked(
        &self,
        object: &ShareGroupDLQ,
        observed: &ShareQueueObservation,
        blocker: Check,
    ) -> Result<Action, ReconcileError> {
        if self.should_give_up(object).await {
            tracing::warn!(object = %object.name_any(), why = blocker.message, "the namespace is terminating; leaving the topic and group unchanged");
            return self.finish_deletion(object).await;
        }
        let plan = deletion::blocked_plan(plan::plan(object, observed), blocker);
        self.report(object, object.status.as_ref(), &plan, &Applied::default())
            .await?;
        self.context
            .metrics
            .reconciled(CONTROLLER, ReconcileOutcome::Failed);
        let delay = self.objects.backoff.next_delay(object);
        Ok(Action::requeue(
            grace_period_left(object).map_or(delay, |left| left.min(delay)),
        ))
    }

    async fn finish_deletion(&self, object: &impl Finalizable) -> Result<Action, ReconcileError> {
        self.remove_finalizer(object).await?;
        self.context
            .metrics
            .reconciled(CONTROLLER, ReconcileOutcome::Changed);
        Ok(Action::await_change())
    }

    /// Returns the names of the object's running DLQReplays.
    async fn running_replays(&self, object: &ShareGroupDLQ) -> Result<Vec<String>, ReconcileError> {
        let namespace = object.namespace().unwrap_or_default();
        let api = self
            .context
            .namespaced::<DeserializeGuard<DLQReplay>>(&namespace);
        let replays = api
            .list(&ListParams::default())
            .await
            .map_err(|error| ReconcileError::ReplayListFailed(Box::new(error)))?;
        let queue = object.dlq_ref();
        let is_running = |replay: &DLQReplay| replay.spec.dlq_ref == queue && replay.is_running();
        let running = replays
            .items
            .into_iter()
            .filter_map(|replay| replay.0.ok())
            .filter(is_running);
        Ok(running.map(|replay| replay.name_any()).collect())
    }

    /// Returns whether the grace period is over and the namespace is terminating. Nobody is likely
    /// to fix the blocker then.
    async fn should_give_up(&self, object: &impl Finalizable) -> bool {
        grace_period_left(object).is_none() && self.is_namespace_terminating(object).await
    }

    async fn is_namespace_terminating(&self, object: &impl Finalizable) -> bool {
        let namespace = object.namespace().unwrap_or_default();
        match Api::<Namespace>::all(self.context.client.clone())
            .get_metadata(&namespace)
            .await
        {
            Ok(live) => live.metadata.deletion_timestamp.is_some(),
            Err(error) => {
                tracing::warn!(%namespace, %error, "cannot check whether the namespace is terminating");
                false
            }
        }
    }

    async fn remove_finalizer(&self, object: &impl Finalizable) -> Result<bool, ReconcileError> {
        if !has_finalizer(object) {
            return Ok(true);
        }
        let others = object
            .finalizers()
            .iter()
            .filter(|finalizer| *finalizer != FINALIZER)
            .cloned()
            .collect();
        self.set_finalizers(object, others).await
    }

    /// Returns whether the object still exists.
    async fn set_finalizers(
        &self,
        object: &impl Finalizable,
        finalizers: Vec<String>,
    ) -> Result<bool, ReconcileError> {
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }
        match Box::pin(set_finalizers(&self.context.client, object, finalizers)).await {
            Err(kube::Error::Api(status)) if is_missing(&status) => Ok(false),
            result => result
                .map(|_| true)
                .map_err(|error| ReconcileError::FinalizerWriteFailed(Box::new(error))),
        }
    }
}

/// Returns the remaining part of [`NAMESPACE_GRACE_PERIOD`], or `None` once it is over.
fn grace_period_left(object: &impl Finalizable) -> Option<Duration> {
    let deleted = object.meta().deletion_timestamp.as_ref()?;
    let waited = Duration::try_from(Timestamp::now().duration_since(deleted.0)).unwrap_or_default();
    NAMESPACE_GRACE_PERIOD
        .checked_sub(waited)
        .filter(|left| !left.is_zero())
}

fn has_finalizer(object: &impl Finalizable) -> bool {
    object
        .finalizers()
        .iter()
        .any(|finalizer| finalizer == FINALIZER)
}

fn is_deletion_disabled(error: &ApplyError) -> bool {
    let ApplyError::Kafka(error) = error else {
        return false;
    };
    error
        .broker_error()
        .is_some_and(|broker_error| broker_error.code == TOPIC_DELETION_DISABLED)
}

fn describe_removals(actions: &[KafkaAction]) -> String {
    let name = |action: &KafkaAction| match action {
        KafkaAction::AlterGroup { group, changes, .. } => {
            format!("configs of group {group}: {}", format_changes(changes))
        }
        KafkaAction::DeleteTopic { topic, .. } => format!("topic {topic}"),
        KafkaAction::DeleteKafkaTopic { name, .. } => format!("KafkaTopic {name}"),
        other => format!("{other:?}"),
    };
    actions.iter().map(name).collect::<Vec<_>>().join("; ")
}
