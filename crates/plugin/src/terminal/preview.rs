//! Renders a preview, problems first.

use super::{diffs, filter_notes, hints, sample};
use crate::api::{Cluster, QueueId, status};
use crate::failure::sentence;
use crate::terminal::{Page, Tone};
use crate::views::{
    offer::stop_condition,
    open,
    problems::{self, ProblemView},
    settlement,
    text::{ago, counted, number, pluralize},
};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::dlq_query::Message;
use redrive_api::{
    DLQReplay, DLQReplaySpec, OnUnsendable, Operation, Preview, Problem, ProblemKind, Received,
    Setting, Strategy, addresses,
};
use std::collections::VecDeque;

/// Older previews are shown with their age, because their problems may have been fixed since.
const RECENT: SignedDuration = SignedDuration::from_secs(10);

/// Renders the preview and the command that starts it.
pub fn with_start_command(cluster: &Cluster, replay: &DLQReplay, listed: &[Message]) -> Page {
    if replay.spec.reopen {
        let mut page = describe(cluster, replay, Operation::Reopen, listed);
        if let Some(preview) = startable(replay) {
            let start = cluster.command(&format!(
                "start {} --token {}",
                replay.name_any(),
                preview.token
            ));
            page.text(format!("To reopen exactly these messages:\n  {start}"));
        }
        return page;
    }
    let mut page = describe(cluster, replay, Operation::Replay, listed);
    if let Some(preview) = startable(replay)
        && !preview.problems.iter().any(Problem::needs_new_preview)
    {
        let label = if status::is_blocked(preview) {
            "After the fix, or with the flags to add"
        } else {
            "To send exactly these messages"
        };
        let start = cluster.command(&format!(
            "start {}{}",
            replay.name_any(),
            preview.token_flag()
        ));
        page.text(format!("{label}:\n  {start}"));
    }
    page
}

/// Returns the preview unless the object has already finished, as it does when nothing is selected.
pub fn startable(replay: &DLQReplay) -> Option<&Preview> {
    if status::is_finished(replay) {
        None
    } else {
        status::preview(replay)
    }
}

/// `listed` holds the result of [`sample::read`], or nothing to leave out the keys.
pub fn describe(
    cluster: &Cluster,
    replay: &DLQReplay,
    operation: Operation,
    listed: &[Message],
) -> Page {
    let mut page = Page::new();
    let report = status::preview(replay).and_then(problems::filter_report);
    filter_notes::add(&mut page, report.as_ref());
    let Some(preview) = startable(replay) else {
        match status::preview(replay) {
            Some(preview) if preview.messages == 0 && preview.scope.is_some() => {
                add_problems(&mut page, cluster, preview);
                add_scope(&mut page, cluster, preview);
            }
            _ => {
                page.text(cluster.with_connection_flags(&sentence(status::cause(replay))));
            }
        }
        add_others(&mut page, cluster, replay);
        return page;
    };
    let now = Timestamp::now();
    if now.duration_since(preview.taken_at.0) > RECENT {
        page.text(format!("As previewed {}:", ago(preview.taken_at.0, now)));
    }
    // A status never quotes the expressions, so they come from the spec.
    for expression in replay
        .spec
        .selection
        .iter()
        .flat_map(|selection| &selection.r#where)
    {
        page.verbatim(format!("Where: {expression}"));
    }
    if operation != Operation::Replay {
        for problem in preview
            .problems
            .iter()
            .filter(|problem| problem.concerns(operation))
        {
            add_problem(&mut page, cluster, &ProblemView::new(problem));
        }
        page.text(if operation == Operation::Reopen {
            reopening(preview)
        } else {
            dismissal(&replay.spec, preview)
        });
    } else {
        add_problems(&mut page, cluster, preview);
        if let Some(received) = &preview.received {
            add_received(&mut page, cluster, &cluster.queue_of(replay), received);
        }
        add_scope(&mut page, cluster, preview);
        diffs::add(&mut page, cluster, &replay.spec, preview, listed);
    }
    if preview.edit.is_none() || operation != Operation::Replay {
        sample::add(&mut page, preview, operation, listed);
    }
    add_others(&mut page, cluster, replay);
    page.colored(
        Tone::Warning,
        problems::recent_failure(preview, operation).unwrap_or_default(),
    );
    if operation == Operation::Replay && !status::is_blocked(preview) {
        if replay.spec.strategy != Strategy::Canary || !replay.spec.canary.max_returned.is_zero() {
            page.text(steps(&replay.spec, preview));
        }
        page.text(
            preview
                .settlement
                .map(settlement::in_preview)
                .unwrap_or_default(),
        );
    }
    page
}

/// Renders only the problems, except for the kinds that the user has just seen in a `wider`
/// preview.
pub fn warnings(cluster: &Cluster, preview: &Preview, wider: Option<&Preview>) -> Page {
    let seen = Vec::from_iter(
        wider
            .iter()
            .flat_map(|wider| &wider.problems)
            .map(Problem::name),
    );
    let mut preview = preview.clone();
    preview
        .problems
        .retain(|problem| !seen.contains(&problem.name()));
    let mut page = Page::new();
    add_problems(&mut page, cluster, &preview);
    page
}

fn add_received(page: &mut Page, cluster: &Cluster, queue: &QueueId, received: &Received) {
    let Received {
        messages,
        replay,
        offsets,
    } = received;
    let warning = format!(
        "Warning: the group has received {} of these messages since they failed, through the \
         replay {replay}. Sending them again would process them twice.",
        number(*messages)
    );
    page.colored(Tone::Warning, warning);
    if !offsets.is_empty() {
        let dismiss = format!(
            "dismiss {queue} --unconfirmed --message {}",
            addresses(offsets)
        );
        hints::add(page, cluster, &[("  Dismiss them instead", dismiss)]);
    }
}

/// Reports the open messages that the preview does not select.
pub fn add_others(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    let Some(preview) = status::preview(replay) else {
        return;
    };
    let queue = cluster.queue_of(replay);
    if let Some(others) = preview
        .other_open
        .filter(|others| *others > 0 || preview.messages == 0)
    {
        page.text(open::others(others));
    }
    if preview.messages == 0 {
        hints::add_unconfirmed(
            page,
            cluster,
            &queue,
            preview.other_unconfirmed.unwrap_or(0),
        );
    } else if let Some(unconfirmed @ 1..) = preview.other_unconfirmed {
        let list = cluster.command(&format!("messages {queue} --unconfirmed"));
        page.text(format!(
            "Unconfirmed among them: {}.   {list}",
            number(unconfirmed)
        ));
    }
}

fn dismissal(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let scope = match &spec.selection {
        None => ": every open message",
        Some(selection) if selection.limit.is_some() => ": the oldest matches",
        Some(_) => "",
    };
    format!(
        "{} would be dismissed{scope}. Later replays skip {}.",
        counted(preview.messages, "message"),
        pluralize(preview.messages, "<it|them>")
    )
}

fn reopening(preview: &Preview) -> String {
    let criteria = preview.criteria.as_deref().unwrap_or_default();
    let notes = preview.reopening.unwrap_or_default().notes().join(". ");
    format!(
        "{} would be reopened: {criteria}. {notes}.",
        counted(preview.messages, "message")
    )
}

/// A remedy for several problems follows the last of them.
fn add_problems(page: &mut Page, cluster: &Cluster, preview: &Preview) {
    let mut views = VecDeque::from_iter(problems::of_preview(preview));
    while let Some(mut view) = views.pop_front() {
        let later = Vec::from_iter(
            views
                .iter()
                .flat_map(|later| &later.remedies)
                .map(|remedy| (&remedy.settings, &remedy.command)),
        );
        view.remedies
            .retain(|remedy| !later.contains(&(&remedy.settings, &remedy.command)));
        add_problem(page, cluster, &view);
    }
}

pub fn add_problem(page: &mut Page, cluster: &Cluster, view: &ProblemView<'_>) {
    let (tone, label) = if view.problem.blocking {
        (Tone::Bad, "Blocked")
    } else {
        (Tone::Warning, "Warning")
    };
    page.colored(
        tone,
        format!("{label}: {}", cluster.with_connection_flags(&view.text)),
    );
    for remedy in &view.remedies {
        if let Some(command) = &remedy.command {
            page.verbatim(format!("  To {}:", remedy.description));
            page.verbatim(format!("    {}", cluster.with_connection_flags(command)));
            continue;
        }
        let flags: Vec<_> = remedy.settings.iter().map(Setting::as_flags).collect();
        // `start` and `rest` do not take the flags that need a new preview.
        let how = if remedy.keeps_preview() {
            "add"
        } else {
            "start over with"
        };
        page.verbatim(format!(
            "  To {}: {how} {}",
            remedy.description,
            flags.join(" ")
        ));
    }
}

/// Says how many messages go where, and which are skipped. A stored preview may have only a
/// summary, which repeats the problems.
fn add_scope(page: &mut Page, cluster: &Cluster, preview: &Preview) {
    page.text(cluster.with_connection_flags(&sentence(
        preview.scope.as_ref().unwrap_or(&preview.summary),
    )));
}

fn steps(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, preview.messages)
        .take(2)
        .collect();
    let first_step = sizes.first().copied().unwrap_or(0);
    let unless = stop_condition(spec.canary.max_returned, first_step);
    let rate = format!(
        "up to {} per second",
        number(spec.messages_per_second.into())
    );
    let plan = match sizes[..] {
        [first, _] if first >= spec.canary.max_step_size.into() => {
            format!("{} at a time", number(first))
        }
        [first, _] => format!("{} first, then at most doubles each step", number(first)),
        _ => return format!("Sends all in one step, {rate}."),
    };
    format!("Sends {plan}, {rate}. Stops if {unless}.")
}

/// Ends a question with the replay's tolerance, if it has one.
pub fn tolerance_clause(spec: &DLQReplaySpec) -> String {
    if spec.canary.max_returned.is_zero() {
        String::new()
    } else {
        format!(", tolerating {}", spec.canary.max_returned)
    }
}

fn target_names(preview: &Preview) -> String {
    Vec::from_iter(preview.targets.iter().map(|target| target.topic.as_str())).join(", ")
}

/// Asks about the `others` that remain without the blocked messages.
pub fn others_prompt(spec: &DLQReplaySpec, preview: &Preview, others: i64) -> String {
    let others = pluralize(others, &format!("<message|{} messages>", number(others)));
    let (topics, unless) = (target_names(preview), tolerance_clause(spec));
    format!("Send the other {others} to {topics}{unless}?")
}

pub fn confirmation_prompt(
    spec: &DLQReplaySpec,
    preview: &Preview,
    operation: Operation,
) -> String {
    let messages = counted(preview.messages, "message");
    let topics = target_names(preview);
    let has_superseded = preview
        .problems
        .iter()
        .any(|problem| problem.is(ProblemKind::Superseded));
    let unless = tolerance_clause(spec);
    let skips_unchanged = spec.edit.as_ref().is_some_and(|edit| edit.skip_unchanged);
    let edited = preview
        .edit
        .as_ref()
        .map(|edit| format!(", {} edited", number(edit.changed)))
        .unwrap_or_default();
    match (
        operation,
        spec.on_unsendable == OnUnsendable::Skip || has_superseded || skips_unchanged,
    ) {
        (Operation::Dismiss, _) => format!("Dismiss {messages} of {}?", spec.dlq_ref.name),
        (Operation::Reopen, _) => format!("Reopen {messages} of {}?", spec.dlq_ref.name),
        (_, true) => format!("Send up to {messages} to {topics}{edited}{unless}?"),
        (_, false) => format!("Send {messages} to {topics}{edited}{unless}?"),
    }
}
