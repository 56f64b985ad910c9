//! Renders a preview, problems first.

use crate::api::{Cluster, status};
use crate::format::terminal::{Page, Tone};
use crate::format::text::{ago, number, plural, sentence};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, OnUnsendable, Preview, Problem, ProblemType};

/// Older previews are shown with their age, because their problems may have been fixed since.
const RECENT: SignedDuration = SignedDuration::from_secs(10);

/// Renders the preview and the command that starts it.
pub fn with_start_command(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = describe(cluster, replay, Action::Replay);
    // A replay's target is immutable, so this problem cannot be fixed.
    let is_unresolvable = |problem: &Problem| problem.type_ == ProblemType::TargetIsDeadLetterTopic;
    if let Some(preview) = startable(replay).filter(|preview| !preview.problems.iter().any(is_unresolvable)) {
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

pub fn describe(cluster: &Cluster, replay: &DLQReplay, action: Action) -> Page {
    let mut page = Page::new();
    let now = Timestamp::now();
    if let Some(old) = startable(replay).filter(|preview| now.duration_since(preview.taken_at.0) > RECENT) {
        page.text(format!("As previewed {}:", ago(old.taken_at.0, now)));
    }
    match startable(replay) {
        None => page.text(sentence(&cluster.with_connection_flags(status::message(replay)))),
        // A dismissal sends nothing, so sending problems do not apply.
        Some(preview) if action == Action::Dismiss => page.text(dismissal(&replay.spec, preview)),
        Some(preview) => {
            for problem in &preview.problems {
                add_problem(&mut page, cluster, problem, preview);
            }
            page.text(cluster.with_connection_flags(&scope_summary(preview))).text(steps(&replay.spec, preview))
        }
    };
    page
}

fn dismissal(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let scope = match &spec.selection {
        None => "every open message",
        Some(selection) if selection.limit.is_some() => "the oldest matches",
        Some(_) => "every match",
    };
    let later = if spec.selection.as_ref().is_some_and(|selection| selection.include_replayed) {
        "A returned message stays open unless its newest dead letter is among them."
    } else {
        "Later replays skip them."
    };
    format!("{} would be dismissed: {scope}. {later}", plural(preview.messages, "message"))
}

fn add_problem(page: &mut Page, cluster: &Cluster, problem: &Problem, preview: &Preview) {
    let (tone, label) = if problem.blocking { (Tone::Bad, "Blocked") } else { (Tone::Warning, "Warning") };
    page.colored(tone, format!("{label}: {}", cluster.with_connection_flags(&problem.message)));
    page.text(match problem.type_ {
        ProblemType::StepTimeoutShort => "  To wait longer: add --step-timeout TIME",
        ProblemType::KeyHashDiffers => "  To choose the hash: add --key-hash HASH",
        _ if !problem.blocking => "",
        ProblemType::OtherReaders => "  To allow them: add --allow-reader GROUP for each",
        ProblemType::NoSettlingGroup => "  Add --group GROUP, or --strategy all-at-once",
        ProblemType::UnknownSource => "  Use --exclude or --source-topic",
        _ if problem.message.contains("trustSources") => "  If it is the same topic: add --trust-source TOPIC",
        _ if problem.message.contains("errorHeaders") => "  Use --exclude or --error-headers drop",
        _ if status::is_skippable(problem, preview) => "  To send the others: add --skip-unsendable",
        _ => "",
    });
}

/// Returns the operator's summary without the problem messages: how many messages go where, and which are skipped.
fn scope_summary(preview: &Preview) -> String {
    let rest =
        preview.problems.iter().fold(preview.summary.clone(), |rest, problem| rest.replacen(&problem.message, "", 1));
    let parts = rest.split("; ").filter(|part| !part.is_empty());
    sentence(&parts.collect::<Vec<_>>().join("; "))
}

fn steps(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, preview.messages).take(2).collect();
    let plan = match sizes[..] {
        [first, _] if first >= spec.canary.max_step_size.into() => {
            format!("Sends {} at a time unless a message returns", number(first))
        }
        [first, _] => format!("Sends {} first, then doubles each step unless a message returns", number(first)),
        _ => "Sends all in one step".into(),
    };
    format!("{plan}, up to {} per second.", number(spec.messages_per_second.into()))
}

pub fn confirmation_prompt(spec: &DLQReplaySpec, preview: &Preview, action: Action) -> String {
    let messages = plural(preview.messages, "message");
    let topics = preview.targets.iter().map(|target| target.topic.as_str()).collect::<Vec<_>>().join(", ");
    let has_superseded = preview.problems.iter().any(|problem| problem.type_ == ProblemType::Superseded);
    match (action, spec.on_unsendable == OnUnsendable::Skip || has_superseded) {
        (Action::Dismiss, _) => format!("Dismiss {messages} of {}?", spec.dlq_ref.name),
        (_, true) => format!("Send up to {messages} to {topics}?"),
        (_, false) => format!("Send {messages} to {topics}?"),
    }
}
