//! The end of a ShareGroupDLQ with `deletionPolicy: Delete`: a finalizer holds it until topic and group are seen to.

use super::{Controller, ReconcileError};
use crate::api::{DLQReplay, DeletionPolicy, ShareGroupDLQ, Time};
use crate::controllers::share_group_dlq::CONTROLLER;
use crate::controllers::share_group_dlq::apply::Applied;
use crate::controllers::share_group_dlq::apply::error::ApplyError;
use crate::controllers::share_group_dlq::observe::object_index::Guarded;
use crate::controllers::share_group_dlq::observe::related_objects::is_orphaned;
use crate::controllers::share_group_dlq::observe::snapshot::Observed;
use crate::controllers::share_group_dlq::plan::deletion::{self, DeletionStep};
use crate::controllers::share_group_dlq::plan::{self, Action as Change, Finding, Next, listed};
use crate::runtime::{Outcome, set_finalizers};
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

/// Held by an object that has something to remove in Kafka before it goes.
const FINALIZER: &str = "redrive.dev/dead-letter-topic";
/// In a namespace that is being deleted, how long whatever stands in the way is waited for.
const NAMESPACE_WAITS: Duration = Duration::from_secs(60);
/// How soon the end of a replay that is waited for is seen.
const REPLAY_ENDS: Duration = Duration::from_secs(5);
/// Kafka's code for brokers with `delete.topic.enable=false`.
const TOPIC_DELETION_DISABLED: i16 = 73;

/// A ShareGroupDLQ, whether it can be read or not.
trait Held: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned {}

impl Held for ShareGroupDLQ {}
impl Held for Guarded {}

impl Controller {
    /// An object that is to remove something when it goes is held; with another policy it is let go. False: it is gone already, and
    /// nothing may be made for it any more.
    pub(super) async fn sync_finalizer(&self, object: &ShareGroupDLQ) -> Result<bool, ReconcileError> {
        match object.spec.deletion_policy {
            DeletionPolicy::Delete if !is_held(object) => {
                let all = object.finalizers().iter().cloned().chain([FINALIZER.into()]).collect();
                self.set_finalizers(object, all).await
            }
            DeletionPolicy::Delete => Ok(true),
            DeletionPolicy::Retain => self.remove_finalizer(object).await,
        }
    }

    /// The object is deleted: what it made is removed first, if that is its policy.
    pub(super) async fn delete(&self, object: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        if !is_held(object) {
            return Ok(Action::await_change());
        }
        let newer = self.memory.newer(object);
        let object = newer.as_deref().unwrap_or(object);
        if object.spec.deletion_policy == DeletionPolicy::Retain || is_orphaned(object) {
            return self.finish(object).await;
        }
        let observed = self.observe(object).await;
        let running = self.running_replays(object).await?;
        if !running.is_empty() {
            return self.stay(object, &observed, &running).await;
        }
        match deletion::next_step(object, &observed) {
            DeletionStep::Go { actions, kept } => self.remove(object, &observed, actions, kept).await,
            DeletionStep::Wait(finding) => self.wait(object, &observed, finding).await,
        }
    }

    /// An object that can't be read is told and left alone. Once it is deleted it only goes where nothing is to be removed for it.
    pub(super) async fn leave_unread(&self, object: &Guarded, error: &InvalidObject) -> Result<Action, ReconcileError> {
        if object.meta().deletion_timestamp.is_none() || !is_held(object) {
            // Once per change of the object: only another change can mend it.
            self.context.tell_broken(CONTROLLER, object, error);
            return Ok(Action::await_change());
        }
        if is_orphaned(object) || self.is_overdue(object).await {
            return self.finish(object).await;
        }
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        let note = format!(
            "this object is deleted, but can't be read: what is to be removed with it is not known. Mend it: kubectl -n {namespace} \
             edit {CONTROLLER} {name}{}. {error}",
            deletion::or_orphan(object)
        );
        tracing::error!(%name, namespace, "{note}");
        self.context.metrics.failed(CONTROLLER, "InvalidObject");
        self.context.events.warning(&object.object_ref(&()), "InvalidObject", "Parse", note);
        // Its namespace may go by then.
        Ok(Action::requeue(self.context.config.resync()))
    }

    /// Whether there is no such object any more.
    pub(super) async fn is_gone(&self, object: &ShareGroupDLQ) -> Result<bool, ReconcileError> {
        let api = self.context.namespaced::<ShareGroupDLQ>(&object.namespace().unwrap_or_default());
        match api.get_metadata_opt(&object.name_any()).await {
            Ok(found) => Ok(found.is_none_or(|found| found.uid() != object.uid())),
            Err(error) => Err(ReconcileError::AskWhetherGone(Box::new(error))),
        }
    }

    /// The API server may delete an object in the moment in which it takes its finalizer: then what was made for it goes now.
    pub(super) async fn delete_late(&self, mut object: ShareGroupDLQ) -> Result<Action, ReconcileError> {
        if object.spec.deletion_policy != DeletionPolicy::Delete {
            return Ok(Action::await_change());
        }
        object.metadata.deletion_timestamp = Some(Time(Timestamp::now()));
        object.metadata.finalizers = Some(vec![FINALIZER.into()]);
        self.delete(&object).await
    }

    async fn stay(
        &self,
        object: &ShareGroupDLQ,
        observed: &Observed,
        running: &[String],
    ) -> Result<Action, ReconcileError> {
        let plan = deletion::busy(plan::plan(object, observed), running);
        let applied = self.apply(object, &plan).await?;
        self.report(object, object.status.as_ref(), &plan, &applied).await?;
        let pause = self.pause(object, &plan, &applied);
        let is_troubled = applied.failure.is_some() || plan.next == Next::BackOff;
        Ok(Action::requeue(if is_troubled { pause } else { pause.min(REPLAY_ENDS) }))
    }

    async fn remove(
        &self,
        object: &ShareGroupDLQ,
        observed: &Observed,
        actions: Vec<Change>,
        kept: Option<String>,
    ) -> Result<Action, ReconcileError> {
        // What is gone already may have been removed by the pass before.
        let plan = plan::Plan { actions, loss: None, ..plan::plan(object, observed) };
        let applied = self.apply(object, &plan).await?;
        let kept = match &applied.failure {
            None => kept,
            Some((Change::DeleteTopic { topic, .. }, error)) if is_disabled(error) => {
                Some(format!("topic {topic} is kept: the brokers delete no topics (delete.topic.enable is false)"))
            }
            Some((_, error)) => {
                return self.wait(object, observed, deletion::refused(object, error)).await;
            }
        };
        if let Some(kept) = kept {
            tracing::warn!("{kept}");
            self.context.events.warning(&object.object_ref(&()), "TopicKept", "Delete", kept);
        }
        tracing::info!(object = %object.name_any(), removed = %removed(&plan.actions), "nothing is left to remove");
        self.finish(object).await
    }

    async fn wait(&self, object: &ShareGroupDLQ, observed: &Observed, why: Finding) -> Result<Action, ReconcileError> {
        if self.is_overdue(object).await {
            tracing::warn!(object = %object.name_any(), why = why.message, "its namespace goes: topic and group are left as they are");
            return self.finish(object).await;
        }
        let plan = deletion::waiting(plan::plan(object, observed), why);
        self.report(object, object.status.as_ref(), &plan, &Applied::default()).await?;
        self.context.metrics.reconciled(CONTROLLER, Outcome::Failed);
        let pause = self.memory.failed(object);
        Ok(Action::requeue(patience_left(object).map_or(pause, |left| left.min(pause))))
    }

    async fn finish(&self, object: &impl Held) -> Result<Action, ReconcileError> {
        self.remove_finalizer(object).await?;
        self.context.metrics.reconciled(CONTROLLER, Outcome::Changed);
        Ok(Action::await_change())
    }

    /// The names of its DLQReplays that have begun and not ended.
    async fn running_replays(&self, object: &ShareGroupDLQ) -> Result<Vec<String>, ReconcileError> {
        let namespace = object.namespace().unwrap_or_default();
        let api = self.context.namespaced::<DeserializeGuard<DLQReplay>>(&namespace);
        let all =
            api.list(&ListParams::default()).await.map_err(|error| ReconcileError::AskReplays(Box::new(error)))?;
        let name = object.name_any();
        let is_running = |replay: &DLQReplay| replay.spec.dlq_ref.name == name && replay.is_under_way();
        let running = all.items.into_iter().filter_map(|replay| replay.0.ok()).filter(is_running);
        Ok(running.map(|replay| replay.name_any()).collect())
    }

    /// Whether nobody can be expected to mend anything for the sake of this object.
    async fn is_overdue(&self, object: &impl Held) -> bool {
        if patience_left(object).is_some() {
            return false;
        }
        let namespace = object.namespace().unwrap_or_default();
        match Api::<Namespace>::all(self.context.client.clone()).get_metadata(&namespace).await {
            Ok(found) => found.metadata.deletion_timestamp.is_some(),
            Err(error) => {
                tracing::warn!(%namespace, %error, "can't tell whether the namespace is being deleted");
                false
            }
        }
    }

    async fn remove_finalizer(&self, object: &impl Held) -> Result<bool, ReconcileError> {
        if !is_held(object) {
            return Ok(true);
        }
        let others = object.finalizers().iter().filter(|finalizer| *finalizer != FINALIZER).cloned().collect();
        self.set_finalizers(object, others).await
    }

    /// Whether the object is still there.
    async fn set_finalizers(&self, object: &impl Held, finalizers: Vec<String>) -> Result<bool, ReconcileError> {
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::KeepLease);
        }
        match Box::pin(set_finalizers(&self.context.client, object, finalizers)).await {
            Err(kube::Error::Api(answer)) if answer.is_not_found() => Ok(false),
            answer => answer.map(|_| true).map_err(|error| ReconcileError::WriteFinalizers(Box::new(error))),
        }
    }
}

/// How long its namespace waits for it yet; none: no longer.
fn patience_left(object: &impl Held) -> Option<Duration> {
    let deleted = object.meta().deletion_timestamp.as_ref()?;
    let waited = Duration::try_from(Timestamp::now().duration_since(deleted.0)).unwrap_or_default();
    NAMESPACE_WAITS.checked_sub(waited).filter(|left| !left.is_zero())
}

fn is_held(object: &impl Held) -> bool {
    object.finalizers().iter().any(|finalizer| finalizer == FINALIZER)
}

fn is_disabled(error: &ApplyError) -> bool {
    let ApplyError::ChangeKafka(error) = error else { return false };
    error.refusal().is_some_and(|refusal| refusal.code == TOPIC_DELETION_DISABLED)
}

fn removed(actions: &[Change]) -> String {
    let name = |action: &Change| match action {
        Change::AlterGroup { group, changes, .. } => format!("of group {group}: {}", listed(changes)),
        Change::DeleteTopic { topic, .. } => format!("topic {topic}"),
        Change::DeleteKafkaTopic { name, .. } => format!("KafkaTopic {name}"),
        other => format!("{other:?}"),
    };
    actions.iter().map(name).collect::<Vec<_>>().join("; ")
}
