//! One iteration of a sending replay: poll Kafka, let the canary decide, report the status, and
//! act.

use super::pacer::Admission;
use crate::api::outcome::Reason;
use crate::engine::canary::{CanaryAction, ControlRequest, ReplayVerdict};
use crate::engine::outcome::Criteria;
use crate::engine::progress::SUSPENDED_MESSAGE;
use crate::engine::settle::lag::LagMeter;
use crate::engine::settle::offsets::UnsettledCause;
use crate::engine::settle::poll::PollContext;
use crate::engine::{DlqState, Requests, Run, RunError, StepCounts, outcome};
use crate::ledger::LedgerEntry;
use crate::pace::guard::RunTotals;
use futures::FutureExt;
use std::time::Duration;

/// A first step of up to this many messages is a sample, which is judged as a whole.
const MAX_SAMPLE_SIZE: u64 = 10;

const SETTLING: &str = "the step is fully sent; waiting for the group to settle it";
const TIMING: &str = "timing the consumer; the rest of the step waits for the messages sent so far";
const WAITING_FOR_MEMORY: &str =
    "taking turns with other replays and previews, to stay within the operator's memory limit";
const HOLD_SUFFIX: &str = "so a failed message could be lost. Sending continues once that is fixed";
const GROUP_WAS_EMPTY: &str = "GroupWasEmpty: the group's start offset moved while it may have \
                               had no members, so the step size does not grow for now";

impl Run {
    pub async fn tick(&mut self) -> Result<(), RunError> {
        let requests = *self.requests.borrow_and_update();
        // While no operator was running, the queue may have been recreated for a different group.
        if requests.dlq == DlqState::Deleted || self.job.start.group != self.job.group {
            self.end_with(Reason::DLQGone, outcome::dlq_deleted_message(&self.account));
            return Ok(());
        }
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(());
        };
        let operation = self
            .progress
            .begin_operation("checking the group's progress");
        let context = PollContext {
            job: &self.job,
            account: &mut self.account,
            index: &self.index,
            requests,
        };
        let polled = steps.observe(context).boxed().await;
        drop(operation);
        let Some(observation) = self.unless_cancelled(polled, requests.cancel)? else {
            return Ok(());
        };
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(());
        };
        let request = ControlRequest {
            suspend: requests.suspend,
            cancel: requests.cancel,
        };
        let totals = RunTotals {
            at: steps.clock.now(),
            sent: steps.canary.sent(),
            returned: observation.returned,
        };
        let interruption =
            steps
                .pacer
                .observe(&self.job, &steps.canary, totals, requests.per_second);
        let requests = Requests {
            per_second: steps.pacer.rate as u64,
            ..requests
        };
        if let Some(cause) = interruption
            && steps.canary.shorten_step(totals.at)
        {
            tracing::info!("shortening the step, because {cause}");
            // The observation may be older than the last batch.
            steps.force_poll();
            return self.record_checkpoint(true).await;
        }

        let action = steps.canary.next(&observation, request, steps.clock.now());
        steps.archive_ended_step();
        let poll_interval = steps.watch_interval(&self.job);
        if !matches!(action, CanaryAction::Send { .. } | CanaryAction::BeginPart) {
            steps.builder.release_memory();
        }
        self.record_watched_topics().await?;
        self.record_checkpoint(matches!(action, CanaryAction::Pause | CanaryAction::Hold))
            .await?;
        // A replay that finishes records them together with its end.
        if !matches!(action, CanaryAction::Finish(_)) {
            self.record_with_unconfirmed(Vec::new()).await?;
        }
        match action {
            CanaryAction::BeginStep { number, size } => {
                self.pace(number, size, requests, poll_interval).await
            }
            CanaryAction::BeginPart => {
                if let Some(steps) = self.phase.steps_mut() {
                    steps.begin_part();
                }
            }
            CanaryAction::Send { at_most } => {
                self.publish_action(&action);
                self.send(at_most, requests).await?
            }
            CanaryAction::Watch | CanaryAction::Pause | CanaryAction::Hold => {
                self.publish_action(&action);
                self.sleep(poll_interval).await
            }
            CanaryAction::Finish(verdict) => self.finish(&verdict),
        }
        Ok(())
    }

    /// Begins the proposed step as the pacer revises it, or else waits or ends the run.
    async fn pace(&mut self, number: u32, size: u64, requests: Requests, poll_interval: Duration) {
        let Some(steps) = self.phase.steps_mut() else {
            return;
        };
        let cause = match steps
            .pacer
            .admit(&self.job, &steps.canary, size, steps.clock.now())
        {
            Admission::End => "more of the live traffic fails than usual",
            _ if requests.give_way && number > 1 => "another queue is waiting for its turn",
            Admission::Wait(activity) => {
                self.publish_step(Reason::Settling, activity, vec![self.throttle_note()]);
                return self.sleep(poll_interval).await;
            }
            Admission::Begin { size } => {
                self.begin_step(number, size);
                return self.publish_action(&CanaryAction::BeginStep { number, size });
            }
        };
        tracing::info!("ending the run early, because {cause}");
        self.end_with(
            Reason::Cancelled,
            outcome::ended_early_message(cause, &self.account),
        );
    }

    /// Records a dead-letter topic that the group switched to during the replay, so that the next
    /// owner watches it too.
    async fn record_watched_topics(&mut self) -> Result<(), RunError> {
        let Some(steps) = self.phase.steps() else {
            return Ok(());
        };
        let starts = steps.returns.starts();
        if starts.len() <= self.job.start.watch_starts.len() {
            return Ok(());
        }
        self.job.start.watch_starts = starts;
        self.record(vec![LedgerEntry::Start(self.job.start.clone())])
            .await
    }

    /// Records what the next owner could not find out again: which batches settled, because a pause
    /// may outlast the target's retention, and whether the group's offsets were invalidated. The
    /// intent lists no messages, because none is in flight.
    async fn record_checkpoint(&mut self, is_paused: bool) -> Result<(), RunError> {
        let Some(steps) = self.phase.steps_mut() else {
            return Ok(());
        };
        let has_new_settled = steps
            .settled
            .as_ref()
            .is_some_and(|settled| is_paused && settled.batches > steps.recorded.settled_batches);
        let is_newly_invalidated = steps.invalidation().is_some() && !steps.recorded.invalidated;
        if !has_new_settled && !is_newly_invalidated {
            return Ok(());
        }
        let intent = steps.checkpoint(&self.job);
        // The next owner does not read the returns before the checkpoint, so it could not take
        // their messages back.
        self.record_with_unconfirmed(vec![LedgerEntry::Intent(intent)])
            .await
    }

    fn begin_step(&mut self, number: u32, size: u64) {
        if let Some(steps) = self.phase.steps_mut() {
            steps
                .canary
                .record_step_started(number, size, steps.clock.now());
            let first_part = steps.pacer.begin_step(&self.job, size);
            steps.canary.record_part_started(first_part);
            steps.canary.set_extra_time(steps.pacer.extra_time());
            // One return cannot tell a user whether that message or the consumer is broken. An
            // application is not asked again, because each failure holds up its live traffic.
            let is_sample = number == 1 && size <= MAX_SAMPLE_SIZE && !self.job.start.automatic;
            if is_sample && self.job.commit_rule().is_none() {
                steps.canary.complete_step_despite_returns();
            }
            steps.lag_meter = LagMeter::default();
            steps.before_step = self.account.sent.clone();
            steps.before_step.add(&self.account.uncertain);
        }
    }

    pub fn publish_action(&self, action: &CanaryAction) {
        match action {
            CanaryAction::BeginStep { .. }
            | CanaryAction::BeginPart
            | CanaryAction::Send { .. } => {
                let notes = vec![self.throttle_note(), self.memory_note()];
                self.publish_step(Reason::Sending, "sending", notes)
            }
            CanaryAction::Watch => {
                let notes = vec![self.throttle_note(), self.unsettled_note()];
                let activity = match self.phase.steps() {
                    Some(steps) if steps.canary.withheld() > 0 => TIMING,
                    _ => SETTLING,
                };
                self.publish_step(Reason::Settling, activity, notes)
            }
            CanaryAction::Pause => {
                self.publish_step(Reason::Suspended, SUSPENDED_MESSAGE, Vec::new())
            }
            CanaryAction::Hold => {
                self.publish_step(Reason::DLQNotReady, &self.hold_message(), Vec::new())
            }
            CanaryAction::Finish(_) => {}
        }
    }

    fn publish_step(&self, reason: Reason, activity: &str, mut notes: Vec<Option<String>>) {
        let sent = self.account.sent.count();
        let selected = self.account.selected.count();
        let counts = self.step_counts();
        let step = counts.step.as_ref().map_or(0, |step| step.number);
        notes.push(
            counts
                .step
                .is_some_and(|step| step.group_was_empty)
                .then(|| GROUP_WAS_EMPTY.into()),
        );
        let notes: Vec<_> = notes.into_iter().flatten().collect();
        let returned = match self.account.returned() {
            0 => String::new(),
            returned => format!(", {returned} returned"),
        };
        let mut routine = format!("step {step}{returned}, {sent} of {selected} sent: {activity}");
        if let (Reason::Sending | Reason::Settling, Some(pace)) = (reason, &counts.pace) {
            let finish = pace
                .finish_time
                .as_ref()
                .map(|time| format!(", until about {}", time.0));
            routine += &format!(" ({}{})", pace.describe(), finish.unwrap_or_default());
        }
        let message = [&[routine][..], &notes].concat().join("; ");
        let note = matches!(reason, Reason::Sending | Reason::Settling).then(|| notes.join("; "));
        self.publish_snapshot(crate::engine::Snapshot {
            note,
            ..self.snapshot(reason, message)
        });
    }

    fn throttle_note(&self) -> Option<String> {
        self.job.queue.throttle_reason().map(String::from)
    }

    fn memory_note(&self) -> Option<String> {
        let share = self.phase.steps()?.builder.share.as_ref()?;
        (!share.is_granted()).then(|| WAITING_FOR_MEMORY.into())
    }

    /// Explains what keeps the group from settling the step, if that is known.
    fn unsettled_note(&self) -> Option<String> {
        let steps = self.phase.steps()?;
        if steps.consumer_wait.is_waiting() {
            let group = &self.job.start.settling_group;
            return Some(format!(
                "group {group} has no consumer: waiting up to {} s for one",
                steps.consumer_wait.seconds()
            ));
        }
        if let Some(note) = steps.marker_wait.note() {
            return Some(note);
        }
        if let Some(lag) = steps.lag(&self.job) {
            return Some(lag.describe(&self.job.start.settling_group));
        }
        match steps.watched.invalidation() {
            Some(cause) => Some(format!(
                "waiting for messages to return as dead letters ({cause})"
            )),
            None if matches!(
                steps.settlement.cause,
                UnsettledCause::GracePeriod | UnsettledCause::Retrying
            ) =>
            {
                Some(steps.settlement.cause.to_string())
            }
            None => None,
        }
    }

    fn hold_message(&self) -> String {
        match self
            .phase
            .steps()
            .and_then(|steps| steps.loss_detector.loss())
        {
            Some(loss) => format!("{}, {HOLD_SUFFIX}. {}", loss.description, loss.remedy),
            None => format!("the queue is not Ready, {HOLD_SUFFIX}"),
        }
    }

    pub fn finish(&mut self, verdict: &ReplayVerdict) {
        let counts = self.step_counts();
        let (reason, message) = outcome::explain(
            verdict,
            Criteria::of(&self.job, counts.report.as_ref()),
            &self.account,
            &counts,
        );
        self.end_with(reason, message);
    }

    pub fn step_counts(&self) -> StepCounts {
        self.phase
            .steps()
            .map(|steps| steps.counts(&self.job))
            .unwrap_or_default()
    }
}
