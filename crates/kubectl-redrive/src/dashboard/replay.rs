//! The page of a running or finished replay.

use super::charts::Bar;
use super::context::RequestContext;
use super::page::Page;
use super::view::{self, Tone};
use super::{actions, events, messages, preview};
use crate::api::{OPERATOR_TIMEOUT, Permission, Scope, status};
use crate::failure::Failure;
use crate::format::summary;
use crate::format::text::{duration, number};
use askama::Template;
use jiff::Timestamp;
use redrive_api::{Action, DLQReplay, Progress, Step, StepVerdict, outcome::Reason};
use std::collections::BTreeSet;

const MAX_PAST_STEPS: usize = 7;
const MAX_PLANNED_STEPS: usize = 5;
const MAX_RETURNED: usize = 10;
const MAX_RATE: i32 = 1_000_000;

#[derive(Template)]
#[template(path = "replay.html")]
struct ReplayPage<'a> {
    context: &'a RequestContext,
    replay: &'a DLQReplay,
    title: String,
    tone: Tone,
    headline: String,
    detail: String,
    /// The operator's status message.
    message: Option<String>,
    counts: Vec<(Tone, &'static str, String)>,
    steps: Vec<StepRow>,
    later_steps: usize,
    /// The causes of the returned messages.
    causes: Option<String>,
    sample: Option<String>,
    properties: Vec<(&'static str, String)>,
    actions: Actions,
    denial: Option<String>,
    commands: Vec<String>,
}

enum Actions {
    Control { url: String, unsent: String, slower: i32, faster: i32 },
    Rest { url: String, remaining: String },
    Unavailable,
}

struct StepRow {
    number: i32,
    size: String,
    bar: Bar,
    tone: Tone,
    label: String,
}

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    let replay = context.cluster.replay(&context.name).await?;
    match status::preview(&replay) {
        Some(preview) if replay.spec.action == Action::Preview && !status::is_finished(&replay) => {
            preview::page(&context, &replay, preview).await
        }
        _ => progress(&context, &replay).await,
    }
}

async fn progress(context: &RequestContext, replay: &DLQReplay) -> Result<Page, Failure> {
    let spec = &replay.spec;
    let queue = &replay.spec.dlq_ref.name;
    let now = Timestamp::now();
    let permission =
        if status::is_finished(replay) { Permission::Preview } else { Permission::for_action(spec.action, spec) };
    let (denial, read_denial) = tokio::try_join!(
        context.missing_permission(permission, queue),
        context.missing_permission(Permission::ReadMessages, queue)
    )?;
    let returned = replay.status.as_ref().map(|status| status.returned.as_slice()).unwrap_or_default();
    let dead_letters = returned.iter().take(MAX_RETURNED).map(|entry| status::returned_dead_letter(replay, entry));
    let causes: BTreeSet<_> = returned.iter().map(|entry| view::cause(entry.cause)).collect();
    let (headline, detail) = headline(replay, now);
    let (steps, later_steps) = steps(replay);
    let actions = actions(replay);
    let queue_path = view::queue_path(&context.cluster.namespace, queue);
    let mut page = ReplayPage {
        context,
        replay,
        title: title(replay),
        tone: if returned.is_empty() { Tone::for_reason(status::reason(replay)) } else { Tone::Attention },
        headline,
        detail,
        message: message(context, replay, now),
        counts: counts(replay),
        steps,
        later_steps,
        causes: (!causes.is_empty()).then(|| Vec::from_iter(causes).join(". ")),
        sample: if read_denial.is_none() { messages::sample_url(&queue_path, dead_letters) } else { None },
        properties: properties(replay),
        commands: commands(context, replay, &actions),
        denial: if matches!(actions, Actions::Unavailable) { None } else { denial },
        actions,
    };
    if matches!(page.actions, Actions::Rest { .. }) && is_superseded(context, replay).await {
        page.headline = "Nothing is open now.".into();
        page.detail = "This page shows how the replay ended.".into();
        page.tone = Tone::Plain;
        page.commands = commands(context, replay, &Actions::Unavailable);
        page.actions = Actions::Unavailable;
        page.denial = None;
    }
    Page::new(&page.title, events::url_for_replay(&context.cluster, replay), &page)
}

/// Returns whether a later replay or dismissal handled the remaining messages. Returns false if that cannot be checked.
async fn is_superseded(context: &RequestContext, replay: &DLQReplay) -> bool {
    let is_watched = replay.status.as_ref().and_then(|status| status.watch.as_ref()).is_some_and(|watch| watch.active);
    let result =
        tokio::try_join!(context.cluster.queue(&replay.spec.dlq_ref.name), context.cluster.replays(Scope::Namespace));
    let Ok((queue, replays)) = result else { return false };
    // An open count of zero is not enough, because the queue's status may predate the end of this replay.
    let is_later_success = |other: &&DLQReplay| {
        other.metadata.creation_timestamp > replay.metadata.creation_timestamp
            && matches!(status::reason(other), Some(Reason::AllSettled | Reason::Dismissed))
    };
    !is_watched && queue.open_count() == Some(0) && queue.replays(&replays).iter().any(is_later_success)
}

fn title(replay: &DLQReplay) -> String {
    let Progress { selected, skipped, sent, returned, dismissed, .. } = status::progress(replay);
    let to = view::to_topics(&view::targets(replay));
    match (replay.spec.action, status::is_finished(replay)) {
        (_, false) if status::preview(replay).is_none() => "Preparing the preview".into(),
        (Action::Preview, true) => "This preview has ended".into(),
        (Action::Dismiss, false) => format!("Dismissing {}", view::messages(selected)),
        (Action::Dismiss, true) => format!("Dismissed {}", view::messages(dismissed.unwrap_or(0))),
        (_, false) => format!("Replaying {}{to}", view::messages(selected - skipped)),
        (_, true) if returned > 0 => format!("{} returned", view::messages(returned)),
        (_, true) if sent == selected => format!("Replayed {}{to}", view::messages(sent)),
        (_, true) => format!("Replayed {} of {}{to}", number(sent), view::messages(selected)),
    }
}

/// Returns a headline, which screen readers announce on every change, and its explanation.
fn headline(replay: &DLQReplay, now: Timestamp) -> (String, String) {
    let progress = status::progress(replay);
    let steps = status::steps(replay);
    let plain = |headline: &str, detail: &str| (headline.to_owned(), detail.to_owned());
    match (status::reason(replay), steps.last()) {
        _ if !status::is_observed(replay) && replay.spec.cancel => {
            plain("Waiting for the operator.", "Cancellation was requested.")
        }
        _ if !status::is_observed(replay) => plain("Waiting for the operator.", ""),
        _ if progress.returned > 0 => plain("Fix the consumer first.", "Nothing more is sent."),
        (Some(Reason::Previewing), _) => plain("Nothing is sent yet.", ""),
        (Some(Reason::Suspended), _) => plain("Paused.", "Nothing more is sent until the replay is resumed."),
        (Some(Reason::AllSettled), _) => plain("Done.", "No messages returned."),
        (Some(Reason::Sending | Reason::Settling), Some(step)) => {
            let all = status::planned_steps(&replay.spec, progress.selected - progress.skipped).count() as i64;
            (format!("Step {} of {}.", step.number, number(all.max(step.number.into()))), current_step(step, now))
        }
        (Some(reason), _) => (format!("{}.", view::capitalize(summary::reason_label(reason))), String::new()),
        (None, _) => (format!("{}.", view::capitalize(&summary::brief(replay))), String::new()),
    }
}

fn current_step(step: &Step, now: Timestamp) -> String {
    match (step.deadline.as_ref().filter(|deadline| deadline.0 > now), step.sent - step.settled - step.returned) {
        (Some(deadline), pending @ 1..) if step.sent == step.size => {
            format!(
                "The consumers have {} left for {}.",
                duration(deadline.0.duration_since(now)),
                view::messages(pending)
            )
        }
        _ => format!("{} of its {} sent.", number(step.sent), view::messages(step.size)),
    }
}

fn message(context: &RequestContext, replay: &DLQReplay, now: Timestamp) -> Option<String> {
    if !status::is_observed(replay) {
        let is_late = status::idle_time(replay, now) > OPERATOR_TIMEOUT;
        return is_late.then(|| context.cluster.operator_timeout().message);
    }
    Some(view::sentence(&context.cluster.with_connection_flags(status::message(replay))))
        .filter(|message| !message.is_empty())
}

/// Returns the labeled counts, which add up to the number of selected messages.
fn counts(replay: &DLQReplay) -> Vec<(Tone, &'static str, String)> {
    if replay.spec.action != Action::Replay {
        return Vec::new();
    }
    let progress = status::progress(replay);
    let pending = if status::is_finished(replay) { "Sent, not confirmed" } else { "In progress" };
    // During a replay, every send briefly puts messages in doubt, so they are shown as in progress.
    let (in_flight, in_doubt) =
        if status::is_finished(replay) { (0, progress.in_doubt) } else { (progress.in_doubt, 0) };
    let main = [
        (Tone::Good, "Settled", progress.settled),
        (
            Tone::Running,
            pending,
            (progress.sent - progress.settled - progress.returned - progress.expired).max(0) + in_flight,
        ),
        (Tone::Attention, "Returned", progress.returned),
    ];
    let optional = [
        ("Skipped", progress.skipped),
        ("Possibly sent", progress.uncertain + in_doubt),
        ("Deleted before settled", progress.expired),
    ];
    let optional =
        optional.into_iter().filter(|(_, count)| *count > 0).map(|(label, count)| (Tone::Plain, label, count));
    let unsent = (Tone::Pending, "Not sent", progress.remaining);
    let main = main
        .into_iter()
        .filter(|(tone, _, count)| *tone != Tone::Running || *count > 0 || !status::is_finished(replay));
    main.chain([unsent]).chain(optional).map(|(tone, label, count)| (tone, label, number(count))).collect()
}

/// Returns rows for the latest and the upcoming steps, and the number of steps after those.
fn steps(replay: &DLQReplay) -> (Vec<StepRow>, usize) {
    let progress = status::progress(replay);
    let past = status::steps(replay);
    let past = &past[past.len().saturating_sub(MAX_PAST_STEPS)..];
    let last = past.last().map_or(0, |step| step.number);
    let has_remaining = replay.spec.action == Action::Replay && progress.remaining > 0;
    let messages = if has_remaining { progress.selected - progress.skipped } else { 0 };
    let mut planned = status::planned_steps(&replay.spec, messages).skip(last as usize);
    let upcoming: Vec<_> = planned.by_ref().take(MAX_PLANNED_STEPS).collect();
    let scale = past.iter().map(|step| step.size).chain(upcoming.iter().copied()).max().unwrap_or(1);
    let past_rows = past.iter().map(|step| {
        let (tone, label) = verdict(step);
        let bar = Bar::new(step.size, step.sent, step.settled, step.returned, scale);
        StepRow { number: step.number, size: number(step.size), bar, tone, label }
    });
    let upcoming = upcoming.into_iter().zip(last + 1..).map(|(size, next)| {
        let bar = Bar::new(size, 0, 0, 0, scale);
        StepRow { number: next, size: number(size), bar, tone: Tone::Plain, label: String::new() }
    });
    (past_rows.chain(upcoming).collect(), planned.count())
}

fn verdict(step: &Step) -> (Tone, String) {
    match step.verdict {
        _ if step.returned > 0 => (Tone::Attention, format!("{} returned", number(step.returned))),
        Some(StepVerdict::Settled) => (Tone::Plain, "Settled".into()),
        Some(StepVerdict::Unchecked) => (Tone::Plain, "Not checked".into()),
        Some(_) => (Tone::Plain, format!("{} settled", number(step.settled))),
        None => (Tone::Running, format!("{} settled", number(step.settled))),
    }
}

fn properties(replay: &DLQReplay) -> Vec<(&'static str, String)> {
    let spec = &replay.spec;
    let ended = replay.status.as_ref().and_then(|status| status.completion_time.as_ref());
    let rate =
        (spec.action == Action::Replay).then(|| format!("{} per second", number(spec.messages_per_second.into())));
    let has_started = replay.status.as_ref().is_some_and(|status| status.start_time.is_some());
    vec![
        (if has_started { "Started" } else { "Created" }, view::started(replay)),
        ("Ended", ended.map(|time| view::ago(time.0)).unwrap_or_default()),
        ("Reason", spec.reason.clone().unwrap_or_default()),
        ("Messages", status::preview(replay).map(view::describe_selection).unwrap_or_default()),
        ("Rate", rate.unwrap_or_default()),
        (
            "Time left",
            match status::time_left(replay) {
                Some(left) => format!("About {}", duration(left)),
                // Keep the row, so that the buttons below it do not move.
                None if status::is_running(replay) => "Unknown".into(),
                None => String::new(),
            },
        ),
    ]
}

fn actions(replay: &DLQReplay) -> Actions {
    let progress = status::progress(replay);
    let rate = replay.spec.messages_per_second;
    let url = |action| actions::url(replay, action, replay.spec.action);
    match progress.remaining + progress.returned + progress.skipped {
        _ if status::is_running(replay) && replay.spec.cancel => Actions::Unavailable,
        _ if status::is_running(replay) => {
            let slower = (rate / 2).max(1);
            let faster = (rate * 2).min(MAX_RATE);
            Actions::Control { url: url("steer"), unsent: number(progress.remaining), slower, faster }
        }
        remaining @ 1.. if replay.spec.action != Action::Preview && is_remainder_known(replay) => {
            Actions::Rest { url: url("rest"), remaining: number(remaining) }
        }
        _ => Actions::Unavailable,
    }
}

fn is_remainder_known(replay: &DLQReplay) -> bool {
    let has_limit = replay.spec.selection.as_ref().is_some_and(|selection| selection.limit.is_some());
    let has_owner = replay.status.as_ref().is_some_and(|status| status.owner.is_some());
    status::reason(replay) != Some(Reason::LedgerLost) && (has_owner || !has_limit)
}

fn commands(context: &RequestContext, replay: &DLQReplay, actions: &Actions) -> Vec<String> {
    let name = &context.name;
    let pause = if replay.spec.suspend { "resume" } else { "pause" };
    let available = match actions {
        Actions::Control { slower, .. } => {
            vec![format!("{pause} {name}"), format!("rate {name} {slower}"), format!("cancel {name}")]
        }
        Actions::Rest { .. } => vec![format!("rest {name}")],
        Actions::Unavailable => Vec::new(),
    };
    [format!("status {name}")].iter().chain(&available).map(|words| context.cluster.command(words)).collect()
}
