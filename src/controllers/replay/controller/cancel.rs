//! Handles the cancellation or deletion of a DLQReplay that has no running task, even if Kafka is
//! unreachable or the ShareGroupDLQ is not ready. A running task handles its own cancellation.

use super::{Guarded, ReconcileError, ReplayController, SHORT_REQUEUE};
use crate::api::DLQReplay;
use crate::api::outcome::Reason;
use crate::controllers::replay::status::watch;
use futures::future::BoxFuture;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use parking_lot::Mutex;
use redrive_core::start;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How long a cancel waits for the ledger to show what was sent, counted from when the cancel is
/// first seen.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const CANCELLED_UNCONFIRMED: &str = "cancelled; nothing more will be sent. It is not known yet \
                                     what the previous operator process sent last, so status.sent \
                                     may be incomplete. Redrive updates it once that is known, \
                                     and resends none of those messages until then";

/// When each cancel was first seen, by UID.
#[derive(Default)]
pub struct Cancels(Mutex<HashMap<String, Instant>>);

impl Cancels {
    fn first_seen(&self, object: &DLQReplay) -> Instant {
        *self
            .0
            .lock()
            .entry(object.uid().unwrap_or_default())
            .or_insert_with(Instant::now)
    }

    pub fn forget(&self, object: &DLQReplay) {
        self.0.lock().remove(&object.uid().unwrap_or_default());
    }
}

impl ReplayController {
    /// Runs `work`, but abandons it on a cancel. If the replay is already cancelled, `work` gets
    /// [`CANCEL_TIMEOUT`] to finish.
    pub(super) async fn unless_cancelled(
        &self,
        object: &DLQReplay,
        work: BoxFuture<'_, Result<Action, ReconcileError>>,
    ) -> Result<Action, ReconcileError> {
        if !object.spec.cancel {
            return tokio::select! {
                result = work => result,
                // The next reconcile sees the cancel from the start.
                () = self.until_cancelled(object) => Ok(Action::requeue(Duration::ZERO)),
            };
        }
        let deadline = self.cancels.first_seen(object) + CANCEL_TIMEOUT;
        match timeout_at(deadline, work).await {
            // No task has taken the replay over yet, so retry until the deadline.
            Ok(Ok(_)) if !self.runs.is_running(object) && Instant::now() < deadline => {
                Ok(Action::requeue(SHORT_REQUEUE))
            }
            Ok(result) if result.is_err() || self.runs.is_running(object) => result,
            // If the replay has finished in the meantime, this write fails with a conflict.
            _ => {
                let mut object = object.clone();
                // The unset field makes the next owner resolve the last transaction.
                if let Some(status) = &mut object.status {
                    status.sent_truncated = None;
                }
                self.finish(&object, Reason::Cancelled, CANCELLED_UNCONFIRMED)
                    .await
            }
        }
    }

    async fn until_cancelled(&self, object: &DLQReplay) {
        let uid = object.uid().unwrap_or_default();
        let name = start::qualified_name(object);
        let is_cancelled =
            |guarded: Arc<Guarded>| guarded.0.as_ref().is_ok_and(|replay| replay.spec.cancel);
        let mut interval = tokio::time::interval(POLL_INTERVAL);
        while !self.find(&uid, &name).is_none_or(is_cancelled) {
            interval.tick().await;
        }
    }

    /// Forwards spec changes to running replays independently of reconciles, which may be blocked.
    /// A deletion counts as a cancel. It is detected here because it need not trigger a reconcile,
    /// and a paused replay writes no status that could fail.
    pub(super) async fn forward_spec_changes(&self) -> Infallible {
        let mut interval = tokio::time::interval(POLL_INTERVAL);
        loop {
            interval.tick().await;
            self.runs.apply_spec(|uid, name| self.find(uid, name));
            let is_watched = |guarded: Arc<Guarded>| {
                guarded.0.as_ref().is_ok_and(|object| {
                    watch::is_active(object)
                        || watch::awaits_late_returns(object, redrive_core::time::now())
                })
            };
            self.post_run_watches
                .retain(|uid, name| self.find(uid, name).is_some_and(is_watched));
        }
    }

    /// Looks up `namespace/name` in the cache. Returns `None` if the object is deleted, being
    /// deleted or recreated.
    fn find(&self, uid: &str, name: &str) -> Option<Arc<Guarded>> {
        let (namespace, name) = name.split_once('/')?;
        let reference = ObjectRef::<Guarded>::new(name).within(namespace);
        let is_live = |guarded: &Arc<Guarded>| {
            guarded.uid().as_deref() == Some(uid) && guarded.meta().deletion_timestamp.is_none()
        };
        self.objects
            .stores
            .iter()
            .filter_map(|store| store.get(&reference))
            .find(is_live)
    }
}
