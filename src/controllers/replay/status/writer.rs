//! Writes DLQReplay statuses: immediately when the reason changes, and at a limited rate for
//! routine progress.

use super::{advice, other_open, report, watch};
use crate::api::outcome::{self, Reason};
use crate::api::{DLQReplay, DLQReplayStatus, conditions};
use crate::controllers::context::Context;
use crate::controllers::error::is_rejection;
use crate::controllers::replay::CONTROLLER;
use crate::runtime::apply_status;
use crate::runtime::object::is_missing;
use futures::FutureExt;
use jiff::Timestamp;
use kube::{Resource, ResourceExt};
use redrive_core::engine::Snapshot;
use redrive_core::queue::Queue;
use redrive_core::queue::handle::QueueHandle;
use redrive_core::signed;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

/// The minimum interval between writes that only update counts.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum interval for an automatic run. It also covers the changes between sending and
/// settling, so a shorter run reports only its result.
const AUTOMATIC_WRITE_INTERVAL: Duration = Duration::from_secs(15);
/// The delay after a failed write.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The cap on the backoff after repeated rejections.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Writes the status if it has changed, and returns the updated object. See [`apply_status`] for
/// `version`.
pub async fn write(
    context: &Context,
    object: &DLQReplay,
    version: Option<String>,
    status: &DLQReplayStatus,
) -> Result<Option<DLQReplay>, kube::Error> {
    if object.status.as_ref() == Some(status) {
        return Ok(None);
    }
    apply_status(&context.client, object, version, status)
        .await
        .map(Some)
}

/// Writes the snapshots of one run to its object's status.
pub struct StatusWriter {
    pub context: Arc<Context>,
    /// The object as of the last status write, or the start of the run.
    pub object: DLQReplay,
    /// The generation of the spec that was last passed to the run.
    pub generation: Arc<AtomicI64>,
    pub queue: Queue,
    pub handle: QueueHandle,
}

/// Why the status writer stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterExit {
    /// The run ended, or this process lost the lease.
    Finished,
    /// The object was deleted during the run.
    ObjectDeleted,
}

impl StatusWriter {
    /// Writes snapshots until the last one is written, the object is deleted or this process loses
    /// the lease.
    pub async fn run(mut self, mut snapshots: Receiver<Option<Snapshot>>) -> WriterExit {
        let is_automatic = self.object.auto_replay_run().is_some();
        let interval = if is_automatic {
            AUTOMATIC_WRITE_INTERVAL
        } else {
            MIN_WRITE_INTERVAL
        };
        let mut next_write = Instant::now()
            + if is_automatic {
                interval
            } else {
                Duration::ZERO
            };
        loop {
            let run_ended = snapshots.changed().await.is_err();
            let Some(snapshot) = snapshots.borrow_and_update().clone() else {
                if run_ended {
                    return WriterExit::Finished;
                } else {
                    continue;
                }
            };
            if !self.is_urgent(snapshot.reason)
                && !run_ended
                && tokio::time::timeout_at(next_write, self.reason_changed(&mut snapshots))
                    .await
                    .is_ok()
            {
                continue;
            }
            let snapshot = snapshots.borrow_and_update().clone().unwrap_or(snapshot);
            if !self.write_with_retry(&snapshot).await {
                let is_leader = self.context.leadership.is_held();
                return if is_leader {
                    WriterExit::ObjectDeleted
                } else {
                    WriterExit::Finished
                };
            }
            next_write = Instant::now() + interval;
            if run_ended {
                return WriterExit::Finished;
            }
        }
    }

    /// Returns when the reason changes or the run ends, which makes the pending snapshot obsolete.
    async fn reason_changed(&self, snapshots: &mut Receiver<Option<Snapshot>>) {
        let has_new_reason = |snapshot: &Option<Snapshot>| {
            snapshot
                .as_ref()
                .is_none_or(|snapshot| self.is_urgent(snapshot.reason))
        };
        if snapshots.wait_for(has_new_reason).await.is_err() {
            return;
        }
        snapshots.mark_changed();
    }

    fn is_urgent(&self, reason: Reason) -> bool {
        let reasons = [self.reason(), Some(reason)];
        let is_routine = self.object.auto_replay_run().is_some()
            && reasons
                .iter()
                .all(|reason| matches!(reason, Some(Reason::Sending | Reason::Settling)));
        self.reason() != Some(reason) && !is_routine
    }

    fn reason(&self) -> Option<Reason> {
        self.object
            .status
            .as_ref()
            .and_then(|status| outcome::reason_of(&status.conditions))
    }

    /// Returns false if the writer should stop. Conflicts and transient errors are retried, which
    /// is safe because the ledger, not the status, is the record of what was sent. If the API
    /// server rejects the status, only the conditions are updated.
    async fn write_with_retry(&mut self, snapshot: &Snapshot) -> bool {
        let other_open = self.count_other_open(snapshot).await;
        let mut rejection = None;
        let mut delay = RETRY_DELAY;
        while self.context.leadership.is_held() {
            let before = self.object.status.clone().unwrap_or_default();
            let status = self.status(&before, snapshot, other_open, rejection.as_deref());
            match write(&self.context, &self.object, None, &status).await {
                Ok(written) => {
                    self.record_change(&before, &status, snapshot);
                    if let Some(written) = written {
                        self.object = written;
                    }
                    return true;
                }
                // The object was deleted or recreated.
                Err(kube::Error::Api(response)) if is_missing(&response) => return false,
                Err(kube::Error::Api(response))
                    if response.is_conflict() && !self.object_still_exists().await =>
                {
                    return false;
                }
                Err(kube::Error::Api(response)) if is_rejection(response.code) => {
                    self.context.metrics.failed(CONTROLLER, "StatusRefused");
                    report_rejected_status(&self.context, &self.object, &response.message);
                    // Alternate between the reduced and the full status, because the full one may
                    // be accepted later.
                    if rejection.take().is_none() {
                        rejection = Some(response.message.clone());
                        continue;
                    }
                    delay = (delay * 2).min(MAX_RETRY_DELAY);
                    // The operator lost its permissions, as when the namespace is deleted, so it
                    // could not see a cancel.
                    if delay == MAX_RETRY_DELAY && response.message.contains("cannot patch") {
                        tracing::error!(replay = %self.object.name_any(), "cancelling the replay: no permission to write its status");
                        return false;
                    }
                }
                Err(error) => {
                    self.context.metrics.failed(CONTROLLER, "WriteStatus");
                    tracing::warn!(%error, replay = %self.object.name_any(), "failed to write the status, retrying");
                }
            }
            tokio::time::sleep(delay).await;
        }
        false
    }

    /// Counts once, when the replay finishes. A cancel that Kafka has not confirmed must be
    /// reported without waiting for it.
    async fn count_other_open(&self, snapshot: &Snapshot) -> Option<u64> {
        let is_reported = self.reason().is_some_and(Reason::is_final);
        if !snapshot.reason.is_final() || snapshot.is_unconfirmed || is_reported {
            return None;
        }
        other_open::find(
            &self.context,
            &self.queue,
            &self.handle,
            &self.object.uid()?,
            snapshot,
        )
        .boxed()
        .await
    }

    /// Builds the full status or, after a rejection, new conditions on top of the last accepted
    /// status.
    fn status(
        &self,
        before: &DLQReplayStatus,
        snapshot: &Snapshot,
        other_open: Option<u64>,
        rejection: Option<&str>,
    ) -> DLQReplayStatus {
        let generation = Some(self.generation.load(Ordering::Relaxed));
        let now = Timestamp::now();
        let Some(rejection) = rejection else {
            let mut status = report::with_snapshot(before.clone(), snapshot, generation, now);
            if let Some(other_open) = other_open {
                status.progress.get_or_insert_default().other_open = Some(signed(other_open));
            }
            if snapshot.reason.is_final() {
                watch::begin(&mut status, snapshot);
            }
            let replays = &self.context.replays;
            report::set_pause(&mut status, replays, &self.object, snapshot.reason);
            advice::set_outcome(
                &mut status,
                &self.object,
                (snapshot.reason, &snapshot.message),
                generation,
                now,
            );
            status.cause = snapshot.note.clone().or(status.cause);
            return status;
        };
        let mut status = before.clone();
        if snapshot.account.in_doubt.is_empty() && !snapshot.is_unconfirmed {
            // The outcome is known, so the next leader must not try to resolve it.
            status.in_doubt.clear();
            status.sent_truncated.get_or_insert(true);
        }
        let message = format!(
            "{} (the counts are out of date, because the API server rejects the full status: \
             {rejection})",
            snapshot.message
        );
        report::set_outcome(&mut status, snapshot.reason, &message, generation, now);
        DLQReplayStatus {
            cause: None,
            next_steps: Vec::new(),
            ..status
        }
    }

    /// Whether the name still refers to this object. Assumes so if the API server does not say.
    async fn object_still_exists(&self) -> bool {
        let api = self
            .context
            .namespaced::<DLQReplay>(&self.object.namespace().unwrap_or_default());
        match api.get_metadata(&self.object.name_any()).await {
            Ok(current) => current.metadata.uid == self.object.metadata.uid,
            Err(kube::Error::Api(response)) => !is_missing(&response),
            Err(_) => true,
        }
    }

    /// Updates the metrics, and emits an Event if the reason changed.
    fn record_change(
        &self,
        before: &DLQReplayStatus,
        after: &DLQReplayStatus,
        snapshot: &Snapshot,
    ) {
        record_progress(&self.context, before, after);
        if is_transition(outcome::reason_of(&before.conditions), snapshot.reason)
            && let Some(succeeded) = conditions::find(&after.conditions, conditions::SUCCEEDED)
        {
            emit_transition(
                &self.context,
                &self.object,
                snapshot.reason,
                &succeeded.message,
            );
        }
    }
}

/// Adds the progress between two statuses to the metrics.
pub fn record_progress(context: &Context, before: &DLQReplayStatus, after: &DLQReplayStatus) {
    let has_edit = after
        .preview
        .as_ref()
        .is_some_and(|preview| preview.edit.is_some());
    let before = before.progress.clone().unwrap_or_default();
    let after = after.progress.clone().unwrap_or_default();
    let increase = |before: i64, after: i64| u64::try_from(after - before).unwrap_or(0);
    context.metrics.sent(increase(before.sent, after.sent));
    if has_edit {
        context
            .metrics
            .sent_with_edit(increase(before.sent, after.sent));
    }
    context
        .metrics
        .settled(increase(before.settled, after.settled));
    context
        .metrics
        .returned(increase(before.returned, after.returned));
    context.metrics.reopened(increase(
        before.reopened.unwrap_or(0),
        after.reopened.unwrap_or(0),
    ));
}

/// Reports a rejected status in an Event and the log, since the status itself cannot show it.
pub fn report_rejected_status(
    context: &Context,
    object: &impl Resource<DynamicType = ()>,
    cause: &str,
) {
    tracing::error!(replay = %object.name_any(), cause, "the API server rejected the status");
    // The cause comes last, because a long one is cut off.
    let note = format!(
        "the API server rejected the status, so it is missing or out of date. Check that the CRDs \
         match the operator's version and that no admission policy blocks the update. A running \
         replay continues, and the ledger records what it sends. The cause: {cause}"
    );
    context.events.warning(
        &object.object_ref(&()),
        "StatusRefused",
        "WriteStatus",
        note,
    );
}

/// Whether a change of reason is worth reporting. Starting the next step is not, because a large
/// replay has many steps.
pub fn is_transition(previous: Option<Reason>, current: Reason) -> bool {
    previous != Some(current) && (previous, current) != (Some(Reason::Settling), Reason::Sending)
}

/// Emits an Event for the transitions that matter to users: the start, pauses, errors and the end.
pub fn emit_transition(context: &Context, object: &DLQReplay, reason: Reason, message: &str) {
    use crate::api::outcome::Stage;
    let reference = object.object_ref(&());
    let event_reason = reason.to_string();
    let action = "Replay";
    // Automatic runs are routine, and so are their returns. The queue reports each run, and the
    // messages that it gives up on.
    let is_automatic = object.auto_replay_run().is_some();
    match (reason, reason.stage()) {
        (Reason::Settling | Reason::Previewing | Reason::Recovering, _) => {}
        // These messages contain times and counts, so they differ on every retry.
        (Reason::KafkaUnreachable | Reason::DLQNotReady, _) => {
            context
                .events
                .recurring_warning(&reference, &event_reason, action, message)
        }
        (Reason::MessagesReturned, _) if is_automatic => {}
        (Reason::Cancelled, _) if is_automatic => {
            context
                .events
                .normal(&reference, &event_reason, action, message)
        }
        (Reason::WaitingForDLQ, _) | (_, Stage::Failed) => {
            context
                .events
                .warning(&reference, &event_reason, action, message)
        }
        _ if is_automatic => {}
        _ => context
            .events
            .normal(&reference, &event_reason, action, message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_step_is_not_a_transition() {
        let table = [
            (None, Reason::Sending, true),
            (Some(Reason::Suspended), Reason::Sending, true),
            (Some(Reason::KafkaUnreachable), Reason::Sending, true),
            (Some(Reason::Settling), Reason::Sending, false),
            (Some(Reason::Sending), Reason::Sending, false),
            (Some(Reason::Settling), Reason::AllSettled, true),
        ];
        for (previous, current, expected) in table {
            assert_eq!(
                is_transition(previous, current),
                expected,
                "{previous:?} to {current}"
            );
        }
    }
}
