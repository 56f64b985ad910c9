//! What to do about the messages that a finished replay left. No I/O.

use super::hints::Hint;
use crate::api::{QueueId, diagnose, status};
use crate::terminal::flags;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Diagnosis, Tolerance};

#[derive(Debug, Default)]
pub struct Advice {
    pub finding: &'static str,
    pub hints: Vec<Hint>,
}

pub fn after(replay: &DLQReplay, queue: &QueueId) -> Advice {
    let progress = status::progress(replay);
    if replay.auto_replay_run().is_some() && progress.returned + progress.remaining > 0 {
        let finding = "While automatic replay is on, it retries the messages that are left until they are parked.";
        return Advice { finding, hints: vec![("See what is next", format!("show {queue}"))] };
    }
    if progress.returned == 0 || status::reason(replay) == Some(Reason::LedgerLost) {
        return Advice { finding: "", hints: Vec::from_iter(send_remaining(replay)) };
    }
    if status::lacks_coordinates(replay) {
        let mut advice = for_new_messages(replay, queue);
        advice
            .hints
            .extend((progress.remaining > 0).then(|| ("Then the unsent ones", format!("rest {}", replay.name_any()))));
        return advice;
    }
    let name = replay.name_any();
    let returned = replay.status.as_ref().map(|status| status.returned.as_slice()).unwrap_or_default();
    let for_first = |label, verb| {
        let (partition, offset) = status::returned_dead_letter(replay, returned.first()?);
        Some((label, format!("{verb} {queue} {partition}@{offset}")))
    };
    let inspect = for_first("Inspect one", "message");
    // A dead letter in another queue cannot be selected from this one.
    let are_here = returned.iter().all(|entry| status::is_in_same_queue(replay, entry));
    let edit = if are_here { for_first("Repair one", "edit") } else { None };
    let for_returned =
        |label, verb| are_here.then(|| (label, format!("{verb} {queue} --returned --remainder-of {name}")));
    let send_others = |tolerance: Tolerance| {
        (progress.remaining > 0)
            .then(|| ("Send the others", format!("rest {name} --skip-returned --tolerate {tolerance}")))
    };
    let after_fix = Some(("After the fix", format!("rest {name}")));
    let dismiss = for_returned("Dismiss them", "dismiss");
    let (finding, hints) = match diagnose(replay) {
        None => {
            ("The returned messages stay open.", vec![inspect, for_returned("List them", "messages"), edit, dismiss])
        }
        Some(Diagnosis::Consumer) => {
            ("Nearly all of the latest messages returned, so fix the consumer first.", vec![inspect, after_fix])
        }
        Some(Diagnosis::Messages { tolerance }) => (
            "Nearly all settled, so the fault is probably in the returned messages, not in the consumer.",
            vec![inspect, edit, dismiss, send_others(tolerance)],
        ),
        Some(Diagnosis::Unclear) => (
            "It is unclear whether the consumer or the returned messages are at fault.",
            vec![
                inspect,
                after_fix,
                edit,
                dismiss,
                send_others(Diagnosis::cautious_tolerance(&replay.spec, &status::progress(replay))),
            ],
        ),
    };
    Advice { finding, hints: hints.into_iter().flatten().collect() }
}

/// A message without coordinates is a new one when it returns, so neither `rest` nor `--returned` selects it.
pub fn for_new_messages(replay: &DLQReplay, queue: &QueueId) -> Advice {
    let addresses = status::returned_addresses(replay);
    let finding = "The returned messages are open as new ones, because their dead letters do not name a source.";
    let Some(first) = addresses.first() else { return Advice { finding, hints: Vec::new() } };
    let mut hints = vec![("Inspect one", format!("message {queue} {first}"))];
    if (addresses.len() as i64) < status::progress(replay).returned {
        hints.push(("List the newest", format!("messages {queue}")));
    } else {
        let selection = format!("{queue} --message {}", addresses.join(","));
        hints.push(("After the fix", format!("replay {selection}{}", flags::for_target(replay.spec.target.as_ref()))));
        hints.push(("Or dismiss them", format!("dismiss {selection}")));
    }
    Advice { finding, hints }
}

fn send_remaining(replay: &DLQReplay) -> Option<Hint> {
    let progress = status::progress(replay);
    if replay.spec.action != Action::Replay || progress.remaining == 0 {
        return None;
    }
    let label = match status::reason(replay)? {
        // The operator's message has the remedy for these.
        Reason::LedgerLost | Reason::TargetChanged | Reason::Failed | Reason::Blocked => return None,
        Reason::Interrupted => "Send the rest",
        _ if progress.sent + progress.uncertain == 0 => return None,
        Reason::DLQGone => "Once the queue is recreated",
        Reason::NoneSettled | Reason::Unsettled | Reason::Expired | Reason::Unconfirmed => "After the fix",
        _ => "Send the rest",
    };
    Some((label, format!("rest {}", replay.name_any())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use crate::args::Cli;
    use clap::Parser;
    use redrive_api::DlqRef;
    use serde_json::json;

    const DISMISS: &str = "dismiss orders --returned --remainder-of a";

    fn commands(reason: &str, settled: i64, returned: i64, remaining: i64) -> Vec<String> {
        let progress =
            json!({"sent": settled + returned, "settled": settled, "returned": returned, "remaining": remaining});
        let commands: Vec<_> = after(&replay("a", json!({}), reason, progress), &DlqRef::from("orders").into())
            .hints
            .into_iter()
            .map(|(_, words)| words)
            .collect();
        for words in &commands {
            assert!(Cli::try_parse_from(["redrive"].into_iter().chain(words.split(' '))).is_ok(), "{words}");
        }
        commands
    }

    #[test]
    fn bad_messages_are_not_offered_for_resending() {
        assert_eq!(commands("MessagesReturned", 119, 1, 0), [DISMISS]);
        assert_eq!(commands("MessagesReturned", 119, 1, 50), [DISMISS, "rest a --skip-returned --tolerate 5%"]);
        assert_eq!(commands("WithinTolerance", 119, 1, 0), ["messages orders --returned --remainder-of a", DISMISS]);
    }

    #[test]
    fn broken_consumer_is_not_offered_a_dismissal() {
        assert_eq!(commands("MessagesReturned", 0, 10, 50), ["rest a"]);
    }

    #[test]
    fn unclear_ratio_offers_both_remedies() {
        assert_eq!(commands("MessagesReturned", 5, 5, 50), ["rest a", DISMISS, "rest a --skip-returned --tolerate 5%"]);
    }

    #[test]
    fn rest_is_offered_only_if_it_is_safe() {
        assert_eq!(commands("Cancelled", 10, 0, 50), ["rest a"]);
        assert_eq!(commands("LedgerLost", 10, 0, 50), [""; 0]);
    }
}
