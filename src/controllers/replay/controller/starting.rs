//! Starts the run of a DLQReplay when it is its turn, or reports what it is waiting for.

use super::runs::RunSlot;
use super::{RUNNING_REQUEUE, ReconcileError, ReplayController, WAITING_REQUEUE};
use crate::api::outcome::Reason;
use crate::api::text::counted;
use crate::api::{
    ApprovalStatus, DLQReplay, DLQReplayStatus, Declined, PaceLimit, Preview, QueueResource,
    ReplayPace,
};
use crate::controllers::policies;
use crate::controllers::replay::CONTROLLER;
use crate::controllers::replay::approval::{self, ApprovalDecision};
use crate::controllers::replay::reference::{self, ReferencedPreview};
use crate::controllers::replay::status::report;
use crate::controllers::replay::status::state::{has_started, wait_reason};
use crate::controllers::replay_cache::queue_of;
use crate::ledger;
use futures::FutureExt;
use jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::{Resource, ResourceExt};
use redrive_core::engine;
use redrive_core::queue::Queue;
use redrive_core::start::{self, Decision, FreshScan, StartError};
use std::ops::ControlFlow;

impl ReplayController {
    /// `previewed` is the scan of a preview that this reconcile took, with the slot that was held
    /// throughout. A replay that has to wait drops both, and scans again later.
    pub(super) async fn start(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
        queue: &Queue,
        previewed: Option<(RunSlot, Box<FreshScan>)>,
    ) -> Result<Action, ReconcileError> {
        if self.runs.is_stopping() {
            return Ok(Action::await_change());
        }
        let started = has_started(object);
        let referenced = match reference::preview_to_run(&self.context.replays, object, started) {
            Ok(referenced) => referenced,
            Err(message) => return self.finish(object, Reason::TokenUnknown, &message).await,
        };
        if !started && let Some((reason, message)) = wait_reason(object, dlq) {
            return self.wait(object, reason, &message).await;
        }
        let approved;
        let object = if !started && approval::is_required(object, dlq) {
            approved = match self
                .check_approval(object, dlq, queue, &referenced.preview)
                .await?
            {
                ControlFlow::Continue(approved) => approved,
                ControlFlow::Break(action) => return Ok(action),
            };
            &approved
        } else {
            object
        };
        // A replay that an earlier process started goes first. Otherwise both would send its
        // remaining messages.
        let unfinished = if started {
            None
        } else {
            self.find_unfinished(object)
        };
        let (held_slot, fresh) = previewed.unzip();
        let claimed = match (unfinished, held_slot) {
            (Some(other), _) => Err(other),
            (None, Some(slot)) => Ok(slot),
            (None, None) => self.runs.claim(
                object,
                &queue.cluster_id,
                &queue.dead_letter_topic,
                &queue.group,
            ),
        };
        let slot = match claimed {
            Ok(slot) => slot,
            Err(other) => return self.wait_for_turn(object, &other).await,
        };
        match start::decide(
            &self.context.environment(),
            queue,
            object,
            &referenced,
            fresh,
        )
        .boxed()
        .await
        {
            Ok(Decision::Run(job)) => {
                self.launch(object, dlq, queue, slot, *job, referenced)
                    .await
            }
            Ok(Decision::Finish(reason, message)) => self.finish(object, reason, &message).await,
            Ok(Decision::Block(cause, problems)) => {
                let status = DLQReplayStatus {
                    problems,
                    ..object.status.clone().unwrap_or_default()
                };
                self.clean_up(&self.write(object, status, Reason::Blocked, &cause).await?)
                    .await
            }
            Err(error) => self.report_start_error(object, &error).await,
        }
    }

    async fn wait_for_turn(
        &self,
        object: &DLQReplay,
        other: &str,
    ) -> Result<Action, ReconcileError> {
        let remedy = self.explain_pause(other);
        let message = format!(
            "DLQReplay {other} has not finished on the same group or dead-letter topic. This one \
             starts after it, or ends as SelectionChanged if any of its messages are sent by then{}",
            remedy.unwrap_or_default()
        );
        let Some(queue) = self.runs.request_turn(object, other) else {
            return self.wait(object, Reason::WaitingForReplay, &message).await;
        };

        let mut status = object.status.clone().unwrap_or_default();
        status.pace = Some(ReplayPace {
            limit: PaceLimit::OtherQueue,
            other_queue: Some(queue),
            ..status.pace.unwrap_or_default()
        });
        self.write(object, status, Reason::WaitingForReplay, &message)
            .await?;
        Ok(Action::requeue(WAITING_REQUEUE))
    }

    /// Says how to get past the replay with this `namespace/name`, if it is paused.
    fn explain_pause(&self, replay: &str) -> Option<String> {
        let (namespace, name) = replay.split_once('/')?;
        let found = self.objects.get(namespace, name)?;
        let other = found.0.as_ref().ok()?;
        match self.context.replays.pause_holding(other) {
            // Automatic replay cancels its run by itself.
            Some(_) if other.auto_replay_run().is_some() => None,
            Some(pause) => Some(format!(
                ". That replay is {pause}, so this one waits until the queue is resumed or that \
                 replay is canceled"
            )),
            None => other.spec.suspend.then(|| {
                format!(
                    ". To resume that paused replay: kubectl redrive resume {name} -n {namespace}"
                )
            }),
        }
    }

    /// Continues with the object whose status names the approver.
    async fn check_approval(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
        queue: &Queue,
        preview: &Preview,
    ) -> Result<ControlFlow<Action, DLQReplay>, ReconcileError> {
        if let Err(cause) = policies::check(&self.context, dlq).await {
            let message = format!(
                "the queue requires an approval, but none can be accepted, because {cause}"
            );
            return self
                .wait(object, Reason::WaitingForDLQ, &message)
                .await
                .map(ControlFlow::Break);
        }
        let mut status = object.status.clone().unwrap_or_default();
        match approval::judge(object, preview) {
            ApprovalDecision::Proceed(approval) => {
                status.approval = approval;
                Ok(ControlFlow::Continue(DLQReplay {
                    status: Some(status),
                    ..object.clone()
                }))
            }
            ApprovalDecision::Wait(approval, message) => {
                status.approval = Some(approval);
                self.write(object, status, Reason::AwaitingApproval, message)
                    .await?;
                Ok(ControlFlow::Break(Action::await_change()))
            }
            ApprovalDecision::Decline(id, declined) => self
                .decline(object, queue, preview, id, declined)
                .boxed()
                .await
                .map(ControlFlow::Break),
            ApprovalDecision::Block(message) => self
                .finish(object, Reason::Blocked, message)
                .await
                .map(ControlFlow::Break),
        }
    }

    async fn decline(
        &self,
        object: &DLQReplay,
        queue: &Queue,
        preview: &Preview,
        id: String,
        declined: Declined,
    ) -> Result<Action, ReconcileError> {
        let message = match start::record_decline(queue, object, preview, &declined).await {
            Ok(true) => declined.to_string(),
            Ok(false) => format!(
                "{declined}. Only this object records that, because the ledger cannot be written"
            ),
            Err(error) => return self.report_start_error(object, &error).await,
        };
        tracing::info!(replay = %object.name_any(), by = declined.by, "the replay was declined");

        let approval = Some(ApprovalStatus {
            id,
            approved_by: None,
            declined: Some(declined),
        });
        let status = DLQReplayStatus {
            approval,
            ..object.status.clone().unwrap_or_default()
        };
        self.clean_up(
            &self
                .write(object, status, Reason::Cancelled, &message)
                .await?,
        )
        .await
    }

    pub(super) async fn report_start_error(
        &self,
        object: &DLQReplay,
        error: &StartError,
    ) -> Result<Action, ReconcileError> {
        let reason = error.reason();
        let message = format!("the replay cannot start yet: {}", error.message());
        self.context.metrics.failed(CONTROLLER, &reason.to_string());
        // A suspended replay keeps its reason, and the error is added to the message.
        let (reason, message) = if object.spec.suspend {
            (Reason::Suspended, format!("suspended; {message}"))
        } else {
            (reason, message)
        };
        self.report_wait(object, reason, &message).await?;
        Ok(Action::requeue(self.objects.backoff.next_delay(object)))
    }

    async fn launch(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
        queue: &Queue,
        slot: RunSlot,
        mut job: engine::Job,
        referenced: ReferencedPreview,
    ) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        if referenced.name.is_some() {
            // The status shows the quoted preview, because that is what runs.
            status.preview = Some(Preview {
                quotes: referenced.name,
                ..referenced.preview
            });
        }
        if job.is_started {
            job.prior_pace = status.pace.clone();
        } else {
            status.pace = None;
            status.allowed_pauses = self.allowed_pauses(object);
            job.start.queue_uid = dlq.object_meta().uid.clone();
        }
        let since = crate::api::Time(report::whole_second(Timestamp::now()));
        status.owner = Some(crate::api::Owner {
            identity: self.context.leadership.identity().into(),
            since,
        });
        let (reason, message) = if has_started(object) {
            (Reason::Recovering, engine::RECOVERING_MESSAGE)
        } else {
            job.first_status()
        };
        let object = self.write(object, status, reason, message).await?;

        if !job.is_started
            && let Some(edit) = &job.start.edit
        {
            self.report_edit(&object, edit);
        }
        if !job.is_started
            && let Some(approver) = &job.start.approved_by
        {
            self.context.events.normal(
                &object.object_ref(&()),
                "Approved",
                "Replay",
                format!("approved by {approver}"),
            );
        }

        self.objects.backoff.reset(&object);
        self.start_run(object, dlq, queue.clone(), slot, job);
        Ok(Action::requeue(RUNNING_REQUEUE))
    }

    fn report_edit(&self, object: &DLQReplay, edit: &ledger::Edit) {
        let ledger::Edit {
            by,
            digest,
            description,
            changed,
            paths,
            ..
        } = edit;
        let by = by
            .as_ref()
            .map(|user| format!(" by {user}"))
            .unwrap_or_default();
        let paths = if paths.is_empty() {
            String::new()
        } else {
            format!(" at {}", paths.join(", "))
        };
        let note = format!(
            "the edit{by} ({description}, digest {digest}) changes {}{paths}",
            counted(*changed, "message")
        );
        tracing::info!(replay = %object.name_any(), "{note}");
        self.context
            .events
            .normal(&object.object_ref(&()), "Editing", "Replay", note);
    }

    /// Finds another DLQReplay of the same queue that has started and not finished.
    fn find_unfinished(&self, object: &DLQReplay) -> Option<String> {
        let unfinished = |other: &DLQReplay| other.uid() != object.uid() && other.is_running();
        let replays = self.context.replays.of_queue(queue_of(object));
        let other = replays
            .iter()
            .flat_map(|it| &it.0)
            .find(|it| unfinished(it))?;
        Some(format!(
            "{}/{}",
            other.namespace().unwrap_or_default(),
            other.name_any()
        ))
    }
}
