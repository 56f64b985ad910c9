//! The title and the first sentences of a replay's page. No I/O.

use super::view::{self, Tone};
use crate::api::status;
use crate::failure::sentence;
use crate::views::{
    settlement, summary,
    text::{duration, number},
};
use jiff::Timestamp;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Progress, Step};

pub struct Headline {
    pub tone: Tone,
    /// Screen readers announce this on every change.
    pub lead: String,
    pub detail: String,
}

pub fn title(replay: &DLQReplay) -> String {
    let Progress {
        selected,
        skipped,
        sent,
        returned,
        dismissed,
        reopened,
        ..
    } = status::progress(replay);
    let to = view::to_topics(&view::targets(replay));
    match (replay.spec.action, status::is_finished(replay)) {
        (_, false) if status::preview(replay).is_none() => "Preparing the preview".into(),
        (action, false) if status::reason(replay) == Some(Reason::AwaitingApproval) => match action
        {
            Action::Dismiss if replay.spec.reopen => {
                format!("Reopen {}?", view::messages(selected))
            }
            Action::Dismiss => format!("Dismiss {}?", view::messages(selected)),
            _ => format!("Replay {}{to}?", view::messages(selected)),
        },
        _ if replay.declined().is_some() => "This request was declined".into(),
        (Action::Preview, true) => "This preview has ended".into(),
        (Action::Dismiss, false) if replay.spec.reopen => {
            format!("Reopening {}", view::messages(selected))
        }
        (Action::Dismiss, true) if replay.spec.reopen => {
            format!("Reopened {}", view::messages(reopened.unwrap_or(0)))
        }
        (Action::Dismiss, false) => format!("Dismissing {}", view::messages(selected)),
        (Action::Dismiss, true) => format!("Dismissed {}", view::messages(dismissed.unwrap_or(0))),
        (_, false) => format!("Replaying {}{to}", view::messages(selected - skipped)),
        (_, true) if status::was_stopped_by_returns(replay) => {
            format!("Replay stopped: {} failed again", view::messages(returned))
        }
        (_, true) if is_unconfirmed(replay) => {
            format!(
                "Replay stopped: {} unconfirmed",
                view::messages(status::unconfirmed(replay))
            )
        }
        (_, true) if sent == selected => format!("Replayed {}{to}", view::messages(sent)),
        (_, true) => format!(
            "Replayed {} of {}{to}",
            number(sent),
            view::messages(selected)
        ),
    }
}

fn is_unconfirmed(replay: &DLQReplay) -> bool {
    matches!(
        status::reason(replay),
        Some(Reason::Unconfirmed | Reason::Expired)
    )
}

/// Returns whether the headline says all that the operator's status message would.
pub fn explains_ending(replay: &DLQReplay) -> bool {
    if status::has_ended_without_preview(replay) {
        return false;
    }
    is_unconfirmed(replay)
        || summary::has_given_way(replay)
        || matches!(
            status::reason(replay),
            Some(
                Reason::MessagesReturned
                    | Reason::WithinTolerance
                    | Reason::AwaitingApproval
                    | Reason::Dismissed
            )
        )
}

impl Headline {
    pub fn new(replay: &DLQReplay, now: Timestamp) -> Self {
        let progress = status::progress(replay);
        let results = format!("{}.", summary::results(replay, &progress));
        if status::was_stopped_by_returns(replay) {
            return Self {
                tone: Tone::Attention,
                lead: "Stopped.".into(),
                detail: results,
            };
        }
        let plain = |lead: &str, detail: &str| (lead.to_owned(), detail.to_owned());
        let (lead, detail) = match (status::reason(replay), status::steps(replay).last()) {
            _ if !status::is_observed(replay) && replay.spec.cancel => {
                plain("Waiting for the operator.", "Cancellation was requested.")
            }
            _ if !status::is_observed(replay) => plain("Waiting for the operator.", ""),
            _ if replay.declined().is_some() => plain("Declined.", "Nothing was changed."),
            _ if summary::has_given_way(replay) => (
                format!("{}.", view::capitalize(summary::ENDED_EARLY)),
                results,
            ),
            (Some(Reason::Previewing), _) => plain("Nothing is sent yet.", ""),
            (Some(Reason::AwaitingApproval), _) if status::awaited_approval(replay).is_none() => {
                plain("Waiting for the operator.", "")
            }
            (Some(Reason::AwaitingApproval), _) => plain(
                "Waiting for approval.",
                "Nothing changes until a second person has given it.",
            ),
            (Some(Reason::Suspended), _) if let Some(pause) = replay.holding_pause() => {
                plain("Paused.", &format!("The queue is {pause}."))
            }
            (Some(Reason::Suspended), _) => plain(
                "Paused.",
                "Nothing more is sent until the replay is resumed.",
            ),
            (Some(Reason::AllSettled), _) if settlement::is_unproven(replay) => {
                plain("Done.", &settlement::no_failure_seen(replay))
            }
            (Some(Reason::AllSettled | Reason::WithinTolerance), _) => plain("Done.", &results),
            (Some(Reason::Unconfirmed), _) => plain(
                "They may never have been processed.",
                &unconfirmed_cause(replay),
            ),
            (Some(Reason::Expired), _) => plain(
                "Kafka deleted them before the group processed them.",
                "Check the target topic's retention, and that consumers are running.",
            ),
            (Some(Reason::Sending | Reason::Settling), Some(step)) => (
                format!("Step {}.", step_position(replay, step)),
                current_step(step, now),
            ),
            (Some(reason), _) => (
                format!("{}.", view::capitalize(summary::reason_label(reason))),
                String::new(),
            ),
            (None, _) => (
                format!("{}.", view::capitalize(&summary::brief(replay))),
                String::new(),
            ),
        };
        Self {
            tone: Tone::for_reason(status::reason(replay)),
            lead,
            detail,
        }
    }

    /// Replaces the advice once later replays have taken everything that it was about.
    pub fn taken_over() -> Self {
        Self {
            tone: Tone::Plain,
            lead: "Nothing is left to do here.".into(),
            detail: "This page shows how the replay ended.".into(),
        }
    }
}

fn unconfirmed_cause(replay: &DLQReplay) -> String {
    let ambiguity = status::settlement_report(replay).and_then(|report| report.ambiguity());
    match replay
        .status
        .as_ref()
        .and_then(|status| status.watch.as_ref()?.doubt.as_ref())
        .or(ambiguity.as_ref())
    {
        Some(doubt) => format!("{}.", sentence(doubt.trim_end_matches('.'))),
        None => "Nothing shows that a consumer received them, as after an offset reset or a \
                 recreated topic."
            .into(),
    }
}

/// Formats `4 of 5`.
pub fn step_position(replay: &DLQReplay, step: &Step) -> String {
    let all = i64::from(step.number) + status::later_steps(replay).count() as i64;
    format!("{} of {}", step.number, number(all))
}

fn current_step(step: &Step, now: Timestamp) -> String {
    match (
        step.deadline.as_ref().filter(|deadline| deadline.0 > now),
        step.sent - step.settled - step.returned,
    ) {
        (Some(deadline), pending @ 1..) => {
            format!(
                "The consumers have {} left for {}.",
                duration(deadline.0.duration_since(now)),
                view::messages(pending)
            )
        }
        _ => format!(
            "{} of its {} sent.",
            number(step.sent),
            view::messages(step.size)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::{Value, json};

    fn headline(spec: Value, reason: &str, progress: Value) -> (Tone, String) {
        let headline = Headline::new(&replay("a", spec, reason, progress), Timestamp::UNIX_EPOCH);
        (headline.tone, headline.lead)
    }

    #[test]
    fn stop_gives_the_counts_and_blames_nobody() {
        let stopped = replay(
            "a",
            json!({}),
            "MessagesReturned",
            json!({"sent": 7, "settled": 6, "returned": 1, "remaining": 298}),
        );
        assert_eq!(
            Headline::new(&stopped, Timestamp::UNIX_EPOCH).detail,
            "6 processed, 1 failed again, 298 not sent."
        );
    }

    #[test]
    fn tolerated_returns_are_not_blamed() {
        let spec = json!({"canary": {"maxReturned": "5%"}});
        let progress = json!({"sent": 100, "settled": 98, "returned": 2});
        assert_eq!(
            headline(spec.clone(), "WithinTolerance", progress.clone()),
            (Tone::Good, "Done.".into())
        );
        assert_eq!(
            headline(spec.clone(), "Cancelled", progress.clone()).1,
            "Canceled."
        );
        assert_eq!(headline(spec, "Settling", progress).0, Tone::Running);
    }

    #[test]
    fn unconfirmed_and_expired_messages_need_attention() {
        for (reason, progress) in [
            ("Unconfirmed", json!({"unconfirmed": 5})),
            ("Expired", json!({"expired": 5})),
        ] {
            assert_eq!(
                headline(json!({}), reason, progress.clone()).0,
                Tone::Attention
            );
            assert_eq!(
                title(&replay("a", json!({}), reason, progress)),
                "Replay stopped: 5 messages unconfirmed"
            );
        }
    }
}
