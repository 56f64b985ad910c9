//! Renders the steps and progress of a replay.

use super::ending::{self, Aftermath};
use super::{Exit, Session, operator_text, preview};
use crate::api::{Cluster, status};
use crate::terminal::{Page, Tone};
use crate::views::summary;
use crate::views::text::{self, ago, duration, number, sanitize};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Step, StepVerdict};

/// How many of the latest steps are shown.
const MAX_STEPS: usize = 8;
const BAR_WIDTH: i64 = 10;
/// Phrases in the operator's status message during a normal step. Only the text after the phrase is shown.
const ROUTINE_PHRASES: [&str; 3] = ["preparing to send", "sent: sending", "waiting for the group to settle it"];

/// Renders a replay in any state. For a finished one, this looks up what has happened since.
pub async fn report(session: &Session, replay: &DLQReplay, show_bars: bool) -> Page {
    let cluster = &session.cluster;
    let mut page = draw(cluster, replay, show_bars);
    if status::is_finished(replay) && replay.spec.action != Action::Preview && session.printer.is_text() {
        ending::add(&mut page, cluster, replay, &Aftermath::read(cluster, replay).await);
    }
    page
}

/// Renders everything but the ending.
pub fn draw(cluster: &Cluster, replay: &DLQReplay, show_bars: bool) -> Page {
    if replay.spec.action == Action::Preview && status::is_previewed(replay) {
        return preview::with_start_command(cluster, replay, &[]);
    }
    let mut page = Page::new();
    page.text(heading(replay)).verbatim(steps(replay, show_bars).join("\n"));
    if !status::is_finished(replay) {
        add_progress(&mut page, cluster, replay);
    }
    page
}

/// Renders a compact version for output without a terminal, where every update is printed.
pub fn line(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = Page::new();
    page.text(format!("{}: {}", replay.name_any(), counts(replay)));
    page.text(status_note(cluster, replay).unwrap_or_default());
    page
}

fn heading(replay: &DLQReplay) -> String {
    let by = status::requested_by(replay).map(|by| format!("by {by}"));
    let completion_time = replay.status.as_ref().and_then(|status| status.completion_time.as_ref());
    let when = completion_time.map(|time| format!("ended {}", ago(time.0, Timestamp::now())));
    let reason = replay.spec.reason.as_ref().map(|reason| format!("\"{reason}\""));
    sanitize(&[Some(replay.name_any()), by, when, reason].into_iter().flatten().collect::<Vec<_>>().join(", "))
}

fn steps(replay: &DLQReplay, show_bars: bool) -> Vec<String> {
    let progress = status::progress(replay);
    let all = status::steps(replay);
    let width = number(progress.selected).len();
    // Step counts do not include uncertain messages.
    let unsent = if progress.uncertain + progress.in_doubt > 0 { "not sent or uncertain" } else { "not sent" };
    let line = |step: &&Step| {
        let bar = if show_bars { bar(step) + "   " } else { String::new() };
        format!("  {:>width$}   {bar}{}", number(step.size), step_status(step, unsent))
    };
    all[all.len().saturating_sub(MAX_STEPS)..].iter().map(line).collect()
}

fn bar(step: &Step) -> String {
    let finished = if step.verdict == Some(StepVerdict::Unchecked) { step.sent } else { step.settled };
    (1..=BAR_WIDTH).map(|part| if part * step.size <= finished * BAR_WIDTH { '█' } else { '░' }).collect()
}

fn step_status(step: &Step, unsent: &str) -> String {
    let pending_label = match step.verdict {
        Some(StepVerdict::Settled) if step.returned == 0 => return "settled".into(),
        Some(StepVerdict::Unchecked) if step.returned == 0 => return "sent".into(),
        Some(_) => "still pending when the step ended",
        None => "not settled yet",
    };
    let parts = [
        (step.settled, "settled"),
        (step.returned, "returned"),
        (step.sent - step.settled - step.returned, pending_label),
        (step.size - step.sent, unsent),
    ];
    let labels =
        parts.iter().filter(|(count, _)| *count > 0).map(|(count, label)| format!("{} {label}", number(*count)));
    labels.collect::<Vec<_>>().join(", ")
}

fn counts(replay: &DLQReplay) -> String {
    let progress = status::progress(replay);
    match replay.spec.action {
        Action::Dismiss => summary::dismissed(&progress),
        Action::Replay => format!("{}.", summary::counts(&progress)),
        Action::Preview => "The preview is not ready yet.".into(),
    }
}

fn add_progress(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    page.text(counts(replay));
    if Exit::for_replay(replay) == Exit::NeedsUser {
        page.colored(
            Tone::Warning,
            format!("Paused. Resume:   {}", cluster.command(&format!("resume {}", replay.name_any()))),
        );
    } else if let Some(reason) = status_note(cluster, replay) {
        page.colored(Tone::Warning, reason);
    } else if replay.spec.action == Action::Replay {
        let left = status::time_left(replay).map(|time| format!(" About {} left.", duration(time))).unwrap_or_default();
        page.text(format!("Up to {} per second.{left}", number(replay.spec.messages_per_second.into())));
    }
}

/// Returns the part of the operator's message that adds something to the counts.
fn status_note(cluster: &Cluster, replay: &DLQReplay) -> Option<String> {
    use Reason::*;
    if let Some(request) = pending_request(replay) {
        return Some(format!("The {request} request is saved, but the operator has not confirmed it yet."));
    }
    let message = status::message(replay);
    let note = match status::reason(replay) {
        Some(Previewing | AwaitingReplay | Dismissing | Suspended) => "",
        _ => ROUTINE_PHRASES.iter().find_map(|routine| message.split_once(routine)).map_or(message, |(_, after)| after),
    };
    (!note.is_empty())
        .then(|| text::sentence(&operator_text(cluster, note.trim_start_matches(['.', ';', ',', ':', ' ']))))
}

/// Returns a pause or cancel request that the operator has not observed yet.
pub fn pending_request(replay: &DLQReplay) -> Option<&'static str> {
    if status::is_observed(replay) {
        None
    } else if replay.spec.cancel {
        Some("cancel")
    } else if replay.spec.suspend && status::reason(replay) != Some(Reason::Suspended) {
        Some("pause")
    } else {
        None
    }
}
