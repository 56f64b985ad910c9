//! Reconciles DLQReplays: takes previews, starts one replay at a time per dead-letter topic,
//! forwards user requests to running replays, and cleans up.
//!
//! Each replay runs in its own task (`engine`), so that a user request takes effect within a second
//! even while it waits.

mod cancel;
mod cleanup;
mod continued;
mod limits;
mod orphans;
mod pausing;
mod post_run;
mod previewing;
pub(super) mod recovery;
mod runs;
mod starting;

use self::cancel::Cancels;
use self::cleanup::ttl_remaining;
use self::continued::{Continuation, may_be_continued};
use self::limits::ClusterLimits;
use self::orphans::OrphanWatches;
use self::post_run::PostRunWatches;
use self::runs::Runs;
use super::reference::preview_of;
use super::status::state::{
    concerns_auto_replay, describe_readiness, has_started, has_unobserved_spec,
    is_from_newer_operator, is_in_doubt, is_previewed, reason_of,
};
use super::status::writer::{self, emit_transition, is_transition};
use super::status::{advice, report, watch};
use super::{CONTROLLER, Guarded};
use crate::api::outcome::Reason;
use crate::api::replay_status;
use crate::api::{
    Action as ReplayAction, DLQReplay, DLQReplayStatus, DlqRef, QueueKind, QueueResource, clip,
    conditions,
};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::controllers::index::Index;
use crate::controllers::queue_cache::QueueKey;
use crate::controllers::replay_cache::queue_of;
use crate::controllers::runner::{Objects, Reconciler, Runner};
use crate::controllers::supervisor::{INTERNAL_ERROR, Supervised};
use crate::runtime::{NamespacedName, ReconcileOutcome};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action;
use kube::runtime::watcher::Event;
use parking_lot::Mutex;
use redrive_core::engine::requests;
use redrive_core::payload::edit::Editor;
use redrive_core::preview::plan;
use redrive_core::queue::Queue;
use redrive_core::scan::select::Matcher;
use redrive_core::start;
use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// Limits concurrent reads of queues from the API server.
const MAX_CONCURRENT_DLQ_READS: usize = 32;
/// How often a replay that waits for another one is reconciled.
const WAITING_REQUEUE: Duration = Duration::from_secs(2);
/// The requeue delay when a change is imminent.
pub(super) const SHORT_REQUEUE: Duration = Duration::from_millis(500);
/// How often a running replay is reconciled, because its task may end without a successful status
/// write.
pub(super) const RUNNING_REQUEUE: Duration = Duration::from_secs(60);
/// Multiplies the backoff after a rejected status write, because each retry may read the whole
/// topic.
const REJECTED_STATUS_BACKOFF_FACTOR: u32 = 10;
const DLQ_GONE: &str = "the queue, and with it the Kafka connection, was deleted while no \
                        operator was running this replay: nothing more is sent. status.sent is as \
                        last reported; the ledger has the complete record";

pub(super) struct ReplayController {
    pub context: Arc<Context>,
    pub objects: Arc<Objects<Guarded>>,
    pub runs: Runs,
    pub cancels: Cancels,
    post_run_watches: PostRunWatches,
    orphan_watches: OrphanWatches,
    /// Limits concurrent work per Kafka cluster. Requests to running replays bypass it.
    pub limits: ClusterLimits,
    dlq_reads: Semaphore,
    /// The UIDs of objects whose status the current reconcile has written.
    written: Mutex<HashSet<String>>,
    /// The resource versions that the last reconcile has written over.
    replaced_versions: Mutex<HashMap<NamespacedName, Vec<String>>>,
}

/// Runs until `shutdown`, at which point running replays hand over to the next owner.
pub async fn run(context: Arc<Context>, shutdown: CancellationToken) {
    let runner = Runner::new(&context);
    let objects = runner.objects();
    context.metrics.watch_replays(objects.stores.clone());
    context.replays.set(Index::new(objects.stores.clone()));
    let controller = Arc::new(ReplayController {
        context,
        objects,
        runs: Runs::default(),
        cancels: Cancels::default(),
        post_run_watches: PostRunWatches::default(),
        orphan_watches: OrphanWatches::default(),
        limits: ClusterLimits::default(),
        dlq_reads: Semaphore::new(MAX_CONCURRENT_DLQ_READS),
        written: Mutex::default(),
        replaced_versions: Mutex::default(),
    });
    let release = async {
        shutdown.cancelled().await;
        controller.runs.release();
    };
    let work = async { tokio::join!(runner.run(controller.clone(), shutdown.clone()), release) };
    tokio::select! {
        _ = work => {}
        never = controller.follow_queues() => match never {},
    }
    controller.runs.join_all().await;
}

impl Supervised for Guarded {
    const CONTROLLER: &'static str = CONTROLLER;

    /// Keeps the reason, which is the replay's state, and the message of a replay that has
    /// finished.
    async fn write_internal_error(&self, context: &Context) -> kube::Result<()> {
        let replay = context
            .namespaced::<DLQReplay>(&self.namespace().unwrap_or_default())
            .get(&self.name_any())
            .await?;
        let reason = reason_of(&replay).unwrap_or(Reason::Previewing);
        if reason.is_final() {
            return Ok(());
        }
        let mut status = replay.status.clone().unwrap_or_default();
        advice::set_outcome(
            &mut status,
            &replay,
            (reason, INTERNAL_ERROR),
            replay.metadata.generation,
            Timestamp::now(),
        );
        writer::write(context, &replay, replay.resource_version(), &status)
            .await
            .map(drop)
    }
}

impl Reconciler for ReplayController {
    type Object = Guarded;

    const MAX_RECONCILES: u16 = 0;
    const IGNORES_STATUS: bool = false;

    async fn reconcile(&self, object: &Guarded) -> Result<Action, ReconcileError> {
        let replay = match &object.0 {
            Ok(replay) => replay,
            Err(error) => {
                self.context.report_invalid_object(object, error);
                return Ok(Action::await_change());
            }
        };
        let result = self.reconcile_replay(replay).await;
        // A reconcile counts once, however many statuses it writes.
        let wrote_status = self
            .written
            .lock()
            .remove(&replay.uid().unwrap_or_default());
        if result.is_ok() {
            self.context.metrics.reconciled(
                CONTROLLER,
                if wrote_status {
                    ReconcileOutcome::Changed
                } else {
                    ReconcileOutcome::Unchanged
                },
            );
        }
        result
    }

    fn on_event(&self, watch: usize, event: &Event<Guarded>) {
        self.context.replays.index().update(watch, event);
        let guarded = match event {
            Event::Apply(guarded) | Event::Delete(guarded) => guarded,
            Event::InitDone => {
                for uid in self.runs.uids() {
                    self.forward_spec(&uid);
                }
                self.cancels.notify();
                return self.orphan_watches.wake_all();
            }
            Event::Init | Event::InitApply(_) => return,
        };
        self.forward_spec(&guarded.uid().unwrap_or_default());
        self.cancels.notify();

        let Ok(replay) = &guarded.0 else { return };
        if replay.spec.action == ReplayAction::Pause {
            return self.forward_pause(replay);
        }
        let queue = queue_of(replay);
        self.orphan_watches.wake(&queue);
        let concerns_queue = match event {
            Event::Delete(_) => {
                replay.is_running() || replay.reserved_until(Timestamp::now()).is_some()
            }
            _ => concerns_auto_replay(replay),
        };
        if concerns_queue && self.context.queues.auto_replay_state(&queue).is_some() {
            self.context.queues.enqueue(&queue);
        }
    }

    fn forget(&self, namespace: &str, name: &str) {
        let name = NamespacedName::new(namespace, name);
        self.replaced_versions.lock().remove(&name);
        self.post_run_watches.forget(&name);
    }

    fn on_error(&self, object: &Guarded, error: &ReconcileError, backoff: Duration) -> Duration {
        let ReconcileError::StatusRejected(cause) = error else {
            return backoff;
        };
        writer::report_rejected_status(&self.context, object, cause);
        REJECTED_STATUS_BACKOFF_FACTOR * backoff
    }
}

impl ReplayController {
    /// Reconciles the replays of each queue that changes, and looks after the messages that none of
    /// them does.
    async fn follow_queues(&self) -> Infallible {
        let mut orphan_watches = FuturesUnordered::new();
        loop {
            let queue = tokio::select! {
                biased;
                Some(()) = orphan_watches.next() => continue,
                () = self.runs.slot_released() => {
                    self.orphan_watches.wake_all();
                    continue;
                }
                request = self.context.recoveries.next() => {
                    orphan_watches.push(self.recover_orphan(request).boxed());
                    continue;
                }
                queue = self.context.queues.next_change() => queue,
            };
            let replays = self.context.replays.of_queue(queue.clone());
            for replay in replays.iter().flat_map(|replay| &replay.0) {
                // A later replay changes the queue's count, which is when an earlier one learns
                // that it was continued.
                if self.needs_queue(replay) || may_be_continued(replay) {
                    self.objects
                        .enqueue_named(&queue.name.namespace, &replay.name_any());
                }
            }
            orphan_watches.extend(self.orphan_watch_for(queue));
        }
    }

    /// Whether the queue makes any difference to a replay. Most replays have long finished.
    fn needs_queue(&self, object: &DLQReplay) -> bool {
        !reason_of(object).is_some_and(Reason::is_final)
            || is_in_doubt(object)
            || watch::is_active(object)
            || watch::awaits_late_returns(object, redrive_core::time::now())
            || self.runs.holds_slot(&object.uid().unwrap_or_default())
    }

    /// A change to the queue requests a reconcile that can begin before the cache has the status
    /// that the last one wrote. That would repeat its scan.
    fn is_stale(&self, object: &DLQReplay) -> bool {
        let key = NamespacedName::of(object);
        let mut replaced = self.replaced_versions.lock();
        if replaced.get(&key).is_some_and(|versions| {
            object
                .resource_version()
                .is_some_and(|version| versions.contains(&version))
        }) {
            return true;
        }
        replaced.remove(&key);
        false
    }

    async fn reconcile_replay(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::LeaseLost);
        }
        if object.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        if is_from_newer_operator(object) {
            tracing::info!(replay = %object.name_any(), "skipping a DLQReplay whose status was written by a newer operator");
            return Ok(Action::await_change());
        }
        if self.is_stale(object) {
            return Ok(Action::requeue(SHORT_REQUEUE));
        }
        if object.spec.action == ReplayAction::Pause {
            return self.reconcile_pause(object).await;
        }
        if !watch::is_active(object)
            && !watch::awaits_late_returns(object, redrive_core::time::now())
        {
            self.post_run_watches.forget(&NamespacedName::of(object));
        }
        if !self.needs_queue(object) {
            return self.reconcile_finished(object, None).await;
        }
        let dlq = self.dlq_of(object).await?;
        let dlq = dlq.as_deref();
        let is_finished = reason_of(object).is_some_and(Reason::is_final);
        if let Some((cluster, kafka)) = dlq.and_then(requests::verified_connection) {
            self.runs.update_connection(object, cluster, kafka);
        }
        if self.runs.set_dlq_state(object, requests::dlq_state(dlq)) {
            // If the final status is written, the object can be cleaned up once its task ends,
            // which may still wait for Kafka.
            let backoff = || self.objects.backoff.next_delay(object);
            return Ok(Action::requeue(if is_finished {
                backoff()
            } else {
                RUNNING_REQUEUE
            }));
        }
        // The TTL applies whatever the state of the queue.
        if ttl_remaining(object).is_some_and(|time_left| time_left.is_zero()) {
            return self.clean_up(object).await;
        }
        if is_finished {
            return self.reconcile_finished(object, dlq).await;
        }
        if let Some(message) = self.validate(object) {
            return self.finish(object, Reason::Blocked, &message).await;
        }
        if object.spec.cancel && !has_started(object) {
            return self
                .finish(
                    object,
                    Reason::Cancelled,
                    "cancelled before anything was sent",
                )
                .await;
        }
        if !object.spec.cancel
            && let Some(delay) = self.runs.restart_delay(object)
        {
            return Ok(Action::requeue(delay));
        }
        let advance = async {
            // A cancellation skips the per-cluster limit, so that it takes effect in time.
            let _permit = match dlq {
                Some(dlq) if !object.spec.cancel => self.limits.acquire(dlq).await,
                _ => None,
            };
            self.advance(object, dlq).await
        };
        self.unless_cancelled(object, advance.boxed()).await
    }

    async fn reconcile_finished(
        &self,
        object: &DLQReplay,
        dlq: Option<&dyn QueueResource>,
    ) -> Result<Action, ReconcileError> {
        let object = self.acknowledge_generation(object).await?;
        if is_in_doubt(&object)
            && let Some(dlq) = dlq
        {
            return self.resolve_in_doubt(&object, dlq).boxed().await;
        }
        if watch::is_active(&object) {
            return self.continue_watch(&object, dlq).boxed().await;
        }
        match self.continuation(&object) {
            Continuation::By(later) => {
                self.clean_up(&self.record_continuation(&object, later).boxed().await?)
                    .await
            }
            Continuation::Pending => Ok(Action::requeue(self.objects.backoff.next_delay(&object))),
            Continuation::None => match dlq {
                Some(dlq) if watch::awaits_late_returns(&object, redrive_core::time::now()) => {
                    self.watch_late_returns(&object, dlq).boxed().await
                }
                _ => self.clean_up(&object).await,
            },
        }
    }

    /// A finished replay ignores spec changes, but `kubectl wait` ignores conditions with a stale
    /// `observedGeneration`.
    async fn acknowledge_generation(
        &self,
        object: &DLQReplay,
    ) -> Result<DLQReplay, ReconcileError> {
        match reason_of(object) {
            Some(reason) if has_unobserved_spec(object) => {
                self.write(
                    object,
                    object.status.clone().unwrap_or_default(),
                    reason,
                    replay_status::cause(object),
                )
                .await
            }
            _ => Ok(object.clone()),
        }
    }

    /// Returns an error message if the spec can never be run, whatever the state of Kafka.
    fn validate(&self, object: &DLQReplay) -> Option<String> {
        let spec = &object.spec;
        if !has_started(object)
            && let Some(field) = object.dropped_nulls().first()
        {
            return Some(format!(
                "{} is null in the applied manifest, as when a template leaves it empty, so \
                 nothing is changed; create a new DLQReplay that gives it a value or leaves it out",
                clip(field, 100)
            ));
        }
        if let Err(error) = Matcher::new(spec.selection.as_ref()) {
            return Some(error.to_string());
        }
        if let Some(Err(error)) = spec.edit.as_ref().map(Editor::validate) {
            return Some(error.to_string());
        }
        let ledger = &self.context.config.ledger_topic;
        if plan::target_topic(spec) == Some(ledger) {
            return Some(format!(
                "the target topic {ledger} is the ledger; choose another topic"
            ));
        }
        None
    }

    /// Takes the preview and then starts the replay, as far as the spec requests and the queue
    /// allows.
    async fn advance(
        &self,
        object: &DLQReplay,
        dlq: Option<&dyn QueueResource>,
    ) -> Result<Action, ReconcileError> {
        let DlqRef { kind, name } = &object.spec.dlq_ref;
        let Some(dlq) = dlq else {
            if has_started(object) {
                let reason = if object.spec.cancel {
                    Reason::Cancelled
                } else {
                    Reason::DLQGone
                };
                return self.finish(object, reason, DLQ_GONE).await;
            }
            return self
                .wait(
                    object,
                    Reason::WaitingForDLQ,
                    &self.explain_missing_queue(object).await,
                )
                .await;
        };
        let mut queue = self.queue(dlq);
        // A replay that has started resumes or ends from the ledger, even if the dead-letter topic
        // is gone.
        if queue.is_none() && has_started(object) {
            queue = self.queue_without_topic(dlq);
        }
        let Some(queue) = queue else {
            // Just after the operator starts, a Ready queue has no connection until its first
            // reconcile.
            if conditions::is_usable(dlq.conditions()) {
                return Ok(Action::requeue(self.objects.backoff.next_delay(object)));
            }
            let message = format!(
                "{kind} {name} is not usable yet: {}",
                describe_readiness(dlq)
            );
            return self.wait(object, Reason::WaitingForDLQ, &message).await;
        };
        match preview_of(object) {
            None => self.take_preview(object, dlq, &queue, None).await,
            Some(preview) if object.spec.action == ReplayAction::Preview => {
                // The spec has changed, for example its allowed readers, so the preview's problems
                // may have changed too.
                if !is_previewed(object) {
                    return self.take_preview(object, dlq, &queue, Some(preview)).await;
                }
                self.await_replay(object, preview).await
            }
            Some(_) => self.start(object, dlq, &queue, None).await,
        }
    }

    async fn explain_missing_queue(&self, object: &DLQReplay) -> String {
        let DlqRef { kind, name } = &object.spec.dlq_ref;
        let other_kind = match kind {
            QueueKind::ShareGroupDLQ => QueueKind::ConsumerGroupDLQ,
            QueueKind::ConsumerGroupDLQ => QueueKind::ShareGroupDLQ,
        };
        let other = DlqRef {
            kind: other_kind,
            name: name.clone(),
        };
        let namespace = object.namespace().unwrap_or_default();
        // The lookup only improves the hint, so a failure is ignored.
        if let Ok(Some(_)) = self.context.get_queue(&namespace, &other).await {
            return format!(
                "queue {name} is a {other_kind}; delete this DLQReplay, and create one with \
                 dlqRef.kind: {other_kind}"
            );
        }
        format!(
            "{kind} {name} is not in this namespace; create it, or check dlqRef and delete this \
             DLQReplay"
        )
    }

    pub(super) fn queue(&self, dlq: &dyn QueueResource) -> Option<Queue> {
        self.resolve_queue(dlq, dlq.queue_status()?.topic.as_ref()?.name.clone())
    }

    /// Resolves the queue even if its dead-letter topic is missing.
    pub(super) fn queue_without_topic(&self, dlq: &dyn QueueResource) -> Option<Queue> {
        self.resolve_queue(dlq, dlq.declared_topic().unwrap_or_default().into())
    }

    /// Returns `None` until the queue controller has resolved the connection and written a status.
    fn resolve_queue(&self, dlq: &dyn QueueResource, topic: String) -> Option<Queue> {
        let context = &self.context;
        let settings = context
            .connections
            .last_resolved(dlq.queue_namespace(), dlq.kafka())?;
        let queue = Queue::resolve(dlq, topic, settings, context.services())?;
        Some(Queue {
            expects_ledger_entries: self.has_sent_or_dismissed(dlq),
            pause: context.replays.pause(QueueKey::of(dlq)).map(Arc::new),
            ..queue
        })
    }

    /// Whether any DLQReplay of the queue reports sent or dismissed messages.
    fn has_sent_or_dismissed(&self, dlq: &dyn QueueResource) -> bool {
        let replays = &self.context.replays;
        replays.any_of_queue(QueueKey::of(dlq), start::has_sent_or_dismissed)
    }

    pub(super) async fn dlq_of(
        &self,
        object: &DLQReplay,
    ) -> Result<Option<Box<dyn QueueResource>>, ReconcileError> {
        let _permit = self.dlq_reads.acquire().await;
        Ok(self
            .context
            .get_queue(
                &object.namespace().unwrap_or_default(),
                &object.spec.dlq_ref,
            )
            .await?)
    }

    pub(super) async fn wait(
        &self,
        object: &DLQReplay,
        reason: Reason,
        message: &str,
    ) -> Result<Action, ReconcileError> {
        self.report_wait(object, reason, message).await?;
        Ok(match reason {
            Reason::Suspended => Action::await_change(),
            Reason::WaitingForReplay => Action::requeue(WAITING_REQUEUE),
            // Changes to the queue trigger a reconcile, but its connection becoming known after a
            // restart does not.
            _ => Action::requeue(self.objects.backoff.next_delay(object)),
        })
    }

    async fn report_wait(
        &self,
        object: &DLQReplay,
        reason: Reason,
        message: &str,
    ) -> Result<(), ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        if status.preview.is_none() && object.spec.action != ReplayAction::Pause {
            report::set_previewed(
                &mut status,
                false,
                Reason::DLQNotReady,
                message,
                object.metadata.generation,
            );
        }
        self.write(object, status, reason, message).await.map(drop)
    }

    pub(super) async fn finish(
        &self,
        object: &DLQReplay,
        reason: Reason,
        message: &str,
    ) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        report::stop_step(&mut status);
        watch::begin_from_counts(&mut status, reason, message);
        let object = self.write(object, status, reason, message).await?;
        self.clean_up(&object).await
    }

    pub(super) async fn write(
        &self,
        object: &DLQReplay,
        mut status: DLQReplayStatus,
        reason: Reason,
        cause: &str,
    ) -> Result<DLQReplay, ReconcileError> {
        report::set_pause(&mut status, &self.context.replays, object, reason);
        let message = advice::set_outcome(
            &mut status,
            object,
            (reason, cause),
            object.metadata.generation,
            Timestamp::now(),
        );
        if object.spec.action != ReplayAction::Preview || reason.is_final() {
            report::refresh_previewed(&mut status, object.metadata.generation);
        }
        // The write fails if another owner has changed the object since it was read, because the
        // decision is then stale.
        let version = object.resource_version();
        let written = writer::write(&self.context, object, version, &status).await;
        let Some(written) = written.map_err(ReconcileError::from_status_write)? else {
            return Ok(object.clone());
        };
        if is_transition(reason_of(object), reason) {
            emit_transition(&self.context, object, reason, &message);
        }
        self.written.lock().insert(object.uid().unwrap_or_default());
        if written.resource_version() != object.resource_version() {
            let key = NamespacedName::of(object);
            self.replaced_versions
                .lock()
                .entry(key)
                .or_default()
                .extend(object.resource_version());
        }
        Ok(written)
    }
}
