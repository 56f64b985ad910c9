//! Takes previews, starts replays one at a time for each dead-letter topic, passes on what users want, and cleans up.
//!
//! The running itself is a task of its own (`run`), so that a user is heard within a second whatever a replay waits for.

mod backoff;
mod cancel;
mod cleanup;
mod error;
mod limits;
mod previewing;
mod runs;
mod starting;
mod watching;

use self::backoff::Backoff;
use self::cancel::Cancels;
use self::cleanup::time_left;
use self::error::ReconcileError;
use self::limits::ClusterLimits;
use self::runs::Runs;
use self::watching::Watches;
use super::preview::plan;
use super::preview::quote::preview_of;
use super::start::{self, Queue};
use super::status::next::{is_in_doubt, is_newer, is_previewed, is_spec_new, readiness, reason_of, was_begun};
use super::status::writer::{self, is_turn, tell_turn};
use super::status::{report, watch};
use super::{CONTROLLER, Guarded};
use crate::api::outcome::Reason;
use crate::api::{ACCEPT_LEDGER, Action as Ask, DLQReplay, DLQReplaySpec, DLQReplayStatus, ShareGroupDLQ, conditions};
use crate::controllers::context::Context;
use crate::engine::requests;
use crate::queue::location::{Source, Way};
use crate::runtime::{Outcome, Shutdown, in_own_task, unpaged_watch_config, watch_config};
use crate::scan::select::Matcher;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use jiff::Timestamp;
use kube::ResourceExt;
use kube::core::PartialObjectMeta;
use kube::runtime::controller::{self, Action};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{Controller as Watcher, watcher};
use parking_lot::{Mutex, MutexGuard};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// ShareGroupDLQs that are asked for at the same time.
const QUESTIONS: usize = 32;
/// How often a replay that waits for another one looks again.
const LOOK_AGAIN: Duration = Duration::from_secs(2);
/// For what is about to happen.
pub(super) const SOON: Duration = Duration::from_millis(500);
/// How often a replay that runs is looked after: its task may end without a word that the API server takes.
pub(super) const LOOK_AFTER: Duration = Duration::from_secs(60);
/// So many times as long as after other failures one is left alone whose status is refused: each try may read the whole topic.
const REFUSED: u32 = 10;
const GONE: &str = "the ShareGroupDLQ was deleted while no operator ran this replay, and with it the way to Kafka: nothing more is sent. status.sent is as it was told last, the ledger has all of it";

pub(super) struct Controller {
    pub context: Arc<Context>,
    pub stores: Vec<Store<Guarded>>,
    pub runs: Runs,
    pub backoff: Backoff,
    pub cancels: Cancels,
    watches: Watches,
    /// What is asked of running replays waits for none of them.
    pub limits: ClusterLimits,
    questions: Semaphore,
    /// Objects whose status the look at hand has written, by uid.
    written: Mutex<HashSet<String>>,
}

/// Runs until `shutdown`; replays under way hand over to the next owner.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let watchers: Vec<_> = context
        .watched::<Guarded>()
        .into_iter()
        // Only their names are needed: what one says is looked up when it matters.
        .zip(context.watched::<PartialObjectMeta<ShareGroupDLQ>>())
        .map(|(replays, dlqs)| {
            let watcher = Watcher::new(replays, unpaged_watch_config());
            let store = watcher.store();
            let referring = store.clone();
            let refer = move |dlq: PartialObjectMeta<ShareGroupDLQ>| {
                let replays = referring_to((dlq.namespace(), &dlq.name_any()), &referring, |_| true);
                replays.iter().map(|replay| ObjectRef::from_obj(&**replay)).collect::<Vec<_>>()
            };
            (store, watcher.watches(dlqs, watch_config(), refer))
        })
        .collect();
    let (stores, watchers): (Vec<_>, Vec<_>) = watchers.into_iter().unzip();
    context.metrics.watch_replays(stores.clone());
    let (runs, backoff, cancels) = (Runs::default(), Backoff::default(), Cancels::default());
    let (limits, questions, written) = (ClusterLimits::default(), Semaphore::new(QUESTIONS), Mutex::default());
    let watches = Watches::default();
    let controller =
        Arc::new(Controller { context, stores, runs, backoff, cancels, watches, limits, questions, written });
    let works = watchers.into_iter().map(|watcher| {
        let counting = controller.clone();
        watcher
            .graceful_shutdown_on(shutdown.clone().requested())
            .run(reconcile, on_error, controller.clone())
            .for_each(move |end| {
                counting.count(end);
                std::future::ready(())
            })
    });
    let release = async {
        shutdown.clone().requested().await;
        controller.runs.release();
    };
    let work = async { tokio::join!(futures::future::join_all(works), release) };
    tokio::select! {
        _ = work => {}
        never = controller.follow_users() => match never {},
    }
    controller.runs.ended().await;
}

/// The DLQReplays of one ShareGroupDLQ for which `so` holds.
fn referring_to(
    (namespace, dlq): (Option<String>, &str),
    store: &Store<Guarded>,
    so: impl Fn(&DLQReplay) -> bool,
) -> Vec<Arc<Guarded>> {
    let refers = |replay: &DLQReplay| replay.spec.dlq_ref.name == dlq && so(replay);
    store.state_filter(|replay| replay.namespace() == namespace && replay.0.as_ref().is_ok_and(refers))
}

impl Controller {
    async fn reconcile(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        if !self.context.leadership.is_held() {
            return Err(ReconcileError::KeepLease);
        }
        if object.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        if is_newer(object) {
            tracing::info!(replay = %object.name_any(), "left alone: its status was written by a newer operator");
            return Ok(Action::await_change());
        }
        let dlq = self.dlq_of(object).await?;
        let ended = reason_of(object).is_some_and(Reason::is_final);
        if let Some((cluster, kafka)) = dlq.as_ref().and_then(requests::way) {
            self.runs.redirect(object, cluster, kafka);
        }
        if self.runs.tell_dlq(object, requests::state(dlq.as_ref())) {
            // Its last word is written: the object can be cleaned up once its task ends, which may still wait for Kafka.
            let again = || self.backoff.failed(&object.uid().unwrap_or_default());
            return Ok(Action::requeue(if ended { again() } else { LOOK_AFTER }));
        }
        // Whatever has become of the ShareGroupDLQ.
        if time_left(object).is_some_and(|left| left.is_zero()) {
            return self.clean_up(object).await;
        }
        if ended {
            let object = self.answer_new_spec(object).await?;
            return match dlq.as_ref().filter(|_| is_in_doubt(&object)) {
                Some(dlq) => self.find_out(&object, dlq).boxed().await,
                None if watch::is_active(&object) => self.watch_on(&object, dlq.as_ref()).boxed().await,
                None => self.clean_up(&object).await,
            };
        }
        if let Some(refusal) = self.refusal(&object.spec) {
            return self.finish(object, Reason::Blocked, &refusal).await;
        }
        if object.spec.cancel && !was_begun(object) {
            return self.finish(object, Reason::Cancelled, "cancelled before anything was sent").await;
        }
        let advance = async {
            // Who cancels is answered in time.
            let _turn = match &dlq {
                Some(dlq) if !object.spec.cancel => self.limits.at(dlq).await,
                _ => None,
            };
            self.advance(object, dlq.as_ref()).await
        };
        self.unless_cancelled(object, advance.boxed()).await
    }

    /// After the end no wish is carried out any more. Conditions that speak about an older spec are none to `kubectl wait`.
    async fn answer_new_spec(&self, object: &DLQReplay) -> Result<DLQReplay, ReconcileError> {
        let status = object.status.clone().unwrap_or_default();
        let told = conditions::find(&status.conditions, conditions::SUCCEEDED).cloned();
        match (reason_of(object), told) {
            (Some(reason), Some(told)) if is_spec_new(object) => {
                self.write(object, status, reason, &told.message).await
            }
            _ => Ok(object.clone()),
        }
    }

    /// What of a spec can never be done, whatever else is so.
    fn refusal(&self, spec: &DLQReplaySpec) -> Option<String> {
        let ledger = &self.context.config.ledger_topic;
        let to_ledger = plan::target(spec).is_some_and(|topic| topic == ledger);
        let unreadable = || Matcher::new(spec.selection.as_ref()).err().map(|error| error.to_string());
        let forbidden =
            || to_ledger.then(|| format!("spec.target.topic: {ledger} is the ledger; choose another topic"));
        unreadable().or_else(forbidden)
    }

    /// Preview, then replay, as far as is asked for and possible now.
    async fn advance(&self, object: &DLQReplay, dlq: Option<&ShareGroupDLQ>) -> Result<Action, ReconcileError> {
        let name = &object.spec.dlq_ref.name;
        let Some(dlq) = dlq else {
            if was_begun(object) {
                let reason = if object.spec.cancel { Reason::Cancelled } else { Reason::DLQGone };
                return self.finish(object, reason, GONE).await;
            }
            let message = format!("ShareGroupDLQ {name} is not in this namespace; create it, or delete this DLQReplay");
            return self.wait(object, Reason::WaitingForDLQ, &message).await;
        };
        // A replay that was begun ends, or goes on, by what the ledger knows, whatever became of the topic.
        let queue = self.queue(dlq).or_else(|| self.queue_without_topic(dlq).filter(|_| was_begun(object)));
        let Some(queue) = queue else {
            // Right after a start it has yet to be looked at, and is what it was.
            if conditions::is_true(dlq.conditions(), conditions::READY) {
                return Ok(Action::requeue(self.backoff.failed(&object.uid().unwrap_or_default())));
            }
            let message = format!("ShareGroupDLQ {name} can't be worked with yet: {}", readiness(dlq));
            return self.wait(object, Reason::WaitingForDLQ, &message).await;
        };
        match preview_of(object) {
            None => self.take_preview(object, &queue, None).await,
            Some(preview) if object.spec.action == Ask::Preview => {
                // What it may do has changed, such as which readers are allowed: then so may what stands in the way.
                if !is_previewed(object) {
                    return self.take_preview(object, &queue, Some(preview)).await;
                }
                self.await_replay(object, preview).await
            }
            Some(_) => self.start(object, dlq, &queue).await,
        }
    }

    pub(super) fn queue(&self, dlq: &ShareGroupDLQ) -> Option<Queue> {
        let topic = dlq.status.as_ref()?.topic.as_ref()?.name.clone();
        Some(Queue { dead_letter_topic: topic, ..self.queue_without_topic(dlq)? })
    }

    /// The same while the dead-letter topic is missing.
    pub(super) fn queue_without_topic(&self, dlq: &ShareGroupDLQ) -> Option<Queue> {
        let namespace = dlq.namespace().unwrap_or_default();
        let source = Source { context: self.context.clone(), namespace, way: Way::new(dlq.spec.kafka.clone()) };
        let (settings, admin) = source.now()?;
        let status = dlq.status.as_ref()?;
        Some(Queue {
            admin,
            settings,
            source,
            dead_letter_topic: dlq.spec.topic.name.clone().unwrap_or_default(),
            group: dlq.spec.group_id.clone(),
            sources: status.sources.clone(),
            cluster: status.broker.as_ref().and_then(|broker| broker.cluster_id.clone()).unwrap_or_default(),
            remembered_ledger: status.broker.as_ref().and_then(|broker| broker.ledger_topic_id.clone()),
            accepted_ledger: dlq.annotations().get(ACCEPT_LEDGER).cloned(),
            was_used: self.has_acted(dlq),
            under_way: None,
        })
    }

    /// Whether a DLQReplay of it tells of messages that were sent or dismissed.
    fn has_acted(&self, dlq: &ShareGroupDLQ) -> bool {
        let acted = |store| !referring_to((dlq.namespace(), &dlq.name_any()), store, start::has_acted).is_empty();
        self.stores.iter().any(acted)
    }

    pub(super) async fn dlq_of(&self, object: &DLQReplay) -> Result<Option<ShareGroupDLQ>, ReconcileError> {
        let _permit = self.questions.acquire().await;
        let api = self.context.namespaced::<ShareGroupDLQ>(&object.namespace().unwrap_or_default());
        Ok(api.get_opt(&object.spec.dlq_ref.name).await?)
    }

    pub(super) async fn wait(
        &self,
        object: &DLQReplay,
        reason: Reason,
        message: &str,
    ) -> Result<Action, ReconcileError> {
        self.tell_wait(object, reason, message).await?;
        Ok(match reason {
            Reason::Suspended => Action::await_change(),
            Reason::WaitingForReplay => Action::requeue(LOOK_AGAIN),
            // What becomes of the ShareGroupDLQ is heard of; but for the time right after a start, when its connection is not known yet.
            _ => Action::requeue(self.backoff.failed(&object.uid().unwrap_or_default())),
        })
    }

    async fn tell_wait(&self, object: &DLQReplay, reason: Reason, message: &str) -> Result<(), ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        if status.preview.is_none() {
            report::tell_previewed(&mut status, false, Reason::DLQNotReady, message, object.metadata.generation);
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
        watch::begin_unseen(&mut status, reason, message);
        let object = self.write(object, status, reason, message).await?;
        self.clean_up(&object).await
    }

    pub(super) async fn write(
        &self,
        object: &DLQReplay,
        mut status: DLQReplayStatus,
        reason: Reason,
        message: &str,
    ) -> Result<DLQReplay, ReconcileError> {
        report::tell(&mut status, reason, message, object.metadata.generation, Timestamp::now());
        if object.spec.action != Ask::Preview || reason.is_final() {
            report::tell_preview(&mut status, object.metadata.generation);
        }
        // What was decided from an object that another owner has written to since is not what is so.
        let version = object.resource_version();
        let written = writer::write(&self.context, object, version, &status).await;
        let Some(written) = written.map_err(ReconcileError::of_status)? else { return Ok(object.clone()) };
        if is_turn(reason_of(object), reason) {
            tell_turn(&self.context, object, reason, message);
        }
        self.written().insert(object.uid().unwrap_or_default());
        Ok(written)
    }

    fn written(&self) -> MutexGuard<'_, HashSet<String>> {
        self.written.lock()
    }

    /// One look at the object, which counts once however many statuses it writes.
    async fn look_at(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        let end = self.reconcile(object).await;
        let outcome = match self.written().remove(&object.uid().unwrap_or_default()) {
            true => Outcome::Changed,
            false => Outcome::Unchanged,
        };
        match &end {
            Err(error) if error.is_outdated() => return Ok(Action::requeue(SOON)),
            Ok(_) => self.context.metrics.reconciled(CONTROLLER, outcome),
            Err(_) => {}
        }
        end
    }

    fn count(&self, end: Result<(ObjectRef<Guarded>, Action), controller::Error<ReconcileError, watcher::Error>>) {
        match end {
            Ok(_) | Err(controller::Error::ObjectNotFound(_)) => {}
            Err(controller::Error::ReconcilerFailed(error, object)) => {
                tracing::warn!(%error, %object, "reconcile failed, trying again");
                self.context.metrics.failed(CONTROLLER, error.kind());
                self.context.metrics.reconciled(CONTROLLER, Outcome::Failed);
            }
            Err(error) => {
                tracing::warn!(%error, "watching DLQReplays failed, trying again");
                self.context.metrics.failed(CONTROLLER, "Watch");
            }
        }
    }
}

fn reconcile(object: Arc<Guarded>, controller: Arc<Controller>) -> BoxFuture<'static, Result<Action, ReconcileError>> {
    let work = async move {
        match &object.0 {
            Ok(parsed) => controller.look_at(parsed).await,
            Err(error) => {
                controller.context.tell_broken(CONTROLLER, &*object, error);
                Ok(Action::await_change())
            }
        }
    };
    in_own_task(work).map(|end| end.unwrap_or(Err(ReconcileError::FinishReconcile))).boxed()
}

fn on_error(object: Arc<Guarded>, error: &ReconcileError, controller: Arc<Controller>) -> Action {
    let pause = controller.backoff.failed(&object.uid().unwrap_or_default());
    let ReconcileError::WriteStatus(why) = error else { return Action::requeue(pause) };
    writer::tell_refused(&controller.context, &*object, why);
    Action::requeue(REFUSED * pause)
}
