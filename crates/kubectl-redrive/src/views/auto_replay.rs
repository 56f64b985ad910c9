//! Words for a queue's automatic replay. They name no flags, so the commands and the dashboard share them.

use super::text::{counted, duration, number, sanitize};
use crate::api::AutoReplayView;
use jiff::Timestamp;
use redrive_api::{AutoReplayState as State, AutoReplayStatus, ProblemType};

/// Returns a few words for a table cell, and a note that may be empty.
pub fn brief(view: AutoReplayView<'_>, now: Timestamp) -> (String, String) {
    let Some(status) = view.status else { return ("not started".into(), "the operator may be down or too old".into()) };
    let attempts = view.policy.max_attempts;
    let replay = sanitize(status.replay.as_deref().unwrap_or_default());
    let (value, note) = match status.state {
        State::Idle if status.parked > 0 => {
            return (format!("{} parked", number(status.parked)), format!("after {}", counted(attempts, "attempt")));
        }
        State::Scheduled | State::StillFailing | State::BackingOff => return next_run(status, attempts, now),
        State::Idle => ("on", "nothing is waiting".into()),
        State::Running => ("running", replay),
        State::WaitingForReplay => ("waiting", format!("{replay} goes first")),
        State::Counting => ("waiting", "counting the messages".into()),
        State::QueueNotReady => ("waiting", "the queue is not ready".into()),
        State::Blocked => ("blocked", sanitize(status.blocked_by.as_deref().unwrap_or("cannot create a replay"))),
        State::NoConsumer => ("blocked", "the group has no consumer".into()),
        State::ReplayPaused => ("blocked", format!("{replay} is paused")),
        State::Suspended => ("suspended", String::new()),
        State::Unknown => ("on", sanitize(&status.message)),
    };
    (value.into(), note)
}

fn next_run(status: &AutoReplayStatus, attempts: u32, now: Timestamp) -> (String, String) {
    let value = match &status.next_run_time {
        Some(time) if time.0 > now => format!("next run in {}", duration(time.0.duration_since(now))),
        _ => "next run is due".into(),
    };
    let cause = match status.state {
        State::StillFailing => ", unless more messages fail",
        State::BackingOff => "; the last run stopped early",
        _ => "",
    };
    (value, format!("attempt {} of {attempts}{cause}", status.next_attempt.unwrap_or(1)))
}

/// Gives the cause and the remedy if automatic replay is blocked.
pub fn blocked(view: AutoReplayView<'_>) -> Option<String> {
    let status = view.status.filter(|status| status.is_blocked())?;
    let replay = status.replay.as_deref().unwrap_or_default();
    let text = match (status.state, &status.blocked_by) {
        (State::NoConsumer, _) => "The group has no consumer. Start one, and the replay follows.".into(),
        (State::ReplayPaused, _) => format!("The replay {replay} is paused, and no other can start. Resume or cancel it."),
        (State::Blocked, _) if status.replay.is_none() => super::text::sentence(&status.message),
        (_, Some(cause)) if *cause == ProblemType::OtherReaders.to_string() => {
            "Other groups would receive the messages again. If that is safe, add them to the queue's autoReplay.allowOtherReaders."
                .into()
        }
        (_, cause) => format!(
            "The last replay was blocked by {}. Fix what it reports, or replay or dismiss the affected messages yourself.",
            cause.as_deref().unwrap_or_default()
        ),
    };
    Some(sanitize(&text))
}

pub fn parked(count: i64, view: AutoReplayView<'_>) -> String {
    let (verb, them) = if count == 1 { ("is", "it") } else { ("are", "them") };
    format!(
        "{} {verb} parked after {}. Fix the cause and replay {them}, or dismiss {them}.",
        counted(count, "message"),
        counted(view.policy.max_attempts, "attempt")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn words(mut status: Value) -> (String, bool) {
        for (field, default) in [("message", json!("")), ("waiting", json!(1)), ("parked", json!(0))] {
            status.as_object_mut().expect("an object").entry(field).or_insert(default);
        }
        status["outsideSelection"] = json!(0);
        status["stoppedRuns"] = json!(0);
        let policy = serde_json::from_value(json!({})).expect("a policy");
        let status = serde_json::from_value(status).expect("a status");
        let view = AutoReplayView { policy: &policy, status: Some(&status), has_causes: true };
        let (value, note) = brief(view, Timestamp::UNIX_EPOCH);
        (format!("{value}: {note}"), blocked(view).is_some())
    }

    #[test]
    fn states_are_worded() {
        let backing_off = json!({"state": "BackingOff", "nextRunTime": "1970-01-01T00:00:40Z", "nextAttempt": 2});
        for (status, expected, is_blocked) in [
            (backing_off, "next run in 40 s: attempt 2 of 5; the last run stopped early", false),
            (json!({"state": "Idle", "parked": 19}), "19 parked: after 5 attempts", false),
            (json!({"state": "NoConsumer"}), "blocked: the group has no consumer", true),
            (json!({"state": "Blocked", "blockedBy": "TooLarge", "replay": "a"}), "blocked: TooLarge", true),
            (json!({"state": "FromTheFuture", "message": "something new"}), "on: something new", false),
        ] {
            assert_eq!(words(status), (expected.to_owned(), is_blocked));
        }
    }
}
