//! How a replay stands or ended, as text. Pure: the same object always gives the same lines.

use crate::table::cut;
use crate::text::{age, counted, green, harmless, red, span};
use jiff::Timestamp;
use redrive_api::outcome::{Reason, reason_of};
use redrive_api::{DLQReplay, DLQReplayStatus, Progress, Step, StepVerdict, conditions};

/// Steps that are shown, the latest.
const STEPS: usize = 8;
const BAR: usize = 10;
/// Messages that came back, of those that are named.
const NAMED: usize = 10;

/// `flags`: what printed commands need to mean the same place.
pub fn draw(replay: &DLQReplay, now: Timestamp, width: usize, flags: &str) -> Vec<String> {
    let name = replay.metadata.name.as_deref().unwrap_or_default();
    let Some(status) = &replay.status else { return vec![format!("{name} was not looked at yet.")] };
    let steps = steps(status, now);
    let outcome = outcome(name, status, flags);
    [name.to_owned()].into_iter().chain(steps).chain(outcome).map(|line| cut(&line, width.max(40))).collect()
}

/// One line, for where there is no terminal.
pub fn line(replay: &DLQReplay) -> String {
    let status = replay.status.clone().unwrap_or_default();
    let progress = status.progress.clone().unwrap_or_default();
    let reason = reason_of(&status.conditions).map_or_else(String::new, |reason| reason.to_string());
    let Progress { selected, sent, settled, returned, .. } = progress;
    format!("{reason}: {sent} of {selected} sent, {settled} done, {returned} came back")
}

fn steps(status: &DLQReplayStatus, now: Timestamp) -> Vec<String> {
    let current = status.step.iter().filter(|step| status.steps.last().is_none_or(|last| last.number < step.number));
    let all: Vec<&Step> = status.steps.iter().chain(current).collect();
    let shown = all.iter().skip(all.len().saturating_sub(STEPS));
    let widest = shown.clone().map(|step| step.size.to_string().len()).max().unwrap_or(0);
    shown.map(|step| format!("  {:>widest$}   {}   {}", step.size, bar(step), stands(step, now))).collect()
}

fn bar(step: &Step) -> String {
    let done = if step.size > 0 { (step.settled.max(0) as usize * BAR) / step.size as usize } else { BAR };
    "█".repeat(done.min(BAR)) + &"░".repeat(BAR - done.min(BAR))
}

fn stands(step: &Step, now: Timestamp) -> String {
    let waits = step.sent - step.settled - step.returned;
    let open = if waits > 0 { format!(", {waits} with consumers") } else { String::new() };
    let returned = if step.returned > 0 { format!(", {} came back", step.returned) } else { String::new() };
    match step.verdict {
        Some(StepVerdict::Settled) => "done".into(),
        Some(StepVerdict::Unchecked) => "sent".into(),
        Some(_) => format!("{} done{returned}{open}", step.settled),
        None => {
            let since = step.started_at.as_ref().map(|time| format!(", since {}", age(time, now))).unwrap_or_default();
            format!("{} sent, {} done{returned}{open}{since}", step.sent, step.settled)
        }
    }
}

fn outcome(name: &str, status: &DLQReplayStatus, flags: &str) -> Vec<String> {
    let progress = status.progress.clone().unwrap_or_default();
    let message = conditions::find(&status.conditions, conditions::SUCCEEDED).map(|told| harmless(&told.message));
    let message = message.unwrap_or_default();
    let rest = || format!("After the fix:   kubectl redrive rest {name}{flags}");
    match reason_of(&status.conditions) {
        Some(Reason::AllSettled) if progress.skipped == 0 && progress.uncertain == 0 => {
            vec![green(&format!("{} done. None came back.", all(progress.sent)))]
        }
        Some(Reason::MessagesReturned) => {
            let stopped = format!("Stopped: {} of {} came back.", progress.returned, counted(progress.sent, "message"));
            let untouched = match progress.remaining {
                0 => String::new(),
                rest => format!(" The other {rest} were not sent."),
            };
            [red(&stopped) + &untouched].into_iter().chain(returned(status)).chain([rest()]).collect()
        }
        Some(Reason::Sending | Reason::Settling) => vec![under_way(&progress)],
        Some(Reason::Suspended) => {
            vec![format!("Paused. {}   Go on:   kubectl redrive resume {name}{flags}", under_way(&progress))]
        }
        _ if message.is_empty() => vec!["Nothing is known of it yet.".into()],
        _ => vec![message],
    }
}

fn all(sent: i64) -> String {
    if sent == 1 { "The message is".into() } else { format!("All {sent} messages are") }
}

fn under_way(progress: &Progress) -> String {
    let returned = match progress.returned {
        0 => "none came back".into(),
        count => format!("{count} came back"),
    };
    format!("{} of {} sent, {} done, {returned}.", progress.sent, progress.selected, progress.settled)
}

fn returned(status: &DLQReplayStatus) -> Vec<String> {
    let named = status.returned.iter().take(NAMED).map(|message| {
        format!("  {}@{}   {}", message.dead_letter_partition, message.dead_letter_offset, harmless(&message.message))
    });
    let more = status.returned.len().saturating_sub(NAMED);
    named.chain((more > 0).then(|| format!("  and {more} more"))).collect()
}

/// How long ago, and how, a replay ended; or what it does. For a table.
pub fn brief(replay: &DLQReplay, now: Timestamp) -> String {
    let status = replay.status.clone().unwrap_or_default();
    let progress = status.progress.clone().unwrap_or_default();
    let ago = status
        .completion_time
        .as_ref()
        .map(|time| format!("{} ago", span(now.duration_since(time.0))))
        .unwrap_or_default();
    let sent = format!("{} of {}", progress.sent, progress.selected);
    match reason_of(&status.conditions) {
        Some(Reason::Sending | Reason::Settling) => format!("running, {sent}"),
        Some(Reason::Suspended) => format!("paused, {sent}"),
        Some(Reason::AwaitingReplay) => "previewed, not started".into(),
        Some(Reason::AllSettled) => format!("{ago}, all {} done", progress.sent),
        Some(Reason::MessagesReturned) => format!("stopped {ago}, {} came back", progress.returned),
        Some(Reason::Dismissed) => format!("{ago}, {} dismissed", progress.dismissed.unwrap_or_default()),
        Some(Reason::Cancelled) => format!("cancelled {ago}, {sent}"),
        Some(reason) if reason.is_final() => format!("{reason} {ago}, {sent}"),
        Some(reason) => reason.to_string(),
        None => "not looked at yet".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn now() -> Timestamp {
        "2026-12-24T12:00:00Z".parse().expect("a time")
    }

    fn replay(reason: &str, progress: Value, more: Value) -> DLQReplay {
        let all = json!({"selected": 0, "sent": 0, "uncertain": 0, "settled": 0, "expired": 0, "returned": 0, "skipped": 0, "inDoubt": 0, "remaining": 0});
        let condition = json!({"type": "Succeeded", "status": "Unknown", "reason": reason, "message": "as it is", "lastTransitionTime": "2026-12-24T11:00:00Z"});
        let mut status = json!({"conditions": [condition], "progress": all, "completionTime": "2026-12-24T11:48:00Z"});
        merge(&mut status["progress"], &progress);
        merge(&mut status, &more);
        let object =
            json!({"metadata": {"name": "payments-k3f9"}, "spec": {"dlqRef": {"name": "payments"}}, "status": status});
        serde_json::from_value(object).expect("a DLQReplay")
    }

    fn merge(into: &mut Value, more: &Value) {
        for (name, value) in more.as_object().into_iter().flatten() {
            into[name] = value.clone();
        }
    }

    #[test]
    fn a_running_replay_has_a_bar_for_each_step() {
        let step = |number: i32, size: i64, sent: i64, settled: i64| json!({"number": number, "size": size, "sent": sent, "settled": settled, "returned": 0});
        let mut first = step(1, 10, 10, 10);
        first["verdict"] = json!("Settled");
        let more = json!({"steps": [first], "step": step(2, 20, 20, 12)});
        let running = replay("Settling", json!({"selected": 408, "sent": 30, "settled": 22, "remaining": 378}), more);
        let expected = [
            "payments-k3f9",
            "  10   ██████████   done",
            "  20   ██████░░░░   20 sent, 12 done, 8 with consumers",
            "30 of 408 sent, 22 done, none came back.",
        ];
        assert_eq!(draw(&running, now(), 100, ""), expected);
    }

    #[test]
    fn what_came_back_is_named_with_the_way_on() {
        let returned = json!([{"partition": 0, "offset": 1, "deadLetterPartition": 0, "deadLetterOffset": 4720, "cause": "Rejected", "message": "Offset rejected\u{1b}[2J by client."}]);
        let progress = json!({"selected": 408, "sent": 10, "settled": 9, "returned": 1, "remaining": 398});
        let stopped = replay("MessagesReturned", progress, json!({"returned": returned}));
        let expected = [
            "payments-k3f9",
            "Stopped: 1 of 10 messages came back. The other 398 were not sent.",
            "  0@4720   Offset rejected·[2J by client.",
            "After the fix:   kubectl redrive rest payments-k3f9 -n shop",
        ];
        assert_eq!(draw(&stopped, now(), 100, " -n shop"), expected);
        assert_eq!(brief(&stopped, now()), "stopped 12m ago, 1 came back");
    }

    #[test]
    fn an_end_without_words_of_its_own_is_told_as_the_operator_does() {
        let ended = replay("TargetChanged", json!({}), json!({}));
        assert_eq!(draw(&ended, now(), 100, ""), ["payments-k3f9", "as it is"]);
        assert_eq!(line(&ended), "TargetChanged: 0 of 0 sent, 0 done, 0 came back");
    }
}
