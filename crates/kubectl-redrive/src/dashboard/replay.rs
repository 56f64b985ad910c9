//! The page of a replay that runs or has ended.

use super::charts::Bar;
use super::context::Visit;
use super::page::Page;
use super::view::{self, Tone};
use super::{actions, events, messages, preview};
use crate::api::{OPERATOR_TIMEOUT, Right, Scope, queue, status};
use crate::failure::Failure;
use crate::format::summary;
use crate::format::text::{number, span};
use askama::Template;
use jiff::Timestamp;
use redrive_api::{Action, DLQReplay, Progress, Step, StepVerdict, outcome::Reason};
use std::collections::BTreeSet;

const STEPS_BEHIND: usize = 7;
const STEPS_AHEAD: usize = 5;
const RETURNED: usize = 10;
const FASTEST: i32 = 1_000_000;

#[derive(Template)]
#[template(path = "replay.html")]
struct Replay<'a> {
    visit: &'a Visit,
    replay: &'a DLQReplay,
    title: String,
    tone: Tone,
    lead: String,
    detail: String,
    /// The operator's own words.
    message: Option<String>,
    figures: Vec<(Tone, &'static str, String)>,
    steps: Vec<StepRow>,
    later_steps: usize,
    /// Why messages came back.
    causes: Option<String>,
    sample: Option<String>,
    facts: Vec<(&'static str, String)>,
    offer: Offer,
    missing: Option<String>,
    commands: Vec<String>,
}

enum Offer {
    Steer { address: String, unsent: String, slower: i32, faster: i32 },
    Rest { address: String, left: String },
    Nothing,
}

struct StepRow {
    number: i32,
    size: String,
    bar: Bar,
    tone: Tone,
    told: String,
}

pub async fn page(visit: Visit) -> Result<Page, Failure> {
    let replay = visit.cluster.replay(&visit.name).await?;
    match status::preview(&replay) {
        Some(seen) if replay.spec.action == Action::Preview && !status::is_over(&replay) => {
            preview::page(&visit, &replay, seen).await
        }
        _ => progress(&visit, &replay).await,
    }
}

async fn progress(visit: &Visit, replay: &DLQReplay) -> Result<Page, Failure> {
    let (spec, queue, now) = (&replay.spec, &replay.spec.dlq_ref.name, Timestamp::now());
    let right = if status::is_over(replay) { Right::Preview } else { Right::to(spec.action, spec) };
    let (missing, no_reading) =
        tokio::try_join!(visit.missing(right, queue), visit.missing(Right::ReadMessages, queue))?;
    let returned = replay.status.as_ref().map(|status| status.returned.as_slice()).unwrap_or_default();
    let letters = returned.iter().take(RETURNED).map(|one| status::returned_letter(replay, one));
    let causes: BTreeSet<_> = returned.iter().map(|one| view::cause(one.cause)).collect();
    let ((lead, detail), (steps, later_steps), offer) = (lead(replay, now), steps(replay), offer(replay));
    let mut page = Replay {
        visit,
        replay,
        title: title(replay),
        tone: if returned.is_empty() { Tone::of(status::reason(replay)) } else { Tone::Needs },
        lead,
        detail,
        message: message(visit, replay, now),
        figures: figures(replay),
        steps,
        later_steps,
        causes: (!causes.is_empty()).then(|| Vec::from_iter(causes).join(". ")),
        sample: messages::sample_address(&view::queue_path(&visit.cluster.namespace, queue), letters)
            .filter(|_| no_reading.is_none()),
        facts: facts(replay),
        commands: commands(visit, replay, &offer),
        missing: missing.filter(|_| !matches!(offer, Offer::Nothing)),
        offer,
    };
    if matches!(page.offer, Offer::Rest { .. }) && is_overtaken(visit, replay).await {
        (page.lead, page.detail) = ("Nothing is open now.".into(), "This page shows how the replay ended.".into());
        (page.tone, page.commands) = (Tone::Plain, commands(visit, replay, &Offer::Nothing));
        (page.offer, page.missing) = (Offer::Nothing, None);
    }
    Page::new(&page.title, events::of_replay(&visit.cluster, replay), &page)
}

/// Whether what it left was dealt with since. Where that can't be seen, its advice stands.
async fn is_overtaken(visit: &Visit, replay: &DLQReplay) -> bool {
    let is_watched = replay.status.as_ref().and_then(|status| status.watch.as_ref()).is_some_and(|watch| watch.active);
    let all = tokio::try_join!(visit.cluster.queue(&replay.spec.dlq_ref.name), visit.cluster.replays(Scope::Namespace));
    all.is_ok_and(|(dlq, all)| {
        // A queue's figures may be older than this replay's end.
        let has_followed = |other: &&DLQReplay| {
            other.metadata.creation_timestamp > replay.metadata.creation_timestamp
                && matches!(status::reason(other), Some(Reason::AllSettled | Reason::Dismissed))
        };
        !is_watched && queue::open(&dlq) == Some(0) && queue::replays(&dlq, &all).iter().any(has_followed)
    })
}

fn title(replay: &DLQReplay) -> String {
    let Progress { selected, skipped, sent, returned, dismissed, .. } = status::progress(replay);
    let to = view::to(&view::targets(replay));
    match (replay.spec.action, status::is_over(replay)) {
        (_, false) if status::preview(replay).is_none() => "Looking at the messages".into(),
        (Action::Preview, true) => "This preview has ended".into(),
        (Action::Dismiss, false) => format!("Dismissing {}", view::messages(selected)),
        (Action::Dismiss, true) => format!("Dismissed {}", view::messages(dismissed.unwrap_or(0))),
        (_, false) => format!("Replaying {}{to}", view::messages(selected - skipped)),
        (_, true) if returned > 0 => format!("{} came back", view::messages(returned)),
        (_, true) if sent == selected => format!("Replayed {}{to}", view::messages(sent)),
        (_, true) => format!("Replayed {} of {}{to}", number(sent), view::messages(selected)),
    }
}

/// What matters, which a screen reader is told at each change, and what explains it.
fn lead(replay: &DLQReplay, now: Timestamp) -> (String, String) {
    let (progress, steps) = (status::progress(replay), status::steps(replay));
    let plain = |lead: &str, detail: &str| (lead.to_owned(), detail.to_owned());
    match (status::reason(replay), steps.last()) {
        _ if !status::is_heard(replay) && replay.spec.cancel => {
            plain("Waiting for the operator.", "It is asked to cancel.")
        }
        _ if !status::is_heard(replay) => plain("Waiting for the operator.", ""),
        _ if progress.returned > 0 => plain("Mend the consumer first.", "Nothing more is sent."),
        (Some(Reason::Previewing), _) => plain("Nothing is sent yet.", ""),
        (Some(Reason::Suspended), _) => plain("Paused.", "Nothing more is sent until somebody resumes it."),
        (Some(Reason::AllSettled), _) => plain("Done.", "None came back."),
        (Some(Reason::Sending | Reason::Settling), Some(step)) => {
            let all = status::planned_steps(&replay.spec, progress.selected - progress.skipped).count() as i64;
            (format!("Step {} of {}.", step.number, number(all.max(step.number.into()))), in_hand(step, now))
        }
        (reason, _) => (
            format!("{}.", view::capital(&reason.map_or(summary::brief(replay), |of| summary::word(of).into()))),
            String::new(),
        ),
    }
}

fn in_hand(step: &Step, now: Timestamp) -> String {
    match (step.deadline.as_ref().filter(|deadline| deadline.0 > now), step.sent - step.settled - step.returned) {
        (Some(deadline), open @ 1..) if step.sent == step.size => {
            format!("The consumers have {} left for {}.", span(deadline.0.duration_since(now)), view::messages(open))
        }
        _ => format!("{} of its {} sent.", number(step.sent), view::messages(step.size)),
    }
}

fn message(visit: &Visit, replay: &DLQReplay, now: Timestamp) -> Option<String> {
    if !status::is_heard(replay) {
        let is_late = status::quiet(replay, now) > OPERATOR_TIMEOUT;
        return is_late.then(|| visit.cluster.operator_is_silent().message);
    }
    Some(view::sentence(&visit.cluster.retold(status::message(replay)))).filter(|message| !message.is_empty())
}

/// They add up to what was selected.
fn figures(replay: &DLQReplay) -> Vec<(Tone, &'static str, String)> {
    if replay.spec.action != Action::Replay {
        return Vec::new();
    }
    let of = status::progress(replay);
    let open = if status::is_over(replay) { "Sent, not seen done" } else { "With the consumers" };
    // While it runs, some are in doubt for a moment with every send.
    let (on_the_way, in_doubt) = if status::is_over(replay) { (0, of.in_doubt) } else { (of.in_doubt, 0) };
    let usual = [
        (Tone::Good, "Done", of.settled),
        (Tone::Running, open, (of.sent - of.settled - of.returned - of.expired).max(0) + on_the_way),
        (Tone::Needs, "Came back", of.returned),
    ];
    let seldom =
        [("Left out", of.skipped), ("Perhaps sent", of.uncertain + in_doubt), ("Deleted before done", of.expired)];
    let seldom = seldom.into_iter().filter(|(_, count)| *count > 0).map(|(label, count)| (Tone::Plain, label, count));
    let unsent = (Tone::Ahead, "Not sent", of.remaining);
    let usual =
        usual.into_iter().filter(|(tone, _, count)| *tone != Tone::Running || *count > 0 || !status::is_over(replay));
    usual.chain([unsent]).chain(seldom).map(|(tone, label, count)| (tone, label, number(count))).collect()
}

/// The last steps and the next ones, and how many come after those.
fn steps(replay: &DLQReplay) -> (Vec<StepRow>, usize) {
    let (progress, taken) = (status::progress(replay), status::steps(replay));
    let taken = &taken[taken.len().saturating_sub(STEPS_BEHIND)..];
    let last = taken.last().map_or(0, |step| step.number);
    let is_left = replay.spec.action == Action::Replay && progress.remaining > 0;
    let messages = if is_left { progress.selected - progress.skipped } else { 0 };
    let mut planned = status::planned_steps(&replay.spec, messages).skip(last as usize);
    let ahead: Vec<_> = planned.by_ref().take(STEPS_AHEAD).collect();
    let scale = taken.iter().map(|step| step.size).chain(ahead.iter().copied()).max().unwrap_or(1);
    let behind = taken.iter().map(|step| {
        let ((tone, told), bar) = (verdict(step), Bar::new(step.size, step.sent, step.settled, step.returned, scale));
        StepRow { number: step.number, size: number(step.size), bar, tone, told }
    });
    let ahead = ahead.into_iter().zip(last + 1..).map(|(size, next)| {
        let bar = Bar::new(size, 0, 0, 0, scale);
        StepRow { number: next, size: number(size), bar, tone: Tone::Plain, told: String::new() }
    });
    (behind.chain(ahead).collect(), planned.count())
}

fn verdict(step: &Step) -> (Tone, String) {
    match step.verdict {
        _ if step.returned > 0 => (Tone::Needs, format!("{} came back", number(step.returned))),
        Some(StepVerdict::Settled) => (Tone::Plain, "Done".into()),
        Some(StepVerdict::Unchecked) => (Tone::Plain, "Not checked".into()),
        Some(_) => (Tone::Plain, format!("{} done", number(step.settled))),
        None => (Tone::Running, format!("{} done", number(step.settled))),
    }
}

fn facts(replay: &DLQReplay) -> Vec<(&'static str, String)> {
    let (spec, ended) = (&replay.spec, replay.status.as_ref().and_then(|status| status.completion_time.as_ref()));
    let pace = (spec.action == Action::Replay).then(|| format!("{} a second", number(spec.messages_per_second.into())));
    let has_started = replay.status.as_ref().is_some_and(|status| status.start_time.is_some());
    vec![
        (if has_started { "Started" } else { "Created" }, view::started(replay)),
        ("Ended", ended.map(|time| view::ago(time.0)).unwrap_or_default()),
        ("Reason", spec.reason.clone().unwrap_or_default()),
        ("Messages", status::preview(replay).map(view::selected).unwrap_or_default()),
        ("Pace", pace.unwrap_or_default()),
        (
            "Time left",
            match status::time_left(replay) {
                Some(left) => format!("About {}", span(left)),
                // The line stays, so that the buttons below it do not jump.
                None if status::is_running(replay) => "Not known".into(),
                None => String::new(),
            },
        ),
    ]
}

fn offer(replay: &DLQReplay) -> Offer {
    let (of, pace) = (status::progress(replay), replay.spec.messages_per_second);
    let address = |action| actions::address(replay, action, replay.spec.action);
    match of.remaining + of.returned + of.skipped {
        _ if status::is_running(replay) && replay.spec.cancel => Offer::Nothing,
        _ if status::is_running(replay) => {
            let (slower, faster) = ((pace / 2).max(1), (pace * 2).min(FASTEST));
            Offer::Steer { address: address("steer"), unsent: number(of.remaining), slower, faster }
        }
        left @ 1.. if replay.spec.action != Action::Preview && is_rest_known(replay) => {
            Offer::Rest { address: address("rest"), left: number(left) }
        }
        _ => Offer::Nothing,
    }
}

fn is_rest_known(replay: &DLQReplay) -> bool {
    let has_limit = replay.spec.selection.as_ref().is_some_and(|selection| selection.limit.is_some());
    let has_begun = replay.status.as_ref().is_some_and(|status| status.owner.is_some());
    status::reason(replay) != Some(Reason::LedgerLost) && (has_begun || !has_limit)
}

fn commands(visit: &Visit, replay: &DLQReplay, offer: &Offer) -> Vec<String> {
    let (name, pause) = (&visit.name, if replay.spec.suspend { "resume" } else { "pause" });
    let offered = match offer {
        Offer::Steer { slower, .. } => {
            vec![format!("{pause} {name}"), format!("pace {name} {slower}"), format!("cancel {name}")]
        }
        Offer::Rest { .. } => vec![format!("rest {name}")],
        Offer::Nothing => Vec::new(),
    };
    [format!("status {name}")].iter().chain(&offered).map(|words| visit.cluster.command(words)).collect()
}
