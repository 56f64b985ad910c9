//! The canary state machine, which decides when to start the next step and when to stop. It has no
//! I/O and no clock.
//!
//! By default it sends ten messages and waits for them to settle. It stops if more return than it
//! tolerates or none settles, and otherwise doubles the step size up to a cap. `AllAtOnce` is the
//! same machine with a single step that contains everything.
//!
//! The caller may divide a step into *parts*, such as 1, 2, 4 and 3 messages. Each part waits for
//! the result of the one before, and has a deadline of its own.
//!
//! The caller passes an observation to `next`, performs the returned action, reports the result
//! through a `record_*` method, and repeats.

pub mod consumer_wait;
pub mod step_size;
#[cfg(test)]
mod tests;
pub mod tolerance;

use self::step_size::PreviousStep;
use self::tolerance::Returns;
use super::settle::offsets::{Settlement, UnsettledCause};
use crate::api::{StepVerdict, Tolerance};
use crate::time::Millis;

/// A step that is to be completed despite returns still stops if a part takes this long.
const MAX_FAILING_PART_TIME: Millis = 10_000;

/// The canary settings, which are fixed for the whole replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    pub initial_step: u64,
    pub max_step: u64,
    /// How many live records a healthy group had just processed when an automatic run began, and
    /// otherwise 0. A step that settles lets the next be this large, and fewer returns in a row do
    /// not show that the consumer is broken.
    pub recent_successes: u64,
    /// How long a step may take to settle after its last acknowledged send.
    pub step_timeout: Millis,
    /// A share group's record lock.
    pub lock: Millis,
    /// How long a message that crashes its consumer takes to return. A partly settled step is not
    /// trusted any earlier.
    pub redelivery_time: Millis,
    /// Whether a step that only partly settles ends the replay, because one stuck message blocks
    /// its whole partition.
    pub needs_whole_step: bool,
    /// Whether to send everything in one step instead of in growing steps.
    pub all_at_once: bool,
    /// How many messages may return without stopping the replay.
    pub max_returned: Tolerance,
}

/// The user's current controls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ControlRequest {
    pub suspend: bool,
    pub cancel: bool,
}

/// The result of polling Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// How many messages have returned as dead letters, across all steps.
    pub returned: u64,
    /// How many of those belong to the current step.
    pub returned_in_step: u64,
    /// The settlement state of the current step.
    pub current: Settlement,
    /// The settlement state of all earlier steps. The rest of a partly settled step may settle
    /// later, or never.
    pub earlier: Settlement,
    /// Whether the dead-letter topic and the group are configured correctly. While they are not, a
    /// failed message could be lost, so nothing is sent or judged.
    pub dlq_ready: bool,
    /// Whether the time since the last poll is added to the step's deadline, because Kafka or a
    /// consumer was unavailable.
    pub extends_deadline: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No step is running, so the next one may start.
    BetweenSteps,
    /// The step's messages are being sent.
    Sending,
    /// The step, or a part of it, is sent. `last_observation` is the time of the last poll, which is
    /// used to extend the deadline by any time in which nothing could be judged.
    Settling {
        deadline: Millis,
        last_observation: Millis,
    },
    Finished(ReplayVerdict),
}

/// How a replay ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayVerdict {
    AllSettled,
    /// Every message settled or returned, and the returns are tolerated.
    WithinTolerance,
    /// Everything was sent, and there is no group whose progress could be checked.
    SentWithoutCheck,
    Returned,
    NoneSettled,
    Unsettled(UnsettledCause),
    Expired,
    /// The group's offsets passed messages that no consumer is known to have received.
    Unconfirmed,
    Cancelled,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub number: u32,
    pub size: u64,
    pub sent: u64,
    /// The messages that are uncertain or unsendable.
    pub left_out: u64,
    pub settled: u64,
    pub returned: u64,
    pub started_at: Millis,
    pub deadline: Option<Millis>,
    pub end: Option<StepVerdict>,
    /// The step settled while the group may have been empty. That is weaker evidence, so the next
    /// step is no larger.
    pub group_was_empty: bool,
}

impl Step {
    pub fn begin(number: u32, size: u64, now: Millis) -> Self {
        Self {
            number,
            size,
            sent: 0,
            left_out: 0,
            settled: 0,
            returned: 0,
            started_at: now,
            deadline: None,
            end: None,
            group_was_empty: false,
        }
    }

    pub fn unsent_count(&self) -> u64 {
        self.size.saturating_sub(self.sent + self.left_out)
    }
}

/// What the caller must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CanaryAction {
    /// Start a step of `size` messages.
    BeginStep {
        number: u32,
        size: u64,
    },
    /// Every sent message has a result, so release the step's next part.
    BeginPart,
    /// Send at most this many of the step's messages.
    Send {
        at_most: u64,
    },
    /// Poll again shortly.
    Watch,
    /// The user suspended the replay. Send nothing, but keep watching the sent messages.
    Pause,
    /// The dead-letter topic or the group is misconfigured. Send nothing and judge nothing.
    Hold,
    Finish(ReplayVerdict),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Canary {
    policy: Policy,
    /// How many messages of the frozen selection are to be sent.
    selected: u64,
    /// Whether there is a group whose progress can be checked.
    has_settling_group: bool,
    phase: Phase,
    step: Option<Step>,
    sent: u64,
    left_out: u64,
    /// How many messages of the step belong to later parts. `None` if the step is sent whole.
    withheld: Option<u64>,
    /// Whether the step's later parts are sent even if too many messages have returned.
    completes_step: bool,
    /// The time that the current step or part has beyond the step timeout.
    extra_time: Millis,
    /// A step that an earlier owner started without sending anything.
    unsent_step: Option<StartedStep>,
    /// The messages of the latest consecutive steps that returned entirely. Small steps count
    /// together.
    returned_in_a_row: u64,
}

impl Canary {
    pub fn new(policy: Policy, selected: u64, has_settling_group: bool) -> Self {
        let phase = if selected == 0 {
            Phase::Finished(ReplayVerdict::AllSettled)
        } else {
            Phase::BetweenSteps
        };
        Self {
            policy,
            selected,
            has_settling_group,
            phase,
            step: None,
            sent: 0,
            left_out: 0,
            withheld: None,
            completes_step: false,
            extra_time: 0,
            unsent_step: None,
            returned_in_a_row: 0,
        }
    }

    /// Continues where another owner stopped. The unsent messages of its last step go to later
    /// steps, so that no step exceeds its allowed size. `AllAtOnce` has only one step, which
    /// continues.
    pub fn resume(
        policy: Policy,
        selected: u64,
        has_settling_group: bool,
        prior: PriorProgress,
        now: Millis,
    ) -> Self {
        let mut canary = Self::new(policy, selected, has_settling_group);
        canary.sent = prior.sent;
        canary.left_out = prior.left_out;
        let Some(StartedStep { number, size }) = prior.last_step else {
            return canary;
        };
        if selected == 0 || number == 0 {
            return canary;
        }
        let sent = prior.sent_in_last_step;
        if policy.all_at_once {
            let left_out = prior.left_out;
            canary.step = Some(Step {
                sent: prior.sent,
                left_out,
                ..Step::begin(number, selected, now)
            });
            canary.phase = Phase::Sending;
            canary.record_batch(0, 0, now);
        } else if sent > 0 {
            let deadline = now + policy.step_timeout;
            canary.step = Some(Step {
                sent,
                deadline: Some(deadline),
                ..Step::begin(number, sent, now)
            });
            canary.phase = Phase::Settling {
                deadline,
                last_observation: now,
            };
        } else {
            canary.unsent_step = Some(StartedStep { number, size });
        }
        canary
    }

    /// Adopts an earlier owner's last finished step, to be reported while no step is running.
    pub fn restore_last_step(&mut self, ended: &Step) {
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

    pub fn is_in_parts(&self) -> bool {
        self.withheld.is_some()
    }

    /// How many messages of the step wait for the result of the current part.
    pub fn withheld(&self) -> u64 {
        self.withheld.unwrap_or(0)
    }

    /// Decides the next action. The checks are in order of precedence.
    pub fn next(
        &mut self,
        observation: &Observation,
        request: ControlRequest,
        now: Millis,
    ) -> CanaryAction {
        if let Phase::Finished(verdict) = &self.phase {
            return CanaryAction::Finish(verdict.clone());
        }
        self.update_step(observation);
        if self.returns(observation).exceed(self.policy.max_returned)
            && !self.is_completing_step(observation, request, now)
        {
            return self.finish(ReplayVerdict::Returned, Some(StepVerdict::Returned));
        }
        if request.cancel {
            return self.finish(ReplayVerdict::Cancelled, Some(StepVerdict::Cancelled));
        }
        if observation.current.expired + observation.earlier.expired > 0 {
            return self.finish(ReplayVerdict::Expired, Some(StepVerdict::Expired));
        }
        // A replay in one step needs no confirmation to keep sending. A consumer that uses assign()
        // never gives one.
        let needs_confirmation = !self.policy.all_at_once || !matches!(self.phase, Phase::Sending);
        if needs_confirmation && observation.current.skipped + observation.earlier.skipped > 0 {
            return self.finish(ReplayVerdict::Unconfirmed, Some(StepVerdict::Stopped));
        }
        if observation.current.cause == UnsettledCause::MembersLeft {
            return self.finish(
                ReplayVerdict::Unsettled(UnsettledCause::MembersLeft),
                Some(StepVerdict::Stopped),
            );
        }
        match self.phase.clone() {
            Phase::BetweenSteps => self.between_steps(observation, request),
            Phase::Sending => self.sending(observation, request),
            Phase::Settling {
                deadline,
                last_observation,
            } => self.settling(observation, request, deadline, last_observation, now),
            Phase::Finished(verdict) => CanaryAction::Finish(verdict),
        }
    }

    /// Starts the step that `CanaryAction::BeginStep` asked for.
    pub fn record_step_started(&mut self, number: u32, size: u64, now: Millis) {
        self.step = Some(Step::begin(number, size, now));
        self.phase = Phase::Sending;
        self.withheld = None;
        self.completes_step = false;
        self.unsent_step = None;
    }

    /// Lets at most `size` more of the step's messages be sent before it waits for their results.
    pub fn record_part_started(&mut self, size: u64) {
        let Some(step) = &mut self.step else {
            return;
        };
        let withheld = step.unsent_count().saturating_sub(size);
        if withheld > 0 || self.withheld.is_some() {
            self.withheld = Some(withheld);
        }
        step.deadline = None;
        self.phase = Phase::Sending;
    }

    pub fn set_extra_time(&mut self, extra_time: Millis) {
        self.extra_time = extra_time;
    }

    /// Puts off the verdict on returns until the step's last part has its results, for as long as
    /// each part is quick and nothing else goes wrong.
    pub fn complete_step_despite_returns(&mut self) {
        self.completes_step = self.is_in_parts();
    }

    /// Counts a batch. `left_out` counts its messages that were unsendable or became
    /// uncertain.
    pub fn record_batch(&mut self, sent: u64, left_out: u64, now: Millis) {
        self.sent += sent;
        self.left_out += left_out;
        let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) else {
            return;
        };
        step.sent += sent;
        step.left_out += left_out;
        if step.unsent_count() <= self.withheld.unwrap_or(0) {
            self.withheld = self.withheld.map(|_| step.unsent_count());
            let deadline = now + self.policy.step_timeout + self.extra_time;
            step.deadline = Some(deadline);
            self.phase = Phase::Settling {
                deadline,
                last_observation: now,
            };
        }
    }

    /// Leaves the unsent messages of the current step to later ones, and returns whether it did.
    /// The first step is always sent in full.
    pub fn shorten_step(&mut self, now: Millis) -> bool {
        match &mut self.step {
            Some(step) if self.phase == Phase::Sending && step.number > 1 && step.sent > 0 => {
                step.size = step.sent + step.left_out;
                self.record_batch(0, 0, now);
                true
            }
            _ => false,
        }
    }

    /// Ends the current step with the given verdict and settled count, because the replay stops
    /// early.
    pub fn abort_step(&mut self, settled: u64, step_verdict: StepVerdict) {
        if let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) {
            step.settled = settled.min(step.sent);
            step.deadline = None;
        }
        self.end_step(step_verdict);
    }

    fn update_step(&mut self, observation: &Observation) {
        if let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) {
            step.settled = observation.current.settled.min(step.sent);
            step.returned = observation.returned_in_step;
            step.group_was_empty |= observation.current.group_was_empty;
        }
    }

    fn returns(&self, observation: &Observation) -> Returns {
        let current = &observation.current;
        let is_step_sent = matches!(self.phase, Phase::Settling { .. }) && self.withheld() == 0;
        let has_step_failed = is_step_sent
            && current.settled + current.pending + current.expired + current.skipped == 0;
        let failed_step = if has_step_failed {
            self.returned_in_a_row + observation.returned_in_step
        } else {
            0
        };
        let failed_step = if failed_step > self.policy.recent_successes {
            failed_step
        } else {
            0
        };
        Returns {
            sent: self.sent,
            returned: observation.returned,
            failed_step,
        }
    }

    fn is_completing_step(
        &self,
        observation: &Observation,
        request: ControlRequest,
        now: Millis,
    ) -> bool {
        let current = &observation.current;
        let is_undisturbed = request == ControlRequest::default()
            && observation.dlq_ready
            && !observation.extends_deadline
            && current.expired + current.skipped == 0;
        let is_running = match self.phase {
            Phase::Sending => true,
            Phase::Settling { deadline, .. } => {
                let sent_at = deadline - self.policy.step_timeout;
                self.withheld() + current.pending > 0
                    && now < deadline.min(sent_at + MAX_FAILING_PART_TIME)
            }
            Phase::BetweenSteps | Phase::Finished(_) => false,
        };
        self.completes_step && is_undisturbed && is_running
    }

    fn between_steps(
        &mut self,
        observation: &Observation,
        request: ControlRequest,
    ) -> CanaryAction {
        if self.remaining() == 0 {
            let verdict = match observation.earlier.pending {
                0 if observation.returned > 0 => ReplayVerdict::WithinTolerance,
                0 => ReplayVerdict::AllSettled,
                _ => ReplayVerdict::Unsettled(observation.earlier.cause.clone()),
            };
            return self.finish(verdict, None);
        }
        if request.suspend {
            return CanaryAction::Pause;
        }
        if !observation.dlq_ready {
            return CanaryAction::Hold;
        }
        let number = self.step.as_ref().map_or(1, |step| step.number + 1);
        let StartedStep { number, size } = self.unsent_step.unwrap_or_else(|| StartedStep {
            number,
            size: self.next_size(),
        });
        CanaryAction::BeginStep {
            number,
            size: size.min(self.remaining()).max(1),
        }
    }

    fn next_size(&self) -> u64 {
        if self.policy.all_at_once {
            return self.remaining();
        }
        let previous = |step: &Step| PreviousStep {
            size: step.size,
            settled: step.settled,
            group_was_empty: step.group_was_empty,
        };
        step_size::next(self.step.as_ref().map(previous), &self.policy)
    }

    fn sending(&mut self, observation: &Observation, request: ControlRequest) -> CanaryAction {
        if request.suspend {
            return CanaryAction::Pause;
        }
        if !observation.dlq_ready {
            return CanaryAction::Hold;
        }
        CanaryAction::Send {
            at_most: self.step.as_ref().map_or(0, Step::unsent_count) - self.withheld(),
        }
    }

    fn settling(
        &mut self,
        observation: &Observation,
        request: ControlRequest,
        deadline: Millis,
        last_observation: Millis,
        now: Millis,
    ) -> CanaryAction {
        if !self.has_settling_group {
            return self.finish(
                ReplayVerdict::SentWithoutCheck,
                Some(StepVerdict::Unchecked),
            );
        }
        let watch = if request.suspend {
            CanaryAction::Pause
        } else {
            CanaryAction::Watch
        };
        if observation.dlq_ready && observation.current.pending == 0 {
            if self.withheld() > 0 {
                return if request.suspend {
                    CanaryAction::Pause
                } else {
                    CanaryAction::BeginPart
                };
            }
            let has_only_returns =
                observation.current.settled == 0 && observation.returned_in_step > 0;
            let step_verdict = if has_only_returns {
                StepVerdict::Returned
            } else {
                StepVerdict::Settled
            };
            return self.close_step(step_verdict, observation, request);
        }
        if !observation.dlq_ready || observation.extends_deadline {
            // Time in which a failure could have been lost, or nothing was observed, does not count
            // against the deadline.
            let action = if observation.dlq_ready {
                watch
            } else {
                CanaryAction::Hold
            };
            return self.keep_waiting(deadline + (now - last_observation).max(0), now, action);
        }
        // Confirming settlement takes two polls, so the first poll after the deadline must not time
        // the step out.
        if last_observation < deadline {
            return self.keep_waiting(deadline, now, watch);
        }
        self.timed_out(observation, request, deadline, now)
    }

    fn timed_out(
        &mut self,
        observation: &Observation,
        request: ControlRequest,
        deadline: Millis,
        now: Millis,
    ) -> CanaryAction {
        let settlement = &observation.current;
        let trusted_at = deadline - self.policy.step_timeout + self.policy.redelivery_time;
        // A message that keeps being redelivered hides the progress behind it until it returns,
        // which may be tolerated.
        let awaits_tolerated_return = !self.policy.max_returned.is_zero()
            && !settlement.none_processed
            && !settlement.cause.invalidates_offsets()
            && now < trusted_at;
        if settlement.settled == 0 && !awaits_tolerated_return {
            let verdict = if settlement.none_processed {
                ReplayVerdict::NoneSettled
            } else {
                ReplayVerdict::Unsettled(settlement.cause.clone())
            };
            return self.finish(verdict, Some(StepVerdict::NoneSettled));
        }
        if now < trusted_at {
            let action = if request.suspend {
                CanaryAction::Pause
            } else {
                CanaryAction::Watch
            };
            self.phase = Phase::Settling {
                deadline,
                last_observation: now,
            };
            if let Some(step) = &mut self.step {
                step.deadline = Some(trusted_at);
            }
            return action;
        }
        // A part without a result does not show how large the next may be.
        if self.remaining() == 0 || self.policy.needs_whole_step || self.withheld() > 0 {
            return self.finish(
                ReplayVerdict::Unsettled(settlement.cause.clone()),
                Some(StepVerdict::PartlySettled),
            );
        }
        self.close_step(StepVerdict::PartlySettled, observation, request)
    }

    fn keep_waiting(
        &mut self,
        deadline: Millis,
        now: Millis,
        action: CanaryAction,
    ) -> CanaryAction {
        self.phase = Phase::Settling {
            deadline,
            last_observation: now,
        };
        if let Some(step) = &mut self.step {
            step.deadline = Some(deadline);
        }
        action
    }

    fn close_step(
        &mut self,
        step_verdict: StepVerdict,
        observation: &Observation,
        request: ControlRequest,
    ) -> CanaryAction {
        let has_failed = step_verdict == StepVerdict::Returned;
        self.returned_in_a_row = if has_failed {
            self.returned_in_a_row + observation.returned_in_step
        } else {
            0
        };
        self.end_step(step_verdict);
        self.phase = Phase::BetweenSteps;
        self.between_steps(observation, request)
    }

    fn end_step(&mut self, step_verdict: StepVerdict) {
        if let Some(step) = self.step.as_mut().filter(|step| step.end.is_none()) {
            step.end = Some(step_verdict);
        }
    }

    fn finish(&mut self, verdict: ReplayVerdict, step_end: Option<StepVerdict>) -> CanaryAction {
        if let Some(step_verdict) = step_end {
            self.end_step(step_verdict);
        }
        self.phase = Phase::Finished(verdict.clone());
        CanaryAction::Finish(verdict)
    }
}

/// The progress of earlier owners of the replay, according to the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PriorProgress {
    pub sent: u64,
    /// The messages that are uncertain or turned out to be unsendable during the replay.
    pub left_out: u64,
    /// The last step that has an intent.
    pub last_step: Option<StartedStep>,
    pub sent_in_last_step: u64,
}

/// A step as its intent records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartedStep {
    pub number: u32,
    pub size: u64,
}
