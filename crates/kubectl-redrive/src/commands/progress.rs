//! How a replay stands or ended.

use super::{Exit, preview};
use crate::api::{Cluster, status};
use crate::format::summary;
use crate::format::terminal::{Page, Tone};
use crate::format::text::{self, ago, counted, harmless, number, span};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Progress, Step, StepVerdict};

/// Steps that are shown, the latest.
const STEPS: usize = 8;
const BAR: i64 = 10;
/// Of the messages that came back.
const NAMED: usize = 3;
/// What the operator says while a step takes its usual course. Whatever follows it is shown.
const ROUTINE: [&str; 3] = ["getting ready to send", "sent: sending", "waiting for the group to settle it"];

pub fn draw(cluster: &Cluster, replay: &DLQReplay, has_bars: bool) -> Page {
    if replay.spec.action == Action::Preview && status::is_previewed(replay) {
        return preview::offer(cluster, replay);
    }
    let mut page = Page::new();
    page.text(heading(replay)).verbatim(steps(replay, has_bars).join("\n"));
    match status::is_over(replay) {
        true => ended(&mut page, cluster, replay),
        false => under_way(&mut page, cluster, replay),
    }
    page
}

/// For where there is no terminal: it is printed each time it changes.
pub fn line(cluster: &Cluster, replay: &DLQReplay) -> Page {
    let mut page = Page::new();
    page.text(format!("{}: {}", replay.name_any(), figures(replay)));
    page.text(hold_up(cluster, replay).unwrap_or_default());
    page
}

fn heading(replay: &DLQReplay) -> String {
    let by = status::requested_by(replay).map(|by| format!("by {by}"));
    let ended = replay.status.as_ref().and_then(|status| status.completion_time.as_ref());
    let when = ended.map(|time| format!("ended {}", ago(time.0, Timestamp::now())));
    let why = replay.spec.reason.as_ref().map(|why| format!("\"{why}\""));
    harmless(&[Some(replay.name_any()), by, when, why].into_iter().flatten().collect::<Vec<_>>().join(", "))
}

fn steps(replay: &DLQReplay, has_bars: bool) -> Vec<String> {
    let progress = status::progress(replay);
    let (all, width) = (status::steps(replay), number(progress.selected).len());
    // A step does not count its uncertain messages.
    let unsent = if progress.uncertain + progress.in_doubt > 0 { "not sent or uncertain" } else { "not sent" };
    let line = |step: &&Step| {
        let bar = if has_bars { bar(step) + "   " } else { String::new() };
        format!("  {:>width$}   {bar}{}", number(step.size), stands(step, unsent))
    };
    all[all.len().saturating_sub(STEPS)..].iter().map(line).collect()
}

fn bar(step: &Step) -> String {
    let done = if step.verdict == Some(StepVerdict::Unchecked) { step.sent } else { step.settled };
    (1..=BAR).map(|part| if part * step.size <= done * BAR { '█' } else { '░' }).collect()
}

fn stands(step: &Step, unsent: &str) -> String {
    let open = match step.verdict {
        Some(StepVerdict::Settled) => return "done".into(),
        Some(StepVerdict::Unchecked) => return "sent".into(),
        Some(_) => "still out when the step ended",
        None => "not done yet",
    };
    let parts = [
        (step.settled, "done"),
        (step.returned, "came back"),
        (step.sent - step.settled - step.returned, open),
        (step.size - step.sent, unsent),
    ];
    let told = parts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{} {what}", number(*count)));
    told.collect::<Vec<_>>().join(", ")
}

fn figures(replay: &DLQReplay) -> String {
    let progress = status::progress(replay);
    match replay.spec.action {
        Action::Dismiss => {
            format!("{} of {} dismissed.", number(progress.dismissed.unwrap_or(0)), number(progress.selected))
        }
        Action::Replay => format!("{}.", summary::tally(&progress)),
        Action::Preview => "The preview is not there yet.".into(),
    }
}

fn under_way(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    page.text(figures(replay));
    if Exit::of(replay) == Exit::WaitsForPerson {
        page.toned(
            Tone::Warning,
            format!("Paused. Go on:   {}", cluster.command(&format!("resume {}", replay.name_any()))),
        );
    } else if let Some(why) = hold_up(cluster, replay) {
        page.toned(Tone::Warning, why);
    } else if replay.spec.action == Action::Replay {
        let left = status::time_left(replay).map(|time| format!(" About {} left.", span(time))).unwrap_or_default();
        page.text(format!("Up to {} a second.{left}", number(replay.spec.messages_per_second.into())));
    }
}

/// What the operator says where the figures don't say it all.
fn hold_up(cluster: &Cluster, replay: &DLQReplay) -> Option<String> {
    use Reason::*;
    if let Some(asked) = unconfirmed(replay) {
        return Some(format!("A {asked} is saved, but the operator has not confirmed it yet."));
    }
    let message = status::message(replay);
    let news = match status::reason(replay) {
        Some(Previewing | AwaitingReplay | Dismissing | Suspended) => "",
        _ => ROUTINE.iter().find_map(|routine| message.split_once(routine)).map_or(message, |(_, after)| after),
    };
    (!news.is_empty()).then(|| text::sentence(&cluster.retold(news.trim_start_matches(['.', ';', ',', ':', ' ']))))
}

/// A pause or cancel that the operator has not seen.
pub fn unconfirmed(replay: &DLQReplay) -> Option<&'static str> {
    match (replay.spec.cancel, replay.spec.suspend) {
        _ if status::is_heard(replay) => None,
        (true, _) => Some("cancel"),
        (false, true) if status::reason(replay) != Some(Reason::Suspended) => Some("pause"),
        _ => None,
    }
}

fn ended(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    let (progress, told) = (status::progress(replay), text::sentence(&cluster.retold(status::message(replay))));
    // Where there is a doubt, the operator's own words say it.
    let watch = replay.status.as_ref().and_then(|status| status.watch.clone()).unwrap_or_default();
    let is_certain = !watch.group_was_empty && watch.doubt.is_none();
    match status::reason(replay) {
        Some(Reason::AllSettled) if is_certain && progress.settled == progress.selected => {
            page.toned(Tone::Good, format!("Done: {}. None came back.", counted(progress.sent, "message")))
        }
        Some(Reason::Dismissed) => page.toned(Tone::Good, figures(replay)),
        Some(Reason::MessagesReturned) if is_certain => page.toned(Tone::Bad, stopped(&progress)),
        _ => page.toned(if Exit::of(replay) == Exit::Good { Tone::Plain } else { Tone::Warning }, told),
    };
    if progress.returned > 0 {
        returned(page, cluster, replay);
    }
}

fn stopped(progress: &Progress) -> String {
    let others = [
        (progress.sent - progress.settled - progress.returned - progress.expired, "Not known to be done"),
        (progress.expired, "Deleted before they were done"),
        (progress.uncertain + progress.in_doubt, "Perhaps sent"),
        (progress.remaining + progress.skipped, "Not sent"),
    ];
    let others =
        others.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{what}: {}.", number(*count)));
    let main = format!("Stopped: {} of {} came back.", number(progress.returned), counted(progress.sent, "message"));
    [main].into_iter().chain(others).collect::<Vec<_>>().join(" ")
}

fn returned(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    let name = |(partition, offset)| format!("{partition}@{offset}");
    let named = replay.status.iter().flat_map(|status| &status.returned).take(NAMED);
    let named: Vec<_> = named.map(|one| (name(status::returned_letter(replay, one)), one.cause)).collect();
    for (letter, cause) in &named {
        page.text(format!("  {letter}   {}", text::cause(*cause)));
    }
    if let more @ 1.. = status::progress(replay).returned - named.len() as i64 {
        page.text(format!("  and {} more", number(more)));
    }
    if let Some((letter, _)) = named.first() {
        page.text(format!(
            "Look at one:     {}",
            cluster.command(&format!("message {} {letter}", replay.spec.dlq_ref.name))
        ));
    }
    page.text(format!("After the fix:   {}", cluster.command(&format!("rest {}", replay.name_any()))));
}
