//! One-line summaries of a replay.

use super::text::{counted, number, short_user};
use super::{Words, settlement};
use crate::api::sanitize;
use crate::api::status::{conditions, is_observed, progress, reason, unconfirmed};
use redrive_api::dlq_query::Activity;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Progress, conditions};

const DECLINED: &str = "declined";
pub const ENDED_EARLY: &str = "ended early";

/// Formats progress as `70 of 408 sent, 54 processed`, followed by any other nonzero counts.
pub fn counts(replay: &DLQReplay) -> String {
    let progress = progress(replay);
    let [selected, sent, settled] =
        [progress.selected, progress.sent, progress.settled].map(number);
    let others = [
        (progress.returned, "failed again"),
        (progress.skipped, "skipped"),
        (unconfirmed(replay), "unconfirmed"),
    ];
    let others = others
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!("{} {label}", number(*count)));
    let main = format!(
        "{sent} of {selected} sent, {settled} {}",
        settlement::state(replay, Words::Screen)
    );
    [main]
        .into_iter()
        .chain(others)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Formats what became of a finished replay's messages, as
/// `6 processed, 1 failed again, 298 not sent`.
pub fn results(replay: &DLQReplay, progress: &Progress) -> String {
    let counts = [
        (
            progress.settled,
            if settlement::is_unproven(replay) {
                "sent with no failure seen"
            } else {
                "processed"
            },
        ),
        (progress.returned, "failed again"),
        (
            progress.sent - progress.settled - progress.returned - progress.expired,
            "sent with no result",
        ),
        (
            progress.expired + progress.uncertain + progress.in_doubt,
            "unconfirmed",
        ),
        (progress.remaining + progress.skipped, "not sent"),
    ];
    let shown = counts.iter().filter(|(count, _)| *count > 0);
    Vec::from_iter(shown.map(|(count, state)| format!("{} {state}", number(*count)))).join(", ")
}

pub fn dismissed(progress: &Progress) -> String {
    format!(
        "{} of {} dismissed.",
        number(progress.dismissed.unwrap_or(0)),
        number(progress.selected)
    )
}

pub fn reopened(progress: &Progress) -> String {
    format!(
        "{} of {} reopened.",
        number(progress.reopened.unwrap_or(0)),
        number(progress.selected)
    )
}

/// Summarizes a replay in a few words, for a table cell.
pub fn brief(replay: &DLQReplay) -> String {
    brief_in(replay, Words::Screen)
}

pub fn brief_in(replay: &DLQReplay, words: Words) -> String {
    if replay.spec.action == Action::Pause {
        return brief_of_pause(replay);
    }
    let outcome = outcome(replay, words);
    match (reason(replay), replay.suspended_by()) {
        (Some(Reason::Cancelled), _) => with_user(outcome, "canceled", replay.canceled_by(), words),
        (Some(Reason::Suspended), user) => {
            let holder = replay.holding_pause().and_then(|pause| pause.by.as_deref());
            with_user(outcome, "paused", user.or(holder), words)
        }
        _ => outcome,
    }
}

fn brief_of_pause(pause: &DLQReplay) -> String {
    match (reason(pause), pause.canceled_by()) {
        (_, Some(user)) => format!("paused, then resumed by {}", sanitize(short_user(user))),
        _ if pause.spec.cancel => "paused, then resumed".into(),
        (Some(Reason::WaitingForDLQ), _) => "no such queue".into(),
        _ => "paused".into(),
    }
}

/// Puts who stopped a replay in place of the first part of its outcome, which says only that it
/// stopped. Scripts keep the released words.
fn with_user(outcome: String, verb: &str, user: Option<&str>, words: Words) -> String {
    let Some(user) = user else {
        return outcome;
    };
    if words != Words::Screen || outcome == DECLINED {
        return outcome;
    }
    let counts = &outcome[outcome.find(", ").unwrap_or(outcome.len())..];
    format!("{verb} by {}{counts}", sanitize(short_user(user)))
}

fn outcome(replay: &DLQReplay, words: Words) -> String {
    match conditions::find(conditions(replay), conditions::SUCCEEDED) {
        Some(_) if replay.declined().is_some() => DECLINED.into(),
        Some(_) if words == Words::Screen && has_given_way(replay) => {
            let progress = progress(replay);
            ended_early(progress.sent, progress.selected, progress.returned)
        }
        // An automatic run reports its progress so rarely that the queue's counts would refute it.
        Some(_)
            if words == Words::Screen
                && replay.auto_replay_run().is_some()
                && is_sending(replay) =>
        {
            "running".into()
        }
        Some(condition) if is_observed(replay) => describe(
            &condition.reason,
            &progress(replay),
            settlement::state(replay, words),
            words,
        ),
        _ => "waiting for the operator".into(),
    }
}

/// The operator cancels an automatic run to let a person go first. Calling that canceled would send
/// the reader looking for who did it.
pub fn has_given_way(replay: &DLQReplay) -> bool {
    replay.auto_replay_run().is_some() && reason(replay) == Some(Reason::Cancelled)
}

fn is_sending(replay: &DLQReplay) -> bool {
    matches!(reason(replay), Some(Reason::Sending | Reason::Settling))
}

fn ended_early(sent: i64, selected: i64, returned: i64) -> String {
    if returned > 0 {
        return format!("{ENDED_EARLY}, {} failed again", number(returned));
    }
    format!(
        "{ENDED_EARLY}, {} of {} sent",
        number(sent),
        number(selected)
    )
}

/// Like [`brief`], for a ledger entry.
pub fn brief_from_ledger(activity: &Activity, words: Words) -> String {
    let user = activity.end.as_ref().and_then(|end| end.by.as_deref());
    with_user(recorded_outcome(activity, words), "canceled", user, words)
}

fn recorded_outcome(activity: &Activity, words: Words) -> String {
    if activity.declined.is_some() {
        return DECLINED.into();
    }
    let [selected, sent, dismissed] =
        [activity.selected, activity.sent, activity.dismissed].map(u64::cast_signed);
    let reopened = activity.reopened.map(u64::cast_signed);
    let Some(end) = &activity.end else {
        return format!(
            "not ended, {} of {}",
            number(sent + dismissed + reopened.unwrap_or(0)),
            number(selected)
        );
    };
    let returned = end
        .counts
        .get("returned")
        .map_or(0, |count| count.cast_signed());
    if words == Words::Screen && activity.automatic && end.reason.parse() == Ok(Reason::Cancelled) {
        return ended_early(sent, selected, returned);
    }
    // The ledger holds the counts from when the replay stopped, so more messages may have returned
    // since.
    let settled = end
        .counts
        .get("settled")
        .map_or(0, |count| count.cast_signed());
    if returned > 0
        && returned + settled < sent
        && end.reason.parse() != Ok(Reason::WithinTolerance)
    {
        return format!(
            "{}, {} or more {}",
            how_it_stopped(&end.reason, words),
            number(returned),
            words.failed_again()
        );
    }
    let unconfirmed = end
        .counts
        .get("unconfirmed")
        .map(|count| count.cast_signed());
    describe(
        &end.reason,
        &Progress {
            selected,
            sent,
            returned,
            unconfirmed,
            dismissed: Some(dismissed),
            reopened,
            ..Progress::default()
        },
        if words == Words::Screen && activity.processed.cast_signed() < sent - returned {
            settlement::UNPROVEN
        } else {
            words.processed()
        },
        words,
    )
}

/// Converts a summary to the stable wording of `outcome` in `log -o json`, which scripts may match.
pub fn json_outcome(brief: &str) -> String {
    brief
        .replace(" returned", " came back")
        .replace(" settled", " done")
        .replace("waiting for ", "waits for ")
        .replace("canceled", "cancelled")
}

/// Messages that returned are not why a canceled replay stopped. Scripts keep the released word.
fn how_it_stopped(reason: &str, words: Words) -> &'static str {
    if words == Words::Screen && reason.parse() == Ok(Reason::Cancelled) {
        reason_label(Reason::Cancelled)
    } else {
        "stopped"
    }
}

fn describe(reason: &str, progress: &Progress, settled: &str, words: Words) -> String {
    let returned = words.failed_again();
    let fraction = format!("{} of {}", number(progress.sent), number(progress.selected));
    match reason.parse::<Reason>() {
        Ok(Reason::WithinTolerance) => {
            format!(
                "{} {settled}, {} {returned}",
                number(progress.sent - progress.returned),
                number(progress.returned)
            )
        }
        Ok(reason) if progress.returned > 0 && !reason.is_final() => {
            format!(
                "{}, {fraction} sent, {} {returned}",
                reason_label(reason),
                number(progress.returned)
            )
        }
        Ok(_) if progress.returned > 0 => {
            let stopped = how_it_stopped(reason, words);
            format!("{stopped}, {} {returned}", number(progress.returned))
        }
        Ok(_) if progress.expired > 0 => format!("stopped, {} expired", number(progress.expired)),
        Ok(Reason::Expired) => "stopped, some expired".into(),
        Ok(Reason::Unconfirmed) => match progress.unconfirmed {
            Some(count) => format!("stopped, {} unconfirmed", number(count)),
            None => "stopped, some unconfirmed".into(),
        },
        Ok(Reason::AlreadyReplayed) if words == Words::Screen => "already ran".into(),
        Ok(Reason::AwaitingReplay) => {
            format!("preview of {}", counted(progress.selected, "message"))
        }
        Ok(Reason::AllSettled) if progress.sent == progress.selected => {
            format!("all {} {settled}", number(progress.sent))
        }
        Ok(Reason::AllSettled) => {
            format!(
                "{} {settled}, {} skipped",
                number(progress.sent),
                number(progress.selected - progress.sent)
            )
        }
        Ok(Reason::Dismissed) => format!(
            "{} dismissed",
            number(progress.dismissed.unwrap_or_default())
        ),
        Ok(Reason::Reopened) => {
            format!("{} reopened", number(progress.reopened.unwrap_or_default()))
        }
        Ok(reason) if progress.sent == 0 => reason_label(reason).into(),
        Ok(reason) => format!("{}, {fraction} sent", reason_label(reason)),
        Err(_) => format!("{reason}, {fraction} sent"),
    }
}

pub fn reason_label(reason: Reason) -> &'static str {
    match reason {
        Reason::Previewing => "starting",
        Reason::WaitingForDLQ | Reason::DLQNotReady => "waiting for the queue",
        Reason::WaitingForReplay => "waiting for another replay",
        Reason::KafkaUnreachable => "waiting for Kafka",
        Reason::Dismissing => "dismissing",
        Reason::Reopening => "reopening",
        Reason::Reopened => "reopened",
        Reason::Recovering => "recovering",
        Reason::AwaitingReplay => "not started",
        Reason::AwaitingApproval => "waiting for approval",
        Reason::Suspended => "paused",
        Reason::AllSettled | Reason::WithinTolerance => "done",
        Reason::Unconfirmed => "unconfirmed",
        Reason::SentWithoutCheck => "unchecked",
        Reason::NothingSelected | Reason::AlreadyReplayed => "nothing to do",
        Reason::Dismissed => "dismissed",
        Reason::Cancelled => "canceled",
        Reason::Interrupted => "interrupted",
        Reason::Blocked => "blocked",
        other if other.is_final() => "stopped",
        _ => "running",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canceled_replay_does_not_blame_its_returns() {
        let progress = Progress {
            returned: 2,
            ..Progress::default()
        };
        let brief = |reason, words| describe(reason, &progress, "processed", words);
        assert_eq!(
            brief("Cancelled", Words::Screen),
            "canceled, 2 failed again"
        );
        assert_eq!(
            brief("MessagesReturned", Words::Screen),
            "stopped, 2 failed again"
        );
        assert_eq!(brief("Cancelled", Words::Script), "stopped, 2 returned");
    }

    #[test]
    fn early_end_does_not_hide_failures() {
        assert_eq!(ended_early(10, 20, 0), "ended early, 10 of 20 sent");
        assert_eq!(ended_early(10, 20, 7), "ended early, 7 failed again");
    }

    #[test]
    fn tolerated_returns_are_not_a_stop() {
        let progress = Progress {
            selected: 100,
            sent: 100,
            returned: 2,
            ..Progress::default()
        };
        assert_eq!(
            describe("WithinTolerance", &progress, "processed", Words::Screen),
            "98 processed, 2 failed again"
        );
        assert_eq!(
            describe("Settling", &progress, "processed", Words::Screen),
            "running, 100 of 100 sent, 2 failed again"
        );
    }

    #[test]
    fn json_outcome_is_stable() {
        let outcome = |reason, returned| {
            json_outcome(&describe(
                reason,
                &Progress {
                    selected: 9,
                    sent: 5,
                    returned,
                    ..Progress::default()
                },
                "settled",
                Words::Script,
            ))
        };
        assert_eq!(outcome("MessagesReturned", 2), "stopped, 2 came back");
        assert_eq!(outcome("AllSettled", 0), "5 done, 4 skipped");
        assert_eq!(
            outcome("KafkaUnreachable", 0),
            "waits for Kafka, 5 of 9 sent"
        );
        assert_eq!(outcome("Cancelled", 0), "cancelled, 5 of 9 sent");
    }
}
