//! A preview in words, problems first.

use crate::api::{Cluster, status};
use crate::format::terminal::{Page, Tone};
use crate::format::text::{ago, counted, number, sentence};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, OnUnsendable, Preview, Problem, ProblemType};

/// An older preview is shown with its age: its problems may be gone.
const FRESH: SignedDuration = SignedDuration::from_secs(10);

/// The preview, and the command that starts it.
pub fn offer(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = tell(cluster, replay, Action::Replay);
    // A replay's target is fixed, so nothing mends that.
    let is_dead_end = |problem: &Problem| problem.type_ == ProblemType::TargetIsDeadLetterTopic;
    if let Some(preview) = open(replay).filter(|preview| !preview.problems.iter().any(is_dead_end)) {
        let label = if status::is_blocked(preview) { "Once that is mended" } else { "Send exactly these" };
        let start = cluster.command(&format!("start {} --token {}", replay.name_any(), preview.token));
        page.text(format!("{label}:\n  {start}"));
    }
    page
}

/// The preview, unless the object has ended, as where nothing is selected.
pub fn open(replay: &DLQReplay) -> Option<&Preview> {
    status::preview(replay).filter(|_| !status::is_over(replay))
}

pub fn tell(cluster: &Cluster, replay: &DLQReplay, action: Action) -> Page {
    let (mut page, now) = (Page::new(), Timestamp::now());
    if let Some(old) = open(replay).filter(|preview| now.duration_since(preview.taken_at.0) > FRESH) {
        page.text(format!("As previewed {}:", ago(old.taken_at.0, now)));
    }
    match open(replay) {
        None => page.text(sentence(&cluster.retold(status::message(replay)))),
        // What would go wrong in sending does not matter to what is not sent.
        Some(preview) if action == Action::Dismiss => page.text(dismissal(&replay.spec, preview)),
        Some(preview) => {
            preview.problems.iter().for_each(|one| problem(&mut page, cluster, one, preview));
            page.text(cluster.retold(&extent(preview))).text(steps(&replay.spec, preview))
        }
    };
    page
}

fn dismissal(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let which = match &spec.selection {
        None => "all that are open",
        Some(selection) if selection.limit.is_some() => "the oldest that match",
        Some(_) => "all that match",
    };
    let later = match spec.selection.as_ref().is_some_and(|selection| selection.include_replayed) {
        true => "A message that came back stays open unless its newest dead letter is among them.",
        false => "Later replays leave them out.",
    };
    format!("{} would be marked as handled: {which}. {later}", counted(preview.messages, "message"))
}

fn problem(page: &mut Page, cluster: &Cluster, problem: &Problem, preview: &Preview) {
    let (tone, label) = if problem.blocking { (Tone::Bad, "Blocked") } else { (Tone::Warning, "Warning") };
    page.toned(tone, format!("{label}: {}", cluster.retold(&problem.message)));
    page.text(match problem.type_ {
        ProblemType::StepTimeoutShort => "  To wait longer: add --step-timeout TIME",
        ProblemType::KeyHashDiffers => "  The flag for that is --key-hash",
        _ if !problem.blocking => "",
        ProblemType::OtherReaders => "  If they may: add --allow-reader GROUP for each",
        ProblemType::NoSettlingGroup => "  Add --group GROUP, or --strategy all-at-once",
        ProblemType::UnknownSource => "  The flags for that are --exclude and --source-topic",
        _ if problem.message.contains("trustSources") => "  The flag for that is --trust-source TOPIC",
        _ if problem.message.contains("errorHeaders") => "  The flags for that are --exclude and --error-headers drop",
        _ if status::is_skippable(problem, preview) => "  To send the others: add --skip-unsendable",
        _ => "",
    });
}

/// The summary without its problems: how many go where, and what is left out.
fn extent(preview: &Preview) -> String {
    let rest = preview.problems.iter().fold(preview.summary.clone(), |rest, told| rest.replacen(&told.message, "", 1));
    let parts = rest.split("; ").filter(|part| !part.is_empty());
    sentence(&parts.collect::<Vec<_>>().join("; "))
}

fn steps(spec: &DLQReplaySpec, preview: &Preview) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, preview.messages).take(2).collect();
    let how = match sizes[..] {
        [first, _] if first >= spec.canary.max_step_size.into() => {
            format!("{} at a time while none comes back", number(first))
        }
        [first, _] => format!("{} first, then larger steps while none comes back", number(first)),
        _ => "All in one step".into(),
    };
    format!("{how}, up to {} a second.", number(spec.messages_per_second.into()))
}

pub fn question(spec: &DLQReplaySpec, preview: &Preview, action: Action) -> String {
    let messages = counted(preview.messages, "message");
    let topics = preview.targets.iter().map(|target| target.topic.as_str()).collect::<Vec<_>>().join(", ");
    let has_superseded = preview.problems.iter().any(|problem| problem.type_ == ProblemType::Superseded);
    match (action, spec.on_unsendable == OnUnsendable::Skip || has_superseded) {
        (Action::Dismiss, _) => format!("Dismiss {messages} of {}?", spec.dlq_ref.name),
        (_, true) => format!("Send up to {messages} to {topics}?"),
        (_, false) => format!("Send {messages} to {topics}?"),
    }
}
