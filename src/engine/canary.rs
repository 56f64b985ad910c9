//! The canary: when the next step comes, and when to stop. Pure: no client, no clock.
//!
//! Ten messages, watch them settle, stop if any comes back or none settles, else twice as many, up to a cap.
//! All at once is the same machine with a single step of everything.
//! `next` is given what is so and answers with the one thing to do now; the caller does it, tells the outcome by one
//! of the `record_*` calls, and asks again.

use self::step_size::Previous;
use super::settle::offsets::{Cause, Standing};
use crate::api::StepVerdict;
use crate::runtime::Millis;

/// What the replay's spec fixes for its whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    pub initial_step: u64,
    pub max_step: u64,
    /// How long a step may take to settle, from its last acknowledged send, in milliseconds.
    pub step_timeout: Millis,
    /// Delivery limit x lock duration, in milliseconds: a consumer that crashes on a message needs this long before
    /// the message can come back, so a partly settled step is trusted no earlier.
    pub redelivery_time: Millis,
    /// One step of everything instead of growing ones.
    pub all_at_once: bool,
    /// Records of one transaction in one partition. None: no share group reads the target, so there is no limit.
    pub most_in_partition: Option<usize>,
}

/// What the user asks for at this moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Request {
    pub suspend: bool,
    pub cancel: bool,
}

/// What is so at this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// Messages of this replay that have come back as dead letters, all steps together.
    pub returned: u64,
    /// How the messages of the open step stand.
    pub standing: Standing,
    /// How the messages of all earlier steps stand: some of a partly settled step may settle later, or never.
    pub earlier: Standing,
    /// Whether the dead-letter topic and the group's settings are as they must be: while they are not, a failure could
    /// get lost, so nothing more is sent and nothing is judged.
    pub dlq_ready: bool,
    /// The time since the last look does not count against the step's deadline: Kafka was away, or a consumer is waited for.
    pub blind: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No step is open; the next may begin.
    Between,
    /// The step's intent is recorded and its messages are being sent.
    Sending,
    /// All of the step is sent. `last_observation` is when it was looked at last: time in which nothing could be judged is
    /// added to the deadline.
    Settling {
        deadline: Millis,
        last_observation: Millis,
    },
    Over(Verdict),
}

/// How a replay ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    AllSettled,
    /// All is sent, and there is no group that could be asked what became of it.
    SentWithoutCheck,
    Returned,
    NoneSettled,
    Unsettled(Cause),
    Expired,
    Cancelled,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub number: u32,
    pub size: u64,
    pub sent: u64,
    /// Uncertain, or not sendable.
    pub left_out: u64,
    pub settled: u64,
    pub returned: u64,
    pub started_at: Millis,
    pub deadline: Option<Millis>,
    pub end: Option<StepVerdict>,
    /// It settled while the group had no member, which proves less: the next step is no larger.
    pub group_was_empty: bool,
}

impl Step {
    pub fn begin(number: u32, size: u64, now: Millis) -> Self {
        let (sent, left_out, settled, returned) = (0, 0, 0, 0);
        let (deadline, end, group_was_empty) = (None, None, false);
        Self { number, size, sent, left_out, settled, returned, started_at: now, deadline, end, group_was_empty }
    }

    fn rest(&self) -> u64 {
        self.size.saturating_sub(self.sent + self.left_out)
    }
}

/// The one thing to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Record the intent of a step of this many messages.
    BeginStep {
        number: u32,
        size: u64,
    },
    /// Send at most this many of the step's messages in one transaction.
    Send {
        at_most: u64,
    },
    /// Look again before long.
    Watch,
    /// Suspended by the user: send nothing, go on watching what was sent.
    Pause,
    /// The dead-letter topic or the group's settings are not as they must be: send nothing, judge nothing.
    Hold,
    Finish(Verdict),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Canary {
    policy: Policy,
    /// Messages of the frozen selection that are to be sent.
    selected: u64,
    /// Whether there is a group whose progress can be looked at.
    checked: bool,
    phase: Phase,
    step: Option<Step>,
    sent: u64,
    left_out: u64,
    /// Messages that had come back when the open step began.
    returned_before: u64,
    /// Number and size of a step that an earlier owner has begun and sent nothing of.
    unsent: Option<(u32, u64)>,
}

impl Canary {
    pub fn new(policy: Policy, selected: u64, checked: bool) -> Self {
        let phase = if selected == 0 { Phase::Over(Verdict::AllSettled) } else { Phase::Between };
        Self { policy, selected, checked, phase, step: None, sent: 0, left_out: 0, returned_before: 0, unsent: None }
    }

    /// A canary that goes on where another owner left it. What its last step has not sent is left to the steps to come, so
    /// that no step is larger than the rules allow; all at once has only one step, which goes on.
    pub fn resume(policy: Policy, selected: u64, checked: bool, already: Already, now: Millis) -> Self {
        let mut canary = Self::new(policy, selected, checked);
        canary.sent = already.sent;
        canary.left_out = already.left_out;
        canary.returned_before = already.returned;
        let Some((number, size)) = already.last_step.filter(|(number, _)| selected > 0 && *number > 0) else {
            return canary;
        };
        let sent = already.sent_in_last_step;
        if policy.all_at_once {
            let left_out = already.left_out;
            canary.step = Some(Step { sent: already.sent, left_out, ..Step::begin(number, selected, now) });
            canary.phase = Phase::Sending;
            canary.record_slice(0, 0, now);
        } else if sent > 0 {
            let deadline = now + policy.step_timeout;
            canary.step = Some(Step { sent, deadline: Some(deadline), ..Step::begin(number, sent, now) });
            canary.phase = Phase::Settling { deadline, last_observation: now };
        } else {
            canary.unsent = Some((number, size));
        }
        canary
    }

    /// What is to be told where no step is open: an earlier owner's last.
    pub fn recall(&mut self, ended: &Step) {
        self.step.get_or_insert_with(|| ended.clone());
    }

    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    pub fn step(&self) -> Option<&Step> {
        self.step.as_ref()
    }

    pub fn sent(&self) -> u64 {
        self.sent
    }

    pub fn remaining(&self) -> u64 {
        self.selected.saturating_sub(self.sent + self.left_out)
    }

    /// The rules, in the order in which they apply.
    pub fn next(&mut self, observation: &Observation, request: Request, now: Millis) -> Action {
        if let Phase::Over(verdict) = &self.phase {
            return Action::Finish(verdict.clone());
        }
        self.note(observation);
        if observation.returned > 0 {
            return self.finish(Verdict::Returned, Some(StepVerdict::Returned));
        }
        if request.cancel {
            return self.finish(Verdict::Cancelled, Some(StepVerdict::Cancelled));
        }
        if observation.standing.expired + observation.earlier.expired > 0 {
            return self.finish(Verdict::Expired, Some(StepVerdict::Expired));
        }
        match self.phase.clone() {
            Phase::Between => self.between(observation, request),
            Phase::Sending => self.sending(observation, request),
            Phase::Settling { deadline, last_observation } => {
                self.settling(observation, request, deadline, last_observation, now)
            }
            Phase::Over(verdict) => Action::Finish(verdict),
        }
    }

    /// The intent of the step is recorded: from now on its messages may be sent.
    pub fn record_begun(&mut self, number: u32, size: u64, now: Millis) {
        self.step = Some(Step::begin(number, size, now));
        self.phase = Phase::Sending;
        self.unsent = None;
    }

    /// A slice is committed. `left_out` are not sent: they can't be, or they have become uncertain.
    pub fn record_slice(&mut self, sent: u64, left_out: u64, now: Millis) {
        self.sent += sent;
        self.left_out += left_out;
        let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) else { return };
        step.sent += sent;
        step.left_out += left_out;
        if step.rest() == 0 {
            let deadline = now + self.policy.step_timeout;
            step.deadline = Some(deadline);
            self.phase = Phase::Settling { deadline, last_observation: now };
        }
    }

    /// The replay is not gone on with: its open step ends so, with so many settled.
    pub fn cut_off(&mut self, settled: u64, end: StepVerdict) {
        if let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) {
            step.settled = settled.min(step.sent);
            step.deadline = None;
        }
        self.end_step(end);
    }

    fn note(&mut self, observation: &Observation) {
        let returned = observation.returned.saturating_sub(self.returned_before);
        if let Some(step) = self.step.as_mut().filter(|s| s.end.is_none()) {
            step.settled = observation.standing.settled.min(step.sent);
            step.returned = returned;
            step.group_was_empty |= observation.standing.group_was_empty;
        }
    }

    fn between(&mut self, observation: &Observation, request: Request) -> Action {
        if self.remaining() == 0 {
            let verdict = match observation.earlier.pending {
                0 => Verdict::AllSettled,
                _ => Verdict::Unsettled(observation.earlier.cause.clone()),
            };
            return self.finish(verdict, None);
        }
        if request.suspend {
            return Action::Pause;
        }
        if !observation.dlq_ready {
            return Action::Hold;
        }
        let number = self.step.as_ref().map_or(1, |s| s.number + 1);
        let (number, size) = self.unsent.unwrap_or_else(|| (number, self.next_size()));
        Action::BeginStep { number, size: size.min(self.remaining()).max(1) }
    }

    fn next_size(&self) -> u64 {
        if self.policy.all_at_once {
            return self.remaining();
        }
        let previous =
            |step: &Step| Previous { size: step.size, sent: step.sent, group_was_empty: step.group_was_empty };
        step_size::next(self.step.as_ref().map(previous), self.policy.initial_step, self.policy.max_step)
    }

    fn sending(&mut self, observation: &Observation, request: Request) -> Action {
        if request.suspend {
            return Action::Pause;
        }
        if !observation.dlq_ready {
            return Action::Hold;
        }
        Action::Send { at_most: self.step.as_ref().map_or(0, Step::rest) }
    }

    fn settling(
        &mut self,
        observation: &Observation,
        request: Request,
        deadline: Millis,
        last_observation: Millis,
        now: Millis,
    ) -> Action {
        if !self.checked {
            return self.finish(Verdict::SentWithoutCheck, Some(StepVerdict::Unchecked));
        }
        let watch = if request.suspend { Action::Pause } else { Action::Watch };
        if observation.dlq_ready && observation.standing.pending == 0 {
            return self.close_step(StepVerdict::Settled, observation, request);
        }
        if !observation.dlq_ready || observation.blind {
            // The time in which a failure could have got lost, or nothing was seen, does not count.
            let action = if observation.dlq_ready { watch } else { Action::Hold };
            return self.wait_on(deadline + (now - last_observation).max(0), now, action);
        }
        // It takes two looks to see that all is done: what is done in time is not to be missed by the first after it.
        if last_observation < deadline {
            return self.wait_on(deadline, now, watch);
        }
        self.timed_out(observation, request, deadline, now)
    }

    fn timed_out(&mut self, observation: &Observation, request: Request, deadline: Millis, now: Millis) -> Action {
        let standing = &observation.standing;
        if standing.settled == 0 {
            return match (&standing.cause, standing.surely_none) {
                (_, true) => self.finish(Verdict::NoneSettled, Some(StepVerdict::NoneSettled)),
                (cause, false) => self.finish(Verdict::Unsettled(cause.clone()), Some(StepVerdict::NoneSettled)),
            };
        }
        let trusted = deadline - self.policy.step_timeout + self.policy.redelivery_time;
        if now < trusted {
            let action = if request.suspend { Action::Pause } else { Action::Watch };
            self.phase = Phase::Settling { deadline, last_observation: now };
            self.step.iter_mut().for_each(|step| step.deadline = Some(trusted));
            return action;
        }
        if self.remaining() == 0 {
            return self.finish(Verdict::Unsettled(standing.cause.clone()), Some(StepVerdict::PartlySettled));
        }
        self.close_step(StepVerdict::PartlySettled, observation, request)
    }

    fn wait_on(&mut self, deadline: Millis, now: Millis, action: Action) -> Action {
        self.phase = Phase::Settling { deadline, last_observation: now };
        if let Some(step) = &mut self.step {
            step.deadline = Some(deadline);
        }
        action
    }

    fn close_step(&mut self, end: StepVerdict, observation: &Observation, request: Request) -> Action {
        self.end_step(end);
        self.phase = Phase::Between;
        self.between(observation, request)
    }

    fn end_step(&mut self, end: StepVerdict) {
        if let Some(step) = self.step.as_mut().filter(|s| s.end.is_none()) {
            step.end = Some(end);
        }
    }

    fn finish(&mut self, verdict: Verdict, step_end: Option<StepVerdict>) -> Action {
        if let Some(end) = step_end {
            self.end_step(end);
        }
        self.phase = Phase::Over(verdict.clone());
        Action::Finish(verdict)
    }
}

/// What an earlier owner of the same replay has done, as the ledger tells it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Already {
    pub sent: u64,
    /// Uncertain, or found not to be sendable on the way.
    pub left_out: u64,
    pub returned: u64,
    /// Number and size of the last step with an intent.
    pub last_step: Option<(u32, u64)>,
    pub sent_in_last_step: u64,
}

pub mod consumer_wait;
pub mod step_size;
#[cfg(test)]
mod tests;
