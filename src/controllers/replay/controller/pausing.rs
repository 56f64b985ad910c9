//! Reports the state of a pause, and passes it on to its queue and to the replay that is running.

use super::{ReconcileError, ReplayController};
use crate::api::outcome::Reason;
use crate::api::{DLQReplay, ProblemKind};
use crate::controllers::replay_cache::queue_of;
use kube::ResourceExt;
use kube::runtime::controller::Action;

/// The status has no room for more. A replay that meets more pauses is held by the others.
const MAX_ALLOWED_PAUSES: usize = 100;

impl ReplayController {
    /// Needs neither Kafka nor a Ready queue.
    pub(super) async fn reconcile_pause(
        &self,
        object: &DLQReplay,
    ) -> Result<Action, ReconcileError> {
        self.context.queues.enqueue(&queue_of(object));
        let Some(pause) = object.as_pause() else {
            let by = object.canceled_by().map(|user| format!(" by {user}"));
            let message = format!("resumed{}", by.unwrap_or_default());
            return self.finish(object, Reason::Cancelled, &message).await;
        };
        // A pause with a mistyped name or kind must not look as if it had stopped anything.
        if self.dlq_of(object).await?.is_none() {
            let cause = self.explain_missing_queue(object).await;
            let message = format!("nothing is paused: {cause}");
            return self.wait(object, Reason::WaitingForDLQ, &message).await;
        }
        let message = format!("the queue is {pause}, so none of its messages is replayed");
        self.wait(object, Reason::Suspended, &message).await
    }

    /// Applies a change to a pause at once, because a reconcile may have to wait.
    pub(super) fn forward_pause(&self, object: &DLQReplay) {
        let queue = queue_of(object);
        for replay in self.context.replays.of_queue(queue.clone()) {
            self.forward_spec(&replay.uid().unwrap_or_default());
        }
        self.context.queues.enqueue(&queue);
    }

    /// Returns the UIDs of the pauses that a replay overrides by starting now.
    pub(super) fn allowed_pauses(&self, object: &DLQReplay) -> Vec<String> {
        if !object.spec.allows(ProblemKind::Paused) {
            return Vec::new();
        }
        let mut uids = self.context.replays.pause_uids(queue_of(object));
        uids.truncate(MAX_ALLOWED_PAUSES);
        uids
    }
}
