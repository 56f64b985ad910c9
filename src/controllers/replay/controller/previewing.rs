//! Takes the preview of a DLQReplay and reports how to start the replay.

use super::runs::RunSlot;
use super::{ReconcileError, ReplayController, SHORT_REQUEUE};
use crate::api::outcome::Reason;
use crate::api::replay_status;
use crate::api::{
    Action as ReplayAction, DLQReplay, DLQReplaySpec, DlqReason, Preview, Progress, QueueResource,
    Time,
};
use crate::controllers::replay::CONTROLLER;
use crate::controllers::replay::reference::{self, ReferencedPreview};
use crate::controllers::replay::status::report;
use crate::controllers::replay::status::state::{after_preview, start_instructions};
use crate::controllers::replay_cache::queue_of;
use jiff::{SignedDuration, Timestamp};
use kube::runtime::controller::Action;
use kube::{Resource, ResourceExt};
use redrive_core::preview::observe::PreviewObservation;
use redrive_core::preview::plan::PreviewPlan;
use redrive_core::queue::Queue;
use redrive_core::start::{self, EarlierRun, FreshScan, PreviewScan, Purpose, StartError};
use redrive_core::time::to_second;
use std::time::Duration;

/// How long a user's preview waits for automatic replay to get out of its way.
const YIELD_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);

impl ReplayController {
    /// Gives a recreated object the times of its earlier run, so that an old result does not
    /// look like a new one.
    async fn finish_like(
        &self,
        object: &DLQReplay,
        earlier: EarlierRun,
    ) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        status.start_time = Some(Time(to_second(earlier.started_at)));
        status.completion_time = earlier.ended_at.map(|at| Time(to_second(at)));
        let object = self
            .write(object, status, earlier.reason, &earlier.message)
            .await?;
        self.clean_up(&object).await
    }

    /// `previous` is an earlier preview of the same object, whose bounds the new one keeps.
    pub(super) async fn take_preview(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
        queue: &Queue,
        previous: Option<&Preview>,
    ) -> Result<Action, ReconcileError> {
        // The queue cancels the run, which could otherwise send a message just after the scan.
        if self.awaits_automatic_run(object, |run| !replay_status::is_finished(run)) {
            return Ok(Action::requeue(SHORT_REQUEUE));
        }

        // A deletion has canceled the run of an earlier object, which has yet to record its end.
        let running = self
            .runs
            .running_on(&queue.cluster_id, &queue.dead_letter_topic);
        if running == Some(start::qualified_name(object)) {
            return Ok(Action::requeue(SHORT_REQUEUE));
        }

        let earlier = Box::pin(start::earlier_run(queue, object)).await;
        let referenced = reference::referenced_from_other(&self.context.replays, object);
        let referenced = match (earlier, referenced) {
            (Ok(Some(earlier)), _) => return self.finish_like(object, earlier).await,
            (Ok(None), Err(message)) => {
                return self.finish(object, Reason::TokenUnknown, &message).await;
            }
            // A recreated replay has the token of its own earlier preview.
            (Err(error), Err(_)) => return self.report_preview_error(object, &error).await,
            // The scan reads the same ledger, and has the remedy if it cannot.
            (Ok(None) | Err(_), Ok(referenced)) => referenced,
        };
        let spec = reference::effective_spec(&object.spec, referenced.as_ref());
        let quoted_preview = referenced.as_ref().map(|referenced| &referenced.preview);
        let purpose = match (quoted_preview, previous) {
            (Some(preview), _) => Purpose::Verify(preview),
            (None, Some(preview)) => Purpose::Refresh(preview),
            (None, None) => Purpose::FirstPreview,
        };
        let was_unsettled = self.awaits_automatic_run(object, |run| {
            replay_status::progress(run).unsettled > Some(0)
        });
        let (observed, planned, slot) = match self.scan(object, queue, &spec, purpose).await {
            Ok(result) => result,
            Err(error) if error.is_terminal() => {
                return self
                    .finish(object, Reason::Blocked, &error.to_string())
                    .await;
            }
            Err(error) => return self.report_preview_error(object, &error).await,
        };
        // The messages that the person means may be about to return from that run.
        if planned.preview.messages == 0 && was_unsettled {
            return Ok(Action::requeue(SHORT_REQUEUE));
        }

        let scan = Box::new(FreshScan { observed, planned });
        Box::pin(self.act_on_preview(object, dlq, queue, referenced.as_ref(), scan, slot)).await
    }

    /// Stores the preview, and ends the replay if it cannot go on. With a `slot`, it starts at once.
    async fn act_on_preview(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
        queue: &Queue,
        referenced: Option<&ReferencedPreview>,
        scan: Box<FreshScan>,
        slot: Option<RunSlot>,
    ) -> Result<Action, ReconcileError> {
        let FreshScan { observed, planned } = &*scan;
        let quoted_preview = referenced.map(|referenced| &referenced.preview);
        let preview = Preview {
            quotes: referenced.and_then(|referenced| referenced.name.clone()),
            ..planned.preview.clone()
        };
        let running = self
            .runs
            .running_on(&queue.cluster_id, &queue.dead_letter_topic);
        let all_in_doubt = preview.messages == 0 && observed.scan.skipped.in_doubt > 0;
        if object.spec.action != ReplayAction::Preview
            && all_in_doubt
            && let Some(other) = running
        {
            let message = format!(
                "DLQReplay {other} is sending all matching messages; this one scans again after \
                 it finishes"
            );
            return self.wait(object, Reason::WaitingForReplay, &message).await;
        }
        let (reason, message) =
            match quoted_preview.filter(|quoted_preview| quoted_preview.token != preview.token) {
                Some(quoted_preview) => (
                    Reason::SelectionChanged,
                    start::explain_change(quoted_preview, &preview, observed),
                ),
                None => after_preview(object, &preview),
            };
        let mut status = object.status.clone().unwrap_or_default();
        let selected = preview.messages;
        status.progress = Some(Progress {
            selected,
            remaining: selected,
            ..Default::default()
        });
        let description = if selected > 0 {
            preview.selection.clone()
        } else {
            None
        };
        status.preview = Some(preview.clone());
        report::refresh_previewed(&mut status, object.metadata.generation);
        if let Some(slot) = slot
            && reason == Reason::Previewing
        {
            // No user reviews an automatic run's preview, so it is stored with the next status.
            tracing::debug!(replay = %object.name_any(), "starting from the preview's own scan");
            let object = Box::new(DLQReplay {
                status: Some(status),
                ..object.clone()
            });
            return Box::pin(self.start(&object, dlq, queue, Some((slot, scan)))).await;
        }
        if reason == Reason::NothingSelected && start::could_run_again(object) {
            // The preview is stored first, because a retry would otherwise take a new one that the
            // ledger contradicts.
            let object = self
                .write(object, status, Reason::Previewing, &message)
                .await?;
            let record = start::record_empty_run(queue, &object, observed, &preview);
            return match Box::pin(record).await {
                Ok(()) => self.finish(&object, reason, &message).await,
                Err(error) => self.report_start_error(&object, &error).await,
            };
        }

        self.write(object, status, reason, &message).await?;
        if let Some(description) = description
            && object.auto_replay_run().is_none()
        {
            self.context.events.normal(
                &object.object_ref(&()),
                "Previewed",
                "Preview",
                format!("{selected} selected: {description}"),
            );
        }

        self.objects.backoff.reset(object);
        Ok(if reason == Reason::Previewing {
            Action::requeue(Duration::ZERO)
        } else {
            Action::await_change()
        })
    }

    /// Whether this is a new object to which automatic replay yields, and one of the queue's runs
    /// is `in_the_way`.
    fn awaits_automatic_run(&self, object: &DLQReplay, in_the_way: fn(&DLQReplay) -> bool) -> bool {
        let now = Timestamp::now();
        let is_new = object
            .creation_timestamp()
            .is_some_and(|created| now.duration_since(created.0) < YIELD_TIMEOUT);
        let is_users_request = object.spec.action != ReplayAction::Preview
            && !object.spec.suspend
            && object.auto_replay_run().is_none();
        let goes_first = is_users_request || object.reserved_until(now).is_some();
        if !is_new || !goes_first {
            return false;
        }

        let is_run_in_the_way =
            |other: &DLQReplay| other.auto_replay_run().is_some() && in_the_way(other);
        self.context
            .replays
            .any_of_queue(queue_of(object), is_run_in_the_way)
    }

    /// A plain preview changes nothing. An object that is about to run may first recover what
    /// earlier owners left in doubt, provided that no other replay is running. An automatic run
    /// then keeps its slot for the start.
    async fn scan(
        &self,
        object: &DLQReplay,
        queue: &Queue,
        spec: &DLQReplaySpec,
        purpose: Purpose<'_>,
    ) -> Result<(PreviewObservation, PreviewPlan, Option<RunSlot>), StartError> {
        let replay = &start::qualified_name(object);
        let running = self
            .runs
            .running_on(&queue.cluster_id, &queue.dead_letter_topic);
        let scan = PreviewScan {
            env: &self.context.environment(),
            queue,
            replay,
            spec,
            purpose,
            running_replay: running.as_deref(),
            is_automatic: object.auto_replay_run().is_some(),
        };
        let is_starting =
            spec.action != ReplayAction::Preview && !spec.suspend && !self.runs.is_stopping();
        if is_starting
            && let Ok(slot) = self.runs.claim(
                object,
                &queue.cluster_id,
                &queue.dead_letter_topic,
                &queue.group,
            )
        {
            let (observed, planned) = scan.with_recovery().await?;
            return Ok((observed, planned, scan.is_automatic.then_some(slot)));
        }
        let (observed, planned) = scan.read_only().await?;
        Ok((observed, planned, None))
    }

    async fn report_preview_error(
        &self,
        object: &DLQReplay,
        error: &StartError,
    ) -> Result<Action, ReconcileError> {
        let reason = error.reason();
        let message = format!("cannot take the preview: {}", error.message());
        self.context.metrics.failed(CONTROLLER, &reason.to_string());
        let mut status = object.status.clone().unwrap_or_default();
        let cause = if error.is_payload_config_invalid() {
            DlqReason::PayloadConfigInvalid.to_string()
        } else {
            reason.to_string()
        };
        report::set_previewed(
            &mut status,
            false,
            cause,
            &message,
            object.metadata.generation,
        );
        self.write(object, status, reason, &message).await?;
        Ok(Action::requeue(self.objects.backoff.next_delay(object)))
    }

    pub(super) async fn await_replay(
        &self,
        object: &DLQReplay,
        preview: &Preview,
    ) -> Result<Action, ReconcileError> {
        let status = object.status.clone().unwrap_or_default();
        let message = start_instructions(object, preview);
        let object = self
            .write(object, status, Reason::AwaitingReplay, &message)
            .await?;
        self.clean_up(&object).await
    }
}
