//! Renders how a replay ended, what it left, and what is open now.

use super::{Exit, hints, preview};
use crate::api::{Cluster, Scope, Successor, status, successor};
use crate::terminal::{Page, Tone};
use crate::views::open::{Freshness, OpenSummary};
use crate::views::problems::ProblemView;
use crate::views::text::{self, counted, number};
use crate::views::{open, settlement, summary};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Advice, DLQReplay, Leftovers, Progress, SettlementStrength};

/// For this long after the end, the replay's own counts still describe the queue.
const RECENT: SignedDuration = SignedDuration::from_secs(15);
const MAX_RETURNED_AFTER_STOP: usize = 3;
const MAX_RETURNED_TOLERATED: usize = 10;

/// What a finished replay's own status cannot say. A part that cannot be read is left out, because the replay's result
/// and exit code do not depend on it.
pub struct Aftermath {
    /// The replay with the target that it used, which may come from another object's preview.
    replay: DLQReplay,
    replays: Vec<DLQReplay>,
    /// `None` right after the end, when the replay has its own count.
    open: Option<OpenSummary>,
    /// The replay's messages that are open now, if they were counted.
    counted: Option<Leftovers>,
    other_cause: Option<String>,
}

impl Aftermath {
    pub async fn read(cluster: &Cluster, replay: &DLQReplay) -> Self {
        let mut replay = replay.clone();
        if let Ok(previewed) = cluster.previewed_spec(&replay).await {
            replay.spec.target = previewed.target;
        }
        let replays = cluster.replays(Scope::Namespace).await.unwrap_or_default();
        let ended = replay.status.as_ref().and_then(|status| status.completion_time.as_ref());
        let is_recent = ended.is_some_and(|time| Timestamp::now().duration_since(time.0) < RECENT);
        let is_latest = !replays.iter().any(|other| status::has_started_after(other, &replay));
        let other_cause = cluster.other_cause(&replay).await;
        if is_recent && is_latest && status::progress(&replay).other_open.is_some() {
            return Self { replay, replays, open: None, counted: None, other_cause };
        }
        let (queue, counts) = tokio::join!(cluster.queue(&replay.spec.dlq_ref), cluster.count_leftovers(&replay));
        let (counted, live) = counts.unwrap_or_default();
        let open = queue.ok().and_then(|queue| queue.open(live.as_ref(), false));
        Self { replay, replays, open, counted, other_cause }
    }

    fn leftovers(&self) -> Leftovers {
        // Only a live count proves that nothing is open.
        if self.open.as_ref().is_some_and(|open| open.freshness == Freshness::Live && open.messages == 0) {
            return Leftovers::default();
        }
        self.counted.unwrap_or_else(|| Leftovers::at_end(&self.replay))
    }
}

pub fn add(page: &mut Page, cluster: &Cluster, aftermath: &Aftermath) {
    let replay = &aftermath.replay;
    let own_headline = headline(replay);
    // The operator's message for a success already says what it proves.
    let has_strength = own_headline.is_none() && status::reason(replay) == Some(Reason::AllSettled);
    let (tone, headline) = own_headline.unwrap_or_else(|| operator_headline(cluster, replay));
    page.colored(tone, headline);
    for problem in replay.status.iter().flat_map(|status| &status.problems) {
        preview::add_problem(page, cluster, &ProblemView::new(problem));
    }
    add_returned(page, replay);
    if let Some(strength) = settlement::in_result(replay).filter(|_| !has_strength) {
        page.text(strength);
    }
    let later = successor(replay, &aftermath.replays);
    if let Some(later) = later {
        add_successor(page, cluster, later);
    }
    let left = aftermath.leftovers();
    if left.unconfirmed == 0 && Leftovers::at_end(replay).unconfirmed > 0 {
        page.text("None of its messages is unconfirmed any longer.");
    }
    let queue = cluster.queue_of(replay).to_string();
    let mut advice = Advice::new(replay, &queue, left.without_taken(later));
    if let Some(fields) = &aftermath.other_cause {
        advice = advice.for_other_cause(&queue, left.returned, fields);
    }
    for sentence in advice.notes.iter().map(String::as_str).chain(advice.finding) {
        page.text(format!("{}.", text::sentence(sentence)));
    }
    hints::add_steps(page, cluster, &advice.steps);
    if status::progress(replay).dismissed.is_some() {
        hints::add(page, cluster, &[("To undo", format!("reopen {} {}", cluster.queue_of(replay), replay.name_any()))]);
    }
    if status::progress(replay).reopened.is_some() {
        let reopening = replay.status.as_ref().and_then(|status| status.preview.as_ref()?.reopening);
        if let Some(closed @ 1..) = reopening.map(|reopening| reopening.closed) {
            page.colored(
                Tone::Warning,
                format!("Still closed by another replay or dismissal: {}.", text::number(closed)),
            );
        }
        // A count of the other open messages would read as if the queue were empty.
        return hints::add(page, cluster, &[("See what is open now", format!("show {}", cluster.queue_of(replay)))]);
    }
    add_still_open(page, replay);
    add_open(page, cluster, replay, aftermath);
}

fn add_still_open(page: &mut Page, replay: &DLQReplay) {
    let Some(topic) = status::target_topic(replay) else { return };
    if status::progress(replay).sent == 0
        || status::progress(replay).returned > 0
        || status::target_closes_messages(replay)
    {
        return;
    }
    page.text(if status::lacks_coordinates(replay) {
        format!("A sent message stays open unless {topic} is its source, or it has no known source and the group reads {topic}.")
    } else {
        format!(
            "Unless {topic} is their source, the sent messages stay open for a replay to their source. To close them, \
             dismiss them."
        )
    });
}

fn within_tolerance(replay: &DLQReplay, sent: i64) -> String {
    if replay.auto_replay_run().is_some() {
        return String::new();
    }
    let tolerance = replay.spec.canary.max_returned;
    format!(", within --tolerate {tolerance}{}", text::tolerance_minimum(tolerance, sent))
}

/// Returns `None` if only the operator knows the cause.
fn headline(replay: &DLQReplay) -> Option<(Tone, String)> {
    let progress = status::progress(replay);
    let watch = replay.status.as_ref().and_then(|status| status.watch.clone()).unwrap_or_default();
    let is_certain = !watch.group_was_empty && watch.doubt.is_none();
    let sent = counted(progress.sent, "message");
    Some(match status::reason(replay) {
        Some(Reason::AllSettled) if is_certain && progress.settled == progress.selected => {
            let is_unproven = status::settlement(replay) == Some(SettlementStrength::NoFailureSeen);
            let result = if is_unproven { settlement::no_failure_seen(replay) } else { "None returned.".into() };
            (Tone::Good, format!("Done: {sent}. {result}"))
        }
        Some(Reason::WithinTolerance) => {
            let within = within_tolerance(replay, progress.sent);
            let (settled, returned) = (number(progress.settled), number(progress.returned));
            (
                Tone::Good,
                format!("Done: {settled} of {sent} settled. {returned} returned{within}.{}", details(&progress)),
            )
        }
        Some(Reason::Dismissed) => (Tone::Good, summary::dismissed(&progress)),
        Some(Reason::Reopened) => (Tone::Good, format!("{} Nothing was sent.", summary::reopened(&progress))),
        Some(Reason::MessagesReturned) if is_certain => {
            (Tone::Bad, format!("Stopped: {} of {sent} returned.{}", number(progress.returned), details(&progress)))
        }
        _ => return None,
    })
}

fn operator_headline(cluster: &Cluster, replay: &DLQReplay) -> (Tone, String) {
    let reason = status::reason(replay);
    let label = if matches!(reason, Some(Reason::Unconfirmed | Reason::Expired)) { "Needs attention: " } else { "" };
    let mut headline = text::sentence(&format!("{label}{}", cluster.with_connection_flags(status::cause(replay))));
    // The cause of `Unconfirmed` is the doubt itself.
    if let Some(doubt) = replay.status.as_ref().and_then(|status| status.watch.as_ref()?.doubt.as_ref())
        && reason != Some(Reason::Unconfirmed)
    {
        headline += &format!("\n{}", text::sentence(&cluster.with_connection_flags(doubt)));
    }
    (if Exit::for_replay(replay) == Exit::Success { Tone::Plain } else { Tone::Warning }, headline)
}

/// Lists the nonzero counts besides settled and returned, each with a leading space.
fn details(progress: &Progress) -> String {
    let counts = [
        (progress.sent - progress.settled - progress.returned - progress.expired, "Not confirmed settled"),
        (progress.expired, "Deleted before they settled"),
        (progress.uncertain + progress.in_doubt, "Possibly sent"),
        (progress.remaining + progress.skipped, "Not sent"),
    ];
    counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!(" {label}: {}.", number(*count)))
        .collect()
}

fn add_returned(page: &mut Page, replay: &DLQReplay) {
    let limit = if status::has_stopped_with_returns(replay) { MAX_RETURNED_AFTER_STOP } else { MAX_RETURNED_TOLERATED };
    let listed: Vec<_> = replay.status.iter().flat_map(|status| &status.returned).take(limit).collect();
    for returned in &listed {
        let (partition, offset) = status::returned_dead_letter(replay, returned);
        // A status does not have the exception.
        let cause =
            if replay.spec.dlq_ref.kind.is_default() && (returned.topic.is_none() || !returned.message.is_empty()) {
                text::cause(returned.cause)
            } else {
                ""
            };
        page.text(format!("  {partition}@{offset}   {cause}").trim_end());
    }
    if let more @ 1.. = status::progress(replay).returned - listed.len() as i64 {
        page.text(format!("  and {} more", number(more)));
    }
}

fn add_successor(page: &mut Page, cluster: &Cluster, successor: Successor<'_>) {
    let name = successor.replay.name_any();
    let share =
        if successor.left == 0 { "what this one left".into() } else { format!("all but {}", number(successor.left)) };
    page.text(format!("{name} has since taken over {share} ({}).", summary::brief(successor.replay)));
    hints::add(page, cluster, &[("See that one", format!("status {name}"))]);
}

fn add_open(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, aftermath: &Aftermath) {
    let queue = cluster.queue_of(replay);
    let name = queue.label();
    let (count, sentence) = match (&aftermath.open, status::progress(replay).other_open) {
        (Some(open), _) if open.freshness == Freshness::Live => (open.messages, open::total(open, &name)),
        // After a list of what is left, "no other messages" would read as if the queue were empty.
        (None, Some(0)) if has_open_messages(&status::progress(replay)) => return,
        (None, Some(others)) => (others, open::others(others)),
        (Some(_), Some(others)) => (others, format!("When it ended: {} open.", counted(others, "other message"))),
        // The status may not reflect this replay yet.
        (Some(open), None) => (open.messages, format!("At the last count: {} open in {name}.", number(open.messages))),
        (None, None) => return,
    };
    page.text(if count > 0 { format!("{sentence}   {}", cluster.command(&format!("show {queue}"))) } else { sentence });
}

fn has_open_messages(progress: &redrive_api::Progress) -> bool {
    progress.remaining + progress.skipped + progress.returned + progress.uncertain + progress.expired > 0
}
