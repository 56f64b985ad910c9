//! Handles the cancellation or deletion of a DLQReplay that has no running task, even if Kafka is
//! unreachable or the ShareGroupDLQ is not ready. A running task handles its own cancellation.

use super::runs::RunSlot;
use super::{Guarded, ReconcileError, ReplayController, SHORT_REQUEUE};
use crate::api::outcome::Reason;
use crate::api::{DLQReplay, QueueResource};
use futures::future::BoxFuture;
use kube::runtime::controller::Action;
use kube::{Resource, ResourceExt};
use parking_lot::Mutex;
use redrive_core::engine::{Job, requests};
use redrive_core::queue::Queue;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How long a cancel waits for the ledger to show what was sent, counted from when the cancel is
/// first seen.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(3);

const CANCELLED_UNCONFIRMED: &str = "cancelled; nothing more will be sent. It is not known yet \
                                     what the previous operator process sent last, so status.sent \
                                     may be incomplete. Redrive updates it once that is known, \
                                     and resends none of those messages until then";

#[derive(Default)]
pub struct Cancels {
    /// When each cancel was first seen, by UID.
    seen: Mutex<HashMap<String, Instant>>,
    changes: Notify,
}

impl Cancels {
    fn first_seen(&self, object: &DLQReplay) -> Instant {
        *self
            .seen
            .lock()
            .entry(object.uid().unwrap_or_default())
            .or_insert_with(Instant::now)
    }

    pub fn forget(&self, object: &DLQReplay) {
        self.seen.lock().remove(&object.uid().unwrap_or_default());
    }

    /// Has the reconciles that are under way check whether their replay was cancelled or deleted.
    pub fn notify(&self) {
        self.changes.notify_waiters();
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
                // The unset field makes the next owner resolve the last batch.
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
        let is_cancelled =
            |guarded: Arc<Guarded>| guarded.0.as_ref().is_ok_and(|replay| replay.spec.cancel);
        loop {
            let changed = self.cancels.changes.notified();
            if self.find(&uid).is_none_or(is_cancelled) {
                return;
            }
            changed.await;
        }
    }

    /// Starts the replay's task, and passes it any change that came during this reconcile.
    pub(super) fn start_run(
        &self,
        object: DLQReplay,
        dlq: &dyn QueueResource,
        queue: Queue,
        slot: RunSlot,
        job: Job,
    ) {
        let is_held = self.context.replays.pause_holding(&object).is_some();
        let requests = requests::from_spec(&object.spec, requests::dlq_state(Some(dlq)), is_held);
        let uid = object.uid().unwrap_or_default();
        self.runs
            .start(self.context.clone(), object, queue, slot, job, requests);
        self.forward_spec(&uid);
    }

    /// Passes the cached spec to a running replay without a reconcile, which may be blocked. A
    /// deletion counts as a cancel, because a paused replay writes no status that could fail.
    pub(super) fn forward_spec(&self, uid: &str) {
        let is_held = |started: &DLQReplay| self.context.replays.pause_holding(started).is_some();
        self.runs.apply_spec(uid, || self.find(uid), is_held);
    }

    /// Returns `None` if the object is deleted, being deleted or recreated.
    fn find(&self, uid: &str) -> Option<Arc<Guarded>> {
        let found = self.context.replays.with_uid(uid);
        found.filter(|guarded| guarded.meta().deletion_timestamp.is_none())
    }
}
