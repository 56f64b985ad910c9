//! Chooses what a user should do after a replay. The status, the plugin and the dashboard only
//! render the result.
//!
//! Following the advice must never duplicate or lose a message. So no step resends a message that a
//! consumer may still receive, no command skips the confirmation prompt, and the recommended step
//! never dismisses a message that a user has not looked at.

#[cfg(test)]
mod tests;

use super::replay_status::{self as status, ReturnedFilter, progress, reason};
use super::successor::{Successor, left_over};
use super::{Action, DLQReplay, ProblemKind, Setting, Tolerance, Watch};
use crate::outcome::Reason;
use crate::text::{counted, pluralize};
use crate::{QueueKind, schema};
use kube::ResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const STALLED: &str = "Check that the group's consumers are running, and whether they are still \
                       busy with slow jobs, which need a longer step timeout";
const MAY_ARRIVE: &str =
    "Those of an interrupted replay may or may not have been delivered, and may still arrive";
const NOT_COMMITTING: &str = "Check the application's log. It may be stuck on a replayed message, \
                              which blocks the live traffic of that partition. It may also commit \
                              less often than the queue's commitIntervalSeconds says, or only \
                              once more records arrive";
const GROUP_WAS_EMPTY: &str = "GroupWasEmpty: the group's start offset moved past some messages \
                               while it may have had no members, so they may have been skipped; \
                               check whether its offsets were reset";
const NEVER_JOINS: &str = "A healthy consumer that uses assign() looks the same, because it \
                           commits without joining the group. Redrive cannot confirm what it \
                           processes, so a canary stops after its first step";
/// Keeps a command that lists offsets short enough for a status.
const MAX_ADDRESS_BYTES: usize = 600;

/// Something to do about the messages that a replay left.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct NextStep {
    /// Type of the step, such as SendRest or DismissReturned.
    #[serde(rename = "type")]
    #[schemars(with = "String", length(max = 64))]
    pub type_: NextStepType,

    /// When or why to take the step, in a few words.
    #[schemars(length(max = 256))]
    pub description: String,

    /// The arguments of kubectl redrive that take the step, without the namespace.
    #[schemars(length(max = 4096))]
    pub command: String,

    /// Number of messages that the step applies to.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The tolerance to replay with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::Tolerance>")]
    pub tolerance: Option<Tolerance>,

    /// Whether this is the step to take first. Exactly one is.
    pub recommended: bool,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextStepType {
    Resume,
    Approve,
    ShowQueue,
    /// Replay the unsent and the returned messages, or continue a dismissal.
    SendRest,
    /// Replay the unsent messages without the returned ones.
    SendOthers,
    InspectReturned,
    EditReturned,
    DismissReturned,
    /// List sent messages of unknown fate that the queue does not track as unconfirmed.
    ListSent,
    ListUnconfirmed,
    SendUnconfirmed,
    DismissUnconfirmed,
    /// The last three are for messages without a known source, which return as new ones.
    InspectNew,
    SendNew,
    DismissNew,
    /// Replay the rest in one step, for a consumer that commits without joining its group.
    SendAllAtOnce,
    /// A step that only a newer operator knows.
    #[serde(other)]
    Unknown,
}

/// The messages of a finished replay that are still open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    pub unsent: i64,
    pub returned: i64,
    /// Messages that returned as new messages, because their dead letters do not name a source.
    pub returned_as_new: i64,
    pub unconfirmed: i64,
}

impl Leftovers {
    /// Returns the counts in the replay's status, which do not reflect later replays.
    pub fn at_end(replay: &DLQReplay) -> Self {
        if !replay.spec.action.handles_messages() || !is_remainder_known(replay) {
            return Self::default();
        }
        let returned = progress(replay).returned;
        let returned_as_new = if status::has_returned_as_new(replay) {
            returned
        } else {
            0
        };
        Self {
            unsent: left_over(replay) - returned,
            returned: returned - returned_as_new,
            returned_as_new,
            unconfirmed: if tracks_unconfirmed(replay) {
                status::unconfirmed(replay)
            } else {
                0
            },
        }
    }

    pub fn total(self) -> i64 {
        self.unsent + self.returned + self.returned_as_new + self.unconfirmed
    }

    /// Leaves out what later replays have taken. The objects do not say which messages those are,
    /// so if some are left, they count as returned ones first.
    pub fn without_taken(self, successor: Option<Successor<'_>>) -> Self {
        let Some(Successor { left, .. }) = successor else {
            return self;
        };
        let returned = self.returned.min(left);
        Self {
            unsent: self.unsent.min(left - returned),
            returned,
            ..self
        }
    }
}

fn is_remainder_known(replay: &DLQReplay) -> bool {
    let has_limit = replay
        .spec
        .selection
        .as_ref()
        .is_some_and(|selection| selection.limit.is_some());
    let has_owner = replay
        .status
        .as_ref()
        .is_some_and(|status| status.owner.is_some());
    let has_no_remainder = matches!(
        reason(replay),
        Some(
            Reason::LedgerLost
                | Reason::TokenUnknown
                | Reason::AlreadyReplayed
                | Reason::NothingSelected
        )
    );
    !has_no_remainder && (has_owner || !has_limit)
}

/// Sending to another topic usually closes no message, and a lost ledger no longer knows which ones
/// were sent.
fn tracks_unconfirmed(replay: &DLQReplay) -> bool {
    let closes_messages =
        status::target_topic(replay).is_none() || status::target_closes_messages(replay);
    closes_messages && reason(replay) != Some(Reason::LedgerLost)
}

/// What a user should know and do after a replay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// Things to know or check, as sentences without their periods.
    pub notes: Vec<String>,
    /// The recommended step comes first.
    pub steps: Vec<NextStep>,
}

impl Advice {
    /// Advises on a waiting or finished replay, of which `left` is still open. `queue` is the
    /// queue's name in commands.
    pub fn new(replay: &DLQReplay, queue: &str, left: Leftovers) -> Self {
        let mut adviser = Adviser {
            replay,
            name: replay.name_any(),
            queue,
            left,
            advice: Self::default(),
        };
        if reason(replay) == Some(Reason::Suspended) {
            let is_queue_paused =
                replay.holding_pause().is_some() || replay.spec.action == Action::Pause;
            let paused = if is_queue_paused {
                queue
            } else {
                &adviser.name
            };
            let command = format!("resume {paused}");
            adviser.step(NextStepType::Resume, "To resume", left.unsent, command);
        } else if reason(replay) == Some(Reason::AwaitingApproval) {
            let command = format!("approve {}", adviser.name);
            adviser.step(
                NextStepType::Approve,
                "Ask another user to run",
                progress(replay).selected,
                command,
            );
        } else if replay.declined().is_some() {
            // `rest` would ask for the same again.
            adviser.step(
                NextStepType::ShowQueue,
                "See what is open",
                left.unsent,
                format!("show {queue}"),
            );
        } else if status::is_finished(replay) && replay.spec.action.handles_messages() {
            adviser.unsettled();
            adviser.slow_step();
            adviser.late_returns();
            adviser.without_members();
            adviser.unconfirmed();
            adviser.returned_elsewhere();
            adviser.remainder();
        }
        adviser.advice
    }

    /// Returns the steps to print, which are at most two. The unconfirmed and the other messages
    /// each get one, if both need any.
    pub fn suggested(&self) -> impl Iterator<Item = &NextStep> {
        use NextStepType::{DismissUnconfirmed, ListSent, ListUnconfirmed, SendUnconfirmed};
        let later = self.steps.iter().skip(1);
        let second = later.clone().find(|step| {
            ![
                ListSent,
                ListUnconfirmed,
                SendUnconfirmed,
                DismissUnconfirmed,
            ]
            .contains(&step.type_)
        });
        self.steps
            .first()
            .into_iter()
            .chain(second.or(self.steps.get(1)))
    }
}

struct Adviser<'a> {
    replay: &'a DLQReplay,
    name: String,
    queue: &'a str,
    left: Leftovers,
    advice: Advice,
}

impl Adviser<'_> {
    fn unsettled(&mut self) {
        let watch = self.watch();
        let count = progress(self.replay).unsettled.unwrap_or(0);
        if watch.group_was_empty && reason(self.replay) != Some(Reason::Unconfirmed) {
            self.note(1, GROUP_WAS_EMPTY);
        }
        let sent = counted(count, "sent message");
        if count > 0 && !watch.active {
            // The watch ends with unsettled messages only if the ledger cannot list them as
            // unconfirmed.
            self.note(
                count,
                &format!(
                    "It is unknown whether {sent} <was|were> processed. Once the group has caught \
                     up, check in your application, and replay only those that were not"
                ),
            );
            self.list_sent(count);
        } else if count > 0 && watch.doubt.is_some() {
            self.note(
                count,
                &format!(
                    "It is unknown whether {sent} <was|were> processed. Do not send <it|them> \
                     again yet: the group may still receive <it|them>"
                ),
            );
        } else if count > 0 {
            self.note(
                count,
                &format!(
                    "{sent} <has|have> no result yet. Do not send <it|them> again: Redrive keeps \
                     watching <it|them> and updates this status"
                ),
            );
        }
        if let Some(seconds) = status::longer_step_timeout(self.replay) {
            if self.left.unsent > 0 {
                self.note(
                    1,
                    &format!("At that lag, the rest needs a step timeout of {seconds} s"),
                );
            }
        } else if reason(self.replay) == Some(Reason::NoneSettled) && watch.active {
            let note = if self.is_share_group() {
                STALLED
            } else {
                NOT_COMMITTING
            };
            self.note(1, note);
        }
        if progress(self.replay).expired > 0 {
            self.note(1, "Increase the target topic's retention");
        }
    }

    fn late_returns(&mut self) {
        if status::late_returns(self.replay) > 0 && status::settlement_report(self.replay).is_some()
        {
            self.note(
                1,
                "Dead letters arrived after their step had ended. Raise the queue's \
                 gracePeriodSeconds, so that the next replay stops sooner",
            );
        }
    }

    fn slow_step(&mut self) {
        if let Some(step) = status::pace(self.replay).and_then(|pace| pace.step_over_lock) {
            let note = format!(
                "Step {step} took longer than the group's share.record.lock.duration.ms, so its \
                 messages, and live records in the same poll, may have run more than once, unless \
                 the consumer renews its locks. To avoid this, see docs/reference/slow-jobs.md"
            );
            self.note(1, &note);
        }
    }

    /// Whether the offsets of a consumer group moved although it had no members, not even at the
    /// preview.
    fn may_commit_without_joining(&self) -> bool {
        let is_ambiguous = status::settlement_report(self.replay)
            .is_some_and(|report| report.ambiguous_topic.is_some());
        let had_no_members = status::preview(self.replay).is_some_and(|preview| {
            preview
                .targets
                .iter()
                .all(|target| target.live_consumers == 0)
        });
        reason(self.replay) == Some(Reason::Unconfirmed)
            && !self.is_share_group()
            && had_no_members
            && !is_ambiguous
            && self.watch().doubt.is_none()
    }

    fn without_members(&mut self) {
        if self.may_commit_without_joining() {
            self.note(1, NEVER_JOINS);
        }
    }

    fn send_all_at_once(&mut self) {
        let count = self.left.unsent + self.returned_here();
        if self.left.unsent > 0 && self.may_commit_without_joining() {
            let command = format!("rest {} --strategy all-at-once", self.name);
            self.step(
                NextStepType::SendAllAtOnce,
                "If it uses assign()",
                count,
                command,
            );
        }
    }

    fn unconfirmed(&mut self) {
        let is_tracked = tracks_unconfirmed(self.replay);
        let count = if is_tracked {
            self.left.unconfirmed
        } else {
            status::unconfirmed(self.replay)
        };
        if count == 0 {
            return;
        }
        self.note(
            count,
            &format!(
                "{} <is|are> unconfirmed. Once the group has caught up, check in your application \
                 whether <it was|they were> processed",
                counted(count, "message")
            ),
        );
        let was_interrupted = progress(self.replay).uncertain > 0;
        if was_interrupted {
            self.note(1, MAY_ARRIVE);
        }
        let selection = format!("{} --unconfirmed --remainder-of {}", self.queue, self.name);
        if is_tracked {
            self.step(
                NextStepType::ListUnconfirmed,
                "List <it|them>",
                count,
                format!("messages {selection}"),
            );
        } else {
            self.list_sent(count);
        }
        // A group that has not reached the sent messages has not reached these either. The end of
        // the watch proves nothing about them, so the user must still check the application.
        if was_interrupted && self.watch().active {
            return self.note(count, "Do not send <it|them> again yet");
        }
        // Only `rest` repeats the edit, the target and the allowed readers.
        if reason(self.replay) != Some(Reason::LedgerLost) {
            self.step(
                NextStepType::SendUnconfirmed,
                "If not processed",
                count,
                format!("rest {} --unconfirmed", self.name),
            );
        }
        if is_tracked {
            self.step(
                NextStepType::DismissUnconfirmed,
                "If processed",
                count,
                format!("dismiss {selection}"),
            );
        }
    }

    fn list_sent(&mut self, count: i64) {
        let offsets = status::unsettled_addresses(self.replay);
        let is_listed = self
            .advice
            .steps
            .iter()
            .any(|step| step.type_ == NextStepType::ListSent);
        if (1..=MAX_ADDRESS_BYTES).contains(&offsets.len()) && !is_listed {
            let command = format!(
                "messages {} --message {offsets} --include-replayed",
                self.queue
            );
            self.step(NextStepType::ListSent, "List <it|them>", count, command);
        }
    }

    /// Says where the messages are open that failed into another topic, or under another group's
    /// name.
    fn returned_elsewhere(&mut self) {
        let mut notes = BTreeSet::new();
        for returned in self
            .replay
            .status
            .iter()
            .flat_map(|status| &status.returned)
        {
            let Some(topic) = &returned.topic else {
                continue;
            };
            let note = match &returned.queue {
                Some(queue) => format!(
                    "What failed into {topic} belongs to {} {} now",
                    queue.kind, queue.name
                ),
                None if returned.taken_back => format!(
                    "What failed into {topic} is back in this queue, because no queue shows the \
                     group's dead letters there"
                ),
                None => format!("New dead letters are in {topic}"),
            };
            notes.insert(note);
        }
        self.advice.notes.extend(notes);
    }

    /// Advises on the unsent and the returned messages.
    fn remainder(&mut self) {
        let Leftovers {
            unsent,
            returned,
            returned_as_new,
            ..
        } = self.left;
        let count = unsent + returned + returned_as_new;
        if reason(self.replay) == Some(Reason::Blocked) && !is_remainder_known(self.replay) {
            return self.note(1, "Once that is fixed, start a new replay");
        }
        if count == 0 {
            return;
        }
        if self.replay.auto_replay_run().is_some() && reason(self.replay) == Some(Reason::Blocked) {
            self.note(
                1,
                "Automatic replay sends nothing until that is fixed, or until you replay or \
                 dismiss the affected messages",
            );
            self.step(
                NextStepType::ShowQueue,
                "See what is open",
                count,
                format!("show {}", self.queue),
            );
        } else if self.replay.auto_replay_run().is_some() {
            // A user who dismissed what an automatic replay left would discard messages that have
            // attempts left.
            self.note(
                1,
                "While automatic replay is on, the messages that are left are retried until they \
                 are parked",
            );
            self.step(
                NextStepType::ShowQueue,
                "See what is next",
                count,
                format!("show {}", self.queue),
            );
        } else if reason(self.replay) == Some(Reason::TargetChanged) || self.has_left_only_harm() {
            // The remainder may be gone with its topic, or no fix would make it safe to send.
            self.step(
                NextStepType::ShowQueue,
                "See what is open",
                count,
                format!("show {}", self.queue),
            );
        } else if returned_as_new > 0 {
            self.returned_as_new();
        } else if status::was_stopped_by_returns(self.replay) && progress(self.replay).settled == 0
        {
            self.after_no_success();
        } else if status::was_stopped_by_returns(self.replay) && unsent > 0 {
            self.send_others(Some(self.next_tolerance()));
            self.send_rest();
        } else if unsent > 0 {
            self.send_all_at_once();
            self.send_others(None);
            self.list_returned();
        } else {
            self.list_returned();
            self.send_rest();
            self.edit_or_dismiss_returned();
        }
    }

    /// Whether all that is left was skipped because sending it could do harm.
    fn has_left_only_harm(&self) -> bool {
        let progress = progress(self.replay);
        let mut kinds = status::preview(self.replay)
            .into_iter()
            .flat_map(|preview| &preview.problems)
            .filter_map(|problem| ProblemKind::named(problem.name()));
        let is_harm = |kind| {
            matches!(
                kind,
                ProblemKind::NewerRecordSameKey
                    | ProblemKind::Superseded
                    | ProblemKind::Republished
                    | ProblemKind::AbortedOriginal
            )
        };
        progress.skipped > 0 && progress.remaining + progress.returned == 0 && kinds.any(is_harm)
    }

    fn after_no_success(&mut self) {
        self.send_rest();
        // A first step of one or two can hold nothing but bad messages.
        if progress(self.replay).returned <= 2 && self.returned_here() > 0 {
            self.send_others(Some(self.next_tolerance()));
        }
        self.inspect_returned();
    }

    fn next_tolerance(&self) -> Tolerance {
        let progress = progress(self.replay);
        let used = self.replay.spec.canary.max_returned;
        used.suggest_next(progress.returned, progress.sent)
    }

    /// Sends the returned messages together with the unsent ones, which keeps them in order.
    fn send_rest(&mut self) {
        let count = self.left.unsent + self.returned_here();
        if count > 0
            && self
                .advice
                .steps
                .iter()
                .all(|step| step.type_ != NextStepType::SendRest)
        {
            self.step(
                NextStepType::SendRest,
                "After the fix",
                count,
                format!("rest {}", self.name),
            );
        }
    }

    fn send_others(&mut self, tolerance: Option<Tolerance>) {
        if self.left.unsent == 0 {
            return;
        }
        let mut command = format!("rest {}", self.name);
        if let Some(seconds) = status::longer_step_timeout(self.replay) {
            command += &format!(" --step-timeout {seconds}s");
        }
        if self.left.returned == 0 && tolerance.is_none() {
            return self.step(
                NextStepType::SendRest,
                self.when_to_continue(),
                self.left.unsent,
                command,
            );
        }
        match status::returned_filter(self.replay) {
            Some(ReturnedFilter::Returned) => command += " --skip-returned",
            Some(ReturnedFilter::Addresses(addresses)) => {
                command += &format!(" --exclude {addresses}")
            }
            None => return self.send_rest(),
        }
        if let Some(tolerance) = tolerance {
            command += &format!(" --tolerate {tolerance}");
        }
        let description = if tolerance.is_some() {
            "Send the others"
        } else {
            self.when_to_continue()
        };
        self.step(
            NextStepType::SendOthers,
            description,
            self.left.unsent,
            command,
        );
        if let Some(step) = self.advice.steps.last_mut() {
            step.tolerance = tolerance;
        }
    }

    fn when_to_continue(&self) -> &'static str {
        match reason(self.replay) {
            _ if self.replay.spec.reopen => "Reopen the rest",
            _ if self.replay.spec.action == Action::Dismiss => "Dismiss the rest",
            _ if status::longer_step_timeout(self.replay).is_some() => "Send the rest",
            Some(Reason::DLQGone) => "Once the queue is recreated",
            Some(Reason::Interrupted | Reason::Cancelled | Reason::SettledLate) => "Send the rest",
            Some(Reason::SelectionChanged) => "Preview again",
            Some(Reason::Blocked) => "After the fix, or with the remedy added",
            _ => "After the fix",
        }
    }

    fn inspect_returned(&mut self) {
        let first = self
            .replay
            .status
            .as_ref()
            .and_then(|status| status.returned.first());
        if let Some(first) = first
            && self.left.returned > 0
        {
            let (partition, offset) = status::returned_dead_letter(self.replay, first);
            let command = match &first.queue {
                Some(other) => format!(
                    "message {}/{} {}@{}",
                    other.kind.singular(),
                    other.name,
                    first.dead_letter_partition,
                    first.dead_letter_offset
                ),
                None => format!("message {} {partition}@{offset}", self.queue),
            };
            self.step(
                NextStepType::InspectReturned,
                "Inspect <it|one>",
                self.left.returned,
                command,
            );
        }
    }

    fn list_returned(&mut self) {
        let Some(selection) = self.returned_selection() else {
            return self.inspect_returned();
        };
        let command = format!("messages {selection}");
        self.step(
            NextStepType::InspectReturned,
            "List <it|them>",
            self.left.returned,
            command,
        );
    }

    fn edit_or_dismiss_returned(&mut self) {
        let count = self.returned_here();
        let Some(selection) = self.returned_selection() else {
            return;
        };
        if let Some(first) = status::returned_addresses(self.replay).first() {
            let command = format!("edit {} {first}{}", self.queue, self.consents());
            self.step(
                NextStepType::EditReturned,
                "Repair <it|one>",
                count,
                command,
            );
        }
        let command = format!("dismiss {selection}");
        self.step(
            NextStepType::DismissReturned,
            "Dismiss <it|them>",
            count,
            command,
        );
    }

    /// Returns the queue and the flags that select exactly the messages that returned from this
    /// replay.
    fn returned_selection(&self) -> Option<String> {
        if self.returned_here() <= 0 {
            return None;
        }

        let selection = match status::returned_filter(self.replay)? {
            ReturnedFilter::Returned => {
                format!("{} --returned --remainder-of {}", self.queue, self.name)
            }
            ReturnedFilter::Addresses(addresses) => {
                format!("{} --message {addresses}", self.queue)
            }
        };
        Some(selection)
    }

    /// A message that fails on another topic may become another group's dead letter, which this
    /// queue cannot select.
    fn returned_here(&self) -> i64 {
        let mut listed = self
            .replay
            .status
            .iter()
            .flat_map(|status| &status.returned);
        if listed.all(|returned| status::is_open_here(self.replay, returned)) {
            self.left.returned
        } else {
            0
        }
    }

    /// Nothing links these messages to the replay, so neither `rest` nor `--returned` selects them.
    fn returned_as_new(&mut self) {
        let count = self.left.returned_as_new;
        self.note(
            count,
            "What failed again is open as <a new message|new messages>, because <its dead letter \
             does|their dead letters do> not name a source position",
        );
        let listed = status::returned_addresses(self.replay);
        let selection = (listed.len() as i64 == count)
            .then(|| format!("{} --message {}", self.queue, listed.join(",")));
        if let Some(selection) = &selection {
            let target = Setting::target_flags(self.replay.spec.target.as_ref());
            self.step(
                NextStepType::SendNew,
                "After the fix",
                count,
                format!("replay {selection}{target}{}", self.consents()),
            );
        }
        if self.left.unsent > 0 {
            self.step(
                NextStepType::SendRest,
                "Then the unsent <one|ones>",
                self.left.unsent,
                format!("rest {}", self.name),
            );
        }
        if let Some(first) = listed.first() {
            self.step(
                NextStepType::InspectNew,
                "Inspect <it|one>",
                count,
                format!("message {} {first}", self.queue),
            );
        }
        if let Some(selection) = selection {
            self.step(
                NextStepType::DismissNew,
                "Or dismiss <it|them>",
                count,
                format!("dismiss {selection}"),
            );
        }
    }

    /// Leaves them out if they do not fit in a status. The command's preview then asks for them
    /// again.
    fn consents(&self) -> String {
        Some(Setting::consent_flags(&self.replay.spec))
            .filter(|flags| flags.len() <= MAX_ADDRESS_BYTES)
            .unwrap_or_default()
    }

    fn step(&mut self, type_: NextStepType, description: &str, messages: i64, command: String) {
        let description = pluralize(messages, description);
        let recommended = self.advice.steps.is_empty();
        self.advice.steps.push(NextStep {
            type_,
            description,
            command,
            messages,
            tolerance: None,
            recommended,
        });
    }

    fn note(&mut self, count: i64, text: &str) {
        self.advice.notes.push(pluralize(count, text));
    }

    fn watch(&self) -> Watch {
        self.replay
            .status
            .as_ref()
            .and_then(|status| status.watch.clone())
            .unwrap_or_default()
    }

    fn is_share_group(&self) -> bool {
        self.replay.spec.dlq_ref.kind == QueueKind::ShareGroupDLQ
    }
}
