//! The ways to continue after a replay has ended. Each one opens a preview. No I/O.

use super::params::Params;
use super::{actions, headline, view};
use crate::api::{QueueId, Successor, status};
use crate::views::text::number;
use crate::views::uncertain;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Diagnosis, Tolerance};

/// The tolerance to offer when the results do not suggest one.
const FALLBACK_TOLERANCE: Tolerance = Tolerance::BasisPoints(2000);

/// The messages of an ended replay that are still open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    pub unsent: i64,
    pub returned: i64,
    pub unconfirmed: i64,
}

pub struct Choice {
    /// Identifies the form across page updates.
    pub id: &'static str,
    pub title: String,
    pub text: String,
    pub label: String,
    pub url: String,
    /// The initial value of the tolerance field, if the choice has one.
    pub tolerance: Option<Tolerance>,
    pub is_primary: bool,
    pub is_dismissal: bool,
    /// The equivalent plugin command, without `kubectl redrive`.
    pub command: String,
}

impl Leftovers {
    /// Returns the counts at the end of the replay.
    pub fn at_end(replay: &DLQReplay) -> Self {
        if replay.spec.action == Action::Preview || !is_remainder_known(replay) {
            return Self::default();
        }
        let returned = status::progress(replay).returned;
        // A replay to another topic usually closes no message, so it leaves none unconfirmed.
        let closes = view::target_topic(&replay.spec).is_none() || status::target_closes_messages(replay);
        Self {
            unsent: status::left_over(replay) - returned,
            // A message without coordinates returns as a new one, which is not part of the remainder.
            returned: if status::lacks_coordinates(replay) { 0 } else { returned },
            unconfirmed: if closes { status::unconfirmed(replay) } else { 0 },
        }
    }

    pub fn total(self) -> i64 {
        self.unsent + self.returned + self.unconfirmed
    }

    /// Leaves out what later replays have taken. Those messages can still be open while such a replay runs.
    pub fn without_taken(self, successor: Option<Successor<'_>>) -> Self {
        let Some(Successor { left, .. }) = successor else { return self };
        let returned = self.returned.min(left);
        Self { unsent: self.unsent.min(left - returned), returned, ..self }
    }
}

fn is_remainder_known(replay: &DLQReplay) -> bool {
    let has_limit = replay.spec.selection.as_ref().is_some_and(|selection| selection.limit.is_some());
    let has_owner = replay.status.as_ref().is_some_and(|status| status.owner.is_some());
    status::reason(replay) != Some(Reason::LedgerLost) && (has_owner || !has_limit)
}

/// Returns the choices that apply to `left`, the most likely one first.
pub fn list(replay: &DLQReplay, queue: &QueueId, left: Leftovers) -> Vec<Choice> {
    let mut choices = Vec::new();
    if left.unconfirmed > 0 {
        choices.extend(
            [Action::Replay, Action::Dismiss].map(|action| unconfirmed(replay, queue, action, left.unconfirmed)),
        );
    }
    let diagnosis = headline::blame(replay);
    if diagnosis == Some(Diagnosis::Consumer) {
        if left.unsent + left.returned > 0 {
            choices.push(Choice { is_primary: true, ..after_fix(replay, left) });
        }
    } else {
        if left.unsent > 0 {
            choices.push(unsent(replay, left, diagnosis));
        }
        if left.returned > 0 {
            choices.push(after_fix(replay, left));
        }
        if left.returned > 0 && view::target_topic(&replay.spec).is_none() {
            choices.push(edit_returned(replay, queue, left.returned));
        }
    }
    if left.returned > 0 {
        choices.push(dismiss_returned(replay, queue, left.returned, diagnosis));
    }
    choices
}

/// Returns a choice that previews the whole remainder, for the others to build on.
fn remainder(replay: &DLQReplay, id: &'static str, count: i64) -> Choice {
    let is_dismissal = replay.spec.action == Action::Dismiss;
    Choice {
        id,
        title: if is_dismissal { "Dismiss the rest" } else { "Send the rest" }.into(),
        text: format!("Continue with the remaining {}.", view::messages(count)),
        label: label(replay.spec.action, count),
        url: actions::url(replay, "rest", replay.spec.action),
        tolerance: None,
        is_primary: false,
        is_dismissal,
        command: format!("rest {}", replay.name_any()),
    }
}

fn label(action: Action, count: i64) -> String {
    format!("{} {}…", if action == Action::Dismiss { "Dismiss" } else { "Replay" }, number(count))
}

fn unsent(replay: &DLQReplay, left: Leftovers, diagnosis: Option<Diagnosis>) -> Choice {
    let mut choice = remainder(replay, "unsent", left.unsent);
    choice.is_primary = left.unconfirmed == 0 && diagnosis != Some(Diagnosis::Unclear);
    choice.tolerance = diagnosis.map(|diagnosis| match diagnosis {
        Diagnosis::Messages { tolerance } => tolerance,
        _ => FALLBACK_TOLERANCE,
    });
    if choice.tolerance.is_some() {
        choice.text = format!("Replay the other {} and keep going if a few return.", number(left.unsent));
    }
    if left.returned > 0 {
        choice.text +=
            if left.returned == 1 { " The returned one stays open." } else { " The returned ones stay open." };
        choice.url = actions::url_with(replay, "rest", Params::default().with("skip-returned", "on"));
        choice.command += " --skip-returned";
    }
    if let Some(tolerance) = choice.tolerance {
        choice.command += &format!(" --tolerate {tolerance}");
    }
    choice
}

/// Sends the returned messages together with the unsent ones, which keeps them in order.
fn after_fix(replay: &DLQReplay, left: Leftovers) -> Choice {
    let returned = if left.returned == 1 { "message".into() } else { view::messages(left.returned) };
    let what = match (left.returned, left.unsent) {
        (0, unsent) => format!("the other {}", number(unsent)),
        (_, 0) => format!("the {returned} again"),
        (_, unsent) => format!("the {returned} again with the other {}, in source order", number(unsent)),
    };
    Choice {
        title: "Retry after a fix".into(),
        text: format!("Once a fixed consumer is running, send {what}."),
        ..remainder(replay, "after-fix", left.unsent + left.returned)
    }
}

fn edit_returned(replay: &DLQReplay, queue: &QueueId, count: i64) -> Choice {
    let (noun, them) = if count == 1 { ("message", "it") } else { ("messages", "them") };
    Choice {
        title: format!("Edit the returned {noun}"),
        text: format!("Correct {them} by a rule, or open one to replace its whole value."),
        label: format!("Edit {}…", number(count)),
        url: actions::url_with(replay, "rest", Params::default().with("do", "edit").with("returned", "on")),
        command: format!("messages {queue} --remainder-of {} --returned", replay.name_any()),
        ..remainder(replay, "edit-returned", count)
    }
}

fn dismiss_returned(replay: &DLQReplay, queue: &QueueId, count: i64, diagnosis: Option<Diagnosis>) -> Choice {
    let (noun, them) = if count == 1 { ("message", "it") } else { ("messages", "them") };
    let text = if matches!(diagnosis, Some(Diagnosis::Consumer | Diagnosis::Unclear)) {
        format!("Only if no consumer should ever process {them}. The ledger records who and why.")
    } else {
        format!("Close {them} without sending {them} again. The ledger records who and why.")
    };
    Choice {
        id: "dismiss-returned",
        title: format!("Dismiss the returned {noun}"),
        text,
        label: label(Action::Dismiss, count),
        url: actions::url_with(replay, "rest", Params::default().with("do", "dismiss").with("returned", "on")),
        tolerance: None,
        is_primary: false,
        is_dismissal: true,
        command: format!("dismiss {queue} --remainder-of {} --returned", replay.name_any()),
    }
}

fn unconfirmed(replay: &DLQReplay, queue: &QueueId, action: Action, count: i64) -> Choice {
    let is_dismissal = action == Action::Dismiss;
    let (noun, them) = if count == 1 { ("message", "it") } else { ("messages", "them") };
    let (id, verb, title, text) = if is_dismissal {
        let text = format!("Close {them} if the consumer's log shows that it processed {them}.");
        ("dismiss-unconfirmed", "dismiss", format!("Dismiss the unconfirmed {noun}"), text)
    } else {
        let mut text = format!("A consumer that did receive {them} will process {them} a second time.");
        if queue.is_consumer_group() {
            text = format!("{text} {}", uncertain::USUALLY_ARRIVED);
        }
        ("send-unconfirmed", "replay", format!("Send the unconfirmed {noun} again"), text)
    };
    let params = Params::default().with("do", verb).with("unconfirmed", "on");
    // Only `rest` repeats an edit and a target.
    let command = if (replay.spec.edit.is_some() || view::target_topic(&replay.spec).is_some()) && !is_dismissal {
        format!("rest {} --unconfirmed", replay.name_any())
    } else {
        format!("{verb} {queue} --remainder-of {} --unconfirmed", replay.name_any())
    };
    Choice {
        id,
        title,
        text,
        label: label(action, count),
        url: actions::url_with(replay, "rest", params),
        tolerance: None,
        is_primary: !is_dismissal && status::reason(replay) == Some(Reason::Expired),
        is_dismissal,
        command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::{Value, json};

    /// Returns the command of each choice. An asterisk marks the primary one.
    fn offered(replay: &DLQReplay, left: Leftovers) -> Vec<String> {
        let describe = |choice: Choice| format!("{}{}", if choice.is_primary { "*" } else { "" }, choice.command);
        list(replay, &replay.spec.dlq_ref.clone().into(), left).into_iter().map(describe).collect()
    }

    fn offered_at_end(reason: &str, progress: Value) -> Vec<String> {
        let ended = replay("a", json!({}), reason, progress);
        offered(&ended, Leftovers::at_end(&ended))
    }

    const DISMISS_RETURNED: &str = "dismiss orders --remainder-of a --returned";
    const FIND_ONE_TO_EDIT: &str = "messages orders --remainder-of a --returned";

    #[test]
    fn bad_message_is_skipped_with_a_tolerance() {
        let choices =
            offered_at_end("MessagesReturned", json!({"sent": 120, "settled": 119, "returned": 1, "remaining": 97}));
        assert_eq!(choices, ["*rest a --skip-returned --tolerate 5%", "rest a", FIND_ONE_TO_EDIT, DISMISS_RETURNED]);
    }

    #[test]
    fn broken_consumer_is_offered_no_tolerance() {
        let choices = offered_at_end("MessagesReturned", json!({"sent": 10, "returned": 10, "remaining": 97}));
        assert_eq!(choices, ["*rest a", DISMISS_RETURNED]);
    }

    #[test]
    fn tolerated_returns_can_be_retried_or_dismissed() {
        assert_eq!(
            offered_at_end("WithinTolerance", json!({"sent": 100, "settled": 98, "returned": 2})),
            ["rest a", FIND_ONE_TO_EDIT, DISMISS_RETURNED]
        );
    }

    #[test]
    fn unconfirmed_and_expired_messages_can_be_sent_or_dismissed() {
        let expected =
            ["replay orders --remainder-of a --unconfirmed", "dismiss orders --remainder-of a --unconfirmed"];
        assert_eq!(offered_at_end("Unconfirmed", json!({"unconfirmed": 5})), expected);
        assert_eq!(offered_at_end("Expired", json!({"expired": 5}))[0], format!("*{}", expected[0]));
    }

    #[test]
    fn messages_that_a_later_replay_took_are_not_offered() {
        let stopped = replay(
            "a",
            json!({}),
            "MessagesReturned",
            json!({"sent": 120, "settled": 119, "returned": 1, "remaining": 97}),
        );
        let after = |left| Leftovers::at_end(&stopped).without_taken(Some(Successor { replay: &stopped, left }));
        assert_eq!(offered(&stopped, after(1)), ["rest a", FIND_ONE_TO_EDIT, DISMISS_RETURNED]);
        assert!(offered(&stopped, after(0)).is_empty());
    }
}
