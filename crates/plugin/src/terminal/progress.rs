//! Renders the steps and progress of a replay.

use super::ending::{self, Aftermath};
use super::{Exit, Session, preview};
use crate::api::{Cluster, sanitize, status};
use crate::failure::sentence;
use crate::terminal::{Page, Tone};
use crate::views::pace;
use crate::views::{
    progress::{ReplaySteps, StepProgress},
    summary,
    text::{ago, counted, number},
};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, PaceLimit, Step, StepVerdict};

const BAR_WIDTH: i64 = 10;

/// Renders a replay in any state. For a finished one, this looks up what has happened since.
pub async fn report(session: &Session, replay: &DLQReplay, show_bars: bool) -> Page {
    let cluster = &session.cluster;
    let mut page = draw(cluster, replay, show_bars);
    if status::is_finished(replay)
        && replay.spec.action.handles_messages()
        && session.printer.is_text()
    {
        let aftermath = Aftermath::read(cluster, replay, &[]).await;
        page.append(ending::result(cluster, &aftermath))
            .append(ending::advice(cluster, &aftermath));
    }
    page
}

/// Renders everything but the ending.
pub fn draw(cluster: &Cluster, replay: &DLQReplay, show_bars: bool) -> Page {
    if replay.spec.action == Action::Preview && status::is_previewed(replay) {
        return preview::with_start_command(cluster, replay, &[]);
    }
    let mut page = Page::new();
    if replay.spec.action == Action::Pause {
        page.text(heading(replay)).text(sentence(
            &cluster.with_connection_flags(status::message(replay)),
        ));
        return page;
    }
    page.text(heading(replay))
        .verbatim(steps(replay, show_bars).join("\n"));
    if !status::is_finished(replay) {
        add_progress(&mut page, cluster, replay);
    }
    page
}

/// Renders a compact version for output without a terminal, where every update is printed.
pub fn line(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = Page::new();
    page.text(format!("{}: {}", replay.name_any(), counts(replay)));
    let is_slowed = status::pace(replay).is_some_and(|pace| pace.limit != PaceLimit::RateLimit);
    // The time is that of the step, or every second would print a new line.
    if is_slowed
        && status::reason(replay) == Some(Reason::Settling)
        && let Some(Step {
            settled: 0,
            started_at: Some(start),
            ..
        }) = status::steps(replay).last()
    {
        page.text(pace::of_replay(replay, start.0));
    }
    page.text(status_note(cluster, replay).unwrap_or_default());
    page
}

fn heading(replay: &DLQReplay) -> String {
    let by = status::requested_by(replay).map(|by| format!("by {by}"));
    let approver = status::approved_by(replay).map(|by| format!("approved by {by}"));
    let completion_time = replay
        .status
        .as_ref()
        .and_then(|status| status.completion_time.as_ref());
    let when = completion_time.map(|time| format!("ended {}", ago(time.0, Timestamp::now())));
    let reason = replay
        .spec
        .reason
        .as_ref()
        .map(|reason| format!("\"{reason}\""));
    sanitize(
        &[Some(replay.name_any()), by, approver, when, reason]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(", "),
    )
}

fn steps(replay: &DLQReplay, show_bars: bool) -> Vec<String> {
    let width = number(status::progress(replay).selected).len();
    let mut lines = Vec::new();
    for StepProgress { step, results } in ReplaySteps::new(replay).begun {
        if lines.is_empty() && step.number > 1 {
            lines.push(format!("  ({})", counted(step.number - 1, "earlier step")));
        }
        let bar = if show_bars {
            bar(&step) + "   "
        } else {
            String::new()
        };
        let results: Vec<_> = results.into_iter().map(|(_, text)| text).collect();
        lines.push(format!(
            "  {:>width$}   {bar}{}",
            number(step.size),
            results.join(", ")
        ));
    }
    lines
}

fn bar(step: &Step) -> String {
    let finished = if step.verdict == Some(StepVerdict::Unchecked) {
        step.sent
    } else {
        step.settled
    };
    (1..=BAR_WIDTH)
        .map(|part| {
            if part * step.size <= finished * BAR_WIDTH {
                '█'
            } else {
                '░'
            }
        })
        .collect()
}

fn counts(replay: &DLQReplay) -> String {
    let progress = status::progress(replay);
    match replay.spec.action {
        Action::Dismiss if replay.spec.reopen => summary::reopened(&progress),
        Action::Dismiss => summary::dismissed(&progress),
        Action::Replay => format!("{}.", summary::counts(replay)),
        Action::Preview => "The preview is not ready yet.".into(),
        Action::Pause => summary::brief(replay),
    }
}

fn add_progress(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    if status::awaited_approval(replay).is_some() {
        let approve = cluster.command_for_other_user(&format!("approve {}", replay.name_any()));
        let cancel = cluster.command(&format!("cancel {}", replay.name_any()));
        page.colored(
            Tone::Warning,
            format!("Waiting for approval. Nothing changes until another user runs:\n  {approve}"),
        );
        page.text(format!("To withdraw it:\n  {cancel}"));
        return;
    }
    page.text(counts(replay));
    if Exit::for_replay(replay) == Exit::NeedsUser {
        let (state, name) = match replay.holding_pause() {
            Some(pause) => (
                sanitize(&format!("The queue is {pause}")),
                cluster.queue_of(replay).to_string(),
            ),
            None => ("Paused".into(), replay.name_any()),
        };
        let resume = cluster.command(&format!("resume {name}"));
        page.colored(Tone::Warning, format!("{state}. Resume:   {resume}"));
        return;
    }
    let note = status_note(cluster, replay);
    let is_routine = pending_request(replay).is_none()
        && matches!(
            status::reason(replay),
            Some(Reason::Sending | Reason::Settling)
        );
    if replay.spec.action == Action::Replay && (is_routine || note.is_none()) {
        page.text(pace::of_replay(replay, Timestamp::now()));
    }
    page.colored(
        if is_routine {
            Tone::Plain
        } else {
            Tone::Warning
        },
        note.unwrap_or_default(),
    );
}

/// Returns what the operator reports beyond the reason and the counts, such as that a step lacks a
/// consumer.
fn status_note(cluster: &Cluster, replay: &DLQReplay) -> Option<String> {
    use Reason::*;
    if let Some(request) = pending_request(replay) {
        return Some(format!(
            "The {request} request is saved, but the operator has not confirmed it yet."
        ));
    }
    match (status::reason(replay), status::cause(replay)) {
        (
            Some(
                Previewing | AwaitingReplay | AwaitingApproval | Dismissing | Reopening | Suspended,
            ),
            _,
        )
        | (_, "") => None,
        (_, message) => Some(sentence(&cluster.with_connection_flags(message))),
    }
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
