//! One turn of a running replay: look, ask the canary what to do, do it, and tell.

use super::{ActiveSteps, StepContext};
use crate::api::outcome::Reason;
use crate::engine::canary::{Action, Request, Verdict};
use crate::engine::progress::SUSPENDED;
use crate::engine::{DlqState, Figures, Run, RunError, outcome};
use crate::kafka::offset_set::by_partition::count;
use crate::ledger::{Entry, Intent};
use crate::runtime::now;
use futures::FutureExt;

const SETTLING: &str = "all of the step is sent; waiting for the group to settle it";
const HELD: &str = "so a failure could get lost: no further step before that is mended";
const GROUP_WAS_EMPTY: &str =
    ". GroupWasEmpty: the group's start offset moved while it had no member, so steps do not grow for now";

impl Run {
    /// Looks, decides, acts.
    pub async fn turn(&mut self) -> Result<(), RunError> {
        let requests = *self.requests.borrow_and_update();
        // The ShareGroupDLQ may be another one of the name, made for another group while no operator ran.
        if requests.dlq == DlqState::Gone || self.job.start.group != self.job.group {
            self.end_with(Reason::DLQGone, outcome::without_dlq(&self.account));
            return Ok(());
        }
        let Some(active) = &mut self.active else { return Ok(()) };
        let busy = self.progress.busy("looking at how far the group is");
        let (job, account, index) = (&self.job, &mut self.account, &self.index);
        let seen = active.see(StepContext { job, account, index, requests }).boxed().await;
        drop(busy);
        let Some(observation) = self.unless_cancelled(seen, requests.cancel)? else { return Ok(()) };
        let Some(active) = &mut self.active else { return Ok(()) };
        let request = Request { suspend: requests.suspend, cancel: requests.cancel };
        let (action, pause) = (active.canary.next(&observation, request, active.clock.now()), active.pause());
        active.file_ended_step();
        self.record_tails().await?;
        self.record_standing(matches!(action, Action::Pause | Action::Hold)).await?;
        self.tell(&action);
        match action {
            Action::BeginStep { number, size } => self.begin_step(number, size),
            Action::Send { at_most } => self.send(at_most, requests).await?,
            Action::Watch | Action::Pause | Action::Hold => self.rest(pause).await,
            Action::Finish(verdict) => self.finish(&verdict),
        }
        Ok(())
    }

    /// A dead-letter topic that came into force on the way is looked at by the next owner too.
    async fn record_tails(&mut self) -> Result<(), RunError> {
        let Some(active) = &self.active else { return Ok(()) };
        let tails = active.tails.starts();
        if tails.len() <= self.job.start.tails.len() {
            return Ok(());
        }
        self.job.start.tails = tails;
        self.record(vec![Entry::Start(self.job.start.clone())]).await
    }

    /// The next owner is to know what this one has seen: what is settled, as a pause may outlast the retention of what was sent, and
    /// what makes the group's offsets say nothing. Nothing is on its way now, and what is still to be sent gets an intent of its own.
    async fn record_standing(&mut self, rests: bool) -> Result<(), RunError> {
        let Some(active) = &mut self.active else { return Ok(()) };
        let is_settled = active.settled.as_ref().is_some_and(|settled| rests && settled.slices > active.told.settled);
        let is_disturbed = active.disturbance().is_some() && !active.told.disturbed;
        // What is begun only after the rest has to be judged, and looked for, by what is so then.
        let is_left = rests && active.intended > 0;
        if !is_settled && !is_disturbed && !is_left {
            return Ok(());
        }
        active.intended = 0;
        let (step, size) = active.canary.step().map_or((0, 0), |step| (step.number, step.size));
        let (uid, (settled, disturbed)) = (self.job.start.uid.clone(), active.for_next_owner());
        let intent = Intent { uid, step, size, settled, disturbed, at: now(), ..Intent::default() };
        self.record(vec![Entry::Intent(intent)]).await
    }

    fn begin_step(&mut self, number: u32, size: u64) {
        if let Some(active) = &mut self.active {
            active.canary.record_begun(number, size, active.clock.now());
            active.intended = 0;
        }
    }

    pub fn tell(&self, action: &Action) {
        let (sent, selected) = (count(&self.account.sent), count(&self.account.selected));
        let (reason, what) = match action {
            Action::BeginStep { .. } | Action::Send { .. } => (Reason::Sending, format!("sending{}", self.why_slow())),
            Action::Watch => (Reason::Settling, format!("{SETTLING}{}{}", self.why_slow(), self.why_unsettled())),
            Action::Pause => (Reason::Suspended, SUSPENDED.into()),
            Action::Hold => (Reason::DLQNotReady, self.why_held()),
            Action::Finish(_) => return,
        };
        let figures = self.figures();
        let step = figures.step.as_ref().map_or(0, |step| step.number);
        let warning = if figures.step.is_some_and(|step| step.group_was_empty) { GROUP_WAS_EMPTY } else { "" };
        self.publish(reason, format!("step {step}, {sent} of {selected} sent: {what}{warning}"));
    }

    fn why_slow(&self) -> String {
        self.job.place.throttled().map(|why| format!("; {why}")).unwrap_or_default()
    }

    /// What keeps the group from settling the step, as far as that is known.
    fn why_unsettled(&self) -> String {
        if let Some(wait) = self.active.as_ref().map(|active| active.consumer_wait).filter(|wait| wait.is_waiting()) {
            let (group, seconds) = (&self.job.start.settling_group, wait.seconds());
            return format!(
                ". Group {group} has no consumer: waiting up to {seconds} s for one (canary.consumerWaitSeconds)"
            );
        }
        let disturbance = self.active.as_ref().and_then(|active| active.watched.disturbance());
        disturbance.map(|cause| format!(", or to send some back as dead letters ({cause})")).unwrap_or_default()
    }

    fn why_held(&self) -> String {
        match self.active.as_ref().and_then(|active| active.dropping.loss()) {
            Some(loss) => format!("{}, {HELD}. {}", loss.why, loss.way_out),
            None => format!("the ShareGroupDLQ is not Ready, {HELD}"),
        }
    }

    pub fn finish(&mut self, verdict: &Verdict) {
        let (reason, message) =
            outcome::explain(verdict, &self.job.start.settling_group, &self.account, &self.figures());
        self.end_with(reason, message);
    }

    pub fn figures(&self) -> Figures {
        self.active.as_ref().map(ActiveSteps::figures).unwrap_or_default()
    }
}
