//! Acquires ownership of the dead-letter topic for a run, and carries out the `Decision` that
//! follows from the ledger.

use super::claim::{Owner, OwnershipError};
use super::decision::{Decision, RelatedReplays, RunState, decide};
use crate::api::StepVerdict;
use crate::api::outcome::Reason;
use crate::engine::dismiss::ActiveDismissal;
use crate::engine::send::dead_letters::DeadLetterReader;
use crate::engine::settle::poll::PollContext;
use crate::engine::settle::sampler;
use crate::engine::state::Phase;
use crate::engine::steps::{ActiveSteps, POLL_INTERVAL};
use crate::engine::{Requests, Run, RunError, outcome};
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Claim, History, LedgerEntry, ReplayHistory};

impl Run {
    /// Fences earlier owners, then starts, continues or ends the replay according to the ledger.
    pub(crate) async fn become_owner(&mut self) -> Result<(), RunError> {
        let _operation = self
            .progress
            .begin_operation("determining what was already sent");
        self.producer = None;
        if self.has_stale_term {
            Owner::check_term(&self.job.queue, &self.job.leadership).await?;
        }
        self.fetch_limits().await?;
        let (owner, history, previous_claim) =
            Owner::acquire(&self.job.queue, &self.job.leadership, &self.job.ownerships).await?;
        let related = RelatedReplays::load(&history, &self.job.start).await;
        let related = related.map_err(OwnershipError::from)?;
        let exclusive = self.job.exclusive().await.map_err(OwnershipError::from)?;
        self.owner = Some(owner);
        let replay = related.own.as_deref();
        if let Err(conflict) = self.count_foreign_claim(previous_claim.as_ref())
            && replay.is_none_or(|replay| replay.end.is_none())
        {
            // The final status must include what the other installation sent.
            if let Some(replay) = replay {
                self.account.update_from_ledger(replay, &mut self.index);
            }
            return Err(conflict.into());
        }
        let result = self.follow_ledger(&history, &related, exclusive).await;
        if result.is_err() {
            // A run that is the owner goes straight on to its steps, which may not exist yet.
            self.owner = None;
        }
        result
    }

    /// Two installations that share a ledger would fence each other forever, so the one that
    /// notices it stops.
    fn count_foreign_claim(
        &mut self,
        previous_claim: Option<&Claim>,
    ) -> Result<(), OwnershipError> {
        let Some(claim) = previous_claim else {
            return Ok(());
        };
        if self.is_foreign(claim) {
            self.foreign_claims += 1;
        }
        if self.foreign_claims < 2 {
            Ok(())
        } else {
            Err(OwnershipError::OtherInstallation {
                other: claim.installation.clone(),
            })
        }
    }

    async fn follow_ledger(
        &mut self,
        history: &History,
        related: &RelatedReplays,
        exclusive: PartitionSets,
    ) -> Result<(), RunError> {
        let left_out_before = self.left_out();
        let mut new_moves = Vec::new();
        if let Some(replay) = related.own.as_deref() {
            new_moves = self.account.update_from_ledger(replay, &mut self.index);
            if let Some(start) = &replay.start {
                self.job.start = start.clone();
            }
        }
        let Requests {
            suspend, cancel, ..
        } = *self.requests.borrow();
        let state = RunState {
            start: &self.job.start,
            remaining: self.account.remaining(),
            is_ending: self.phase.ending().is_some(),
            has_steps: self.phase.steps().is_some(),
            is_same_owner: self
                .job
                .ownerships
                .has_run(self.job.queue.dead_letter_topic_id, &self.job.start.uid),
            suspend: suspend || (self.began_paused && self.phase.steps().is_none()),
            cancel,
            resume_on_interruption: self.job.resume_on_interruption,
            has_preview_token: self.job.has_preview_token,
            exclusive,
        };
        match decide(history, related, state) {
            Decision::Start => self.freeze_selection().await?,
            Decision::Reject { reason, message } => {
                self.phase.end_without_ledger_entry(reason, message)
            }
            Decision::KeepEnding => {}
            Decision::AlreadyEnded(end) => {
                self.account.final_counts = end.counts;
                let reason = end.reason.parse().unwrap_or(Reason::Failed);
                self.phase.end_without_ledger_entry(reason, end.message);
            }
            Decision::ContinueDismissal { next_entry } => self.start_dismissing(next_entry),
            Decision::Superseded(other) => {
                self.end_with(
                    Reason::SelectionChanged,
                    outcome::superseded_message(other.start(), &self.account),
                );
            }
            Decision::Rejoin(replay) => {
                let left_out = self.left_out() - left_out_before;
                if let Some(steps) = self.phase.steps_mut() {
                    steps.rejoin(&self.job, &self.account, &replay, &new_moves, left_out);
                }
            }
            Decision::Restore { replay, may_resume } => {
                self.restore(&replay, may_resume, cancel).await?
            }
        }
        Ok(())
    }

    /// Records the selection in the ledger, which fixes what this replay may send.
    async fn freeze_selection(&mut self) -> Result<(), RunError> {
        sampler::check_topics(&self.job.queue.admin, &self.job.topic_ids()).await?;
        if self.job.start.dismisses {
            self.start_dismissing(0);
            return self
                .record(vec![LedgerEntry::Start(self.job.start.clone())])
                .await;
        }
        let steps = ActiveSteps::begin(&self.job).await?;
        let starts = steps.returns.starts();
        let dlq_start = starts
            .iter()
            .find(|start| start.topic == self.job.dead_letter_topic);
        self.job.start.dead_letter_ends = dlq_start
            .map(|start| start.ends.clone())
            .unwrap_or_default();
        self.job.start.watch_starts = starts;
        self.job.start.other_watch_starts = steps.returns.other_starts();
        // The run must enter the sending phase before it records the start. If the commit's
        // response is lost, this run still knows that it started the replay.
        self.start_sending(steps);
        self.record(vec![LedgerEntry::Start(self.job.start.clone())])
            .await
    }

    /// Rebuilds the steps from the ledger, then resumes the replay or ends it as interrupted.
    async fn restore(
        &mut self,
        replay: &ReplayHistory,
        may_resume: bool,
        cancel: bool,
    ) -> Result<(), RunError> {
        let rebuilt = self.rebuild_steps(replay).await;
        let Some(steps) = self.unless_cancelled(rebuilt, cancel)? else {
            return Ok(());
        };
        let previous_claim = self
            .job
            .ownerships
            .previous_claim(self.job.queue.dead_letter_topic_id);
        // A running replay that another installation fenced continues, until `count_foreign_claim`
        // stops it.
        let was_fenced_by_other_installation = self.phase.steps().is_some()
            && previous_claim
                .as_ref()
                .is_some_and(|claim| self.is_foreign(claim));
        if may_resume || was_fenced_by_other_installation {
            self.start_sending(steps);
        } else {
            self.interrupt(steps, previous_claim.as_ref()).await;
        }
        Ok(())
    }

    async fn rebuild_steps(&self, replay: &ReplayHistory) -> Result<ActiveSteps, RunError> {
        sampler::check_topics(&self.job.queue.admin, &self.job.topic_ids()).await?;
        let mut steps = ActiveSteps::resume(&self.job, &self.account, replay).await?;
        // The account already counts these as returned, so reading them again would not take them
        // back.
        steps.taken_back = self
            .phase
            .steps()
            .map(|previous| previous.taken_back.clone())
            .unwrap_or_default();
        Ok(steps)
    }

    /// Ends the replay without sending more. Two polls find out how much of what was sent has
    /// settled.
    async fn interrupt(&mut self, mut steps: ActiveSteps, previous_claim: Option<&Claim>) {
        let message = outcome::interrupted_message(previous_claim, &self.account);
        self.end_with(Reason::Interrupted, message);
        for _ in 0..2 {
            let requests = *self.requests.borrow();
            let context = PollContext {
                job: &self.job,
                account: &mut self.account,
                index: &self.index,
                requests,
            };
            if let Err(error) = steps.poll(context).await {
                tracing::info!(%error, "cannot determine what settled before the interruption");
                break;
            }
            self.sleep(POLL_INTERVAL).await;
        }
        steps.abort_step(StepVerdict::Interrupted);
        self.phase.set_steps(steps);
    }

    fn start_sending(&mut self, steps: ActiveSteps) {
        self.job
            .ownerships
            .register_replay(self.job.queue.dead_letter_topic_id, &self.job.start.uid);
        self.phase.set_steps(steps);
    }

    fn start_dismissing(&mut self, next_entry: u32) {
        let reader = DeadLetterReader::new(&self.job, self.account.remaining());
        self.phase = Phase::Dismissing(Box::new(ActiveDismissal { reader, next_entry }));
    }

    fn is_foreign(&self, claim: &Claim) -> bool {
        claim.installation != self.job.leadership.installation()
    }

    /// How many messages are uncertain or unsendable.
    fn left_out(&self) -> u64 {
        self.account.uncertain.count() + self.account.skipped.count()
    }
}
