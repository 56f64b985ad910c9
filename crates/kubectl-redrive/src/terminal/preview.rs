//! Renders a preview, problems first.

use super::{diffs, filter_notes, hints, operator_text, remedies, sample};
use crate::api::{Cluster, QueueId, status};
use crate::terminal::{Page, Tone};
use crate::views::text::{ago, counted, number, sentence};
use crate::views::{open, settlement, uncertain};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::dlq_query::Message;
use redrive_api::{
    Action, DLQReplay, DLQReplaySpec, FilterReport, OnUnsendable, Preview, Problem, ProblemType, Received,
    SettlementStrength,
};

/// Older previews are shown with their age, because their problems may have been fixed since.
const RECENT: SignedDuration = SignedDuration::from_secs(10);

/// Renders the preview and the command that starts it.
pub fn with_start_command(cluster: &Cluster, replay: &DLQReplay, listed: &[Message]) -> Page {
    let mut page = describe(cluster, replay, Action::Replay, listed);
    let can_start =
        |preview: &&Preview| !preview.problems.iter().any(|problem| remedies::needs_new_preview(problem, preview));
    if let Some(preview) = startable(replay).filter(can_start) {
        let label = if status::is_blocked(preview) { "After fixing that" } else { "To send exactly these messages" };
        let start = cluster.command(&format!("start {} --token {}", replay.name_any(), preview.token));
        page.text(format!("{label}:\n  {start}"));
    }
    page
}

/// Returns the preview unless the object has already finished, as it does when nothing is selected.
pub fn startable(replay: &DLQReplay) -> Option<&Preview> {
    if status::is_finished(replay) { None } else { status::preview(replay) }
}

/// `listed` holds the result of [`sample::read`], or nothing to leave out the keys.
pub fn describe(cluster: &Cluster, replay: &DLQReplay, action: Action, listed: &[Message]) -> Page {
    let mut page = Page::new();
    filter_notes::add(&mut page, status::preview(replay).and_then(|preview| preview.filters.as_ref()));
    let Some(preview) = startable(replay) else {
        page.text(operator_text(cluster, &without_own_lines(status::message(replay))));
        add_others(&mut page, cluster, replay);
        return page;
    };
    let now = Timestamp::now();
    if now.duration_since(preview.taken_at.0) > RECENT {
        page.text(format!("As previewed {}:", ago(preview.taken_at.0, now)));
    }
    // A status never quotes the expressions, so they come from the spec.
    for expression in replay.spec.selection.iter().flat_map(|selection| &selection.r#where) {
        page.verbatim(format!("Where: {expression}"));
    }
    if action == Action::Dismiss {
        // A dismissal sends nothing, so of the problems only this one applies.
        for problem in preview.problems.iter().filter(|problem| problem.type_ == ProblemType::ExclusionUnused) {
            add_problem(&mut page, cluster, problem, preview);
        }
        page.text(dismissal(&replay.spec, preview));
    } else {
        for problem in preview.problems.iter().filter(|problem| !is_about_received(problem, preview)) {
            add_problem(&mut page, cluster, problem, preview);
        }
        if let Some(received) = &preview.received {
            add_received(&mut page, cluster, &cluster.queue_of(replay), received);
        }
        page.text(operator_text(cluster, &scope_summary(preview)));
        diffs::add(&mut page, cluster, &replay.spec, preview, listed);
    }
    if preview.edit.is_none() || action == Action::Dismiss {
        sample::add(&mut page, preview, listed);
    }
    add_others(&mut page, cluster, replay);
    if action == Action::Replay {
        page.text(steps(&replay.spec, preview));
        page.text(preview.settlement.map(settlement::in_preview).unwrap_or_default());
    }
    page
}

/// Whether [`add_received`] replaces the problem.
fn is_about_received(problem: &Problem, preview: &Preview) -> bool {
    problem.type_ == ProblemType::AlreadyReplayed
        && problem.subtype.is_none()
        && preview.received.as_ref().is_some_and(|received| problem.message.contains(&received.replay))
}

fn add_received(page: &mut Page, cluster: &Cluster, queue: &QueueId, received: &Received) {
    let Received { messages, replay, offsets } = received;
    let warning = format!(
        "Warning: the group has received {} of these messages since they failed, through the replay {replay}. Sending them again would process them twice.",
        number(*messages)
    );
    page.colored(Tone::Warning, warning);
    if !offsets.is_empty() {
        let dismiss = format!("dismiss {queue} --message {}", uncertain::message_list(offsets));
        hints::add(page, cluster, &[("  Dismiss them instead", dismiss)]);
    }
}

/// Reports the open messages that the preview does not select, and whether messages are still failing.
pub fn add_others(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    let Some(preview) = status::preview(replay) else { return };
    let queue = cluster.queue_of(replay);
    if let Some(others) = preview.other_open {
        page.text(open::others(others));
    }
    if let Some(unconfirmed @ 1..) = preview.other_unconfirmed {
        let list = cluster.command(&format!("messages {queue} --unconfirmed"));
        page.text(format!("Unconfirmed among them: {}.   {list}", number(unconfirmed)));
    }
    if let Some(last) = preview.last_failure_time.as_ref().filter(|_| preview.is_failing_now()) {
        let last = ago(last.0, preview.taken_at.0);
        page.colored(
            Tone::Warning,
            format!("Messages are failing right now, the last one {last}. Later ones are not included."),
        );
    }
}

fn dismissal(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let scope = match &spec.selection {
        None => "every open message",
        Some(selection) if selection.limit.is_some() => "the oldest matches",
        Some(_) => "every match",
    };
    format!("{} would be dismissed: {scope}. Later replays skip them.", counted(preview.messages, "message"))
}

fn add_problem(page: &mut Page, cluster: &Cluster, problem: &Problem, preview: &Preview) {
    let (tone, label) = if problem.blocking { (Tone::Bad, "Blocked") } else { (Tone::Warning, "Warning") };
    page.colored(tone, format!("{label}: {}", operator_text(cluster, &problem.message)));
    page.verbatim(remedies::remedy(problem, preview));
}

/// Returns the operator's summary without what has its own lines: how many messages go where, and which are skipped.
fn scope_summary(preview: &Preview) -> String {
    let rest =
        preview.problems.iter().fold(preview.summary.clone(), |rest, problem| rest.replacen(&problem.message, "", 1));
    let strength = preview.settlement.map(SettlementStrength::explanation);
    without_own_lines(&strength.map_or(rest.clone(), |clause| rest.replace(&format!("; {clause}"), "")))
}

/// Removes what [`add_others`] and [`filter_notes::add`] show on lines of their own.
fn without_own_lines(summary: &str) -> String {
    let parts = summary.split("; ").filter(|part| !part.is_empty() && !part.ends_with(" still open"));
    let parts = parts.filter(|part| !FilterReport::is_note(part));
    sentence(&parts.collect::<Vec<_>>().join("; "))
}

fn steps(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, preview.messages).take(2).collect();
    let tolerance = spec.canary.max_returned;
    let unless = if tolerance.is_zero() {
        "unless a message returns".into()
    } else {
        format!("unless more than {tolerance} return")
    };
    let plan = match sizes[..] {
        [first, _] if first >= spec.canary.max_step_size.into() => {
            format!("Sends {} at a time {unless}", number(first))
        }
        [first, _] => format!("Sends {} first, then doubles each step {unless}", number(first)),
        _ => "Sends all in one step".into(),
    };
    format!("{plan}, up to {} per second.", number(spec.messages_per_second.into()))
}

pub fn confirmation_prompt(spec: &DLQReplaySpec, preview: &Preview, action: Action) -> String {
    let messages = counted(preview.messages, "message");
    let topics = preview.targets.iter().map(|target| target.topic.as_str()).collect::<Vec<_>>().join(", ");
    let has_superseded = preview.problems.iter().any(|problem| problem.type_ == ProblemType::Superseded);
    let skips_unchanged = spec.edit.as_ref().is_some_and(|edit| edit.skip_unchanged);
    let edited = preview.edit.as_ref().map(|edit| format!(", {} edited", number(edit.changed))).unwrap_or_default();
    match (action, spec.on_unsendable == OnUnsendable::Skip || has_superseded || skips_unchanged) {
        (Action::Dismiss, _) => format!("Dismiss {messages} of {}?", spec.dlq_ref.name),
        (_, true) => format!("Send up to {messages} to {topics}{edited}?"),
        (_, false) => format!("Send {messages} to {topics}{edited}?"),
    }
}
